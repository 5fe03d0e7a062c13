//! Checks whether another service group has a Lease for the same Service. Skips the check without permission to list
//! all Leases in the namespace.

use k8s_openapi::api::coordination::v1::Lease;
use kube::Client;
use tracing::warn;

use super::access;
use super::said::said;
use kubesup_common::settings::is_of_other_group;
use kubesup_state::rbac::{LEASES, Need, Right, Rule};

/// Logs a warning if another group has a Lease for the same Service as `own_lease`.
pub(super) async fn tell(client: Client, namespace: String, own: String) {
    let all = Rule {
        right: Right {
            verbs: &["list"],
            ..LEASES
        },
        namespace: None,
        names: Vec::new(),
        why: "",
        need: Need::Optional,
    };
    // Check the permission first, because a denied request could trigger an audit log alert.
    let denied = access::denied(&client, &namespace, &all).await;
    if !denied.is_ok_and(|denied| denied.is_empty()) {
        return;
    }
    let names = access::names::<Lease>(client, &namespace).await;
    let mut names = names.unwrap_or_default().into_iter();
    if let Some(other) = names.find(|name| is_of_other_group(name, &own)) {
        warn!(
            lease = own,
            other = said(&other),
            "another group has a Lease for the same Service, so the groups elect separate leaders but share \
             their members; give each group its own Service (kubesup.dev/service), or delete the Lease if that \
             group no longer exists"
        );
    }
}
