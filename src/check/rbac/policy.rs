//! Defines the admission policies for permissions that RBAC cannot restrict.

use super::{LEASE_WRITES, POD_ROLE, Permission, ROLLOUT_REPORTS, ROLLOUT_WRITES};

/// The label by which the policies select a `ServiceAccount`.
pub const ACCOUNT: (&str, &str) = ("kubesup.dev/account", "self-only");

/// The policy that restricts [`POD_ROLE`], and its binding, as YAML. Without it, a Pod could patch any other Pod.
pub const ROLE_LABEL_POLICY: &str =
    include_str!("../../../manifests/components/role-label/policy.yaml");

/// Returns the path in kubesup's repository of the policy that restricts this permission.
pub(super) fn policy_path(permission: Permission) -> Option<&'static str> {
    match permission {
        LEASE_WRITES => Some("manifests/components/leader/policy.yaml"),
        POD_ROLE => Some("manifests/components/role-label/policy.yaml"),
        ROLLOUT_WRITES | ROLLOUT_REPORTS => Some("manifests/components/rollout/policy.yaml"),
        _ => None,
    }
}
