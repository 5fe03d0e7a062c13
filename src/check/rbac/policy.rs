//! Defines the admission policies for permissions that RBAC cannot restrict.

use super::{LEASE_WRITES, POD_ROLE, Permission, ROLLOUT_WRITES, Rule};

/// The label by which the policies select a `ServiceAccount`.
pub const ACCOUNT: (&str, &str) = ("kubesup.dev/account", "self-only");

/// An admission policy that restricts a permission.
#[derive(Debug, PartialEq, Eq)]
pub struct Policy {
    /// The restricted permission.
    pub permission: Permission,
    /// The policy and its binding, as YAML.
    pub text: &'static str,
}

/// All policies that kubesup ships.
pub const POLICIES: &[Policy] = &[
    Policy {
        permission: LEASE_WRITES,
        text: include_str!("../../../manifests/components/leader/policy.yaml"),
    },
    Policy {
        permission: POD_ROLE,
        text: include_str!("../../../manifests/components/role-label/policy.yaml"),
    },
    Policy {
        permission: ROLLOUT_WRITES,
        text: include_str!("../../../manifests/components/rollout/policy.yaml"),
    },
];

/// Returns the policies that these rules require.
pub fn policies(rules: &[Rule]) -> impl Iterator<Item = &'static Policy> {
    let permissions: Vec<Permission> = rules.iter().map(|rule| rule.permission).collect();
    POLICIES
        .iter()
        .filter(move |policy| permissions.contains(&policy.permission))
}
