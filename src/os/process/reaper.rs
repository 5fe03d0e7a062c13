//! Reaps children and orphans without blocking, delivers exit statuses, and tracks the background process groups of
//! exited hooks.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::rc::Rc;

use rustix::io::Errno;
use rustix::process::{Pid, WaitId, WaitIdOptions, WaitOptions, wait, waitid, waitpid};
use tokio::sync::oneshot;
use tracing::debug;

use super::descendants::{CleanupStep, ProcessCleanup};
use super::kill::{has_members, kill_group, kill_process};

/// Maximum number of processes to reap before yielding to other work.
///
/// The HTTP server must stay responsive during a burst of orphan exits.
const REAP_BATCH: usize = 256;

/// Maximum number of background process groups, started by hooks, that survive a restart of the program.
///
/// A `health-check` hook that leaves a process behind on each run would otherwise use unlimited memory and
/// CPU.
/// At the limit, the oldest group is treated as part of the program and is stopped with it.
const MAX_BACKGROUND_GROUPS: usize = 64;

/// The table of child processes. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Processes {
    /// Shared between the supervisor and its futures on a single thread. Never borrowed across an `await`.
    table: Rc<RefCell<Table>>,
}

#[derive(Debug, Default)]
struct Table {
    children: HashMap<i32, Entry>,
    /// Background process groups, oldest first.
    background: Vec<i32>,
    orphans: u64,
}

#[derive(Debug)]
struct Entry {
    waiter: oneshot::Sender<ExitStatus>,
    group_role: GroupRole,
}

/// The role of the processes that remain in a child's group after the child exits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupRole {
    /// The processes and their descendants are still part of the program.
    Program,
    /// The processes are background processes of a hook, and are not part of the program.
    Background,
}

/// Whether a batch reaped all exited processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reaped {
    /// All exited processes were reaped.
    All,
    /// More processes may need to be reaped.
    Some,
}

impl Processes {
    /// Creates an empty table.
    pub fn new() -> Self {
        Processes::default()
    }

    /// Registers a new child and returns a receiver for its exit status. Call this method directly after the spawn,
    /// without yielding.
    pub(super) fn adopt(&self, pid: i32, group_role: GroupRole) -> oneshot::Receiver<ExitStatus> {
        let (waiter, exit) = oneshot::channel();
        let entry = Entry { waiter, group_role };
        self.table.borrow_mut().children.insert(pid, entry);
        exit
    }

    /// Reaps up to 256 exited processes. Children are registered at spawn, so any unknown PID is an orphan.
    pub fn reap(&self) -> Reaped {
        let orphans = self.orphans_reaped();
        let reaped = self.reap_batch();
        if self.orphans_reaped() > orphans {
            self.forget_empty_groups();
        }
        reaped
    }

    /// Signals the process group of an unreaped child. Returns `false` if the signal was not sent.
    pub fn signal_group(&self, pid: i32, signal: i32) -> bool {
        self.table.borrow().children.contains_key(&pid) && kill_group(pid, signal)
    }

    /// Signals only an unreaped child. Returns `false` if the signal was not sent.
    pub fn signal(&self, pid: i32, signal: i32) -> bool {
        self.table.borrow().children.contains_key(&pid) && kill_process(pid, signal)
    }

    /// Runs a slice of a process cleanup.
    ///
    /// Orphans are reparented to kubesup, so descendants cannot exist without a child. In that case, this method skips
    /// the `/proc` scan, which would dominate the shutdown time.
    pub fn cleanup(&self, cleanup: &mut ProcessCleanup) -> CleanupStep {
        if matches!(waitid(WaitId::All, PEEK), Err(Errno::CHILD)) {
            return CleanupStep::Done;
        }
        // An orphan that exited before a scan must not count against that scan.
        self.reap();
        match cleanup.advance(&self.background(), self.orphans_reaped()) {
            // Reap any zombies since the last `SIGCHLD` first, because kubesup may exit next.
            CleanupStep::Done if self.reap() == Reaped::Some => CleanupStep::InProgress,
            CleanupStep::Done => cleanup.confirm(self.orphans_reaped()),
            step => step,
        }
    }

    pub(super) fn background(&self) -> BTreeSet<i32> {
        self.table.borrow().background.iter().copied().collect()
    }

    /// Returns the total number of reaped orphans.
    pub fn orphans_reaped(&self) -> u64 {
        self.table.borrow().orphans
    }

    /// Reaps this child if it has exited and is still in the table.
    pub(super) fn reap_child(&self, child: i32) {
        let is_child = self.table.borrow().children.contains_key(&child);
        if let (true, Some(pid)) = (is_child, Pid::from_raw(child))
            && let Ok(Some((_, status))) = waitpid(Some(pid), WaitOptions::NOHANG)
        {
            self.take(child, ExitStatus::from_raw(status.as_raw()));
        }
    }

    fn reap_batch(&self) -> Reaped {
        for _ in 0..REAP_BATCH {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) => {
                    let pid = pid.as_raw_nonzero().get();
                    self.take(pid, ExitStatus::from_raw(status.as_raw()));
                }
                Err(Errno::INTR) => {}
                Ok(None) | Err(_) => return Reaped::All,
            }
        }
        Reaped::Some
    }

    /// Removes a reaped child from the table and delivers its exit status.
    fn take(&self, pid: i32, status: ExitStatus) {
        let mut table = self.table.borrow_mut();
        let Some(entry) = table.children.remove(&pid) else {
            table.orphans += 1;
            debug!(pid, ?status, "orphan reaped");
            return;
        };
        if entry.group_role == GroupRole::Background && has_members(pid) {
            if table.background.len() >= MAX_BACKGROUND_GROUPS {
                table.background.remove(0);
            }
            table.background.push(pid);
        }
        // The receiver is closed after the service has stopped.
        let _ = entry.waiter.send(status);
    }

    /// Removes empty groups, because the kernel may reuse their IDs.
    fn forget_empty_groups(&self) {
        let mut table = self.table.borrow_mut();
        table.background.retain(|group| has_members(*group));
    }
}

/// Options that check for an exited child without reaping it.
const PEEK: WaitIdOptions = WaitIdOptions::EXITED
    .union(WaitIdOptions::NOHANG)
    .union(WaitIdOptions::NOWAIT);
