//! Tests which processes count as a new worker.

use kubesup_settings::signal::HUP;
use tokio::time::{Instant, timeout};

use super::*;

/// A subshell that waits without a child, as a worker does.
const WORKER: &str = "(read line <fifo) &";

/// Returns whether a script that runs `at_start`, and then `at_signal`, has a new worker.
async fn has_new_worker(processes: &Processes, at_start: &str, at_signal: &str) -> bool {
    let directory = tempfile::tempdir().expect("a directory");
    let mut script = sh(&format!(
        "mkfifo fifo; trap '{at_signal}' HUP; {at_start}
        sleep 0.1; touch ready; while :; do sleep 0.1; done"
    ));
    script.current_dir = Some(directory.path().to_owned());
    let main = processes.spawn(&script).expect("a child");
    until(|| directory.path().join("ready").exists()).await;
    let since = Instant::now();
    assert!(processes.signal(main.pid, HUP));
    let mut hook = sh(&format!("{WORKER} wait"));
    hook.current_dir = script.current_dir;
    let _hook = processes.spawn(&hook).expect("a child");
    let found = timeout(Duration::from_secs(4), new_worker(main.pid, since)).await;
    found.is_ok()
}

#[test]
fn finds_new_worker_behind_wrapper() {
    with_processes(async |processes| {
        assert!(has_new_worker(&processes, WORKER, WORKER).await);
        let wrapped = format!("sh -c \"{WORKER} wait\" &");
        assert!(has_new_worker(&processes, "", &wrapped).await);
    });
}

#[test]
fn ignores_old_workers_commands_subshells_and_hooks() {
    with_processes(async |processes| {
        let others = "sleep 600 & (sleep 600; :) &";
        assert!(!has_new_worker(&processes, WORKER, others).await);
    });
}

#[test]
fn ignores_workers_that_keep_exiting() {
    with_processes(async |processes| {
        let crashing = format!("while :; do {WORKER} timeout 0.2 tail -f /dev/null; kill $!; done");
        assert!(!has_new_worker(&processes, "", &crashing).await);
    });
}
