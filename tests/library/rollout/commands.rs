//! Tests `kubesup rollout status`, `retry` and `promote`.

use std::path::Path;
use std::process::{Child, Command};

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt as _;
use kube::api::PatchParams;
use kubesup_rollout::{Failure, PodId, Slot, StableTemplate, Stage, TemplateHash};
use serde_json::{Value, json};

use super::{CONFIG, Group, Record, STATE, record, revision, uid, workload_spec};
use crate::support::api_server::User;
use crate::support::kubesup::{Outcome, binary, command};
use crate::support::package::TestDir;
use crate::support::pipe_reader::PipeReader;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{account, block_on, wait_until};

pub(super) const OLD: (&str, Option<Slot>) = ("old", None);
pub(super) const NEW: (&str, Option<Slot>) = ("new", None);
const UPDATING: (&str, Option<Slot>) = ("new", Some(Slot::Reload));

pub(super) fn failed() -> Record {
    let failure = Failure {
        cause: kubesup_rollout::Cause::Exit,
        pod: "demo-2".to_owned(),
        reason: "health check failed\u{1b}[2J\nforged".to_owned(),
        old_workers: 0,
    };
    Record {
        stage: Stage::Failed(failure),
        ..record("old", "new", &[OLD; 3])
    }
}

fn failed_with(rows: &[(&str, Option<Slot>)]) -> Record {
    Record {
        stage: failed().stage,
        ..record("old", "new", rows)
    }
}

impl Group {
    /// Runs `kubesup rollout` for the Service as from a workstation, with a member's permissions.
    pub(super) fn run(&self, arguments: &[&str]) -> Outcome {
        let arguments = [&["rollout"], arguments, &["--service", "demo"]].concat();
        self.run_as(User::Kubesup, &arguments)
    }

    pub(super) fn run_as(&self, user: User, arguments: &[&str]) -> Outcome {
        let kubeconfig = self.namespace.server.kubeconfig(user);
        command(
            &[arguments, &["-n", &self.namespace.name]].concat(),
            &[("KUBECONFIG", &kubeconfig.display().to_string())],
        )
    }

    /// Returns the stored record, without the template that `store` adds.
    fn stored(&self) -> Record {
        let state = block_on(self.member().read()).expect("the object").state;
        Record {
            template: None,
            ..state.expect("a state").group.expect("a group")
        }
    }
}

