//! Decides whether the program works with the selected revision. No other module judges a failure.
//!
//! The same observations lead to two results. A [`Verdict`] makes `Revisions` keep or roll back a change, so it needs
//! enough evidence against that change. A [`Judgment`] lists the facts about the rollout's current attempt, and the
//! rollout decides whether they count.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::status::Condition;
use kubesup_lifecycle::{Lifecycle, ReloadError};

use crate::cache::{FailureCounts, UnverifiedRevision};
use crate::error::RevisionError;

/// The number of program exits within the stability window that causes a rollback.
///
/// A single exit can have another cause, such as an external SIGKILL.
const MAX_EXITS: u32 = 2;

/// The number of failed reloads that fails an attempt of a rollout.
///
/// A single failure can have another cause, such as a program that is busy. A missing confirmation counts
/// immediately, because the program has had the whole timeout.
const MAX_RELOAD_FAILURES: u32 = 2;

/// The time after a reload without a result before a health check counts for the rollout's attempt.
///
/// The program responds with its previous configuration until it handles the signal or notices the files. Most
/// programs have then reloaded or exited.
pub(super) const UNCONFIRMED_RELOAD_DELAY: Duration = Duration::from_secs(2);

/// How long a restarted program can take to become healthy with an unverified revision, unless `rollout-timeout`
/// applies.
///
/// A database can need minutes to replay its log.
pub(crate) const STARTUP_TIMEOUT: Duration = Duration::from_secs(300);

/// The state of the program with the selected revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ProgramState {
    /// The result is not known yet.
    #[default]
    Undecided,
    /// The program has applied the revision and is healthy.
    Healthy,
    /// The program keeps exiting, or is unhealthy.
    Failing,
}

/// The result of a verification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The program stayed healthy for the stability window.
    Verified,
    /// The change broke the program.
    Failed(Cause),
}

/// The reason why a change failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cause {
    pub(crate) error: RevisionError,
    /// Whether another process killed the program, so that the change may not be at fault.
    pub(crate) is_external: bool,
}

/// The result of the rollout's current attempt so far.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Judgment {
    /// The program has not passed a health check with the attempt's ConfigMaps.
    Applying,
    /// The program has passed a health check that began after it loaded them.
    Healthy,
    /// The program has passed the stability window with them.
    Verified,
    /// The attempt has this problem at the moment.
    Failed(RevisionError),
}

/// The furthest point that the rollout's current attempt has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Milestone {
    Permitted,
    Written,
    Healthy,
    Verified,
}

/// The facts that a verification depends on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VerifierInput<'a> {
    pub(crate) program: &'a Lifecycle,
    pub(crate) condition: Condition,
    /// Why a copy of the container's probes fails.
    pub(crate) probe_error: Option<&'a Arc<str>>,
    /// Whether the running program has loaded the selected revision.
    pub(crate) has_applied: bool,
    /// Whether a planned restart is waiting for other members, which suspends the timeout of a change that is not loaded.
    pub(crate) awaits_restart: bool,
    /// How long the program must stay healthy.
    pub(crate) window: Duration,
    /// How long the program can take to become healthy.
    pub(crate) timeout: Duration,
    /// The number of failed health checks that make the program unhealthy.
    pub(crate) threshold: u32,
}

/// The moment at which the program loaded a change.
#[derive(Debug, Clone, Copy)]
struct Loaded {
    /// An estimate in the future, if the program does not confirm its reloads.
    at: Duration,
    /// The number of failed health checks that preceded the change.
    earlier_failures: u32,
}

/// Follows the program from one change of the selected revision to the next.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub(crate) struct Verifier {
    state: ProgramState,
    is_verified: bool,
    /// Whether the program was failing before the change and has not recovered. Its health then says nothing about
    /// the change.
    was_failing: bool,
    /// Whether a reload or a start has begun since the change.
    is_delivered: bool,
    loaded: Option<Loaded>,
    /// Whether the attempt needs a health check, because the program has just loaded it.
    wants_check: bool,
    /// The number of consecutive failed reloads that began after the change, and the last error.
    reload_failures: Option<(u32, ReloadError)>,
    /// The end of the stability window, once it has begun.
    window_end: Option<Duration>,
    /// Whether the window has ended, but a health check that was due during the window has no result yet.
    awaits_check: bool,
    /// When the program must be healthy.
    deadline: Option<Duration>,
    /// Why the program is unhealthy or overdue at the moment.
    health_error: Option<RevisionError>,
    exits: u32,
    /// The last exit with the attempt's ConfigMaps, until the program passes the stability window.
    last_exit: Option<RevisionError>,
    /// A failure that the next step reports.
    failure: Option<Cause>,
    /// The number of the rollout's current attempt, and its milestone.
    attempt: Option<(u64, Milestone)>,
}

