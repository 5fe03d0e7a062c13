//! Settings, names and small value types that the other crates share.

pub mod backoff;
mod hook;
pub mod ignored_files;
pub mod log_record;
pub mod names;
pub mod path;
pub mod paths;
pub mod printable;
pub mod private;
pub mod quantity;
mod remaining;
pub mod settings;
pub mod signal;
pub mod truncate;

use std::collections::BTreeMap;

pub use hook::Hook;
pub use remaining::RemainingProcesses;

/// Rendered files: the content of each path under the service directory (`hooks/run`, `config/app.conf`).
pub type Files = BTreeMap<String, String>;

/// The SHA-256 digest of the environment variables from ConfigMaps and Secrets, or `None` if there are no such variables.
///
/// The lifecycle compares digests to detect a changed environment, so it does not need the values.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct EnvironmentDigest(pub Option<[u8; 32]>);

/// Omits the digest, which could be used to guess the value of a Secret.
impl std::fmt::Debug for EnvironmentDigest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("EnvironmentDigest")
    }
}
