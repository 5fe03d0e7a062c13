//! Generates the RBAC manifests and admission policies that kubesup requires.

mod gate;
mod manifest;
mod policy;
#[cfg(test)]
mod tests;

pub use gate::gate;
pub use kubesup_state::rbac::*;
pub use manifest::{MANAGED_BY, Subject, account, roles, rollout_state};
pub use policy::{ACCOUNT, ROLE_LABEL_POLICY};
