//! Computes the restart backoff with Habitat's decorrelated jitter, and enforces the cooldown and the restart budget.

use std::collections::VecDeque;
use std::time::Duration;

use kubesup_settings::backoff::exponential;
use kubesup_settings::{RestartBudget, Settings};

/// A seeded random number generator, which keeps `step` deterministic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Jitter(fastrand::Rng);

impl Jitter {
    pub(super) fn new(seed: u64) -> Self {
        Jitter(fastrand::Rng::with_seed(seed))
    }

    /// Returns a uniformly distributed value in `[low, high]`, or `low` if `high` is not greater.
    pub(super) fn between(&mut self, low: Duration, high: Duration) -> Duration {
        low + high.saturating_sub(low).mul_f64(self.0.f64())
    }
}

/// The initial backoff for a failed hook. The backoff doubles up to [`MAX_BACKOFF`].
pub(super) const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// The maximum backoff before kubesup retries a failed `reconfigure` or `post-run` hook.
pub(super) const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// The minimum delay between attempts to run a program that could not be executed.
///
/// Without a delay, a missing program would saturate the CPU and fill the log.
pub(super) const SPAWN_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns the backoff for a hook after this many failed attempts.
pub(super) fn hook_backoff(attempts: u32, jitter: &mut Jitter) -> Duration {
    let ceiling = exponential(INITIAL_BACKOFF, attempts, MAX_BACKOFF);
    jitter.between(ceiling / 2, ceiling)
}

/// The recent failures and the restart backoff.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Restarts {
    /// The number of restarts after failures since the last intentional restart.
    pub(super) count: u64,
    previous: Option<Duration>,
    failures: VecDeque<Duration>,
}

impl Restarts {
    /// Resets the backoff after an intentional restart, as in Habitat.
    pub(super) fn intentional(&mut self) {
        self.count = 0;
        self.previous = None;
    }

    /// Records a failure after a run of length `uptime`. Returns the backoff, or `None` if the restart budget is
    /// exhausted.
    pub(super) fn after_failure(
        &mut self,
        now: Duration,
        uptime: Duration,
        settings: &Settings,
        verification: crate::Verification,
        jitter: &mut Jitter,
    ) -> Option<Duration> {
        let cooldown = settings.service_restart_cooldown_period;
        let min = settings.service_min_backoff_period;
        let max = settings.service_max_backoff_period;
        if verification.can_roll_back {
            // A rollback ends these failures, so a growing backoff would only extend the outage.
            self.previous = None;
        }
        let budget = settings
            .restart_budget
            .filter(|_| !verification.can_roll_back);
        self.failed(now, uptime, cooldown, budget)
            .then(|| self.backoff(min, max, jitter))
    }

    /// Records a failure. Returns `false` if the restart budget is exhausted.
    fn failed(
        &mut self,
        now: Duration,
        uptime: Duration,
        cooldown: Duration,
        budget: Option<RestartBudget>,
    ) -> bool {
        if uptime > cooldown {
            self.previous = None;
        }
        let Some(budget) = budget else { return true };
        self.failures.push_back(now);
        self.failures
            .retain(|at| now.saturating_sub(*at) < budget.within);
        self.failures.len() < budget.failures as usize
    }

