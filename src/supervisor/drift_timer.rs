//! Schedules the comparison of the program's files with the revision, on which the result of a rollout depends.

use std::time::Duration;

use tokio::time::Instant;

/// The delay between the program's start and the first comparison. It doubles up to [`MAX_DELAY`].
///
/// An entrypoint usually changes a file immediately, and the Pod must report that before its first success.
const INITIAL_DELAY: Duration = Duration::from_millis(250);

/// The longest time between two comparisons.
///
/// Each comparison reads every file, so it must be rare enough for an idle Pod.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// The timer of the next comparison. The default is stopped.
#[derive(Debug, Default)]
pub(super) struct DriftTimer {
    /// When the comparison is due, and the delay that precedes it.
    next: Option<(Instant, Duration)>,
}

impl DriftTimer {
    /// Starts the timer again, because the program has started.
    pub(super) fn restart(&mut self) {
        self.schedule(INITIAL_DELAY);
    }

    /// Waits until a comparison is due. Cancel-safe.
    pub(super) async fn tick(&mut self) {
        let Some((at, delay)) = self.next else {
            return std::future::pending().await;
        };
        tokio::time::sleep_until(at).await;
        self.schedule(MAX_DELAY.min(delay * 2));
    }

    fn schedule(&mut self, delay: Duration) {
        self.next = Some((Instant::now() + delay, delay));
    }
}
