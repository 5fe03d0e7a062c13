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
fn nothing_is_started_with_a_part_of_the_files_and_a_start_that_waited_has_all_of_them() {
    let mut shell = writing(Shell::running(&[]));
    shell.end(Hook::Run, 1);
    shell.pass(20 * S);
    assert_eq!(shell.started, [Hook::Run]);
    shell.end_write();
    shell.pass(20 * S);
    assert_eq!(
        shell.started,
        [Hook::Run, Hook::Run],
        "and it is told of nothing"
    );
}

#[test]
fn a_start_that_waited_begins_with_what_was_there_when_the_write_fails() {
    let mut shell = Shell::running(&[]);
    shell.refuses_writes = true;
    let mut shell = writing(shell);
    shell.end(Hook::Run, 1);
    shell.pass(20 * S);
    shell.end_write();
    assert_eq!(shell.started, [Hook::Run, Hook::Run]);
}

#[test]
fn a_stop_does_not_wait_for_the_disk() {
    let mut shell = writing(Shell::running(&[]));
    shell.tell(Input::Signal(Signal::Stop(15)));
    assert_eq!(shell.signalled, [(Hook::Run, 15)]);
    shell.end(Hook::Run, 0);
    assert_eq!(shell.exit, Some(0));
}

#[test]
fn who_leads_while_the_disk_stands_still_renews_the_lease_and_is_killed_when_that_is_lost() {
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
fn the_log_says_what_is_waited_for() {
    let mut shell = writing(Shell::running(&[]));
    shell.pass(3 * S);
    let said = shell.said("what was there before stays in force: files are still being written to");
    assert_eq!(said.len(), 1, "{said:?}");
    shell.end_write();
    assert_eq!(shell.said("no more").len(), 1);
}

#[test]
fn a_lead_that_is_won_while_files_are_written_is_in_those_of_the_first_start() {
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
