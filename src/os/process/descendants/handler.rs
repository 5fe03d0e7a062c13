//! Detects that a program has installed its own handler for a signal. In case of doubt, it has not.

use std::time::Duration;

use rustix::process::Signal;
use tokio::time::Instant;

use super::scan::{Scan, Tree};
use crate::blocking::Blocking;

/// The interval between scans for the handler.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until `since`, and then until the process `main` handles `signal` and its descendants survive that signal.
pub async fn signal_handler(main: i32, signal: i32, since: Instant) {
    tokio::time::sleep_until(since).await;
    let scan = move || is_prepared(main, signal);
    while Blocking::spawn("handler", scan).wait().await != Some(Ok(true)) {
        tokio::time::sleep(SCAN_INTERVAL).await;
    }
}

fn is_prepared(main: i32, signal: i32) -> bool {
    // Go, the JVM and some shells catch many signals from the start, only to exit. Unlike most programs, they also
    // catch `SIGSEGV`.
    let handles = |pid| has(pid, "SigCgt:", signal) && !has(pid, "SigCgt:", Signal::SEGV.as_raw());
    let mut units = usize::MAX;
    // A wrapper can forward the signal to a child that is still starting.
    handles(main)
        && Scan::begin().read(&mut units).is_some_and(|all| {
            let descendants = Tree::of(&all).descendants(main, |_| false);
            descendants
                .iter()
                .all(|child| handles(child.pid) || has(child.pid, "SigIgn:", signal))
        })
}

/// Returns whether a signal mask in `/proc/PID/status` contains the signal. Bit 0 is signal 1.
fn has(pid: i32, field: &str, signal: i32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix(field));
    let mask = mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| (mask >> (signal - 1)) & 1 == 1)
}
