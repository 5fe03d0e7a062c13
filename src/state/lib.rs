//! Builds the immutable [`ClusterState`] from watch updates.
//!
//! The [`Store`] receives [`WatchUpdate`]s from the API server or from local manifests. It produces an
//! [`ObservedState`] and the set of required watches. The result does not depend on the order of updates: the same
//! objects produce a byte-identical `ClusterState`.
//!
//! The exception is an object that exceeds a limit, because the store then keeps its previous content. The state
//! contains no clock values.

mod binds;
pub mod cache;
mod config_map;
pub mod edit;
pub mod file_keys;
mod inputs;
mod members;
pub mod pod;
mod problem;
pub mod rbac;
mod replicas;
mod sources;
mod spec;
mod store;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
pub mod validate;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

pub use binds::{BoundGroup, BoundLeader};
pub use cache::CachedState;
pub use config_map::{MAX_KEYS, content as config_map_content, secret_content};
pub use edit::Edit;
pub use inputs::{Inputs, RevisionId, hex};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
pub use kubesup_election::Progress;
pub use kubesup_rollout::Blob;
use kubesup_rollout::WorkloadRef;
use kubesup_settings::Settings;
pub use members::{
    DEFAULT_PORT, Members, Names, ServiceMember, by_name, peers, peers_with_long_ids, stable_id,
};
pub use pod::Container;
pub use pod::{DEFAULT_GRACE_SECONDS, LocalPod};
pub use problem::{Problem, Warning, WarningKind, WatchError, WatchErrorKind};
pub use replicas::{Replicas, ReplicasError, ordinal};
use serde::{Deserialize, Serialize};
pub use sources::{Object, Part, Parts, References, Sources};
pub use spec::{Selector, WatchSpec};
pub use store::{PeerMode, StateAccess, Store};

/// A change to the objects of a watch.
#[derive(Debug, Clone, PartialEq)]
pub enum Delta<K> {
    /// The complete list of objects. It replaces the previous list, which removes objects that were deleted during a
    /// watch gap.
    Reset(Vec<K>),
    /// An object was added or modified.
    Apply(Box<K>),
    /// An object was deleted.
    Delete(Box<K>),
}

impl<K> Delta<K> {
    /// Returns the object after a change of a watch by name, or `None` if the object does not exist.
    pub fn into_current(self) -> Option<K> {
        match self {
            Delta::Reset(all) => all.into_iter().next(),
            Delta::Apply(object) => Some(*object),
            Delta::Delete(_) => None,
        }
    }
}

/// A [`Delta`] for any watched resource type.
#[derive(Debug, Clone, PartialEq)]
pub enum TypedDelta {
    /// A change to Pods.
    Pods(Delta<Pod>),
    /// A change to EndpointSlices.
    EndpointSlices(Delta<EndpointSlice>),
    /// A change to ConfigMaps.
    ConfigMaps(Delta<ConfigMap>),
    /// A change to Secrets.
    Secrets(Delta<Secret>),
    /// A change to Services.
    Services(Delta<Service>),
    /// A change to Leases.
    Leases(Delta<Lease>),
    /// A change to this Pod's StatefulSet.
    StatefulSets(Delta<StatefulSet>),
    /// A change to this Pod's Deployment.
    Deployments(Delta<Deployment>),
    /// A change to this Pod's DaemonSet.
    DaemonSets(Delta<DaemonSet>),
}

/// An update from a watch. Watch updates are the only input to the cluster state.
#[derive(Debug, Clone, PartialEq)]
pub enum WatchUpdate {
    /// The watched objects changed. An object that no longer matches the selector is reported as deleted.
    Changed {
        /// The watch that reported the change.
        watch: WatchKey,
        /// The change.
        change: TypedDelta,
    },
    /// A watch failed or recovered. Previously received data stays valid.
    Error {
        /// The affected watch.
        watch: WatchKey,
        /// The error, or `None` if the watch recovered.
        error: Option<WatchError>,
    },
    /// The connection to the API server was refused or has no route. A watch that has not received data yet sends this
    /// update after its `Error`. A server that is slow, fails or rejects a request is not unreachable.
    ServerUnreachable,
}

/// Identifies a watch by resource and selector. Except for binds, all watches use this Pod's namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WatchKey {
    /// This Pod (`metadata.name` field selector).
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
    /// One Secret by name.
    Secret {
        /// The Secret's name.
        name: String,
    },
    /// The StatefulSet that owns this Pod. Watched only while kubesup needs the replica count.
    StatefulSet {
        /// The StatefulSet's name.
        name: String,
    },
    /// The EndpointSlices of all bound Services of one namespace (`kubernetes.io/service-name in (…)`).
    BoundSlices {
        /// The namespace, or `None` for this Pod's namespace.
        namespace: Option<String>,
        /// The Service names. The set is never empty.
        services: BTreeSet<String>,
    },
    /// A bound Service, watched for its export annotations.
    BoundService {
        /// The namespace, or `None` for this Pod's namespace.
        namespace: Option<String>,
        /// The Service's name.
        service: String,
    },
    /// The Lease of a bound group. Watched only while a template reads the group's leader.
    BoundLease {
        /// The namespace, or `None` for this Pod's namespace.
        namespace: Option<String>,
        /// The Lease's name.
        name: String,
    },
    /// One Lease by name.
    Lease {
        /// The Lease's name.
        name: String,
    },
    /// The ConfigMap with the group's rollout state. The watch delivers only the metadata.
    RolloutState {
        /// The ConfigMap's name.
        name: String,
    },
    /// The workload that owns this Pod. Only the rollout protocol receives its changes.
    Workload(WorkloadRef),
}

