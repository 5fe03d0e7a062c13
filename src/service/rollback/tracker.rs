//! Chooses the revision for a restart after a failure.
//!
//! If the program fails twice with an unverified revision, the tracker rolls back to the previously applied revision.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::status::Health;
use kubesup_state::{Inputs, RevisionId};
use serde::{Deserialize, Serialize};

use crate::snapshot::RevisionInfo;

/// The number of program failures with an unverified revision that causes a rollback.
///
/// Rationale: one failure may be an external SIGKILL, and two leave most of the restart budget for the previous
/// revision.
/// At the limit: the program runs with the previously applied revision until a newer revision arrives.
const MAX_FAILURES: u32 = 2;

/// How long the program must run to count as up.
///
/// Rationale: an invalid path, port or directive causes an exit within this time.
const MIN_UPTIME: Duration = Duration::from_secs(1);

/// How long the program must run before its revision becomes the last known good.
///
/// Rationale: even a large program loads its configuration within this time.
/// At the limit: a later exit does not count against the revision.
pub const STABILITY_WINDOW: Duration = Duration::from_secs(30);

/// A revision and its inputs.
#[derive(Debug, Clone)]
pub struct RevisionInputs {
    pub info: RevisionInfo,
    pub inputs: Arc<Inputs>,
}

impl RevisionInputs {
    pub fn id(&self) -> &RevisionId {
        &self.info.id
    }

    fn is(&self, id: &RevisionId) -> bool {
        self.info.id == *id
    }
}

/// The action that was expected of the program when it exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PendingAction {
    /// Reload the revision. The reload failed or did not finish.
    Reconfigure,
    /// Run with the revision after a start or restart.
    Run,
}

/// The state of the restart budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Budget {
    More,
    /// The next failure makes kubesup exit.
    LastChance,
}

/// When to retry the latest revision after a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryPolicy {
    /// Once the program is up with the previous revision.
    WhenUp,
    /// Not until a newer revision arrives.
    Never,
}

/// An active rollback.
#[derive(Debug, Clone)]
pub struct Rollback {
    pub to: RevisionInputs,
    pub retry: RetryPolicy,
    /// How often the program exited soon after starting with the rollback target.
    pub exits: u32,
}

/// The failure counts of an unverified revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevisionFailures {
    /// The revision ID.
    pub revision: RevisionId,
    /// How often the program exited with this revision.
    pub exits: u32,
    /// How often the program exited soon after starting with the rollback target, or `None` if no rollback is active.
    #[serde(default)]
    pub rollback_exits: Option<u32>,
}

/// Tracks the revisions that the program ran with, and their failures.
#[derive(Debug, Default)]
pub struct RollbackTracker {
    /// The latest revision.
    latest: Option<RevisionId>,
    /// The most recently applied revision that has not failed.
    applied: Option<RevisionInputs>,
    /// The last known good revision from a start. Defaults to the previously applied revision.
    last_known_good: Option<RevisionInputs>,
    /// The revision that the program started with.
    started: Option<RevisionInputs>,
    /// When the main process started.
    since: Option<Duration>,
    is_up: bool,
    /// The reloaded revision, and the time until which an exit counts against that revision.
    reloaded: Option<(RevisionId, Duration)>,
    /// The revision that the program failed with, and the number of failures.
    failures: Option<(RevisionId, u32)>,
    rollback: Option<Rollback>,
    /// The earliest time to retry the latest revision after a failed reload.
    retry_at: Duration,
}

