//! Tests the `check` setting, which validates the new files in place, with a ConfigMap in `files`.

use std::fs;

use serde_json::json;

use crate::support::files_pod::FilesPod;
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::volume::Volume;
use crate::support::wait_until;

/// Prints its file at each start and reload, and exits if the file contains `typo`. Like a real server, it reads the
/// file some time after the signal.
const PROGRAM: &str = "load() { sleep 0.3; cat $DIR/app >$DIR/loaded; echo $(cat $DIR/loaded); ! grep -q typo $DIR/loaded || exit 1; }
trap load HUP; load; while :; do sleep 0.1; done";

/// Rejects `typo` in the ConfigMap, and any change while the file `reject` exists.
const CHECK: &str = "sh -c 'sleep 0.5; ! grep typo $DIR/app && test ! -e $DIR/reject'";

fn pod(check: &str) -> FilesPod {
    let annotations = json!({
        "kubesup.dev/check": check,
        "kubesup.dev/reconfigure": "signal:HUP",
        "kubesup.dev/stability-window": "10m",
        "kubesup.dev/health-check": "exec:sh -c 'grep -qsv unhealthy $DIR/loaded || exit 2'",
        "kubesup.dev/health-check-threshold": "2",
    });
    FilesPod::new("first", annotations)
}

fn start(builder: Builder) -> Kubesup {
    let kubesup = builder.command(&["sh", "-c", PROGRAM]).start();
    kubesup.wait_ready();
    kubesup
}

#[test]
fn rejected_edit_never_reaches_running_program() {
    let (pod, mut secret) = (pod(CHECK), Volume::new(&[("tls", b"old")]));
    let kubesup = start(pod.kubesup().flag("--watch", &secret.path()));
    pod.edit("typo");
    kubesup.wait_readyz("the check command");
    // The renewal causes a reload, and another check of the edit.
    secret.update(&[("tls", b"new")]);
    kubesup.wait_printed("first\nfirst\n");
    pod.edit("fixed");
    kubesup.wait_printed("first\nfirst\nfixed\n");
}

#[test]
fn restart_during_check_loads_previous_files() {
    let pod = pod("sh -c '! grep typo $DIR/app || { touch $DIR/checking; sleep 3; false; }'");
    let kubesup = start(pod.kubesup());
    pod.edit("typo");
    wait_until(
        "the check runs",
        || pod.dir.path().join("checking").exists(),
        |exists| *exists,
    );
    kubesup.run_subcommand(&["restart"]);
    kubesup.wait_printed("first\nfirst\n");
}

#[test]
fn failing_check_does_not_block_first_start() {
    start(pod("false").kubesup()).wait_printed("first\n");
}

#[test]
fn check_delays_reload_for_watched_file() {
    let (pod, mut secret) = (pod(CHECK), Volume::new(&[("tls", b"old")]));
    let kubesup = start(pod.kubesup().flag("--watch", &secret.path()));
    pod.dir.write("reject", "");
    secret.update(&[("tls", b"new")]);
    kubesup.wait_readyz("the check command");
    assert_eq!(kubesup.output(), "first\n");
    fs::remove_file(pod.dir.path().join("reject")).expect("removed");
    kubesup.wait_printed("first\nfirst\n");
}

#[test]
fn health_check_rolls_back_edit_that_passed_check() {
    let pod = pod(CHECK);
    let kubesup = start(pod.kubesup());
    pod.edit("unhealthy");
    wait_until(
        "the program reloads the previous file",
        || (kubesup.output(), kubesup.log()),
        |(output, _)| output.starts_with("first\nunhealthy\nfirst\n"),
    );
}

#[test]
fn edits_take_effect_if_program_replaces_link() {
    let pod = pod(CHECK);
    // `sed -i` replaces the link with a regular file before each load.
    let program = PROGRAM.replace("sleep 0.3", "sed -i '' $DIR/app");
    let builder = pod.kubesup().flag("--link-replace", "true");
    let kubesup = builder.command(&["sh", "-c", &program]).start();
    kubesup.wait_ready();
    assert!(!pod.dir.path().join("app").is_symlink());
    pod.edit("typo");
    kubesup.wait_readyz("the check command");
    pod.edit("unhealthy");
    wait_until(
        "the program loads the edit, and then the previous file",
        || (kubesup.output(), kubesup.log()),
        |(output, _)| output.starts_with("first\nunhealthy\nfirst\n"),
    );
}