#[track_caller]
pub(super) fn assert_outcome(outcome: &Outcome, code: i32, text: &str) {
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
    /// Starts the command, and collects its standard output and standard error together.
    fn start(group: &Group, kubeconfig: &Path) -> Waiting {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        let child = Command::new(binary())
            .args(["rollout", "status", "--wait", "deployment/demo"])
            .args(["-n", &group.namespace.name, "--kubeconfig"])
            .arg(kubeconfig)
            .stderr(writer.try_clone().expect("a pipe"))
            .stdout(writer)
            .spawn()
            .expect("kubesup");
        let output = PipeReader::collect(reader);
        Waiting { child, output }
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the command is a child of the test, not of kubesup"
    )]
    fn exit_code(&mut self) -> Option<i32> {
        self.child.wait().expect("a status").code()
    }

    fn expect(&self, text: &str) {
        wait_until(text, || self.output.text(), |output| output.contains(text));
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_prints_each_step_and_survives_outage() {
    let group = Group::new();
    let proxy = TcpProxy::to(group.namespace.server);
    group.edit("new");
    proxy.close();
    let kubeconfig = proxy.kubeconfig(&group.namespace.server.kubeconfig(User::Kubesup));
    let mut waiting = Waiting::start(&group, &kubeconfig);
    let new = revision("new");
    waiting.expect("warning: cannot read Deployment");
    proxy.open();
    waiting.expect("waiting for the first Pod to become healthy and join\n");
    // The state is complete, but for the previous content of the ConfigMap.
    group.store(record("old", "old", &[OLD; 3]));
    waiting.expect(&format!(
        "waiting for a Pod to start the rollout of revision {new}\n"
    ));
    waiting.expect(&format!(
        "revision {new} changes greeting in ConfigMap demo-config\n"
    ));
    group.store(record("old", "new", &[OLD, OLD, UPDATING]));
    waiting.expect("0 of 3 Pods updated; waiting for demo-2 to finish updating");
    let warnings = |output: &str| output.matches("warning: cannot read ").count();
    let before = warnings(&waiting.output.text());
    proxy.close();
    wait_until(
        "a warning",
        || warnings(&waiting.output.text()),
        |now| *now > before,
    );
    group.serving([false, true, true]);
    group.store(record("old", "new", &[OLD, OLD, NEW]));
    proxy.open();
    waiting.expect("1 of 3 Pods updated; waiting for demo-0 to become available\n");
    group.updated(2, 3);
    group.serving([true; 3]);
    group.store(record("new", "new", &[NEW; 3]));
    waiting.expect(
        "waiting for the workload's rolling update: 2 of 3 new Pods created, 1 old Pod left\n",
    );
    group.updated(3, 3);
    waiting.expect(&format!("revision {new} successfully rolled out\n"));
    assert_eq!(waiting.exit_code(), Some(0));
    let output = waiting.output.text();
    let lines: Vec<_> = output.lines().collect();
    assert!(lines.windows(2).all(|pair| pair[0] != pair[1]), "{output}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_reports_rollback_that_ends_soon_after_failure() {
    let group = Group::new();
    group.edit("new");
    group.store(failed_with(&[OLD, OLD, UPDATING]));
    let mut waiting = Waiting::start(&group, &group.namespace.server.kubeconfig(User::Kubesup));
    waiting.expect("waiting for the rollback");
    group.store(failed());
    waiting.expect("All 3 Pods run the previous configuration");
    assert_eq!(waiting.exit_code(), Some(1));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn timeout_during_rollback_still_reports_failure() {
    let group = Group::new();
    group.edit("new");
    group.store(failed_with(&[OLD, OLD, UPDATING]));
    let outcome = group.run(&["status", "--wait", "--timeout", "4s"]);
    assert_outcome(&outcome, 1, "failed on demo-2 and is being rolled back");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_announces_no_rollback_for_disputed_failure() {
    let group = Group::new();
    group.edit("new");
    let mut record = failed_with(&[NEW; 3]);
    (record.rows.values_mut()).for_each(|row| row.disputes_failure = true);
    group.store(record);
    let outcome = group.run(&["status", "--wait"]);
    assert_outcome(&outcome, 1, "may have forged the state");
    assert!(!outcome.stdout.contains("rollback"), "{outcome:?}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn forged_names_do_not_reach_suggested_commands() {
    let group = Group::new();
    group.edit("new");
    for name in ["a; touch b", "$(id)", "--server=elsewhere"] {
        let mut record = failed();
        if let Stage::Failed(failure) = &mut record.stage {
            failure.pod = name.to_owned();
        }
        let workload = json!({"kind": "Deployment", "name": name});
        record.workload = serde_json::from_value(workload).expect("a reference");
        group.store(record);
        let outcome = group.run_as(User::Admin, &["rollout", "status", "--service", "demo"]);
        let mut commands = outcome.stdout.lines().filter(|it| it.contains("run kube"));
        assert!(commands.all(|it| !it.contains(name)), "{outcome:?}");
        // No Pod confirms the failure.
        assert_outcome(&outcome, 1, "If you did not make this edit");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failure_does_not_refer_to_log_of_deleted_pod() {
    let group = Group::new();
    group.edit("new");
    let mut record = failed();
    if let Stage::Failed(failure) = &mut record.stage {
        failure.pod = "deleted".to_owned();
    }
    group.store(record);
    let outcome = group.run(&["status", "--wait"]);
    assert_outcome(&outcome, 1, "failed on deleted and was rolled back");
    assert!(!outcome.log.contains("kubectl logs"), "{outcome:?}");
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
        "The edit to ConfigMap demo-config failed on demo-2 and was rolled back.\nCause: health check failed",
    );
    assert!(
        !outcome.log.contains('\u{1b}') && !outcome.log.contains("\nforged"),
        "{outcome:?}"
    );
    assert!(outcome.log.starts_with("The edit"), "{outcome:?}");
    assert_outcome(
        &outcome,
        1,
        "run kubectl logs demo-2.\nChanged: greeting in ConfigMap demo-config.\n\
         All 3 Pods run the previous configuration, and new Pods start with it.",
    );
    // An earlier edit never became stable, so its members must roll back too.
    group.store(Record {
        stage: failed().stage,
        ..record("old", "new", &[("superseded", None), OLD, OLD])
    });
    let outcome = group.run(&["status", "--wait"]);
    assert_outcome(&outcome, 1, "and is being rolled back");
    assert_outcome(&outcome, 1, "So far, 2 of 3 Pods run the previous");
    // A member that has started with that edit keeps it.
    let mut split = Record {
        stage: failed().stage,
        ..record("old", "new", &[("superseded", None), OLD, OLD])
    };
    (split.rows.values_mut()).for_each(|row| row.is_fallback = true);
    group.store(split);
    assert_outcome(
        &group.run(&["status", "--wait"]),
        1,
        "Only 2 of 3 Pods run the previous configuration, and new Pods start with it.\nThe Pods differ",
    );
    group.store(Record {
        stage: failed().stage,
        ..record("old", "new", &[NEW, ("old", Some(Slot::Restart)), OLD])
    });
    group.merge(json!({"binaryData": null}));
    let outcome = group.run(&["status", "--wait"]);
    assert_outcome(&outcome, 1, "and is being rolled back");
    assert_outcome(
        &outcome,
        1,
        "So far, 1 of 3 Pods runs the previous configuration. New Pods may start with the failed edit.",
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
fn failed_edit_mentions_image_only_in_release() {
    let group = Group::new();
    group.deploy(3, json!({"kubesup.dev/files": CONFIG}));
    group.edit("new");
    for is_release in [false, true] {
        group.store(Record {
            is_release,
            ..failed()
        });
        let status = group.run(&["status"]).stdout;
        assert_eq!(status.contains("If an image"), is_release, "{status}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_shows_each_member() {
    let group = Group::new();
    group.edit("new");
    group.serving([true, true, false]);
    group.store(record("old", "new", &[OLD, UPDATING]));
    let (old, new, namespace) = (revision("old"), revision("new"), &group.namespace.name);
    let outcome = group.run(&["status"]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert_eq!(
        outcome.stdout,
        format!(
            "workload  Deployment demo, 3 desired
state     ConfigMap {namespace}/{STATE}
phase     Progressing
latest    {new}
stable    {old}
changed   greeting in ConfigMap demo-config
status    0 of 3 Pods updated; waiting for demo-1 to finish updating or restarting

POD     AVAILABLE  REVISION      STATE   ACTIVITY
demo-0  yes        {old}  stable  -
demo-1  yes        {new}  target  updating
demo-2  no         -             -       joining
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
    let copies = group.object().binary_data;
    let retried = Record {
        stage: Stage::Canary,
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
        Record {
            stage: Stage::Promoted,
            ..retried
        }
    );
    assert_eq!(group.object().binary_data, copies);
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
    let promoted = Record {
        stage: Stage::Promoted,
        ..record("old", "fixed", &[OLD; 3])
    };
    assert_eq!(group.stored(), promoted);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_does_not_succeed_before_each_pod_has_revision() {
    let group = Group::new();
    for (rows, reason) in [
        (
            &[OLD, OLD][..],
            "waiting for demo-2 to become healthy and join",
        ),
        (&[OLD, OLD, NEW], "waiting for demo-2 to start updating"),
    ] {
        group.store(record("old", "old", rows));
        assert_outcome(&group.run(&["status"]), 0, reason);
        let waited = group.run(&["status", "--wait", "--timeout", "3s"]);
        assert_outcome(&waited, 1, "did not finish");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_needs_desired_pods_and_finished_update() {
    let group = Group::new();
    group.store(record("old", "old", &[OLD; 3]));
    let wait = || group.run(&["status", "--wait", "--timeout", "4s"]);
    let complete = group.run(&["status", "--wait", "--timeout", "60s"]);
    assert_outcome(&complete, 0, "successfully rolled out\n");
    group.serving([false; 3]);
    assert_outcome(&wait(), 1, "within 4s: 3 of 3 Pods updated");
    group.serving([true; 3]);
    group.deploy(4, json!({}));
    assert_outcome(&wait(), 1, "3 of 4 are available");
    // A ConfigMap with a hash suffix changes only the template, and the controller has not noticed that yet.
    group.deploy(3, json!({}));
    let patch = |spec: Value| {
        let patch = kube::api::Patch::Merge(json!({"spec": spec}));
        let api = group.namespace.api::<Deployment>();
        block_on(api.patch("demo", &PatchParams::default(), &patch)).expect("patched");
    };
    patch(
        json!({"template": {"metadata": {"annotations": {"kubesup.dev/config": "demo-config-2"}}}}),
    );
    assert_outcome(&wait(), 1, "waiting for the workload's rolling update");
    patch(json!({"paused": true}));
    group.updated(0, 3);
    let outcome = group.run(&["status"]);
    assert_outcome(&outcome, 0, "3 desired, update is paused");
    assert_outcome(&outcome, 0, "kubectl rollout resume");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_succeeds_without_replicas() {
    let group = Group::new();
    group.deploy(0, json!({}));
    group.serving([]);
    let wait = || {
        group.run_as(
            User::Kubesup,
            &[
                "rollout",
                "status",
                "deploy/demo",
                "--wait",
                "--timeout=60s",
            ],
        )
    };
    assert_outcome(&wait(), 0, "the workload has no replicas");
    group.store(record("old", "old", &[OLD; 3]));
    group.edit("new");
    assert_outcome(&wait(), 0, "the workload has no replicas");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_names_missing_permission_for_renamed_config_map() {
    let group = Group::new();
    group.store(record("old", "old", &[OLD; 3]));
    group.deploy(3, json!({"kubesup.dev/config": "demo-config-3"}));
    group.updated(1, 4);
    let outcome = group.run(&["status", "--wait", "--timeout=60s"]);
    assert_outcome(&outcome, 2, "resourceNames: [demo-config-3]");
    // The release has replaced the name in the Role, but the previous Pods still use the previous name.
    group.store(Record {
        config_maps: vec!["demo-config-0".to_owned()],
        ..record("old", "old", &[OLD; 3])
    });
    group.deploy(3, json!({"kubesup.dev/config": CONFIG}));
    group.updated(1, 4);
    assert_outcome(
        &group.run(&["status"]),
        0,
        "waiting for the workload's rolling update",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_while_undo_holds_edit() {
    let group = Group::new();
    let object = block_on(group.workloads(User::Admin).read(&super::deployment()));
    group.store(Record {
        stage: Stage::Canary,
        is_release: true,
        stable_template: Some(StableTemplate {
            hash: TemplateHash::of("old"),
            id: object.expect("found").workload.template,
        }),
        ..record("old", "new", &[OLD; 3])
    });
    let wait = |timeout| group.run(&["status", "--wait", timeout]);
    // A rollback has also restored the ConfigMap, which the members have yet to notice.
    assert_outcome(&wait("--timeout=4s"), 1, "did not finish");
    group.edit("new");
    assert_outcome(&group.run(&["status"]), 0, "run kubesup rollout retry");
    let held = format!(
        "kubesup: revision {} is waiting for a decision",
        revision("new")
    );
    assert_outcome(&wait("--timeout=60s"), 1, &held);
    assert_outcome(&group.run(&["retry"]), 0, "retrying");
    assert_outcome(&group.run(&["status"]), 0, "to start updating");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_after_progress_deadline() {
    let group = Group::new();
    group.store(record("old", "old", &[OLD; 3]));
    let api = group.namespace.api::<Deployment>();
    let exceed = |seconds: u32| {
        let spec = kube::api::Patch::Merge(json!({"spec": {"progressDeadlineSeconds": seconds}}));
        block_on(api.patch("demo", &PatchParams::default(), &spec)).expect("patched");
        group.updated(1, 4);
        let condition =
            json!({"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"});
        let status = kube::api::Patch::Merge(json!({"status": {"conditions": [condition]}}));
        block_on(api.patch_status("demo", &PatchParams::default(), &status)).expect("patched");
    };
    // The release may have fixed the ConfigMap, which leaves the condition as it is.
    exceed(600);
    let outcome = group.run(&["status", "--wait", "--timeout=4s"]);
    assert_outcome(&outcome, 1, "did not finish");
    assert_outcome(
        &outcome,
        1,
        "warning: Deployment demo exceeded its progress deadline",
    );
    exceed(2);
    let outcome = group.run(&["status", "--wait", "--timeout=60s"]);
    assert_outcome(
        &outcome,
        1,
        "kubesup: Deployment demo exceeded its progress deadline of 2s",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_does_not_claim_that_signal_was_confirmed() {
    let group = Group::new();
    group.deploy(3, json!({}));
    group.edit("new");
    let signal_second = |mut record: Record| {
        let row = record.rows.get_mut(&PodId::of(&uid(1))).expect("a row");
        row.outcome = kubesup_rollout::Outcome::Signaled;
        record
    };
    group.store(signal_second(record("old", "new", &[NEW, NEW, OLD])));
    let document: Value =
        serde_json::from_str(&group.run(&["status", "-o", "json"]).stdout).expect("JSON");
    let states = [0, 1, 2].map(|member| &document["members"][member]["state"]);
    assert_eq!(states, ["applied", "signaled", "stable"]);
    group.store(signal_second(record("new", "new", &[NEW; 3])));
    let outcome = group.run(&["status", "--wait"]);
    assert_outcome(&outcome, 3, "1 of 3 Pods have not confirmed");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unreadable_workload_names_fix() {
    let group = Group::new();
    group.store(Record {
        workload: None,
        ..record("old", "old", &[OLD; 3])
    });
    assert_outcome(
        &group.run(&["status", "--wait"]),
        0,
        "warning: the members cannot read a Deployment",
    );
    group.store(record("old", "old", &[OLD; 3]));
    group.forbid_workload();
    let fix = "403 forbidden; grant {apiGroups: [\"apps\"], resources: [deployments], resourceNames: [\"demo\"]";
    assert_outcome(&group.run(&["status"]), 0, fix);
    assert_outcome(&group.run(&["status", "--wait"]), 2, fix);
    group.namespace.delete::<Deployment>("demo");
    let outcome = group.run_as(User::Admin, &["rollout", "status", "--service", "demo"]);
    assert_outcome(&outcome, 0, "warning: cannot find Deployment");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn workload_selects_group_and_wrong_name_lists_groups() {
    let group = Group::new();
    let mut spec = workload_spec(&json!({"kubesup.dev/group": "blue"}));
    spec["serviceName"] = json!("db-peers");
    let namespace = &group.namespace;
    namespace.put::<StatefulSet>(json!({"metadata": {"name": "db"}, "spec": spec}));
    let plain = json!({"metadata": {"name": "plain"}, "spec": workload_spec(&json!({}))});
    namespace.put::<Deployment>(plain);
    group.edit("new");
    group.store(failed());
    let run = |arguments: &[&str]| group.run_as(User::Admin, arguments);
    assert_outcome(&run(&["rollout", "retry", "deploy/demo"]), 0, "retrying");
    assert_outcome(
        &run(&["rollout", "status", "sts/db"]),
        2,
        "kubesup.db-peers.blue.rollout does not exist",
    );
    let leader = run(&["leader", "show", "statefulset.apps/db"]);
    assert!(
        format!("{leader:?}").contains("kubesup.db-peers.blue"),
        "{leader:?}"
    );
    assert_outcome(
        &run(&["rollout", "status", "deploy/plain"]),
        2,
        "kubesup.dev/service",
    );
    for name in ["demo", "other"] {
        namespace.put::<Pod>(json!({
            "metadata": {"name": format!("{name}-0"), "labels": {"app": name}},
            "spec": {"containers": [{"name": "demo", "image": "demo"}]},
        }));
    }
    let pods = run(&["status", "deployment/demo"]).stdout;
    assert!(
        pods.contains("demo-0") && !pods.contains("other-0"),
        "{pods}"
    );
    let groups = format!(
        "the groups in namespace {} are deployment/demo, statefulset/db",
        namespace.name
    );
    for arguments in [
        &["rollout", "status", "deployment/typo"][..],
        &["rollout", "status", "--wait", "--service", "typo"],
        &["leader", "show", "ds/typo"],
        &["history", "sts/typo"],
        &["status", "--service", "typo"],
    ] {
        assert_outcome(&run(arguments), 2, &groups);
    }
    for arguments in [
        &["rollout", "status", "job/demo"][..],
        &["rollout", "status", "deploy/demo", "--service", "demo"],
        &["status", "deploy/demo", "demo-0"],
    ] {
        assert_eq!(run(arguments).code, Some(64), "{arguments:?}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn invalid_state_and_missing_permissions_name_fix() {
    let group = Group::new();
    group.store(record("old", "old", &[OLD; 3]));
    group.merge(json!({"binaryData": null}));
    assert_outcome(
        &group.run(&["status"]),
        0,
        "warning: cannot use the stored copy of stable revision",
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
        "does not exist; apply the output of kubesup rbac, or run kubectl create configmap",
    );
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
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
    group.store(record("old", "old", &[OLD; 3]));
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

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_follows_named_workload_after_change_of_kind() {
    let group = Group::new();
    group.edit("new");
    group.store(failed());
    group.namespace.delete::<Deployment>("demo");
    let mut spec =
        workload_spec(&json!({"kubesup.dev/service": "demo", "example.com/release": "2"}));
    spec["serviceName"] = json!("demo");
    group
        .namespace
        .put::<StatefulSet>(json!({"metadata": {"name": "demo"}, "spec": spec}));
    let status = || group.run_as(User::Admin, &["rollout", "status", "statefulset/demo"]);
    assert_outcome(&status(), 0, "waiting for the workload's rolling update");

    // The Role still names the Deployment, so no member records the new template.
    let patch = kube::api::Patch::Merge(
        json!({"status": {"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1}}),
    );
    let api = group.namespace.api::<StatefulSet>();
    block_on(api.patch_status("demo", &PatchParams::default(), &patch)).expect("patched");
    assert_outcome(&status(), 1, "The edit to ConfigMap demo-config failed");
    assert_outcome(&status(), 1, "warning: the members cannot read");
    let retry = format!(
        "kubesup rollout retry -n {} statefulset/demo",
        group.namespace.name
    );
    assert_outcome(&status(), 1, &retry);
}
