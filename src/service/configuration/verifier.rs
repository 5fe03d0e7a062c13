//! Reports the program's exits, reloads and health with the files on disk.
//!
//! A [`Report`] contains only facts. `kubesup_rollout::Member` decides whether an error counts against a revision.

use std::time::Duration;

use kubesup_lifecycle::status::Condition;
use kubesup_lifecycle::{Lifecycle, ReloadError};

use super::warning::NewWarning;
use crate::error::RevisionError;

/// The number of program exits within the stability window after which the program is failing.
///
/// A single exit can have another cause, such as an external SIGKILL.
const MAX_EXITS: u32 = 2;

/// The number of failed reloads after which the program has refused a change.
///
/// A single failure can have another cause, such as a program that is busy. A missing confirmation counts
/// immediately, because the program has had the whole timeout.
const MAX_RELOAD_FAILURES: u32 = 2;

/// The time after a reload without a result before a health check counts for the member's attempt.
///
/// The program responds with its previous configuration until it handles the signal or notices the files. Most
/// programs have then reloaded or exited.
pub(crate) const UNCONFIRMED_RELOAD_DELAY: Duration = Duration::from_secs(2);

/// How long a restarted program can take to become healthy with an unverified revision, unless `rollout-timeout`
/// applies.
///
/// A database can need minutes to replay its log.
pub(crate) const STARTUP_TIMEOUT: Duration = Duration::from_secs(300);

/// The state of the program with the accepted revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ProgramState {
    /// The result is not known yet.
    #[default]
    Undecided,
    /// The program has loaded the revision and is healthy.
    Healthy,
    /// The program keeps exiting, or is unhealthy.
    Failing,
}

/// The result of the member's current attempt so far.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Report {
    /// The program has not passed a health check with the attempt's ConfigMaps.
    Pending,
    /// The program has passed a health check that began after it loaded them.
    Healthy,
    /// The program has passed the stability window with them.
    Verified,
    /// The attempt has this problem at the moment.
    Error(RevisionError),
}

/// The furthest point that the member's current attempt has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ProgramMilestone {
    Begun,
    Written,
    Healthy,
    Verified,
}

/// The facts that a verification depends on.
#[derive(Debug, Clone, Copy)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub(crate) struct VerifierInput<'a> {
    pub(crate) program: &'a Lifecycle,
    pub(crate) condition: Condition,
    /// Whether the running program has loaded the accepted revision.
    pub(crate) has_loaded: bool,
    /// Whether a rollback can follow a failure of the attempt.
    pub(crate) may_return: bool,
    /// Whether a planned restart is waiting for other members, which suspends the timeout of a change that is not loaded.
    pub(crate) awaits_restart: bool,
    /// Whether the program passes its own checks, and the kubelet's verdict cannot be read. This suspends the timeout.
    pub(crate) awaits_kubelet: bool,
    /// How long the program must stay healthy, given `slowest_check`.
    pub(crate) window: Duration,
    /// The longest time that the last health check, or another one in the window, took to pass.
    pub(crate) slowest_check: Duration,
    /// Whether the last health check passed, but too late for a probe with the same request.
    pub(crate) is_slow: bool,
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

/// A stability window that has begun.
#[derive(Debug, Clone, Copy)]
struct Window {
    start: Duration,
    end: Duration,
    slowest_check: Duration,
}

impl Window {
    /// Returns the window from `start`, with the length that its health checks require.
    fn since(start: Duration, input: VerifierInput<'_>) -> Window {
        Window {
            start,
            end: start + input.window,
            slowest_check: input.slowest_check,
        }
    }
}

/// The time limit for becoming healthy.
#[derive(Debug, Clone, Copy)]
enum Deadline {
    At(Duration),
    /// The previous program is stopping, which can take the whole grace period. This much time remains afterward.
    Paused(Duration),
}

impl Deadline {
    fn advance(self, is_paused: bool, now: Duration) -> Deadline {
        match self {
            Deadline::At(at) if is_paused && now < at => Deadline::Paused(at.saturating_sub(now)),
            Deadline::Paused(remaining) if !is_paused => Deadline::At(now + remaining),
            unchanged => unchanged,
        }
    }

    fn at(self) -> Option<Duration> {
        match self {
            Deadline::At(at) => Some(at),
            Deadline::Paused(_) => None,
        }
    }
}

/// Follows the program from one change of the accepted revision to the next.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub(crate) struct Verifier {
    state: ProgramState,
    is_verified: bool,
    /// Whether a reload or a start has begun since the change.
    has_begun_loading: bool,
    loaded: Option<Loaded>,
    /// Whether the attempt needs a health check, because the program has just loaded it.
    wants_check: bool,
    /// The number of consecutive failed reloads that began after the change, and the last error.
    reload_failures: Option<(u32, ReloadError)>,
    window: Option<Window>,
    /// See [`VerifierInput::is_slow`].
    is_slow: bool,
    /// Whether the window has ended, but a health check that was due during the window has no result yet.
    awaits_check: bool,
    /// When the program must be healthy.
    deadline: Option<Deadline>,
    /// Why the program is unhealthy or overdue at the moment.
    health_error: Option<RevisionError>,
    warning: NewWarning,
    exits: u32,
    /// The last exit with the attempt's ConfigMaps, until the program passes the stability window.
    last_exit: Option<RevisionError>,
    /// The number of the member's current attempt, and its milestone.
    attempt: Option<(u64, ProgramMilestone)>,
}

