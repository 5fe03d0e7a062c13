//! Generates and checks the RBAC manifests and admission policies for the rules that kubesup requires.

mod grants;
mod manifest;
mod policy;
#[cfg(test)]
mod tests;

pub use grants::{Granted, Grants};
pub use kubesup_state::rbac::*;
pub use manifest::{Subject, manifest};
pub use policy::{ACCOUNT, Admission, Policy, Verdict, policies};
