//! Tests the service during a slow write.

use kubesup_settings::Hook;

use super::*;
use crate::test_support::simulator::Simulator;

/// Starts a write of `b` while the program runs with `a`.
fn writing(mut shell: Simulator) -> Simulator {
    shell.holds_writes = true;
    shell.see_config("b");
    shell.advance(S);
    shell
}

#[test]
fn restart_waits_for_complete_write() {
    let mut shell = writing(Simulator::running(&[]));
    shell.end(Hook::Run, 1);
    shell.advance(20 * S);
    assert_eq!(shell.started, [Hook::Run]);
    shell.end_write();
    shell.advance(20 * S);
    assert_eq!(
        shell.started,
        [Hook::Run, Hook::Run],
        "no reconfigure follows"
    );
}

#[test]
fn delayed_restart_uses_old_files_if_write_fails() {
    let mut shell = Simulator::running(&[]);
    shell.fails_writes = true;
    let mut shell = writing(shell);
    shell.end(Hook::Run, 1);
    shell.advance(20 * S);
    shell.end_write();
    assert_eq!(shell.started, [Hook::Run, Hook::Run]);
}

#[test]
fn shutdown_does_not_wait_for_write() {
    let mut shell = writing(Simulator::running(&[]));
    shell.send(Input::Signal(Signal::Stop(15)));
    assert_eq!(shell.signalled, [(Hook::Run, 15)]);
    shell.end(Hook::Run, 0);
    assert_eq!(shell.exit, Some(0));
}

#[test]
fn stalled_write_blocks_neither_renewal_nor_kill() {
    let mut shell = writing(leader());
    let request_count = shell.lease.len();
    shell.advance(60 * S);
    assert!(
        shell.lease.len() >= request_count + 11,
        "{:?}",
        &shell.lease[request_count..]
    );
    assert!(!shell.killed.contains(&Hook::Run));
    shell.acks_lease_writes = false;
    shell.advance(15 * S);
    assert!(shell.killed.contains(&Hook::Run));
}

#[test]
fn slow_write_is_logged() {
    let mut shell = writing(Simulator::running(&[]));
    shell.advance(3 * S);
    let logged = shell.logged("keeping the current configuration: still writing files to");
    assert_eq!(logged.len(), 1, "{logged:?}");
    shell.end_write();
    assert_eq!(shell.logged("resolved").len(), 1);
}

#[test]
fn first_start_includes_leadership_acquired_during_write() {
    let mut shell = writing(group());
    shell.see_lease(released(3));
    shell.advance(S);
    shell.end_write();
    assert_eq!(shell.started, []);
    shell.holds_writes = false;
    shell.end_write();
    shell.advance(S);
    let started = (&*shell.started, &*shell.led_at_start);
    assert_eq!(started, (&[Hook::Run][..], &[true][..]));
}
