//! Owns kubesup's own settings: their keys, the layers they come from with provenance, and checks that report every
//! problem at once. Never holds the supervised program's configuration (that is `package`), and reads files only in
//! [`load`].

pub(crate) mod bind;
pub mod cache;
pub mod duration;
mod env;
pub(crate) mod file_modes;
pub mod keys;
mod label;
mod layers;
pub mod lease;
mod link;
mod live;
pub mod load;
mod reconfigure;
pub mod resolve;
pub mod supervision;
mod table;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

pub use bind::Bind;
pub use cache::CacheSettings;
pub use env::{EnvRef, Keys};
pub use file_modes::FileModes;
pub use keys::Key;
pub use kubesup_election::{LeaseTimes, OnLost};
pub use label::Label;
pub use layers::{Layer, Layers, Origin, Problem};
pub use lease::{RoleLabel, is_of_other_group, lease_name};
pub use link::{InTheWay, Link};
pub use reconfigure::Reconfigure;
pub use resolve::resolve;
pub use supervision::{
    HealthCheck, LogFormat, OnHealthFailure, Output, POST_STOP_SHARE, RemapExit, RewriteSignals,
    RunAs, SignalTo, Stdin, TerminationLog,
};

macro_rules! settings {
    ($( $key:ident $names:tt $help:literal $(+ $more:literal)? $({ $field:ident: $type:ty = $($read:tt)* })?; )*) => {
        /// All settings, resolved: a field for each row of `settings/table.rs` that names one.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct Settings {
            $($( #[doc = $help] pub $field: $type, )?)*
            /// The service's version, from `app.kubernetes.io/version`.
            pub version: String,
            /// What the highest layer says of each key, as it is written.
            pub written: BTreeMap<Key, String>,
        }

        impl Settings {
            /// These, with what is live as it is now.
            #[must_use]
            pub fn with_live(&self, now: &Settings) -> Settings {
                let of = |key: Key| if key.reach() == keys::Reach::Live { now } else { self };
                Settings {
                    $($( $field: of(Key::$key).$field.clone(), )?)*
                    version: self.version.clone(),
                    written: self.written.clone(),
                }
            }
        }
    };
}

table::table!(settings);

impl Settings {
    /// `name.group`, or `name.group@org` with an organisation.
    pub fn service_group(&self) -> String {
        let org = self.org.as_deref().map(|org| format!("@{org}"));
        format!("{}.{}{}", self.name, self.group, org.unwrap_or_default())
    }

    /// The group's Lease, `kubesup.<Service>.<group>`; `None` where nobody leads.
    pub fn lease_name(&self) -> Option<String> {
        let service = self.service.as_ref()?;
        (self.topology == Topology::Leader).then(|| lease_name(service, &self.group))
    }

    /// The labels that choose ConfigMaps.
    pub fn labels(&self) -> impl Iterator<Item = &Label> {
        let objects = self.config.iter().chain(&self.templates);
        let objects = objects.chain(self.files.iter().map(|files| &files.object));
        objects.filter_map(ObjectRef::label)
    }

    /// Whether the own Pod's label says who leads: it is asked for, and somebody leads.
    pub fn keeps_role_label(&self) -> bool {
        self.role_label == RoleLabel::Kept && self.topology == Topology::Leader
    }
}

impl fmt::Display for ObjectRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = if self.optional { "?" } else { "" };
        let directory = if self.directory.is_empty() {
            String::new()
        } else {
            format!("={}", self.directory)
        };
        match &self.which {
            Which::Name(name) => write!(f, "{name}{mark}{directory}"),
            Which::Label(label) => write!(f, "{LABEL}{label}{mark}{directory}"),
        }
    }
}

/// Where HTTP listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listen {
    /// Both address families on this port, IPv4 alone where there is no IPv6.
    Any(u16),
    /// Exactly here.
    At(SocketAddr),
}

/// PEM files for HTTPS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The private key.
    pub key: PathBuf,
    /// The certificate chain, our own first.
    pub certs: PathBuf,
    /// Authorities of client certificates; `None`: clients need none.
    pub ca_certs: Option<PathBuf>,
}

/// What stands before a label in an annotation that names objects.
pub const LABEL: &str = "label:";

/// A ConfigMap named in an annotation: `name`, `name?` for one that may be missing, `name=sub/dir` for templates. Or all that have a
/// label: `label:key=value`, `label:key=value=sub/dir`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectRef {
    /// Which one, or which ones.
    pub which: Which,
    /// May be missing.
    pub optional: bool,
    /// Where its keys go below `config/`; empty for the top.
    pub directory: String,
}

/// Which objects are meant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Which {
    /// The one of this name.
    Name(String),
    /// All ConfigMaps with this label, in the order of their names.
    Label(Label),
}

impl ObjectRef {
    /// The one object's name; `None` where a label chooses.
    pub fn name(&self) -> Option<&str> {
        match &self.which {
            Which::Name(name) => Some(name),
            Which::Label(_) => None,
        }
    }

    /// The label that chooses; `None` where one object is named.
    pub fn label(&self) -> Option<&Label> {
        match &self.which {
            Which::Name(_) => None,
            Which::Label(label) => Some(label),
        }
    }
}

/// A ConfigMap or Secret whose keys are service files: `name`, `secret/name`, each with a `?` when it may be missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilesRef {
    /// What it is.
    pub kind: ObjectKind,
    /// Which one.
    pub object: ObjectRef,
}

impl fmt::Display for FilesRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ObjectKind::ConfigMap => write!(f, "{}", self.object),
            ObjectKind::Secret => write!(f, "secret/{}", self.object),
        }
    }
}

/// What holds data under names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    /// A ConfigMap.
    ConfigMap,
    /// A Secret.
    Secret,
}

impl ObjectKind {
    /// As Kubernetes calls it.
    pub fn name(self) -> &'static str {
        match self {
            ObjectKind::ConfigMap => "ConfigMap",
            ObjectKind::Secret => "Secret",
        }
    }
}

/// Alone or with a leader, as in Habitat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topology {
    /// Every member does the same.
    Standalone,
    /// One member leads.
    Leader,
}

/// Whether unsatisfied binds hold back the first start, as in Habitat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BindingMode {
    /// They do.
    Strict,
    /// They do not.
    Relaxed,
}

/// What the end of the main process means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnExit {
    /// Start it again, with backoff.
    Restart,
    /// End with its code.
    Exit,
}

/// How many failures in which time end kubesup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartBudget {
    /// This many failures …
    pub failures: u32,
    /// … within this time.
    pub within: Duration,
}
