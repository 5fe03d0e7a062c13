//! Applies watch updates and builds the [`ObservedState`].
//!
//! After the first sync, the store always has a cluster state. If a ConfigMap in use is deleted, the store reports a
//! problem and keeps the last content.

mod apply;
mod assemble;
mod build;
mod default_canary;
mod env;
mod new_pod;
mod objects;
mod peers;
mod restored;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use build::CollectedInputs;
pub use default_canary::StateAccess;
use k8s_openapi::api::core::v1::Pod;
use kubesup_settings::{Layers, Settings};
use objects::watch;
pub use peers::PeerMode;
use restored::RestoredState;

use super::binds::BindStore;
use super::config_map::Watched;
use super::members::{Members, Slice};
use super::pod::ContainerError;
use super::validate::InvalidValues;
use super::{
    ClusterState, DesiredWatches, LocalPod, ObservedState, Part, PodIdentity, PodTermination,
    Problem, References, Replicas, TypedDelta, Warning, WarningKind, WatchError, WatchKey,
    WatchUpdate,
};

/// The data received from all watches.
#[derive(Debug)]
pub struct Store {
    identity: PodIdentity,
    layers: Layers,
    /// See [`Store::with_addresses`].
    addresses: Vec<IpAddr>,
    /// See [`Store::with_warning`].
    host_warning: Option<Warning>,
    /// See [`Store::in_cluster`].
    is_in_cluster: bool,
    /// The last answer to [`Store::unprobed_settings`].
    state_access: Option<StateAccess>,
    pod: PodState,
    slices: BTreeMap<String, BTreeMap<String, Slice>>,
    /// The members, cached until the slices or this Pod change, so that the cost of a configuration edit is independent
    /// of group size.
    members: OnceCell<Arc<Members>>,
    peer_mode: PeerMode,
    config_maps: BTreeMap<String, Watched>,
    secrets: BTreeMap<String, Watched>,
    /// The inputs built from the previous two fields. Any update invalidates them, except a change to EndpointSlices,
    /// Services or Leases.
    gathered: OnceCell<CollectedInputs>,
    bound: BindStore,
    /// Whether templates read the leaders of bound groups.
    reads_leaders: bool,
    /// Whether the package needs the replica count.
    reads_replicas: bool,
    replicas: Replicas,
    /// The variables from `envFrom`, determined at the first sync.
    inherited: Option<BTreeMap<String, Part>>,
    watch_errors: BTreeMap<WatchKey, WatchError>,
    watches: DesiredWatches,
    /// The last generation number that was assigned to a watch.
    watch_generation: u64,
    /// The latest complete cluster state. An unchanged state keeps the same `Arc`.
    state: Option<Arc<ClusterState>>,
    /// Set while the state is restored from the cache and not fully synced.
    restored: Option<RestoredState>,
    /// The settings resolved with this Pod's current annotations.
    settings: Option<Arc<Settings>>,
    /// The settings at the first sync. Only live settings change afterward.
    startup_settings: Option<Arc<Settings>>,
    /// The settings in effect: the startup settings with the current values of live settings.
    effective: Option<Arc<Settings>>,
}

/// The state of this Pod.
#[derive(Debug)]
enum PodState {
    /// The Pod has not been read yet.
    Unknown,
    /// The API server reports that the Pod does not exist.
    Absent,
    /// The Pod exists but cannot be used, for the given reason.
    Invalid(ContainerError),
    /// The Pod exists and is valid.
    Present(Box<Present>),
}

#[derive(Debug)]
struct Present {
    /// The API object without unneeded fields.
    source: Arc<Pod>,
    /// Shared with each observed state.
    own: Arc<LocalPod>,
    /// The errors in the Pod's settings.
    problems: Vec<Problem>,
    warnings: Vec<String>,
    role: Option<String>,
}

impl Store {
    /// Creates an empty store. `layers` contains all settings layers except the Pod's.
    pub fn new(identity: PodIdentity, layers: Layers) -> Self {
        let mut store = Store {
            identity,
            layers,
            addresses: Vec::new(),
            host_warning: None,
            is_in_cluster: false,
            state_access: None,
            pod: PodState::Unknown,
            slices: BTreeMap::new(),
            members: OnceCell::new(),
            peer_mode: PeerMode::default(),
            config_maps: BTreeMap::new(),
            secrets: BTreeMap::new(),
            gathered: OnceCell::new(),
            bound: BindStore::default(),
            reads_leaders: false,
            reads_replicas: false,
            replicas: Replicas::NotRead,
            inherited: None,
            watch_errors: BTreeMap::new(),
            watches: DesiredWatches::new(),
            watch_generation: 0,
            state: None,
            restored: None,
            settings: None,
            startup_settings: None,
            effective: None,
        };
        store.update_watches();
        store
    }

