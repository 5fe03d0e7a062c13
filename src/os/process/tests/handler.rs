//! Tests which programs count as handling a signal.

use kubesup_settings::signal::HUP;
use tokio::time::{Instant, timeout};

use super::*;

#[test]
fn finds_only_handler_that_makes_signal_safe() {
    with_processes(async |processes| {
        for (setup, expected) in [
            ("trap : HUP", true),
            ("trap '' HUP; sleep 600 & trap : HUP", true),
            (":", false),
            ("trap '' HUP", false),
            ("trap exit HUP SEGV", false),
            ("sleep 600 & trap 'kill -HUP $!' HUP", false),
        ] {
            let directory = tempfile::tempdir().expect("a directory");
            let mut script = sh(&format!("mkfifo fifo; {setup}; : >ready; read line <>fifo"));
            script.current_dir = Some(directory.path().to_owned());
            let main = processes.spawn(&script).expect("a child");
            until(|| directory.path().join("ready").exists()).await;
            let limit = Duration::from_secs(if expected { 30 } else { 1 });
            let found = timeout(limit, signal_handler(main.pid, HUP, Instant::now())).await;
            assert_eq!(found.is_ok(), expected, "{setup}");
        }
    });
}
