//! Finds and signals the remaining processes of a program. Only descendants of kubesup are signaled, regardless of
//! their process group, session or user.
//!
//! The program controls the number of processes, so a scan of `/proc` and the signaling both run in slices that do not
//! block the supervisor thread. The next scan finds processes that fork or are reparented during a scan. `SIGKILL` is
//! repeated until a scan finds no new process. Cleanup is complete if the kernel reports no children, or if two
//! consecutive scans are empty and no orphan has exited during them.

mod handler;
mod scan;
mod workers;

use std::collections::BTreeSet;
use std::time::Duration;

pub use handler::signal_handler;
use kubesup_settings::RemainingProcesses;
use kubesup_settings::signal::KILL;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, kill_process, pidfd_open, pidfd_send_signal};
use scan::{Process, Scan, Tree};
use tokio::time::Instant;
use tracing::warn;
pub use workers::{new_worker, old_workers};

use super::kill::signal_from_number;

/// Number of processes to read or signal before yielding to other work.
///
/// A slice takes about 2 ms, and probes are served between slices.
const SLICE_SIZE: usize = 128;

/// Maximum number of back-to-back scans while each scan finds new processes to kill. Later scans use the normal
/// interval.
///
/// A program that forks as fast as it is killed must not make kubesup use a whole CPU.
const MAX_IMMEDIATE_SCANS: u32 = 32;

/// Number of consecutive empty scans required if the process tree is inconsistent because a parent is missing.
///
/// A parent is always missing if `/proc` hides the processes of other users.
const CONFIRMATIONS: u32 = 4;

/// Maximum number of remaining processes that a report lists by name.
const MAX_NAMED: usize = 5;

/// Minimum delay after a scan, as a multiple of the scan's duration.
///
/// Limits scanning to 20% of a CPU.
const DELAY_FACTOR: u32 = 4;
/// Interval between scans while no process exits.
///
/// Remaining processes may fork, and the new processes also need the signal.
const RESCAN_INTERVAL: Duration = Duration::from_millis(500);

/// How long a cleanup waits for processes that have received `SIGKILL`.
///
/// Such a process is blocked in the kernel, for example on a frozen volume, and never runs its own code again. It would
/// also keep the container from ending. The lifecycle gives up on a cleanup two seconds later.
const BLOCKED_TIMEOUT: Duration = Duration::from_secs(8);

/// The signal and the targets of a process cleanup.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CleanupSpec {
    /// A process group that already received the signal. The cleanup only waits for its members.
    pub notified: Option<i32>,
    /// The signal that every other process receives once. [`ProcessCleanup::kill`] also signals the notified group.
    pub signal: i32,
    /// Children that are excluded, together with their descendants.
    pub excluded: BTreeSet<i32>,
    /// Process groups that already received `SIGKILL`. The cleanup waits for them but does not report them.
    pub killed: BTreeSet<i32>,
    /// Whether to exclude background processes in the process groups of exited hooks.
    pub excludes_background: bool,
}

/// A process cleanup, which scans until no process remains and signals each process once.
#[derive(Debug)]
pub struct ProcessCleanup {
    spec: CleanupSpec,
    work: Work,
    signaled: BTreeSet<(i32, u64)>,
    /// When the processes that have the signal no longer count. `None` unless each of them has received `SIGKILL`.
    blocked_at: Option<Instant>,
    began: Instant,
    passes: u32,
    empty: u32,
    /// The number of reaped orphans before the first of the empty scans.
    orphans: u64,
    new: usize,
    denied: usize,
    /// Whether the warning about an unreadable `/proc` was logged.
    has_warned: bool,
}

#[derive(Debug)]
enum Work {
    Idle,
    Reading(Scan),
    Signaling {
        remaining: Vec<Process>,
        next: usize,
    },
}

/// The result of a slice of cleanup work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CleanupStep {
    /// The scan is incomplete and should continue immediately.
    InProgress,
    /// Processes remain. The count is 0 if all of them just received `SIGKILL`, or if the scan failed.
    Remaining(RemainingProcesses, NextScan),
    /// No process remains.
    Done,
}

/// The schedule for the next scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NextScan {
    /// The earliest time of the next scan if a process exits.
    pub not_before: Instant,
    /// The time of the next scan if no process exits.
    pub rescan: Instant,
}

