//! Tests the assumption that the election model makes about a member.
//!
//! Regardless of render, disk and hook faults, the program never acts as the leader after the last renewal expires or
//! after a release.

use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use kubesup_election::{Transfer, WriteOutcome};
use kubesup_lifecycle::order::{Order, OrderOutcome};

#[derive(Debug, Clone, Copy)]
enum Happens {
    Millis(u64),
    Edit(&'static str),
    Ends(Hook, i32),
    Signal(Signal),
    /// Each of the next five variants toggles a fault.
    SlowRenderings,
    SlowDisk,
    FullDisk,
    TornWrites,
    Outage,
    OneRendering,
    OneWrite,
    Transfer,
    /// Another member acquired and released the Lease.
    Vacancy,
}

const ALL: &[Happens] = &[
    Happens::Millis(100),
    Happens::Millis(1_000),
    Happens::Millis(4_000),
    Happens::Millis(9_500),
    Happens::Edit("a"),
    Happens::Edit("b"),
    Happens::Edit("no \" TOML"),
    Happens::Ends(Hook::Reconfigure, 0),
    Happens::Ends(Hook::Reconfigure, 0),
    Happens::Ends(Hook::Reconfigure, 1),
    Happens::Ends(Hook::Run, 1),
    Happens::Signal(Signal::Hangup),
    Happens::Signal(Signal::Stop(15)),
    Happens::SlowRenderings,
    Happens::SlowDisk,
    Happens::FullDisk,
    Happens::TornWrites,
    Happens::Outage,
    Happens::OneRendering,
    Happens::OneWrite,
    Happens::Transfer,
    Happens::Vacancy,
    Happens::Vacancy,
];

fn happen(shell: &mut Shell, what: Happens) {
    let mut lease = shell.program.lease.clone();
    match what {
        Happens::Millis(millis) => shell.pass(Duration::from_millis(millis)),
        Happens::Edit(greeting) => shell.see_config(greeting),
        Happens::Ends(job, code) if shell.program.running.contains(&job) => shell.end(job, code),
        Happens::Signal(signal) => shell.tell(Input::Signal(signal)),
        Happens::SlowRenderings => shell.holds_renderings ^= true,
        Happens::SlowDisk => shell.holds_writes ^= true,
        Happens::FullDisk => shell.refuses_writes ^= true,
        Happens::TornWrites => shell.tears_writes ^= true,
        Happens::Outage => {
            shell.answers_writes ^= true;
            if let Some(LeaseRequest::Write { write, .. }) = shell.lease.last() {
                shell.tell(Input::Lease(LeaseNews::Written(
                    write.id,
                    WriteOutcome::Unknown,
                )));
            }
        }
        Happens::OneRendering if shell.held.is_some() => shell.let_go(),
        Happens::OneWrite if !shell.unwritten.is_empty() => shell.end_write(),
        Happens::Transfer => {
            lease.transfer = Some(Transfer {
                term: lease.term,
                to: "db-1".to_owned(),
            });
            shell.edit_lease(lease);
        }
        Happens::Vacancy if !lease.holder.starts_with("db-0/") => {
            shell.edit_lease(released(lease.term + 1));
        }
        Happens::Ends(..) | Happens::OneRendering | Happens::OneWrite | Happens::Vacancy => {}
    }
    shell.program.look(shell.now);
}

/// Runs a scenario followed by a permanent API server outage. Returns when the program first acted as the leader
/// without a valid Lease.
fn overstayed(mut shell: Shell, story: &[Happens]) -> Option<Duration> {
    for what in story {
        happen(&mut shell, *what);
    }
    shell.answers_writes = false;
    happen(&mut shell, Happens::Millis(20_000));
    shell.program.overstayed
}

/// Returns a follower whose program finished reading its files long ago.
fn follower(told_by: ToldBy) -> Shell {
    let mut shell = group_told_by(told_by);
    shell.program.lease = held("db-1/db/u-1/x", 4);
    shell.see_lease(shell.program.lease.clone());
    for _ in 0..6 {
        shell.pass(5 * S);
        let mut lease = shell.program.lease.clone();
        lease.renewed += 5_000_000;
        shell.edit_lease(lease);
    }
    assert_eq!(shell.started, [Hook::Run]);
    shell
}

const WAYS: &[ToldBy] = &[
    ToldBy::Hook,
    ToldBy::Signal,
    ToldBy::Restart,
    ToldBy::RunHook,
];

fn stories() -> u32 {
    if std::env::var_os("KUBESUP_SOAK").is_some() {
        20_000
    } else {
        200
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(stories()))]

    #[test]
    fn program_is_never_leader_without_lease(leads: bool, told_by in select(WAYS), story in prop::collection::vec(select(ALL), 0..30)) {
        let shell = if leads { leader_told_by(told_by) } else { follower(told_by) };
        prop_assert_eq!(overstayed(shell, &story), None);
    }
}

#[test]
fn harness_detects_ineffective_kill() {
    for told_by in WAYS {
        let mut shell = leader_told_by(*told_by);
        shell.misses = true;
        assert!(overstayed(shell, &[]).is_some(), "{told_by:?}");
    }
}

/// Injects a fault while the leader files are written during a `reconfigure` hook, then transfers leadership.
fn overstayed_after(fault: Happens) -> Option<Duration> {
    use Happens::{Edit, Ends, Millis, OneWrite, Transfer, Vacancy};
    let mut shell = follower(ToldBy::Hook);
    for what in [
        Edit("b"),
        Millis(1_000),
        fault,
        Vacancy,
        Millis(1_000),
        OneWrite,
    ] {
        happen(&mut shell, what);
    }
    assert_eq!(shell.disk["config/app.conf"], "b leads=true");
    let done = Ends(Hook::Reconfigure, 0);
    overstayed(shell, &[done, fault, Transfer, OneWrite, done])
}

#[test]
fn partially_written_promotion_is_reverted() {
    assert_eq!(overstayed_after(Happens::TornWrites), None);
}

#[test]
fn promotion_canceled_during_write_is_reverted() {
    assert_eq!(overstayed_after(Happens::SlowDisk), None);
}

#[test]
fn interrupted_promotion_delays_release_until_exit() {
    let story = [
        Happens::Vacancy,
        Happens::Millis(1_000),
        Happens::Signal(Signal::Stop(15)),
        Happens::Millis(5_000),
    ];
    assert_eq!(overstayed(follower(ToldBy::Hook), &story), None);
}

#[test]
fn demoted_member_accepts_control_requests() {
    let cases = [
        (ToldBy::Signal, Hook::Run),
        (ToldBy::Hook, Hook::Reconfigure),
    ];
    for (told_by, demotes) in cases {
        let mut shell = leader_told_by(told_by);
        shell.edit_lease(held("db-1/db/u-1/x", 5));
        shell.end(demotes, 0);
        shell.pass(S);
        assert_eq!(shell.disk["config/app.conf"], "a leads=false");
        for number in [1, 2] {
            shell.tell(Input::Ordered {
                number,
                order: Order::Reconfigure,
            });
        }
        happen(&mut shell, Happens::Ends(Hook::Reconfigure, 0));
        let answers = shell.answers.iter();
        let outcomes: Vec<_> = answers.map(|(_, answer)| answer.outcome).collect();
        assert_eq!(outcomes, [OrderOutcome::Done; 2], "{:?}", shell.answers);
    }
}
