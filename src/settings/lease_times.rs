//! Defines and validates the timing of a leader's Lease.

use std::time::Duration;

/// The timing of Lease renewal and expiry. All members of a group should use the same values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LeaseTimes {
    /// The time without an observed renewal after which the Lease expires. The default of 15 s matches the control
    /// plane's Leases.
    pub lease_duration: Duration,
    /// How long leadership lasts after the last successful renewal was sent.
    pub renew_deadline: Duration,
    /// The interval between renewals.
    pub renew_period: Duration,
    /// The interval between retries of a failed write, and the timeout for each attempt.
    pub retry_period: Duration,
    /// The time allowed for a demotion before the main process group is killed.
    pub demotion_timeout: Duration,
}

impl Default for LeaseTimes {
    fn default() -> LeaseTimes {
        LeaseTimes::new(Duration::from_secs(15), Duration::from_secs(3))
            .expect("the defaults are valid")
    }
}

/// The maximum value of the `lease-duration` setting.
const MAX_LEASE_DURATION: Duration = Duration::from_secs(300);

/// The allowance for process pauses, kill latency and clock drift within one lease duration.
const SAFETY_MARGIN: Duration = Duration::from_secs(2);

/// The shortest renew deadline. It gives each renewal request 200 ms.
const MIN_RENEW_DEADLINE: Duration = Duration::from_secs(1);

/// The longest interval between renewals, so that an outage can use most of a long lease duration.
const MAX_RENEW_PERIOD: Duration = Duration::from_secs(5);

/// The reason why a lease duration is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LeaseDurationError {
    /// The duration is less than this minimum.
    #[error(
        "must be at least {0:?} to prevent two simultaneous leaders; increase lease-duration, or reduce demotion-timeout"
    )]
    TooShort(Duration),
    /// The duration exceeds the maximum.
    #[error("must be at most {MAX_LEASE_DURATION:?}")]
    TooLong,
}

impl LeaseTimes {
    /// Derives the other periods from the settings `lease-duration` and `demotion-timeout`.
    ///
    /// An isolated leader stops within the renew deadline plus the demotion timeout after sending its last renewal. No
    /// candidate observes that renewal earlier, so the Lease expires at least the safety margin later.
    pub fn new(
        lease_duration: Duration,
        demotion_timeout: Duration,
    ) -> Result<LeaseTimes, LeaseDurationError> {
        let reserved = demotion_timeout + SAFETY_MARGIN;
        let renew_deadline = lease_duration.saturating_sub(reserved);
        if renew_deadline < MIN_RENEW_DEADLINE {
            return Err(LeaseDurationError::TooShort(reserved + MIN_RENEW_DEADLINE));
        }
        if lease_duration > MAX_LEASE_DURATION {
            return Err(LeaseDurationError::TooLong);
        }
        Ok(LeaseTimes {
            lease_duration,
            renew_deadline,
            renew_period: MAX_RENEW_PERIOD.min(renew_deadline / 2),
            retry_period: renew_deadline / 5,
            demotion_timeout,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    #[test]
    fn periods_follow_lease_duration() {
        let periods =
            |times: LeaseTimes| [times.renew_deadline, times.renew_period, times.retry_period];
        assert_eq!(periods(LeaseTimes::default()), [10 * S, 5 * S, 2 * S]);
        assert_eq!(
            LeaseTimes::new(60 * S, 3 * S).map(periods),
            Ok([55 * S, 5 * S, 11 * S])
        );
    }

    #[test]
    fn leader_survives_lost_request_and_stops_before_expiry() {
        for lease in 4..=300 {
            for demotion in 1..=lease - 3 {
                let times = LeaseTimes::new(lease * S, demotion * S).expect("valid times");
                assert!(times.renew_deadline + times.demotion_timeout + S < times.lease_duration);
                assert!(times.renew_period + 2 * times.retry_period <= times.renew_deadline);
            }
        }
    }

    #[test]
    fn rejects_duration_outside_limits() {
        assert_eq!(
            LeaseTimes::new(15 * S, 20 * S),
            Err(LeaseDurationError::TooShort(23 * S))
        );
        assert_eq!(
            LeaseTimes::new(301 * S, S),
            Err(LeaseDurationError::TooLong)
        );
    }
}
