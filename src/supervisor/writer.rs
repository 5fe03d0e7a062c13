//! Owns the thread that has to do with the service's files, so that many of them, or a disk that is slow or stands still, hold up nobody
//! who waits for a probe, a renewal, a signal or a stop. It does what it is asked in that order. Never decides what that is.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::blocking::Blocking;
use super::disk::{Disk, Place};
use kubesup_service::{Unwritten, Write, Written};

/// How long the end of kubesup waits for what was asked last.
///
/// Limit: the disk may hang, and the container has to end.
/// At it: the pid file and what was checked may be left.
const LAST: Duration = Duration::from_secs(1);

/// What is to be done.
#[derive(Debug)]
pub(super) enum Task {
    /// Bring a revision to disk.
    Write(Write),
    /// Lay out a revision for its `check` hook.
    LayOut(Write),
    /// Take that away.
    TakeAway,
    /// Somebody else may have changed what is on disk, and it is not to stay so.
    Forget,
    /// Write again what somebody else has changed or removed.
    Restore,
    /// Write the copy of the `run` hook that is executed.
    CopyRun,
    /// This is the main process; `None`: there is none any more.
    NotePid(Option<i32>),
    /// Note how the `install` hook has ended.
    NoteInstall(String),
}

/// What came of it.
#[derive(Debug)]
pub(super) enum Done {
    /// Of [`Task::Write`].
    Written(Result<Written, Unwritten>),
    /// Of [`Task::LayOut`]: all reasons why it cannot be, one line each.
    LaidOut(Result<(), Vec<String>>),
    /// Of any other.
    Other,
}

/// Stands for what was asked until then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Ticket(u64);

/// The thread, and what it is asked.
pub(super) struct Writer {
    /// Without a bound, since there are never many: one revision at a time is written and one checked, and what belongs to a start is asked
    /// once for each, which waits for it.
    tasks: VecDeque<Task>,
    /// `None` while a task runs.
    disk: Option<Disk>,
    running: Blocking<(Disk, Done)>,
    asked: Ticket,
    answered: Ticket,
    /// What has to be done before any hook starts: it finds the files as they are to be, and no pid file of a program that has ended.
    before_hooks: Ticket,
    place: Option<Place>,
    /// It has been told to compare with the files, and has not written since.
    forgets: bool,
    /// Something is laid out.
    laid_out: bool,
    /// The first write has just ended, the copy of the `run` hook included.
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

    /// Has this done after all that was asked before.
    pub(super) fn ask(&mut self, task: Task) -> Ticket {
        match task {
            // Many signals may ask for it.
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

    /// What has to be done before a hook starts now.
    pub(super) fn before_hooks(&self) -> Ticket {
        self.before_hooks
    }

    /// Whether that is done.
    pub(super) fn is_done(&self, ticket: Ticket) -> bool {
        ticket <= self.answered
    }

    /// What processes are started with; `None` before the first write.
    pub(super) fn place(&self) -> Option<&Place> {
        self.place.as_ref()
    }

    /// Whether a start has nothing to wait for.
    pub(super) fn is_fresh(&self) -> bool {
        self.is_fresh
    }

    /// Time has passed: somebody else may have changed something.
    pub(super) fn age(&mut self) {
        self.is_fresh = false;
    }

    /// Waits until the next of what was asked is done. Cancel-safe.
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

    /// Waits until all is done, unless that takes too long.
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
    "a defect of kubesup: the writing of this configuration panicked; please report it";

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
