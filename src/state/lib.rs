//! Owns the one picture of the cluster: folds observations into immutable snapshots ([`World`]), and says which
//! watches it needs and what is still missing. Never talks to an API server, never reads a clock or a file.
//!
//! Data comes in as [`Observation`]s, from `cluster` or from `manifests`, and leaves as a [`View`].
//! The order in which observations arrive does not matter: the same objects give the same `World`, byte for byte.

mod binds;
mod blob;
mod config_map;
pub mod edit;
pub mod file_keys;
mod fold;
pub mod form;
mod inputs;
pub mod kept;
mod labelled;
mod members;
pub mod pod;
pub mod rbac;
mod spec;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde::{Deserialize, Serialize};

pub use binds::{BoundGroup, BoundLeader};
pub use blob::Blob;
pub use edit::Edit;
pub use fold::Fold;
pub use inputs::{Inputs, RevisionId};
pub use kept::Kept;
use kubesup_common::settings::{Label, Settings};
pub use members::{Member, Members, Names, stable_id};
pub use pod::Container;
pub use pod::{DEFAULT_GRACE_SECONDS, OwnPod};
pub use spec::{Selector, WatchSpec};

/// A change of the objects behind one watch. `Reset` replaces all that was known, so that what went away
/// during a gap is gone here too.
#[derive(Debug, Clone, PartialEq)]
pub enum Delta<K> {
    /// These are all the objects there are.
    Reset(Vec<K>),
    /// This object is new or changed.
    Apply(Box<K>),
    /// This object is gone.
    Delete(Box<K>),
}

/// A [`Delta`] of whichever type of the API is watched.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// Of Pods.
    Pods(Delta<Pod>),
    /// Of EndpointSlices.
    EndpointSlices(Delta<EndpointSlice>),
    /// Of ConfigMaps.
    ConfigMaps(Delta<ConfigMap>),
    /// Of Secrets.
    Secrets(Delta<Secret>),
    /// Of Services.
    Services(Delta<Service>),
    /// Of Leases.
    Leases(Delta<Lease>),
}

/// One thing seen by a source. The only input of the world.
#[derive(Debug, Clone, PartialEq)]
pub enum Observation {
    /// The objects behind a watch have changed. One that its selector does not choose any more is deleted.
    Changed {
        /// Which watch.
        watch: WatchKey,
        /// What changed.
        change: Change,
    },
    /// A watch cannot be kept up. What it told before stays valid.
    Trouble {
        /// Which watch.
        watch: WatchKey,
        /// What failed, which object, why and what to do, in one line; `None` when it works again.
        problem: Option<String>,
    },
    /// Nobody is at the API server's address: the connection was refused, or there is no way there. Follows the `Trouble` that it is,
    /// from watches that have told nothing yet. A server that is slow, broken or refuses a request is there.
    ServerAway,
}

/// Names one watch: what it looks at and how narrowly. All but those of binds are in the own Pod's
/// namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WatchKey {
    /// The own Pod, by name (`metadata.name` field selector).
    Pod,
    /// The EndpointSlices of one Service (`kubernetes.io/service-name` label selector).
    EndpointSlices {
        /// The Service's name.
        service: String,
    },
    /// One ConfigMap by name.
    ConfigMap {
        /// The ConfigMap's name.
        name: String,
    },
    /// The ConfigMaps that have a label.
    LabelledConfigMaps {
        /// The label.
        label: Label,
    },
    /// One Secret by name.
    Secret {
        /// The Secret's name.
        name: String,
    },
    /// The EndpointSlices of all bound Services of one namespace (`kubernetes.io/service-name in (…)`).
    BoundSlices {
        /// Their namespace; `None` for the own one.
        namespace: Option<String>,
        /// The Services' names; never empty.
        services: BTreeSet<String>,
    },
    /// One bound Service by name, for the exports in its annotations.
    BoundService {
        /// Its namespace; `None` for the own one.
        namespace: Option<String>,
        /// The Service's name.
        service: String,
    },
    /// The Lease of one bound group by name, for who leads it. Wanted only while a template reads that.
    BoundLease {
        /// Its namespace; `None` for the own one.
        namespace: Option<String>,
        /// The Lease's name.
        name: String,
    },
    /// One Lease by name.
    Lease {
        /// The Lease's name.
        name: String,
    },
}

