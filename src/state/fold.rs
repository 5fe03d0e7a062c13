//! Applies watch updates and builds the [`ObservedState`].
//!
//! After the first sync, the store always has a cluster state. If a ConfigMap in use is deleted, the store reports a
//! problem and keeps the last content.

mod build;
mod env;
mod laid;
mod objects;
mod recalled;
mod seen;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;

use super::binds::Bound;
use super::config_map::Watched;
use super::form::LeftOut;
use super::labelled::Labelled;
use super::members::{Members, Slice};
use super::{Change, Departing, Observation, OwnPod, PodIdentity, View, Wanted, WatchKey, World};
use build::Gathered;
use kubesup_common::settings::{Label, Layers, Settings};
use objects::{references, watch};
use recalled::Recalled;

/// The data received from all watches.
#[derive(Debug)]
pub struct Fold {
    identity: PodIdentity,
    layers: Layers,
    pod: PodState,
    /// Whether the Pod has the kubesup readiness gate, even if the Pod is invalid.
    gated: bool,
    slices: BTreeMap<String, BTreeMap<String, Slice>>,
    /// The members, cached until the slices or this Pod change, so that the cost of a configuration edit is independent
    /// of group size.
    members: OnceCell<Arc<Members>>,
    config_maps: BTreeMap<String, Watched>,
    labelled: BTreeMap<Label, Labelled>,
    secrets: BTreeMap<String, Watched>,
    /// The inputs built from the previous three fields. Any update invalidates them, except a change to EndpointSlices,
    /// Services or Leases.
    gathered: OnceCell<Gathered>,
    bound: Bound,
    /// Whether templates read the leaders of bound groups.
    reads_leaders: bool,
    troubles: BTreeMap<WatchKey, String>,
    watches: Wanted,
    /// The last generation number that was assigned to a watch.
    begun: u64,
    /// The latest complete cluster state. An unchanged state keeps the same `Arc`.
    world: Option<Arc<World>>,
    /// Set while the state is restored from the cache and not fully synced.
    recalled: Option<Recalled>,
    /// The settings resolved with this Pod's current annotations.
    settings: Option<Arc<Settings>>,
    /// The settings at the first sync. Only live settings change afterward.
    start: Option<Arc<Settings>>,
    /// The settings in effect: the startup settings with the current values of live settings.
    in_force: Option<Arc<Settings>>,
}

/// The state of this Pod.
#[derive(Debug)]
enum PodState {
    /// The Pod has not been read yet.
    Unknown,
    /// The API server reports that the Pod does not exist.
    Absent,
    /// The Pod exists but cannot be used, for the given reason.
    Unusable(String),
    /// The Pod exists and is valid.
    Present(Box<Present>),
}

#[derive(Debug)]
struct Present {
    /// The API object without unneeded fields.
    source: Arc<Pod>,
    /// Shared with each observed state.
    own: Arc<OwnPod>,
    /// One line for each error in the Pod's settings.
    problems: Vec<String>,
    warnings: Vec<String>,
    role: Option<String>,
}

