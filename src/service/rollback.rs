//! Rolls back to an earlier revision after the program fails.
//!
//! A rollback combines the inputs of the earlier revision with the latest cluster state. The lifecycle decides when the
//! program restarts.

mod tracker;

use std::sync::Arc;

use kubesup_common::Hook;
use kubesup_common::printable;
use kubesup_common::truncate;
use kubesup_lifecycle::decision::{self, Cause, DecisionRecord};
use kubesup_lifecycle::status::Phase;
use kubesup_lifecycle::{Command, Event, Notice};
use kubesup_state::{ClusterState, Inputs, RevisionId};
pub use tracker::RevisionFailures;
use tracker::{Budget, PendingAction, RetryPolicy, RevisionInputs, RollbackTracker};

use super::request::Purpose;
use super::shutdown::ShutdownState;
use super::start_gate::StartGate;
use super::{Clocks, LogRecord, Service, UnverifiedRevision};
use crate::snapshot::RevisionInfo;

/// The rollback state of the service.
#[derive(Debug, Default)]
pub(super) struct RollbackState {
    tracker: RollbackTracker,
    /// The reason for the last rollback.
    reason: String,
    /// Whether the next start waits for the rollback files.
    holds_start: bool,
    /// The observed cluster state, and a cached copy that contains the rollback inputs instead.
    joined: Option<(Arc<ClusterState>, Arc<ClusterState>)>,
    /// The cluster state that the program last loaded.
    applied: Option<Arc<ClusterState>>,
}

impl RollbackState {
    /// Returns the revision that replaces the latest revision during a rollback.
    pub(super) fn target(&self) -> Option<&RevisionInfo> {
        self.tracker.rollback().map(|back| &back.to.info)
    }

    /// Returns the reason for the active rollback.
    pub(super) fn line(&self) -> Option<&String> {
        self.tracker.rollback().map(|_| &self.reason)
    }

    /// Returns the next timer deadline.
    pub(super) fn next_deadline(&self) -> Option<std::time::Duration> {
        self.tracker.next_deadline()
    }

    /// Returns the cluster state to render and the purpose of the render.
    pub(super) fn choose(&mut self, observed: &Arc<ClusterState>) -> (Arc<ClusterState>, Purpose) {
        let Some(back) = self.tracker.rollback() else {
            self.joined = None;
            return (Arc::clone(observed), Purpose::Change);
        };
        let purpose = if self.holds_start {
            Purpose::Rollback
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
        let joined = Arc::new(ClusterState {
            inputs: Arc::clone(inputs),
            ..ClusterState::clone(observed)
        });
        self.joined = Some((Arc::clone(observed), Arc::clone(&joined)));
        (joined, purpose)
    }
}

impl Service {
    /// Restores the rollback state from the cache of a previous start.
    pub(super) fn restore_rollback_state(
        &mut self,
        since: u64,
        inputs: &Arc<Inputs>,
        last_known_good: Option<&Arc<Inputs>>,
        unverified: Option<UnverifiedRevision>,
    ) {
        let given = |inputs: &Arc<Inputs>| RevisionInputs {
            info: RevisionInfo {
                id: inputs.revision.clone(),
                since,
                objects: Arc::default(),
            },
            inputs: Arc::clone(inputs),
        };
        let (applied, last_known_good) = (given(inputs), last_known_good.map(given));
        let is_unverified = |given: &RevisionInputs| {
            unverified
                .as_ref()
                .is_some_and(|unverified| unverified.failures.revision == *given.id())
        };
        // The program reloaded this revision, but then failed to start with it.
        let (given, last_known_good) = match last_known_good {
            Some(last_known_good) if is_unverified(&applied) => (last_known_good, None),
            last_known_good => (applied, last_known_good),
        };
        let failures = unverified.map(|unverified| unverified.failures);
        let failures = failures.filter(|failures| failures.revision != *given.id());
        let failed = failures.as_ref().map(|failures| failures.revision.clone());
        self.rollback
            .tracker
            .restore(given, last_known_good, failures);
        if let (Some(failed), Some(back)) = (failed, self.rollback.tracker.rollback()) {
            let before = back.to.id();
            let then = match back.retry {
                RetryPolicy::WhenUp => "and applying the latest revision once the program is up",
                RetryPolicy::Never => "which stays current until a newer revision arrives",
            };
            self.rollback.reason = format!(
                "revision {failed} was unverified when kubesup last exited: starting the program with revision \
                 {before}, {then}"
            );
        }
    }

