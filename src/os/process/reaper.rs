//! Owns the table of children, pid to who waits for it, the reaping, of our children and of orphans, and the groups that
//! hooks have left in the background. Never blocks, and never ends anything by itself.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::rc::Rc;

use rustix::io::Errno;
use rustix::process::{Pid, WaitId, WaitIdOptions, WaitOptions, wait, waitid, waitpid};
use tokio::sync::oneshot;
use tracing::debug;

use super::expects::expects;
use super::kill::{has_members, kill_group, kill_process};
use super::leftovers::{Look, Sweep};

/// Children and orphans that are reaped in one turn.
///
/// Limit: HTTP lives through a storm of orphans.
/// At it: others have their turn, then reaping goes on.
const TURN: usize = 256;

/// Process groups that hooks have left in the background, and that a restart spares.
///
/// Limit: a `health-check` that leaves something each time would fill the memory, and each costs a look when an orphan ends.
/// At it: the oldest is forgotten, and counts as the program's.
const BACKGROUND: usize = 64;

/// All children. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Processes {
    /// Shared between the supervisor and its futures on one thread, and never held across an await.
    table: Rc<RefCell<Table>>,
}

#[derive(Debug, Default)]
struct Table {
    children: HashMap<i32, Entry>,
    /// The oldest first.
    background: Vec<i32>,
    orphans: u64,
}

#[derive(Debug)]
struct Entry {
    waiter: oneshot::Sender<ExitStatus>,
    leaves: Leaves,
}

/// What the rest of a child's process group is when the child has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leaves {
    /// Still the program, as is all that descends from it.
    Program,
    /// Something that a hook has left in the background, and that is no part of the program.
    Background,
}

/// Whether a turn of reaping has left something for the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reaped {
    /// All that has ended is reaped.
    All,
    /// There is more.
    Some,
}

impl Processes {
    /// No children yet.
    pub fn new() -> Self {
        Processes {
            table: Rc::default(),
        }
    }

    /// Takes in a child that was started this moment, before anything else can run. How it ends comes to the receiver.
    pub(super) fn adopt(&self, pid: i32, leaves: Leaves) -> oneshot::Receiver<ExitStatus> {
        let (waiter, exit) = oneshot::channel();
        let entry = Entry { waiter, leaves };
        self.table.borrow_mut().children.insert(pid, entry);
        exit
    }

    /// Reaps what has ended, at most 256 at once: what is not in the table is an orphan, since a child is there before
    /// anything else can run.
    pub fn reap(&self) -> Reaped {
        let orphans = self.orphans_reaped();
        let reaped = self.reap_turn();
        if self.orphans_reaped() > orphans {
            self.forget_empty_groups();
        }
        reaped
    }

    /// Sends a signal to the group of a child that has not been reaped; false when there is none.
    pub fn signal_group(&self, pid: i32, signal: i32) -> bool {
        self.table.borrow().children.contains_key(&pid) && kill_group(pid, signal)
    }

    /// Sends a signal to a child that has not been reaped, and to nobody else; false when there is none.
    pub fn signal(&self, pid: i32, signal: i32) -> bool {
        self.table.borrow().children.contains_key(&pid) && kill_process(pid, signal)
    }

    /// Whether a child does with a signal what the signal is sent for, and does not end by it.
    pub fn expects(&self, pid: i32, signal: i32) -> bool {
        expects(pid, signal)
    }

    /// Does a slice of a sweep.
    ///
    /// Without any child there is no descendant either, since orphans come to us: `/proc` is not read for nothing, which
    /// would be most of the time between the end of a program and ours.
    pub fn sweep(&self, sweep: &mut Sweep) -> Look {
        if matches!(waitid(WaitId::All, LOOK), Err(Errno::CHILD)) {
            return Look::Nothing;
        }
        let look = sweep.advance(&self.background());
        if look == Look::Nothing && self.reap() == Reaped::Some {
            // What has ended since CHLD was looked at last is no leftover, but it is still a zombie, and we may end now.
            return Look::More;
        }
        look
    }

    pub(super) fn background(&self) -> BTreeSet<i32> {
        self.table.borrow().background.iter().copied().collect()
    }

    /// Orphans reaped so far: processes that were not ours and whose parent had ended.
    pub fn orphans_reaped(&self) -> u64 {
        self.table.borrow().orphans
    }

    /// Reaps this child of ours, if it has ended and nobody has reaped it.
    pub(super) fn reap_child(&self, child: i32) {
        let is_ours = self.table.borrow().children.contains_key(&child);
        if let (true, Some(pid)) = (is_ours, Pid::from_raw(child))
            && let Ok(Some((_, status))) = waitpid(Some(pid), WaitOptions::NOHANG)
        {
            self.take(child, ExitStatus::from_raw(status.as_raw()));
        }
    }

    fn reap_turn(&self) -> Reaped {
        for _ in 0..TURN {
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

    /// Takes a child that has been reaped out of the table and tells whoever waits for it.
    fn take(&self, pid: i32, status: ExitStatus) {
        let mut table = self.table.borrow_mut();
        let Some(entry) = table.children.remove(&pid) else {
            table.orphans += 1;
            debug!(pid, ?status, "orphan reaped");
            return;
        };
        if entry.leaves == Leaves::Background && has_members(pid) {
            if table.background.len() >= BACKGROUND {
                table.background.remove(0);
            }
            table.background.push(pid);
        }
        // Nobody waits any more when the service has ended.
        let _ = entry.waiter.send(status);
    }

    /// The number of a group that is empty may be given to others soon.
    fn forget_empty_groups(&self) {
        let mut table = self.table.borrow_mut();
        table.background.retain(|group| has_members(*group));
    }
}

impl Default for Processes {
    fn default() -> Self {
        Processes::new()
    }
}

/// Looks whether a child has ended, and leaves it a zombie.
const LOOK: WaitIdOptions = WaitIdOptions::EXITED
    .union(WaitIdOptions::NOHANG)
    .union(WaitIdOptions::NOWAIT);
