//! Schedules health checks and interprets their results.
//!
//! No other module interprets a result. Readiness, the election and the verifier share this definition of a failure,
//! and differ only in how long they tolerate one. The faster checks of a stability window count only for the verifier.

mod reload_checks;

use std::time::Duration;

use kubesup_election::ProgramHealth;

use self::reload_checks::ReloadChecks;
use super::CheckKind;
use super::restart::Jitter;
use super::status::{Condition, Health, Starting};

/// The maximum interval between regular health checks after a warning, or while the program is starting.
///
/// Habitat uses the same value.
const NOT_OK_INTERVAL: Duration = Duration::from_secs(30);
/// The delay before the first extra check of a program that is not healthy yet. The delay doubles after each extra
/// check.
///
/// A program that starts listening just after its first check would otherwise become ready 30 s later.
const FIRST_EXTRA_CHECK: Duration = Duration::from_secs(1);
/// The maximum interval after a failed health check.
///
/// A broken program must leave the Service within seconds, and return as quickly when it recovers.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum interval between health checks during the stability window.
///
/// With the default threshold, kubesup detects a bad change within 6 seconds.
const VERIFICATION_INTERVAL: Duration = Duration::from_secs(2);
/// How long health checks must keep failing before `on-health-failure` restarts the program.
///
/// A default liveness probe takes up to three periods of 10 seconds. kubesup repeats a failed check sooner.
const RESTART_AFTER: Duration = Duration::from_secs(30);

/// The health check state for one run of the main process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct HealthChecks {
    /// When the next check is due, or `None` if a check is running or checks are disabled.
    pub(super) next: Option<Duration>,
    /// When the last check that passed began.
    pub(super) passed_since: Option<Duration>,
    /// How long the last check took to pass, or [`Duration::MAX`] if it failed.
    pub(super) time_to_pass: Duration,
    /// When the next regular check is due. An earlier check is an extra check, which can succeed but never counts as a
    /// failure.
    due: Duration,
    /// Whether the program has been healthy since it started or last changed, which ends the extra checks.
    was_healthy: bool,
    /// Whether the last check passed. `None` until a check has passed once.
    is_passing: Option<bool>,
    extra_checks: u32,
    splayed: bool,
    /// Whether the running check may have started before a change.
    outdated: bool,
    /// The number of consecutive failures, which a verification counts.
    failures: u32,
    paced: PacedFailures,
    /// When the first of the consecutive failures that count toward a restart occurred.
    failing_since: Option<Duration>,
    pub(super) after_reload: ReloadChecks,
}

/// The consecutive failures that would have occurred without the faster checks of a stability window.
///
/// Only these count for readiness, leadership and `on-health-failure`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct PacedFailures {
    count: u32,
    /// When the next check would begin outside a window.
    next: Option<Duration>,
}

impl PacedFailures {
    /// Counts a failed check, unless it began early.
    fn record(&mut self, began: Duration, now: Duration, interval: Duration) {
        let due = self.next.unwrap_or(began);
        if due <= began {
            self.count = self.count.saturating_add(1);
            self.next = Some(due + now.saturating_sub(began) + interval.min(RETRY_INTERVAL));
        }
    }
}

/// The settings that determine the effect of a failed check.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tolerance {
    pub(super) kind: CheckKind,
    pub(super) threshold: u32,
    pub(super) interval: Duration,
}

/// The outcome of a check.
#[derive(Debug, Clone, Copy)]
pub(super) struct Checked {
    pub(super) result: Health,
    /// Whether a change is being verified.
    pub(super) is_verifying: bool,
}

impl HealthChecks {
    /// Schedules the first check.
    pub(super) fn begin(first: Duration) -> Self {
        HealthChecks {
            next: Some(first),
            due: first,
            ..HealthChecks::default()
        }
    }

