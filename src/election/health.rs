//! Decides when an unhealthy leader steps down, and how health affects a bid.

use std::time::Duration;

use crate::Candidate;
use crate::bids::Standing;

/// How long a leader's health check can fail before the first, the second and each later step-down.
///
/// The first timeout leaves time to roll back an edit. The others apply until the program has passed a check as the
/// leader, so that a check that fails on every member does not change the leader continuously.
const UNHEALTHY_TIMEOUTS: [Duration; 3] = [
    Duration::from_secs(15),
    Duration::from_secs(120),
    Duration::from_secs(900),
];

/// The minimum timeout for a leader whose program has not passed a health check since it started.
///
/// The member with the most data can need the longest time to load it.
const STARTING_TIMEOUT: Duration = Duration::from_secs(90);

/// The result of the program's health checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum ProgramHealth {
    /// The program is not running, or its first check has no result yet.
    Unchecked,
    /// The last check passed, or the program is running and has no check.
    #[default]
    Passing,
    /// The last check failed, timed out or could not run.
    Failing {
        /// Whether no check has passed since the program started.
        is_starting: bool,
        /// Whether enough consecutive checks have failed to end leadership.
        is_at_threshold: bool,
    },
}

impl ProgramHealth {
    pub(crate) fn is_failing(self) -> bool {
        matches!(self, ProgramHealth::Failing { .. })
    }
}

/// The past health of this member.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct HealthHistory {
    /// Since when this member has been the leader with a failing check. A follower can fail only for lack of a leader,
    /// so its time does not count.
    pub(crate) failing_since: Option<Duration>,
    /// The number of step-downs for bad health since the program last passed a check as the leader.
    pub(crate) step_downs: usize,
    /// The term of the last such step-down, until the program has passed a check in a later term. The demotion itself
    /// can make a check pass, which must not win the next election.
    pub(crate) stepped_down_in: Option<u64>,
}

impl HealthHistory {
    /// Records the current health. `term` is the highest term that this member has observed.
    pub(crate) fn record(
        &mut self,
        candidate: &Candidate,
        is_leader: bool,
        term: u64,
        now: Duration,
    ) {
        // Only a passing check ends a failure. A restart does not.
        let continues =
            self.failing_since.is_some() && candidate.health == ProgramHealth::Unchecked;
        let is_failing = is_leader && (candidate.health.is_failing() || continues);
        self.failing_since = is_failing.then(|| self.failing_since.unwrap_or(now));
        if is_leader && candidate.has_passed_as_leader {
            self.step_downs = 0;
        }
        if candidate.health == ProgramHealth::Passing && self.stepped_down_in != Some(term) {
            self.stepped_down_in = None;
        }
    }

    pub(crate) fn record_step_down(&mut self, term: u64) {
        self.step_downs = (self.step_downs + 1).min(UNHEALTHY_TIMEOUTS.len() - 1);
        self.stepped_down_in = Some(term);
    }

    /// Returns when the leader must step down, unless its health changes.
    pub(crate) fn deadline(&self, health: ProgramHealth) -> Option<Duration> {
        let ProgramHealth::Failing {
            is_starting,
            is_at_threshold: true,
        } = health
        else {
            return None;
        };
        let mut timeout = *UNHEALTHY_TIMEOUTS.get(self.step_downs)?;
        if is_starting {
            timeout = timeout.max(STARTING_TIMEOUT);
        }
        Some(self.failing_since? + timeout)
    }

    pub(crate) fn standing(&self, health: ProgramHealth) -> Standing {
        if let Some(term) = self.stepped_down_in {
            return Standing::SteppedDown(term);
        }
        match health {
            ProgramHealth::Passing => Standing::Healthy,
            ProgramHealth::Unchecked | ProgramHealth::Failing { .. } => Standing::Unready,
        }
    }
}
