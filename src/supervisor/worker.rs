//! Renders revisions on a dedicated thread, so that slow rendering does not delay probes, Lease renewals, signals or
//! shutdown.
//!
//! Only a single render runs at a time. Afterward, only the latest pending revision is rendered.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;

use tokio::sync::oneshot;

use kubesup_render::revision::Renderer;
use kubesup_service::{Made, Request};

/// Stack size of the render thread, in bytes.
///
/// Rationale: the nesting limits for templates and documents assume the stack size of a main thread. Untouched pages
/// use no memory.
const STACK: usize = 8 * 1024 * 1024;

type Job = (Box<Request>, oneshot::Sender<Made>);

/// A handle to the render thread and its pending result.
pub(super) struct Worker {
    jobs: mpsc::SyncSender<Job>,
    answer: Option<oneshot::Receiver<Made>>,
    /// Cancels the render in progress at its next cancellation check.
    cancel: Arc<AtomicBool>,
}

impl Worker {
    /// Starts the thread, which exits when the `Worker` is dropped.
    pub(super) fn start() -> std::io::Result<Worker> {
        let cancel = Arc::new(AtomicBool::new(false));
        let (jobs, received) = mpsc::sync_channel::<Job>(1);
        let end_by = Arc::clone(&cancel);
        let mut renderer = Renderer::cancelled_by(&end_by);
        thread::Builder::new()
            .name("render".to_owned())
            .stack_size(STACK)
            .spawn(move || {
                for (request, answer) in received {
                    let made = catch_unwind(AssertUnwindSafe(|| request.make(&mut renderer)));
                    let made = made.unwrap_or_else(|_panic| {
                        renderer = Renderer::cancelled_by(&end_by);
                        failed("internal error: rendering this configuration panicked; please report this bug")
                    });
                    // The receiver may be closed if kubesup is exiting.
                    let _gone = answer.send(made);
                }
            })?;
        Ok(Worker {
            jobs,
            answer: None,
            cancel,
        })
    }

    /// Starts a render. No other render may be in progress.
    pub(super) fn ask(&mut self, request: Box<Request>) {
        debug_assert!(self.answer.is_none(), "a render is already in progress");
        self.cancel.store(false, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        // The queue is empty, because renders are sequential. If the thread has exited, the result channel closes.
        let _full_or_gone = self.jobs.try_send((request, answer));
        self.answer = Some(answered);
    }

    /// Cancels the render in progress.
    pub(super) fn give_up(&self) {
        self.cancel.store(true, Ordering::Relaxed);
    }

    /// Returns the result of the render if it is ready.
    pub(super) fn try_answered(&mut self) -> Option<Made> {
        let made = match self.answer.as_mut()?.try_recv() {
            Ok(made) => made,
            Err(oneshot::error::TryRecvError::Empty) => return None,
            Err(oneshot::error::TryRecvError::Closed) => gone(),
        };
        self.answer = None;
        Some(made)
    }

    /// Waits for the result of the render. Cancel-safe.
    pub(super) async fn answered(&mut self) -> Made {
        let Some(answer) = &mut self.answer else {
            return std::future::pending().await;
        };
        let made = answer.await.unwrap_or_else(|_gone| gone());
        self.answer = None;
        made
    }
}

fn gone() -> Made {
    failed("internal error: the render thread exited; please report this bug")
}

fn failed(why: &str) -> Made {
    Made {
        revision: Some(Err(vec![why.to_owned()])),
        reads_leaders: None,
    }
}
