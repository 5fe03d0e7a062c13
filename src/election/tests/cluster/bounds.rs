//! Defines the size, timing and fault budget of a simulated cluster.

use std::time::Duration;

use crate::LeaseTimes;
use crate::tests::Flaw;

pub(in super::super) const TICK: Duration = Duration::from_secs(1);
/// The promotion timeout, in ticks.
pub(super) const STUCK: u32 = 2;
/// The time until an unhealthy leader steps down, in ticks.
const UNHEALTHY: u32 = 15;

/// The maximum number of faults of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(in super::super) struct Faults {
    /// kubesup and its program are killed and restart in the same Pod.
    pub(in super::super) crashes: u8,
    /// kubesup pauses for a tick while its program keeps running.
    pub(in super::super) pauses: u8,
    /// A clock gains or loses a tick.
    pub(in super::super) drifts: u8,
    /// A request or a response is lost.
    pub(in super::super) losses: u8,
    /// A request is delivered twice.
    pub(in super::super) duplicates: u8,
    /// A watch fails and restarts with a list.
    pub(in super::super) gaps: u8,
    /// Another client clears the Lease holder.
    pub(in super::super) edits: u8,
    /// Another client deletes the Lease.
    pub(in super::super) deletions: u8,
    /// The leader receives a stop signal, steps down and exits.
    pub(in super::super) leaves: u8,
    /// A write based on the latest version fails with a conflict.
    pub(in super::super) conflicts: u8,
    /// etcd is restored to its initial state while no message is in flight. Watches receive no event.
    pub(in super::super) restores: u8,
    /// A kill misses a process that the program starts concurrently.
    pub(in super::super) misses: u8,
    /// The reader of a member's log stalls.
    pub(in super::super) stalls: u8,
    /// A tick passes between a member's step and the start of its sleep.
    pub(in super::super) lags: u8,
    /// A member's program can no longer be promoted, for example because its disk is full.
    pub(in super::super) stuck_promotions: u8,
    /// The leader's health check fails from now on. Each other member fails its check until it is the leader.
    pub(in super::super) hangs: u8,
    /// The leader steps down for a restart, and its program can take any time to stop.
    pub(in super::super) planned_stops: u8,
}

/// The parameters of a simulated cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in super::super) struct Bounds {
    pub(in super::super) candidates: u8,
    pub(in super::super) times: LeaseTimes,
    /// The maximum delay of a message or watch event, in ticks.
    pub(in super::super) delay: u32,
    /// Whether candidates bid. The last candidate bids highest.
    pub(in super::super) hooks: bool,
    pub(in super::super) faults: Faults,
    pub(in super::super) flaw: Option<Flaw>,
}

impl Bounds {
    /// Returns the number of fault-free ticks within which a leader must exist. This covers the Lease expiry and delays
    /// of a write, its response and its watch event.
    pub(in super::super) fn election_deadline(&self) -> u32 {
        let ticks = |time: Duration| u32::try_from(time.as_secs()).expect("short");
        let lease = ticks(self.times.lease_duration);
        // After a conflict, the elector waits for the watch and then reads the Lease.
        let reads = ticks(self.times.retry_period) + 2 * self.delay;
        let mut election_deadline = lease + 3 * self.delay + 1;
        if self.faults.conflicts > 0 {
            election_deadline += reads;
        }
        if self.faults.restores > 0 {
            // The expiry timer restarts for the Lease that was read.
            election_deadline += reads + lease;
        }
        if self.faults.stuck_promotions > 0 {
            election_deadline += STUCK;
        }
        if self.faults.hangs > 0 {
            election_deadline += UNHEALTHY;
        }
        election_deadline
    }
}

/// Builds the Lease timing from tick counts.
pub(in super::super) fn times(
    lease: u32,
    deadline: u32,
    renew: u32,
    retry: u32,
    demotion: u32,
) -> LeaseTimes {
    LeaseTimes {
        lease_duration: TICK * lease,
        renew_deadline: TICK * deadline,
        renew_period: TICK * renew,
        retry_period: TICK * retry,
        demotion_timeout: TICK * demotion,
    }
}
