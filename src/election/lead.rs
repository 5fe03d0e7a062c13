//! Tracks the deadline and demotion state of a Lease that this member holds.

use std::time::Duration;

use super::Why;
use crate::LeaseTimes;

/// The leadership of this member.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Lead {
    pub(super) term: u64,
    pub(super) fence: String,
    /// The time at which the last successful write was sent.
    pub(super) renewed_at: Duration,
    /// The candidate's failure count when it became the leader.
    pub(super) failures: u64,
    /// The earliest time for another transfer.
    pub(super) stays_until: Duration,
    /// Set after the program's demotion has been requested.
    pub(super) ending: Option<Ending>,
}

/// A demotion that the program has not completed yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Ending {
    /// The term in which the program was the leader.
    pub(super) term: u64,
    pub(super) why: Why,
    /// The time at which the main process group is killed. `None` during a shutdown, which holds the Lease until the
    /// program exits.
    pub(super) kill_at: Option<Duration>,
    pub(super) killed: bool,
    /// Whether another member may hold the Lease. A lost Lease is not renewed.
    pub(super) lost: bool,
}

impl Lead {
    /// Returns the time at which leadership ends unless a renewal succeeds.
    pub(super) fn deadline(&self, times: &LeaseTimes) -> Duration {
        self.renewed_at + times.renew_deadline
    }

    /// Returns whether the Lease is still held and must be renewed.
    pub(super) fn is_held(&self) -> bool {
        self.ending.as_ref().is_none_or(|ending| !ending.lost)
    }

    /// Starts a demotion while still holding the Lease. The demotion timeout applies, except during a shutdown, which
    /// has its own timeout.
    pub(super) fn yields(&mut self, why: Why, now: Duration, times: &LeaseTimes) {
        self.ending.get_or_insert(Ending {
            term: self.term,
            why,
            kill_at: (why != Why::Leaving).then_some(now + times.demotion_timeout),
            killed: false,
            lost: false,
        });
    }

    /// Marks the Lease as lost. If the renew deadline has already passed, the demotion timeout counts from that
    /// deadline.
    pub(super) fn lose(&mut self, why: Why, now: Duration, times: &LeaseTimes) {
        let kill_at = self.deadline(times).min(now) + times.demotion_timeout;
        let ending = self.ending.get_or_insert(Ending {
            term: self.term,
            why,
            kill_at: None,
            killed: false,
            lost: true,
        });
        ending.lost = true;
        ending.kill_at = Some(ending.kill_at.map_or(kill_at, |at| at.min(kill_at)));
    }
}
