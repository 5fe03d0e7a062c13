//! Owns our stdout and stderr: what kubesup says itself and what it passes on, in one order, whole line by whole line. Never
//! lets a reader that does not read hold up the thread that supervises.
//!
//! What fits is written at once, without blocking, where the kernel can be asked not to block. The rest waits in a bounded queue
//! for a thread, which may block and which there is only while something waits. `O_NONBLOCK` is never set on what we were
//! given: it would be set for everybody who shares it.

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

/// How long the end of kubesup waits for what is left of its output.
///
/// Limit: a reader that reads at all has taken it by then, and a stop has its own time to keep.
/// At it: what is left is lost.
pub const LAST: Duration = Duration::from_millis(250);

/// How long the output of a hook waits for room.
///
/// Limit: longer than a reader that reads leaves full what there is, shorter than a hook's timeout.
/// At it: its lines are lost and counted, until something is read again; its log files have them.
const PATIENCE: Duration = Duration::from_millis(250);

/// How long the thread that writes what could not be written at once stays without work.
///
/// Limit: a thread that is not needed takes no memory.
/// At it: the thread ends; the next need starts one.
const IDLE: Duration = Duration::from_secs(2);

/// So often whoever waits for a reader asks for the thread that could not be had.
///
/// Limit: nobody notices, and it costs nothing.
/// At it: the thread is asked for again.
const AGAIN: Duration = Duration::from_millis(250);

/// One of the two, or both where they are the same.
#[derive(Debug)]
pub struct Outlet {
    descriptor: Descriptor,
    state: Mutex<State>,
    /// For the thread: there is work.
    work: Condvar,
    /// For whoever waits in the end: something was written.
    written: Condvar,
    /// The same, for whoever waits within the runtime.
    progress: Notify,
}

#[derive(Debug, Default)]
struct State {
    queue: Queue,
    thread: Thread,
    /// Nothing was written for as long as anybody wanted to wait.
    stalled: bool,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Thread {
    #[default]
    None,
    Waiting,
    /// It writes what it has taken out of the queue: nobody else may write now.
    Writing,
}

#[derive(Debug)]
struct Pair {
    stdout: Outlet,
    /// `None`: it is where stdout is.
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

/// Our stdout.
pub fn stdout() -> &'static Outlet {
    &pair().stdout
}

/// Our stderr; the same as stdout after `2>&1`.
pub fn stderr() -> &'static Outlet {
    let Pair { stdout, stderr } = pair();
    stderr.as_ref().unwrap_or(stdout)
}

/// Each line is a JSON object, as `log-format: json` wants it.
static JSON: AtomicBool = AtomicBool::new(false);

/// Each line is a JSON object from now on: also of what kubesup says, and of what was lost.
pub fn speak_json() {
    if !JSON.swap(true, Ordering::Relaxed) {
        stdout().lock().queue.speak_json();
        stderr().lock().queue.speak_json();
    }
}

/// Whether it is so.
pub fn speaks_json() -> bool {
    JSON.load(Ordering::Relaxed)
}

/// Somebody has waited in vain, for [`LAST`] or as long as there was time.
static LATE: AtomicBool = AtomicBool::new(false);

/// Waits until all has left, at most [`LAST`]. Whoever has waited for as long before does not wait again.
pub fn finish() {
    if PAIR.get().is_none() || LATE.load(Ordering::Relaxed) {
        return;
    }
    let until = Instant::now() + LAST;
    for outlet in [stdout(), stderr()] {
        outlet.finish(until);
    }
}

/// The same within the runtime, beside what the caller waits for, and at most this time.
pub async fn last_output(rest: impl Future<Output = ()>, most: Duration) {
    let all = async {
        rest.await;
        stdout().flush().await;
        stderr().flush().await;
    };
    let in_time = tokio::time::timeout(LAST.min(most), all).await.is_ok();
    // What somebody in the background may still write is not waited for, and does not count.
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

    /// Whole lines of our own. Never waits: where there is no room they are lost, and counted.
    pub fn say(&'static self, lines: &[u8]) {
        let mut state = self.lock();
        if self.offer(&mut state, lines) == Fits::No {
            state.queue.lose(lines);
        }
        drop(state);
    }

    /// Output of a hook: waits a little for room, then it is lost, and counted.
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

    /// Output of the program: waits until it is written, as the program would, but no longer than until the program is `over`.
    /// Then what waits is written without anybody who waits for that, and what has no room is lost, and counted.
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
            // The other end is dropped only with what it is about.
            _ = written => {}
            () = over.cancelled() => {}
            () = self.wake_again() => {}
        }
    }

    /// Sees to it that what waits has a thread, which could not be had at first. Never ends.
    async fn wake_again(&'static self) {
        loop {
            tokio::time::sleep(AGAIN).await;
            self.wake(&mut self.lock());
        }
    }

    /// Waits until all has left.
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

    /// The same without the runtime, at most until then.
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

    /// Takes these bytes whole, or not at all.
    fn offer(&'static self, state: &mut State, bytes: &[u8]) -> Fits {
        let begun = self.write_now(state, bytes);
        if begun == bytes.len() {
            return Fits::Yes;
        }
        // What is begun is ended, so that lines stay whole.
        let fits = if begun > 0 {
            state.queue.end(bytes.get(begun..).unwrap_or_default());
            Fits::Yes
        } else {
            state.queue.say(bytes, self.descriptor.stream())
        };
        self.wake(state);
        fits
    }

    /// Writes what can be written without waiting and without getting before others; how much that was.
    fn write_now(&self, state: &mut State, bytes: &[u8]) -> usize {
        if state.is_idle() && !state.queue.has_lost() {
            self.descriptor.write_now(bytes)
        } else {
            0
        }
    }

    /// There is work for the thread.
    fn wake(&'static self, state: &mut State) {
        if state.thread == Thread::None {
            let name = self.descriptor.stream().name().to_owned();
            let thread = std::thread::Builder::new().name(name);
            // Without a thread now there may be one later: whoever waits asks again.
            if thread.spawn(|| self.write_what_waits()).is_err() {
                return;
            }
            state.thread = Thread::Waiting;
        }
        self.work.notify_one();
    }

    /// The thread.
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
    /// Nothing waits and nobody writes.
    fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.thread != Thread::Writing
    }
}

#[cfg(test)]
mod tests;
