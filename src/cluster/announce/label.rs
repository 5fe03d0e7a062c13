//! Writes this Pod's `kubesup.dev/role` label: first `follower`, then each role change. Retries failed writes without
//! blocking the service.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::debug;

use super::{FORBIDDEN, Own, confirmed, is_final, is_refused, say_not_kept, say_refused, within};
use crate::backoff::Backoff;
use crate::lease::is_forbidden;
use crate::timeouts::Timeouts;
use kubesup_common::names::ROLE_LABEL;
use kubesup_election::{Label, Role};
use kubesup_service::snapshot::Snapshot;
use kubesup_state::rbac;

/// The reason that the last write was rejected. Each kind is logged once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refusal {
    /// The permission or the Pod is missing. A Lease release does not wait for the retry.
    Final,
    /// Another error that a retry cannot fix.
    Invalid,
}

/// Updates the label until the snapshot channel closes. Stops writing if the Pod is deleted.
pub(super) async fn run(
    client: Client,
    own: Own,
    mut snapshots: watch::Receiver<Snapshot>,
    label: watch::Sender<Label>,
) {
    let mut backoff = Backoff::new(Timeouts::default().backoff);
    let mut written: Option<Role> = None;
    let mut seen = seen(&mut snapshots);
    // Use a separate receiver, so that waiting for a role does not consume label changes.
    let mut roles = snapshots.clone();
    let mut refusal: Option<Refusal> = None;
    loop {
        let wanted = roles.borrow().role;
        let Some(role) = wanted.filter(|role| written != Some(*role)) else {
            if wanted.is_none() {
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
        if role == Role::Leader || refusal != Some(Refusal::Final) {
            label.send_replace(Label::MayLead);
        }
        let answer = tokio::select! {
            // If the role changes, do not wait for the response to the previous write.
            () = another(&mut roles, wanted) => continue,
            answer = within(write(&client, &own, role)) => answer,
        };
        let pause = match answer {
            Some(Ok(())) => {
                written = Some(role);
                backoff.reset();
                refusal = None;
                if role == Role::Follower {
                    label.send_replace(Label::Settled);
                }
                continue;
            }
            failed => {
                let error = failed.as_ref().and_then(|answer| answer.as_ref().err());
                if let Some(error) = error
                    && let Some(reason) = is_final(error, rbac::POD_ROLE)
                {
                    label.send_replace(Label::Settled);
                    if refusal.replace(Refusal::Final) != Some(Refusal::Final) {
                        say_not_kept(&format!("the label {ROLE_LABEL}"), &own, &reason);
                    }
                    if !is_forbidden(error) {
                        return until_closed(roles).await;
                    }
                    FORBIDDEN
                } else {
                    if let Some(Err(error)) = &failed
                        && is_refused(error)
                        && refusal.replace(Refusal::Invalid) != Some(Refusal::Invalid)
                    {
                        say_refused(&format!("the label {ROLE_LABEL}"), error);
                    }
                    debug!(error = ?failed, "cannot write the label {ROLE_LABEL}, retrying");
                    backoff.next(fastrand::f64(), None)
                }
            }
        };
        tokio::select! {
            () = another(&mut roles, wanted) => {}
            () = sleep(pause) => {}
        }
    }
}

/// Returns the label value that the watch last observed.
fn seen(snapshots: &mut watch::Receiver<Snapshot>) -> Option<String> {
    snapshots.borrow_and_update().view.role.clone()
}

/// Waits until the role differs from `role`. Cancel-safe.
async fn another(roles: &mut watch::Receiver<Snapshot>, role: Option<Role>) {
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
async fn write(client: &Client, own: &Own, role: Role) -> Result<(), kube::Error> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &own.namespace);
    let patch = Patch::Strategic(patch(own, role));
    let parameters = PatchParams::default();
    let patched = api.patch_metadata(&own.name, &parameters, &patch).await?;
    let label = patched.labels().get(ROLE_LABEL);
    let is_own = patched.uid().as_ref() == Some(&own.uid);
    confirmed(is_own && label.is_some_and(|label| label == role.as_str()))
}

fn patch(own: &Own, role: Role) -> Value {
    json!({"metadata": {"uid": own.uid, "labels": {ROLE_LABEL: role.as_str()}}})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted::{Server, impatience};

    #[tokio::test]
    async fn label_unsettled_until_written_after_role_appears() {
        let server = Server::start().await;
        let client = server.connect(impatience()).await.client();
        let own = Own {
            namespace: "shop".into(),
            name: "demo-0".into(),
            uid: "u-0".into(),
            container: None,
        };
        let (snapshots_tx, snapshots) = watch::channel(Snapshot::default());
        let (label, mut labels) = watch::channel(Label::default());
        let story = async {
            drop(labels.wait_for(|label| *label == Label::Settled).await);
            snapshots_tx.send_modify(|now| now.role = Some(Role::Follower));
            let _unanswered = server.call().await;
            assert_eq!(*labels.borrow(), Label::MayLead);
        };
        tokio::select! {
            () = run(client, own, snapshots, label) => panic!("the task exited"),
            () = story => {}
        }
    }
}