    /// Starts the program with the previously applied revision if the latest revision is rejected before the first
    /// start.
    pub(super) fn roll_back_at_startup(
        &mut self,
        rejected: Option<&RevisionInfo>,
        errors: &[String],
        clocks: Clocks,
    ) {
        // With `once`, the program would exit without ever loading the latest revision.
        if self.gate == StartGate::Open || self.current.settings().once {
            return;
        }
        let Some(rejected) = rejected else { return };
        if self.rollback.tracker.cancel_startup_rollback(&rejected.id) {
            // The rollback target was rejected too. The next update or retry uses the latest revision.
            return;
        }
        let latest_id = &rejected.id;
        let latest = self.revisions.latest.as_ref();
        let is_latest = latest.is_some_and(|known| known.id == *latest_id);
        if !is_latest || !self.rollback.tracker.roll_back_at_startup(latest_id) {
            return;
        }
        let before = self.rollback.target().map(|known| known.id.to_string());
        let line = format!(
            "revision {latest_id} was rejected, starting the program with previously applied revision {}: {}",
            before.unwrap_or_default(),
            errors.first().map_or("", String::as_str)
        );
        let line = truncate::line(&printable::line(&line));
        self.log(LogRecord::warn(line.clone()));
        self.rollback.reason = line;
        self.debouncer.changed(clocks.lifecycle.mono);
    }

    /// Returns the last known good inputs, if they differ from the given revision.
    pub(super) fn last_known_good_before(&self, given: &RevisionId) -> Option<&Arc<Inputs>> {
        let last_known_good = self.rollback.tracker.last_known_good_before(given);
        last_known_good.map(|last_known_good| &last_known_good.inputs)
    }

    /// Returns whether the program started with an unverified revision and a rollback target exists.
    pub(super) fn is_unverified(&self) -> bool {
        self.rollback.tracker.unverified().is_some()
    }

    /// Returns the revision that the program applied successfully.
    pub(super) fn applied_revision(&self) -> Option<&RevisionId> {
        self.rollback.tracker.applied().map(RevisionInputs::id)
    }

    /// Returns the unverified revision, if a rollback target exists.
    pub fn unverified(&self) -> Option<UnverifiedRevision> {
        let tracker = &self.rollback.tracker;
        // An exit during shutdown does not count against the revision.
        let is_to_stop = self.lifecycle.is_stopping()
            || matches!(self.shutdown_state, ShutdownState::Held { .. });
        let unproved = || tracker.unverified().filter(|_| !is_to_stop);
        Some(UnverifiedRevision {
            failures: tracker.rejected().or_else(unproved)?,
            pod: self.observed.pod.as_ref()?.uid.clone(),
        })
    }

    /// Returns whether the unverified revision is only being reloaded and has not caused a failure.
    pub fn is_reload_pending(&self) -> bool {
        self.rollback.tracker.is_reload_pending()
    }

    /// Reports the latest revision to the tracker, unless a start is waiting for rollback files.
    pub(super) fn observe_latest(&mut self) {
        if let (Some(latest), false) = (&self.revisions.latest, self.rollback.holds_start) {
            self.rollback.tracker.observe_latest(&latest.id);
        }
    }

    /// Clears the rollback so that the failed revision is retried.
    pub(super) fn clear_rollback(&mut self) {
        if !self.rollback.holds_start {
            self.rollback.tracker.reset();
        }
    }

    /// Marks the last revision sent to the lifecycle as applied once no action is pending.
    pub(super) fn update_applied(&mut self, clocks: Clocks) {
        let status = self.lifecycle.status();
        if let Some(given) = &self.last_sent
            && status.phase == Phase::Running
            && self.lifecycle.has_applied()
        {
            given.advance_to(&mut self.revisions.applied, clocks.lifecycle.wall);
            let current = self.current.service();
            self.rollback.applied = current.map(|current| Arc::clone(&current.cluster_state));
            let known = self.rollback.tracker.applied();
            if known.is_none_or(|known| *known.id() != given.id)
                && let Some(given) = self.on_disk()
            {
                self.rollback.tracker.on_applied(&given);
            }
        }
        if self
            .rollback
            .tracker
            .tick(clocks.lifecycle.mono, status.health)
        {
            self.debouncer.changed(clocks.lifecycle.mono);
        }
    }

    /// Returns the inputs of the files on disk.
    fn on_disk(&self) -> Option<RevisionInputs> {
        let inputs = &self.current.service()?.cluster_state.inputs;
        let known = self.revisions.current.as_ref();
        known
            .filter(|known| known.id == inputs.revision)
            .map(|known| RevisionInputs {
                info: known.clone(),
                inputs: Arc::clone(inputs),
            })
    }