    /// Returns the next backoff: first `min`, then `min(max, random[min, 3 × previous])`.
    fn backoff(&mut self, min: Duration, max: Duration, jitter: &mut Jitter) -> Duration {
        // Habitat lowers `min` to `max` if `min` is greater.
        let min = min.min(max);
        let backoff = match self.previous {
            None => min,
            Some(previous) => jitter.between(min, previous.saturating_mul(3)).min(max),
        };
        self.previous = Some(backoff);
        self.count += 1;
        backoff
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn backoff_starts_at_min_and_stays_below_max() {
        let mut restarts = Restarts::default();
        let mut jitter = Jitter::new(7);
        assert_eq!(restarts.backoff(SECOND, 30 * SECOND, &mut jitter), SECOND);
        for _ in 0..100 {
            let previous = restarts.previous.expect("a backoff");
            let backoff = restarts.backoff(SECOND, 30 * SECOND, &mut jitter);
            assert!(
                backoff >= SECOND && backoff <= (30 * SECOND).min(3 * previous),
                "{backoff:?}"
            );
        }
        assert_eq!(restarts.count, 101);
    }

    #[test]
    fn zero_backoff_has_no_delay() {
        let mut restarts = Restarts::default();
        for _ in 0..3 {
            assert_eq!(
                restarts.backoff(Duration::ZERO, Duration::ZERO, &mut Jitter::new(1)),
                Duration::ZERO
            );
        }
    }

    #[test]
    fn min_backoff_is_clamped_to_max() {
        let mut restarts = Restarts::default();
        let mut jitter = Jitter::new(1);
        for _ in 0..5 {
            assert_eq!(
                restarts.backoff(30 * SECOND, 5 * SECOND, &mut jitter),
                5 * SECOND
            );
        }
    }

    #[test]
    fn long_run_or_intentional_restart_resets_backoff() {
        let mut jitter = Jitter::new(3);
        let mut restarts = Restarts::default();
        restarts.backoff(SECOND, 30 * SECOND, &mut jitter);
        restarts.failed(SECOND, 400 * SECOND, 300 * SECOND, None);
        assert_eq!(restarts.backoff(SECOND, 30 * SECOND, &mut jitter), SECOND);
        restarts.intentional();
        assert_eq!(
            (
                restarts.count,
                restarts.backoff(SECOND, 30 * SECOND, &mut jitter)
            ),
            (0, SECOND)
        );
    }

    /// The two examples from Habitat's documentation. The backoff stays at the minimum if the service runs longer than
    /// the cooldown before it fails, and grows otherwise.
    #[test]
    fn backoff_grows_only_within_cooldown() {
        let (min, max) = (5 * SECOND, 20 * SECOND);
        let crash = |restarts: &mut Restarts, at: u32, uptime: u32, cooldown: u32, seed| {
            assert!(restarts.failed(at * SECOND, uptime * SECOND, cooldown * SECOND, None));
            restarts.backoff(min, max, &mut Jitter::new(seed))
        };
        let mut seen_longer = false;
        for seed in 1..50 {
            let mut short = Restarts::default();
            assert_eq!(crash(&mut short, 30, 30, 10, seed), min);
            assert_eq!(crash(&mut short, 65, 30, 10, seed), min, "reset at 45 s");

            let mut long = Restarts::default();
            assert_eq!(crash(&mut long, 30, 30, 60, seed), min);
            let second = crash(&mut long, 65, 30, 60, seed);
            assert!((min..=3 * min).contains(&second), "{second:?}");
            seen_longer |= second > 2 * min;
            assert_eq!(crash(&mut long, 150, 70, 60, seed), min, "reset at 140 s");
        }
        assert!(seen_longer);
    }

    #[test]
    fn fifth_failure_in_five_minutes_exhausts_budget() {
        let budget = Some(RestartBudget {
            failures: 5,
            within: 300 * SECOND,
        });
        let failed = |at: &[u32]| {
            let mut restarts = Restarts::default();
            at.iter()
                .map(|at| restarts.failed(*at * SECOND, SECOND, SECOND, budget))
                .collect::<Vec<_>>()
        };
        assert_eq!(failed(&[0, 1, 2, 3, 4]), [true, true, true, true, false]);
        assert_eq!(failed(&[0, 100, 200, 300, 400]), [true; 5]);
    }

    #[test]
    fn jitter_stays_in_range_and_varies_by_seed() {
        let mut jitter = Jitter::new(1);
        assert!(
            (0..1000)
                .map(|_| jitter.between(SECOND, 3 * SECOND))
                .all(|time| (SECOND..=3 * SECOND).contains(&time))
        );
        assert_ne!(
            Jitter::new(10).between(SECOND, 9 * SECOND),
            Jitter::new(20).between(SECOND, 9 * SECOND)
        );
    }
}