    /// Sets the addresses to use until the Pod's status has them. A busy kubelet reports them seconds after the container
    /// has started, and never before a `postStart` hook has ended, which can wait for the program.
    #[must_use]
    pub fn with_addresses(self, addresses: Vec<IpAddr>) -> Self {
        Store { addresses, ..self }
    }

    /// Sets a warning about the node, which the observed state then includes.
    #[must_use]
    pub fn with_warning(self, host_warning: Option<Warning>) -> Self {
        Store {
            host_warning,
            ..self
        }
    }

    /// Marks the store as that of a running container, whose Pod comes from the API server instead of manifests.
    #[must_use]
    pub fn in_cluster(self) -> Self {
        Store {
            is_in_cluster: true,
            ..self
        }
    }

    /// Returns this Pod's UID, if known.
    pub fn pod_uid(&self) -> Option<&str> {
        self.identity.pod_uid.as_deref()
    }

    /// Returns this container's name, if known.
    pub fn container(&self) -> Option<&str> {
        self.identity.container.as_deref()
    }

    /// Applies a watch update.
    pub fn apply(&mut self, update: WatchUpdate) {
        let is_peer_update = matches!(
            update,
            WatchUpdate::Changed {
                change: TypedDelta::EndpointSlices(_)
                    | TypedDelta::Services(_)
                    | TypedDelta::Leases(_)
                    | TypedDelta::StatefulSets(_),
                ..
            }
        );
        if !is_peer_update {
            self.gathered.take();
        }
        match update {
            WatchUpdate::Changed { watch, change } => self.apply_change(watch, change),
            // Only the offline start logic uses this update.
            WatchUpdate::ServerUnreachable => {}
            WatchUpdate::Error {
                watch,
                error: Some(problem),
            } => {
                self.watch_errors.insert(watch, problem);
            }
            WatchUpdate::Error { watch, error: None } => {
                self.watch_errors.remove(&watch);
            }
        }
        self.update_watches();
    }

    /// Sets whether templates read the leaders of bound groups.
    pub fn read_leaders(&mut self, read: bool) {
        self.reads_leaders = read;
        self.update_watches();
    }

    /// Sets whether the package needs the replica count of this Pod's StatefulSet.
    pub fn read_replicas(&mut self, read: bool) {
        let was_watched = self.stateful_set_watch().is_some();
        self.reads_replicas = read;
        if was_watched && self.stateful_set_watch().is_none() {
            self.replicas = Replicas::NotRead;
        }
        self.update_watches();
    }

    /// Returns the watch of this Pod's StatefulSet, if the package or `min-members` needs the replica count.
    fn stateful_set_watch(&self) -> Option<WatchKey> {
        let pod = match &self.pod {
            PodState::Present(present) => &*present.own,
            _ => &self.state.as_ref()?.pod,
        };
        let name = pod.stateful_set.clone()?;
        (self.reads_replicas || self.effective.as_ref()?.min_members.needs_replicas())
            .then_some(WatchKey::StatefulSet { name })
    }

    /// Adds the data that describes this Pod but comes from other objects.
    fn complete_pod(&mut self, mut state: ClusterState) -> ClusterState {
        let watch = self.stateful_set_watch();
        let has_failed = watch.is_some_and(|watch| self.watch_errors.contains_key(&watch));
        state.pod.replicas = match self.replicas {
            Replicas::NotRead if has_failed => Replicas::Unavailable,
            replicas => replicas,
        };
        let inherited = self.inherited.get_or_insert_with(|| env::inherited(&state));
        state.pod.container.inherited.clone_from(inherited);
        state
    }

    /// Returns the required watches: this Pod and the objects that its settings refer to.
    pub fn required_watches(&self) -> BTreeSet<WatchKey> {
        let mut required_watches = BTreeSet::from([WatchKey::Pod]);
        required_watches.extend(self.stateful_set_watch());
        required_watches.extend(self.slices_watch());
        if let Some(settings) = &self.effective {
            // The objects in use stay up to date while new references are incomplete.
            let latest = References::of(settings);
            let in_use = self
                .state
                .iter()
                .flat_map(|state| state.inputs.sources.references.iter());
            let references = latest.iter().chain(in_use);
            required_watches.extend(references.map(|(_, kind, object)| watch(kind, &object.name)));
            required_watches.extend(BindStore::desired_watches(
                &settings.binds,
                &self.identity.namespace,
            ));
            if self.reads_leaders {
                required_watches
                    .extend(BindStore::leases(&settings.binds, &self.identity.namespace));
            }
        }
        required_watches
    }

