//! Tests that a failure message has the real cause, and only advice that applies.

use k8s_openapi::api::core::v1::{ResourceQuota, Secret};
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::assert_outcome;
use super::group::Group;
use super::large::REPORT_VERBS;
use crate::support::block_on;
use crate::support::kubesup::{Outcome, command};

const WAIT: [&str; 5] = [
    "rollout",
    "status",
    "deployment/demo",
    "--wait",
    "--timeout=1m",
];

#[track_caller]
fn assert_lacks(outcome: &Outcome, texts: &[&str]) {
    for text in texts {
        assert!(!outcome.log.contains(text), "{text}: {outcome:?}");
    }
}

/// Returns a group without Pods that uses no Secret.
fn without_secret() -> Group {
    let mut group = Group::empty();
    let annotations = group.annotations.as_object_mut().expect("annotations");
    annotations.remove("kubesup.dev/files");
    group
}

#[test]
#[ignore = "needs an API server: run make test"]
fn typo_does_not_suggest_forgery() {
    let mut group = Group::new(1);
    group.edit("refused");
    // A member cannot forward ports, so the command has no output of the program.
    let outcome = group.wait("3m");
    assert_outcome(&outcome, 1, "run kubectl logs demo-0");
    assert_lacks(&outcome, &["forged", "did not make"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn refused_reload_quotes_only_program() {
    for (refusal, output) in [
        ("exit 1", None),
        ("{ echo bad port; exit 1; }", Some("bad port")),
    ] {
        let group = without_secret();
        let hook = format!("! grep -q new {{{{pkg.svc_config_path}}}}/greeting || {refusal}");
        group.extend_hook("reconfigure", &hook);
        let mut group = group.with_members(1);
        group.edit("new");
        group.settle("Failed", "old");
        let server = group.forwarding_server();
        let outcome = group.run_with(&server.kubeconfig(), &WAIT);
        assert_outcome(&outcome, 1, "Cause: the reload failed with status 1.");
        let quoted = outcome
            .log
            .lines()
            .find_map(|it| it.strip_prefix("[demo-0] "));
        assert_eq!(quoted, output, "{outcome:?}");
        assert_lacks(&outcome, &["retrying in", "forged", "Secret", "image"]);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn refused_rollback_blames_no_other_change() {
    let group = without_secret();
    group.extend_hook("reconfigure", "exit 1");
    let mut group = group.with_members(1);
    group.edit("new");
    group.expect_status("failed on demo-0: cannot update the files");
    let outcome = group.wait("1m");
    assert_lacks(&outcome, &["Secret", "has changed too", "Another change"]);
    assert_outcome(&outcome, 1, "The rollback failed on demo-0");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn rejected_secret_has_cause_and_one_note_about_hidden_output() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/secrets"] = json!("tls");
    group.package.write("config/password", "{{cfg.password}}");
    let check = "test {{cfg.password}} != wrong || { echo one; echo two; echo three; exit 1; }";
    group.extend_hook("check", check);
    let set_password = |group: &Group, password: &str| {
        let data = json!({"a.toml": format!("password = '{password}'")});
        (group.namespace).put::<Secret>(json!({"metadata": {"name": "tls"}, "stringData": data}));
    };
    set_password(&group, "right");
    group.add(0);
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out");
    set_password(&group, "wrong");
    group.expect_status("A change failed on demo-0");
    let server = group.forwarding_server();
    let outcome = command(
        &[&WAIT[..], &["-n", &group.namespace.name]].concat(),
        &[("KUBECONFIG", &server.kubeconfig().display().to_string())],
    );
    assert_eq!(outcome.log.matches("hidden").count(), 1, "{outcome:?}");
    assert_outcome(&outcome, 1, "Cause: cannot load the changed Secret");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unknown_annotation_fails_first_deployment_and_release_early() {
    for (old_pods, change) in [(0, "start"), (1, "update")] {
        let mut group = Group::empty().with_members(old_pods);
        group.annotations["kubesup.dev/healthcheck"] = json!("exec:true");
        group.deploy(1);
        group.create_pod(old_pods);
        group.report_updated(1);
        let server = group.forwarding_server();
        let outcome = group.run_with(&server.kubeconfig(), &WAIT);
        assert_outcome(&outcome, 1, &format!("{change} of deployment/demo failed"));
        assert_outcome(&outcome, 1, "did you mean kubesup.dev/health-check?");
        assert_lacks(&outcome, &["keeps trying", "rollout undo"]);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn quota_on_config_maps_is_not_blamed_on_role() {
    let mut group = Group::with_low_limit(REPORT_VERBS).with_members(2);
    let limit = json!({"configmaps": "2"});
    let quota = json!({"metadata": {"name": "objects"}, "spec": {"hard": limit}});
    group.namespace.put::<ResourceQuota>(quota);
    let status = Patch::Merge(json!({"status": {"hard": limit, "used": limit}}));
    let api = group.namespace.api::<ResourceQuota>();
    block_on(api.patch_status("objects", &PatchParams::default(), &status)).expect("patched");
    group.scale_up(3);
    group.expect_log(0, "cannot create");
    group.edit("new");
    let server = group.forwarding_server();
    let outcome = group.run_with(&server.kubeconfig(), &WAIT);
    assert_outcome(&outcome, 2, "exceeded quota: objects");
    assert_lacks(&outcome, &["grant", "Role"]);
}
