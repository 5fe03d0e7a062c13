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
    /// The total allowance for process pauses, kill latency and clock drift within one lease duration.
    pub safety_margin: Duration,
}

impl Default for LeaseTimes {
    fn default() -> LeaseTimes {
        let seconds = Duration::from_secs;
        LeaseTimes {
            lease_duration: seconds(15),
            renew_deadline: seconds(10),
            renew_period: seconds(5),
            retry_period: seconds(2),
            demotion_timeout: seconds(3),
            safety_margin: seconds(1),
        }
    }
}

/// The action on the program when leadership is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum OnLost {
    /// Render and apply the follower configuration. Kill the program only if the demotion times out.
    #[default]
    Demote,
    /// Kill the program immediately.
    Kill,
}

/// The maximum value of the `lease-duration` setting.
const MAX_LEASE_DURATION: Duration = Duration::from_secs(300);

impl LeaseTimes {
    /// Returns a message for each violated timing constraint.
    ///
    /// An isolated leader stops within the renew deadline plus the demotion timeout after sending its last renewal. No
    /// candidate observes that renewal earlier, so a longer lease duration prevents a second leader.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        let required = self.renew_deadline + self.demotion_timeout + self.safety_margin;
        if required >= self.lease_duration {
            problems.push(format!(
                "lease-duration {:?} must be greater than renew-deadline {:?} + demotion-timeout {:?} + \
                 lease-safety-margin {:?} = {required:?} to prevent two simultaneous leaders; increase \
                 lease-duration or reduce the other values",
                self.lease_duration, self.renew_deadline, self.demotion_timeout, self.safety_margin
            ));
        }
        if self.renew_period + self.retry_period > self.renew_deadline {
            problems.push(format!(
                "renew-period {:?} + retry-period {:?} exceeds renew-deadline {:?}, so a single lost request \
                 would end leadership; increase renew-deadline",
                self.renew_period, self.retry_period, self.renew_deadline
            ));
        }
        if self.lease_duration > MAX_LEASE_DURATION {
            problems.push(format!(
                "lease-duration {:?} exceeds the maximum of {MAX_LEASE_DURATION:?}",
                self.lease_duration
            ));
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    fn times() -> LeaseTimes {
        LeaseTimes {
            lease_duration: 15 * S,
            renew_deadline: 10 * S,
            renew_period: 5 * S,
            retry_period: 2 * S,
            demotion_timeout: 3 * S,
            safety_margin: S,
        }
    }

    #[test]
    fn lease_must_exceed_deadline_demotion_and_margin() {
        assert_eq!(times().problems(), Vec::<String>::new());
        let equal = LeaseTimes {
            safety_margin: 2 * S,
            ..times()
        };
        assert_eq!(
            equal.problems(),
            [
                "lease-duration 15s must be greater than renew-deadline 10s + demotion-timeout 3s + \
                 lease-safety-margin 2s = 15s to prevent two simultaneous leaders; increase lease-duration or \
                 reduce the other values"
            ]
        );
    }

    #[test]
    fn reports_all_violated_constraints() {
        let bad = LeaseTimes {
            lease_duration: 400 * S,
            renew_period: 9 * S,
            renew_deadline: 395 * S,
            retry_period: 390 * S,
            ..times()
        };
        assert_eq!(bad.problems().len(), 2, "{:?}", bad.problems());
        let worse = LeaseTimes {
            renew_deadline: 398 * S,
            ..bad
        };
        assert_eq!(worse.problems().len(), 3, "{:?}", worse.problems());
    }
}
