//! Writes kubesup's logs and forwarded child output to stdout and stderr, in order and without splitting lines. A slow
//! reader never blocks the supervisor thread.
//!
//! Data is written immediately if the descriptor supports a non-blocking write. The rest goes to a bounded queue, which
//! an on-demand thread drains. `O_NONBLOCK` is never set on an inherited descriptor, because the flag would affect
//! every process that shares the descriptor.

mod descriptor;
mod json_line;
mod queue;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use descriptor::{Descriptor, Stream};
pub use json_line::{ChildLine, format_child_line, format_log_line, quote};
use queue::{Fits, Queue};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long kubesup waits at exit for buffered output to be written to stdout and stderr.
///
/// At the limit, the remaining output is lost.
pub const FLUSH_TIMEOUT: Duration = Duration::from_millis(250);

/// How long hook output waits for buffer space if kubesup's stdout or stderr is not being read.
///
/// Longer than the delays of an active reader, and shorter than a hook timeout.
/// At the limit, hook lines are dropped and counted until reading resumes. The hook's log files still contain the
/// lines.
const HOOK_OUTPUT_TIMEOUT: Duration = Duration::from_millis(250);

/// How long the idle writer thread waits for data before it exits.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Interval between attempts to start the writer thread after a failure.
const SPAWN_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A writer for stdout or stderr, or for both if they have the same destination.
#[derive(Debug)]
pub struct OutputWriter {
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
    stdout: OutputWriter,
    /// `None` if stderr has the same destination as stdout.
    stderr: Option<OutputWriter>,
}

static PAIR: OnceLock<Pair> = OnceLock::new();

fn pair() -> &'static Pair {
    PAIR.get_or_init(|| {
        let (stdout, stderr) = (
            Descriptor::of(Stream::Stdout),
            Descriptor::of(Stream::Stderr),
        );
        let stderr = (!stderr.has_same_destination(&stdout)).then(|| OutputWriter::new(stderr));
        Pair {
            stdout: OutputWriter::new(stdout),
            stderr,
        }
    })
}

/// Returns the writer for stdout.
pub fn stdout() -> &'static OutputWriter {
    &pair().stdout
}

/// Returns the writer for stderr, which is the stdout writer after `2>&1`.
pub fn stderr() -> &'static OutputWriter {
    let Pair { stdout, stderr } = pair();
    stderr.as_ref().unwrap_or(stdout)
}

/// Whether each line is a JSON object (`log-format: json`).
static JSON: AtomicBool = AtomicBool::new(false);

/// Switches to JSON output, including kubesup's logs and the notices about dropped lines.
pub fn enable_json() {
    if !JSON.swap(true, Ordering::Relaxed) {
        stdout().lock().queue.enable_json();
        stderr().lock().queue.enable_json();
    }
}

/// Returns whether JSON output is enabled.
pub fn is_json_enabled() -> bool {
    JSON.load(Ordering::Relaxed)
}

/// Whether a final flush has already timed out.
static FLUSH_TIMED_OUT: AtomicBool = AtomicBool::new(false);

/// Blocks until all output is written or the flush timeout expires. Returns immediately if an earlier flush timed out.
pub fn finish() {
    if PAIR.get().is_none() || FLUSH_TIMED_OUT.load(Ordering::Relaxed) {
        return;
    }
    let until = Instant::now() + FLUSH_TIMEOUT;
    for writer in [stdout(), stderr()] {
        writer.finish(until);
    }
}

/// Waits for `rest` and then for all output to be written, for at most the given time or the flush timeout.
pub async fn flush_all(rest: impl Future<Output = ()>, max_wait: Duration) {
    let all = async {
        rest.await;
        stdout().flush().await;
        stderr().flush().await;
    };
    let in_time = tokio::time::timeout(FLUSH_TIMEOUT.min(max_wait), all)
        .await
        .is_ok();
    // Only queued data counts as a timeout. Future output of background processes does not.
    if !in_time
        && [stdout(), stderr()]
            .iter()
            .any(|writer| !writer.lock().is_idle())
    {
        FLUSH_TIMED_OUT.store(true, Ordering::Relaxed);
    }
}

impl OutputWriter {
    fn new(descriptor: Descriptor) -> OutputWriter {
        OutputWriter {
            descriptor,
            state: Mutex::default(),
            work: Condvar::new(),
            written: Condvar::new(),
            progress: Notify::new(),
        }
    }

    /// Writes complete lines without waiting. Drops and counts the lines if the queue is full.
    pub fn write_lines(&'static self, lines: &[u8]) {
        let mut state = self.lock();
        if self.offer(&mut state, lines) == Fits::No {
            state.queue.count_lost(lines);
        }
        drop(state);
    }

    /// Writes hook output. Waits briefly for buffer space, then drops and counts the lines.
    pub async fn forward_or_drop(&'static self, bytes: &[u8]) {
        loop {
            let progress = self.progress.notified();
            {
                let mut state = self.lock();
                if self.offer(&mut state, bytes) == Fits::Yes {
                    return;
                }
                if state.stalled {
                    state.queue.count_lost(bytes);
                    return;
                }
            }
            if tokio::time::timeout(HOOK_OUTPUT_TIMEOUT, progress)
                .await
                .is_err()
            {
                self.lock().stalled = true;
            }
        }
    }

    /// Writes program output and waits for completion, until the token is canceled. After cancellation, queued data is
    /// written in the background, and data that does not fit is dropped and counted.
    pub async fn forward(&'static self, bytes: &[u8], ended: &CancellationToken) {
        let written = loop {
            let progress = self.progress.notified();
            {
                let mut state = self.lock();
                let bytes_written = self.write_now(&mut state, bytes);
                if bytes_written == bytes.len() {
                    return;
                }
                let (sender, written) = oneshot::channel();
                if bytes_written > 0 || state.queue.has_program_capacity() {
                    state
                        .queue
                        .push_program(bytes.get(bytes_written..).unwrap_or_default(), sender);
                    self.wake(&mut state);
                    break written;
                }
                if ended.is_cancelled() {
                    state.queue.count_lost(bytes);
                    return;
                }
            }
            tokio::select! {
                () = progress => {}
                () = ended.cancelled() => {}
                () = self.retry_spawn() => {}
            }
        };
        tokio::select! {
            // The sender is dropped together with the written chunk.
            _ = written => {}
            () = ended.cancelled() => {}
            () = self.retry_spawn() => {}
        }
    }

    /// Periodically retries starting the writer thread. Never returns.
    async fn retry_spawn(&'static self) {
        loop {
            tokio::time::sleep(SPAWN_RETRY_INTERVAL).await;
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
            let remaining = until.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return;
            }
            self.wake(&mut state);
            let waited = self.written.wait_timeout(state, remaining);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Accepts either all of the bytes or none of them.
    fn offer(&'static self, state: &mut State, bytes: &[u8]) -> Fits {
        let bytes_written = self.write_now(state, bytes);
        if bytes_written == bytes.len() {
            return Fits::Yes;
        }
        // Always complete a partial write, so that lines stay intact.
        let fits = if bytes_written > 0 {
            state
                .queue
                .push_remainder(bytes.get(bytes_written..).unwrap_or_default());
            Fits::Yes
        } else {
            state.queue.push_log(bytes, self.descriptor.stream())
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
            if thread.spawn(|| self.drain_queue()).is_err() {
                return;
            }
            state.thread = Thread::Waiting;
        }
        self.work.notify_one();
    }

    /// The main loop of the writer thread.
    fn drain_queue(&'static self) {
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
            let waited = self.work.wait_timeout(state, IDLE_TIMEOUT);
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
