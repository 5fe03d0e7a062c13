//! Decides whether the program works with the selected revision.

use std::time::Duration;

use kubesup_lifecycle::ReloadError;
use kubesup_lifecycle::status::Condition;
use kubesup_settings::Settings;

use crate::error::RevisionError;

/// The number of program exits within the stability window that causes a rollback.
///
/// A single exit can have another cause, such as an external SIGKILL.
pub(crate) const MAX_EXITS: u32 = 2;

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

/// The facts that a verification depends on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VerifierInput {
    pub(crate) condition: Condition,
    /// When the first health check without a result is or was due.
    pub(crate) check_due: Option<Duration>,
    /// Whether the running program has loaded the selected revision.
    pub(crate) has_applied: bool,
    /// How long the program must stay healthy.
    pub(crate) window: Duration,
    /// How long the program can take to become healthy.
    pub(crate) timeout: Duration,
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
    /// The number of failed health checks that preceded the change, or `None` until the change is applied.
    earlier_failures: Option<u32>,
    /// Whether a reload has begun since the change.
    has_reloaded: bool,
    /// Whether a reload of the change has failed.
    has_reload_failed: bool,
    /// The end of the stability window, once it has begun.
    window_end: Option<Duration>,
    /// Whether the window has ended, but a health check that was due during the window has no result yet.
    awaits_check: bool,
    /// When a starting program must be healthy.
    startup_deadline: Option<Duration>,
    exits: u32,
    /// A failure that the next step reports.
    failure: Option<Cause>,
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
            ..Verifier::default()
        };
    }

    pub(crate) fn state(&self) -> ProgramState {
        self.state
    }

    pub(crate) fn is_verified(&self) -> bool {
        self.is_verified
    }

    /// Returns whether the program is failing, and was not failing before the change.
    pub(crate) fn has_failed(&self) -> bool {
        self.state == ProgramState::Failing && !self.was_failing
    }

    /// Returns the number of exits so far, plus the weight of one more exit if `is_running`.
    pub(crate) fn exits(&self, is_running: bool) -> u32 {
        // A program that cannot reload a revision is unlikely to start with it.
        self.exits + u32::from(is_running) * (1 + u32::from(self.has_reload_failed))
    }

    /// Records an unexpected exit. The window begins again when the program is healthy.
    pub(crate) fn exited(&mut self, cause: Cause) {
        self.window_end = None;
        self.exits = self.exits(true);
        if self.exits >= MAX_EXITS {
            self.failure = Some(cause);
        }
    }

    /// Records that a reload has begun.
    pub(crate) fn reloading(&mut self) {
        self.has_reloaded = true;
    }

    /// Records a failed reload. The change fails if it keeps other updates from reaching the program.
    pub(crate) fn reload_failed(&mut self, error: &ReloadError, blocks_updates: bool) {
        self.has_reload_failed = self.has_reloaded && self.earlier_failures.is_none();
        if self.has_reload_failed && blocks_updates {
            self.failure = Some(Cause {
                error: RevisionError::ReloadBlocksUpdates(error.clone()),
                is_external: false,
            });
        }
    }

    /// Advances the verification, and returns its result once. `health` describes the last health check.
    pub(crate) fn step(
        &mut self,
        observed: VerifierInput,
        health: impl FnOnce() -> RevisionError,
        settings: &Settings,
        now: Duration,
    ) -> Option<Verdict> {
        let failures = match observed.condition {
            Condition::Failing(failures) => failures,
            Condition::Starting | Condition::Healthy => 0,
        };
        if observed.has_applied || self.earlier_failures.is_some() {
            self.earlier_failures = Some(self.earlier_failures.unwrap_or(failures).min(failures));
            self.has_reload_failed = false;
        }
        let is_starting = observed.condition == Condition::Starting;
        self.startup_deadline =
            is_starting.then(|| self.startup_deadline.unwrap_or(now + observed.timeout));
        let is_healthy =
            observed.condition == Condition::Healthy && self.earlier_failures.is_some();
        let is_unhealthy = match self.earlier_failures {
            Some(earlier) => failures - earlier >= settings.health_check_threshold,
            // After a failed reload, the program can still run an earlier edit that was never verified.
            None => self.has_reload_failed && failures >= settings.health_check_threshold,
        };
        let is_overdue = self.startup_deadline.is_some_and(|at| at <= now);
        self.state = if is_healthy {
            ProgramState::Healthy
        } else if is_unhealthy || is_overdue || self.exits >= MAX_EXITS {
            ProgramState::Failing
        } else {
            ProgramState::Undecided
        };
        self.was_failing &= !is_healthy;
        let failure = self.failure.take().or_else(|| {
            let error = match (is_unhealthy, is_overdue) {
                _ if self.was_failing || self.is_verified => return None,
                (true, _) => health(),
                (_, true) => RevisionError::Timeout(observed.timeout),
                _ => return None,
            };
            Some(Cause {
                error,
                is_external: false,
            })
        });
        if let Some(cause) = failure {
            self.window_end = None;
            return Some(Verdict::Failed(cause));
        }
        if !is_healthy || (self.is_verified && self.exits == 0) {
            return None;
        }
        let end = *self.window_end.get_or_insert(now + observed.window);
        // The last result can precede the change, and a change that makes the check hang must not pass.
        self.awaits_check = end <= now && observed.check_due.is_some_and(|due| due < end);
        if now < end || self.awaits_check {
            return None;
        }
        (self.is_verified, self.exits, self.window_end) = (true, 0, None);
        Some(Verdict::Verified)
    }

    /// Returns when the next step can have a different result without a new observation.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        match self.state {
            ProgramState::Healthy => self.window_end.filter(|_| !self.awaits_check),
            ProgramState::Undecided => self.startup_deadline,
            ProgramState::Failing => None,
        }
    }
}
