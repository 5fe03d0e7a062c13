//! Detects that a program has started a new worker process.
//!
//! A worker is a descendant of the main process that has not called `exec`, and that has no children. This excludes the
//! commands and subshells of a wrapper script. Hooks and the kubelet's exec probes are not descendants.

use std::time::Duration;

use tokio::time::Instant;

use super::scan::{Process, Scan, Tree};
use crate::blocking::Blocking;
use crate::clock;

/// How long a new worker must stay alive.
///
/// A worker that cannot use its configuration exits within this time.
const MIN_WORKER_AGE: Duration = Duration::from_secs(1);

/// The interval between scans for a new worker.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);

/// The unit of the start time in `/proc`. `USER_HZ` is 100 on all supported architectures.
const TICK: Duration = Duration::from_millis(10);

/// Waits until the process `main` has a worker that started after `since` and has stayed alive.
pub async fn new_worker(main: i32, since: Instant) {
    let first = ticks(clock::boot().saturating_sub(since.elapsed()));
    tokio::time::sleep_until(since + MIN_WORKER_AGE).await;
    loop {
        let scan = move || {
            let last = ticks(clock::boot().saturating_sub(MIN_WORKER_AGE));
            let mut workers = workers(main).into_iter();
            workers.any(|worker| (first..=last).contains(&worker.started))
        };
        if Blocking::spawn("workers", scan).wait().await == Some(Ok(true)) {
            return;
        }
        tokio::time::sleep(SCAN_INTERVAL).await;
    }
}

/// Returns the number of workers of the process `main` that started before `since`.
pub async fn old_workers(main: i32, since: Instant) -> usize {
    let first = ticks(clock::boot().saturating_sub(since.elapsed()));
    let scan = move || workers(main).iter().filter(|it| it.started < first).count();
    let count = Blocking::spawn("workers", scan).wait().await;
    count.and_then(Result::ok).unwrap_or_default()
}

fn ticks(since_boot: Duration) -> u64 {
    u64::try_from(since_boot.as_nanos() / TICK.as_nanos()).unwrap_or(u64::MAX)
}

/// Scans `/proc` for the workers of a main process.
fn workers(main: i32) -> Vec<Process> {
    let mut units = usize::MAX;
    let all = Scan::begin().read(&mut units).unwrap_or_default();
    let tree = Tree::of(&all);
    let mut workers = tree.descendants(main, |_| false);
    workers.retain(|process| process.is_fork && !tree.has_children(process.pid));
    workers
}
