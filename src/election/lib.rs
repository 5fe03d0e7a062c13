//! Lease-based leader election as a pure state machine.
//!
//! The caller passes in Lease observations and the current time, performs the requested reads and writes, and applies
//! the resulting [`Directive`] to the program. Clocks of different members are never compared.
//!
//! # Theory of operation
//!
//! A single Lease names the holder. Every write is a compare-and-swap on `resourceVersion`, and every acquisition
//! increments the term (`leaseTransitions`). Two rules ensure that at most one program is the leader at any time:
//!
//! - The leader's program is demoted or killed within *renew deadline + demotion timeout* after the last successful
//!   renewal was **sent**.
//! - A candidate acquires the Lease only after the holder releases it, or when the *lease duration* has passed since
//!   the last change was **observed**. A change cannot be observed before it is sent.
//!
//! Each process measures these intervals on its own clock. The safety margin covers process pauses and clock drift.
//! The rules do not hold in these cases:
//!
//! - A process survives `SIGKILL`, or forks faster than kubesup scans for it.
//! - An etcd restore brings back a released Lease. A newly started member acquires it immediately, and the existing
//!   leader does not notice until its next renewal.
//! - The Lease is deleted, recreated and deleted again during one request. Two members can then each create it.
//!
//! A member whose container has restarted releases the Lease of its previous run and becomes an ordinary candidate,
//! because the program's data might be lost.
//!
//! After a write conflict, the elector waits for a watch update. If no update arrives within the retry period, the
//! elector reads the Lease and accepts any version, because the watch may be stalled or `resourceVersion` may have
//! decreased. Writes are rate limited, regardless of how often other clients modify the Lease.
//!
//! ```text
//! Following   -> Campaigning  the Lease was released or has expired
//! Campaigning -> Following    another member acquired the Lease
//! Campaigning -> Leading      the acquiring write succeeded
//! Leading     -> (demotion)   leadership is lost: renew deadline, or another holder
//!                             the leader steps down: shutdown, failure, bad
//!                             health, stuck promotion, transfer or restart
//! (demotion)  -> Releasing    the program is demoted and the Lease is still held
//! (demotion)  -> Following    the program is demoted and the Lease has another holder
//! Releasing   -> Following    the release was written
//! ```

pub mod acquire_version;
pub mod bids;
mod health;
pub mod identity;
mod leadership;
mod machine;
mod observed;
pub mod role;
#[cfg(test)]
mod tests;
pub mod transfer;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use bids::Bids;
pub use health::ProgramHealth;
pub use identity::{HolderIdentity, identity_parts};
pub use kubesup_settings::LeaseTimes;
pub use machine::LeaderElector;
pub use role::{Label, Role};

/// A point in time. Decisions use `CLOCK_BOOTTIME`, which advances during suspend. The wall clock is used only for
/// timestamps in the Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Moment {
    /// The time since boot.
    pub boot: Duration,
    /// Microseconds since the Unix epoch.
    pub wall: i64,
}

/// The election-related fields of a Lease.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Record {
    /// `resourceVersion`: compared for equality only.
    pub version: String,
    /// The Lease's UID, which changes if the Lease is recreated.
    pub uid: String,
    /// `holderIdentity`, or empty if the Lease has no holder.
    pub holder: String,
    /// `leaseTransitions`: the term.
    pub term: u64,
    /// `leaseDurationSeconds`, or zero if absent.
    pub duration: Duration,
    /// `renewTime` in microseconds since the Unix epoch. Used to recognize this member's writes and to detect renewals.
    pub renewed: i64,
    /// The term that the holder has released. See [`Record::is_released`].
    pub released: Option<u64>,
    /// The candidates' bids for the next term.
    pub bids: Bids,
    /// A pending request to transfer leadership.
    pub transfer: Option<Transfer>,
}

impl Record {
    /// Returns whether the holder released the Lease in this term.
    ///
    /// A manually cleared Lease lacks the release annotation, and its previous holder may still act as the leader.
    pub fn is_released(&self) -> bool {
        self.holder.is_empty() && self.released == Some(self.term)
    }
}

