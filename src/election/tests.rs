pub(crate) mod forged;
mod model;
mod rules;
mod simulation;
mod world;

/// With the C library's, half of the model's time is in `malloc` and `free`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A defect that the model has to find: a test that cannot fail shows nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Flaw {
    /// The deadline counts from the answer, as if the renewal could not have been seen before it.
    CountsFromTheAnswer,
    /// A Lease that somebody emptied is taken for a released one.
    TakesAnEmptiedLease,
    /// An acquisition does not count up the term.
    KeepsTheTerm,
    /// The API server writes whatever the version is.
    WritesWithoutComparing,
    /// After a conflict it waits for its watch, for ever.
    NeverReads,
    /// A kill that missed a part of the program is not repeated.
    KillsOnce,
    /// A line that nobody reads holds up whoever writes it.
    BlocksInWrites,
    /// What was read counts only when its version is higher.
    TakesOnlyNewerVersions,
    /// What becomes due between a step and the look at the clock before the sleep is not waited for.
    ForgetsWhatIsPast,
    /// A list counts though the watch has yet to bring the own last write, which is newer.
    BelievesEveryList,
    /// A lead is held though its program does not get on with it.
    HoldsWhatIsStuck,
}