    /// Updates the tracker after a lifecycle step. Returns the exit notice if the program failed and will restart.
    pub(super) fn track_program(
        &mut self,
        event: &Event,
        commands: &[Command],
        clocks: Clocks,
    ) -> Option<Notice> {
        let now = clocks.lifecycle.mono;
        match event {
            Event::Started { job: Hook::Run, .. } => self.rollback.tracker.on_spawn(now),
            Event::Ended {
                job: Hook::Reconfigure,
                ..
            } => self.rollback.tracker.on_reload_end(now),
            _ => {}
        }
        let mut failure = None;
        for command in commands {
            match command {
                Command::Restore => {
                    if let Some(given) = self.on_disk() {
                        self.rollback.tracker.on_start(given, now);
                    }
                }
                Command::Start {
                    job: Hook::Reconfigure,
                    ..
                } => {
                    let until = now + self.current.settings().reconfigure_timeout;
                    if let Some(given) = &self.revisions.current {
                        self.rollback.tracker.on_reload_start(&given.id, until);
                    }
                }
                Command::Decided(DecisionRecord {
                    cause:
                        Cause::Ended {
                            job: Hook::Init | Hook::Run,
                            notice,
                        },
                    action: decision::LifecycleAction::Restart,
                    ..
                }) => failure = Some(Notice::clone(notice)),
                Command::Notify(Notice::ReconfigureFailed { .. }) => self.roll_back_reload(clocks),
                _ => {}
            }
        }
        failure
    }

    /// Returns to the applied revision if the failed reload of an edit also holds back cluster state.
    fn roll_back_reload(&mut self, clocks: Clocks) {
        let (Some(current), Some(applied), Some(latest), Some(error)) = (
            self.current.service(),
            &self.rollback.applied,
            &self.revisions.latest,
            self.lifecycle.reconfigure_error(),
        ) else {
            return;
        };
        let failed = &current.cluster_state.inputs.revision;
        // A newer edit can be the fix, unless it is rejected.
        let has_newer_edit = latest.id != *failed && self.current.rejections().is_empty();
        if has_newer_edit || current.cluster_state.has_same_cluster_state(applied) {
            return;
        }
        let Some(target) = self
            .rollback
            .tracker
            .roll_back_reload(failed, clocks.lifecycle.mono)
        else {
            return;
        };
        let line = format!(
            "rolling back to revision {target} to apply the cluster state, because revision {failed} failed to \
             reload: {error}"
        );
        let line = truncate::line(&printable::line(&line));
        self.log(LogRecord::warn(line.clone()));
        self.rollback.reason = line;
        self.debouncer.changed(clocks.lifecycle.mono);
    }

    /// Decides whether to roll back before restarting a failed program.
    pub(super) fn handle_failure(&mut self, notice: &Notice, clocks: Clocks) {
        let Some(given) = self.revisions.current.clone() else {
            return;
        };
        let pending_action = if self.lifecycle.needs_reconfigure() {
            PendingAction::Reconfigure
        } else {
            PendingAction::Run
        };
        let budget = if self.lifecycle.is_last_chance(clocks.lifecycle) {
            Budget::LastChance
        } else {
            Budget::More
        };
        let tracker = &mut self.rollback.tracker;
        let was_rolled_back = tracker.rollback().is_some();
        let rolls_back = tracker.ends(&given.id, pending_action, budget, clocks.lifecycle.mono);
        if was_rolled_back && tracker.rollback().is_none() {
            self.debouncer.changed(clocks.lifecycle.mono);
        }
        if let Some(applied) = tracker.applied() {
            self.revisions.applied = Some(applied.info.clone());
        }
        let Some(back) = tracker.rollback().filter(|_| rolls_back) else {
            return;
        };
        let (failed, before) = (&given.id, back.to.id());
        let line = match back.retry {
            RetryPolicy::WhenUp => format!(
                "the program exited before applying revision {failed}: {notice}; restarting with revision {before}, \
                 then applying the latest revision"
            ),
            RetryPolicy::Never => format!(
                "revision {failed} failed: {notice}; rolling back to revision {before} until a newer revision arrives"
            ),
        };
        let line = truncate::line(&printable::line(&line));
        self.recorder.record_rollback(&line, clocks.lifecycle);
        self.log(LogRecord::warn(line.clone()));
        self.rollback.reason = line;
        self.rollback.holds_start = true;
        self.lifecycle.await_files();
        self.render(clocks);
    }

    /// Resumes a start that waited for rollback files. If the rollback failed, the start uses the files on disk.
    pub(super) fn rollback_files_ready(&mut self, clocks: Clocks) {
        self.rollback.holds_start = false;
        self.lifecycle.files_ready();
        self.observe_latest();
        if self.rollback.target().is_none() {
            // A newer revision arrived in the meantime.
            self.debouncer.changed(clocks.lifecycle.mono);
        }
        self.feed(Event::Tick, clocks);
    }
}
