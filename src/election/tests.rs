mod cluster;
pub(crate) mod forged;
mod model;
mod rules;
mod simulation;

/// With the system allocator, the model checker spends half of its time in `malloc` and `free`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const UNHEALTHY: crate::ProgramHealth = crate::ProgramHealth::Failing {
    is_starting: false,
    is_at_threshold: true,
};

/// An injected bug that the model checker must detect, to show that the checks can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Flaw {
    /// The renew deadline counts from the response instead of the request.
    CountsFromResponse,
    /// A manually cleared Lease is treated as released.
    AcquiresClearedLease,
    /// An acquisition does not increment the term.
    ReusesTerm,
    /// The API server ignores the `resourceVersion` precondition.
    WritesWithoutComparing,
    /// After a conflict, the elector waits for the watch indefinitely.
    NeverReads,
    /// A kill that missed a process is not repeated.
    KillsOnce,
    /// A log write blocks the supervisor if the reader stalls.
    BlocksInWrites,
    /// A read result is accepted only if its version is higher.
    AcceptsOnlyNewerVersions,
    /// A deadline that expires between a step and the following sleep is dropped.
    DropsExpiredDeadlines,
    /// A list is accepted even if it predates this member's last write.
    AcceptsStaleList,
    /// The leader keeps the Lease although promotion is stuck.
    IgnoresStuckPromotion,
    /// A planned stop keeps its own timeout after the Lease is lost.
    AwaitsStopAfterDeadline,
}
