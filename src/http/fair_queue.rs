//! Limits the time that each event loop iteration spends on responses, and queues the excess requests. Probes bypass
//! the queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Semaphore;

/// Time budget for responses in one iteration. Once the budget is exhausted, one queued request is served per
/// iteration.
///
/// A probe waits for a few iterations, and supervision waits for one.
const BUDGET: Duration = Duration::from_millis(2);

/// The time budget and request queue of one listener. Uses atomics only because the listener's task must be `Send`.
#[derive(Debug)]
pub(super) struct FairQueue {
    /// The microseconds spent in this iteration.
    spent: AtomicU64,
    /// The request that holds the permit is served next.
    queue: Semaphore,
}

impl FairQueue {
    pub(super) fn new() -> FairQueue {
        FairQueue {
            spent: AtomicU64::new(0),
            queue: Semaphore::new(1),
        }
    }

    /// Resets the budget for a new iteration.
    pub(super) fn begin(&self) {
        self.spent.store(0, Ordering::Relaxed);
    }

    /// Charges the time of a response to the budget.
    pub(super) fn charge(&self, took: Duration) {
        let micros = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        self.spent.fetch_add(micros.into(), Ordering::Relaxed);
    }

    /// Returns whether a request can be served now. `/` counts as a probe because Habitat's manifests use that path.
    pub(super) fn admits(&self, path: &str) -> bool {
        Duration::from_micros(self.spent.load(Ordering::Relaxed)) < BUDGET
            || matches!(path, "/livez" | "/readyz" | "/")
    }

    /// Waits for earlier requests, then yields so that the runtime can poll for I/O.
    pub(super) async fn wait(self: Arc<Self>) {
        // The semaphore is never closed.
        let _next = self.queue.acquire().await;
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    #[test]
    fn exhausted_budget_admits_only_probes() {
        let fair_queue = FairQueue::new();
        let admitted = || ["/livez", "/readyz", "/metrics"].map(|path| fair_queue.admits(path));
        fair_queue.charge(BUDGET / 2);
        assert_eq!(admitted(), [true; 3]);
        fair_queue.charge(BUDGET / 2);
        assert_eq!(admitted(), [true, true, false]);
        fair_queue.begin();
        assert_eq!(admitted(), [true; 3]);
    }

    #[tokio::test]
    async fn queue_is_fifo_and_skips_canceled_waiters() {
        let fair_queue = Arc::new(FairQueue::new());
        let mut all = [(); 3].map(|()| Box::pin(Arc::clone(&fair_queue).wait()));
        for one in &mut all {
            assert!(poll!(one).is_pending());
        }
        let [first, second, mut third] = all;
        first.await;
        assert!(poll!(&mut third).is_pending());
        drop(second);
        third.await;
    }
}