impl RollbackTracker {
    /// Restores the applied revision, the last known good revision and the failure counts of a previous container.
    pub fn restore(
        &mut self,
        given: RevisionInputs,
        last_known_good: Option<RevisionInputs>,
        failures: Option<RevisionFailures>,
    ) {
        if let Some(RevisionFailures {
            revision,
            exits: ends,
            rollback_exits: before,
        }) = failures
        {
            // The container's exit counts as one more failure of the revision that was running.
            let (ends, before) = match before {
                None => (ends + 1, 0),
                Some(before) => (ends, before + 1),
            };
            self.latest = Some(revision.clone());
            // If the rollback target also fails, retry the latest revision.
            if before < MAX_FAILURES {
                self.failures = Some((revision, ends));
                self.rollback = Some(Rollback {
                    to: given.clone(),
                    retry: if ends >= MAX_FAILURES {
                        RetryPolicy::Never
                    } else {
                        RetryPolicy::WhenUp
                    },
                    exits: before,
                });
            }
        }
        self.last_known_good = Some(last_known_good.unwrap_or_else(|| given.clone()));
        self.applied = Some(given);
    }

    /// Handles a rejection of the latest revision before the first start. Returns whether the program can start with
    /// the previously applied revision.
    pub fn roll_back_at_startup(&mut self, latest: &RevisionId) -> bool {
        let before = self.applied.as_ref().filter(|info| !info.is(latest));
        let (Some(to), None) = (before, &self.rollback) else {
            return false;
        };
        self.rollback = Some(Rollback {
            to: to.clone(),
            retry: RetryPolicy::WhenUp,
            exits: 0,
        });
        self.latest = Some(latest.clone());
        true
    }

    /// Cancels the rollback if its target was rejected before the first start. Returns whether the rollback was
    /// canceled.
    pub fn cancel_startup_rollback(&mut self, rejected: &RevisionId) -> bool {
        self.rollback
            .take_if(|rollback| rollback.to.is(rejected))
            .is_some()
    }

    /// Returns the revision that the program failed with or has not finished reloading.
    pub fn rejected(&self) -> Option<RevisionFailures> {
        if let Some(rollback) = &self.rollback {
            let latest = self.latest.as_ref()?;
            return Some(RevisionFailures {
                revision: latest.clone(),
                exits: match rollback.retry {
                    RetryPolicy::Never => MAX_FAILURES,
                    RetryPolicy::WhenUp => self.failure_count(latest),
                },
                rollback_exits: Some(rollback.exits),
            });
        }
        let applied = self.applied.as_ref()?;
        let (reloaded, _) = self.reloaded.as_ref()?;
        (!applied.is(reloaded)).then(|| self.failures_of(reloaded))
    }

    /// Returns whether a reload is pending and the program has not failed with that revision.
    pub fn is_reload_pending(&self) -> bool {
        self.rollback.is_none() && self.rejected().is_some_and(|reloaded| reloaded.exits == 0)
    }

    /// Returns the revision that the program started with, if that revision is unverified and a rollback target exists.
    pub fn unverified(&self) -> Option<RevisionFailures> {
        let started = self.started.as_ref()?.id();
        self.last_known_good_before(started)?;
        Some(self.failures_of(started))
    }

    /// Returns the last known good revision, if it differs from the given revision.
    pub fn last_known_good_before(&self, given: &RevisionId) -> Option<&RevisionInputs> {
        self.last_known_good
            .as_ref()
            .filter(|last_known_good| !last_known_good.is(given))
    }

    fn failures_of(&self, revision: &RevisionId) -> RevisionFailures {
        RevisionFailures {
            revision: revision.clone(),
            exits: self.failure_count(revision),
            rollback_exits: None,
        }
    }

    fn failure_count(&self, given: &RevisionId) -> u32 {
        match &self.failures {
            Some((failures, ends)) if failures == given => *ends,
            _ => 0,
        }
    }

    /// Returns the most recently applied revision.
    pub fn applied(&self) -> Option<&RevisionInputs> {
        self.applied.as_ref()
    }

    /// Returns the active rollback.
    pub fn rollback(&self) -> Option<&Rollback> {
        self.rollback.as_ref()
    }

    /// Records the latest revision. A new revision clears the rollback and the failure count.
    pub fn observe_latest(&mut self, latest: &RevisionId) {
        if self.latest.as_ref() != Some(latest) {
            self.latest = Some(latest.clone());
            self.reset();
        }
    }