impl WatchKey {
    /// That this watch has seen it.
    pub fn saw(self, change: Change) -> Observation {
        Observation::Changed {
            watch: self,
            change,
        }
    }
}

/// The watches that are needed, each with a number that is another one whenever it is begun to be wanted. What was seen of a
/// watch is forgotten when it is not wanted any more, so that whoever looks for it again has to begin anew, though who
/// starts the watches may never have seen it missing in between.
pub type Wanted = BTreeMap<WatchKey, u64>;

/// What is known of the own Pod before anything was read from the API server.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PodIdentity {
    /// The Pod's namespace.
    pub namespace: String,
    /// The Pod's name; empty when the source gives one Pod only, whatever it is called (manifests).
    pub pod_name: String,
    /// The Pod's UID, when the environment or the token tells it. A Pod of this name with another UID is not ours.
    pub pod_uid: Option<String>,
    /// The container that kubesup runs in, when known.
    pub container: Option<String>,
}

/// One immutable snapshot of all that was observed: the inputs, and the live view of own Pod, members, binds and leader. With the package
/// it is all that a rendering is made from.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct World {
    /// The own Pod.
    pub pod: OwnPod,
    /// All endpoints of the group, those that depart included, ordered by `member_id`. Self is always there.
    #[serde(with = "members::listed")]
    pub members: Arc<Members>,
    /// What people have given the service. Shared: the same content is one value.
    pub inputs: Arc<Inputs>,
    /// What is bound, by the bind's name.
    pub binds: BTreeMap<String, BoundGroup>,
    /// The election of a leader, as far as the own member knows it.
    pub election: Election,
}

impl World {
    /// Returns whether everything except the inputs is equal.
    pub fn has_same_cluster_state(&self, other: &World) -> bool {
        self.election == other.election
            && self.pod == other.pod
            && self.members == other.members
            && self.binds == other.binds
    }
}

/// Where the group's election is, and who leads. As it is by default where nobody stands.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Election {
    /// Where it is.
    pub progress: Progress,
    /// Who leads, or led last, until another is known.
    pub leader: Option<Leader>,
}

impl Election {
    /// The own member leads.
    pub fn is_led_by_me(&self) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.is_me)
    }
}

/// Where an election is, in Habitat's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Progress {
    /// There is none, or nothing is known of it yet.
    #[default]
    None,
    /// There is no valid leader.
    InProgress,
    /// There is none, and the API server cannot be asked.
    NoQuorum,
    /// There is one.
    Finished,
}

/// Who leads.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Leader {
    /// The Lease's `holderIdentity`.
    pub holder: String,
    /// The member.
    pub member_id: String,
    /// The term.
    pub term: u64,
    /// How well suited it said to be when it took over; 0 without a `suitability` hook.
    pub suitability: u64,
    /// The `resourceVersion` of the acquiring write; empty while a follower does not know it yet.
    pub fence: String,
    /// It is the own member.
    pub is_me: bool,
}

/// The data of one ConfigMap or Secret that serves as live configuration.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// How messages name it: `ConfigMap shop/demo-config`, `Secret shop/demo-passwords`.
    pub object: String,
    /// Whether its values may be shown.
    pub sensitivity: Sensitivity,
    /// Its `data` and `binaryData` by key.
    pub data: BTreeMap<String, Blob>,
}

/// Without the values of a Secret: what is printed for debugging may be kept by somebody.
impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Document");
        shown.field("object", &self.object);
        match self.sensitivity {
            Sensitivity::Public => shown.field("data", &self.data).finish(),
            Sensitivity::Secret => shown
                .field("keys", &self.data.keys())
                .finish_non_exhaustive(),
        }
    }
}

