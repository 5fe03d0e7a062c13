//! Writes kubesup's logs and forwarded child output to stdout and stderr, in order and without splitting lines. A slow
//! reader never blocks the supervisor thread.
//!
//! Data is written immediately if the descriptor supports a non-blocking write. The rest goes to a bounded queue, which
//! an on-demand thread drains. `O_NONBLOCK` is never set on an inherited descriptor, because the flag would affect
//! every process that shares the descriptor.

mod descriptor;
mod object;
mod queue;
mod recent;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use descriptor::{Descriptor, Stream};
pub use object::{Printed, printed, quote, said};
use queue::{Fits, Queue};
pub use recent::recent;

/// How long kubesup waits at exit for buffered output to be written to stdout and stderr.
///
/// Rationale: an active reader finishes within this time, and shutdown has a deadline.
/// At the limit: the remaining output is lost.
pub const LAST: Duration = Duration::from_millis(250);

/// How long hook output waits for buffer space if kubesup's stdout or stderr is not being read.
///
/// Rationale: longer than the delays of an active reader, and shorter than a hook timeout.
/// At the limit: hook lines are dropped and counted until reading resumes. The hook's log files still contain the
/// lines.
const PATIENCE: Duration = Duration::from_millis(250);

/// How long the idle writer thread waits for data before it exits.
///
/// Rationale: an unneeded thread should not use memory.
const IDLE: Duration = Duration::from_secs(2);

/// Interval between attempts to start the writer thread after a failure.
///
/// Rationale: the delay is hardly noticeable, and the attempts are cheap.
const AGAIN: Duration = Duration::from_millis(250);

/// A writer for stdout or stderr, or for both if they have the same destination.
#[derive(Debug)]
pub struct Outlet {
    descriptor: Descriptor,
    state: Mutex<State>,
    /// Wakes the writer thread.
    work: Condvar,
    /// Notifies blocking waiters that data was written.
    written: Condvar,
    /// Notifies asynchronous waiters that data was written.
    progress: Notify,
}

#[derive(Debug, Default)]
struct State {
    queue: Queue,
    thread: Thread,
    /// Whether a wait for buffer space timed out since the last write.
    stalled: bool,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Thread {
    #[default]
    None,
    Waiting,
    /// The thread is writing a dequeued chunk, so direct writes are not allowed.
    Writing,
}

#[derive(Debug)]
struct Pair {
    stdout: Outlet,
    /// `None` if stderr has the same destination as stdout.
    stderr: Option<Outlet>,
}

static PAIR: OnceLock<Pair> = OnceLock::new();

fn pair() -> &'static Pair {
    PAIR.get_or_init(|| {
        let (stdout, stderr) = (
            Descriptor::of(Stream::Stdout),
            Descriptor::of(Stream::Stderr),
        );
        let stderr = (!stderr.is_where(&stdout)).then(|| Outlet::new(stderr));
        Pair {
            stdout: Outlet::new(stdout),
            stderr,
        }
    })
}

/// Returns the writer for stdout.
pub fn stdout() -> &'static Outlet {
    &pair().stdout
}

/// Returns the writer for stderr, which is the stdout writer after `2>&1`.
pub fn stderr() -> &'static Outlet {
    let Pair { stdout, stderr } = pair();
    stderr.as_ref().unwrap_or(stdout)
}

/// Whether each line is a JSON object (`log-format: json`).
static JSON: AtomicBool = AtomicBool::new(false);

/// Switches to JSON output, including kubesup's logs and the notices about dropped lines.
pub fn speak_json() {
    if !JSON.swap(true, Ordering::Relaxed) {
        stdout().lock().queue.speak_json();
        stderr().lock().queue.speak_json();
    }
}

/// Returns whether JSON output is enabled.
pub fn speaks_json() -> bool {
    JSON.load(Ordering::Relaxed)
}

/// Whether a final flush has already timed out.
static LATE: AtomicBool = AtomicBool::new(false);

/// Blocks until all output is written or the flush timeout expires. Returns immediately if an earlier flush timed out.
pub fn finish() {
    if PAIR.get().is_none() || LATE.load(Ordering::Relaxed) {
        return;
    }
    let until = Instant::now() + LAST;
    for outlet in [stdout(), stderr()] {
        outlet.finish(until);
    }
}

/// Waits for `rest` and then for all output to be written, for at most the given time or the flush timeout.
pub async fn last_output(rest: impl Future<Output = ()>, most: Duration) {
    let all = async {
        rest.await;
        stdout().flush().await;
        stderr().flush().await;
    };
    let in_time = tokio::time::timeout(LAST.min(most), all).await.is_ok();
    // Only queued data counts as a timeout. Future output of background processes does not.
    if !in_time
        && [stdout(), stderr()]
            .iter()
            .any(|outlet| !outlet.lock().is_idle())
    {
        LATE.store(true, Ordering::Relaxed);
    }
}

impl Outlet {
    fn new(descriptor: Descriptor) -> Outlet {
        Outlet {
            descriptor,
            state: Mutex::default(),
            work: Condvar::new(),
            written: Condvar::new(),
            progress: Notify::new(),
        }
    }