/// Returns the failure counts after the previous container has ended. `was_killed` means that another process killed it.
pub(crate) fn recall(record: &UnverifiedRevision, was_killed: bool) -> FailureCounts {
    let fails_now = !record.is_failed && record.exits >= MAX_EXITS;
    FailureCounts {
        count: record.attempts + u32::from(fails_now && !was_killed),
        is_failed: record.is_failed || fails_now,
    }
}

impl Verifier {
    /// Creates a verifier for a revision that has already caused exits in previous containers.
    pub(crate) fn after_exits(exits: u32) -> Verifier {
        Verifier {
            exits,
            ..Verifier::default()
        }
    }

    /// Begins to verify a new revision. A retry is judged by health even if the program is failing, because the change
    /// has already broken a healthy program.
    pub(crate) fn begin(&mut self, is_retry: bool) {
        *self = Verifier {
            was_failing: (self.state == ProgramState::Failing || self.was_failing) && !is_retry,
            // A change to another part neither excuses the attempt nor gives it more time.
            deadline: self.deadline.filter(|_| self.is_applying()),
            last_exit: self.last_exit.take(),
            attempt: self.attempt,
            ..Verifier::default()
        };
    }

    /// Records the rollout's current attempt, and whether its ConfigMaps are on disk. Each attempt has its own timeout
    /// and its own stability window, even if the files are unchanged.
    pub(crate) fn follow(&mut self, attempt: Option<u64>, is_written: bool) {
        if self.attempt.map(|(number, _)| number) != attempt {
            self.attempt = attempt.map(|number| (number, Milestone::Permitted));
            self.deadline = None;
            self.health_error = None;
        }
        if is_written && self.milestone() == Some(Milestone::Permitted) {
            *self = Verifier {
                state: self.state,
                was_failing: self.was_failing,
                deadline: self.deadline,
                exits: self.exits,
                attempt: self.attempt,
                ..Verifier::default()
            };
            self.reach(Milestone::Written);
        }
    }

    fn milestone(&self) -> Option<Milestone> {
        self.attempt.map(|(_, milestone)| milestone)
    }

    fn reach(&mut self, reached: Milestone) {
        if let Some((_, milestone)) = &mut self.attempt {
            *milestone = reached.max(*milestone);
        }
    }

    /// Returns whether the attempt has yet to pass a health check.
    fn is_applying(&self) -> bool {
        self.milestone().is_some_and(|it| it < Milestone::Healthy)
    }

    pub(crate) fn state(&self) -> ProgramState {
        self.state
    }

    pub(crate) fn is_verified(&self) -> bool {
        self.is_verified
    }

    /// Returns whether the program has exited during the attempt, and has not passed the stability window since.
    pub(crate) fn has_exited(&self) -> bool {
        self.last_exit.is_some()
    }

    /// Returns the number of exits so far, plus the weight of one more exit if `is_running`.
    pub(crate) fn exits(&self, is_running: bool) -> u32 {
        // A program that cannot reload a revision is unlikely to start with it.
        self.exits + u32::from(is_running) * (1 + u32::from(self.cannot_load()))
    }

    /// Returns whether a reload has failed, and the program has never loaded the change.
    fn cannot_load(&self) -> bool {
        self.reload_failures.is_some() && self.loaded.is_none()
    }

    /// Records an unexpected exit. The window begins again when the program is healthy.
    pub(crate) fn exited(&mut self, cause: Cause) {
        self.window_end = None;
        self.exits = self.exits(true);
        // The process may be older than the attempt. A restart after failed health checks is a matter of health.
        let has_change = self.is_delivered || self.loaded.is_some() || !self.is_applying();
        if has_change && !cause.error.concerns_health() {
            self.last_exit = Some(cause.error.clone());
        }
        if self.exits >= MAX_EXITS {
            self.failure = Some(cause);
        }
    }

    /// Records that a reload or a start has begun.
    pub(crate) fn delivering(&mut self) {
        self.is_delivered = true;
    }

    /// Records a failed reload. The change fails if it keeps other updates from reaching the program.
    pub(crate) fn reload_failed(&mut self, error: &ReloadError, blocks_updates: bool) {
        if !self.is_delivered {
            return;
        }
        let earlier = self.reload_failures.take().map_or(0, |(count, _)| count);
        self.reload_failures = Some((earlier.saturating_add(1), error.clone()));
        if self.cannot_load() && blocks_updates {
            self.failure = Some(Cause {
                error: RevisionError::ReloadBlocksUpdates(error.clone()),
                is_external: false,
            });
        }
    }

