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

fn apply_step(simulator: &mut Simulator, step: Step) {
    let mut lease = simulator.program.lease.clone();
    match step {
        Step::Millis(millis) => simulator.advance(Duration::from_millis(millis)),
        Step::Edit(greeting) => simulator.see_config(greeting),
        Step::Ends(job, code) if simulator.program.running.contains(&job) => {
            simulator.end(job, code);
        }
        Step::Signal(signal) => simulator.send(Input::Signal(signal)),
        Step::SlowRenders => simulator.holds_renders ^= true,
        Step::SlowDisk => simulator.holds_writes ^= true,
        Step::FullDisk => simulator.fails_writes ^= true,
        Step::TornWrites => simulator.tears_writes ^= true,
        Step::Outage => {
            simulator.acks_lease_writes ^= true;
            if let Some(LeaseRequest::Write { write, .. }) = simulator.lease.last() {
                simulator.send(Input::Lease(LeaseEvent::Written(
                    write.id,
                    WriteOutcome::Unknown,
                )));
            }
        }
        Step::OneRender if simulator.held.is_some() => simulator.finish_render(),
        Step::OneWrite if !simulator.held_writes.is_empty() => simulator.end_write(),
        Step::Transfer => {
            lease.transfer = Some(Transfer {
                term: lease.term,
                to: "db-1".to_owned(),
            });
            simulator.edit_lease(lease);
        }
        Step::NoLeader if !lease.holder.starts_with("db-0/") => {
            simulator.edit_lease(released(lease.term + 1));
        }
        Step::Ends(..) | Step::OneRender | Step::OneWrite | Step::NoLeader => {}
    }
    simulator.program.check(simulator.now);
}

/// Runs a scenario followed by a permanent API server outage. Returns when the program first acted as the leader
/// without a valid Lease.
fn overstayed(mut simulator: Simulator, scenario: &[Step]) -> Option<Duration> {
    for step in scenario {
        apply_step(&mut simulator, *step);
    }
    simulator.acks_lease_writes = false;
    apply_step(&mut simulator, Step::Millis(20_000));
    simulator.program.overstayed
}

/// Returns a follower whose program finished reading its files long ago.
fn follower(told_by: ReloadMethod) -> Simulator {
    let mut simulator = group_with(told_by);
    simulator.program.lease = held("db-1/db/u-1/x", 4);
    simulator.see_lease(simulator.program.lease.clone());
    for _ in 0..6 {
        simulator.advance(5 * S);
        let mut lease = simulator.program.lease.clone();
        lease.renewed += 5_000_000;
        simulator.edit_lease(lease);
    }
    assert_eq!(simulator.started, [Hook::Run]);
    simulator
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
        let simulator = if leads { leader_with(told_by) } else { follower(told_by) };
        prop_assert_eq!(overstayed(simulator, &scenario), None);
    }
}

#[test]
fn harness_detects_ineffective_kill() {
    for told_by in RELOAD_METHODS {
        let mut simulator = leader_with(*told_by);
        simulator.ignores_kills = true;
        assert!(overstayed(simulator, &[]).is_some(), "{told_by:?}");
    }
}

/// Injects a fault while the leader files are written during a `reconfigure` hook, then transfers leadership.
fn overstayed_after(fault: Step) -> Option<Duration> {
    use Step::{Edit, Ends, Millis, NoLeader, OneWrite, Transfer};
    let mut simulator = follower(ReloadMethod::Hook);
    for step in [
        Edit("b"),
        Millis(1_000),
        fault,
        NoLeader,
        Millis(1_000),
        OneWrite,
    ] {
        apply_step(&mut simulator, step);
    }
    assert_eq!(simulator.disk["config/app.conf"], "b leads=true");
    let done = Ends(Hook::Reconfigure, 0);
    overstayed(simulator, &[done, fault, Transfer, OneWrite, done])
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
    let mut simulator = follower(ReloadMethod::Watch);
    simulator.see_lease(released(9));
    simulator.advance(S);
    assert_eq!(simulator.service.snapshot().status.phase, Phase::Stopping);
    simulator.end(Hook::Run, 143);
    assert_eq!(simulator.led_at_start, [false, true]);
}

#[test]
fn demoted_member_accepts_control_requests() {
    let cases = [
        (ReloadMethod::Signal, Hook::Run),
        (ReloadMethod::Hook, Hook::Reconfigure),
    ];
    for (told_by, demotes) in cases {
        let mut simulator = leader_with(told_by);
        simulator.edit_lease(held("db-1/db/u-1/x", 5));
        simulator.end(demotes, 0);
        simulator.advance(S);
        assert_eq!(simulator.disk["config/app.conf"], "a leads=false");
        for number in [1, 2] {
            simulator.send(Input::Control {
                number,
                request: ControlRequest::Reconfigure,
            });
        }
        // A signal is held after the restart.
        simulator.advance(5 * S);
        apply_step(&mut simulator, Step::Ends(Hook::Reconfigure, 0));
        let responses = simulator.responses.iter();
        let outcomes: Vec<_> = responses.map(|(_, response)| response.outcome).collect();
        assert_eq!(
            outcomes,
            [ControlOutcome::Done; 2],
            "{:?}",
            simulator.responses
        );
    }
}
