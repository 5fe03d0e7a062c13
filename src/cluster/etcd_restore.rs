//! Detects an etcd restore: a `resourceVersion` that decreased after a lost connection.
//!
//! If a watch resumes from a version that the API server has not reached, the server sends no events or bookmarks until
//! it reaches that version (observed with Kubernetes 1.37). The watch looks healthy but misses every change. After a
//! lost connection, a watch therefore resumes only when the server has reported a version at least as high. All watches
//! share one probe for each lost connection.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tracing::warn;

/// How long a watch waits for another watch's version probe before it sends its own. A watch also reports an error if
/// its probe takes longer than this.
///
/// A healthy API server responds in milliseconds, and a waiting watch receives no events.
pub(super) const PROBE_WAIT: Duration = Duration::from_secs(1);

/// Tracks the server's `resourceVersion` across lost connections. Clones share state.
#[derive(Debug, Clone)]
pub(super) struct RestoreDetector {
    /// Shared by all watches of a transport, because any watch may detect a restore first.
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    state: watch::Sender<VersionState>,
    /// Held by the watch that sends the probe while other watches wait for the result.
    probe_permit: Semaphore,
}

#[derive(Debug, Clone, Copy, Default)]
struct VersionState {
    /// The number of lost connections and interrupted watches.
    losses: u64,
    /// The highest version that the server has reported since the last loss.
    reached: Option<u64>,
    /// The number of detected restores.
    restores: u64,
    /// The value of `losses` at the last detected restore.
    restored_after: Option<u64>,
}

/// Whether a watch can resume from its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The server has reached the version.
    Resume,
    /// The server is behind, or the versions are not comparable. The watch must relist.
    Relist,
}

impl RestoreDetector {
    pub(super) fn new() -> RestoreDetector {
        let shared = Shared {
            state: watch::Sender::default(),
            probe_permit: Semaphore::new(1),
        };
        RestoreDetector {
            shared: Arc::new(shared),
        }
    }

    /// Returns the loss count. A probe result is valid until this count changes.
    pub(super) fn losses(&self) -> u64 {
        self.state().losses
    }

    /// Records a lost connection or an interrupted watch. The next request may reach a restored server.
    pub(super) fn lost(&self) {
        self.shared.state.send_if_modified(|state| {
            state.losses += 1;
            state.reached = None;
            // Only a detected restore wakes receivers.
            false
        });
    }

    /// Decides whether a watch can resume from `version`. Awaits `probe` for the server's version only if no
    /// sufficiently high version is known since the last loss.
    pub(super) async fn check_resume<E>(
        &self,
        version: &str,
        probe: impl Future<Output = Result<String, E>>,
    ) -> Result<Verdict, E> {
        let Ok(required) = version.parse::<u64>() else {
            return Ok(Verdict::Relist);
        };
        let is_reached = || {
            let reached = self.state().reached;
            reached.is_some_and(|reached| required <= reached)
        };
        if is_reached() {
            return Ok(Verdict::Resume);
        }
        // Hold the permit until the result is recorded. The semaphore is never closed.
        let _permit = tokio::time::timeout(PROBE_WAIT, self.shared.probe_permit.acquire()).await;
        let losses = self.losses();
        if is_reached() {
            return Ok(Verdict::Resume);
        }
        let Ok(reached) = probe.await?.parse::<u64>() else {
            return Ok(Verdict::Relist);
        };
        self.shared.state.send_if_modified(|state| {
            if state.losses == losses {
                state.reached = state.reached.max(Some(reached));
            }
            false
        });
        if required <= reached {
            return Ok(Verdict::Resume);
        }
        self.restored_after(losses, required, reached);
        Ok(Verdict::Relist)
    }

    /// Records that a list returned an object at version `now`, which is older than `seen`.
    pub(super) fn version_decreased(&self, seen: u64, now: u64) {
        self.restored_after(self.losses(), seen, now);
    }

    /// Logs the restore and notifies all watches, at most once for each loss.
    fn restored_after(&self, losses: u64, seen: u64, now: u64) {
        self.shared.state.send_if_modified(|state| {
            let is_new = state.restored_after.replace(losses) != Some(losses);
            if is_new {
                state.restores += 1;
                warn!(
                    seen, now,
                    "resourceVersion decreased, possibly after an etcd restore; relisting all watches"
                );
            }
            is_new
        });
    }

    /// Returns the number of detected restores.
    pub(super) fn restores(&self) -> u64 {
        self.state().restores
    }

    /// Waits until the restore count exceeds `seen`. Cancel-safe.
    pub(super) async fn restored(&self, seen: u64) {
        let mut state = self.shared.state.subscribe();
        // Cannot fail, because `self` owns the sender.
        let _ = state.wait_for(|state| state.restores > seen).await;
    }

    fn state(&self) -> VersionState {
        *self.shared.state.borrow()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    /// Returns the verdict for a watch at `version` and a server at `now`. Panics on a probe if `now` is `None`.
    async fn verdict_for(detector: &RestoreDetector, version: &str, now: Option<&str>) -> Verdict {
        let probe = async { Ok::<_, Infallible>(now.expect("unexpected probe").to_owned()) };
        let Ok(verdict) = detector.check_resume(version, probe).await;
        verdict
    }

    #[tokio::test]
    async fn one_probe_serves_all_watches_until_next_loss() {
        let detector = RestoreDetector::new();
        detector.lost();
        assert_eq!(
            verdict_for(&detector, "107", Some("120")).await,
            Verdict::Resume
        );
        assert_eq!(verdict_for(&detector, "120", None).await, Verdict::Resume);
        // The server may have advanced since the last probe.
        assert_eq!(
            verdict_for(&detector, "121", Some("121")).await,
            Verdict::Resume
        );
        detector.lost();
        assert_eq!(
            verdict_for(&detector, "107", Some("121")).await,
            Verdict::Resume
        );
        assert_eq!(detector.restores(), 0);
    }

    #[tokio::test]
    async fn future_version_counts_one_restore_per_loss() {
        let detector = RestoreDetector::new();
        for restores in 1..3 {
            detector.lost();
            // A watch with no changes since the backup resumes until another watch detects the restore.
            assert_eq!(
                verdict_for(&detector, "80", Some("100")).await,
                Verdict::Resume
            );
            assert_eq!(
                verdict_for(&detector, "120", Some("100")).await,
                Verdict::Relist
            );
            assert_eq!(
                verdict_for(&detector, "130", Some("101")).await,
                Verdict::Relist
            );
            assert_eq!(detector.restores(), restores);
            detector.restored(restores - 1).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_probe_delays_other_watches_one_second() {
        let detector = RestoreDetector::new();
        detector.lost();
        let never = std::future::pending::<Result<String, Infallible>>();
        let mut first = Box::pin(detector.check_resume("107", never));
        assert!(futures::poll!(&mut first).is_pending());
        let start = tokio::time::Instant::now();
        let second = verdict_for(&detector, "107", Some("120"));
        let second = tokio::time::timeout(60 * PROBE_WAIT, second).await;
        assert_eq!(second, Ok(Verdict::Resume));
        assert_eq!(start.elapsed(), PROBE_WAIT);
        // The cached result serves later watches.
        assert_eq!(verdict_for(&detector, "107", None).await, Verdict::Resume);
    }

    #[tokio::test]
    async fn non_numeric_version_forces_relist() {
        let detector = RestoreDetector::new();
        assert_eq!(verdict_for(&detector, "abc", None).await, Verdict::Relist);
        assert_eq!(
            verdict_for(&detector, "1", Some("abc")).await,
            Verdict::Relist
        );
        assert_eq!(detector.restores(), 0);
    }
}
