//! Tests the service during a slow write.

use super::*;
use crate::test_support::shell::Shell;
use kubesup_common::Hook;

/// Starts a write of `b` while the program runs with `a`.
fn writing(mut shell: Shell) -> Shell {
    shell.holds_writes = true;
    shell.see_config("b");
    shell.pass(S);
    shell
}

#[test]
fn restart_waits_for_complete_write() {
    let mut shell = writing(Shell::running(&[]));
    shell.end(Hook::Run, 1);
    shell.pass(20 * S);
    assert_eq!(shell.started, [Hook::Run]);
    shell.end_write();
    shell.pass(20 * S);
    assert_eq!(
        shell.started,
        [Hook::Run, Hook::Run],
        "no reconfigure follows"
    );
}

#[test]
fn delayed_restart_uses_old_files_if_write_fails() {
    let mut shell = Shell::running(&[]);
    shell.refuses_writes = true;
    let mut shell = writing(shell);
    shell.end(Hook::Run, 1);
    shell.pass(20 * S);
    shell.end_write();
    assert_eq!(shell.started, [Hook::Run, Hook::Run]);
}

#[test]
fn shutdown_does_not_wait_for_write() {
    let mut shell = writing(Shell::running(&[]));
    shell.tell(Input::Signal(Signal::Stop(15)));
    assert_eq!(shell.signalled, [(Hook::Run, 15)]);
    shell.end(Hook::Run, 0);
    assert_eq!(shell.exit, Some(0));
}

#[test]
fn stalled_write_blocks_neither_renewal_nor_kill() {
    let mut shell = writing(leader());
    let asked = shell.lease.len();
    shell.pass(60 * S);
    assert!(
        shell.lease.len() >= asked + 11,
        "{:?}",
        &shell.lease[asked..]
    );
    assert!(!shell.killed.contains(&Hook::Run));
    shell.answers_writes = false;
    shell.pass(15 * S);
    assert!(shell.killed.contains(&Hook::Run));
}

#[test]
fn slow_write_is_logged() {
    let mut shell = writing(Shell::running(&[]));
    shell.pass(3 * S);
    let said = shell.said("keeping the current configuration: still writing files to");
    assert_eq!(said.len(), 1, "{said:?}");
    shell.end_write();
    assert_eq!(shell.said("resolved").len(), 1);
}

#[test]
fn first_start_includes_leadership_acquired_during_write() {
    let mut shell = writing(group());
    shell.see_lease(released(3));
    shell.pass(S);
    shell.end_write();
    assert_eq!(shell.started, []);
    shell.holds_writes = false;
    shell.end_write();
    shell.pass(S);
    let started = (&*shell.started, &*shell.led_at_start);
    assert_eq!(started, (&[Hook::Run][..], &[true][..]));
}
