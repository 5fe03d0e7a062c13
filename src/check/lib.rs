//! Finds the mistakes in manifests that only kubesup can find, and generates RBAC manifests.
//!
//! The settings, the package and the referenced objects are validated by the code that `kubesup run` uses. This crate
//! adds rules only for a silent loss of protection and for deadlocks. The caller supplies all inputs, so the crate
//! performs no I/O.

mod annotations;
mod checksum;
mod container;
mod deadlock;
mod entrypoint;
mod files;
mod finding;
mod hashed_name;
mod host_network;
mod links;
mod manifests;
pub mod rbac;
mod recipe;
mod report;
mod restart_loop;
mod rollout;
mod rule;
mod secret_storage;
mod secrets;
mod selector;
mod settings;
pub mod shell;
pub mod size;
mod startup;
mod subject;
mod target;
mod token;
mod unlinked;
mod unlisted;
mod volumes;
mod workload_role;

pub use annotations::misplaced_settings;
pub use checksum::checksums;
pub use entrypoint::Entrypoint;
pub use finding::Finding;
pub use manifests::Manifests;
pub use report::{CheckedContainer, Format, Report};
pub use rollout::wanted_state;
pub use rule::{Rule, Severity};
pub use secrets::{ExternalSecrets, with_external_secrets};
pub use settings::{CheckInput, EffectiveSetting, ResolvedPod, resolve_pod};
pub use startup::{configuration_errors, directory_errors, directory_warnings};
pub use subject::{Subject, subjects};
pub use target::{Completeness, Target};
pub use token::hidden_token;
pub use unlisted::{DeployedFiles, unlisted_files, unlisted_live_files};
pub use workload_role::{large_group_role, workload_role};

/// Runs all checks for a container whose settings are valid.
pub fn check(target: &Target<'_>) -> Vec<Finding> {
    let mut findings = startup::findings(target);
    findings.extend(subject::not_entrypoint(target.subject));
    findings.extend(rollout::findings(target));
    findings.extend(recipe::findings(target));
    findings.extend(checksum::findings(target));
    findings.extend(hashed_name::findings(target));
    findings.extend(size::findings(target));
    findings.extend(selector::findings(target));
    findings.extend(volumes::findings(target));
    findings.extend(links::findings(target));
    findings.extend(unlinked::findings(target));
    findings.extend(secret_storage::named(target));
    findings.extend(token::findings(target));
    findings.extend(container::findings(target));
    findings.extend(host_network::findings(target));
    findings.extend(deadlock::findings(target));
    target.subject.attach_to(&mut findings);
    findings
}
