//! Tests the detection of a workload's own update.

use std::time::Duration;

use kubesup_rollout::Update;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;

/// Converts an object of generation 2. The status is up to date unless `status` specifies otherwise.
fn convert<K: DeserializeOwned + Into<WorkloadObject>>(
    mut spec: Value,
    mut status: Value,
) -> WorkloadObject {
    spec["selector"] = json!({"matchLabels": {"app": "web"}});
    if status.get("observedGeneration").is_none() {
        status["observedGeneration"] = json!(2);
    }
    let metadata = json!({"name": "web", "generation": 2});
    let object = json!({"metadata": metadata, "spec": spec, "status": status});
    serde_json::from_value::<K>(object).unwrap().into()
}

#[test]
fn deployment_updates_until_old_pods_are_gone() {
    let update = |spec, status| convert::<Deployment>(spec, status).workload.update;
    let unavailable = json!({"replicas": 3, "updatedReplicas": 3, "availableReplicas": 0});
    assert_eq!(update(json!({}), unavailable.clone()), None);
    let paused = update(json!({"paused": true}), unavailable);
    assert_eq!(paused, Some(Update::Paused));
    assert_eq!(update(json!({"replicas": 0}), json!({})), None);
    let outdated = json!({"observedGeneration": 1, "replicas": 3, "updatedReplicas": 3});
    assert_eq!(update(json!({}), outdated), Some(Update::Progressing));
    let surged = json!({"replicas": 4, "updatedReplicas": 3});
    assert_eq!(update(json!({}), surged), Some(Update::Progressing));
    assert_eq!(
        update(json!({"paused": true}), json!({"replicas": 3})),
        Some(Update::Paused)
    );
}

#[test]
fn outdated_status_begins_update_only_with_new_template() {
    for convert in [
        convert::<Deployment>,
        convert::<StatefulSet>,
        convert::<DaemonSet>,
    ] {
        let object = |number: u32, image: &str, observed: u32| {
            let template = json!({"spec": {"containers": [{"name": "web", "image": image}]}});
            let spec = json!({"replicas": number, "minReadySeconds": number, "template": template});
            convert(spec, json!({"observedGeneration": observed}))
        };
        let mut previous = None;
        for (object, update) in [
            (object(3, "web:1", 1), Some(Update::Progressing)),
            (object(3, "web:1", 2), None),
            (object(4, "web:1", 1), None),
            (object(4, "web:2", 1), Some(Update::Progressing)),
            (object(5, "web:2", 1), Some(Update::Progressing)),
            (object(5, "web:2", 2), None),
        ] {
            let workload = object.after(previous.as_ref());
            assert_eq!(workload.update, update, "{workload:?}");
            previous = Some(Owner::Known(workload));
        }
    }
}

#[test]
fn new_node_is_no_daemon_set_update() {
    let status = |current, updated| json!({"desiredNumberScheduled": 4, "currentNumberScheduled": current, "updatedNumberScheduled": updated});
    let workload = convert::<DaemonSet>(json!({}), status(3, 3)).workload;
    assert_eq!((workload.update, workload.replicas), (None, 4));
    let on_delete = json!({"updateStrategy": {"type": "OnDelete"}});
    let workload = convert::<DaemonSet>(on_delete, status(4, 3)).workload;
    assert_eq!(workload.update, Some(Update::OnDelete));
}

#[test]
fn pod_on_tainted_node_counts_while_available() {
    // Of three Pods: the desired ones, the desired ones that are down, the available ones, and the required ones.
    for (desired, down, available, required) in [
        (2, 0, 3, 3),
        (2, 1, 2, 3),
        (2, 0, 2, 2),
        (0, 0, 0, 3),
        (3, 0, 4, 3),
    ] {
        let status = json!({
            "desiredNumberScheduled": desired, "numberUnavailable": down, "numberMisscheduled": 3 - desired,
        });
        let object = convert::<DaemonSet>(json!({}), status);
        assert_eq!(object.required_pods(available), required);
    }
}

#[test]
fn on_delete_update_ends_despite_old_current_revision() {
    let convert = |current: u32, updated: u32| {
        let status = json!({
            "replicas": 3, "currentReplicas": current, "updatedReplicas": updated,
            "currentRevision": "web-a", "updateRevision": "web-b",
        });
        convert::<StatefulSet>(json!({"updateStrategy": {"type": "OnDelete"}}), status)
    };
    let partial = convert(1, 2);
    assert_eq!(partial.workload.update, Some(Update::OnDelete));
    assert_eq!(partial.outdated_pods, None);
    assert_eq!(convert(0, 3).workload.update, None);
    // The third Pod is terminating, or has a template between the two revisions.
    assert_eq!(
        convert(0, 2).outdated_pods.as_deref(),
        Some("app=web,controller-revision-hash!=web-b")
    );
}

#[test]
fn partition_explains_stateful_set_update() {
    for (partition, update) in [(0, Update::Progressing), (2, Update::Partition)] {
        let spec = json!({"updateStrategy": {"rollingUpdate": {"partition": partition}}});
        let object = convert::<StatefulSet>(spec, json!({"replicas": 3, "updatedReplicas": 1}));
        assert_eq!(object.workload.update, Some(update));
    }
}

#[test]
fn template_id_depends_only_on_template() {
    let workload = |replicas: u32, image: &str| {
        let template = json!({"spec": {"containers": [{"name": "web", "image": image}]}});
        let spec = json!({"replicas": replicas, "minReadySeconds": 7, "template": template});
        convert::<Deployment>(spec, json!({})).workload
    };
    let first = workload(3, "web:1");
    assert_eq!(first.replicas, 3);
    assert_eq!(first.min_ready, Duration::from_secs(7));
    assert_eq!(first.template, workload(5, "web:1").template);
    assert_ne!(first.template, workload(3, "web:2").template);
}

#[test]
fn only_forbidden_replaces_known_owner() {
    let known = Owner::Known(convert::<Deployment>(json!({}), json!({})).workload);
    let error = |kind| WatchError {
        kind,
        message: "cannot watch".to_owned(),
    };
    let unreadable = |kind| Some(Owner::Unreadable(RolloutError::new(kind, "cannot watch")));
    assert_eq!(
        after_error(error(WatchErrorKind::ServerDown), Some(&known)),
        None
    );
    assert_eq!(
        after_error(error(WatchErrorKind::ServerDown), None),
        unreadable(ErrorKind::Unknown)
    );
    assert_eq!(
        after_error(error(WatchErrorKind::Forbidden), Some(&known)),
        unreadable(ErrorKind::Rejected)
    );
}