    /// Clears the rollback and the failure count, so that the failed revision is retried.
    pub fn reset(&mut self) {
        self.rollback = None;
        self.failures = None;
        self.retry_at = Duration::ZERO;
    }

    /// Selects the applied revision for [`STABILITY_WINDOW`], if the reload that just failed was for `failed`.
    /// Returns the selected revision.
    pub fn roll_back_reload(&mut self, failed: &RevisionId, now: Duration) -> Option<&RevisionId> {
        let (reloaded, _) = self.reloaded.as_ref()?;
        let applied = self.applied.as_ref()?;
        if reloaded != failed || applied.is(failed) || self.rollback.is_some() {
            return None;
        }
        self.retry_at = now + STABILITY_WINDOW;
        self.rollback = Some(Rollback {
            to: applied.clone(),
            retry: RetryPolicy::WhenUp,
            exits: 0,
        });
        Some(applied.id())
    }

    /// Records that a start with this revision has begun.
    pub fn on_start(&mut self, given: RevisionInputs, now: Duration) {
        if self.since.is_some() {
            // The previous process ran until kubesup stopped it.
            self.record_uptime(now);
            self.mark_up();
        }
        self.started = Some(given);
        self.since = None;
        self.is_up = false;
        self.reloaded = None;
    }

    /// Records that the main process started.
    pub fn on_spawn(&mut self, now: Duration) {
        self.since = Some(now);
    }

    /// Records that a reload of this revision has begun and times out at `until`.
    pub fn on_reload_start(&mut self, given: &RevisionId, until: Duration) {
        if self
            .started
            .as_ref()
            .is_some_and(|started| !started.is(given))
        {
            // The program ran until a newer revision arrived.
            self.mark_up();
        }
        self.reloaded = Some((given.clone(), until + STABILITY_WINDOW));
    }

    /// Records that the reload finished.
    pub fn on_reload_end(&mut self, now: Duration) {
        if let Some((_, until)) = &mut self.reloaded {
            *until = now + STABILITY_WINDOW;
        }
    }

    /// Records that the running program has applied this revision.
    pub fn on_applied(&mut self, given: &RevisionInputs) {
        let by_start = self.started.as_ref();
        let by_start = by_start.is_none_or(|started| started.is(given.id()));
        if !by_start {
            self.mark_up();
        }
        if self.is_up {
            self.mark_applied(given);
        }
    }

    /// Advances the time. Returns whether to retry the latest revision now.
    pub fn tick(&mut self, now: Duration, health: Health) -> bool {
        let Some(since) = self.since else {
            return false;
        };
        self.record_uptime(now);
        let is_healthy = matches!(health, Health::Ok | Health::Warning);
        let is_due = self.is_up && (is_healthy || now >= since + STABILITY_WINDOW);
        let should_retry = is_due && self.waits_for_up() && now >= self.retry_at;
        if should_retry {
            self.rollback = None;
        }
        should_retry
    }

    /// Returns the next timer deadline.
    pub fn next_deadline(&self) -> Option<Duration> {
        let since = self.since?;
        if !self.is_up {
            return Some(since + MIN_UPTIME);
        }
        // Wake up at the end of the stability window so that the cache is updated.
        let is_verifying = self.unverified().is_some()
            || self
                .rollback
                .as_ref()
                .is_some_and(|rollback| rollback.exits > 0);
        let retry_at = self
            .waits_for_up()
            .then(|| self.retry_at.max(since + STABILITY_WINDOW));
        is_verifying
            .then_some(since + STABILITY_WINDOW)
            .or(retry_at)
    }