impl Verifier {
    /// Begins a new stability window, because another revision is on disk.
    pub(crate) fn begin(&mut self) {
        *self = Verifier {
            // A change to another part neither excuses the attempt nor gives it more time.
            deadline: self.deadline.filter(|_| self.awaits_health()),
            last_exit: self.last_exit.take(),
            warning: self.warning,
            attempt: self.attempt,
            ..Verifier::default()
        };
    }

    /// Records the member's current attempt, and whether its ConfigMaps are on disk. Each attempt has its own timeout
    /// and its own stability window, even if the files are unchanged.
    pub(crate) fn follow(&mut self, attempt: Option<u64>, is_written: bool) {
        if self.attempt.map(|(number, _)| number) != attempt {
            self.attempt = attempt.map(|number| (number, ProgramMilestone::Begun));
            self.deadline = None;
            self.health_error = None;
            self.warning = self.warning.next_attempt();
        }
        if is_written && self.milestone() == Some(ProgramMilestone::Begun) {
            *self = Verifier {
                state: self.state,
                has_begun_loading: self.has_begun_loading && self.loaded.is_none(),
                deadline: self.deadline,
                exits: self.exits,
                warning: self.warning,
                attempt: self.attempt,
                ..Verifier::default()
            };
            self.reach(ProgramMilestone::Written);
        }
    }

    fn milestone(&self) -> Option<ProgramMilestone> {
        self.attempt.map(|(_, milestone)| milestone)
    }

    fn reach(&mut self, reached: ProgramMilestone) {
        if let Some((_, milestone)) = &mut self.attempt {
            *milestone = reached.max(*milestone);
        }
    }

    /// Returns whether the attempt has yet to pass a health check.
    pub(crate) fn awaits_health(&self) -> bool {
        self.milestone()
            .is_some_and(|it| it < ProgramMilestone::Healthy)
    }

    pub(crate) fn state(&self) -> ProgramState {
        self.state
    }

    pub(crate) fn is_verified(&self) -> bool {
        self.is_verified
    }

    /// Returns the longest time that a health check in the current window took to pass, or zero outside a window.
    pub(crate) fn slowest_check(&self) -> Duration {
        self.window.map_or_default(|it| it.slowest_check)
    }

    /// Returns whether the program has exited during the attempt, and has not passed the stability window since.
    pub(crate) fn has_exited(&self) -> bool {
        self.last_exit.is_some()
    }

    /// Returns whether a reload has failed, and the program has never loaded the change.
    fn cannot_load(&self) -> bool {
        self.reload_failures.is_some() && self.loaded.is_none()
    }

    /// Records an unexpected exit. The window begins again when the program is healthy.
    pub(crate) fn exited(&mut self, error: RevisionError) {
        self.window = None;
        self.exits = self.exits.saturating_add(1);
        // The process may be older than the attempt. A restart after failed health checks is a matter of health.
        let has_change = self.has_begun_loading || self.loaded.is_some() || !self.awaits_health();
        if error.concerns_health() {
            // The restart resets the number of failures, so later failures alone would never reach the threshold.
            if let Some(loaded) = &mut self.loaded {
                loaded.earlier_failures = 0;
            }
        } else if has_change {
            self.last_exit = Some(error);
        }
    }

    /// Records that a reload or a start has begun.
    pub(crate) fn begin_loading(&mut self) {
        self.has_begun_loading = true;
    }

    /// Forgets the reloads of the previous files, unless they may yet fail the attempt.
    pub(crate) fn forget_reloads(&mut self) {
        if !self.awaits_health() {
            (self.has_begun_loading, self.reload_failures) = (false, None);
        }
    }

    /// Records a failed reload.
    pub(crate) fn reload_failed(&mut self, error: &ReloadError) {
        if !self.has_begun_loading {
            return;
        }
        let earlier = self.reload_failures.take().map_or(0, |(count, _)| count);
        self.reload_failures = Some((earlier.saturating_add(1), error.clone()));
    }

    /// Records that a restart replaces the reload, whose failures then say nothing about the result.
    pub(crate) fn restart_due(&mut self) {
        self.reload_failures = None;
    }