impl Fold {
    /// Creates an empty store. `layers` contains all settings layers except the Pod's.
    pub fn new(identity: PodIdentity, layers: Layers) -> Self {
        let mut fold = Fold {
            identity,
            layers,
            pod: PodState::Unknown,
            gated: false,
            slices: BTreeMap::new(),
            members: OnceCell::new(),
            config_maps: BTreeMap::new(),
            labelled: BTreeMap::new(),
            secrets: BTreeMap::new(),
            gathered: OnceCell::new(),
            bound: Bound::default(),
            reads_leaders: false,
            troubles: BTreeMap::new(),
            watches: Wanted::new(),
            begun: 0,
            world: None,
            recalled: None,
            settings: None,
            start: None,
            in_force: None,
        };
        fold.update_wanted();
        fold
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
    pub fn apply(&mut self, observation: Observation) {
        let is_live_view = matches!(
            observation,
            Observation::Changed {
                change: Change::EndpointSlices(_) | Change::Services(_) | Change::Leases(_),
                ..
            }
        );
        if !is_live_view {
            self.gathered.take();
        }
        match observation {
            Observation::Changed { watch, change } => self.changed(watch, change),
            // Only the offline start logic uses this update.
            Observation::ServerAway => {}
            Observation::Trouble {
                watch,
                problem: Some(problem),
            } => {
                self.troubles.insert(watch, problem);
            }
            Observation::Trouble {
                watch,
                problem: None,
            } => {
                self.troubles.remove(&watch);
            }
        }
        self.update_wanted();
    }

    /// Sets whether templates read the leaders of bound groups.
    pub fn read_leaders(&mut self, read: bool) {
        self.reads_leaders = read;
        self.update_wanted();
    }

    /// Returns the required watches: this Pod and the objects that its settings refer to.
    pub fn wanted(&self) -> BTreeSet<WatchKey> {
        let mut wanted = BTreeSet::from([WatchKey::Pod]);
        if let Some(settings) = &self.in_force {
            wanted.extend(
                settings
                    .service
                    .iter()
                    .map(|service| WatchKey::EndpointSlices {
                        service: service.clone(),
                    }),
            );
            wanted.extend(references(settings).map(|(kind, object)| watch(kind, object)));
            wanted.extend(Bound::wanted(&settings.binds, &self.identity.namespace));
            if self.reads_leaders {
                wanted.extend(Bound::leases(&settings.binds, &self.identity.namespace));
            }
        }
        wanted
    }

    /// Returns the required watches with their generation numbers.
    pub fn watches(&self) -> &Wanted {
        &self.watches
    }

    /// Builds the current observed state.
    pub fn view(&mut self) -> View {
        let (mut problems, mut warnings) = (Vec::new(), self.warnings());
        let built = self.build(&mut problems, &mut warnings);
        if problems.is_empty() {
            self.recalled = None;
        }
        if let Some(world) = built
            && self.world.as_deref() != Some(&world)
        {
            self.world = Some(Arc::new(world));
            self.start = self.start.take().or_else(|| self.settings.clone());
        }
        let present = match &self.in_force {
            Some(settings) => self.present(settings),
            None => Vec::new(),
        };
        View {
            world: self.world.clone(),
            settings: self.settings.clone(),
            start: self.start.clone(),
            pod: match &self.pod {
                PodState::Present(present) => Some(Arc::clone(&present.own)),
                _ => None,
            },
            seen: match &self.pod {
                PodState::Present(_) | PodState::Unusable(_) => Some(self.identity.clone()),
                PodState::Unknown | PodState::Absent => None,
            },
            gated: self.gated,
            problems,
            recalled: self.recalled.as_ref().map(Recalled::at),
            versions: present
                .iter()
                .map(|(place, version, _)| (place.clone(), (*version).to_owned()))
                .collect(),
            edits: present
                .iter()
                .filter_map(|(place, _, edit)| Some((place.clone(), (*edit)?.to_owned())))
                .collect(),
            troubles: self.troubles.clone(),
            warnings,
            departing: self.departing(),
            role: match &self.pod {
                PodState::Present(present) => present.role.clone(),
                _ => None,
            },
        }
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = match &self.pod {
            PodState::Present(present) => present.warnings.clone(),
            _ => Vec::new(),
        };
        for (service, slices) in &self.slices {
            let mut left_out = LeftOut::default();
            for slice in slices.values() {
                left_out.add(slice.left_out());
            }
            let place = format!(
                "EndpointSlices of Service {}/{service}",
                self.identity.namespace
            );
            warnings.extend(left_out.line(&place));
        }
        warnings.extend(self.bound.left_out());
        warnings
    }

    fn update_wanted(&mut self) {
        let wanted = self.wanted();
        self.config_maps
            .retain(|name, _| wanted.contains(&WatchKey::ConfigMap { name: name.clone() }));
        self.labelled.retain(|label, labelled| {
            let label = label.clone();
            let watch = WatchKey::LabelledConfigMaps { label };
            if labelled.is_to_be_read_anew() {
                self.watches.remove(&watch);
            }
            wanted.contains(&watch)
        });
        self.secrets
            .retain(|name, _| wanted.contains(&WatchKey::Secret { name: name.clone() }));
        self.slices.retain(|service, _| {
            wanted.contains(&WatchKey::EndpointSlices {
                service: service.clone(),
            })
        });
        self.bound.retain(&wanted);
        // The elector runs the watch on the group's Lease, but its errors are reported here.
        let lease = self
            .in_force
            .as_ref()
            .and_then(|settings| settings.lease_name());
        let lease = lease.map(|name| WatchKey::Lease { name });
        self.troubles
            .retain(|watch, _| wanted.contains(watch) || Some(watch) == lease.as_ref());
        self.watches.retain(|watch, _| wanted.contains(watch));
        for watch in wanted {
            self.watches.entry(watch).or_insert_with(|| {
                self.begun += 1;
                self.begun
            });
        }
    }

    fn departing(&self) -> Option<Departing> {
        match &self.pod {
            PodState::Present(present) if present.own.departing => Some(Departing::Deleted {
                grace_seconds: present.own.grace_seconds,
            }),
            PodState::Absent if self.identity.pod_uid.is_some() => Some(Departing::Gone),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
