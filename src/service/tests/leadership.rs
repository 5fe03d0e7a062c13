//! Tests the assumption that the election model makes about a member.
//!
//! Regardless of render, disk and hook faults, the program never acts as the leader after the last renewal expires or
//! after a release.

use kubesup_election::{Transfer, WriteOutcome};
use kubesup_lifecycle::control::{ControlOutcome, ControlRequest};
use kubesup_lifecycle::status::Phase;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;

#[derive(Debug, Clone, Copy)]
enum Step {
    Millis(u64),
    Edit(&'static str),
    Ends(Hook, i32),
    Signal(Signal),
    /// Each of the next five variants toggles a fault.
    SlowRenders,
    SlowDisk,
    FullDisk,
    TornWrites,
    Outage,
    OneRender,
    OneWrite,
    Transfer,
    /// Another member acquired and released the Lease.
    NoLeader,
}

const ALL: &[Step] = &[
    Step::Millis(100),
    Step::Millis(1_000),
    Step::Millis(4_000),
    Step::Millis(9_500),
    Step::Edit("a"),
    Step::Edit("b"),
    Step::Edit("no \" TOML"),
    Step::Ends(Hook::Reconfigure, 0),
    Step::Ends(Hook::Reconfigure, 0),
    Step::Ends(Hook::Reconfigure, 1),
    Step::Ends(Hook::Run, 1),
    Step::Signal(Signal::Hangup),
    Step::Signal(Signal::Stop(15)),
    Step::SlowRenders,
    Step::SlowDisk,
    Step::FullDisk,
    Step::TornWrites,
    Step::Outage,
    Step::OneRender,
    Step::OneWrite,
    Step::Transfer,
    Step::NoLeader,
    Step::NoLeader,
];

fn apply_step(shell: &mut Simulator, step: Step) {
    let mut lease = shell.program.lease.clone();
    match step {
        Step::Millis(millis) => shell.advance(Duration::from_millis(millis)),
        Step::Edit(greeting) => shell.see_config(greeting),
        Step::Ends(job, code) if shell.program.running.contains(&job) => shell.end(job, code),
        Step::Signal(signal) => shell.send(Input::Signal(signal)),
        Step::SlowRenders => shell.holds_renders ^= true,
        Step::SlowDisk => shell.holds_writes ^= true,
        Step::FullDisk => shell.fails_writes ^= true,
        Step::TornWrites => shell.tears_writes ^= true,
        Step::Outage => {
            shell.acks_lease_writes ^= true;
            if let Some(LeaseRequest::Write { write, .. }) = shell.lease.last() {
                shell.send(Input::Lease(LeaseEvent::Written(
                    write.id,
                    WriteOutcome::Unknown,
                )));
            }
        }
        Step::OneRender if shell.held.is_some() => shell.finish_render(),
        Step::OneWrite if !shell.held_writes.is_empty() => shell.end_write(),
        Step::Transfer => {
            lease.transfer = Some(Transfer {
                term: lease.term,
                to: "db-1".to_owned(),
            });
            shell.edit_lease(lease);
        }
        Step::NoLeader if !lease.holder.starts_with("db-0/") => {
            shell.edit_lease(released(lease.term + 1));
        }
        Step::Ends(..) | Step::OneRender | Step::OneWrite | Step::NoLeader => {}
    }
    shell.program.check(shell.now);
}

/// Runs a scenario followed by a permanent API server outage. Returns when the program first acted as the leader
/// without a valid Lease.
fn overstayed(mut shell: Simulator, scenario: &[Step]) -> Option<Duration> {
    for step in scenario {
        apply_step(&mut shell, *step);
    }
    shell.acks_lease_writes = false;
    apply_step(&mut shell, Step::Millis(20_000));
    shell.program.overstayed
}

/// Returns a follower whose program finished reading its files long ago.
fn follower(told_by: ReloadMethod) -> Simulator {
    let mut shell = group_with(told_by);
    shell.program.lease = held("db-1/db/u-1/x", 4);
    shell.see_lease(shell.program.lease.clone());
    for _ in 0..6 {
        shell.advance(5 * S);
        let mut lease = shell.program.lease.clone();
        lease.renewed += 5_000_000;
        shell.edit_lease(lease);
    }
    assert_eq!(shell.started, [Hook::Run]);
    shell
}

const RELOAD_METHODS: &[ReloadMethod] = &[
    ReloadMethod::Hook,
    ReloadMethod::Signal,
    ReloadMethod::Watch,
    ReloadMethod::Restart,
    ReloadMethod::RunHook,
];

fn scenario_count() -> u32 {
    if std::env::var_os("TEST_SOAK").is_some() {
        20_000
    } else {
        200
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(scenario_count()))]