    /// Advances the verification, and returns its verdict.
    pub(crate) fn step(&mut self, input: VerifierInput<'_>, now: Duration) -> Option<Verdict> {
        let is_unhealthy = self.observe_health(input, now);
        let is_healthy = input.condition == Condition::Healthy && self.loaded.is_some();
        // The last result can precede the change, which is not enough to let the next member follow.
        let has_passed = is_healthy
            && self.loaded.is_some_and(|loaded| {
                let is_checked =
                    loaded.at <= now && input.program.has_passed_check_since(loaded.at);
                is_checked || !self.is_applying()
            });
        let is_written = self.milestone() != Some(Milestone::Permitted);
        if has_passed && is_written && input.has_applied {
            self.reach(Milestone::Healthy);
        }
        let is_starting = input.condition == Condition::Starting;
        // Later restarts, such as those of a leader that keeps stepping down, must not extend the timeout.
        let is_suspended = input.awaits_restart && self.loaded.is_none();
        let is_timed = (is_starting || self.is_applying()) && !is_suspended;
        self.deadline = is_timed.then(|| self.deadline.unwrap_or(now + input.timeout));
        let is_overdue = self.deadline.is_some_and(|at| at <= now);
        self.health_error = if is_unhealthy && is_written {
            let probe = input.probe_error.cloned().map(RevisionError::Probe);
            Some(probe.unwrap_or_else(|| RevisionError::unhealthy(&input.program.status())))
        } else {
            is_overdue.then_some(RevisionError::Timeout(input.timeout))
        };
        let is_down = is_unhealthy || (is_overdue && is_starting);
        self.state = if is_healthy {
            ProgramState::Healthy
        } else if is_down || self.exits >= MAX_EXITS {
            ProgramState::Failing
        } else {
            ProgramState::Undecided
        };
        if is_healthy {
            self.was_failing = false;
        }
        if self.failure.is_none() && is_down && !self.was_failing && !self.is_verified {
            let error = self.health_error.clone();
            self.failure = Some(Cause {
                error: error.unwrap_or_else(|| RevisionError::unhealthy(&input.program.status())),
                is_external: false,
            });
        }
        if let Some(cause) = self.failure.take() {
            self.window_end = None;
            return Some(Verdict::Failed(cause));
        }
        let is_awaited = is_written && self.is_applying();
        if !is_healthy || is_awaited || (self.is_verified && self.exits == 0) {
            return None;
        }
        let end = *self.window_end.get_or_insert(now + input.window);
        // The last result can precede the change, and a change that makes the check hang must not pass.
        self.awaits_check = end <= now && input.program.check_due().is_some_and(|due| due < end);
        if now < end || self.awaits_check {
            return None;
        }
        (self.is_verified, self.exits) = (true, 0);
        (self.window_end, self.last_exit) = (None, None);
        if is_written {
            self.reach(Milestone::Verified);
        }
        Some(Verdict::Verified)
    }

    /// Records whether the program has loaded the change. Returns whether the program has become unhealthy since.
    fn observe_health(&mut self, input: VerifierInput<'_>, now: Duration) -> bool {
        let failures = match input.condition {
            Condition::Failing(failures) => failures,
            Condition::Starting | Condition::Healthy => 0,
        };
        if input.has_applied {
            self.reload_failures = None;
            if self.loaded.is_none() {
                self.wants_check = self.milestone() == Some(Milestone::Written);
                let is_confirmed = !input.program.status().signaled;
                self.loaded = Some(Loaded {
                    at: if is_confirmed {
                        now
                    } else {
                        now + UNCONFIRMED_RELOAD_DELAY
                    },
                    earlier_failures: failures,
                });
            }
        }
        let Some(loaded) = &mut self.loaded else {
            // After a failed reload, the program can still run an earlier edit that was never verified.
            return self.cannot_load() && failures >= input.threshold;
        };
        loaded.earlier_failures = loaded.earlier_failures.min(failures);
        failures - loaded.earlier_failures >= input.threshold
    }

    /// Returns, once, that a health check must begin.
    pub(crate) fn take_check_request(&mut self) -> bool {
        std::mem::take(&mut self.wants_check)
    }

    /// Returns the result of the rollout's current attempt so far.
    pub(crate) fn judgment(&self) -> Judgment {
        let milestone = self.milestone().unwrap_or(Milestone::Permitted);
        if milestone > Milestone::Permitted {
            if let Some(error) = &self.last_exit {
                return Judgment::Failed(error.clone());
            }
            if let Some((count, error)) = &self.reload_failures
                && (*count >= MAX_RELOAD_FAILURES || error.is_unconfirmed())
            {
                return Judgment::Failed(RevisionError::Reload(error.clone()));
            }
        }
        if let Some(error) = &self.health_error {
            return Judgment::Failed(error.clone());
        }
        match milestone {
            Milestone::Permitted | Milestone::Written => Judgment::Applying,
            Milestone::Healthy => Judgment::Healthy,
            Milestone::Verified => Judgment::Verified,
        }
    }

    /// Returns when the next step can have a different result without a new observation.
    pub(crate) fn next_deadline(&self, now: Duration) -> Option<Duration> {
        let loaded = self.loaded.map(|it| it.at).filter(|at| now < *at);
        let is_waiting = self.state == ProgramState::Healthy && !self.awaits_check;
        let window_end = self.window_end.filter(|_| is_waiting);
        let deadline = self.deadline.filter(|_| self.health_error.is_none());
        [loaded, window_end, deadline].into_iter().flatten().min()
    }
}
