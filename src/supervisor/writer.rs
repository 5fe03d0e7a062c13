//! Owns the thread that has to do with the service's files, so that many of them, or a disk that is slow or stands still, hold up nobody
//! who waits for a probe, a renewal, a signal or a stop. It does what it is asked in that order. Never decides what that is.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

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
    desk: Arc<Desk>,
    answers: UnboundedSender<Answer>,
    done: UnboundedReceiver<Answer>,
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

/// What came of a task, and what processes are started with since.
type Answer = (Done, Option<Place>);

/// Where tasks wait, and the files while nobody has to do with them.
struct Desk {
    state: Mutex<State>,
    news: Condvar,
}

#[derive(Default)]
struct State {
    /// Without a bound, since there are never many: one revision at a time is written and one checked, and what belongs to a start is asked
    /// once for each, which waits for it.
    tasks: VecDeque<Task>,
    /// `None`: the thread has them.
    disk: Option<Disk>,
}

/// How long the thread waits for more before it ends.
///
/// Limit: what belongs together comes within it, and a supervisor at rest has no thread that does nothing.
/// At it: the next task has a new thread.
const IDLE: Duration = Duration::from_secs(2);

impl Writer {
    pub(super) fn new(disk: Disk) -> Writer {
        let (answers, done) = unbounded_channel();
        let state = State {
            disk: Some(disk),
            ..State::default()
        };
        Writer {
            desk: Arc::new(Desk {
                state: Mutex::new(state),
                news: Condvar::new(),
            }),
            answers,
            done,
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
        self.hand_over(task);
        self.asked.0 += 1;
        if is_before_hooks {
            self.before_hooks = self.asked;
        }
        self.asked
    }

    fn hand_over(&self, task: Task) {
        let mut state = self.desk.lock();
        state.tasks.push_back(task);
        let Some(disk) = state.disk.take() else {
            return self.desk.news.notify_one();
        };
        drop(state);
        // Kept here too: without a thread it is done here.
        let held = Arc::new(Mutex::new(Some(disk)));
        let (shared, answers, lent) = (self.desk.clone(), self.answers.clone(), held.clone());
        let thread = thread::Builder::new().name("disk".to_owned());
        let thread = thread.spawn(move || {
            let disk = lock(&lent).take();
            if let Some(disk) = disk {
                shared.work(disk, &answers, IDLE);
            }
        });
        if thread.is_err()
            && let Some(disk) = lock(&held).take()
        {
            self.desk.work(disk, &self.answers, Duration::ZERO);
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
        let Some((done, place)) = self.done.recv().await else {
            return std::future::pending().await;
        };
        self.answered.0 += 1;
        self.is_fresh = self.place.is_none() && matches!(done, Done::Written(Ok(_)));
        self.place = place;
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

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Desk {
    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Does what there is, and what comes until nothing has come for so long.
    fn work(&self, mut disk: Disk, answers: &UnboundedSender<Answer>, idle: Duration) {
        let mut state = self.lock();
        loop {
            if let Some(task) = state.tasks.pop_front() {
                drop(state);
                let done = disk.try_work(task);
                // Whoever asked may be gone: then kubesup ends.
                let _gone = answers.send((done, disk.place()));
                state = self.lock();
                continue;
            }
            let waited = self
                .news
                .wait_timeout_while(state, idle, |state| state.tasks.is_empty());
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
            if state.tasks.is_empty() {
                state.disk = Some(disk);
                return;
            }
        }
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
