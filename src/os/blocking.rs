//! Runs blocking disk operations on short-lived threads, so that a stalled disk cannot block supervision.
//!
//! `tokio::task::spawn_blocking` is unsuitable: it panics if the Pod's process limit prevents a new thread.
//!
//! After startup, the supervising thread does not access volumes. The exception is the service account's token and CA,
//! which kube rereads from their tmpfs.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use tokio::sync::{Mutex, oneshot};
use tokio::time::{Instant, timeout_at};

/// The reason why an operation has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The thread did not start, or the operation panicked.
    #[error("cannot run a background thread")]
    Failed,
    /// The operation is still running after its timeout.
    #[error("the disk did not respond within {0:?}")]
    TimedOut(Duration),
}

/// The behavior if no thread can be created.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WithoutThread {
    Fail,
    RunHere,
}

/// A slot for one background operation. Dropping it abandons the operation.
#[derive(Debug)]
pub struct Blocking<T> {
    result: Option<oneshot::Receiver<T>>,
    timeout: Option<(Instant, Duration)>,
}

impl<T> Default for Blocking<T> {
    fn default() -> Self {
        Blocking {
            result: None,
            timeout: None,
        }
    }
}

impl<T: Send + 'static> Blocking<T> {
    /// Runs `operation` on a new thread.
    pub fn spawn(name: &str, operation: impl FnOnce() -> T + Send + 'static) -> Self {
        Self::start(name, operation, WithoutThread::Fail)
    }

    /// Runs `operation` on a new thread, or on this thread if no thread can be created.
    pub fn spawn_or_run(name: &str, operation: impl FnOnce() -> T + Send + 'static) -> Self {
        Self::start(name, operation, WithoutThread::RunHere)
    }

    fn start(
        name: &str,
        operation: impl FnOnce() -> T + Send + 'static,
        without_thread: WithoutThread,
    ) -> Self {
        let (sender, result) = oneshot::channel();
        let run =
            move || drop(catch_unwind(AssertUnwindSafe(operation)).map(|done| sender.send(done)));
        // A failed spawn drops its closure, so the operation is passed through a channel.
        let (pass, passed) = mpsc::sync_channel::<Box<dyn FnOnce() + Send>>(1);
        let thread = thread::Builder::new().name(name.to_owned());
        match thread.spawn(move || passed.recv().map(|run| run())) {
            Ok(_) => drop(pass.send(Box::new(run))),
            Err(_) if without_thread == WithoutThread::RunHere => run(),
            Err(_) => {}
        }
        Blocking {
            result: Some(result),
            timeout: None,
        }
    }

    /// Makes [`wait`](Self::wait) return [`Error::TimedOut`] once, if the operation takes longer than `timeout`.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some((Instant::now() + timeout, timeout));
        self
    }

    /// Returns whether [`wait`](Self::wait) has a result to return, now or later.
    pub fn is_busy(&self) -> bool {
        self.result.is_some()
    }

    /// Waits for the result. Returns `None` immediately if the slot is empty. Cancel-safe.
    pub async fn wait(&mut self) -> Option<Result<T, Error>> {
        let receiver = self.result.as_mut()?;
        let result = match self.timeout {
            None => receiver.await,
            Some((deadline, timeout)) => {
                let Ok(result) = timeout_at(deadline, receiver).await else {
                    self.timeout = None;
                    return Some(Err(Error::TimedOut(timeout)));
                };
                result
            }
        };
        self.result = None;
        Some(result.map_err(|_| Error::Failed))
    }
}

/// How long a request waits for a credential file to be read again.
///
/// A read takes microseconds unless the disk is stalled, and the previous credential is usually still valid.
const RELOAD_TIMEOUT: Duration = Duration::from_millis(500);

/// A value from disk that is reloaded on demand. The previous value stays in use while the disk is stalled.
#[derive(Debug)]
pub struct Reloaded<T> {
    max_age: Duration,
    /// The value, the start of the last load, and the load in progress.
    state: Mutex<(T, Instant, Blocking<T>)>,
}

impl<T: Clone + Send + 'static> Reloaded<T> {
    /// Wraps a value that was just loaded.
    pub fn new(value: T, max_age: Duration) -> Self {
        Reloaded {
            max_age,
            state: Mutex::new((value, Instant::now(), Blocking::default())),
        }
    }

    /// Returns the value. If the value is too old, first passes it to `reload` on another thread. Cancel-safe.
    pub async fn get(&self, reload: impl FnOnce(T) -> T + Send + 'static) -> T {
        let (value, since, loading) = &mut *self.state.lock().await;
        if !loading.is_busy() && since.elapsed() >= self.max_age {
            let previous = value.clone();
            *loading = Blocking::spawn_or_run("reload", move || reload(previous));
            *since = Instant::now();
        }
        if let Ok(Some(Ok(new))) = timeout_at(*since + RELOAD_TIMEOUT, loading.wait()).await {
            *value = new;
        }
        value.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_operation_times_out_once_then_completes() {
        let (resume, stall) = mpsc::channel();
        let timeout = Duration::from_secs(5);
        let mut slot = Blocking::spawn("test", move || stall.recv()).with_timeout(timeout);
        assert_eq!(slot.wait().await, Some(Err(Error::TimedOut(timeout))));
        resume.send(7).expect("a thread");
        assert_eq!(slot.wait().await, Some(Ok(Ok(7))));
        assert_eq!(slot.wait().await, None);
    }

    #[tokio::test]
    async fn stalled_reload_keeps_previous_value() {
        let (resume, stall) = mpsc::channel();
        let value = Reloaded::new(1, Duration::ZERO);
        assert_eq!(value.get(move |_| stall.recv().expect("a value")).await, 1);
        assert_eq!(value.get(|_| 3).await, 1, "only one reload runs");
        resume.send(2).expect("a thread");
        while value.get(|_| 3).await == 1 {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn panic_becomes_error() {
        let mut slot = Blocking::<()>::spawn("test", || panic!("a bug"));
        assert_eq!(slot.wait().await, Some(Err(Error::Failed)));
    }
}