impl ProcessCleanup {
    /// Creates a cleanup that has not scanned yet.
    pub fn new(spec: CleanupSpec) -> ProcessCleanup {
        ProcessCleanup {
            blocked_at: (spec.signal == KILL).then(|| Instant::now() + BLOCKED_TIMEOUT),
            spec,
            work: Work::Idle,
            signaled: BTreeSet::new(),
            began: Instant::now(),
            passes: 0,
            empty: 0,
            orphans: 0,
            new: 0,
            denied: 0,
            has_warned: false,
        }
    }

    /// Restarts the cleanup without signaling any process twice. Returns `None` if the signal differs.
    pub fn rescan(self, spec: &CleanupSpec) -> Option<ProcessCleanup> {
        (spec.signal == self.spec.signal).then(|| ProcessCleanup {
            signaled: self.signaled,
            blocked_at: self.blocked_at,
            ..ProcessCleanup::new(spec.clone())
        })
    }

    /// Escalates to `SIGKILL` for all targets.
    pub fn kill(&mut self) {
        *self = ProcessCleanup::new(CleanupSpec {
            notified: None,
            signal: KILL,
            ..std::mem::take(&mut self.spec)
        });
    }

    /// Replaces the excluded children and the groups that already received `SIGKILL`.
    pub fn update_exclusions(&mut self, excluded: BTreeSet<i32>, killed: BTreeSet<i32>) {
        (self.spec.excluded, self.spec.killed) = (excluded, killed);
    }

    /// Runs a slice of work. `background` contains the process groups of exited hooks, and `orphans` is the
    /// number of reaped orphans.
    pub(super) fn advance(&mut self, background: &BTreeSet<i32>, orphans: u64) -> CleanupStep {
        let mut units = SLICE_SIZE;
        loop {
            match &mut self.work {
                Work::Idle => {
                    if self.empty == 0 {
                        self.orphans = orphans;
                    }
                    self.began = Instant::now();
                    self.passes = self.passes.saturating_add(1);
                    (self.new, self.denied) = (0, 0);
                    self.work = Work::Reading(Scan::begin());
                }
                Work::Reading(scan) => {
                    let Some(all) = scan.read(&mut units) else {
                        return CleanupStep::InProgress;
                    };
                    let tree = Tree::of(&all);
                    if !tree.has(own_pid()) {
                        return self.scan_failed();
                    }
                    let mut remaining = tree.descendants(own_pid(), |process| {
                        self.is_excluded(process, background, &tree)
                    });
                    self.skip_blocked(&mut remaining);
                    if remaining.is_empty() {
                        self.work = Work::Idle;
                        self.empty += 1;
                        let enough = if tree.is_inconsistent() {
                            CONFIRMATIONS
                        } else {
                            2
                        };
                        if self.empty >= enough {
                            return CleanupStep::Done;
                        }
                    } else {
                        self.empty = 0;
                        self.work = Work::Signaling { remaining, next: 0 };
                    }
                }
                Work::Signaling { remaining, next } => {
                    while let Some(process) = remaining.get(*next) {
                        if units == 0 {
                            return CleanupStep::InProgress;
                        }
                        *next += 1;
                        let identity = (process.pid, process.started);
                        let is_signaled = Some(process.group) == self.spec.notified
                            || self.spec.killed.contains(&process.group)
                            || self.signaled.contains(&identity);
                        if is_signaled {
                            continue;
                        }
                        units -= 1;
                        let sent = send(process, self.spec.signal);
                        if sent != Sent::NotYet {
                            self.signaled.insert(identity);
                            self.new += 1;
                        }
                        if sent == Sent::Denied {
                            self.denied += 1;
                            self.blocked_at = None;
                        }
                    }
                    let remaining = std::mem::take(remaining);
                    self.work = Work::Idle;
                    return CleanupStep::Remaining(self.notified(&remaining), self.next());
                }
            }
            if units == 0 {
                return CleanupStep::InProgress;
            }
        }
    }

    /// Removes the processes that have outlasted their `SIGKILL` for [`BLOCKED_TIMEOUT`].
    fn skip_blocked(&self, remaining: &mut Vec<Process>) {
        if self.blocked_at.is_none_or(|at| Instant::now() < at) {
            return;
        }
        let count = remaining.len();
        remaining.retain(|process| {
            !self.spec.killed.contains(&process.group)
                && !self.signaled.contains(&(process.pid, process.started))
        });
        if remaining.is_empty() && count > 0 && self.empty == 0 {
            warn!(
                count,
                "some processes are still running after SIGKILL, continuing without waiting"
            );
        }
    }

