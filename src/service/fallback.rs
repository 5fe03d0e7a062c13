//! Rolls back to an earlier revision after the program fails.
//!
//! A rollback combines the inputs of the earlier revision with the latest cluster state. The lifecycle decides when the
//! program restarts.

mod trial;

use std::sync::Arc;

use super::ending::End;
use super::gate::StartGate;
use super::request::Purpose;
use super::{Clocks, Line, OnTrial, Service};
use crate::snapshot::Known;
use kubesup_common::Hook;
use kubesup_common::excerpt;
use kubesup_common::printable;
use kubesup_lifecycle::decision::{self, Cause, Decided};
use kubesup_lifecycle::status::Phase;
use kubesup_lifecycle::{Command, Event, Notice};
use kubesup_state::{Inputs, RevisionId, World};
pub use trial::Suspect;
use trial::{Again, Asked, Budget, Given, Trial};

/// The rollback state of the service.
#[derive(Debug, Default)]
pub(super) struct Fallback {
    trial: Trial,
    /// The reason for the last rollback.
    why: String,
    /// Whether the next start waits for the rollback files.
    holds_start: bool,
    /// The observed cluster state, and a cached copy that contains the rollback inputs instead.
    joined: Option<(Arc<World>, Arc<World>)>,
    /// The cluster state that the program last loaded.
    applied: Option<Arc<World>>,
}

impl Fallback {
    /// Returns the revision that replaces the latest revision during a rollback.
    pub(super) fn instead(&self) -> Option<&Known> {
        self.trial.back().map(|back| &back.to.known)
    }

    /// Returns the reason for the active rollback.
    pub(super) fn line(&self) -> Option<&String> {
        self.trial.back().map(|_| &self.why)
    }

    /// Returns the next timer deadline.
    pub(super) fn next_deadline(&self) -> Option<std::time::Duration> {
        self.trial.next_deadline()
    }

    /// Returns the cluster state to render and the purpose of the render.
    pub(super) fn choose(&mut self, observed: &Arc<World>) -> (Arc<World>, Purpose) {
        let Some(back) = self.trial.back() else {
            self.joined = None;
            return (Arc::clone(observed), Purpose::Change);
        };
        let purpose = if self.holds_start {
            Purpose::Fallback
        } else {
            Purpose::Change
        };
        let inputs = &back.to.inputs;
        if let Some((from, joined)) = &self.joined
            && Arc::ptr_eq(from, observed)
            && Arc::ptr_eq(&joined.inputs, inputs)
        {
            return (Arc::clone(joined), purpose);
        }
        let joined = Arc::new(World {
            inputs: Arc::clone(inputs),
            ..World::clone(observed)
        });
        self.joined = Some((Arc::clone(observed), Arc::clone(&joined)));
        (joined, purpose)
    }
}

impl Service {
    /// Restores the rollback state from the cache of a previous start.
    pub(super) fn remember_the_trial(
        &mut self,
        since: u64,
        inputs: &Arc<Inputs>,
        proved: Option<&Arc<Inputs>>,
        on_trial: Option<OnTrial>,
    ) {
        let given = |inputs: &Arc<Inputs>| Given {
            known: Known {
                id: inputs.revision.clone(),
                since,
                objects: Arc::default(),
            },
            inputs: Arc::clone(inputs),
        };
        let (taken_over, proved) = (given(inputs), proved.map(given));
        let is_on_trial = |given: &Given| {
            on_trial
                .as_ref()
                .is_some_and(|on_trial| on_trial.suspect.revision == *given.id())
        };
        // The program reloaded this revision, but then failed to start with it.
        let (given, proved) = match proved {
            Some(proved) if is_on_trial(&taken_over) => (proved, None),
            proved => (taken_over, proved),
        };
        let suspect = on_trial.map(|on_trial| on_trial.suspect);
        let suspect = suspect.filter(|suspect| suspect.revision != *given.id());
        let failed = suspect.as_ref().map(|suspect| suspect.revision.clone());
        self.fallback.trial.remembers(given, proved, suspect);
        if let (Some(failed), Some(back)) = (failed, self.fallback.trial.back()) {
            let before = back.to.id();
            let then = match back.again {
                Again::WhenUp => "and applying the latest revision once the program is up",
                Again::Never => "which stays current until a newer revision arrives",
            };
            self.fallback.why = format!(
                "revision {failed} was unverified when kubesup last exited: starting the program with revision \
                 {before}, {then}"
            );
        }
    }

