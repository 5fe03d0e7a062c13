//! Defines kubesup's own settings: their keys, source layers and validation.
//!
//! Validation reports all errors together. The supervised program's configuration is part of the package, not of these
//! settings. The crate also has the names and small value types that settings and other crates share.

pub mod backoff;
mod bind;
pub mod cache;
pub mod command;
pub mod duration;
mod env;
mod file_modes;
pub mod glob;
mod hook;
pub mod ignored_files;
pub mod keys;
mod layers;
pub mod lease;
mod lease_times;
mod link;
mod live;
pub mod load;
pub mod log_record;
mod min_members;
pub mod names;
pub mod path;
pub mod path_key;
pub mod paths;
mod pattern;
pub mod printable;
pub mod private;
pub mod quantity;
mod reconfigure;
mod remaining;
pub mod resolve;
mod restart_rules;
mod rollout;
pub mod signal;
pub mod supervision;
mod table;
pub mod truncate;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

pub use bind::Bind;
pub use cache::CacheSettings;
pub use env::{EnvRef, Keys};
pub use file_modes::FileModes;
pub use hook::Hook;
pub use keys::Key;
pub use layers::{Layer, Layers, Origin, PodField, Problem, ProblemKind, VolumeSource};
pub use lease::{RoleLabel, is_of_other_group, lease_name};
pub use lease_times::{LeaseDurationError, LeaseTimes};
pub use link::{Link, LinkKind, OnConflict};
pub use min_members::MinMembers;
pub use pattern::LinePattern;
pub use reconfigure::{Confirmation, Credentials, Reconfigure};
pub use remaining::RemainingProcesses;
pub use resolve::resolve;
pub use restart_rules::{RestartRuleError, RestartRules, StartupChange, StartupLines};
pub use rollout::{MaxUnavailable, RolloutMode, rollout_state_name};
pub use supervision::{
    HealthCheck, LogFormat, OnHealthFailure, Output, POST_STOP_SHARE, RemapExit, RewriteSignals,
    RunAs, SignalTarget, TerminationLog,
};

macro_rules! settings {
    ($( $key:ident $names:tt $help:literal $(+ $more:literal)? $({ $field:ident: $type:ty = $($read:tt)* })?; )*) => {
        /// The resolved settings, generated from the settings table.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct Settings {
            $($( #[doc = $help] pub $field: $type, )?)*
            /// The service's version, from `app.kubernetes.io/version`.
            pub version: String,
            /// The unparsed effective value of each key.
            pub raw_values: BTreeMap<Key, String>,
        }

        impl Settings {
            /// Returns these settings with the live settings taken from `now`.
            #[must_use]
            pub fn with_live(&self, now: &Settings) -> Settings {
                let of = |key: Key| if key.scope() == keys::KeyScope::Live { now } else { self };
                Settings {
                    $($( $field: of(Key::$key).$field.clone(), )?)*
                    version: self.version.clone(),
                    raw_values: self.raw_values.clone(),
                }
            }
        }
    };
}

table::table!(settings);

impl Settings {
    /// Returns `name.group`, or `name.group@org` if an organization is set.
    pub fn service_group(&self) -> String {
        let org = self.org.as_deref().map(|org| format!("@{org}"));
        format!("{}.{}{}", self.name, self.group, org.unwrap_or_default())
    }

    /// Returns the name of the group's Lease, `kubesup.<Service>.<group>`, or `None` without leader election.
    pub fn lease_name(&self) -> Option<String> {
        let service = self.service.as_ref()?;
        (self.topology == Topology::Leader).then(|| lease_name(service, &self.group))
    }

    /// Returns the name of the ConfigMap with the group's rollout state, or `None` unless `rollout` is `canary`.
    pub fn rollout_state_name(&self) -> Option<String> {
        let service = self.service.as_ref()?;
        (self.rollout == RolloutMode::Canary).then(|| rollout_state_name(service, &self.group))
    }

    /// Returns the name of the rollout state that makes the canary the default, or `None` if `rollout` is set or the Pod
    /// has no Service.
    pub fn default_rollout_state_name(&self) -> Option<String> {
        let service = self.service.as_ref()?;
        (self.rollout == RolloutMode::Unset).then(|| rollout_state_name(service, &self.group))
    }

    /// Returns whether the leader topology or `min-members` needs the list of the group's members.
    pub fn needs_peers(&self) -> bool {
        self.topology == Topology::Leader || self.min_members != MinMembers::Count(1)
    }

    /// Returns whether kubesup manages the role label, which requires both `role-label` and the leader topology.
    pub fn manages_role_label(&self) -> bool {
        self.role_label == RoleLabel::Managed && self.topology == Topology::Leader
    }
}

/// The address that the HTTP server listens on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listen {
    /// All IPv4 and IPv6 addresses on this port, or only IPv4 if IPv6 is unavailable.
    Any(u16),
    /// A specific address.
    At(SocketAddr),
}

