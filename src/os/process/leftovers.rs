//! Finds and signals the remaining processes of a program. Only descendants of kubesup are signaled, regardless of
//! their process group, session or user.
//!
//! The program controls the number of processes, so a scan of `/proc` and the signaling both run in slices that do not
//! block the supervisor thread. The next scan finds processes that fork or are reparented during a scan. `SIGKILL` is
//! repeated until a scan finds no new process. Cleanup is complete if the kernel reports no children, or if two
//! consecutive scans are empty.

mod scan;

use std::collections::BTreeSet;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, kill_process, pidfd_open, pidfd_send_signal};
use tokio::time::Instant;
use tracing::warn;

use super::kill::named;
use kubesup_common::Left;
use kubesup_common::signal::KILL;
pub(super) use scan::stat;
use scan::{Process, Scan, Tree};

/// Number of processes to read or signal before yielding to other work.
///
/// Rationale: a slice takes about 2 ms, and probes are served between slices.
const SLICE: usize = 128;

/// Maximum number of back-to-back scans while each scan finds new processes to kill. Later scans use the normal
/// interval.
///
/// Rationale: a program that forks as fast as it is killed must not make kubesup use a whole CPU.
const PASSES: u32 = 32;

/// Number of consecutive empty scans required if the process tree is inconsistent because a parent is missing.
///
/// Rationale: a parent is always missing if `/proc` hides the processes of other users.
const CONFIRMATIONS: u32 = 4;

/// Maximum number of remaining processes that a report lists by name.
///
/// Rationale: the list must fit on a log line.
const NAMED: usize = 5;

/// Minimum delay after a scan, as a multiple of the scan's duration.
///
/// Rationale: limits scanning to 20% of a CPU.
const REST: u32 = 4;
/// Interval between scans while no process exits.
///
/// Rationale: remaining processes may fork, and the new processes also need the signal.
const AGAIN: Duration = Duration::from_millis(500);

/// The signal and the targets of a process cleanup.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Aim {
    /// A process group that already received the signal. The cleanup only waits for its members.
    pub told: Option<i32>,
    /// The signal that every other process receives once. `SIGKILL` also goes to the notified group.
    pub signal: i32,
    /// Children that are excluded, together with their descendants.
    pub spared: BTreeSet<i32>,
    /// Process groups that already received `SIGKILL`. The cleanup waits for them but does not report them.
    pub killed: BTreeSet<i32>,
    /// Whether to exclude background processes in the process groups of exited hooks.
    pub spares_background: bool,
}

/// A process cleanup, which scans until no process remains and signals each process once.
#[derive(Debug)]
pub struct Sweep {
    aim: Aim,
    work: Work,
    signalled: BTreeSet<(i32, u64)>,
    began: Instant,
    passes: u32,
    empty: u32,
    new: usize,
    refused: usize,
    /// Whether the warning about an unreadable `/proc` was logged.
    blind: bool,
}

#[derive(Debug)]
enum Work {
    Idle,
    Reading(Scan),
    Telling { left: Vec<Process>, next: usize },
}

/// The result of a slice of cleanup work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Look {
    /// The scan is incomplete and should continue immediately.
    More,
    /// Processes remain. The count is 0 if all of them just received `SIGKILL`, or if the scan failed.
    Left(Left, Next),
    /// No process remains.
    Nothing,
}

/// The schedule for the next scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Next {
    /// The earliest time of the next scan if a process exits.
    pub not_before: Instant,
    /// The time of the next scan if no process exits.
    pub again: Instant,
}

impl Sweep {
    /// Creates a cleanup that has not scanned yet.
    pub fn new(aim: Aim) -> Sweep {
        Sweep {
            aim,
            work: Work::Idle,
            signalled: BTreeSet::new(),
            began: Instant::now(),
            passes: 0,
            empty: 0,
            new: 0,
            refused: 0,
            blind: false,
        }
    }

    /// Restarts the cleanup without signaling any process twice. Returns `None` if the signal differs.
    pub fn again(self, aim: &Aim) -> Option<Sweep> {
        (aim.signal == self.aim.signal).then(|| Sweep {
            signalled: self.signalled,
            ..Sweep::new(aim.clone())
        })
    }

    /// Escalates to `SIGKILL` for all targets.
    pub fn kill(&mut self) {
        *self = Sweep::new(Aim {
            told: None,
            signal: KILL,
            ..std::mem::take(&mut self.aim)
        });
    }

    /// Replaces the excluded children and the groups that already received `SIGKILL`.
    pub fn follow(&mut self, spared: BTreeSet<i32>, killed: BTreeSet<i32>) {
        (self.aim.spared, self.aim.killed) = (spared, killed);
    }

