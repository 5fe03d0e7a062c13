//! Schedules the `suitability` hook and interprets its result.
//!
//! The hook runs periodically from the first render, regardless of the program's state, and again when an election
//! begins. A member is not a candidate until the hook has exited once, so a new group elects the member with
//! the most recent data.

use std::time::Duration;

use kubesup_election::Suitability;
use kubesup_settings::private;

use super::restart::SPAWN_RETRY_DELAY;

/// The interval and timeout of the hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cadence {
    /// The interval between the start times of two runs.
    pub interval: Duration,
    /// The time after which the hook is killed.
    pub timeout: Duration,
}

/// An action to perform on the hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HookAction {
    /// Start the hook.
    Start,
    /// Send SIGKILL to the hook's process group.
    Kill,
}

/// A change in the hook's result, to be logged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The value changed.
    Value(u64),
    /// The hook began to fail with this error. The suitability is 0.
    Failing(SuitabilityError),
    /// The hook returned a value after a failure.
    Recovered(u64),
}

/// The reason why the `suitability` hook reported no value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SuitabilityError {
    /// kubesup killed the hook after its timeout.
    #[error("timed out and was killed")]
    TimedOut,
    /// The hook exited with this status.
    #[error("exited with status {0}")]
    Exited(i32),
    /// The last line of the output, which begins with this text, is not a number.
    #[error("invalid last line of output {}: expected a number from 0 to 2^64-1", private::mark(&format!("{:?}", .0)))]
    InvalidOutput(String),
}

/// The state of the `suitability` hook.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SuitabilityHook {
    present: bool,
    stopped: bool,
    is_electing: bool,
    running: Option<Running>,
    next: Duration,
    last_result: LastResult,
}

/// The last result of the hook.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
enum LastResult {
    /// The hook has not exited yet, and no render has lacked the hook. The member is not a candidate.
    #[default]
    Pending,
    Value(u64),
    /// The hook failed, which counts as 0.
    Failed(SuitabilityError),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Running {
    kill_at: Duration,
    killed: bool,
}

impl SuitabilityHook {
    /// Records whether the last render includes the hook.
    pub fn delivered(&mut self, present: bool) {
        self.present = present;
        if !present {
            self.last_result = LastResult::Value(0);
        }
    }

    /// Records whether an election is in progress. Its start makes the hook due, because the last value can precede the
    /// previous leader's last writes.
    pub fn set_electing(&mut self, is_electing: bool) {
        if is_electing && !self.is_electing {
            self.next = Duration::ZERO;
        }
        self.is_electing = is_electing;
    }

    /// Stops the hook for good, because the member is no longer a candidate.
    pub fn end(&mut self) -> Option<HookAction> {
        self.stopped = true;
        self.kill()
    }

    /// Returns the action that is due.
    pub fn step(&mut self, now: Duration, cadence: Cadence) -> Option<HookAction> {
        if let Some(running) = self.running {
            return (running.kill_at <= now).then(|| self.kill()).flatten();
        }
        if !self.present || self.stopped || self.next > now {
            return None;
        }
        // Enforce a minimum interval, because a hook that cannot be executed fails immediately.
        self.next = now + cadence.interval.max(SPAWN_RETRY_DELAY);
        self.running = Some(Running {
            kill_at: now + cadence.timeout,
            killed: false,
        });
        Some(HookAction::Start)
    }

    fn kill(&mut self) -> Option<HookAction> {
        let running = self.running.as_mut().filter(|running| !running.killed)?;
        running.killed = true;
        Some(HookAction::Kill)
    }

    /// Returns when [`step`](Self::step) is next due.
    pub fn next_deadline(&self) -> Option<Duration> {
        match self.running {
            Some(running) => (!running.killed).then_some(running.kill_at),
            None => (self.present && !self.stopped).then_some(self.next),
        }
    }

    /// Records the hook's exit and returns any change in the result.
    pub fn ended(&mut self, code: i32, stdout: &str) -> Option<Finding> {
        let killed = self.running.take().is_some_and(|running| running.killed);
        if !self.present || self.stopped {
            return None;
        }
        let read = reading(code, killed, stdout);
        let last_result = read
            .clone()
            .map_or_else(LastResult::Failed, LastResult::Value);
        match (read, std::mem::replace(&mut self.last_result, last_result)) {
            (Err(_), LastResult::Failed(_)) => None,
            (Err(error), _) => Some(Finding::Failing(error)),
            (Ok(value), LastResult::Failed(_)) => Some(Finding::Recovered(value)),
            (Ok(value), before) => (before != self.last_result).then_some(Finding::Value(value)),
        }
    }

    /// Returns why the last run of the hook reported no value.
    pub fn error(&self) -> Option<&SuitabilityError> {
        match &self.last_result {
            LastResult::Failed(error) => Some(error),
            LastResult::Pending | LastResult::Value(_) => None,
        }
    }