    /// Records an unexpected exit with this revision. Returns whether the next start rolls back to
    /// [`RollbackTracker::rollback`].
    pub fn ends(
        &mut self,
        given: &RevisionId,
        pending_action: PendingAction,
        budget: Budget,
        now: Duration,
    ) -> bool {
        if self.since.is_some() {
            self.record_uptime(now);
        }
        let is_at_fault = self.is_fault_of(given, now);
        let is_young = self
            .since
            .is_none_or(|since| now < since + STABILITY_WINDOW);
        (self.started, self.since, self.is_up) = (None, None, false);
        if self
            .last_known_good
            .as_ref()
            .is_some_and(|last_known_good| last_known_good.is(given))
        {
            let rollback = self
                .rollback
                .as_mut()
                .filter(|rollback| rollback.to.is(given));
            let ends = rollback.map_or(0, |rollback| {
                rollback.exits += u32::from(is_young);
                rollback.exits
            });
            if ends >= MAX_FAILURES {
                // The rollback target fails too, for example after a password rotation. Retry the latest revision.
                self.reset();
            }
            return false;
        }
        let before = [&self.applied, &self.last_known_good].into_iter().flatten();
        let Some(to) = before.into_iter().find(|other| !other.is(given)).cloned() else {
            return false;
        };
        let ends = self.failure_count(given) + u32::from(is_at_fault);
        self.failures = Some((given.clone(), ends));
        let has_failed = is_at_fault && (ends >= MAX_FAILURES || budget == Budget::LastChance);
        let is_applied = self.applied.as_ref().is_some_and(|info| info.is(given));
        // If the revision was already applied, the reload was for another change, such as a new peer.
        if !has_failed && (pending_action == PendingAction::Run || is_applied) {
            return false;
        }
        let was_abandoned = self
            .rollback
            .as_ref()
            .is_some_and(|rollback| rollback.retry == RetryPolicy::Never);
        let is_latest = self.latest.as_ref() == Some(given);
        let retry = if was_abandoned || (has_failed && is_latest) {
            RetryPolicy::Never
        } else {
            RetryPolicy::WhenUp
        };
        self.applied = Some(to.clone());
        self.rollback = Some(Rollback {
            to,
            retry,
            exits: 0,
        });
        true
    }

    fn waits_for_up(&self) -> bool {
        let rollback = self.rollback.as_ref();
        rollback.is_some_and(|rollback| rollback.retry == RetryPolicy::WhenUp)
    }

    /// Returns whether this revision may have caused the exit.
    fn is_fault_of(&self, given: &RevisionId, now: Duration) -> bool {
        let reloaded = self.reloaded.as_ref();
        reloaded.is_some_and(|(reloaded, until)| reloaded == given && now < *until)
            || self
                .started
                .as_ref()
                .is_some_and(|started| started.is(given))
    }

    fn record_uptime(&mut self, now: Duration) {
        let uptime = now.saturating_sub(self.since.unwrap_or(now));
        if uptime >= MIN_UPTIME {
            self.mark_up();
        }
        if let Some(rollback) = &mut self.rollback
            && uptime >= STABILITY_WINDOW
            && self
                .started
                .as_ref()
                .is_some_and(|started| started.is(rollback.to.id()))
        {
            rollback.exits = 0;
        }
        if uptime >= STABILITY_WINDOW
            && let Some(started) = &self.started
            && !self
                .last_known_good
                .as_ref()
                .is_some_and(|last_known_good| last_known_good.is(started.id()))
        {
            self.last_known_good = Some(started.clone());
            self.failures.take_if(|(failures, _)| started.is(failures));
        }
    }

    fn mark_up(&mut self) {
        if !std::mem::replace(&mut self.is_up, true)
            && let Some(started) = self.started.clone()
        {
            self.mark_applied(&started);
        }
    }

    fn mark_applied(&mut self, given: &RevisionInputs) {
        let info = self.applied.as_ref();
        if info.is_none_or(|info| !info.is(given.id())) {
            let before = self.applied.replace(given.clone());
            // Use the previously applied revision if no last known good revision exists.
            self.last_known_good = self.last_known_good.take().or(before);
        }
    }
}

#[cfg(test)]
mod tests;