    /// Records the result of a check that ran from `began` until `now`, and returns the health to report. `shown` is
    /// the previously reported health.
    pub(super) fn record(
        &mut self,
        began: Duration,
        now: Duration,
        result: Health,
        shown: Health,
        tolerance: Tolerance,
    ) -> Health {
        if result.is_passing() {
            self.time_to_pass = now.saturating_sub(began);
            (self.failures, self.is_passing) = (0, Some(true));
            (self.paced, self.failing_since) = (PacedFailures::default(), None);
            return result;
        }
        self.time_to_pass = Duration::MAX;
        self.is_passing = self.is_passing.map(|_| false);
        self.failing_since.get_or_insert(now);
        if now >= self.due {
            self.failures = self.failures.saturating_add(1);
            self.paced.record(began, now, tolerance.interval);
        }
        match (tolerance.kind, shown) {
            (CheckKind::Hook, _) => result,
            _ if self.paced.count >= tolerance.threshold => Health::Critical,
            (CheckKind::Setting, Health::Ok | Health::Warning) => Health::Warning,
            // The program has not been healthy yet.
            (CheckKind::Setting, shown) => shown,
        }
    }

    /// Schedules a check after a change: immediately, or after the running check.
    pub(super) fn changed(&mut self, now: Duration, is_running: bool) {
        if is_running {
            self.outdated = true;
        } else {
            self.schedule_now(now);
        }
    }

    fn schedule_now(&mut self, now: Duration) {
        self.next = Some(now);
        self.due = self.due.min(now);
        self.was_healthy = false;
        self.extra_checks = 0;
    }

    pub(super) fn condition(&self) -> Condition {
        match self.is_passing {
            None => Condition::Starting,
            Some(true) => Condition::Healthy,
            Some(false) => Condition::Failing(self.failures),
        }
    }

    /// Returns the progress toward the first passed check, or `None` after that check.
    pub(super) fn starting(&self, threshold: u32) -> Option<Starting> {
        match self.condition() {
            Condition::Starting if self.paced.count < threshold => Some(Starting::BelowThreshold),
            Condition::Starting => Some(Starting::AtThreshold),
            Condition::Healthy | Condition::Failing(_) => None,
        }
    }

    /// Makes the time until a restart begin again with the next failure.
    pub(super) fn postpone_restart(&mut self) {
        self.failing_since = None;
    }

    /// Returns whether a program that has passed a check has since failed often and long enough for a restart.
    pub(super) fn needs_restart(&self, now: Duration, threshold: u32) -> bool {
        let deadline = self.failing_since.map(|since| since + RESTART_AFTER);
        matches!(self.condition(), Condition::Failing(_))
            && self.paced.count >= threshold
            && deadline.is_some_and(|at| at <= now)
    }

    /// Returns the health for the election. A single failure never ends leadership, whatever the threshold is.
    pub(super) fn for_election(&self, threshold: u32) -> ProgramHealth {
        match self.condition() {
            Condition::Healthy => ProgramHealth::Passing,
            Condition::Starting if self.failures == 0 => ProgramHealth::Unchecked,
            condition => ProgramHealth::Failing {
                is_starting: condition == Condition::Starting,
                is_at_threshold: self.paced.count >= threshold.max(2),
            },
        }
    }

    /// Brings the next check forward for the stability window, unless the program is still starting.
    pub(super) fn hasten(&mut self, now: Duration) {
        if self.is_passing.is_some() {
            self.due = self.due.min(now + VERIFICATION_INTERVAL);
            self.next = self.next.map(|next| next.min(self.due));
        }
    }

    /// Returns when the first regular check without a result is or was due.
    pub(super) fn due(&self) -> Duration {
        self.due
    }

    /// Returns the number of consecutive failures.
    pub(super) fn failures(&self) -> u32 {
        self.failures
    }

    /// Schedules the next check after the configured interval.
    ///
    /// The interval after the first OK result is randomized to spread the group's checks. Extra checks run until the
    /// program is healthy.
    pub(super) fn schedule(
        &mut self,
        now: Duration,
        checked: Checked,
        interval: Duration,
        jitter: &mut Jitter,
    ) {
        if std::mem::take(&mut self.outdated) {
            self.schedule_now(now);
            return;
        }
        self.was_healthy |= checked.result.is_passing();
        let limit = if checked.is_verifying {
            VERIFICATION_INTERVAL
        } else if !checked.result.is_passing() {
            RETRY_INTERVAL
        } else {
            Duration::MAX
        };
        if now >= self.due || checked.result.is_passing() {
            self.due = now
                + match self.is_passing {
                    Some(_) if limit < Duration::MAX => interval.min(limit),
                    // A starting program gets only extra checks, so that it does not reach the threshold sooner.
                    _ => self.next_interval(checked.result, interval, jitter),
                };
        }
        self.next = if self.was_healthy {
            Some(self.due)
        } else {
            let extra_delay = FIRST_EXTRA_CHECK.saturating_mul(1 << self.extra_checks.min(16));
            self.extra_checks += 1;
            Some(self.due.min(now + extra_delay.min(limit)))
        };
        self.schedule_quick_check(now);
    }

