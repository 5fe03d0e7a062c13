//! Runs blocking disk operations on short-lived threads, so that a stalled disk cannot block supervision.
//!
//! `tokio::task::spawn_blocking` is unsuitable: it panics if the Pod's process limit prevents a new thread.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

/// The reason why an operation has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Error {
    /// The thread did not start, or the operation panicked.
    #[error("cannot run a background thread")]
    Failed,
    /// The operation is still running after its timeout.
    #[error("the disk did not respond within {0:?}")]
    TimedOut(Duration),
}

/// A slot for one background operation. Dropping it abandons the operation.
#[derive(Debug)]
pub(super) struct Blocking<T> {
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
    pub(super) fn spawn(name: &str, operation: impl FnOnce() -> T + Send + 'static) -> Self {
        Self::start(name, operation, false)
    }

    /// Runs `operation` on a new thread, or on this thread if no thread can be created.
    pub(super) fn spawn_or_run(name: &str, operation: impl FnOnce() -> T + Send + 'static) -> Self {
        Self::start(name, operation, true)
    }

    fn start(
        name: &str,
        operation: impl FnOnce() -> T + Send + 'static,
        is_required: bool,
    ) -> Self {
        let (sender, result) = oneshot::channel();
        let run =
            move || drop(catch_unwind(AssertUnwindSafe(operation)).map(|done| sender.send(done)));
        // A failed spawn drops its closure, so the operation is passed through a channel.
        let (pass, passed) = mpsc::sync_channel::<Box<dyn FnOnce() + Send>>(1);
        let thread = thread::Builder::new().name(name.to_owned());
        match thread.spawn(move || passed.recv().map(|run| run())) {
            Ok(_) => drop(pass.send(Box::new(run))),
            Err(_) if is_required => run(),
            Err(_) => {}
        }
        Blocking {
            result: Some(result),
            timeout: None,
        }
    }

    /// Makes [`wait`](Self::wait) return [`Error::TimedOut`] once, if the operation takes longer than `timeout`.
    pub(super) fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some((Instant::now() + timeout, timeout));
        self
    }

    /// Returns whether [`wait`](Self::wait) has a result to return, now or later.
    pub(super) fn is_busy(&self) -> bool {
        self.result.is_some()
    }

    /// Waits for the result. Returns `None` immediately if the slot is empty. Cancel-safe.
    pub(super) async fn wait(&mut self) -> Option<Result<T, Error>> {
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
    async fn panic_becomes_error() {
        let mut slot = Blocking::<()>::spawn("test", || panic!("a bug"));
        assert_eq!(slot.wait().await, Some(Err(Error::Failed)));
    }
}
