//! Runs file operations in order on a dedicated thread, so that a slow disk does not delay probes, Lease renewals,
//! signals or shutdown.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use kubesup_service::{DiskError, Write, WriteError, WriteReport};

use super::blocking::Blocking;
use super::disk::{Disk, SpawnContext};

/// How long shutdown waits for pending file operations. After the timeout, the PID file and staged files may remain.
///
/// The container must exit even if the disk is stalled.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// A file operation.
#[derive(Debug)]
pub(super) enum Task {
    /// Writes a revision to disk.
    Write(Write),
    /// Stages a revision for its `check` hook.
    Stage(Write),
    /// Removes the staged files.
    Unstage,
    /// Makes the next write compare with the disk and overwrite any drift.
    Invalidate,
    /// Finds the drifted files and links.
    Scan,
    /// Restores drifted files.
    Restore,
    /// Recreates the links that another process has changed.
    RestoreLinks,
    /// Writes the executable copy of the `run` hook.
    CopyRun,
    /// Writes the PID file, or removes the file for `None`.
    UpdatePidFile(Option<i32>),
    /// Records the status of the `install` hook.
    RecordInstall(String),
}

/// The result of a task.
#[derive(Debug)]
pub(super) enum Done {
    /// The result of a write.
    Written(Result<WriteReport, WriteError>),
    /// The result of staging, with all errors on failure.
    Staged(Result<(), Vec<DiskError>>),
    /// The result of restoring the links.
    Linked(Result<(), DiskError>),
    /// The paths that have drifted.
    Scanned(Vec<String>),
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
    submitted: Ticket,
    completed: Ticket,
    /// The tasks that must complete before a hook starts, so that the hook sees restored files and no stale PID file.
    before_hooks: Ticket,
    spawn_context: Option<SpawnContext>,
    /// Whether an invalidation was submitted since the last write.
    is_invalidated: bool,
    /// Whether staged files exist.
    has_staged: bool,
    /// Whether the first write, including the copy of the `run` hook, has just completed.
    is_fresh: bool,
}

impl Writer {
    pub(super) fn new(disk: Disk) -> Writer {
        Writer {
            tasks: VecDeque::new(),
            disk: Some(disk),
            running: Blocking::default(),
            submitted: Ticket::default(),
            completed: Ticket::default(),
            before_hooks: Ticket::default(),
            spawn_context: None,
            is_invalidated: false,
            has_staged: false,
            is_fresh: false,
        }
    }

    /// Queues a task and returns its ticket.
    pub(super) fn submit(&mut self, task: Task) -> Ticket {
        match task {
            // Coalesce the requests from repeated signals.
            Task::Invalidate if self.is_invalidated => return self.submitted,
            Task::Invalidate => self.is_invalidated = true,
            Task::Write(_) => self.is_invalidated = false,
            Task::Stage(_) => self.has_staged = true,
            Task::Unstage if !self.has_staged => return self.submitted,
            Task::Unstage => self.has_staged = false,
            // The scans must not accumulate while the disk is stalled.
            Task::Scan if self.disk.is_none() => return self.submitted,
            _ => {}
        }
        let is_before_hooks = matches!(task, Task::Restore | Task::UpdatePidFile(_));
        self.tasks.push_back(task);
        self.start_next();
        self.submitted.0 += 1;
        if is_before_hooks {
            self.before_hooks = self.submitted;
        }
        self.submitted
    }

    fn start_next(&mut self) {
        let Some(mut disk) = self.disk.take() else {
            return;
        };
        match self.tasks.pop_front() {
            Some(task) => {
                self.running = Blocking::spawn_or_run("disk", move || {
                    let done = disk.try_work(&task);
                    (disk, done)
                });
            }
            None => self.disk = Some(disk),
        }
    }

    /// Returns the ticket that must complete before a hook starts.
    pub(super) fn before_hooks(&self) -> Ticket {
        self.before_hooks
    }

    /// Returns whether the ticket's tasks have completed.
    pub(super) fn is_done(&self, ticket: Ticket) -> bool {
        ticket <= self.completed
    }

    /// Returns whether the program's files are, or are about to be, those of a revision that is being checked.
    pub(super) fn may_have_unchecked_files(&self) -> bool {
        self.disk.as_ref().is_none_or(Disk::is_staged_in_place)
    }

    /// Returns the spawn context, or `None` before the first write.
    pub(super) fn spawn_context(&self) -> Option<&SpawnContext> {
        self.spawn_context.as_ref()
    }

    /// Returns whether the files were just written, so that a start does not need to wait.
    pub(super) fn is_fresh(&self) -> bool {
        self.is_fresh
    }

    /// Marks the files as no longer fresh, because another process may have changed them.
    pub(super) fn expire_freshness(&mut self) {
        self.is_fresh = false;
    }

    /// Waits for the next task to complete. Cancel-safe.
    pub(super) async fn done(&mut self) -> Done {
        // `try_work` catches panics, so the operation always has a result.
        let Some(Ok((disk, done))) = self.running.wait().await else {
            return std::future::pending().await;
        };
        self.completed.0 += 1;
        self.is_fresh = self.spawn_context.is_none() && matches!(done, Done::Written(Ok(_)));
        self.spawn_context = disk.spawn_context();
        self.disk = Some(disk);
        self.start_next();
        done
    }

    /// Waits for all tasks to complete, with a timeout.
    pub(super) async fn finish(&mut self) {
        let all = async {
            while !self.is_done(self.submitted) {
                self.done().await;
            }
        };
        let _result = tokio::time::timeout(FLUSH_TIMEOUT, all).await;
    }
}

impl Disk {
    fn try_work(&mut self, task: &Task) -> Done {
        let done = catch_unwind(AssertUnwindSafe(|| self.work(task)));
        done.unwrap_or_else(|_panic| {
            self.invalidate();
            let errors = vec![DiskError::Panicked];
            match task {
                Task::Write(_) => Done::Written(Err(WriteError {
                    errors,
                    partial: true,
                })),
                Task::Stage(_) => Done::Staged(Err(errors)),
                Task::RestoreLinks => Done::Linked(Err(DiskError::Panicked)),
                _ => Done::Other,
            }
        })
    }

    fn work(&mut self, task: &Task) -> Done {
        match task {
            Task::Write(write) => return Done::Written(self.write(write)),
            Task::Stage(write) => return Done::Staged(self.stage(write)),
            Task::RestoreLinks => return Done::Linked(self.restore_links()),
            Task::Scan => return Done::Scanned(self.scan()),
            Task::Unstage => self.unstage(),
            Task::Invalidate => self.begin_repair(),
            Task::Restore => self.restore(),
            Task::CopyRun => self.copy_run(),
            Task::UpdatePidFile(pid) => self.update_pid_file(*pid),
            Task::RecordInstall(status) => self.record_install(status),
        }
        Done::Other
    }
}
