//! Renders revisions on a dedicated thread, so that slow rendering does not delay probes, Lease renewals, signals or
//! shutdown.
//!
//! Only a single render runs at a time, and the service cancels it after a timeout. A render checks for cancellation
//! between the pieces of a parse, and in each loop iteration, partial and helper.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;

use kubesup_render::error::{ConfigErrorKind, ConfigErrors};
use kubesup_render::renderer::Renderer;
use kubesup_service::{RenderRequest, RenderResult};
use tokio::sync::oneshot;

/// Stack size of the render thread, in bytes.
///
/// The nesting limits for templates and documents assume the stack size of a main thread. Untouched pages
/// use no memory.
const STACK_BYTES: usize = 8 * 1024 * 1024;

type QueuedRender = (Box<RenderRequest>, oneshot::Sender<RenderResult>);

/// A handle to the render thread and its pending result.
pub(super) struct Worker {
    queue: mpsc::SyncSender<QueuedRender>,
    response: Option<oneshot::Receiver<RenderResult>>,
    /// Cancels the render in progress at its next cancellation check.
    cancel: Arc<AtomicBool>,
}

impl Worker {
    /// Starts the thread, which exits when the `Worker` is dropped.
    pub(super) fn start() -> std::io::Result<Worker> {
        let cancel = Arc::new(AtomicBool::new(false));
        let (queue, received) = mpsc::sync_channel::<QueuedRender>(1);
        let thread_cancel = Arc::clone(&cancel);
        let mut renderer = Renderer::cancelled_by(&thread_cancel);
        thread::Builder::new()
            .name("render".to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || {
                for (request, response) in received {
                    let result = catch_unwind(AssertUnwindSafe(|| request.execute(&mut renderer)));
                    let result = result.unwrap_or_else(|_panic| {
                        renderer = Renderer::cancelled_by(&thread_cancel);
                        failed("internal error: rendering this configuration panicked; please report this bug")
                    });
                    // The receiver may be closed if kubesup is exiting.
                    let _closed = response.send(result);
                }
            })?;
        Ok(Worker {
            queue,
            response: None,
            cancel,
        })
    }

    /// Starts a render. No other render may be in progress.
    pub(super) fn submit(&mut self, request: Box<RenderRequest>) {
        debug_assert!(self.response.is_none(), "a render is already in progress");
        self.cancel.store(false, Ordering::Relaxed);
        let (response, next_result) = oneshot::channel();
        // The queue is empty, because renders are sequential. If the thread has exited, the result channel closes.
        let _full_or_closed = self.queue.try_send((request, response));
        self.response = Some(next_result);
    }

    /// Cancels the render in progress.
    pub(super) fn cancel_render(&self) {
        self.cancel.store(true, Ordering::Relaxed);
    }

    /// Returns the result of the render if it is ready.
    pub(super) fn try_next_result(&mut self) -> Option<RenderResult> {
        let result = match self.response.as_mut()?.try_recv() {
            Ok(result) => result,
            Err(oneshot::error::TryRecvError::Empty) => return None,
            Err(oneshot::error::TryRecvError::Closed) => thread_exited(),
        };
        self.response = None;
        Some(result)
    }

    /// Waits for the result of the render. Cancel-safe.
    pub(super) async fn next_result(&mut self) -> RenderResult {
        let Some(response) = &mut self.response else {
            return std::future::pending().await;
        };
        let result = response.await.unwrap_or_else(|_closed| thread_exited());
        self.response = None;
        result
    }
}

fn thread_exited() -> RenderResult {
    failed("internal error: the render thread exited; please report this bug")
}

fn failed(reason: &str) -> RenderResult {
    RenderResult {
        config: Some(Err(ConfigErrors::of(ConfigErrorKind::Internal, [reason]))),
        reads_leaders: None,
        reads_replicas: None,
        reads_peers: false,
    }
}