/// Whether a value may be shown in messages, in the API and by commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Sensitivity {
    /// It may.
    #[default]
    Public,
    /// It came from a Secret: messages name object, key, line and kind only.
    Secret,
}

/// One file of the package that came from a ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverlayFile {
    /// How messages name it: `ConfigMap shop/demo-hooks, key run`.
    pub object: String,
    /// The file's bytes.
    pub content: Blob,
}

/// One service file: a key of a ConfigMap or Secret that is written to `<svc>/files` as it is.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceFile {
    /// How messages name it: `Secret shop/demo-tls, key tls.key`.
    pub object: String,
    /// Whether its content may be shown.
    pub sensitivity: Sensitivity,
    /// The folder below `files` that its object asks for; empty for the top.
    pub folder: String,
    /// The file's bytes.
    pub content: Blob,
}

/// Without the content, which is long, and may be a Secret's.
impl fmt::Debug for ServiceFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceFile")
            .field("object", &self.object)
            .field("bytes", &self.content.len())
            .finish_non_exhaustive()
    }
}

/// One variable of the environment that a key of a ConfigMap or Secret is.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Variable {
    /// How messages name it: `Secret shop/demo-env, key PASSWORD`.
    pub object: String,
    /// Whether its value may be shown.
    pub sensitivity: Sensitivity,
    /// Its value; `None`: there is no such key, and it may not be missing.
    pub value: Option<Blob>,
}

/// Without the value, which may be a Secret's.
impl fmt::Debug for Variable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Variable")
            .field("object", &self.object)
            .finish_non_exhaustive()
    }
}

/// What is known at one moment: the world when it is complete, and what stands in the way.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct View {
    /// The snapshot; `None` until everything that is needed has been seen once.
    pub world: Option<Arc<World>>,
    /// The settings that follow from the own Pod; `None` until it has been seen.
    pub settings: Option<Arc<Settings>>,
    /// The same as it was when the world was complete first; `None` until then. But for what is live, these are in force.
    pub start: Option<Arc<Settings>>,
    /// The own Pod as it is now, whether or not the rest was seen; `None` while there is none.
    pub pod: Option<Arc<OwnPod>>,
    /// Which Pod that is, also while it cannot be used as it is; `None` until it was seen.
    pub seen: Option<PodIdentity>,
    /// That Pod has the readiness gate `kubesup.dev/healthy`.
    pub gated: bool,
    /// What is missing or broken, one line each, as for `/readyz?verbose`.
    pub problems: Vec<String>,
    /// The `resourceVersion` of each ConfigMap and Secret that is named and there, by `ConfigMap shop/demo-config`.
    pub versions: BTreeMap<String, String>,
    /// What those of them say that carry the annotation `kubesup.dev/revision`, by the same names.
    pub edits: BTreeMap<String, String>,
    /// Something is as it was kept at that time, in words, since it has not been seen since.
    pub recalled: Option<Arc<str>>,
    /// The same as `problems` for watches that cannot be kept up though everything was seen once: the view may be old.
    pub troubles: BTreeMap<WatchKey, String>,
    /// Annotations of the own Pod that mean nothing, and what is left out of others' objects because it does not have its
    /// form, one line each.
    pub warnings: Vec<String>,
    /// The own Pod is being deleted, or is gone.
    pub departing: Option<Departing>,
    /// The own Pod's label `kubesup.dev/role`. kubesup writes it, so that it is no part of the world: no rendering follows it.
    pub role: Option<String>,
}

/// Why the own Pod will not come back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departing {
    /// It has a `deletionTimestamp`.
    Deleted {
        /// `deletionGracePeriodSeconds`.
        grace_seconds: i64,
    },
    /// It is gone, or another Pod has its name.
    Gone,
}