    /// Runs a slice of work. `background` contains the process groups of exited hooks.
    pub(super) fn advance(&mut self, background: &BTreeSet<i32>) -> Look {
        let mut units = SLICE;
        loop {
            match &mut self.work {
                Work::Idle => {
                    self.began = Instant::now();
                    self.passes = self.passes.saturating_add(1);
                    (self.new, self.refused) = (0, 0);
                    self.work = Work::Reading(Scan::begin());
                }
                Work::Reading(scan) => {
                    let Some(all) = scan.read(&mut units) else {
                        return Look::More;
                    };
                    let tree = Tree::of(&all);
                    if !tree.has(own()) {
                        return self.saw_nobody();
                    }
                    let left =
                        tree.below(own(), |process| self.is_spared(process, background, &tree));
                    if left.is_empty() {
                        self.work = Work::Idle;
                        self.empty += 1;
                        let enough = if tree.is_torn() { CONFIRMATIONS } else { 2 };
                        if self.empty >= enough {
                            return Look::Nothing;
                        }
                    } else {
                        self.empty = 0;
                        self.work = Work::Telling { left, next: 0 };
                    }
                }
                Work::Telling { left, next } => {
                    while let Some(process) = left.get(*next) {
                        if units == 0 {
                            return Look::More;
                        }
                        *next += 1;
                        let one = (process.pid, process.started);
                        let has_it = Some(process.group) == self.aim.told
                            || self.aim.killed.contains(&process.group)
                            || self.signalled.contains(&one);
                        if has_it {
                            continue;
                        }
                        units -= 1;
                        let sent = send(process, self.aim.signal);
                        if sent != Sent::NotYet {
                            self.signalled.insert(one);
                            self.new += 1;
                            self.refused += usize::from(sent == Sent::Refused);
                        }
                    }
                    let left = std::mem::take(left);
                    self.work = Work::Idle;
                    return Look::Left(self.told(&left), self.next());
                }
            }
            if units == 0 {
                return Look::More;
            }
        }
    }

    /// Handles a failed scan, which does not even list kubesup. Processes may remain, so the scan repeats until the
    /// lifecycle timeout expires.
    fn saw_nobody(&mut self) -> Look {
        if !std::mem::replace(&mut self.blind, true) {
            warn!(
                "cannot scan for remaining processes: /proc is unreadable, retrying; kubesup may have reached \
                 its open file limit"
            );
        }
        self.work = Work::Idle;
        self.empty = 0;
        Look::Left(Left::default(), self.next())
    }

    fn is_spared(&self, process: &Process, background: &BTreeSet<i32>, tree: &Tree<'_>) -> bool {
        self.aim.spared.contains(&process.pid)
            || self.aim.spares_background
                && Some(process.group) != self.aim.told
                && background.contains(&process.group)
                // The hook has exited, so a process with the hook's PID means that the ID was reused.
                && !tree.has(process.group)
    }

    fn told(&self, left: &[Process]) -> Left {
        let name = |process: &Process| (process.pid, scan::name(process.pid).unwrap_or_default());
        let is_news = |process: &&Process| !self.aim.killed.contains(&process.group);
        let news = left.iter().filter(is_news);
        Left {
            processes: news.clone().count(),
            first: news.take(NAMED).map(name).collect(),
            refused: self.refused,
        }
    }

    fn next(&self) -> Next {
        let now = Instant::now();
        let took = now.saturating_duration_since(self.began);
        let may_fork_on = self.aim.signal == KILL && self.new > 0 && self.passes < PASSES;
        Next {
            not_before: now + took * REST,
            again: if may_fork_on {
                now
            } else {
                now + AGAIN.max(took * REST)
            },
        }
    }
}

fn own() -> i32 {
    i32::try_from(std::process::id()).unwrap_or(i32::MAX)
}

/// The result of sending a signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// The signal was sent, or the process no longer exists.
    Yes,
    /// Permission was denied.
    Refused,
    /// kubesup lacked the resources to verify the identity of the process.
    NotYet,
}

/// Signals exactly this process. Opens a pidfd and then checks the start time, to guard against PID reuse.
fn send(process: &Process, signal: i32) -> Sent {
    let (Some(pid), Some(signal)) = (Pid::from_raw(process.pid), named(signal)) else {
        return Sent::Yes;
    };
    let pinned = match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(pinned) => Some(pinned),
        Err(Errno::SRCH) => return Sent::Yes,
        // The kernel or a sandbox does not allow pidfds, or no file descriptor is available.
        Err(_) => None,
    };
    let sent = match (scan::is_still(process), pinned) {
        (Err(_), _) => return Sent::NotYet,
        // The process has exited since the scan.
        (Ok(false), _) => return Sent::Yes,
        (Ok(true), Some(pinned)) => pidfd_send_signal(&pinned, signal),
        (Ok(true), None) => kill_process(pid, signal),
    };
    if sent == Err(Errno::PERM) {
        Sent::Refused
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
        let mut sweep = Sweep::new(Aim::default());
        for _ in 0..2 * CONFIRMATIONS {
            let nothing = io::Error::from(Errno::MFILE);
            sweep.work = Work::Reading(Scan::of(Err(nothing)));
            let look = sweep.advance(&BTreeSet::new());
            assert!(
                matches!(&look, Look::Left(left, _) if left.processes == 0),
                "{look:?}"
            );
        }
    }
}
