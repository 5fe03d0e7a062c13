//! Tracks the deadline and demotion state of a Lease that this member holds.

use std::time::Duration;

use crate::{LeadershipEndReason, LeaseTimes, ProgramHealth};

/// The leadership of this member.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct HeldLease {
    pub(super) term: u64,
    pub(super) acquire_version: String,
    /// The time at which the last successful write was sent.
    pub(super) renewed_at: Duration,
    /// The candidate's failure count when it became the leader.
    pub(super) failures: u64,
    /// The earliest time for another transfer.
    pub(super) transfer_not_before: Duration,
    /// Set after the program's demotion has been requested.
    pub(super) demotion: Option<Demotion>,
}

/// A demotion that the program has not completed yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Demotion {
    /// The term in which the program was the leader.
    pub(super) term: u64,
    pub(super) reason: LeadershipEndReason,
    /// The time at which the main process group is killed. `None` during a shutdown, which holds the Lease until the
    /// program exits.
    pub(super) kill_at: Option<Duration>,
    /// Whether a working program steps down for a restart or a transfer.
    pub(super) is_planned: bool,
    pub(super) killed: bool,
    /// Whether another member may hold the Lease. A lost Lease is not renewed.
    pub(super) lost: bool,
}

impl HeldLease {
    /// Returns the time at which leadership ends unless a renewal succeeds.
    pub(super) fn deadline(&self, times: &LeaseTimes) -> Duration {
        self.renewed_at + times.renew_deadline
    }

    /// Returns whether the Lease is still held and must be renewed.
    pub(super) fn is_held(&self) -> bool {
        self.demotion.as_ref().is_none_or(|demotion| !demotion.lost)
    }

    /// Starts a demotion while still holding the Lease. The demotion timeout applies, except during a shutdown, which
    /// has its own timeout.
    pub(super) fn step_down(
        &mut self,
        reason: LeadershipEndReason,
        health: ProgramHealth,
        now: Duration,
        times: &LeaseTimes,
    ) {
        use LeadershipEndReason::{Leaving, Restart, Transfer};
        self.demotion.get_or_insert(Demotion {
            term: self.term,
            reason,
            kill_at: (reason != Leaving).then_some(now + times.demotion_timeout),
            is_planned: matches!(reason, Restart | Transfer) && !health.is_failing(),
            killed: false,
            lost: false,
        });
    }

    /// Marks the Lease as lost. If the renew deadline has already passed, the demotion timeout counts from that
    /// deadline.
    pub(super) fn lose(&mut self, reason: LeadershipEndReason, now: Duration, times: &LeaseTimes) {
        let kill_at = self.deadline(times).min(now) + times.demotion_timeout;
        let demotion = self.demotion.get_or_insert(Demotion {
            term: self.term,
            reason,
            kill_at: None,
            is_planned: false,
            killed: false,
            lost: true,
        });
        demotion.lost = true;
        demotion.kill_at = Some(demotion.kill_at.map_or(kill_at, |at| at.min(kill_at)));
    }
}
