//! Writes this Pod's Events, readiness gate condition and role label to the cluster.
//!
//! The writers only read snapshots, so they never block the service or stop the program.

mod events;
mod gate;
mod label;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use kube::Client;
use tokio::sync::watch;
use tracing::{info, warn};

use super::timeouts::CALL;
use kubesup_election::Label;
use kubesup_service::snapshot::Snapshot;
use kubesup_state::rbac::Right;

/// Delay before kubesup retries an Event, readiness gate or role label write after a 403 response.
///
/// Rationale: a Role is often applied after the Pods.
/// At the limit: kubesup retries the write.
const FORBIDDEN: Duration = Duration::from_secs(30);

/// The identity of this Pod in write requests.
#[derive(Debug, Clone)]
struct Own {
    namespace: String,
    name: String,
    uid: String,
    /// `None` if the container cannot be determined.
    container: Option<String>,
}

/// Fails unless the response contains the written value. A proxy may return 200 for any request.
fn confirmed(is_there: bool) -> Result<(), kube::Error> {
    let strange =
        "the response does not contain the written value; check the API server and any proxies in front of it";
    let error = || kube::Error::SerdeError(serde::de::Error::custom(strange));
    if is_there { Ok(()) } else { Err(error()) }
}

/// Writes Events and the readiness gate condition until the future is dropped.
pub async fn run(client: Client, mut snapshots: watch::Receiver<Snapshot>) {
    let Some(own) = own(&mut snapshots).await else {
        return std::future::pending().await;
    };
    join(
        events::run(client.clone(), own.clone(), snapshots.clone(), FORBIDDEN),
        gate::run(client, own, snapshots, FORBIDDEN),
    )
    .await;
    std::future::pending::<()>().await;
}

/// Returns the state of the role label, and a future that updates the label until the snapshot channel closes.
pub(super) fn keep_label(
    client: Client,
    mut snapshots: watch::Receiver<Snapshot>,
) -> (watch::Receiver<Label>, impl Future<Output = ()>) {
    let (label_tx, label_rx) = watch::channel(Label::default());
    let keeping = async move {
        if let Some(own) = own(&mut snapshots).await {
            label::run(client, own, snapshots, label_tx).await;
        }
    };
    (label_rx, keeping)
}

/// Waits until this Pod has been observed. Returns `None` if the snapshot channel closes.
///
/// Does not wait for other objects: a restarted container must reset its readiness gate even while a ConfigMap is
/// missing.
async fn own(snapshots: &mut watch::Receiver<Snapshot>) -> Option<Own> {
    let seen = snapshots.wait_for(|snapshot| snapshot.view.seen.is_some());
    let view = Arc::clone(&seen.await.ok()?.view);
    let identity = view.seen.as_ref()?;
    Some(Own {
        namespace: identity.namespace.clone(),
        name: identity.pod_name.clone(),
        uid: identity.pod_uid.clone()?,
        container: view.pod.as_ref().map(|pod| pod.container.name.clone()),
    })
}

/// Returns the reason if a write failed because a permission is missing or the Pod with this UID no longer exists.
/// `right` is the permission to suggest. A conflict (409) is retryable.
fn is_final(error: &kube::Error, right: Right) -> Option<String> {
    let kube::Error::Api(status) = error else {
        return None;
    };
    let said = &status.message;
    // Kubernetes 1.37 returns this message if the Pod was recreated with a different UID.
    let of_another = said.contains("metadata.uid") && said.contains("field is immutable");
    match status.code {
        403 => Some(format!("403 forbidden; {}", right.grant(&[]))),
        404 => Some(format!("404 not found: {said}")),
        422 if of_another => Some(format!(
            "the Pod was replaced by another Pod with the same name ({})",
            said.split_once("is invalid: ")
                .map_or(said.as_str(), |(_, why)| why)
        )),
        _ => None,
    }
}

/// Returns whether the API server rejected the write with a client error that a retry cannot fix.
fn is_refused(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if matches!(status.code, 400..=499) && !matches!(status.code, 408 | 409 | 429))
}

/// Logs that kubesup cannot update the readiness gate or the label.
fn say_not_kept(what: &str, own: &Own, reason: &str) {
    info!(
        "cannot update {what}: {}/{}: {reason}",
        own.namespace, own.name
    );
}

/// Logs a rejected write. kubesup retries, although a retry alone is unlikely to succeed.
fn say_refused(what: &str, error: &kube::Error) {
    warn!("the API server rejected an update of {what}, retrying (further failures are logged at debug level): {error}");
}

/// Runs a write with a timeout. Returns `None` on timeout.
async fn within<T>(
    call: impl Future<Output = Result<T, kube::Error>>,
) -> Option<Result<T, kube::Error>> {
    tokio::time::timeout(CALL, call).await.ok()
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use kube::core::Status;

    use super::*;
    use kubesup_state::rbac;
    use kubesup_state::{PodIdentity, View};

    #[tokio::test]
    async fn waits_only_for_local_pod() {
        let (sender, mut snapshots) = watch::channel(Snapshot::default());
        let mut found = std::pin::pin!(own(&mut snapshots));
        assert!(futures::poll!(&mut found).is_pending());
        let pod = PodIdentity {
            pod_name: "web-0".into(),
            pod_uid: Some("u-1".into()),
            ..PodIdentity::default()
        };
        let view = View {
            seen: Some(pod),
            ..View::default()
        };
        sender.send_replace(Snapshot {
            view: Arc::new(view),
            ..Snapshot::default()
        });
        let Poll::Ready(Some(found)) = futures::poll!(&mut found) else {
            panic!("still waiting after the Pod was observed");
        };
        assert_eq!((&*found.name, &*found.uid), ("web-0", "u-1"));
    }

    #[test]
    fn only_forbidden_or_missing_pod_is_final() {
        let answer = |code, message: &str| {
            let status = Status::failure(message, "").with_code(code);
            is_final(&kube::Error::Api(Box::new(status)), rbac::POD_STATUS)
        };
        let forbidden = answer(403, "pods is forbidden");
        assert_eq!(
            forbidden.as_deref(),
            Some(
                "403 forbidden; grant {apiGroups: [\"\"], resources: [pods/status], verbs: [patch]} (kubesup \
                 rbac prints the complete Role)"
            )
        );
        assert!(answer(404, "").is_some());
        let another =
            "Pod \"web-0\" is invalid: metadata.uid: Invalid value: \"u-1\": field is immutable";
        assert_eq!(
            answer(422, another).as_deref(),
            Some(
                "the Pod was replaced by another Pod with the same name (metadata.uid: Invalid value: \"u-1\": \
                 field is immutable)"
            )
        );
        let conflict = "Operation cannot be fulfilled on pods: the object has been modified";
        for (code, message) in [
            (409, conflict),
            (500, ""),
            (422, "status"),
            (422, "spec: field is immutable"),
        ] {
            assert_eq!(answer(code, message), None);
        }
    }
}
