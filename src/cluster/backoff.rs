//! Computes exponential backoff delays. The caller sleeps and supplies the randomness.
//!
//! kube's backoff is not used because it ignores `Retry-After` and resets at the start of each list.

use std::ops::RangeInclusive;
use std::time::Duration;

use kubesup_settings::backoff::exponential;

/// Maximum `Retry-After` delay that kubesup honors in an API server response.
///
/// A proxy's maintenance page must not stop a Pod's watches for an hour.
/// At the limit, kubesup retries, even if the server requested a longer delay.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);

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
    /// `random` (0 to 1) adds up to ±80% jitter, because all Pods tend to fail together. `retry_after` is the minimum
    /// delay that the server requested.
    pub(super) fn next(&mut self, random: f64, retry_after: Option<Duration>) -> Duration {
        let delay = exponential(*self.bounds.start(), self.failures, *self.bounds.end());
        self.failures = self.failures.saturating_add(1);
        let retry_after = retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
        let jittered_minimum = retry_after + delay.mul_f64(random);
        delay.mul_f64(0.2 + 1.6 * random).max(jittered_minimum)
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
            .map(|_| backoff.next(0.5, None).as_secs_f32())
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
    fn jitter_is_80_percent_and_respects_retry_after() {
        let delays = |retry_after: Option<Duration>| {
            [0.0, 1.0].map(|random| backoff().next(random, retry_after).as_millis())
        };
        assert_eq!(delays(None), [200, 1800]);
        assert_eq!(delays(Some(Duration::from_secs(3))), [3000, 4000]);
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

    #[test]
    fn retry_after_is_capped_at_60s() {
        let retry_after = |seconds| {
            backoff()
                .next(0.0, Some(Duration::from_secs(seconds)))
                .as_millis()
        };
        assert_eq!(
            [retry_after(0), retry_after(7), retry_after(3600)],
            [200, 7000, 60_000]
        );
    }
}
