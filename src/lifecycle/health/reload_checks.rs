//! Detects within a second that the canary's reload makes the program respond with HTTP errors.
//!
//! Only an error status counts. A program can refuse connections or pause during a good reload, and the exit status of
//! a command does not distinguish that from harm.

use std::time::Duration;

/// How long the quick checks last.
///
/// A reload command can succeed before the program uses the files. Most programs have switched within this time.
/// At the limit, the checks of the stability window take over.
const PERIOD: Duration = Duration::from_secs(2);

/// The interval between the quick checks.
///
/// With the default threshold, this leaves more than half a second for the rollback.
const INTERVAL: Duration = Duration::from_millis(150);

/// The quick health checks after a reload. They are extra checks, so they never make the Pod unready.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ReloadChecks {
    state: State,
    /// The number of consecutive checks that received an error status.
    error_responses: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum State {
    #[default]
    Idle,
    /// A reload has begun, and the last check before it received no error status.
    Prepared,
    Running {
        until: Duration,
    },
    /// The error responses have reached the threshold, and every later check has received one too.
    Harmed,
}

impl ReloadChecks {
    /// Records that a reload begins, and forgets the result of the previous one.
    pub(crate) fn prepare(&mut self) {
        self.state = match self.error_responses {
            0 => State::Prepared,
            _ => State::Idle,
        };
    }

    /// Begins or extends the checks, unless the errors have preceded the reload.
    pub(super) fn begin(&mut self, now: Duration) {
        if matches!(self.state, State::Idle | State::Harmed) {
            return;
        }
        if !self.is_running(now) {
            self.error_responses = 0;
        }
        self.state = State::Running {
            until: now + PERIOD,
        };
    }

    /// Records the result of any health check.
    pub(crate) fn record(&mut self, is_error_response: bool, threshold: u32, now: Duration) {
        if !is_error_response {
            self.error_responses = 0;
            if self.has_found_harm() {
                self.state = State::Idle;
            }
            return;
        }
        self.error_responses = self.error_responses.saturating_add(1);
        if self.is_running(now) && self.error_responses >= threshold {
            self.state = State::Harmed;
        }
    }

    /// Returns when the next quick check is due, if any.
    pub(super) fn next(&self, now: Duration) -> Option<Duration> {
        self.is_running(now).then_some(now + INTERVAL)
    }

    pub(crate) fn has_found_harm(&self) -> bool {
        self.state == State::Harmed
    }

    fn is_running(&self, now: Duration) -> bool {
        matches!(self.state, State::Running { until } if now < until)
    }
}
