//! What is done to a group, and when: from a seed alone.

use std::time::Duration;

use fastrand::Rng;

/// Members of the group.
pub const MEMBERS: u8 = 3;

/// What is done. A number is a member's.
#[derive(Debug, Clone, Copy)]
pub enum Action {
    /// Its connections to the API server end, and new ones are refused.
    Cut(u8),
    /// They stay, and nobody answers.
    Silence(u8),
    /// All that is said on them takes so long.
    Slow(u8, Duration),
    /// They end, and on new ones the answer is 429 with `Retry-After`.
    Overload(u8),
    /// The same with 410: the version from which a watch would go on is too old.
    Expire(u8),
    /// Nothing more fits on its volume.
    FillDisk(u8),
    /// Its way to the API server and its volume are as they should be.
    Mend(u8),
    /// Its container is killed, and starts again.
    KillMember(u8),
    KillProgram(u8),
    /// The ConfigMap is edited: the program is told.
    Edit,
    /// The same with what the program's hook is made of: the program is restarted.
    EditHook,
    /// The ConfigMap is deleted, and made anew with another content.
    RemakeConfigMap,
    RemakeSlice,
    RemakeLease,
    /// There is a new token in its file, and the one before is worth nothing.
    ReplaceToken(u8),
    /// The API server stands still for so long.
    StopServer(Duration),
    /// It is dead for so long, and what it could tell of the past is gone.
    KillServer(Duration),
}

/// How much is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Each thing once that harms nobody else and is over in a moment.
    Short,
    /// Some of everything, three times, with pauses as long as those of kubesup.
    Long,
}

/// An action, and how long nothing else is done after it.
pub type Step = (Action, Duration);

/// What is done until the next calm.
pub type Storm = Vec<Step>;

/// The storms of this seed.
pub fn storms(seed: u64, form: Form) -> Vec<Storm> {
    let mut random = Rng::with_seed(seed);
    let count = match form {
        Form::Short => 1,
        Form::Long => 3,
    };
    (0..count).map(|_| storm(&mut random, form)).collect()
}

fn storm(random: &mut Rng, form: Form) -> Storm {
    let mut actions = everyday(random);
    if form == Form::Long {
        // One action twice and another not at all: the same fault in two members, and one that nothing covers.
        actions.extend(everyday(random));
        actions.extend(rare(random));
        random.shuffle(&mut actions);
        actions.truncate(random.usize(3..=16));
    }
    random.shuffle(&mut actions);
    let pauses = actions.into_iter();
    pauses.map(|action| (action, pause(random, form))).collect()
}

fn everyday(random: &mut Rng) -> Vec<Action> {
    let delay = Duration::from_millis(30 << random.u8(0..=5));
    let mut member = || random.u8(0..MEMBERS);
    vec![
        Action::Cut(member()),
        Action::Silence(member()),
        Action::Slow(member(), delay),
        Action::Overload(member()),
        Action::Expire(member()),
        Action::Mend(member()),
        Action::KillMember(member()),
        Action::KillProgram(member()),
        Action::Edit,
        Action::EditHook,
        Action::RemakeConfigMap,
        Action::RemakeSlice,
        Action::RemakeLease,
    ]
}

fn rare(random: &mut Rng) -> [Action; 5] {
    [
        Action::FillDisk(random.u8(0..MEMBERS)),
        Action::FillDisk(random.u8(0..MEMBERS)),
        Action::ReplaceToken(random.u8(0..MEMBERS)),
        Action::StopServer(pause(random, Form::Long)),
        Action::KillServer(pause(random, Form::Long)),
    ]
}

/// Most are short, and some longer than a lease.
fn pause(random: &mut Rng, form: Form) -> Duration {
    let longest = match form {
        Form::Short => 3,
        Form::Long => 7,
    };
    Duration::from_millis(100 << random.u8(0..=longest))
}
