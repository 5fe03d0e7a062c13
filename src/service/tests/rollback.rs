//! Tests rollback after the program fails with the latest revision.

use kubesup_common::Hook;
use kubesup_common::settings::Key;
use serde_json::json;

use super::{S, Signal};
use crate::Input;
use crate::test_support::simulator::{Simulator, package};

const APP: &str = "config/app.conf";

/// Returns a program without a `reconfigure` hook, for which `a` is the last known good revision.
fn without_hook(given: &[(Key, &str)]) -> Simulator {
    let mut package = package();
    package.hooks.remove(&Hook::Reconfigure);
    let mut shell = Simulator::of(package, given);
    shell.see_pod(json!({}));
    shell.see_config("a");
    shell.advance(60 * S);
    shell
}

fn starts(shell: &Simulator) -> usize {
    shell
        .started
        .iter()
        .filter(|job| **job == Hook::Run)
        .count()
}

#[test]
fn exit_after_failed_reload_rolls_back_then_retries() {
    let mut shell = Simulator::running(&[]);
    shell.see_config("b");
    shell.advance(S / 2);
    shell.end(Hook::Reconfigure, 1);
    shell.end(Hook::Run, 137);
    assert_eq!(shell.disk[APP], "a leads=false");
    let rejections = shell.service.snapshot().rejections.concat();
    assert!(
        rejections.contains("the program exited before applying revision"),
        "{rejections}"
    );
    assert_eq!(starts(&shell), 1, "waits for the backoff");
    shell.advance(S);
    assert_eq!(starts(&shell), 2);
    assert_eq!(shell.disk[APP], "a leads=false");
    shell.advance(2 * S);
    assert_eq!(shell.disk[APP], "b leads=false");
    assert_eq!(shell.started.last(), Some(&Hook::Reconfigure));
    shell.end(Hook::Reconfigure, 0);
    let snapshot = shell.service.snapshot();
    assert_eq!(snapshot.rejections, [""; 0]);
    assert_eq!(
        snapshot.revisions.applied.map(|known| known.id),
        snapshot.revisions.latest.map(|known| known.id)
    );
}

#[test]
fn two_failed_restarts_roll_back() {
    let mut shell = without_hook(&[]);
    shell.see_config("b");
    shell.advance(S);
    shell.end(Hook::Run, 0);
    assert_eq!(starts(&shell), 2);
    shell.end(Hook::Run, 1);
    shell.advance(5 * S);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (3, "b leads=false"));
    shell.end(Hook::Run, 1);
    shell.advance(10 * S);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (4, "a leads=false"));
    let snapshot = shell.service.snapshot();
    assert!(
        snapshot.rejections[0].contains(" failed: "),
        "{:?}",
        snapshot.rejections
    );
    let [latest, applied] =
        [snapshot.revisions.latest, snapshot.revisions.applied].map(|known| known.expect("one").id);
    assert_ne!(latest, applied);
    assert_eq!(snapshot.revisions.current.expect("one").id, applied);
    // Other cluster state changes do not end the rollback.
    shell.see_pod(json!({"another": "annotation"}));
    shell.advance(60 * S);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (4, "a leads=false"));
    shell.see_config("c");
    shell.advance(S);
    shell.end(Hook::Run, 0);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (5, "c leads=false"));
    assert_eq!(shell.service.snapshot().rejections, [""; 0]);
}

#[test]
fn last_budgeted_restart_uses_previous_revision() {
    let mut shell = without_hook(&[(Key::RestartBudget, "2/5m")]);
    shell.see_config("b");
    shell.advance(S);
    shell.end(Hook::Run, 0);
    shell.end(Hook::Run, 1);
    shell.advance(5 * S);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (3, "a leads=false"));
    assert_eq!(shell.exit, None);
}

#[test]
fn sighup_retries_failed_revision() {
    let mut shell = without_hook(&[]);
    shell.see_config("b");
    shell.advance(S);
    shell.end(Hook::Run, 0);
    for _ in 0..2 {
        shell.end(Hook::Run, 1);
        shell.advance(10 * S);
    }
    assert_eq!((starts(&shell), &*shell.disk[APP]), (4, "a leads=false"));
    shell.send(Input::Signal(Signal::Hangup));
    shell.advance(S);
    assert_eq!(shell.disk[APP], "b leads=false");
}

#[test]
fn restart_waits_for_rollback_files_unless_write_fails() {
    let mut shell = Simulator::running(&[(Key::ServiceMinBackoffPeriod, "0s")]);
    shell.see_config("b");
    shell.advance(S / 2);
    shell.end(Hook::Reconfigure, 1);
    shell.holds_renders = true;
    shell.end(Hook::Run, 1);
    shell.advance(S);
    assert_eq!(starts(&shell), 1);
    shell.holds_renders = false;
    shell.finish_render();
    assert_eq!((starts(&shell), &*shell.disk[APP]), (2, "a leads=false"));
    shell.advance(2 * S);
    shell.end(Hook::Reconfigure, 1);
    shell.fails_writes = true;
    shell.end(Hook::Run, 1);
    assert_eq!((starts(&shell), &*shell.disk[APP]), (3, "b leads=false"));
}

#[test]
fn edit_during_rollback_is_applied_afterwards() {
    let mut shell = Simulator::running(&[]);
    shell.see_config("b");
    shell.advance(S / 2);
    shell.end(Hook::Reconfigure, 1);
    shell.holds_renders = true;
    shell.end(Hook::Run, 1);
    shell.see_config("c");
    shell.holds_renders = false;
    shell.finish_render();
    shell.advance(5 * S);
    assert_eq!(shell.disk[APP], "c leads=false");
    assert_eq!(starts(&shell), 2);
}
