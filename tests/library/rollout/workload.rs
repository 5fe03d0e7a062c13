//! Tests the watch of the workload that owns a Pod.

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use kubesup_cluster::client;
use kubesup_cluster::freshness::Freshness;
use kubesup_cluster::timeouts::Timeouts;
use kubesup_rollout::{ErrorKind, Owner, Update, WorkloadKind, WorkloadRef};
use serde_json::json;
use tokio::sync::{mpsc, watch};

use super::{Group, deployment, workload_spec};
use crate::support::api_server::User;
use crate::support::{WAIT_TIMEOUT, block_on};

#[test]
#[ignore = "needs an API server: run make test"]
fn watch_reports_only_changes_of_owner() {
    let group = Group::new();
    group.forbid_workload();
    let access = client::kubeconfig(&group.namespace.server.kubeconfig(User::Kubesup));
    let connecting = client::connect(access.expect("a kubeconfig"), Timeouts::default());
    let connection = block_on(connecting).expect("a connection");
    let (workloads, reference) = (group.workloads(User::Kubesup), deployment());
    let (sender, mut owners) = mpsc::unbounded_channel();
    let report = |owner| {
        sender.send(owner).expect("a receiver");
        std::future::ready(())
    };
    let freshness = watch::channel(Freshness::default()).0;
    let mut watching = Box::pin(workloads.watch(&reference, connection, freshness, report));
    let mut next = || {
        block_on(async {
            tokio::select! {
                () = &mut watching => panic!("the watch ended"),
                owner = tokio::time::timeout(WAIT_TIMEOUT, owners.recv()) => {
                    owner.expect("an update in time").expect("a sender")
                }
            }
        })
    };
    let denied = format!("{:?}", next());
    assert!(
        denied.contains("403 forbidden; grant") && denied.contains("[deployments]"),
        "{denied}"
    );

    group.grant(&["list", "watch", "patch"]);
    let mut next_update = || match next() {
        Owner::Known(workload) => workload.update,
        other => panic!("{other:?}"),
    };
    assert_eq!(next_update(), None);
    group.deploy(4, json!({}));
    assert_eq!(next_update(), None, "scaling is no update");
    group.updated(1, 4);
    assert_eq!(next_update(), Some(Update::Progressing));
    group.updated(2, 4);
    group.updated(3, 3);
    assert_eq!(next_update(), None);
    group.namespace.delete::<Deployment>("demo");
    assert!(matches!(next(), Owner::Unreadable(error) if error.kind == ErrorKind::Missing));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn terminating_pod_is_no_stateful_set_update() {
    let group = Group::new();
    let namespace = &group.namespace;
    let spec = workload_spec(&json!({}));
    namespace.put::<StatefulSet>(json!({"metadata": {"name": "db"}, "spec": spec}));
    // The controller writes this status while a Pod terminates, and also after a revert in the middle of an update.
    let status = Patch::Merge(json!({"status": {
        "observedGeneration": 1, "replicas": 3, "currentReplicas": 2, "updatedReplicas": 2,
        "currentRevision": "db-a", "updateRevision": "db-a",
    }}));
    let api = namespace.api::<StatefulSet>();
    block_on(api.patch_status("db", &PatchParams::default(), &status)).expect("patched");
    let reference = WorkloadRef {
        kind: WorkloadKind::StatefulSet,
        name: "db".to_owned(),
    };
    for (revision, update) in [("db-a", None), ("db-b", Some(Update::Progressing))] {
        let labels = json!({"app": "demo", "controller-revision-hash": revision});
        namespace.put::<Pod>(
            json!({"metadata": {"name": "db-2", "labels": labels}, "spec": spec["template"]["spec"]}),
        );
        let object = block_on(group.workloads(User::Admin).read(&reference));
        assert_eq!(object.expect("found").workload.update, update);
    }
}