    /// Returns the result of the empty scans, once all exited orphans are reaped.
    ///
    /// A process that keeps forking and exiting can be missing from every scan, but it leaves exited orphans behind.
    pub(super) fn confirm(&mut self, orphans: u64) -> CleanupStep {
        if orphans == self.orphans {
            return CleanupStep::Done;
        }
        self.empty = 0;
        CleanupStep::Remaining(RemainingProcesses::default(), self.next())
    }

    /// Handles a failed scan, which does not even list kubesup. Processes may remain, so the scan repeats until the
    /// lifecycle timeout expires.
    fn scan_failed(&mut self) -> CleanupStep {
        if !self.has_warned {
            self.has_warned = true;
            warn!(
                "cannot scan for remaining processes: /proc is unreadable, retrying; kubesup may have reached \
                 its open file limit"
            );
        }
        self.work = Work::Idle;
        self.empty = 0;
        CleanupStep::Remaining(RemainingProcesses::default(), self.next())
    }

    fn is_excluded(&self, process: &Process, background: &BTreeSet<i32>, tree: &Tree<'_>) -> bool {
        self.spec.excluded.contains(&process.pid)
            || self.spec.excludes_background
                && Some(process.group) != self.spec.notified
                && background.contains(&process.group)
                // The hook has exited, so a process with the hook's PID means that the ID was reused.
                && !tree.has(process.group)
    }

    fn notified(&self, remaining: &[Process]) -> RemainingProcesses {
        let name = |process: &Process| (process.pid, scan::name(process.pid).unwrap_or_default());
        let is_reportable = |process: &&Process| !self.spec.killed.contains(&process.group);
        let reportable = remaining.iter().filter(is_reportable);
        RemainingProcesses {
            processes: reportable.clone().count(),
            first: reportable.take(MAX_NAMED).map(name).collect(),
            not_permitted: self.denied,
        }
    }

    fn next(&self) -> NextScan {
        let now = Instant::now();
        let elapsed = now.saturating_duration_since(self.began);
        let may_still_fork =
            self.spec.signal == KILL && self.new > 0 && self.passes < MAX_IMMEDIATE_SCANS;
        NextScan {
            not_before: now + elapsed * DELAY_FACTOR,
            rescan: if may_still_fork {
                now
            } else {
                now + RESCAN_INTERVAL.max(elapsed * DELAY_FACTOR)
            },
        }
    }
}

fn own_pid() -> i32 {
    i32::try_from(std::process::id()).unwrap_or(i32::MAX)
}

/// The result of sending a signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// The signal was sent, or the process no longer exists.
    Yes,
    /// Permission was denied.
    Denied,
    /// kubesup lacked the resources to verify the identity of the process.
    NotYet,
}

/// Signals exactly this process. Opens a pidfd and then checks the start time, to guard against PID reuse.
fn send(process: &Process, signal: i32) -> Sent {
    let (Some(pid), Some(signal)) = (Pid::from_raw(process.pid), signal_from_number(signal)) else {
        return Sent::Yes;
    };
    let pinned = match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(pinned) => Some(pinned),
        Err(Errno::SRCH) => return Sent::Yes,
        // The kernel or a sandbox does not allow pidfds, or no file descriptor is available.
        Err(_) => None,
    };
    let sent = match (scan::is_same_process(process), pinned) {
        (Err(_), _) => return Sent::NotYet,
        // The process has exited since the scan.
        (Ok(false), _) => return Sent::Yes,
        (Ok(true), Some(pinned)) => pidfd_send_signal(&pinned, signal),
        (Ok(true), None) => kill_process(pid, signal),
    };
    if sent == Err(Errno::PERM) {
        Sent::Denied
    } else {
        Sent::Yes
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    /// Simulates file descriptor exhaustion, which makes `/proc` unreadable.
    #[test]
    fn failed_scan_does_not_complete_cleanup() {
        let mut cleanup = ProcessCleanup::new(CleanupSpec::default());
        for _ in 0..2 * CONFIRMATIONS {
            let error = io::Error::from(Errno::MFILE);
            cleanup.work = Work::Reading(Scan::of(Err(error)));
            let step = cleanup.advance(&BTreeSet::new(), 0);
            assert!(
                matches!(&step, CleanupStep::Remaining(remaining, _) if remaining.processes == 0),
                "{step:?}"
            );
        }
    }
}
