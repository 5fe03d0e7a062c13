//! Tests `kubesup rollout status`, `retry` and `promote`.

use std::process::{Child, Command, Stdio};

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt as _;
use kubesup_rollout::RowState::{Updating, Verified};
use kubesup_rollout::{Entry, Failure};
use serde_json::{Value, json};

use super::{CONFIG, Group, STATE, entry, revision};
use crate::support::api_server::User;
use crate::support::kubesup::{Outcome, binary, command};
use crate::support::package::TestDir;
use crate::support::pipe_reader::PipeReader;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{account, block_on, wait_until};

const OLD: (&str, kubesup_rollout::RowState) = ("old", Verified);
const NEW: (&str, kubesup_rollout::RowState) = ("new", Verified);

fn failed() -> Entry {
    let failure = Failure {
        pod: "demo-2".to_owned(),
        reason: "health check failed\u{1b}[2J\nforged".to_owned(),
    };
    Entry {
        failure: Some(failure),
        ..entry("old", "new", &[OLD; 3])
    }
}

impl Group {
    /// Runs the command as from a workstation, with a member's permissions.
    fn run(&self, arguments: &[&str]) -> Outcome {
        let kubeconfig = self
            .namespace
            .server
            .kubeconfig(User::Kubesup)
            .display()
            .to_string();
        let group = ["--service", "demo", "-n", &self.namespace.name];
        command(
            &[&["rollout"], arguments, &group].concat(),
            &[("KUBECONFIG", &kubeconfig)],
        )
    }

    fn stored(&self) -> Entry {
        let state = block_on(self.member().read()).expect("the object").state;
        state.expect("a state").entries.remove(0)
    }
}

#[track_caller]
fn assert_outcome(outcome: &Outcome, code: i32, text: &str) {
    assert_eq!(outcome.code, Some(code), "{outcome:?}");
    assert!(
        outcome.stdout.contains(text) || outcome.log.contains(text),
        "{text}: {outcome:?}"
    );
}

/// A running `kubesup rollout status --wait`.
struct Waiting {
    child: Child,
    output: std::sync::Arc<PipeReader>,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let _already_exited = self.child.kill();
    }
}

