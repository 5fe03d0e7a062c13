//! Generates a deterministic schedule of faults from a seed.

use std::time::Duration;

use fastrand::Rng;

/// The number of members in the group.
pub const MEMBERS: u8 = 3;

/// A fault or an edit. A `u8` field is the index of a member.
#[derive(Debug, Clone, Copy)]
pub enum Action {
    /// Closes the member's API server connections and refuses new connections.
    Cut(u8),
    /// Keeps the connections open but stops all responses.
    Silence(u8),
    /// Delays all traffic on the connections.
    Slow(u8, Duration),
    /// Closes the connections and responds to new requests with 429 and `Retry-After`.
    Overload(u8),
    /// Closes the connections and responds to new requests with 410 (`resourceVersion` too old).
    Expire(u8),
    /// Fills the member's volume.
    FillDisk(u8),
    /// Removes all network, disk and dependency faults from the member.
    Repair(u8),
    /// Kills and restarts the member's container.
    KillMember(u8),
    KillProgram(u8),
    /// Edits the ConfigMap, which reconfigures the program.
    Edit,
    /// Edits a value that the `run` hook uses, which restarts the program.
    EditHook,
    /// Makes the ConfigMap invalid or harmful, until the next edit or the end of the burst.
    BadEdit(Flaw),
    RotateSecret,
    /// Stops the program. Until the repair, the program fails to start and fails its health check.
    DependencyOutage(u8),
    /// Deletes the ConfigMap and recreates it with different content.
    RecreateConfigMap,
    RecreateSlice,
    RecreateLease,
    /// Writes a new token to the token file and invalidates the previous token.
    ReplaceToken(u8),
    /// Pauses the API server for the given time.
    StopServer(Duration),
    /// Kills the API server for the given time and compacts its history.
    KillServer(Duration),
}

/// The effect of a bad edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    Rejected,
    Crashing,
    Unhealthy,
}

/// The length of a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    /// Runs each brief action that does not affect other tests once.
    Short,
    /// Runs three bursts of random actions, with delays comparable to the timeouts of kubesup.
    Long,
}

/// An action and the delay after it.
pub type Step = (Action, Duration);

/// The steps between two recoveries.
pub type Burst = Vec<Step>;

/// Returns the bursts for a seed.
pub fn bursts(seed: u64, length: Length) -> Vec<Burst> {
    let mut random = Rng::with_seed(seed);
    let count = match length {
        Length::Short => 1,
        Length::Long => 3,
    };
    (0..count).map(|_| burst(&mut random, length)).collect()
}

fn burst(random: &mut Rng, length: Length) -> Burst {
    let mut actions = common_actions(random);
    if length == Length::Long {
        // Repeating some actions and omitting others produces the same fault in two members, and faults that no other
        // action masks.
        actions.extend(common_actions(random));
        actions.extend(rare_actions(random));
        random.shuffle(&mut actions);
        actions.truncate(random.usize(3..=16));
    }
    random.shuffle(&mut actions);
    let shuffled = actions.into_iter();
    shuffled
        .map(|action| (action, random_delay(random, length)))
        .collect()
}

fn common_actions(random: &mut Rng) -> Vec<Action> {
    let delay = Duration::from_millis(30 << random.u8(0..=5));
    let mut member = || random.u8(0..MEMBERS);
    vec![
        Action::Cut(member()),
        Action::Silence(member()),
        Action::Slow(member(), delay),
        Action::Overload(member()),
        Action::Expire(member()),
        Action::Repair(member()),
        Action::KillMember(member()),
        Action::KillProgram(member()),
        Action::Edit,
        Action::EditHook,
        Action::BadEdit(Flaw::Rejected),
        Action::BadEdit(Flaw::Crashing),
        Action::BadEdit(Flaw::Unhealthy),
        Action::RotateSecret,
        Action::DependencyOutage(member()),
        Action::RecreateConfigMap,
        Action::RecreateSlice,
        Action::RecreateLease,
    ]
}

fn rare_actions(random: &mut Rng) -> [Action; 5] {
    [
        Action::FillDisk(random.u8(0..MEMBERS)),
        Action::FillDisk(random.u8(0..MEMBERS)),
        Action::ReplaceToken(random.u8(0..MEMBERS)),
        Action::StopServer(random_delay(random, Length::Long)),
        Action::KillServer(random_delay(random, Length::Long)),
    ]
}

/// Returns a random delay. Most delays are short, but some exceed the Lease duration.
fn random_delay(random: &mut Rng, length: Length) -> Duration {
    let longest = match length {
        Length::Short => 3,
        Length::Long => 7,
    };
    Duration::from_millis(100 << random.u8(0..=longest))
}
