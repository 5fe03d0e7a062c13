//! Starts the service from cached state if the cluster state does not sync in time, and selects the state to cache for
//! the next start.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde::{Deserialize, Serialize};

use super::{Clocks, Line, Service, Suspect};
use kubesup_state::{Inputs, Kept, Observation, World};

/// How long kubesup waits for the remaining watches after the first watch responds during an offline start.
///
/// Rationale: all reachable objects arrive within this time and load as one change.
/// At the limit: kubesup uses the objects that arrived, and cached copies of the other objects.
const TOGETHER: Duration = Duration::from_secs(5);

/// The cache that a previous start wrote.
#[derive(Debug, Default)]
pub struct Remembered {
    /// The cached cluster state, including the applied revision.
    pub kept: Option<Kept>,
    /// The revision that was unverified when kubesup exited.
    pub on_trial: Option<OnTrial>,
}

/// The state to cache for the next start.
#[derive(Debug, Clone)]
pub struct Keepsake {
    /// This Pod.
    pub pod: Arc<Pod>,
    /// The cluster state that the program runs with.
    pub world: Arc<World>,
    /// The last known good inputs, if they differ from the inputs of `cluster_state`.
    pub proved: Option<Arc<Inputs>>,
}

impl Keepsake {
    /// Returns whether both values are the same. Pointer comparison is sufficient, because unchanged parts are shared.
    pub fn is_same(&self, other: &Keepsake) -> bool {
        let proved = match (&self.proved, &other.proved) {
            (Some(mine), Some(theirs)) => Arc::ptr_eq(mine, theirs),
            (None, None) => true,
            _ => false,
        };
        proved && Arc::ptr_eq(&self.pod, &other.pod) && Arc::ptr_eq(&self.world, &other.world)
    }
}

/// A revision that has not passed the stability window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnTrial {
    /// The UID of this Pod.
    pub pod: String,
    /// The revision ID and its failure counts.
    #[serde(flatten)]
    pub suspect: Suspect,
}

/// The state of an offline start.
#[derive(Debug, Default)]
pub(super) struct Offline {
    /// Whether the cache is still loading, which delays the first render.
    reads: bool,
    kept: Option<Kept>,
    /// Whether the API server was unreachable at the last attempt.
    server_is_away: bool,
    /// When to stop waiting for the remaining watches.
    in_parts_at: Option<Duration>,
}

impl Offline {
    pub(super) fn reads(&self) -> bool {
        self.reads
    }
}

impl Service {
    /// Delays the first render until [`Input::CacheLoaded`](super::Input::CacheLoaded) arrives.
    pub fn await_memory(&mut self) {
        self.offline.reads = true;
    }

    pub(super) fn remember(&mut self, remembered: Remembered, clocks: Clocks) {
        self.offline.reads = false;
        // Two containers in a Pod may share a root directory.
        let of_another = |kept: &Kept| {
            let own = self.fold.container();
            own.is_some_and(|own| own != kept.world.pod.container.name)
        };
        if remembered.kept.as_ref().is_some_and(of_another) {
            let line = "ignoring a cache that belongs to another container; set cache to a separate directory for each container";
            return self.say(Line::info(line));
        }
        if let Some(kept) = &remembered.kept {
            let (inputs, proved) = (&kept.world.inputs, kept.proved.as_ref());
            // With `once`, the program would exit after a rollback without ever loading the latest revision.
            let runs_once = self.in_force.settings().once;
            let on_trial = remembered.on_trial.filter(|_| !runs_once);
            self.remember_the_trial(clocks.life.wall, inputs, proved, on_trial);
            // A newer revision may already have arrived.
            self.note_candidate();
        }
        self.offline.kept = remembered.kept;
    }

    /// Returns when startup stops waiting for the API server or for the remaining watches.
    pub(super) fn offline_deadline(&self) -> Option<Duration> {
        let waits = self.offline.kept.is_some() && self.view.world.is_none();
        // Wait for a slow API server, but not for an unreachable one. Any updates load as one change when the API
        // server is back.
        let after = if self.offline.server_is_away {
            Duration::ZERO
        } else {
            self.in_force.settings().cache.offline_after
        };
        let is_recalled = self.view.recalled.is_some();
        let in_parts_at = self.offline.in_parts_at.filter(|_| is_recalled);
        waits.then_some(after).or(in_parts_at)
    }

    /// Continues with the cached state, combined with any objects that have arrived.
    pub(super) fn go_on_offline(&mut self, clocks: Clocks) {
        if self.view.recalled.is_some() {
            self.offline.in_parts_at = None;
            self.fold.take_in_parts();
            return self.look(clocks);
        }
        let Some(kept) = self.offline.kept.take() else {
            return;
        };
        if self.fold.source().is_some() {
            // Some watches have synced, but not all.
            self.offline.in_parts_at = Some(clocks.life.mono + TOGETHER);
        }
        self.fold.recall(&kept);
        self.look(clocks);
        if self.view.recalled.is_some() {
            let trouble = self.view.troubles.values().next();
            let trouble = trouble.map(|trouble| format!(": {trouble}"));
            let line = format!(
                "starting from state cached at {}{}",
                kept.at,
                trouble.unwrap_or_default()
            );
            self.say(Line::warn(line));
        }
    }

    /// Tracks whether the API server is reachable, and starts the timer for the remaining watches.
    pub(super) fn note_that_it_is_heard(&mut self, observed: &[Observation], clocks: Clocks) {
        if self.view.world.is_some() && self.view.recalled.is_none() {
            self.offline.kept = None;
        }
        if let Some(last) = observed.last() {
            self.offline.server_is_away = *last == Observation::ServerAway;
        }
        let is_heard = observed.iter().any(|observation| {
            !matches!(
                observation,
                Observation::Trouble { .. } | Observation::ServerAway
            )
        });
        if self.view.recalled.is_some() && is_heard && self.offline.in_parts_at.is_none() {
            self.offline.in_parts_at = Some(clocks.life.mono + TOGETHER);
        }
    }

    /// Returns the state to cache once the program has applied the current revision.
    ///
    /// A revision that the program has only just started with does not replace the rollback target in the cache.
    pub fn to_keep(&self) -> Option<Keepsake> {
        let service = self.in_force.service()?;
        let taken_over = self.taken_over_for_good()?;
        let is_whole = self.view.recalled.is_none() && self.departing.is_none();
        let is_taken_over = *taken_over == service.world.inputs.revision;
        let pod = self.fold.source()?;
        (is_whole && is_taken_over && !self.is_on_trial()).then(|| Keepsake {
            pod: Arc::clone(pod),
            world: Arc::clone(&service.world),
            proved: self.proved_before(taken_over).cloned(),
        })
    }
}
