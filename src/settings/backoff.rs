//! Computes exponential backoff delays. Callers add their own jitter.

use std::time::Duration;

/// Returns `initial` doubled once for each previous failure, up to `max`.
pub fn exponential(initial: Duration, failures: u32, max: Duration) -> Duration {
    let factor = 2_u32.saturating_pow(failures);
    initial.saturating_mul(factor).min(max)
}
