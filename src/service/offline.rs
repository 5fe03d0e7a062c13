//! Owns a start without the API server: it begins with what an earlier start of the same Pod's container has left, when nothing
//! complete was seen in time. And what is left for the next one. Never reads or writes it.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde::{Deserialize, Serialize};

use super::{Clocks, Line, Service, Suspect};
use kubesup_state::{Inputs, Kept, Observation, World};

/// How long the rest is waited for once something is seen again.
///
/// Limit: what is there comes within it, and is one change.
/// At it: what has come counts, and the rest is as it was kept.
const TOGETHER: Duration = Duration::from_secs(5);

/// What an earlier start has left.
#[derive(Debug, Default)]
pub struct Remembered {
    /// What was known, and what the program had taken over.
    pub kept: Option<Kept>,
    /// What the program had not lived with yet when kubesup ended.
    pub on_trial: Option<OnTrial>,
}

/// What a start would need.
#[derive(Debug, Clone)]
pub struct Keepsake {
    /// The own Pod.
    pub pod: Arc<Pod>,
    /// The world that the program runs with.
    pub world: Arc<World>,
    /// What it was last started with and has lived with, when that is something else than the inputs of `world`.
    pub proved: Option<Arc<Inputs>>,
}

impl Keepsake {
    /// Whether it is the same. Shared parts are compared by identity: their owners keep unchanged ones.
    pub fn is_same(&self, other: &Keepsake) -> bool {
        let proved = match (&self.proved, &other.proved) {
            (Some(mine), Some(theirs)) => Arc::ptr_eq(mine, theirs),
            (None, None) => true,
            _ => false,
        };
        proved && Arc::ptr_eq(&self.pod, &other.pod) && Arc::ptr_eq(&self.world, &other.world)
    }
}

/// Inputs with which the program has not proved itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnTrial {
    /// The own Pod's UID.
    pub pod: String,
    /// Their name, and how it does with them.
    #[serde(flatten)]
    pub suspect: Suspect,
}

/// What is known of an earlier start.
#[derive(Debug, Default)]
pub(super) struct Offline {
    /// It is being read: nothing is rendered before.
    reads: bool,
    kept: Option<Kept>,
    /// Nobody was at the API server's address when it was tried last.
    server_is_away: bool,
    /// When what was seen since counts by itself.
    in_parts_at: Option<Duration>,
}

impl Offline {
    pub(super) fn reads(&self) -> bool {
        self.reads
    }
}

impl Service {
    /// [`Input::Remembered`](super::Input::Remembered) will come: the first rendering waits for it.
    pub fn await_memory(&mut self) {
        self.offline.reads = true;
    }

    pub(super) fn remember(&mut self, remembered: Remembered, clocks: Clocks) {
        self.offline.reads = false;
        // Two containers of a Pod may have one root.
        let of_another = |kept: &Kept| {
            let own = self.fold.container();
            own.is_some_and(|own| own != kept.world.pod.container.name)
        };
        if remembered.kept.as_ref().is_some_and(of_another) {
            let line = "what was kept is another container's, and is not used; say where each is to keep its own with the setting cache";
            return self.say(Line::info(line));
        }
        if let Some(kept) = &remembered.kept {
            let (inputs, proved) = (&kept.world.inputs, kept.proved.as_ref());
            // What runs once would end with what it had before, and never hear of the newest.
            let runs_once = self.in_force.settings().once;
            let on_trial = remembered.on_trial.filter(|_| !runs_once);
            self.remember_the_trial(clocks.life.wall, inputs, proved, on_trial);
            // There may be a newer one already.
            self.note_candidate();
        }
        self.offline.kept = remembered.kept;
    }

    /// When a start has waited long enough for the API server, or for the rest of what it tells.
    pub(super) fn offline_deadline(&self) -> Option<Duration> {
        let waits = self.offline.kept.is_some() && self.view.world.is_none();
        // A server that only is slow is worth some time. One that is not there has no answer, however long it is waited for: the program
        // runs sooner with what it had, and what is new is one change when the server is back.
        let after = if self.offline.server_is_away {
            Duration::ZERO
        } else {
            self.in_force.settings().cache.offline_after
        };
        let is_recalled = self.view.recalled.is_some();
        let in_parts_at = self.offline.in_parts_at.filter(|_| is_recalled);
        waits.then_some(after).or(in_parts_at)
    }

    /// Begins with what was kept, or with what of it has been seen since.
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
            // Something is seen already, and not the rest.
            self.offline.in_parts_at = Some(clocks.life.mono + TOGETHER);
        }
        self.fold.recall(&kept);
        self.look(clocks);
        if self.view.recalled.is_some() {
            let trouble = self.view.troubles.values().next();
            let trouble = trouble.map(|trouble| format!(": {trouble}"));
            let line = format!(
                "starting from what was known at {}{}",
                kept.at,
                trouble.unwrap_or_default()
            );
            self.say(Line::warn(line));
        }
    }

    /// Something was observed: the rest is waited for, for a while.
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

    /// What the next start needs, when there is something that the program has taken over. What it was started with a moment ago does not
    /// take the place of what it has lived with: that is what the next start would go back to.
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
