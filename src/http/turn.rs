//! Owns how much of one turn of the thread goes to answers, and the queue of those that find it used up. Never has a probe wait for others:
//! that is what is reserved for them, whoever else asks and from whatever address.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Semaphore;

/// What answers may take of one turn of the thread.
///
/// Limit: a probe waits for a few turns, and supervision for one.
/// At it: all requests but probes wait in a queue, of which one is answered in each turn; it is as long as there are connections.
const ANSWERS: Duration = Duration::from_millis(2);

/// The account of one listener. Its connections are all of one task; atomic because that task is `Send`.
#[derive(Debug)]
pub(super) struct Turn {
    /// Microseconds of this turn.
    spent: AtomicU64,
    /// Who has it is the next.
    queue: Semaphore,
}

impl Turn {
    pub(super) fn new() -> Turn {
        Turn {
            spent: AtomicU64::new(0),
            queue: Semaphore::new(1),
        }
    }

    /// The task has the thread again.
    pub(super) fn begin(&self) {
        self.spent.store(0, Ordering::Relaxed);
    }

    /// An answer took so long.
    pub(super) fn charge(&self, took: Duration) {
        let micros = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        self.spent.fetch_add(micros.into(), Ordering::Relaxed);
    }

    /// Whether a request for this path may be answered now. `/` is what the probes of Habitat's manifests ask for.
    pub(super) fn admits(&self, path: &str) -> bool {
        Duration::from_micros(self.spent.load(Ordering::Relaxed)) < ANSWERS
            || matches!(path, "/livez" | "/readyz" | "/")
    }

    /// Waits behind those who came before, and then until the thread has looked for what else has happened.
    pub(super) async fn wait(self: Arc<Self>) {
        // It is never closed.
        let _next = self.queue.acquire().await;
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    #[test]
    fn a_turn_that_is_used_up_admits_probes_alone() {
        let turn = Turn::new();
        let admitted = || ["/livez", "/readyz", "/metrics"].map(|path| turn.admits(path));
        turn.charge(ANSWERS / 2);
        assert_eq!(admitted(), [true; 3]);
        turn.charge(ANSWERS / 2);
        assert_eq!(admitted(), [true, true, false]);
        turn.begin();
        assert_eq!(admitted(), [true; 3]);
    }

    #[tokio::test]
    async fn those_who_wait_go_on_one_by_one_and_nobody_waits_for_one_that_has_gone() {
        let turn = Arc::new(Turn::new());
        let mut all = [(); 3].map(|()| Box::pin(Arc::clone(&turn).wait()));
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
