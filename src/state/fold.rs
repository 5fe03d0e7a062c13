//! Owns the fold of observations into a [`View`]: what has been seen, what is wanted, what is missing. Never drops a
//! world once it was complete: a ConfigMap that goes away while in use is a problem, and its last content stays.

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

/// Everything observed so far.
#[derive(Debug)]
pub struct Fold {
    identity: PodIdentity,
    layers: Layers,
    pod: PodState,
    /// It has our readiness gate, whether or not it is usable.
    gated: bool,
    slices: BTreeMap<String, BTreeMap<String, Slice>>,
    /// The slices joined with the own Pod, until either changes: an edit costs a large group no more than a small one.
    members: OnceCell<Arc<Members>>,
    config_maps: BTreeMap<String, Watched>,
    labelled: BTreeMap<Label, Labelled>,
    secrets: BTreeMap<String, Watched>,
    /// What these three hold, until something else than an endpoint or a bound Service changes.
    gathered: OnceCell<Gathered>,
    bound: Bound,
    /// Templates read who leads what is bound.
    reads_leaders: bool,
    troubles: BTreeMap<WatchKey, String>,
    watches: Wanted,
    /// How many watches were begun to be wanted.
    begun: u64,
    /// The newest complete world; shared, so that an unchanged one is the same `Arc`.
    world: Option<Arc<World>>,
    /// It was kept by an earlier start, and not everything has been seen since.
    recalled: Option<Recalled>,
    /// What the own Pod makes of the settings now.
    settings: Option<Arc<Settings>>,
    /// What it made of them when the first world was complete: what is not live stays as it was then.
    start: Option<Arc<Settings>>,
    /// What is followed: the settings of the start, with what is live as it is now.
    in_force: Option<Arc<Settings>>,
}

/// What is known of the own Pod.
#[derive(Debug)]
enum PodState {
    /// Not seen yet.
    Unknown,
    /// The API server says that there is none.
    Absent,
    /// There is one, but it is not usable: the reason.
    Unusable(String),
    /// There it is.
    Present(Box<Present>),
}

#[derive(Debug)]
struct Present {
    /// As the API has it, but for what only the API needs.
    source: Arc<Pod>,
    /// Shared with the views.
    own: Arc<OwnPod>,
    /// What is wrong with the settings that it makes, one line each.
    problems: Vec<String>,
    warnings: Vec<String>,
    role: Option<String>,
}

impl Fold {
    /// Nothing seen yet. The layers are all settings but the own Pod's.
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

    /// The own Pod's UID, as far as it is known.
    pub fn pod_uid(&self) -> Option<&str> {
        self.identity.pod_uid.as_deref()
    }

    /// The name of the own container, as far as it is known.
    pub fn container(&self) -> Option<&str> {
        self.identity.container.as_deref()
    }

    /// Takes in one observation.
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
            // What a start decides by.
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

    /// Templates read who leads what is bound, or do not any more.
    pub fn read_leaders(&mut self, read: bool) {
        self.reads_leaders = read;
        self.update_wanted();
    }

    /// The watches that are needed now. The own Pod says which others.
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

    /// The same, each with its number.
    pub fn watches(&self) -> &Wanted {
        &self.watches
    }

    /// What is known now.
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
        // The election watches the group's Lease by itself.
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