impl Listen {
    /// Returns the port number.
    pub fn port(self) -> u16 {
        match self {
            Listen::Any(port) => port,
            Listen::At(address) => address.port(),
        }
    }
}

/// PEM files for HTTPS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The private key.
    pub key: PathBuf,
    /// The certificate chain, starting with the server certificate.
    pub certs: PathBuf,
    /// The CA certificates for client authentication, or `None` if clients need no certificate.
    pub ca_certs: Option<PathBuf>,
}

/// A reference to an object in an annotation: `name`, or `name?` if it is optional.
/// References to templates and service files can append `=sub/dir`.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ObjectRef {
    /// The object's name.
    pub name: String,
    /// Whether the object may be missing.
    pub optional: bool,
    /// The subdirectory of `config/` for the object's keys. Empty for the top level.
    pub directory: String,
}

/// A reference to a source of service files: `name`, `secret/name` or `volume/name`, with a trailing `?` if optional.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FilesRef {
    /// The object kind.
    pub kind: ObjectKind,
    /// The object reference. For `volume/name`, it has the name of the volume's ConfigMap.
    pub object: ObjectRef,
    /// The name of the Pod's volume, if the entry refers to the ConfigMap through it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
    /// Whether the keys [encode paths](path_key), which `=*` or `=DIR/*` selects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_path_keys: bool,
}

impl FilesRef {
    /// Returns the subdirectory of `files/` and the file name for one of the object's keys.
    pub fn locate(&self, key: &str) -> (String, String) {
        let top = &self.object.directory;
        // A slash stays in the file name, which makes the key invalid.
        let decoded = (self.has_path_keys && !key.contains('/')).then(|| path_key::decode(key));
        match decoded.as_deref().and_then(|path| path.rsplit_once('/')) {
            Some((directory, name)) if !directory.is_empty() && top.is_empty() => {
                (directory.to_owned(), name.to_owned())
            }
            Some((directory, name)) if !directory.is_empty() => {
                (format!("{top}/{directory}"), name.to_owned())
            }
            _ => (top.clone(), key.to_owned()),
        }
    }

    /// Returns the path under `files/` for one of the object's keys.
    pub fn path(&self, key: &str) -> String {
        match self.locate(key) {
            (directory, name) if directory.is_empty() => name,
            (directory, name) => format!("{directory}/{name}"),
        }
    }
}

/// The kind of a referenced object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum ObjectKind {
    /// A ConfigMap.
    ConfigMap,
    /// A Secret.
    Secret,
}

impl ObjectKind {
    /// Returns the Kubernetes kind name.
    pub fn name(self) -> &'static str {
        match self {
            ObjectKind::ConfigMap => "ConfigMap",
            ObjectKind::Secret => "Secret",
        }
    }
}

/// The group's topology, as in Habitat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topology {
    /// All members have the same role.
    Standalone,
    /// The members elect a leader.
    Leader,
}

/// Whether unsatisfied binds block the first start, as in Habitat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BindingMode {
    /// Wait until all binds are satisfied.
    Strict,
    /// Start without waiting for binds.
    Relaxed,
}

/// The action when the main process exits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnExit {
    /// Restart the process with backoff.
    Restart,
    /// Exit with the status of a process that has been healthy, unless a rollback can follow. Otherwise, restart it.
    RestartUntilHealthy,
    /// Exit with the status of the process.
    Exit,
}

/// The number of program failures within a time window that makes kubesup exit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartBudget {
    /// The number of failures.
    pub failures: u32,
    /// The time window.
    pub within: Duration,
}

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