    /// Starts the program with the previously applied revision if the latest revision is rejected before the first
    /// start.
    pub(super) fn go_back_at_the_start(
        &mut self,
        refused: Option<&Known>,
        problems: &[String],
        clocks: Clocks,
    ) {
        // With `once`, the program would exit without ever loading the latest revision.
        if self.gate == StartGate::Begun || self.in_force.settings().once {
            return;
        }
        let Some(refused) = refused else { return };
        if self.fallback.trial.gives_up_before_the_start(&refused.id) {
            // The rollback target was rejected too. The next update or retry uses the latest revision.
            return;
        }
        let newest = &refused.id;
        let candidate = self.revisions.candidate.as_ref();
        let is_newest = candidate.is_some_and(|known| known.id == *newest);
        if !is_newest || !self.fallback.trial.is_refused_at_the_start(newest) {
            return;
        }
        let before = self.fallback.instead().map(|known| known.id.to_string());
        let line = format!(
            "revision {newest} was rejected, starting the program with previously applied revision {}: {}",
            before.unwrap_or_default(),
            problems.first().map_or("", String::as_str)
        );
        let line = excerpt::line(&printable::line(&line));
        self.say(Line::warn(line.clone()));
        self.fallback.why = line;
        self.settle.changed(clocks.life.mono);
    }

    /// Returns the last known good inputs, if they differ from the given revision.
    pub(super) fn proved_before(&self, given: &RevisionId) -> Option<&Arc<Inputs>> {
        let proved = self.fallback.trial.proved_before(given);
        proved.map(|proved| &proved.inputs)
    }

    /// Returns whether the program started with an unverified revision and a rollback target exists.
    pub(super) fn is_on_trial(&self) -> bool {
        self.fallback.trial.unproved().is_some()
    }

    /// Returns the revision that the program applied successfully.
    pub(super) fn taken_over_for_good(&self) -> Option<&RevisionId> {
        self.fallback.trial.taken_over().map(Given::id)
    }

    /// Returns the unverified revision, if a rollback target exists.
    pub fn on_trial(&self) -> Option<OnTrial> {
        let trial = &self.fallback.trial;
        // An exit during shutdown does not count against the revision.
        let is_to_stop = self.life.is_stopping() || matches!(self.end, End::Held { .. });
        let unproved = || trial.unproved().filter(|_| !is_to_stop);
        Some(OnTrial {
            suspect: trial.refused().or_else(unproved)?,
            pod: self.view.pod.as_ref()?.uid.clone(),
        })
    }

    /// Returns whether the unverified revision is only being reloaded and has not caused a failure.
    pub fn is_only_told(&self) -> bool {
        self.fallback.trial.is_only_told()
    }

    /// Reports the latest revision to the tracker, unless a start is waiting for rollback files.
    pub(super) fn note_candidate(&mut self) {
        if let (Some(candidate), false) = (&self.revisions.candidate, self.fallback.holds_start) {
            self.fallback.trial.sees(&candidate.id);
        }
    }

    /// Clears the rollback so that the failed revision is retried.
    pub(super) fn forgive(&mut self) {
        if !self.fallback.holds_start {
            self.fallback.trial.forgive();
        }
    }

    /// Marks the last revision sent to the lifecycle as applied once no action is pending.
    pub(super) fn note_what_is_taken_over(&mut self, clocks: Clocks) {
        let status = self.life.status();
        if let Some(given) = &self.given
            && status.phase == Phase::Running
            && self.life.has_taken_over()
        {
            given.moved_to(&mut self.revisions.taken_over, clocks.life.wall);
            let current = self.in_force.service();
            self.fallback.applied = current.map(|current| Arc::clone(&current.world));
            let known = self.fallback.trial.taken_over();
            if known.is_none_or(|known| *known.id() != given.id)
                && let Some(given) = self.on_disk()
            {
                self.fallback.trial.has(&given);
            }
        }
        if self.fallback.trial.passes(clocks.life.mono, status.health) {
            self.settle.changed(clocks.life.mono);
        }
    }

    /// Returns the inputs of the files on disk.
    fn on_disk(&self) -> Option<Given> {
        let inputs = &self.in_force.service()?.world.inputs;
        let known = self.revisions.in_force.as_ref();
        known
            .filter(|known| known.id == inputs.revision)
            .map(|known| Given {
                known: known.clone(),
                inputs: Arc::clone(inputs),
            })
    }

