//! Tests rollback after the program fails with the latest revision.

use serde_json::json;

use super::{S, Signal};
use crate::Input;
use crate::test_support::shell::{Shell, package};
use kubesup_common::Hook;
use kubesup_common::settings::Key;

const APP: &str = "config/app.conf";

/// Returns a program without a `reconfigure` hook, for which `a` is the last known good revision.
fn without_hook(given: &[(Key, &str)]) -> Shell {
    let mut package = package();
    package.hooks.remove(&Hook::Reconfigure);
    let mut shell = Shell::of(package, given);
    shell.see_pod(json!({}));
    shell.see_config("a");
    shell.pass(60 * S);
    shell
}

fn starts(shell: &Shell) -> usize {
    shell
        .started
        .iter()
        .filter(|job| **job == Hook::Run)
        .count()
}

#[test]
fn what_a_reload_refused_is_not_what_the_next_start_takes_but_is_told_again_when_that_is_up() {
    let mut shell = Shell::running(&[]);
    shell.see_config("b");
    shell.pass(S / 2);
    shell.end(Hook::Reconfigure, 1);
    shell.end(Hook::Run, 137);
    assert_eq!(shell.disk[APP], "a leads=false");
    let rejections = shell.service.snapshot().rejections.concat();
    assert!(rejections.contains("was not taken over"), "{rejections}");
    assert_eq!(starts(&shell), 1, "it waits for its pause");
    shell.pass(S);
    assert_eq!(starts(&shell), 2);
    assert_eq!(shell.disk[APP], "a leads=false");
    shell.pass(2 * S);
    assert_eq!(shell.disk[APP], "b leads=false");
    assert_eq!(shell.started.last(), Some(&Hook::Reconfigure));
    shell.end(Hook::Reconfigure, 0);
    let snapshot = shell.service.snapshot();
    assert_eq!(snapshot.rejections, [""; 0]);
    assert_eq!(
        snapshot.revisions.taken_over.map(|known| known.id),
        snapshot.revisions.candidate.map(|known| known.id)
    );
}

#[test]
fn a_restart_that_fails_is_tried_twice_and_the_live_view_is_the_one_of_now() {
    let mut shell = without_hook(&[]);
    shell.see_config("b");
    shell.pass(S);
    shell.end(Hook::Run, 0);
    assert_eq!(starts(&shell), 2);
    shell.end(Hook::Run, 1);
    shell.pass(5 * S);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (3, "b leads=false"));
    shell.end(Hook::Run, 1);
    shell.pass(10 * S);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (4, "a leads=false"));
    let snapshot = shell.service.snapshot();
    assert!(
        snapshot.rejections[0].contains("has failed"),
        "{:?}",
        snapshot.rejections
    );
    let [candidate, taken_over] = [snapshot.revisions.candidate, snapshot.revisions.taken_over]
        .map(|known| known.expect("one").id);
    assert_ne!(candidate, taken_over);
    assert_eq!(snapshot.revisions.in_force.expect("one").id, taken_over);
    // Other cluster state changes do not end the rollback.
    shell.see_pod(json!({"another": "annotation"}));
    shell.pass(60 * S);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (4, "a leads=false"));
    shell.see_config("c");
    shell.pass(S);
    shell.end(Hook::Run, 0);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (5, "c leads=false"));
    assert_eq!(shell.service.snapshot().rejections, [""; 0]);
}

#[test]
fn the_last_failure_of_the_budget_is_not_spent_on_what_is_new() {
    let mut shell = without_hook(&[(Key::RestartBudget, "2/5m")]);
    shell.see_config("b");
    shell.pass(S);
    shell.end(Hook::Run, 0);
    shell.end(Hook::Run, 1);
    shell.pass(5 * S);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (3, "a leads=false"));
    assert_eq!(shell.exit, None);
}

#[test]
fn hup_has_what_failed_tried_again() {
    let mut shell = without_hook(&[]);
    shell.see_config("b");
    shell.pass(S);
    shell.end(Hook::Run, 0);
    for _ in 0..2 {
        shell.end(Hook::Run, 1);
        shell.pass(10 * S);
    }
    assert_eq!((starts(&shell), &*shell.disk[APP]), (4, "a leads=false"));
    shell.tell(Input::Signal(Signal::Hangup));
    shell.pass(S);
    assert_eq!(shell.disk[APP], "b leads=false");
}

#[test]
fn a_start_waits_for_its_files_and_takes_those_that_are_there_when_they_cannot_be_made() {
    let mut shell = Shell::running(&[(Key::ServiceMinBackoffPeriod, "0s")]);
    shell.see_config("b");
    shell.pass(S / 2);
    shell.end(Hook::Reconfigure, 1);
    shell.holds_renderings = true;
    shell.end(Hook::Run, 1);
    shell.pass(S);
    assert_eq!(starts(&shell), 1);
    shell.holds_renderings = false;
    shell.let_go();
    assert_eq!((starts(&shell), &*shell.disk[APP]), (2, "a leads=false"));
    shell.pass(2 * S);
    shell.end(Hook::Reconfigure, 1);
    shell.refuses_writes = true;
    shell.end(Hook::Run, 1);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (3, "b leads=false"));
}

#[test]
fn an_edit_while_a_start_waits_for_its_files_counts_as_soon_as_these_are_there() {
    let mut shell = Shell::running(&[]);
    shell.see_config("b");
    shell.pass(S / 2);
    shell.end(Hook::Reconfigure, 1);
    shell.holds_renderings = true;
    shell.end(Hook::Run, 1);
    shell.see_config("c");
    shell.holds_renderings = false;
    shell.let_go();
    shell.pass(5 * S);
    assert_eq!(shell.disk[APP], "c leads=false");
    assert_eq!(starts(&shell), 2);
}