    #[test]
    fn program_is_never_leader_without_lease(leads: bool, told_by in select(RELOAD_METHODS), scenario in prop::collection::vec(select(ALL), 0..30)) {
        let shell = if leads { leader_with(told_by) } else { follower(told_by) };
        prop_assert_eq!(overstayed(shell, &scenario), None);
    }
}

#[test]
fn harness_detects_ineffective_kill() {
    for told_by in RELOAD_METHODS {
        let mut shell = leader_with(*told_by);
        shell.ignores_kills = true;
        assert!(overstayed(shell, &[]).is_some(), "{told_by:?}");
    }
}

/// Injects a fault while the leader files are written during a `reconfigure` hook, then transfers leadership.
fn overstayed_after(fault: Step) -> Option<Duration> {
    use Step::{Edit, Ends, Millis, NoLeader, OneWrite, Transfer};
    let mut shell = follower(ReloadMethod::Hook);
    for step in [
        Edit("b"),
        Millis(1_000),
        fault,
        NoLeader,
        Millis(1_000),
        OneWrite,
    ] {
        apply_step(&mut shell, step);
    }
    assert_eq!(shell.disk["config/app.conf"], "b leads=true");
    let done = Ends(Hook::Reconfigure, 0);
    overstayed(shell, &[done, fault, Transfer, OneWrite, done])
}

#[test]
fn partially_written_promotion_is_reverted() {
    assert_eq!(overstayed_after(Step::TornWrites), None);
}

#[test]
fn promotion_canceled_during_write_is_reverted() {
    assert_eq!(overstayed_after(Step::SlowDisk), None);
}

#[test]
fn interrupted_promotion_delays_release_until_exit() {
    let scenario = [
        Step::NoLeader,
        Step::Millis(1_000),
        Step::Signal(Signal::Stop(15)),
        Step::Millis(5_000),
    ];
    assert_eq!(overstayed(follower(ReloadMethod::Hook), &scenario), None);
}

#[test]
fn self_watching_program_restarts_for_promotion() {
    let mut shell = follower(ReloadMethod::Watch);
    shell.see_lease(released(9));
    shell.advance(S);
    assert_eq!(shell.service.snapshot().status.phase, Phase::Stopping);
    shell.end(Hook::Run, 143);
    assert_eq!(shell.led_at_start, [false, true]);
}

#[test]
fn demoted_member_accepts_control_requests() {
    let cases = [
        (ReloadMethod::Signal, Hook::Run),
        (ReloadMethod::Hook, Hook::Reconfigure),
    ];
    for (told_by, demotes) in cases {
        let mut shell = leader_with(told_by);
        shell.edit_lease(held("db-1/db/u-1/x", 5));
        shell.end(demotes, 0);
        shell.advance(S);
        assert_eq!(shell.disk["config/app.conf"], "a leads=false");
        for number in [1, 2] {
            shell.send(Input::Control {
                number,
                request: ControlRequest::Reconfigure,
            });
        }
        // A signal is held after the restart.
        shell.advance(5 * S);
        apply_step(&mut shell, Step::Ends(Hook::Reconfigure, 0));
        let responses = shell.responses.iter();
        let outcomes: Vec<_> = responses.map(|(_, response)| response.outcome).collect();
        assert_eq!(outcomes, [ControlOutcome::Done; 2], "{:?}", shell.responses);
    }
}
