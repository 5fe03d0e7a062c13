//! Runs file operations in order on a dedicated thread, so that a slow disk does not delay probes, Lease renewals,
//! signals or shutdown.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::blocking::Blocking;
use super::disk::{Disk, Place};
use kubesup_service::{Unwritten, Write, Written};

/// How long shutdown waits for pending file operations. After the timeout, the PID file and staged files may remain.
///
/// Rationale: the container must exit even if the disk is stalled.
const LAST: Duration = Duration::from_secs(1);

/// A file operation.
#[derive(Debug)]
pub(super) enum Task {
    /// Writes a revision to disk.
    Write(Write),
    /// Stages a revision for its `check` hook.
    LayOut(Write),
    /// Removes the staged files.
    TakeAway,
    /// Makes the next write compare with the disk and overwrite any drift.
    Forget,
    /// Restores drifted files.
    Restore,
    /// Writes the executable copy of the `run` hook.
    CopyRun,
    /// Writes the PID file, or removes the file for `None`.
    NotePid(Option<i32>),
    /// Records the status of the `install` hook.
    NoteInstall(String),
}

/// The result of a task.
#[derive(Debug)]
pub(super) enum Done {
    /// The result of a write.
    Written(Result<Written, Unwritten>),
    /// The result of staging, with all errors on failure.
    LaidOut(Result<(), Vec<String>>),
    /// Any other task has completed.
    Other,
}

/// Identifies a task and all tasks submitted before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Ticket(u64);

/// A handle to the writer thread and its task queue.
pub(super) struct Writer {
    /// The queue is unbounded but stays short. At most one write and one check are pending, and each start waits for
    /// its tasks.
    tasks: VecDeque<Task>,
    /// `None` while a task runs.
    disk: Option<Disk>,
    running: Blocking<(Disk, Done)>,
    asked: Ticket,
    answered: Ticket,
    /// The tasks that must complete before a hook starts, so that the hook sees restored files and no stale PID file.
    before_hooks: Ticket,
    place: Option<Place>,
    /// Whether an invalidation was submitted since the last write.
    forgets: bool,
    /// Whether staged files exist.
    laid_out: bool,
    /// Whether the first write, including the copy of the `run` hook, has just completed.
    is_fresh: bool,
}

impl Writer {
    pub(super) fn new(disk: Disk) -> Writer {
        Writer {
            tasks: VecDeque::new(),
            disk: Some(disk),
            running: Blocking::default(),
            asked: Ticket::default(),
            answered: Ticket::default(),
            before_hooks: Ticket::default(),
            place: None,
            forgets: false,
            laid_out: false,
            is_fresh: false,
        }
    }

    /// Queues a task and returns its ticket.
    pub(super) fn ask(&mut self, task: Task) -> Ticket {
        match task {
            // Coalesce the requests from repeated signals.
            Task::Forget if std::mem::replace(&mut self.forgets, true) => return self.asked,
            Task::Write(_) => self.forgets = false,
            Task::LayOut(_) => self.laid_out = true,
            Task::TakeAway if !std::mem::take(&mut self.laid_out) => return self.asked,
            _ => {}
        }
        let is_before_hooks = matches!(task, Task::Restore | Task::NotePid(_));
        self.tasks.push_back(task);
        self.start_next();
        self.asked.0 += 1;
        if is_before_hooks {
            self.before_hooks = self.asked;
        }
        self.asked
    }

    fn start_next(&mut self) {
        if let Some(mut disk) = self.disk.take_if(|_| !self.tasks.is_empty())
            && let Some(task) = self.tasks.pop_front()
        {
            self.running = Blocking::spawn_or_run("disk", move || {
                let done = disk.try_work(task);
                (disk, done)
            });
        }
    }

    /// Returns the ticket that must complete before a hook starts.
    pub(super) fn before_hooks(&self) -> Ticket {
        self.before_hooks
    }

    /// Returns whether the ticket's tasks have completed.
    pub(super) fn is_done(&self, ticket: Ticket) -> bool {
        ticket <= self.answered
    }

    /// Returns the spawn context, or `None` before the first write.
    pub(super) fn place(&self) -> Option<&Place> {
        self.place.as_ref()
    }

    /// Returns whether the files were just written, so that a start does not need to wait.
    pub(super) fn is_fresh(&self) -> bool {
        self.is_fresh
    }

    /// Marks the files as no longer fresh, because another process may have changed them.
    pub(super) fn age(&mut self) {
        self.is_fresh = false;
    }

    /// Waits for the next task to complete. Cancel-safe.
    pub(super) async fn done(&mut self) -> Done {
        // `try_work` catches panics, so the operation always has a result.
        let Some(Ok((disk, done))) = self.running.wait().await else {
            return std::future::pending().await;
        };
        self.answered.0 += 1;
        self.is_fresh = self.place.is_none() && matches!(done, Done::Written(Ok(_)));
        self.place = disk.place();
        self.disk = Some(disk);
        self.start_next();
        done
    }

    /// Waits for all tasks to complete, with a timeout.
    pub(super) async fn finish(&mut self) {
        let all = async {
            while !self.is_done(self.asked) {
                self.done().await;
            }
        };
        let _late = tokio::time::timeout(LAST, all).await;
    }
}

const PANICKED: &str =
    "internal error: writing this configuration panicked; please report this bug";

impl Disk {
    fn try_work(&mut self, task: Task) -> Done {
        let is_write = matches!(task, Task::Write(_));
        let is_layout = matches!(task, Task::LayOut(_));
        let done = catch_unwind(AssertUnwindSafe(|| self.work(task)));
        done.unwrap_or_else(|_panic| {
            self.forget();
            let why = vec![PANICKED.to_owned()];
            match (is_write, is_layout) {
                (true, _) => Done::Written(Err(Unwritten {
                    problems: why,
                    in_part: true,
                })),
                (_, true) => Done::LaidOut(Err(why)),
                _ => Done::Other,
            }
        })
    }

    fn work(&mut self, task: Task) -> Done {
        match task {
            Task::Write(write) => return Done::Written(self.write(&write)),
            Task::LayOut(write) => return Done::LaidOut(self.stage(&write)),
            Task::TakeAway => self.unstage(),
            Task::Forget => self.forget(),
            Task::Restore => self.restore(),
            Task::CopyRun => self.copy_run(),
            Task::NotePid(pid) => self.note_pid(pid),
            Task::NoteInstall(status) => self.note_install(&status),
        }
        Done::Other
    }
}
