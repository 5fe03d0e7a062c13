//! Tests that the result of `kubesup rollout status` describes the caller's own change.

use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use k8s_openapi::api::apps::v1::DaemonSet;
use kube::api::{Patch, PatchParams};
use kubesup_rollout::{StableTemplate, TemplateHash, WorkloadKind, WorkloadRef};
use serde_json::json;

use super::commands::{NEW, OLD, assert_outcome};
use super::{CONFIG, Group, Record, deployment, record, revision, workload_spec};
use crate::support::api_server::User;
use crate::support::kubesup::binary;
use crate::support::pipe_reader::PipeReader;
use crate::support::{block_on, wait_until};

/// A running `kubesup rollout status --wait`.
struct Waiting {
    child: Child,
    stderr: Arc<PipeReader>,
}

#[expect(
    clippy::disallowed_methods,
    reason = "the command is a child of the test, not of kubesup"
)]
impl Waiting {
    /// Starts the command, and waits until it has printed this progress.
    fn until(group: &Group, progress: &str) -> Waiting {
        let mut child = Command::new(binary())
            .args(["rollout", "status", "--wait", "--timeout=1m"])
            .args(["deployment/demo", "-n", &group.namespace.name])
            .arg("--kubeconfig")
            .arg(group.namespace.server.kubeconfig(User::Kubesup))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("kubesup");
        let stdout = PipeReader::collect(child.stdout.take().expect("a pipe"));
        let stderr = PipeReader::collect(child.stderr.take().expect("a pipe"));
        let waiting = Waiting { child, stderr };
        wait_until(progress, || stdout.text(), |it| it.contains(progress));
        waiting
    }

    fn expect_exit(mut self, code: i32, error: &str) {
        assert_eq!(self.child.wait().expect("a status").code(), Some(code));
        wait_until(error, || self.stderr.text(), |it| it.contains(error));
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let _already_exited = self.child.kill();
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_if_its_revision_is_replaced() {
    // Without the annotation, only the members know the name of the ConfigMap.
    for annotations in [json!({"kubesup.dev/config": CONFIG}), json!({})] {
        for other in ["old", "third"] {
            let group = Group::new();
            group.deploy(3, annotations.clone());
            group.store(record("old", "old", &[OLD; 3]));
            // No member has noticed the edit yet.
            group.edit("new");
            let waiting = Waiting::until(&group, "waiting for a Pod to start the rollout");
            group.edit(other);
            group.store(record(other, other, &[(other, None); 3]));
            let (own, latest) = (revision("new"), revision(other));
            waiting.expect_exit(1, &format!("{own} was replaced by revision {latest}"));
        }
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_keeps_revision_of_release_with_new_config_map_name() {
    let group = Group::new();
    group.store(record("old", "old", &[OLD; 3]));
    let data = [("greeting".to_owned(), "new".into())];
    let contents = [("demo-config-2".to_owned(), data.into())];
    let id = kubesup_rollout::ConfigMapRevision::new(contents.into()).id();
    (group.namespace).config_map("demo-config-2", json!({"greeting": "new"}));
    group.deploy(3, json!({"kubesup.dev/config": "demo-config-2"}));
    group.updated(1, 4);
    let waiting = Waiting::until(&group, "rolling update");
    let mut released = record("old", "old", &[OLD; 3]);
    released.config_maps = vec!["demo-config-2".to_owned()];
    (released.stable, released.target) = (id, id);
    released.rows.values_mut().for_each(|row| row.revision = id);
    group.store(released);
    group.updated(3, 3);
    waiting.expect_exit(0, "");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_fails_if_its_release_is_undone() {
    let group = Group::new();
    let object = block_on(group.workloads(User::Admin).read(&deployment()));
    group.store(Record {
        stable_template: Some(StableTemplate {
            hash: TemplateHash::of("old"),
            id: object.expect("found").workload.template,
        }),
        ..record("old", "old", &[OLD; 3])
    });
    group.deploy(3, json!({"example.com/release": "2"}));
    group.updated(1, 4);
    let waiting = Waiting::until(&group, "rolling update");
    group.deploy(3, json!({}));
    waiting.expect_exit(1, "the release was undone");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn revision_flag_accepts_only_latest_revision() {
    let group = Group::new();
    group.edit("new");
    group.store(record("new", "new", &[NEW; 3]));
    let (old, new) = (revision("old").to_string(), revision("new").to_string());
    for flags in [&[][..], &["--wait", "--timeout=1m"]] {
        let status = |id| group.run(&[&["status", "--revision", id], flags].concat());
        assert_outcome(&status(&new), 0, "successfully rolled out");
        let error = format!("revision {old} is not the latest revision, which is {new}");
        assert_outcome(&status(&old), 1, &error);
        assert_outcome(&status("3"), 64, "expected the 12 hexadecimal digits");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn tainted_nodes_hide_neither_unavailable_pod_nor_edit() {
    let group = Group::new();
    let spec = workload_spec(&json!({"kubesup.dev/service": "demo"}));
    (group.namespace).put::<DaemonSet>(json!({"metadata": {"name": "demo"}, "spec": spec}));
    group.store(Record {
        workload: Some(WorkloadRef {
            kind: WorkloadKind::DaemonSet,
            ..deployment()
        }),
        ..record("old", "old", &[OLD; 3])
    });
    let taint = |nodes: u32, down: u32| {
        let patch = Patch::Merge(json!({"status": {
            "observedGeneration": 1, "desiredNumberScheduled": 3 - nodes, "currentNumberScheduled": 3 - nodes,
            "updatedNumberScheduled": 3 - nodes, "numberMisscheduled": nodes, "numberUnavailable": down,
        }}));
        let api = group.namespace.api::<DaemonSet>();
        block_on(api.patch_status("demo", &PatchParams::default(), &patch)).expect("patched");
    };
    let wait = |timeout| {
        let arguments = ["rollout", "status", "daemonset/demo", "--wait", timeout];
        group.run_as(User::Admin, &arguments)
    };
    taint(1, 0);
    assert_outcome(&wait("--timeout=1m"), 0, "successfully rolled out");
    // The tainted node is dead.
    group.serving([true, true, false]);
    assert_outcome(&wait("--timeout=1m"), 0, "successfully rolled out");
    taint(1, 1);
    assert_outcome(&wait("--timeout=5s"), 1, "demo-2 to become available");

    taint(3, 0);
    group.serving([true; 3]);
    group.edit("new");
    assert_outcome(&wait("--timeout=5s"), 1, "to start the rollout");
}
