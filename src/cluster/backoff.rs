//! Computes exponential backoff delays. The caller sleeps and supplies the randomness.
//!
//! kube's backoff is not used because it resets on every event, including the start of each list.

use std::ops::RangeInclusive;
use std::time::Duration;

use kubesup_settings::backoff::exponential;

/// A delay that doubles after each failure, up to a maximum.
#[derive(Debug, Clone)]
pub(super) struct Backoff {
    bounds: RangeInclusive<Duration>,
    failures: u32,
}

impl Backoff {
    /// Creates a backoff. `bounds` holds the initial and maximum delay.
    pub(super) fn new(bounds: RangeInclusive<Duration>) -> Backoff {
        Backoff {
            bounds,
            failures: 0,
        }
    }

    /// Records a failure and returns the next delay.
    ///
    /// `random` (0 to 1) adds up to ±80% jitter, because all Pods tend to fail together.
    pub(super) fn next(&mut self, random: f64) -> Duration {
        let delay = exponential(*self.bounds.start(), self.failures, *self.bounds.end());
        self.failures = self.failures.saturating_add(1);
        delay.mul_f64(0.2 + 1.6 * random)
    }

    /// Resets the delay after a success.
    pub(super) fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backoff() -> Backoff {
        Backoff::new(Duration::from_secs(1)..=Duration::from_secs(30))
    }

    fn seconds(backoff: &mut Backoff, count: usize) -> Vec<f32> {
        (0..count)
            .map(|_| backoff.next(0.5).as_secs_f32())
            .collect()
    }

    #[test]
    fn delay_doubles_to_maximum_and_resets() {
        let mut backoff = backoff();
        assert_eq!(
            seconds(&mut backoff, 7),
            [1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0]
        );
        backoff.reset();
        assert_eq!(seconds(&mut backoff, 2), [1.0, 2.0]);
    }

    #[test]
    fn jitter_is_80_percent() {
        let delays = [0.0, 1.0].map(|random| backoff().next(random).as_millis());
        assert_eq!(delays, [200, 1800]);
    }

    #[test]
    fn long_outage_does_not_overflow() {
        let mut backoff = backoff();
        assert!(
            seconds(&mut backoff, 100_000)
                .iter()
                .skip(5)
                .all(|delay| *delay <= 30.0)
        );
    }
}