    /// Begins the quick checks that follow the canary's reload.
    pub(super) fn check_reload(&mut self, now: Duration) {
        self.after_reload.begin(now);
        self.schedule_quick_check(now);
    }

    fn schedule_quick_check(&mut self, now: Duration) {
        if let Some(quick) = self.after_reload.next(now) {
            self.next = self.next.map(|next| next.min(quick));
        }
    }

    /// Delays the next check until at least this time.
    pub(super) fn not_before(&mut self, at: Duration) {
        self.next = self.next.map(|next| next.max(at));
    }

    fn next_interval(
        &mut self,
        result: Health,
        interval: Duration,
        jitter: &mut Jitter,
    ) -> Duration {
        if result != Health::Ok {
            interval.min(NOT_OK_INTERVAL)
        } else if self.splayed {
            interval
        } else {
            self.splayed = true;
            jitter.between(Duration::ZERO, interval)
        }
    }
}

/// Maps the exit status of a check to a health. `None` is a timeout.
///
/// The hook has Habitat's statuses. The setting passes or fails, like a probe.
pub(super) fn meaning(kind: CheckKind, code: Option<i32>) -> Health {
    match (kind, code) {
        (_, Some(0)) => Health::Ok,
        (CheckKind::Hook, Some(1)) => Health::Warning,
        (CheckKind::Hook, Some(2)) | (CheckKind::Setting, _) => Health::Critical,
        (CheckKind::Hook, _) => Health::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_match_habitat() {
        let meanings = [0, 1, 2, 3, 4, 127, 137].map(|code| meaning(CheckKind::Hook, Some(code)));
        assert_eq!(
            meanings,
            [
                Health::Ok,
                Health::Warning,
                Health::Critical,
                Health::Unknown,
                Health::Unknown,
                Health::Unknown,
                Health::Unknown
            ]
        );
    }

    fn tolerance(kind: CheckKind, threshold: u32) -> Tolerance {
        Tolerance {
            kind,
            threshold,
            interval: Duration::from_secs(10),
        }
    }

    /// Returns the reported health after each result.
    fn shown(kind: CheckKind, threshold: u32, results: &[Health]) -> Vec<Health> {
        let mut checks = HealthChecks::default();
        let mut shown = Health::Unknown;
        let mut all = Vec::new();
        for (index, result) in (0..).zip(results) {
            let now = RETRY_INTERVAL * index;
            shown = checks.record(now, now, *result, shown, tolerance(kind, threshold));
            all.push(shown);
        }
        all
    }

    #[test]
    fn setting_check_is_critical_at_threshold() {
        use Health::{Critical, Ok, Unknown, Warning};
        assert_eq!(
            shown(
                CheckKind::Setting,
                3,
                &[Critical, Ok, Critical, Critical, Unknown, Ok, Critical]
            ),
            [Unknown, Ok, Warning, Warning, Critical, Ok, Warning]
        );
        assert_eq!(
            shown(CheckKind::Setting, 2, &[Critical, Critical, Critical]),
            [Unknown, Critical, Critical]
        );
        assert_eq!(shown(CheckKind::Setting, 1, &[Critical]), [Critical]);
    }

    #[test]
    fn hook_result_is_reported_immediately() {
        use Health::{Critical, Ok, Unknown, Warning};
        let results = [Critical, Ok, Unknown, Warning];
        assert_eq!(shown(CheckKind::Hook, 3, &results), results);
    }

    fn quick(result: Health) -> Checked {
        Checked {
            result,
            is_verifying: false,
        }
    }

    #[test]
    fn first_ok_is_splayed_and_failures_recheck_sooner() {
        let interval = Duration::from_secs(60);
        let mut jitter = Jitter::new(5);
        let mut checks = HealthChecks::begin(Duration::ZERO);
        let mut after = |now, result, interval| {
            checks.record(now, now, result, result, tolerance(CheckKind::Hook, 1));
            checks.schedule(now, quick(result), interval, &mut jitter);
            checks.next.expect("next check").saturating_sub(now)
        };
        assert!(after(Duration::ZERO, Health::Ok, interval) < interval);
        assert_eq!(after(interval, Health::Ok, interval), interval);
        assert_eq!(
            after(2 * interval, Health::Critical, interval),
            RETRY_INTERVAL
        );
        assert_eq!(
            after(3 * interval, Health::Unknown, interval),
            RETRY_INTERVAL
        );
        let short = Duration::from_secs(10);
        let next = after(4 * interval, Health::Warning, short);
        assert_eq!(next, short, "a shorter interval is kept");
    }

    /// Returns the times of the checks in seconds, if every check has this outcome.
    fn times(checks: &mut HealthChecks, checked: Checked, interval: u64, many: usize) -> Vec<u64> {
        let mut jitter = Jitter::new(5);
        let mut made = Vec::new();
        for _ in 0..many {
            let now = checks.next.expect("next check");
            made.push(now.as_secs());
            checks.schedule(now, checked, Duration::from_secs(interval), &mut jitter);
        }
        made
    }

    #[test]
    fn extra_checks_run_until_healthy() {
        let begin = || HealthChecks::begin(Duration::from_secs(2));
        let critical = quick(Health::Critical);
        let of = |checked, interval, many| times(&mut begin(), checked, interval, many);
        assert_eq!(of(critical, 30, 10), [2, 3, 5, 9, 14, 19, 24, 29, 32, 37]);
        assert_eq!(of(critical, 2, 5), [2, 3, 4, 6, 8]);
        assert_eq!(of(quick(Health::Warning), 30, 3), [2, 32, 62]);
    }

    #[test]
    fn change_resumes_extra_checks_until_healthy() {
        let critical = quick(Health::Critical);
        let mut checks = HealthChecks::begin(Duration::ZERO);
        assert_eq!(times(&mut checks, quick(Health::Warning), 30, 2), [0, 30]);
        assert_eq!(times(&mut checks, critical, 30, 2), [60, 90]);
        checks.changed(Duration::from_secs(100), false);
        assert_eq!(times(&mut checks, critical, 30, 3), [100, 101, 103]);
        checks.changed(Duration::from_secs(104), true);
        assert_eq!(times(&mut checks, critical, 30, 4), [107, 107, 108, 110]);
        assert_eq!(
            times(&mut checks, quick(Health::Warning), 30, 2),
            [114, 144]
        );
    }

    #[test]
    fn failed_extra_check_does_not_count() {
        use Health::{Critical, Ok, Unknown};
        let seconds = Duration::from_secs;
        let mut checks = HealthChecks::begin(Duration::ZERO);
        let mut jitter = Jitter::new(5);
        let mut check = |now: u64, result| {
            let now = seconds(now);
            let shown = checks.record(now, now, result, Unknown, tolerance(CheckKind::Setting, 2));
            checks.schedule(now, quick(result), seconds(30), &mut jitter);
            (shown, checks.failures())
        };
        assert_eq!(check(0, Critical), (Unknown, 1));
        assert_eq!(check(1, Critical), (Unknown, 1), "extra check");
        assert_eq!(check(29, Critical), (Unknown, 1), "extra check");
        assert_eq!(check(30, Critical), (Critical, 2));
        assert_eq!(check(31, Ok), (Ok, 0));
    }

    /// Habitat panics on a zero interval.
    #[test]
    fn splay_covers_interval_and_allows_zero() {
        let interval = Duration::from_secs(60);
        let splay = |seed, interval| {
            let mut checks = HealthChecks::begin(Duration::ZERO);
            let jitter = &mut Jitter::new(seed);
            checks.schedule(Duration::ZERO, quick(Health::Ok), interval, jitter);
            checks.next.expect("next check")
        };
        let (early, late): (Vec<_>, Vec<_>) = (0..100)
            .map(|seed| splay(seed, interval))
            .partition(|next| *next < interval / 2);
        assert!(early.len() > 20 && late.len() > 20, "{early:?} {late:?}");
        assert_eq!(splay(1, Duration::ZERO), Duration::ZERO);
    }
}
