//! Writes the readiness gate condition: first `False`, then each change. Retries failed writes.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use kubesup_os::clock;
use kubesup_service::announce::{Condition, STARTING, condition};
use kubesup_service::snapshot::Snapshot;
use kubesup_settings::names::HEALTHY_GATE;
use kubesup_state::rbac;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::debug;

use super::{
    LocalPod, confirmed, is_final, is_rejected, log_rejected, log_update_failed, with_timeout,
};
use crate::backoff::Backoff;
use crate::lease::is_forbidden;
use crate::timeouts::WRITE_BACKOFF;

/// Updates the condition until the Pod is deleted or the snapshot channel closes. Returns immediately if the Pod has no
/// readiness gate.
///
/// Retries a 403 after `forbidden`, because a stale condition keeps the Pod in or out of the Service indefinitely.
pub(super) async fn run(
    client: Client,
    local_pod: LocalPod,
    mut snapshots: watch::Receiver<Snapshot>,
    forbidden: Duration,
) {
    if !snapshots.borrow().observed.gated {
        return;
    }
    let mut backoff = Backoff::new(WRITE_BACKOFF);
    let mut written: Option<Condition> = None;
    let mut warned = false;
    let mut denied = false;
    loop {
        let desired = match written {
            None => STARTING,
            Some(_) => condition(&snapshots.borrow_and_update()),
        };
        if written == Some(desired) {
            if snapshots.changed().await.is_err() {
                return;
            }
            continue;
        }
        let transitioned = written.is_none_or(|written| written.healthy != desired.healthy);
        match with_timeout(write(&client, &local_pod, desired, transitioned)).await {
            Some(Ok(())) => {
                written = Some(desired);
                denied = false;
                backoff.reset();
            }
            failed => {
                if let Some(Err(error)) = &failed
                    && let Some(reason) = is_final(error, rbac::POD_STATUS)
                {
                    if !denied {
                        denied = true;
                        log_update_failed(
                            &format!("the readiness gate {HEALTHY_GATE}"),
                            &local_pod,
                            &reason,
                        );
                    }
                    if !is_forbidden(error) {
                        return;
                    }
                    sleep(forbidden).await;
                    continue;
                }
                if let Some(Err(error)) = &failed
                    && is_rejected(error)
                    && !warned
                {
                    warned = true;
                    log_rejected(&format!("the readiness gate {HEALTHY_GATE}"), error);
                }
                debug!(error = ?failed, "cannot write the readiness gate, retrying");
                sleep(backoff.next(fastrand::f64())).await;
            }
        }
    }
}

/// Patches only this condition, and only on the Pod with this UID.
///
/// # RBAC
///
/// rbac, opt-in: "" pods/status patch
async fn write(
    client: &Client,
    local_pod: &LocalPod,
    condition: Condition,
    transitioned: bool,
) -> Result<(), kube::Error> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &local_pod.namespace);
    let patch = Patch::Strategic(patch(local_pod, condition, transitioned));
    let parameters = PatchParams::default();
    let patched = api
        .patch_status(&local_pod.name, &parameters, &patch)
        .await?;
    let conditions = patched.status.and_then(|status| status.conditions);
    let has_condition = conditions.is_some_and(|all| {
        all.iter()
            .any(|one| one.type_ == HEALTHY_GATE && one.status == status_text(condition))
    });
    confirmed(has_condition && patched.metadata.uid.as_ref() == Some(&local_pod.uid))
}

fn status_text(condition: Condition) -> &'static str {
    if condition.healthy { "True" } else { "False" }
}

fn patch(local_pod: &LocalPod, condition: Condition, transitioned: bool) -> Value {
    let mut entry =
        json!({"type": HEALTHY_GATE, "status": status_text(condition), "reason": condition.reason});
    if transitioned && let Some(entry) = entry.as_object_mut() {
        let now = clock::wall().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        entry.insert("lastTransitionTime".to_owned(), now.into());
    }
    json!({"metadata": {"uid": local_pod.uid}, "status": {"conditions": [entry]}})
}