    /// Advances the verification.
    pub(crate) fn step(&mut self, input: VerifierInput<'_>, now: Duration) {
        let is_harmed = self.has_begun_loading && input.program.is_harmed_by_reload();
        let is_unhealthy = self.observe_health(input, now) || is_harmed;
        let is_healthy = input.condition == Condition::Healthy && self.loaded.is_some();
        // The last result can precede the change, which is not enough to let the next member follow.
        let has_passed = is_healthy
            && self.loaded.is_some_and(|loaded| {
                let is_checked =
                    loaded.at <= now && input.program.has_passed_check_since(loaded.at);
                is_checked || !self.awaits_health()
            });
        let is_written = self.milestone() != Some(ProgramMilestone::Begun);
        // A result that precedes the change says nothing about it.
        if is_written && (has_passed || input.program.condition() == Condition::Starting) {
            self.warning.observe(
                input.program,
                input.may_return,
                input.window,
                input.timeout,
                now,
            );
        }
        let warns = self.warning.deadline.is_some();
        // The process has loaded the attempt, even if a later change is waiting for a restart.
        if has_passed && is_written && (input.has_loaded || input.awaits_restart) && !warns {
            self.reach(ProgramMilestone::Healthy);
        }
        let is_starting = input.condition == Condition::Starting;
        // Later restarts, such as those of a leader that keeps stepping down, must not extend the timeout.
        let is_loaded = is_written && self.loaded.is_some();
        let is_suspended = input.awaits_kubelet || (input.awaits_restart && !is_loaded);
        let is_timed = (is_starting || self.awaits_health()) && !is_suspended;
        let deadline = self.deadline.unwrap_or(Deadline::At(now + input.timeout));
        self.deadline =
            is_timed.then(|| deadline.advance(input.program.is_stopping_for_restart(), now));
        let is_overdue = self
            .deadline
            .and_then(Deadline::at)
            .is_some_and(|at| at <= now);
        let has_warned_too_long = self
            .warning
            .deadline
            .is_some_and(|at| at <= now || is_overdue);
        self.health_error = if (is_unhealthy && is_written) || has_warned_too_long {
            Some(RevisionError::unhealthy(input.program))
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
        self.is_slow = input.is_slow;
        self.window = self.window.map(|it| Window::since(it.start, input));
        // One process must pass the whole window, because a restart also resets a slow failure, such as a memory leak.
        if is_down || warns || input.program.condition() == Condition::Starting {
            self.window = None;
        }
        let is_awaited = is_written && self.awaits_health();
        if !is_healthy || warns || is_awaited || (self.is_verified && self.exits == 0) {
            return;
        }
        let end = self.window.get_or_insert(Window::since(now, input)).end;
        // The last result can precede the change, and a change that makes the check hang must not pass.
        self.awaits_check = end <= now && input.program.check_due().is_some_and(|due| due < end);
        if now < end || self.awaits_check {
            return;
        }
        (self.is_verified, self.exits) = (true, 0);
        (self.window, self.last_exit) = (None, None);
        if is_written {
            self.reach(ProgramMilestone::Verified);
        }
    }

    /// Records whether the program has loaded the change. Returns whether the program has become unhealthy since.
    fn observe_health(&mut self, input: VerifierInput<'_>, now: Duration) -> bool {
        let failures = match input.condition {
            Condition::Failing(failures) => failures,
            Condition::Starting | Condition::Healthy => 0,
        };
        if input.has_loaded {
            self.reload_failures = None;
            if self.loaded.is_none() {
                self.wants_check = self.milestone() == Some(ProgramMilestone::Written);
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

    /// Returns the result of the member's current attempt so far.
    pub(crate) fn report(&self) -> Report {
        let milestone = self.milestone().unwrap_or(ProgramMilestone::Begun);
        if milestone > ProgramMilestone::Begun {
            if let Some(error) = &self.last_exit {
                return Report::Error(error.clone());
            }
            if let Some((count, error)) = &self.reload_failures
                && (*count >= MAX_RELOAD_FAILURES || error.is_refusal())
            {
                return Report::Error(RevisionError::Reload(error.clone()));
            }
        }
        if let Some(error) = &self.health_error {
            return Report::Error(error.clone());
        }
        match milestone {
            ProgramMilestone::Begun | ProgramMilestone::Written => Report::Pending,
            _ if self.warning.deadline.is_some() => Report::Pending,
            // The kubelet may be counting failures, so the member keeps its slot.
            ProgramMilestone::Healthy if self.is_slow => Report::Pending,
            ProgramMilestone::Healthy => Report::Healthy,
            ProgramMilestone::Verified => Report::Verified,
        }
    }

    /// Returns when the next step can have a different result without a new observation.
    pub(crate) fn next_deadline(&self, now: Duration) -> Option<Duration> {
        let loaded = self.loaded.map(|it| it.at).filter(|at| now < *at);
        let is_waiting = self.state == ProgramState::Healthy && !self.awaits_check;
        let window_end = self.window.map(|it| it.end).filter(|_| is_waiting);
        let deadline = if self.health_error.is_none() {
            self.deadline.and_then(Deadline::at)
        } else {
            None
        };
        let warning = self.warning.deadline.filter(|at| now < *at);
        [loaded, window_end, deadline, warning]
            .into_iter()
            .flatten()
            .min()
    }
}