impl WatchKey {
    /// Wraps a change from this watch in a [`WatchUpdate`].
    pub fn update(self, change: TypedDelta) -> WatchUpdate {
        WatchUpdate::Changed {
            watch: self,
            change,
        }
    }
}

/// The required watches, each with a generation number.
///
/// The store discards the data of a watch that is no longer required. If the watch is added again, the new generation
/// signals that it must restart, even if the consumer missed the removal.
pub type DesiredWatches = BTreeMap<WatchKey, u64>;

/// The identity of this Pod, as known before the first API request.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PodIdentity {
    /// The Pod's namespace.
    pub namespace: String,
    /// The Pod's name. Empty if the source (local manifests) provides exactly one Pod of any name.
    pub pod_name: String,
    /// The Pod's UID, from the environment or the token. A Pod with the same name and another UID is a different Pod.
    pub pod_uid: Option<String>,
    /// The container that kubesup runs in, when known.
    pub container: Option<String>,
}

/// The inputs, this Pod, the members, the binds and the leader. A render depends only on this
/// immutable value and the package.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct ClusterState {
    /// This Pod.
    pub pod: LocalPod,
    /// All members of the group by `member_id`, including terminating members. Always contains this member.
    #[serde(with = "members::serialize")]
    pub members: Arc<Members>,
    /// Whether `members` has only this member, because the group is too large for each member to watch its peers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omits_peers: bool,
    /// Whether the canary is in effect by default, because the Pod could use its rollout state. An offline start cannot
    /// determine that again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_default_canary: bool,
    /// The content of the ConfigMaps and Secrets. Cluster states with equal content share the allocation.
    pub inputs: Arc<Inputs>,
    /// The bound groups, by bind name.
    pub binds: BTreeMap<String, BoundGroup>,
    /// The leader election state, as known to this member.
    pub election: Election,
    /// The digest of each file under the paths of the `watch` setting, by absolute path. These files are not inputs,
    /// because kubesup can neither reject nor restore their content.
    #[serde(skip)]
    pub watched: Arc<kubesup_settings::Files>,
}

impl ClusterState {
    /// Returns the variables that the container got from `envFrom`, and whose keys were since removed from an object
    /// that `kubesup.dev/env` watches.
    pub fn removed_variables(&self) -> impl Iterator<Item = &String> {
        let is_watched = |part: &Part| {
            let mut references = self.inputs.sources.references.env.iter();
            references.any(|env| Part::named(env.kind, &env.object.name) == *part)
        };
        let inherited = self.pod.container.inherited.iter();
        inherited
            .filter(move |(name, part)| !self.inputs.env.contains_key(*name) && is_watched(part))
            .map(|(name, _)| name)
    }

    /// Returns whether everything except the inputs is equal.
    pub fn equals_except_inputs(&self, other: &ClusterState) -> bool {
        self.election == other.election
            && self.pod == other.pod
            && self.members == other.members
            && self.omits_peers == other.omits_peers
            && self.binds == other.binds
            && self.watched == other.watched
    }
}

/// The state of the group's leader election. The default value means that the group has no election.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Election {
    /// The election status.
    pub progress: Progress,
    /// The current leader, or the previous leader until a successor is known.
    pub leader: Option<Leader>,
}

impl Election {
    /// Returns whether this member is the leader.
    pub fn is_self_leader(&self) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.is_self)
    }
}

/// The leader of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Leader {
    /// The Lease's `holderIdentity`.
    pub holder: String,
    /// The leader's member ID.
    pub member_id: String,
    /// The term.
    pub term: u64,
    /// The `resourceVersion` of the acquiring write. Empty until a follower learns the value.
    pub acquire_version: String,
    /// Whether the leader is this member.
    pub is_self: bool,
}

/// The data of one ConfigMap or Secret that serves as live configuration.
#[derive(Clone, PartialEq, Eq)]
pub struct Document {
    /// The name used in messages, such as `ConfigMap shop/demo-config`.
    pub object: String,
    /// Whether the values may be displayed.
    pub sensitivity: Sensitivity,
    /// The `data` and `binaryData` entries.
    pub data: BTreeMap<String, Blob>,
}

