//! Owns the thread on which revisions are made, so that a ConfigMap or a template that takes long holds up nobody who waits
//! for a probe, a renewal, a signal or a stop. One revision at a time; what is newer waits for the answer and then counts
//! alone. Never writes a file, and never decides what becomes of a revision.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;

use tokio::sync::oneshot;

use kubesup_render::revision::Renderer;
use kubesup_service::{Made, Request};

/// The stack of the thread.
///
/// Limit: nesting of templates and documents is bounded so that it fits into what a main thread has.
/// At it: it is not reached; pages that are not touched cost nothing.
const STACK: usize = 8 * 1024 * 1024;

type Job = (Box<Request>, oneshot::Sender<Made>);

/// The thread, and the answer that is waited for.
pub(super) struct Worker {
    jobs: mpsc::SyncSender<Job>,
    answer: Option<oneshot::Receiver<Made>>,
    /// Ends what is under way as soon as it looks.
    cancel: Arc<AtomicBool>,
}

impl Worker {
    /// Starts the thread. It ends with this value.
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
                        failed("a defect of kubesup: the rendering of this configuration panicked; please report it")
                    });
                    // Whoever asked may be gone: then kubesup ends.
                    let _gone = answer.send(made);
                }
            })?;
        Ok(Worker {
            jobs,
            answer: None,
            cancel,
        })
    }

    /// Begins to make a revision. Nothing else may be under way.
    pub(super) fn ask(&mut self, request: Box<Request>) {
        debug_assert!(self.answer.is_none(), "one revision at a time");
        self.cancel.store(false, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        // The queue is empty, since one is made at a time; a thread that is gone shows as an answer that does not come.
        let _full_or_gone = self.jobs.try_send((request, answer));
        self.answer = Some(answered);
    }

    /// Nobody waits any more for what is under way.
    pub(super) fn give_up(&self) {
        self.cancel.store(true, Ordering::Relaxed);
    }

    /// The answer to what is under way, if it is there.
    pub(super) fn try_answered(&mut self) -> Option<Made> {
        let made = match self.answer.as_mut()?.try_recv() {
            Ok(made) => made,
            Err(oneshot::error::TryRecvError::Empty) => return None,
            Err(oneshot::error::TryRecvError::Closed) => gone(),
        };
        self.answer = None;
        Some(made)
    }

    /// Waits for the answer to what is under way. Cancel-safe.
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
    failed("a defect of kubesup: the thread that renders has ended; please report it")
}

fn failed(why: &str) -> Made {
    Made {
        revision: Some(Err(vec![why.to_owned()])),
        reads_leaders: None,
    }
}