    /// Updates the tracker after a lifecycle step. Returns the exit notice if the program failed and will restart.
    pub(super) fn follow_the_program(
        &mut self,
        event: &Event,
        commands: &[Command],
        clocks: Clocks,
    ) -> Option<Notice> {
        let now = clocks.life.mono;
        match event {
            Event::Started { job: Hook::Run, .. } => self.fallback.trial.is_there(now),
            Event::Ended {
                job: Hook::Reconfigure,
                ..
            } => self.fallback.trial.has_told(now),
            _ => {}
        }
        let mut failure = None;
        for command in commands {
            match command {
                Command::Restore => {
                    if let Some(given) = self.on_disk() {
                        self.fallback.trial.starts(given, now);
                    }
                }
                Command::Start {
                    job: Hook::Reconfigure,
                    ..
                } => {
                    let until = now + self.in_force.settings().reconfigure_timeout;
                    if let Some(given) = &self.revisions.in_force {
                        self.fallback.trial.tells(&given.id, until);
                    }
                }
                Command::Decided(Decided {
                    cause:
                        Cause::Ended {
                            job: Hook::Init | Hook::Run,
                            notice,
                        },
                    asked: decision::Asked::Restart,
                    ..
                }) => failure = Some(Notice::clone(notice)),
                Command::Tell(Notice::ReconfigureFailed { .. }) => self.roll_back_reload(clocks),
                _ => {}
            }
        }
        failure
    }

    /// Returns to the applied revision if the failed reload of an edit also holds back cluster state.
    fn roll_back_reload(&mut self, clocks: Clocks) {
        let (Some(current), Some(applied), Some(latest), Some(error)) = (
            self.in_force.service(),
            &self.fallback.applied,
            &self.revisions.candidate,
            self.life.status().reconfigure_failure,
        ) else {
            return;
        };
        let failed = &current.world.inputs.revision;
        // A newer edit can be the fix, unless it is rejected.
        let has_newer_edit = latest.id != *failed && self.in_force.rejections().is_empty();
        if has_newer_edit || current.world.has_same_cluster_state(applied) {
            return;
        }
        let Some(target) = self
            .fallback
            .trial
            .roll_back_reload(failed, clocks.life.mono)
        else {
            return;
        };
        let line = format!(
            "cannot reload revision {failed}, using revision {target} to apply the cluster state: {error}"
        );
        let line = excerpt::line(&printable::line(&line));
        self.say(Line::warn(line.clone()));
        self.fallback.why = line;
        self.settle.changed(clocks.life.mono);
    }

    /// Decides whether to roll back before restarting a failed program.
    pub(super) fn after_a_failure(&mut self, notice: &Notice, clocks: Clocks) {
        let Some(given) = self.revisions.in_force.clone() else {
            return;
        };
        let asked = if self.life.is_to_reconfigure() {
            Asked::Reconfigure
        } else {
            Asked::Run
        };
        let budget = if self.life.is_last_chance(clocks.life) {
            Budget::LastChance
        } else {
            Budget::More
        };
        let trial = &mut self.fallback.trial;
        let was_back = trial.back().is_some();
        let goes_back = trial.ends(&given.id, asked, budget, clocks.life.mono);
        if was_back && trial.back().is_none() {
            self.settle.changed(clocks.life.mono);
        }
        if let Some(taken_over) = trial.taken_over() {
            self.revisions.taken_over = Some(taken_over.known.clone());
        }
        let Some(back) = trial.back().filter(|_| goes_back) else {
            return;
        };
        let (failed, before) = (&given.id, back.to.id());
        let line = match back.again {
            Again::WhenUp => format!(
                "revision {failed} was not applied when the program exited ({notice}): restarting with revision \
                 {before}, and applying the latest revision once the program is up"
            ),
            Again::Never => format!(
                "revision {failed} failed: {notice}; rolling back to revision {before} until a newer revision arrives"
            ),
        };
        let line = excerpt::line(&printable::line(&line));
        self.story.gave_up(&line, clocks.life);
        self.say(Line::warn(line.clone()));
        self.fallback.why = line;
        self.fallback.holds_start = true;
        self.life.await_files();
        self.render(clocks);
    }

    /// Resumes a start that waited for rollback files. If the rollback failed, the start uses the files on disk.
    pub(super) fn files_came(&mut self, clocks: Clocks) {
        self.fallback.holds_start = false;
        self.life.files_came();
        self.note_candidate();
        if self.fallback.instead().is_none() {
            // A newer revision arrived in the meantime.
            self.settle.changed(clocks.life.mono);
        }
        self.feed(Event::Tick, clocks);
    }
}
