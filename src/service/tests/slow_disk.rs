//! Tests the service during a slow write.

use kubesup_settings::Hook;

use super::*;
use crate::test_support::simulator::Simulator;

/// Starts a write of `b` while the program runs with `a`.
fn writing(mut simulator: Simulator) -> Simulator {
    simulator.holds_writes = true;
    simulator.see_config("b");
    simulator.advance(S);
    simulator
}

#[test]
fn restart_waits_for_complete_write() {
    let mut simulator = writing(Simulator::running(&[]));
    simulator.end(Hook::Run, 1);
    simulator.advance(20 * S);
    assert_eq!(simulator.started, [Hook::Run]);
    simulator.end_write();
    simulator.advance(20 * S);
    assert_eq!(
        simulator.started,
        [Hook::Run, Hook::Run],
        "no reconfigure follows"
    );
}

#[test]
fn delayed_restart_uses_old_files_if_write_fails() {
    let mut simulator = Simulator::running(&[]);
    simulator.fails_writes = true;
    let mut simulator = writing(simulator);
    simulator.end(Hook::Run, 1);
    simulator.advance(20 * S);
    simulator.end_write();
    assert_eq!(simulator.started, [Hook::Run, Hook::Run]);
}

#[test]
fn shutdown_does_not_wait_for_write() {
    let mut simulator = writing(Simulator::running(&[]));
    simulator.send(Input::Signal(Signal::Stop(15)));
    assert_eq!(simulator.signalled, [(Hook::Run, 15)]);
    simulator.end(Hook::Run, 0);
    assert_eq!(simulator.exit, Some(0));
}

#[test]
fn stalled_write_blocks_neither_renewal_nor_kill() {
    let mut simulator = writing(leader());
    let request_count = simulator.lease.len();
    simulator.advance(60 * S);
    assert!(
        simulator.lease.len() >= request_count + 11,
        "{:?}",
        &simulator.lease[request_count..]
    );
    assert!(!simulator.killed.contains(&Hook::Run));
    simulator.acks_lease_writes = false;
    simulator.advance(15 * S);
    assert!(simulator.killed.contains(&Hook::Run));
}

#[test]
fn slow_write_is_logged() {
    let mut simulator = writing(Simulator::running(&[]));
    simulator.advance(3 * S);
    let logged = simulator.logged("keeping the current configuration: still writing files to");
    assert_eq!(logged.len(), 1, "{logged:?}");
    simulator.end_write();
    assert_eq!(simulator.logged("resolved").len(), 1);
}

#[test]
fn first_start_includes_leadership_acquired_during_write() {
    let mut simulator = writing(group());
    simulator.see_lease(released(3));
    simulator.advance(S);
    simulator.end_write();
    assert_eq!(simulator.started, []);
    simulator.holds_writes = false;
    simulator.end_write();
    simulator.advance(S);
    let started = (&*simulator.started, &*simulator.led_at_start);
    assert_eq!(started, (&[Hook::Run][..], &[true][..]));
}