    /// Returns the value for the election, or `None` until the hook has exited once.
    pub fn suitability(&self) -> Option<Suitability> {
        match self.last_result {
            LastResult::Pending => None,
            _ if !self.present => Some(Suitability::NoHook),
            LastResult::Value(value) => Some(Suitability::Value(value)),
            LastResult::Failed(_) => Some(Suitability::Value(0)),
        }
    }
}

fn reading(code: i32, killed: bool, stdout: &str) -> Result<u64, SuitabilityError> {
    if killed {
        return Err(SuitabilityError::TimedOut);
    }
    if code != 0 {
        return Err(SuitabilityError::Exited(code));
    }
    parse(stdout).ok_or_else(|| {
        let last = stdout.lines().last().unwrap_or_default();
        SuitabilityError::InvalidOutput(last.chars().take(100).collect())
    })
}

/// Parses the last line of output as a number.
pub fn parse(stdout: &str) -> Option<u64> {
    stdout.lines().last()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CADENCE: Cadence = Cadence {
        interval: Duration::from_secs(10),
        timeout: Duration::from_secs(5),
    };

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn hook() -> SuitabilityHook {
        let mut hook = SuitabilityHook::default();
        hook.delivered(true);
        hook
    }

    fn value(hook: &SuitabilityHook) -> u64 {
        match hook.suitability() {
            Some(Suitability::Value(value)) => value,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn parses_last_line_as_number() {
        let vectors = [
            ("", None),
            ("test\nanother\ninvalid", None),
            ("3", Some(3)),
            ("test\nanother\n124", Some(124)),
            ("7\n\t 12 \r\n", Some(12)),
            ("12\n\n", None),
            ("-1", None),
            ("1.5", None),
            ("18446744073709551615", Some(u64::MAX)),
            ("18446744073709551616", None),
        ];
        for (stdout, expected) in vectors {
            assert_eq!(parse(stdout), expected, "{stdout:?}");
        }
    }

    #[test]
    fn hook_runs_immediately_then_periodically_without_overlap() {
        let mut hook = hook();
        assert_eq!(hook.next_deadline(), Some(at(0)));
        assert_eq!(hook.step(at(1), CADENCE), Some(HookAction::Start));
        assert_eq!(hook.step(at(2), CADENCE), None);
        assert_eq!(hook.next_deadline(), Some(at(6)), "the timeout");
        hook.ended(0, "3\n");
        assert_eq!(hook.next_deadline(), Some(at(11)));
        assert_eq!(hook.step(at(10), CADENCE), None);
        assert_eq!(hook.step(at(11), CADENCE), Some(HookAction::Start));
        assert_eq!(hook.step(at(16), CADENCE), Some(HookAction::Kill));
        assert_eq!(
            hook.step(at(30), CADENCE),
            None,
            "the previous run has not exited"
        );
        assert_eq!(hook.next_deadline(), None);
    }

    #[test]
    fn failure_counts_as_zero_and_is_reported_once() {
        let mut hook = hook();
        let run = |hook: &mut SuitabilityHook, now, code, stdout| {
            assert_eq!(hook.step(at(now), CADENCE), Some(HookAction::Start));
            hook.ended(code, stdout)
        };
        assert_eq!(run(&mut hook, 0, 0, "5\n"), Some(Finding::Value(5)));
        assert_eq!(value(&hook), 5);
        assert_eq!(run(&mut hook, 10, 0, "5\n"), None, "unchanged");
        for (index, (code, stdout)) in [(1, "5\n"), (137, "5\n"), (0, "five"), (127, "")]
            .into_iter()
            .enumerate()
        {
            let now = 20 + 10 * u64::try_from(index).expect("few");
            let finding = run(&mut hook, now, code, stdout);
            assert_eq!(
                matches!(finding, Some(Finding::Failing(_))),
                index == 0,
                "{finding:?}"
            );
            assert_eq!(value(&hook), 0);
        }
        assert_eq!(run(&mut hook, 60, 0, "7"), Some(Finding::Recovered(7)));

        hook.step(at(70), CADENCE);
        assert_eq!(hook.step(at(75), CADENCE), Some(HookAction::Kill));
        let finding = hook.ended(137, "9\n");
        assert_eq!(finding, Some(Finding::Failing(SuitabilityError::TimedOut)));
        assert_eq!(value(&hook), 0);
    }

    #[test]
    fn suitability_is_unknown_until_first_exit() {
        let mut hook = hook();
        assert_eq!(hook.suitability(), None);
        hook.step(at(0), CADENCE);
        assert_eq!(hook.suitability(), None);
        hook.ended(1, "");
        assert_eq!(hook.suitability(), Some(Suitability::Value(0)));

        let mut none = SuitabilityHook::default();
        assert_eq!(none.suitability(), None, "no render yet");
        none.delivered(false);
        assert_eq!(none.suitability(), Some(Suitability::NoHook));
        assert_eq!(none.next_deadline(), None);
        none.delivered(true);
        assert_eq!(
            none.suitability(),
            Some(Suitability::Value(0)),
            "adding the hook does not end leadership"
        );
    }

    #[test]
    fn end_kills_hook_and_stops_schedule() {
        let mut hook = hook();
        hook.step(at(0), CADENCE);
        assert_eq!(hook.end(), Some(HookAction::Kill));
        assert_eq!(hook.end(), None);
        assert_eq!(hook.ended(137, ""), None);
        assert_eq!(hook.step(at(20), CADENCE), None);
        assert_eq!(hook.next_deadline(), None);
    }
}
