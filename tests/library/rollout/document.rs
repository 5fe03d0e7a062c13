//! Tests the document of `kubesup rollout status --wait -o json`.

use k8s_openapi::api::apps::v1::Deployment;
use kube::api::{Patch, PatchParams};
use kubesup_rollout::{Cause, Outcome, Stage};
use serde_json::{Value, json};

use super::commands::{NEW, OLD, failed};
use super::{Group, Record, record, revision};
use crate::support::api_server::User;
use crate::support::block_on;
use crate::support::kubesup::{self, command};
use crate::support::tcp_proxy::TcpProxy;

const WAIT: [&str; 4] = ["rollout", "status", "--wait", "-ojson"];

/// Returns the only document on stdout, after checking the exit status and the reason.
#[track_caller]
fn parse(outcome: &kubesup::Outcome, code: i32, reason: &str) -> Value {
    let document: Value = serde_json::from_str(&outcome.stdout).expect(&outcome.log);
    assert_eq!(outcome.code, Some(code), "{outcome:?}");
    assert_eq!(document["reason"], reason, "{outcome:?}");
    assert!(document["message"].is_string(), "{outcome:?}");
    document
}

fn wait(group: &Group, flags: &[&str]) -> kubesup::Outcome {
    group.run_as(
        User::Kubesup,
        &[&WAIT[..], &["deploy/demo"], flags].concat(),
    )
}

#[test]
#[ignore = "needs an API server: run make test"]
fn success_has_fields_of_status() {
    let group = Group::new();
    let mut stable = record("old", "old", &[OLD; 3]);
    group.store(stable.clone());
    let outcome = wait(&group, &[]);
    assert!(outcome.log.contains("successfully rolled"), "{outcome:?}");
    let mut status = parse(&group.run(&["status", "-ojson"]), 0, "Complete");
    status["details"] = json!([]);
    assert_eq!(parse(&outcome, 0, "Complete"), status);
    let yaml = group.run(&["status", "--wait", "-oyaml"]).stdout;
    assert!(
        yaml.starts_with("phase: Complete\nreason: Complete\n"),
        "{yaml}"
    );

    // The group is complete, but not with the caller's revision.
    let other = wait(&group, &["--revision", &revision("new").to_string()]);
    let document = parse(&other, 1, "NotLatest");
    assert_eq!(document["phase"], Value::Null);
    assert_eq!(document["latest"], json!(revision("old")));

    (stable.rows.values_mut()).for_each(|row| row.outcome = Outcome::Signaled);
    group.store(stable);
    parse(&wait(&group, &[]), 3, "Unconfirmed");
    parse(&wait(&group, &["--allow-unconfirmed"]), 0, "Unconfirmed");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn reason_tells_timeout_from_failure() {
    let group = Group::new();
    group.edit("new");
    group.store(record("old", "new", &[OLD, OLD, NEW]));
    parse(&group.run(&["status", "-ojson"]), 0, "Progressing");
    let outcome = wait(&group, &["--timeout=4s"]);
    let document = parse(&outcome, 1, "Timeout");
    assert_eq!(document["phase"], "Progressing");
    assert_eq!(document["members"][2]["revision"], json!(revision("new")));
    assert!(outcome.log.contains("changes greeting"), "{outcome:?}");

    group.store(failed());
    let outcome = wait(&group, &[]);
    let document = parse(&outcome, 1, "EditFailed");
    assert_eq!(document["failure"]["pod"], "demo-2");
    assert_eq!(
        document["details"],
        json!(Vec::from_iter(outcome.log.lines()))
    );
    let (new, namespace) = (revision("new"), &group.namespace.name);
    let advice = format!(
        "See the edit: kubesup rollout history -n {namespace} deployment/demo --revision {new}\n\
         Undo it: kubesup rollout undo -n {namespace} deployment/demo\n"
    );
    assert!(outcome.log.contains(&advice), "{outcome:?}");
    assert!(group.run(&["status"]).stdout.contains(&advice));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn kinds_of_failure_have_own_reason_and_advice() {
    let group = Group::new();
    group.edit("new");
    let Stage::Failed(mut failure) = failed().stage else {
        panic!("the record has no failure");
    };
    let expect = |record, reason| {
        group.store(record);
        parse(&group.run(&["status", "-ojson"]), 1, reason);
        group.run(&["status"]).stdout
    };

    let without_copy = Record {
        stored_size: None,
        ..failed()
    };
    let advice = expect(without_copy, "EditFailed");
    assert!(
        advice.contains("\nFix or revert the ConfigMap.\n") && !advice.contains("undo"),
        "{advice}"
    );

    let mut disputed = Record {
        stage: failed().stage,
        ..record("old", "new", &[NEW; 3])
    };
    (disputed.rows.values_mut()).for_each(|row| row.disputes_failure = true);
    assert!(!expect(disputed, "DisputedFailure").contains("undo"));

    let mut stable = record("new", "new", &[NEW; 3]);
    stable.starts.last = Some(revision("old"));
    stable.starts.failure = Some((revision("new"), failure.clone()));
    let destination = format!(" --to-revision {}\n", revision("old"));
    assert!(expect(stable, "NewPodsCannotStart").contains(&destination));

    failure.cause = Cause::Reload;
    let unattempted = Record {
        stage: Stage::Failed(failure),
        startup_change: Some("port".to_owned()),
        ..failed()
    };
    assert!(!expect(unattempted, "NeedsNewPod").contains("undo"));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn stalled_update_names_progress_deadline() {
    let group = Group::new();
    group.store(record("old", "old", &[OLD; 3]));
    let (api, parameters) = (group.namespace.api::<Deployment>(), PatchParams::default());
    let spec = Patch::Merge(json!({"spec": {"progressDeadlineSeconds": 1}}));
    block_on(api.patch("demo", &parameters, &spec)).expect("patched");
    group.updated(1, 4);
    let condition =
        json!({"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"});
    let status = Patch::Merge(json!({"status": {"conditions": [condition]}}));
    block_on(api.patch_status("demo", &parameters, &status)).expect("patched");
    let document = parse(&wait(&group, &[]), 1, "ProgressDeadlineExceeded");
    assert_eq!(document["phase"], "Failed");
    assert!(
        document["message"].to_string().contains("deadline of 1s"),
        "{document}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn query_error_is_document_even_without_group() {
    let group = Group::new();
    let run = |flags: &[&str]| group.run_as(User::Admin, &[&WAIT[..], flags].concat());
    let proxy = TcpProxy::to(group.namespace.server);
    let kubeconfig = proxy.kubeconfig(&group.namespace.server.kubeconfig(User::Admin));
    let kubeconfig = format!("--kubeconfig={}", kubeconfig.display());
    proxy.pause();
    parse(
        &run(&["deploy/demo", "--timeout=1s", &kubeconfig]),
        1,
        "Timeout",
    );
    proxy.close();
    for (outcome, cause) in [
        (run(&["deploy/typo"]), "cannot find Deployment"),
        (run(&["--service=typo"]), "cannot find the rollout state"),
        (
            run(&["deploy/demo", "--context=typo"]),
            "cannot use the kubeconfig",
        ),
        (
            run(&["deploy/demo", "--timeout=3s", &kubeconfig]),
            "cannot reach",
        ),
        (command(&WAIT, &[]), "specify the group"),
    ] {
        let document = parse(&outcome, 2, "QueryFailed");
        let message = document["message"].as_str().expect("a message");
        assert!(message.contains(cause), "{outcome:?}");
        assert!(
            outcome.log.ends_with(&format!("kubesup: {message}\n")),
            "{outcome:?}"
        );
    }
}