#[cfg(test)]
mod tests {
    use kubesup_lifecycle::status::{Health, Status};
    use kubesup_state::ObservedState;

    use super::*;
    use crate::mock_server::{Call, Server, short_timeouts};

    /// Returns the status and reason of the condition in a request.
    fn written(call: &Call) -> (String, String) {
        assert!(call.is_for("pods/web-0/status"), "{}", call.target);
        let body: Value = serde_json::from_str(&call.body).unwrap();
        let condition = &body["status"]["conditions"][0];
        let text = |key: &str| condition[key].as_str().unwrap_or_default().to_owned();
        (text("status"), text("reason"))
    }

    #[tokio::test]
    async fn writes_false_first_when_healthy_and_permission_late() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        let local_pod = LocalPod {
            namespace: "shop".into(),
            name: "web-0".into(),
            uid: "u-1".into(),
            container: Some("web".into()),
        };
        let pod = json!({
            "metadata": {"name": "web-0", "uid": "u-1"},
            "spec": {"containers": [], "readinessGates": [{"conditionType": HEALTHY_GATE}]},
            "status": {"conditions": [{"type": HEALTHY_GATE, "status": "True"}]},
        });
        let healthy_snapshot = Snapshot {
            observed: ObservedState {
                gated: true,
                ..ObservedState::default()
            }
            .into(),
            status: Status {
                pid: Some(1),
                health: Health::Ok,
                ..Status::default()
            },
            ..Snapshot::default()
        };
        let (sender, snapshots) = watch::channel(healthy_snapshot);
        let script = async {
            let mut conditions = Vec::new();
            // The Role is applied after the Pod.
            server.call().await.reject(403).await;
            // A response that is not a Pod does not confirm the write.
            let call = server.call().await;
            let unconfirmed = written(&call);
            call.object(&json!({})).await;
            for _ in 0..2 {
                let call = server.call().await;
                let (status, reason) = written(&call);
                let mut response = pod.clone();
                response["status"]["conditions"][0]["status"] = status.clone().into();
                call.object(&response).await;
                conditions.push((status, reason));
            }
            assert_eq!(unconfirmed, conditions[0]);
            drop(sender);
            conditions
        };
        let ((), conditions) =
            futures::future::join(run(client, local_pod, snapshots, Duration::ZERO), script).await;
        let pair = |status: &str, reason: &str| (status.to_owned(), reason.to_owned());
        assert_eq!(
            conditions,
            [pair("False", "Starting"), pair("True", "Healthy")]
        );
    }

    /// A strategic merge patch merges conditions by type, so other conditions are preserved. The fault tests verify
    /// this against an API server.
    #[test]
    fn patch_contains_only_condition_and_pod_uid() {
        let local_pod = LocalPod {
            namespace: "shop".into(),
            name: "web-0".into(),
            uid: "u-1".into(),
            container: Some("web".into()),
        };
        let keys = |value: &Value| -> Vec<String> {
            let map = value.as_object();
            map.into_iter()
                .flatten()
                .map(|(key, _)| key.clone())
                .collect()
        };
        let transitioned = patch(&local_pod, STARTING, true);
        assert_eq!(keys(&transitioned), ["metadata", "status"]);
        assert_eq!(transitioned["metadata"], json!({"uid": "u-1"}));
        assert_eq!(keys(&transitioned["status"]), ["conditions"]);
        let conditions = transitioned["status"]["conditions"].as_array().unwrap();
        assert_eq!(conditions.len(), 1);
        assert_eq!(conditions[0]["type"], HEALTHY_GATE);
        assert_eq!(conditions[0]["status"], "False");
        let time = conditions[0]["lastTransitionTime"].as_str().unwrap();
        assert!(
            time.parse::<k8s_openapi::jiff::Timestamp>().is_ok(),
            "{time}"
        );

        let same = patch(&local_pod, STARTING, false);
        let entry = &same["status"]["conditions"][0];
        assert_eq!(
            keys(entry),
            ["type", "status", "reason"],
            "lastTransitionTime is unchanged"
        );
    }
}