impl Waiting {
    fn expect(&self, text: &str) {
        wait_until(text, || self.output.text(), |output| output.contains(text));
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
#[expect(
    clippy::disallowed_methods,
    reason = "the command is a child of the test, not of kubesup"
)]
fn wait_prints_each_step_and_survives_outage() {
    let group = Group::new();
    let proxy = TcpProxy::to(group.namespace.server);
    group.edit("new");
    let mut child = Command::new(binary())
        .args([
            "rollout",
            "status",
            "--wait",
            "--service",
            "demo",
            "-n",
            &group.namespace.name,
            "--kubeconfig",
        ])
        .arg(proxy.kubeconfig(&group.namespace.server.kubeconfig(User::Kubesup)))
        .stdout(Stdio::piped())
        .spawn()
        .expect("kubesup");
    let output = PipeReader::collect(child.stdout.take().expect("a pipe"));
    let mut waiting = Waiting { child, output };
    let new = revision("new");
    waiting.expect("waiting for a member to become healthy and join\n");
    // The state is complete, but for the previous content of the ConfigMap.
    group.store(entry("old", "old", &[OLD; 3]));
    waiting.expect(&format!(
        "revision {new}: waiting for a member to start the rollout\n"
    ));
    group.store(entry("old", "new", &[OLD, OLD, ("new", Updating)]));
    waiting.expect("0 of 3 members updated; waiting for demo-2 to finish updating");
    proxy.close();
    waiting.expect("warning: cannot read ");
    group.serving([false, true, true]);
    group.store(entry("old", "new", &[OLD, OLD, NEW]));
    proxy.open();
    waiting.expect("1 of 3 members updated; waiting for demo-0 to become available\n");
    group.store(entry("new", "new", &[NEW; 3]));
    waiting.expect(&format!("revision {new} successfully rolled out\n"));
    assert_eq!(waiting.child.wait().expect("a status").code(), Some(0));
    let output = waiting.output.text();
    let lines: Vec<_> = output.lines().collect();
    assert!(lines.windows(2).all(|pair| pair[0] != pair[1]), "{output}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_only_for_live_revision_or_timeout() {
    let group = Group::new();
    group.edit("new");
    group.store(failed());
    let outcome = group.run(&["status", "--wait"]);
    assert_outcome(
        &outcome,
        1,
        &format!(
            "revision {} failed on demo-2: health check failed",
            revision("new")
        ),
    );
    assert!(
        !outcome.log.contains('\u{1b}') && !outcome.log.contains("\nforged"),
        "{outcome:?}"
    );
    // The failure belongs to an edit that no longer exists.
    group.namespace.delete::<ConfigMap>(CONFIG);
    assert_outcome(
        &group.run(&["status"]),
        0,
        "ConfigMap demo-config does not exist",
    );
    assert_outcome(
        &group.run(&["status", "--wait", "--timeout", "2s"]),
        1,
        "did not finish within 2s",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_shows_each_member() {
    let group = Group::new();
    group.edit("new");
    group.serving([true, true, false]);
    group.store(entry("old", "new", &[OLD, ("new", Updating)]));
    let (old, new, namespace) = (revision("old"), revision("new"), &group.namespace.name);
    let outcome = group.run(&["status"]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert_eq!(
        outcome.stdout,
        format!(
            "state     ConfigMap {namespace}/{STATE}
phase     Progressing
stable    {old}
target    {new}
status    revision {new}: 0 of 2 members updated; waiting for demo-1 to finish updating or restarting

POD     AVAILABLE  REVISION      STATE
demo-0  yes        {old}  verified
demo-1  yes        {new}  updating
demo-2  no         -             not joined
"
        )
    );
    group.store(failed());
    let outcome = group.run(&["status"]);
    assert_outcome(&outcome, 1, "phase     Failed");
    assert!(
        !outcome.stdout.contains('\u{1b}') && !outcome.stdout.contains("\nforged"),
        "{outcome:?}"
    );
    let document: Value =
        serde_json::from_str(&group.run(&["status", "-o", "json"]).stdout).expect("JSON");
    assert_eq!(document["failure"]["pod"], "demo-2");
    assert_eq!(document["members"][0]["revision"], json!(old));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn retry_and_promote_change_only_their_fields() {
    let group = Group::new();
    for action in ["retry", "promote"] {
        assert_outcome(&group.run(&[action]), 1, "no member has joined");
    }
    group.edit("new");
    group.store(failed());
    let snapshots = group.object().binary_data;
    let retried = Entry {
        failure: None,
        ..failed()
    };
    assert_outcome(
        &group.run(&["retry"]),
        0,
        &format!("retrying revision {}", revision("new")),
    );
    assert_eq!(group.stored(), retried);
    let before = group.object();
    assert_eq!(
        before.annotations()["kubesup.dev/rollout-phase"],
        "Progressing"
    );
    assert_outcome(&group.run(&["retry"]), 0, "has not failed");
    assert_eq!(group.object(), before);

    group.store(failed());
    assert_outcome(&group.run(&["promote"]), 0, "promoted revision");
    assert_eq!(
        group.stored(),
        Entry {
            promoted: true,
            ..retried
        }
    );
    assert_eq!(group.object().binary_data, snapshots);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn retry_and_promote_use_edit_that_no_member_has_proposed() {
    let group = Group::new();
    group.store(failed());
    group.edit("fixed");
    let fixed = revision("fixed");
    assert_outcome(
        &group.run(&["retry"]),
        0,
        &format!("{fixed} has not failed"),
    );
    assert_eq!(group.stored(), failed());
    assert_outcome(
        &group.run(&["promote"]),
        0,
        &format!("promoted revision {fixed}"),
    );
    let promoted = Entry {
        promoted: true,
        ..entry("old", "fixed", &[OLD; 3])
    };
    assert_eq!(group.stored(), promoted);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_does_not_succeed_before_each_pod_has_verified() {
    let group = Group::new();
    for (rows, reason) in [
        (
            &[OLD, OLD][..],
            "waiting for demo-2 to become healthy and join",
        ),
        (&[OLD, OLD, NEW], "waiting for demo-2 to start updating"),
    ] {
        group.store(entry("old", "old", rows));
        assert_outcome(&group.run(&["status"]), 0, reason);
        let waited = group.run(&["status", "--wait", "--timeout", "3s"]);
        assert_outcome(&waited, 1, "did not finish");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn invalid_state_and_missing_permissions_name_fix() {
    let group = Group::new();
    group.store(entry("old", "old", &[OLD; 3]));
    group.merge(json!({"binaryData": null}));
    assert_outcome(
        &group.run(&["status"]),
        0,
        "warning: cannot use the snapshot of stable revision",
    );
    group.grant(&["list"]);
    assert_outcome(&group.run(&["promote"]), 2, "verbs: [patch]");
    let edited = group.object().annotations()["kubesup.dev/rollout-state"].replace("false", "true");
    for (text, reason) in [
        (&*edited, "edited by hand"),
        ("{", "invalid JSON"),
        (r#"{"version": 99}"#, "upgrade kubesup"),
    ] {
        group.merge(json!({"metadata": {"annotations": {"kubesup.dev/rollout-state": text}}}));
        for arguments in [&["status"][..], &["status", "--wait"], &["promote"]] {
            assert_outcome(&group.run(arguments), 2, reason);
        }
    }
    group.grant(&["patch"]);
    assert_outcome(&group.run(&["status", "--wait"]), 2, "verbs: [list, watch]");
    group.grant(&["list"]);
    group.namespace.delete::<ConfigMap>(STATE);
    assert_outcome(
        &group.run(&["status", "--wait"]),
        2,
        "does not exist; create it with kubectl create configmap",
    );
}

#[test]
#[ignore = "needs an API server and root: run make test"]
#[expect(
    clippy::disallowed_methods,
    reason = "the command is a child of the test, not of kubesup"
)]
fn commands_use_service_account_in_member_and_job() {
    let group = Group::new();
    let namespace = &group.namespace;
    account::make(namespace);
    for (name, annotations) in [
        (
            "demo-0",
            json!({"kubesup.dev/rollout": "canary", "kubesup.dev/service": "demo"}),
        ),
        ("job", json!({})),
    ] {
        namespace.put::<Pod>(json!({
            "metadata": {"name": name, "annotations": annotations},
            "spec": {"serviceAccountName": account::ACCOUNT, "containers": [{"name": "demo", "image": "demo"}]},
        }));
    }
    let exec = |pod: &str, arguments: &[&str]| {
        let dir = TestDir::new();
        let output = account::in_pod(namespace, pod, &dir)
            .subcommand()
            .arg("rollout")
            .args(arguments)
            .output();
        let output = output.expect("kubesup");
        Outcome {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            log: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    };
    group.edit("new");
    group.store(failed());
    let retried = wait_until(
        "the RoleBinding is in effect",
        || exec("demo-0", &["retry"]),
        |outcome| outcome.code != Some(2),
    );
    assert_outcome(&retried, 0, "retrying revision");
    group.edit("old");
    group.store(entry("old", "old", &[OLD; 3]));
    assert_outcome(
        &exec("job", &["status", "--service", "demo", "--wait"]),
        0,
        "successfully rolled out",
    );
    assert_outcome(
        &exec("job", &["status"]),
        2,
        "specify the group with --service",
    );
    group.grant(&["list", "watch"]);
    assert_outcome(
        &exec("demo-0", &["status"]),
        0,
        "warning: cannot update the rollout state: 403 forbidden; grant",
    );
}
