//! Writes this Pod's `kubesup.dev/role` label: first `follower`, then each role change. Retries failed writes without
//! blocking the service.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use kubesup_election::{Label, Role};
use kubesup_service::snapshot::Snapshot;
use kubesup_settings::names::ROLE_LABEL;
use kubesup_state::rbac;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::{FORBIDDEN_RETRY, LocalPod, confirmed, is_final, is_rejected, with_timeout};
use crate::backoff::Backoff;
use crate::lease::is_forbidden;
use crate::timeouts::WRITE_BACKOFF;

/// The reason that the last write was rejected. Each kind is logged once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rejection {
    /// The permission or the Pod is missing. A Lease release does not wait for the retry.
    Final,
    /// Another error that a retry cannot fix.
    Invalid,
}

/// Updates the label until the snapshot channel closes. Stops writing if the Pod is deleted.
pub(super) async fn run(
    client: Client,
    local_pod: LocalPod,
    mut snapshots: watch::Receiver<Snapshot>,
    label: watch::Sender<Label>,
) {
    let mut backoff = Backoff::new(WRITE_BACKOFF);
    let mut written: Option<Role> = None;
    let mut seen = seen(&mut snapshots);
    // Use a separate receiver, so that waiting for a role does not consume label changes.
    let mut roles = snapshots.clone();
    let mut rejection: Option<Rejection> = None;
    loop {
        let desired = roles.borrow().role;
        let Some(role) = desired.filter(|role| written != Some(*role)) else {
            if desired.is_none() {
                label.send_replace(Label::Settled);
            }
            if snapshots.changed().await.is_err() {
                return;
            }
            // Another client changed the label, or an earlier write arrived late.
            let now = self::seen(&mut snapshots);
            if now != seen && now.as_deref() != written.map(Role::as_str) {
                written = None;
            }
            seen = now;
            continue;
        };
        written = None;
        // Also applies when writing `follower`: until the response arrives, the label may have a value from a previous
        // container or another client.
        if role == Role::Leader || rejection != Some(Rejection::Final) {
            label.send_replace(Label::MayLead);
        }
        let response = tokio::select! {
            // If the role changes, do not wait for the response to the previous write.
            () = role_changed(&mut roles, desired) => continue,
            response = with_timeout(write(&client, &local_pod, role)) => response,
        };
        let delay = match response {
            Some(Ok(())) => {
                written = Some(role);
                backoff.reset();
                rejection = None;
                if role == Role::Follower {
                    label.send_replace(Label::Settled);
                }
                continue;
            }
            failed => {
                let error = failed.as_ref().and_then(|response| response.as_ref().err());
                if let Some(error) = error
                    && let Some(reason) = is_final(error, rbac::POD_ROLE)
                {
                    label.send_replace(Label::Settled);
                    if rejection != Some(Rejection::Final) {
                        rejection = Some(Rejection::Final);
                        info!(
                            "cannot update the label {ROLE_LABEL}: {}/{}: {reason}",
                            local_pod.namespace, local_pod.name
                        );
                    }
                    if !is_forbidden(error) {
                        return until_closed(roles).await;
                    }
                    FORBIDDEN_RETRY
                } else {
                    if let Some(Err(error)) = &failed
                        && is_rejected(error)
                        && rejection != Some(Rejection::Invalid)
                    {
                        rejection = Some(Rejection::Invalid);
                        warn!(%error, "the API server rejected an update of the label {ROLE_LABEL}, retrying");
                    }
                    debug!(error = ?failed, "cannot write the label {ROLE_LABEL}, retrying");
                    backoff.next(fastrand::f64())
                }
            }
        };
        tokio::select! {
            () = role_changed(&mut roles, desired) => {}
            () = sleep(delay) => {}
        }
    }
}

/// Returns the label value that the watch last observed.
fn seen(snapshots: &mut watch::Receiver<Snapshot>) -> Option<String> {
    snapshots.borrow_and_update().observed.role.clone()
}

/// Waits until the role differs from `role`. Cancel-safe.
async fn role_changed(roles: &mut watch::Receiver<Snapshot>, role: Option<Role>) {
    if roles.wait_for(|now| now.role != role).await.is_err() {
        std::future::pending::<()>().await;
    }
}

async fn until_closed(mut roles: watch::Receiver<Snapshot>) {
    while roles.changed().await.is_ok() {}
}

/// Patches only this label, and only on the Pod with this UID.
///
/// # RBAC
///
/// rbac, opt-in: "" pods patch
async fn write(client: &Client, local_pod: &LocalPod, role: Role) -> Result<(), kube::Error> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &local_pod.namespace);
    let patch = Patch::Strategic(patch(local_pod, role));
    let parameters = PatchParams::default();
    let patched = api
        .patch_metadata(&local_pod.name, &parameters, &patch)
        .await?;
    let label = patched.labels().get(ROLE_LABEL);
    let is_local_pod = patched.uid().as_ref() == Some(&local_pod.uid);
    confirmed(is_local_pod && label.is_some_and(|label| label == role.as_str()))
}

fn patch(local_pod: &LocalPod, role: Role) -> Value {
    json!({"metadata": {"uid": local_pod.uid, "labels": {ROLE_LABEL: role.as_str()}}})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mock_server::{Server, short_timeouts};

    #[tokio::test]
    async fn label_unsettled_until_written_after_role_appears() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        let local_pod = LocalPod {
            namespace: "shop".into(),
            name: "demo-0".into(),
            uid: "u-0".into(),
            container: None,
        };
        let (snapshots_tx, snapshots) = watch::channel(Snapshot::default());
        let (label, mut labels) = watch::channel(Label::default());
        let scenario = async {
            drop(labels.wait_for(|label| *label == Label::Settled).await);
            snapshots_tx.send_modify(|now| now.role = Some(Role::Follower));
            let _unanswered = server.call().await;
            assert_eq!(*labels.borrow(), Label::MayLead);
        };
        tokio::select! {
            () = run(client, local_pod, snapshots, label) => panic!("the task exited"),
            () = scenario => {}
        }
    }
}