/// An operator's request that the leader of a term step down.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Transfer {
    /// The term that the request applies to.
    pub term: u64,
    /// The Pod that should become the leader, or empty for any Pod.
    pub to: String,
}

/// The observed state of the Lease.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub enum Lease {
    /// The Lease has not been observed yet.
    #[default]
    Unknown,
    /// The Lease does not exist.
    Absent,
    /// The Lease exists.
    Present(Record),
}

/// The source of a Lease observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ObservedBy {
    /// A list response, at startup or after a watch gap.
    Listed,
    /// A watch event. Events arrive in order.
    Changed,
}

/// The status of the local service, as reported by the supervisor. Each report replaces the previous report.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent states")]
pub struct Candidate {
    /// Whether the files have been rendered.
    pub rendered: bool,
    /// The result of the health checks.
    pub health: ProgramHealth,
    /// Whether the program is the leader, and has passed a health check that began after its promotion.
    pub has_passed_as_leader: bool,
    /// Whether the main process is waiting to be restarted.
    pub down: bool,
    /// Whether kubesup is waiting for the program's processes to exit. That wait has its own timeout.
    pub is_stopping: bool,
    /// The number of unexpected exits of the main process or `init`.
    pub failures: u64,
    /// The term in which promotion is stuck, because the leader configuration cannot be rendered or applied.
    pub stuck: Option<u64>,
    /// The term in which the leader must step down for a planned restart.
    pub restarting: Option<u64>,
    /// Set if the member is leaving the group.
    pub leaving: Option<Leaving>,
    /// The result of the `suitability` hook.
    pub suitability: Suitability,
    /// The highest term for which the program's demotion is confirmed.
    pub demoted: u64,
    /// The [`LeaderElector::era`] that `demoted` belongs to.
    pub era: u64,
}

/// The reason why a member is leaving the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Leaving {
    /// kubesup received a stop signal, or this Pod is terminating. A leader steps down.
    Stopping,
    /// This Pod was replaced by a Pod with the same name. The elector stops writing.
    Gone,
}

/// The result of the `suitability` hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Suitability {
    /// The package has no such hook, so a pseudorandom delay decides the election.
    #[default]
    NoHook,
    /// The last value. As in Habitat, this is 0 if the hook failed or has not run yet.
    Value(u64),
}

/// An input to the state machine.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Input {
    /// The Lease was observed.
    Observed(Lease, ObservedBy),
    /// The Lease watch failed (`true`) or recovered (`false`).
    WatchFailing(bool),
    /// The status of the local service changed.
    Candidate(Candidate),
    /// The write with this ID completed or timed out.
    Written(u64, WriteOutcome),
    /// The read with this ID completed. `None` indicates a timeout or an invalid response.
    Read(u64, Option<Lease>),
    /// Time has passed. See [`LeaderElector::next_deadline`].
    Tick,
}

/// The outcome of a write.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum WriteOutcome {
    /// The write succeeded and produced this version.
    Ok(String),
    /// The Lease has another version, exists already, or does not exist.
    Conflict,
    /// The request timed out, failed or returned an unexpected object. The write may have been applied, or may still be
    /// applied.
    Unknown,
    /// The write was rejected for lack of permission.
    Forbidden,
}

/// An action for the caller to perform.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Output {
    /// Write the Lease, and respond with [`Input::Written`] within the retry period. At most one write is in flight.
    Write(Write),
    /// Read the Lease, bypassing the API server's cache, and respond with [`Input::Read`] within the retry period. At
    /// most one read is in flight.
    Read(u64),
    /// Report an election event to the operator.
    Notify(Notice),
}

/// A compare-and-swap of the Lease.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Write {
    /// The request ID.
    pub id: u64,
    /// The purpose of the write.
    pub purpose: Purpose,
    /// The new content. `version` is the expected current version, or empty if the Lease must not exist.
    pub record: Record,
}

/// The purpose of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Acquire the Lease for a new term.
    Acquire,
    /// Renew the Lease.
    Renew,
    /// Release the Lease.
    Release,
    /// Publish this candidate's suitability.
    Bid,
}

