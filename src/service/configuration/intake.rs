//! Collects the changes to the cluster state and the local files until the debounce period ends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::Files;
use kubesup_lifecycle::debounce::Debouncer;
use kubesup_render::package::{BasePackage, LocalLayers, UserToml};
use kubesup_settings::Settings;
use kubesup_state::{ClusterState, Election, Inputs, ObservedState};

use super::message::{Facts, Output};
use super::start_gate::StartGate;
use crate::snapshot::RevisionInfo;

/// The sources of a render, before and after the debounce period.
#[derive(Debug)]
pub(super) struct Intake {
    base: BasePackage,
    local_layers: LocalLayers,
    /// Whether the first render waits for `user.toml`.
    awaits_user_toml: bool,
    /// The digests of the watched files. `None` while the first scan is running.
    watched: Option<Arc<Files>>,
    /// Newer digests, which wait for the rollout.
    held: Option<Arc<Files>>,
    /// The observed state at the last tick.
    observed: Arc<ObservedState>,
    /// The revision in that state.
    latest: Option<RevisionInfo>,
    debouncer: Debouncer,
    /// The cluster state at the end of the last debounce period, with the election and the watched files.
    state: Option<Arc<ClusterState>>,
    /// Whether a cluster state from the API server has passed the debounce period.
    is_live: bool,
}

impl Intake {
    pub(super) fn new(base: BasePackage, variables: BTreeMap<String, String>) -> Intake {
        let mut debouncer = Debouncer::default();
        debouncer.changed(Duration::ZERO);
        Intake {
            base,
            local_layers: LocalLayers::new(variables),
            awaits_user_toml: false,
            watched: Some(Arc::default()),
            held: None,
            observed: Arc::default(),
            latest: None,
            debouncer,
            state: None,
            is_live: false,
        }
    }

    pub(super) fn base(&self) -> &BasePackage {
        &self.base
    }

    /// Returns the most recently observed revision.
    pub(super) fn latest(&self) -> Option<&RevisionInfo> {
        self.latest.as_ref()
    }

    /// Returns the content of that revision.
    pub(super) fn latest_inputs(&self) -> Option<&Inputs> {
        Some(&self.observed.state.as_ref()?.inputs)
    }

    /// Returns the cluster state to render.
    pub(super) fn state(&self) -> Option<&Arc<ClusterState>> {
        self.state.as_ref()
    }

    pub(super) fn is_live(&self) -> bool {
        self.is_live
    }

    /// Starts or extends the debounce period.
    pub(super) fn changed(&mut self, now: Duration) {
        self.debouncer.changed(now);
    }

    pub(super) fn set_package(&mut self, base: BasePackage, now: Duration) {
        self.base = base;
        self.changed(now);
    }

    pub(super) fn set_user_toml(&mut self, text: UserToml, now: Duration) {
        self.local_layers.user = Some(text);
        self.awaits_user_toml = false;
        self.changed(now);
    }

    /// Records the digests of the watched files. They take effect with [`Intake::admit_watched`].
    pub(super) fn set_watched(&mut self, digests: Arc<Files>) {
        self.held = (self.watched.as_ref() != Some(&digests)).then_some(digests);
    }

    pub(super) fn admit_watched(&mut self, now: Duration) {
        if let Some(digests) = self.held.take() {
            self.watched = Some(digests);
            self.changed(now);
        }
    }

    pub(super) fn holds_watched(&self) -> bool {
        self.held.is_some()
    }

    /// Returns whether admitted watched files wait for the end of the debounce period.
    pub(super) fn debounces_watched(&self) -> bool {
        self.state.as_ref().map(|state| &state.watched) != self.watched.as_ref()
    }

    /// Records that the files that the startup settings name have yet to be read.
    pub(super) fn await_files(&mut self, settings: &Settings) {
        self.awaits_user_toml = true;
        if !settings.watch.is_empty() {
            self.watched = None;
        }
    }

    /// Returns whether the first render waits for `user.toml` or the watched files.
    pub(super) fn awaits_files(&self) -> bool {
        self.awaits_user_toml || self.watched.is_none()
    }

    /// Notices a change to the observed state.
    pub(super) fn observe(&mut self, facts: &Facts<'_>, outputs: &mut Vec<Output>) {
        let observed = facts.observed;
        if Arc::ptr_eq(&self.observed, observed) {
            return;
        }
        let before = std::mem::replace(&mut self.observed, Arc::clone(observed));
        // Only a change to the cluster state requires a render.
        if before.state.as_ref().map(Arc::as_ptr) != observed.state.as_ref().map(Arc::as_ptr) {
            self.changed(facts.now());
        }
        if let Some(state) = &observed.state {
            let wall = facts.clocks.lifecycle.wall;
            let latest = RevisionInfo {
                id: state.inputs.revision.clone(),
                since: wall,
                objects: Arc::new(observed.versions.clone()),
            };
            latest.advance_to(&mut self.latest, wall);
        }
        let restored = observed.state.as_ref().map(|state| &state.pod);
        if let Some(pod) = observed.pod.as_deref().or(restored)
            && self.local_layers.container != pod.container
        {
            self.local_layers.container.clone_from(&pod.container);
            outputs.push(Output::SecretVariables(self.local_layers.secrets()));
        }
    }

    /// Notices a change to the election. Returns whether the change has skipped the debounce period.
    pub(super) fn follow_election(&mut self, gate: StartGate, facts: &Facts<'_>) -> bool {
        let leadership = facts.leadership;
        let Some(state) = &self.state else {
            return false;
        };
        if !leadership.participates() || leadership.is_demoting() {
            return false;
        }
        let election = leadership.election(facts.clocks);
        if state.election == election {
            return false;
        }
        let is_urgent = gate == StartGate::WaitsForLeader
            || election.is_self_leader()
            || state.election.is_self_leader();
        if is_urgent {
            self.take_state(election, facts);
        } else if !self.debouncer.is_pending() {
            self.changed(facts.now());
        }
        is_urgent
    }

    /// Returns when the debounce period ends. The first render is not debounced.
    pub(super) fn deadline(&self, gate: StartGate, settings: &Settings) -> Option<Duration> {
        if gate.is_first() {
            self.debouncer.due(Duration::ZERO)
        } else {
            self.debouncer.due(settings.debounce)
        }
    }

    /// Ends the debounce period, and returns the package with the local layers.
    pub(super) fn end_debounce(&mut self, settings: &Settings, facts: &Facts<'_>) -> BasePackage {
        self.debouncer.done();
        self.take_state(facts.leadership.election(facts.clocks), facts);
        self.local_layers.apply(&self.base, &settings.name)
    }

    /// Records whether the debounced cluster state comes from the API server.
    pub(super) fn detect_live_state(&mut self, facts: &Facts<'_>, outputs: &mut Vec<Output>) {
        let is_debounced = self.state.is_some() && !self.debouncer.is_pending();
        if !self.is_live && is_debounced && !facts.is_offline() {
            self.is_live = true;
            outputs.push(Output::Live);
        }
    }

    fn take_state(&mut self, election: Election, facts: &Facts<'_>) {
        let Some(mut state) = facts.observed.state.clone() else {
            return;
        };
        if state.election != election {
            Arc::make_mut(&mut state).election = election;
        }
        if let Some(watched) = &self.watched
            && *watched != state.watched
        {
            Arc::make_mut(&mut state).watched = Arc::clone(watched);
        }
        self.state = Some(state);
    }
}