    /// Writes complete lines without waiting. Drops and counts the lines if the queue is full.
    pub fn say(&'static self, lines: &[u8]) {
        let mut state = self.lock();
        if self.offer(&mut state, lines) == Fits::No {
            state.queue.lose(lines);
        }
        drop(state);
    }

    /// Writes hook output. Waits briefly for buffer space, then drops and counts the lines.
    pub async fn pass_or_lose(&'static self, bytes: &[u8]) {
        loop {
            let progress = self.progress.notified();
            {
                let mut state = self.lock();
                if self.offer(&mut state, bytes) == Fits::Yes {
                    return;
                }
                if state.stalled {
                    state.queue.lose(bytes);
                    return;
                }
            }
            if tokio::time::timeout(PATIENCE, progress).await.is_err() {
                self.lock().stalled = true;
            }
        }
    }

    /// Writes program output and waits for completion, until the token is canceled. After cancellation, queued data is
    /// written in the background, and data that does not fit is dropped and counted.
    pub async fn pass(&'static self, bytes: &[u8], over: &CancellationToken) {
        let written = loop {
            let progress = self.progress.notified();
            {
                let mut state = self.lock();
                let begun = self.write_now(&mut state, bytes);
                if begun == bytes.len() {
                    return;
                }
                let (tell, written) = oneshot::channel();
                if begun > 0 || state.queue.has_room_to_pass() {
                    state
                        .queue
                        .pass(bytes.get(begun..).unwrap_or_default(), tell);
                    self.wake(&mut state);
                    break written;
                }
                if over.is_cancelled() {
                    state.queue.lose(bytes);
                    return;
                }
            }
            tokio::select! {
                () = progress => {}
                () = over.cancelled() => {}
                () = self.wake_again() => {}
            }
        };
        tokio::select! {
            // The sender is dropped together with the written chunk.
            _ = written => {}
            () = over.cancelled() => {}
            () = self.wake_again() => {}
        }
    }

    /// Periodically retries starting the writer thread. Never returns.
    async fn wake_again(&'static self) {
        loop {
            tokio::time::sleep(AGAIN).await;
            self.wake(&mut self.lock());
        }
    }

    /// Waits until all output is written.
    async fn flush(&'static self) {
        loop {
            let progress = self.progress.notified();
            {
                let mut state = self.lock();
                if state.is_idle() {
                    return;
                }
                self.wake(&mut state);
            }
            progress.await;
        }
    }

    /// Blocks until all output is written or the deadline passes.
    fn finish(&'static self, until: Instant) {
        let mut state = self.lock();
        while !state.is_idle() {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            self.wake(&mut state);
            let waited = self.written.wait_timeout(state, left);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Accepts either all of the bytes or none of them.
    fn offer(&'static self, state: &mut State, bytes: &[u8]) -> Fits {
        let begun = self.write_now(state, bytes);
        if begun == bytes.len() {
            return Fits::Yes;
        }
        // Always complete a partial write, so that lines stay intact.
        let fits = if begun > 0 {
            state.queue.end(bytes.get(begun..).unwrap_or_default());
            Fits::Yes
        } else {
            state.queue.say(bytes, self.descriptor.stream())
        };
        self.wake(state);
        fits
    }

    /// Writes as much as possible without blocking or overtaking queued data. Returns the number of bytes written.
    fn write_now(&self, state: &mut State, bytes: &[u8]) -> usize {
        if state.is_idle() && !state.queue.has_lost() {
            self.descriptor.write_now(bytes)
        } else {
            0
        }
    }

    /// Wakes the writer thread, and starts the thread if necessary.
    fn wake(&'static self, state: &mut State) {
        if state.thread == Thread::None {
            let name = self.descriptor.stream().name().to_owned();
            let thread = std::thread::Builder::new().name(name);
            // Waiters retry if the thread cannot start now.
            if thread.spawn(|| self.write_what_waits()).is_err() {
                return;
            }
            state.thread = Thread::Waiting;
        }
        self.work.notify_one();
    }

    /// The main loop of the writer thread.
    fn write_what_waits(&'static self) {
        descriptor::block_signals();
        let mut state = self.lock();
        loop {
            if let Some(chunk) = state.queue.next(self.descriptor.stream()) {
                state.thread = Thread::Writing;
                drop(state);
                self.descriptor.write_all(chunk.bytes());
                drop(chunk);
                state = self.lock();
                state.thread = Thread::Waiting;
                state.stalled = false;
                self.written.notify_all();
                self.progress.notify_waiters();
                continue;
            }
            let waited = self.work.wait_timeout(state, IDLE);
            let (next, time) = waited.unwrap_or_else(PoisonError::into_inner);
            state = next;
            if time.timed_out() && state.queue.is_empty() {
                state.thread = Thread::None;
                return;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Returns whether the queue is empty and no write is in progress.
    fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.thread != Thread::Writing
    }
}

#[cfg(test)]
mod tests;