/// The role that the program must have. A directive stays in effect until the elector replaces it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub enum Directive {
    /// The program is a follower.
    #[default]
    Follow,
    /// The program may act as the leader.
    Lead {
        /// The term.
        term: u64,
        /// The `resourceVersion` of the acquiring write.
        acquire_version: String,
        /// The deadline on the [`Moment::boot`] clock. Each renewal extends it.
        until: Duration,
    },
    /// Demote the program immediately, and confirm with [`Candidate::demoted`].
    Demote {
        /// The term that is ending.
        term: u64,
    },
    /// Kill the main process group immediately, and confirm with [`Candidate::demoted`] after it has exited.
    Kill {
        /// The term that is ending.
        term: u64,
    },
}

/// The configuration of a member's election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ElectionConfig {
    /// This member's identity, without a nonce.
    pub me: HolderIdentity,
    /// The Lease's name.
    pub lease: String,
    /// The Lease timing.
    pub times: LeaseTimes,
    /// Whether kubesup manages the role label, which must change before the Lease is released.
    pub manages_role_label: bool,
}

/// The status of the group's election, in Habitat's terms.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
pub enum Progress {
    /// The group has no election, or the status is not known yet.
    #[default]
    None,
    /// The Lease has no valid holder.
    InProgress,
    /// The Lease has no valid holder, and the API server is unavailable.
    NoQuorum,
    /// The Lease has a valid holder.
    Finished,
}

/// The reason why leadership ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display)]
pub enum LeadershipEndReason {
    /// No renewal succeeded before the renew deadline.
    #[display("the Lease was not renewed in time")]
    Deadline,
    /// The Lease has another holder or is marked as released.
    #[display("this member no longer holds the Lease")]
    LeaseLost,
    /// This Pod was replaced by a Pod with the same name.
    #[display("this Pod was replaced by a Pod with the same name")]
    Gone,
    /// kubesup received a stop signal, or this Pod is terminating.
    #[display("leaving")]
    Leaving,
    /// The main process or `init` exited unexpectedly.
    #[display("the main process exited unexpectedly")]
    Failed,
    /// The health check kept failing.
    #[display("the health check keeps failing")]
    Unhealthy,
    /// The program could not be promoted.
    #[display("the program could not be promoted; see /readyz?verbose")]
    Stuck,
    /// An operator requested a transfer.
    #[display("a transfer was requested")]
    Transfer,
    /// The program must restart to apply a change.
    #[display("the program must restart to apply a change")]
    Restart,
}

/// An election event that is reported once.
#[derive(Debug, Clone, PartialEq, Eq, Hash, derive_more::Display)]
pub enum Notice {
    /// This member became the leader.
    #[display("acquired leadership in term {term} (acquire version {acquire_version})")]
    Leading {
        /// The new term.
        term: u64,
        /// The `resourceVersion` of the acquiring write.
        acquire_version: String,
    },
    /// This member is stepping down or has lost leadership.
    #[display("ending leadership in term {term}: {reason}")]
    Demoting {
        /// The term that is ending.
        term: u64,
        /// The reason for the demotion.
        reason: LeadershipEndReason,
    },
    /// The program is being killed, because the demotion timed out.
    #[display("killing the main process, which was the leader in term {term}")]
    Killing {
        /// The term that is ending.
        term: u64,
    },
    /// This member released the Lease.
    #[display("released the Lease for term {term}")]
    Released {
        /// The term that ended.
        term: u64,
    },
    /// This member is releasing a Lease that a previous run of this container holds.
    #[display(
        "releasing the Lease for term {term}, held by {holder} from a previous run of this container"
    )]
    Predecessor {
        /// The identity of the previous run.
        holder: String,
        /// The term of the previous run.
        term: u64,
    },
    /// Another member is the leader.
    #[display("{holder} is the leader in term {term}")]
    NewLeader {
        /// The leader's identity.
        holder: String,
        /// The leader's term.
        term: u64,
    },
}