    /// Returns the required watches with their generation numbers.
    pub fn watches(&self) -> &DesiredWatches {
        &self.watches
    }

    /// Builds the current observed state.
    pub fn observed_state(&mut self) -> ObservedState {
        let (mut problems, mut warnings) = (Vec::new(), self.warnings());
        let built = self
            .build(&mut problems)
            .map(|state| self.complete_pod(state));
        if problems.is_empty() {
            self.restored = None;
        }
        if let Some(state) = built
            && self.state.as_deref() != Some(&state)
        {
            self.state = Some(Arc::new(state));
            self.startup_settings = self
                .startup_settings
                .take()
                .or_else(|| self.settings.clone());
            self.update_watches();
        }
        let inputs = self.state.as_ref().map(|state| &state.inputs);
        warnings.extend(inputs.into_iter().flat_map(|it| &it.warnings).cloned());
        ObservedState {
            state: self.state.clone(),
            settings: self.settings.clone(),
            startup_settings: self.startup_settings.clone(),
            pod: match &self.pod {
                PodState::Present(present) => Some(Arc::clone(&present.own)),
                _ => None,
            },
            identity: match &self.pod {
                PodState::Present(_) | PodState::Invalid(_) => Some(self.identity.clone()),
                PodState::Unknown | PodState::Absent => None,
            },
            problems,
            restored_at: self.restored.as_ref().map(RestoredState::at),
            versions: inputs.map_or_default(|inputs| self.versions(&inputs.sources)),
            watch_errors: self.watch_errors.clone(),
            warnings,
            termination: self.termination(),
            role: match &self.pod {
                PodState::Present(present) => present.role.clone(),
                _ => None,
            },
        }
    }

    fn warnings(&self) -> Vec<Warning> {
        let mut warnings = Vec::from_iter(self.host_warning.clone());
        if let PodState::Present(present) = &self.pod {
            warnings.extend(WarningKind::Annotation.warnings(present.warnings.clone()));
        }
        for (service, slices) in &self.slices {
            let mut invalid = InvalidValues::default();
            for slice in slices.values() {
                invalid.add(slice.invalid_values());
            }
            let object = format!(
                "EndpointSlices of Service {}/{service}",
                self.identity.namespace
            );
            warnings.extend(WarningKind::InvalidValue.warnings(invalid.line(&object)));
        }
        warnings.extend(WarningKind::InvalidValue.warnings(self.bound.invalid_values()));
        warnings
    }

    fn update_watches(&mut self) {
        let required_watches = self.required_watches();
        self.config_maps.retain(|name, _| {
            required_watches.contains(&WatchKey::ConfigMap { name: name.clone() })
        });
        self.secrets
            .retain(|name, _| required_watches.contains(&WatchKey::Secret { name: name.clone() }));
        self.slices.retain(|service, _| {
            required_watches.contains(&WatchKey::EndpointSlices {
                service: service.clone(),
            })
        });
        self.bound.retain(&required_watches);
        // The elector runs the watch on the group's Lease, but its errors are reported here.
        let lease = self
            .effective
            .as_ref()
            .and_then(|settings| settings.lease_name())
            .map(|name| WatchKey::Lease { name });
        self.watch_errors.retain(|watch, _| {
            let is_rollout = matches!(watch, WatchKey::RolloutState { .. });
            required_watches.contains(watch) || Some(watch) == lease.as_ref() || is_rollout
        });
        self.watches
            .retain(|watch, _| required_watches.contains(watch));
        for watch in required_watches {
            self.watches.entry(watch).or_insert_with(|| {
                self.watch_generation += 1;
                self.watch_generation
            });
        }
    }

    fn termination(&self) -> Option<PodTermination> {
        match &self.pod {
            PodState::Present(present) if present.own.terminating => {
                Some(PodTermination::Deleted {
                    grace_seconds: present.own.grace_seconds,
                })
            }
            PodState::Absent if self.identity.pod_uid.is_some() => Some(PodTermination::Gone),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
