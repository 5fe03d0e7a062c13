//! Writes this Pod's Events and role label to the cluster.
//!
//! The writers only read snapshots, so they never block the service or stop the program.

mod events;
mod label;

use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use kubesup_election::Label;
use kubesup_service::snapshot::Snapshot;
use kubesup_state::rbac::Permission;
use tokio::sync::watch;

use super::sanitize::sanitize;
use super::status::{invalid_field, lacks_permission};
use super::timeouts::CALL;

/// Delay before kubesup retries an Event or role label write after a 403 response.
///
/// A Role is often applied after the Pods.
const FORBIDDEN_RETRY: Duration = Duration::from_secs(30);

/// The identity of this Pod in write requests.
#[derive(Debug, Clone)]
struct LocalPod {
    namespace: String,
    name: String,
    uid: String,
    /// `None` if the container cannot be determined.
    container: Option<String>,
}

/// Fails unless the response contains the written value. A proxy may return 200 for any request.
fn confirmed(matches_write: bool) -> Result<(), kube::Error> {
    let mismatch = "the response does not contain the written value; check the API server and any proxies in front of it";
    let error = || kube::Error::SerdeError(serde::de::Error::custom(mismatch));
    if matches_write { Ok(()) } else { Err(error()) }
}

/// Writes Events until the future is dropped.
pub async fn run(client: Client, mut snapshots: watch::Receiver<Snapshot>) {
    let Some(local_pod) = local_pod(&mut snapshots).await else {
        return std::future::pending().await;
    };
    events::run(client, local_pod, snapshots, FORBIDDEN_RETRY).await;
    std::future::pending::<()>().await;
}

/// Returns the state of the role label, and a future that updates the label until the snapshot channel closes.
pub(super) fn sync_label(
    client: Client,
    mut snapshots: watch::Receiver<Snapshot>,
) -> (watch::Receiver<Label>, impl Future<Output = ()>) {
    let (label_tx, label_rx) = watch::channel(Label::default());
    let syncing = async move {
        if let Some(local_pod) = local_pod(&mut snapshots).await {
            label::run(client, local_pod, snapshots, label_tx).await;
        }
    };
    (label_rx, syncing)
}

/// Waits until this Pod has been observed. Returns `None` if the snapshot channel closes.
///
/// Does not wait for other objects: a restarted container must reset its role label even while a ConfigMap is
/// missing.
async fn local_pod(snapshots: &mut watch::Receiver<Snapshot>) -> Option<LocalPod> {
    let seen = snapshots.wait_for(|snapshot| snapshot.observed.identity.is_some());
    let view = Arc::clone(&seen.await.ok()?.observed);
    let identity = view.identity.as_ref()?;
    Some(LocalPod {
        namespace: identity.namespace.clone(),
        name: identity.pod_name.clone(),
        uid: identity.pod_uid.clone()?,
        container: view.pod.as_ref().map(|pod| pod.container.name.clone()),
    })
}

/// Returns the reason if a write failed because a permission is missing or the Pod with this UID no longer exists.
/// `right` is the permission to suggest. A conflict (409) is retryable.
fn is_final(error: &kube::Error, right: Permission) -> Option<String> {
    let kube::Error::Api(status) = error else {
        return None;
    };
    // The UID is immutable, so a write with the previous UID is invalid.
    if let Some(cause) = invalid_field(status, "metadata.uid") {
        return Some(format!(
            "the Pod was replaced by another Pod with the same name ({}: {})",
            cause.field, cause.message
        ));
    }
    match status.code {
        403 if lacks_permission(status) => Some(format!("403 forbidden; {}", right.grant(&[]))),
        403 => Some(format!("403 forbidden: {}", sanitize(&status.message))),
        404 => Some(format!("404 not found: {}", status.message)),
        _ => None,
    }
}

/// Returns whether the API server rejected the write with a client error that a retry cannot fix.
fn is_rejected(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if matches!(status.code, 400..=499) && !matches!(status.code, 408 | 409 | 429))
}

/// Runs a write with a timeout. Returns `None` on timeout.
async fn with_timeout<T>(
    call: impl Future<Output = Result<T, kube::Error>>,
) -> Option<Result<T, kube::Error>> {
    tokio::time::timeout(CALL, call).await.ok()
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use kube::core::Status;
    use kubesup_state::rbac;
    use kubesup_state::{ObservedState, PodIdentity};

    use super::*;

    #[tokio::test]
    async fn waits_only_for_local_pod() {
        let (sender, mut snapshots) = watch::channel(Snapshot::default());
        let mut found = std::pin::pin!(local_pod(&mut snapshots));
        assert!(futures::poll!(&mut found).is_pending());
        let pod = PodIdentity {
            pod_name: "web-0".into(),
            pod_uid: Some("u-1".into()),
            ..PodIdentity::default()
        };
        let view = ObservedState {
            identity: Some(pod),
            ..ObservedState::default()
        };
        sender.send_replace(Snapshot {
            observed: Arc::new(view),
            ..Snapshot::default()
        });
        let Poll::Ready(Some(found)) = futures::poll!(&mut found) else {
            panic!("still waiting after the Pod was observed");
        };
        assert_eq!((&*found.name, &*found.uid), ("web-0", "u-1"));
    }

    #[test]
    fn only_forbidden_or_missing_pod_is_final() {
        let final_reason = |code: u16, field: &str| {
            let cause = serde_json::json!({"field": field, "message": "Invalid value: \"u-1\": field is immutable"});
            let status = serde_json::json!({"code": code, "details": {"causes": [cause]}});
            let status: Status = serde_json::from_value(status).unwrap();
            is_final(&kube::Error::Api(Box::new(status)), rbac::POD_ROLE)
        };
        let forbidden = |message: &str| {
            let status = serde_json::json!({"code": 403, "details": {}, "message": message});
            let error = kube::Error::Api(serde_json::from_value(status).unwrap());
            is_final(&error, rbac::POD_ROLE)
        };
        assert_eq!(
            forbidden("exceeded quota: events").as_deref(),
            Some("403 forbidden: exceeded quota: events")
        );
        assert_eq!(
            forbidden("").as_deref(),
            Some(
                "403 forbidden; grant {apiGroups: [\"\"], resources: [pods], verbs: [patch]} (kubesup \
                 rbac prints the complete Role)"
            )
        );
        assert!(final_reason(404, "").is_some());
        assert_eq!(
            final_reason(422, "metadata.uid").as_deref(),
            Some(
                "the Pod was replaced by another Pod with the same name (metadata.uid: Invalid value: \"u-1\": \
                 field is immutable)"
            )
        );
        for (code, field) in [
            (409, "metadata.uid"),
            (500, ""),
            (422, "status"),
            (422, "spec"),
        ] {
            assert_eq!(final_reason(code, field), None);
        }
    }
}
