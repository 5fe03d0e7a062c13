//! Tests the `file-updated` hook.

use super::*;

#[test]
fn file_changes_run_hook_serially() {
    let mut life = Harness::new(policy());
    life.rendered(&[RUN, FILE_UPDATED]);
    assert_eq!(life.feed(Event::FilesUpdated), ["start file-updated"]);
    assert_eq!(life.feed(Event::FilesUpdated), [""; 0]);
    assert_eq!(life.feed(Event::FilesUpdated), [""; 0]);
    assert_eq!(life.ended(Hook::FileUpdated, 0), ["start file-updated"]);
    assert_eq!(
        life.ended(Hook::FileUpdated, 7),
        [""; 0],
        "a failure is not retried"
    );
}

#[test]
fn change_during_init_runs_hook_after_startup() {
    let mut life = Harness::new(policy());
    assert_eq!(life.feed(Event::FilesUpdated), [""; 0]);
    assert_eq!(
        life.rendered(&[RUN, FILE_UPDATED, ("hooks/init", "1")]),
        ["start init"],
        "changes before init need no hook"
    );
    assert_eq!(life.feed(Event::FilesUpdated), [""; 0]);
    assert_eq!(
        life.ended(Hook::Init, 0),
        ["start run", "start file-updated"]
    );
}

#[test]
fn hung_hook_is_killed_and_stale_result_ignored() {
    let mut life = Harness::new(policy());
    life.rendered(&[RUN, FILE_UPDATED]);
    life.feed(Event::FilesUpdated);
    assert_eq!(life.after(60 * S), ["kill file-updated"]);
    life.ended(Hook::FileUpdated, 137);
    life.feed(Event::FilesUpdated);
    assert_eq!(life.ended(Hook::Run, 1), ["kill file-updated"]);
    assert_eq!(
        life.feed(Event::FilesUpdated),
        [""; 0],
        "no second hook starts while the old hook is running"
    );
    assert_eq!(life.ended(Hook::FileUpdated, 137), [""; 0]);
    assert_eq!(life.next(), ["start run"]);
    assert_eq!(life.feed(Event::FilesUpdated), ["start file-updated"]);
}

#[test]
fn changes_are_ignored_without_hook_or_during_shutdown() {
    let mut life = Harness::new(policy());
    life.rendered(&[RUN]);
    assert_eq!(life.feed(Event::FilesUpdated), [""; 0]);
    let mut life = Harness::new(policy());
    life.rendered(&[RUN, FILE_UPDATED]);
    life.stop();
    assert_eq!(life.feed(Event::FilesUpdated), [""; 0]);
}