/// Omits Secret values, because debug output may be stored.
impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Document");
        debug.field("object", &self.object);
        match self.sensitivity {
            Sensitivity::Public => debug.field("data", &self.data).finish(),
            Sensitivity::Secret => debug
                .field("keys", &self.data.keys())
                .finish_non_exhaustive(),
        }
    }
}

/// Whether a value may be shown in messages, in the API and by commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Sensitivity {
    /// The value may be displayed.
    #[default]
    Public,
    /// The value comes from a Secret. Messages show only the object, key, line and type.
    Secret,
}

/// One key of a ConfigMap or Secret. Displays as `ConfigMap shop/demo-hooks, key run`.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{object}, key {key}")]
pub struct ObjectKey {
    /// The object's name in messages, such as `ConfigMap shop/demo-hooks`.
    pub object: String,
    /// The key.
    pub key: String,
}

impl ObjectKey {
    /// Creates the key of an object.
    pub fn new(object: impl Into<String>, key: impl Into<String>) -> ObjectKey {
        ObjectKey {
            object: object.into(),
            key: key.into(),
        }
    }
}

/// One file of the package that came from a ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverlayFile {
    /// The object and key that provide the content.
    pub origin: ObjectKey,
    /// The file's bytes.
    pub content: Blob,
}

/// A ConfigMap or Secret key that is written unchanged to `<svc>/files`.
#[derive(Clone, PartialEq, Eq)]
pub struct ServiceFile {
    /// The object and key that provide the content.
    pub origin: ObjectKey,
    /// Whether the content may be displayed.
    pub sensitivity: Sensitivity,
    /// The subdirectory of `files` that contains the file. Empty for the top level.
    pub directory: String,
    /// The file's bytes.
    pub content: Blob,
}

/// Omits the content, which can be large or secret.
impl fmt::Debug for ServiceFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceFile")
            .field("origin", &self.origin)
            .field("bytes", &self.content.len())
            .finish_non_exhaustive()
    }
}

/// An environment variable from a ConfigMap or Secret key.
#[derive(Clone, PartialEq, Eq)]
pub struct Variable {
    /// The object and key that provide the content.
    pub origin: ObjectKey,
    /// Whether the value may be displayed.
    pub sensitivity: Sensitivity,
    /// The value, or `None` if a required key is missing.
    pub value: Option<Blob>,
}

/// Omits the value, which can be secret.
impl fmt::Debug for Variable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Variable")
            .field("origin", &self.origin)
            .finish_non_exhaustive()
    }
}

/// The cluster state, once synced, together with any errors and warnings.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ObservedState {
    /// The cluster state, or `None` until all required objects have been read once.
    pub state: Option<Arc<ClusterState>>,
    /// The settings resolved with this Pod's current annotations, or `None` until the Pod has been read.
    pub settings: Option<Arc<Settings>>,
    /// The settings at the time of the first sync, or `None` before that. They stay in effect, except for live
    /// settings.
    pub startup_settings: Option<Arc<Settings>>,
    /// This Pod, available even before the first sync. `None` if the Pod is unread, missing or invalid.
    pub pod: Option<Arc<LocalPod>>,
    /// The identity of this Pod, even if the Pod is invalid. `None` until the Pod has been read.
    pub identity: Option<PodIdentity>,
    /// The missing and invalid objects.
    pub problems: Vec<Problem>,
    /// The `resourceVersion` of each existing referenced ConfigMap and Secret, by names such as `ConfigMap
    /// shop/demo-config`.
    pub versions: BTreeMap<String, String>,
    /// The formatted timestamp of the cache, if part of the state was restored from the cache and has not been read
    /// since.
    pub restored_at: Option<Arc<str>>,
    /// The error of each failing watch. After the first sync, an error means that the state may be stale.
    pub watch_errors: BTreeMap<WatchKey, WatchError>,
    /// The ignored annotations of this Pod, and the ignored parts of other objects.
    pub warnings: Vec<Warning>,
    /// Set if this Pod is terminating or deleted.
    pub termination: Option<PodTermination>,
    /// This Pod's `kubesup.dev/role` label. kubesup writes the label, so it is excluded from `state` and never
    /// triggers a render.
    pub role: Option<String>,
}

impl ObservedState {
    /// Returns one line for each problem, as shown by `/readyz?verbose`.
    pub fn problem_lines(&self) -> Vec<String> {
        self.problems.iter().map(Problem::to_string).collect()
    }

    /// Returns one line for each warning.
    pub fn warning_lines(&self) -> Vec<String> {
        self.warnings
            .iter()
            .map(|warning| warning.message.clone())
            .collect()
    }
}

/// The deletion state of this Pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PodTermination {
    /// The Pod has a `deletionTimestamp`.
    Deleted {
        /// `deletionGracePeriodSeconds`.
        grace_seconds: i64,
    },
    /// The Pod no longer exists, or another Pod has the same name.
    Gone,
}
