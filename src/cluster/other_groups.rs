//! Checks whether another service group has a Lease for the same Service. Skips the check without permission to list
//! all Leases in the namespace.

use k8s_openapi::api::coordination::v1::Lease;
use kube::Client;
use kubesup_settings::is_of_other_group;
use kubesup_state::rbac::{LEASES, Permission, Rule};
use tracing::warn;

use super::access;
use super::sanitize::sanitize;

/// Logs a warning if another group has a Lease for the same Service as `own_lease`.
pub(super) async fn warn_if_shared(client: Client, namespace: String, own_lease: String) {
    let list = Permission {
        verbs: &["list"],
        ..LEASES
    };
    let all = Rule::required(list, Vec::new(), "");
    // Check the permission first, because a denied request could trigger an audit log alert.
    let denied = access::denied(&client, &namespace, &all).await;
    if !denied.is_ok_and(|denied| denied.is_empty()) {
        return;
    }
    let names = access::names::<Lease>(client, &namespace).await;
    let mut names = names.unwrap_or_default().into_iter();
    if let Some(other) = names.find(|name| is_of_other_group(name, &own_lease)) {
        warn!(
            lease = own_lease,
            other = sanitize(&other),
            "another group has a Lease for the same Service, so the groups elect separate leaders but share \
             their members; give each group its own Service (kubesup.dev/service), or delete the Lease if that \
             group no longer exists"
        );
    }
}
