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
/// Rationale: a healthy API server responds in milliseconds, and a waiting watch receives no events.
pub(super) const TURN: Duration = Duration::from_secs(1);

/// Tracks the server's `resourceVersion` across lost connections. Clones share state.
#[derive(Debug, Clone)]
pub(super) struct Continuity {
    /// Shared by all watches of a transport, because any watch may detect a restore first.
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    known: watch::Sender<Known>,
    /// Held by the watch that sends the probe while other watches wait for the result.
    turn: Semaphore,
}

#[derive(Debug, Clone, Copy, Default)]
struct Known {
    /// The number of lost connections and interrupted watches.
    losses: u64,
    /// The highest version that the server has reported since the last loss.
    reached: Option<u64>,
    /// The number of detected restores.
    returns: u64,
    /// The value of `losses` at the last detected restore.
    returned_after: Option<u64>,
}

/// Whether a watch can resume from its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The server has reached the version.
    GoesOn,
    /// The server is behind, or the versions are not comparable. The watch must relist.
    ListAnew,
}

impl Continuity {
    pub(super) fn new() -> Continuity {
        let shared = Shared {
            known: watch::Sender::default(),
            turn: Semaphore::new(1),
        };
        Continuity {
            shared: Arc::new(shared),
        }
    }

    /// Returns the loss count. A probe result is valid until this count changes.
    pub(super) fn losses(&self) -> u64 {
        self.known().losses
    }

    /// Records a lost connection or an interrupted watch. The next request may reach a restored server.
    pub(super) fn lost(&self) {
        self.shared.known.send_if_modified(|known| {
            known.losses += 1;
            known.reached = None;
            // Only a detected restore wakes receivers.
            false
        });
    }

    /// Decides whether a watch can resume from `version`. Awaits `probe` for the server's version only if no
    /// sufficiently high version is known since the last loss.
    pub(super) async fn judge<E>(
        &self,
        version: &str,
        ask: impl Future<Output = Result<String, E>>,
    ) -> Result<Verdict, E> {
        let Ok(wanted) = version.parse::<u64>() else {
            return Ok(Verdict::ListAnew);
        };
        let is_reached = || {
            let reached = self.known().reached;
            reached.is_some_and(|reached| wanted <= reached)
        };
        if is_reached() {
            return Ok(Verdict::GoesOn);
        }
        // Hold the permit until the result is recorded. The semaphore is never closed.
        let _turn = tokio::time::timeout(TURN, self.shared.turn.acquire()).await;
        let losses = self.losses();
        if is_reached() {
            return Ok(Verdict::GoesOn);
        }
        let Ok(reached) = ask.await?.parse::<u64>() else {
            return Ok(Verdict::ListAnew);
        };
        self.shared.known.send_if_modified(|known| {
            if known.losses == losses {
                known.reached = known.reached.max(Some(reached));
            }
            false
        });
        if wanted <= reached {
            return Ok(Verdict::GoesOn);
        }
        self.returned_after(losses, wanted, reached);
        Ok(Verdict::ListAnew)
    }

    /// Records that a list returned an object at version `now`, which is older than `seen`.
    pub(super) fn went_back(&self, seen: u64, now: u64) {
        self.returned_after(self.losses(), seen, now);
    }

    /// Logs the restore and notifies all watches, at most once for each loss.
    fn returned_after(&self, losses: u64, seen: u64, now: u64) {
        self.shared.known.send_if_modified(|known| {
            let is_news = known.returned_after.replace(losses) != Some(losses);
            if is_news {
                known.returns += 1;
                warn!(
                    seen, now,
                    "resourceVersion decreased, possibly after an etcd restore; relisting all watches"
                );
            }
            is_news
        });
    }

    /// Returns the number of detected restores.
    pub(super) fn returns(&self) -> u64 {
        self.known().returns
    }

    /// Waits until the restore count exceeds `seen`. Cancel-safe.
    pub(super) async fn returned(&self, seen: u64) {
        let mut known = self.shared.known.subscribe();
        // Cannot fail, because `self` owns the sender.
        let _ = known.wait_for(|known| known.returns > seen).await;
    }

    fn known(&self) -> Known {
        *self.shared.known.borrow()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    /// Returns the verdict for a watch at `version` and a server at `now`. Panics on a probe if `now` is `None`.
    async fn judged(continuity: &Continuity, version: &str, now: Option<&str>) -> Verdict {
        let ask = async { Ok::<_, Infallible>(now.expect("unexpected probe").to_owned()) };
        let Ok(verdict) = continuity.judge(version, ask).await;
        verdict
    }

    #[tokio::test]
    async fn one_probe_serves_all_watches_until_next_loss() {
        let continuity = Continuity::new();
        continuity.lost();
        assert_eq!(
            judged(&continuity, "107", Some("120")).await,
            Verdict::GoesOn
        );
        assert_eq!(judged(&continuity, "120", None).await, Verdict::GoesOn);
        // The server may have advanced since the last probe.
        assert_eq!(
            judged(&continuity, "121", Some("121")).await,
            Verdict::GoesOn
        );
        continuity.lost();
        assert_eq!(
            judged(&continuity, "107", Some("121")).await,
            Verdict::GoesOn
        );
        assert_eq!(continuity.returns(), 0);
    }

    #[tokio::test]
    async fn future_version_counts_one_restore_per_loss() {
        let continuity = Continuity::new();
        for returns in 1..3 {
            continuity.lost();
            // A watch with no changes since the backup resumes until another watch detects the restore.
            assert_eq!(
                judged(&continuity, "80", Some("100")).await,
                Verdict::GoesOn
            );
            assert_eq!(
                judged(&continuity, "120", Some("100")).await,
                Verdict::ListAnew
            );
            assert_eq!(
                judged(&continuity, "130", Some("101")).await,
                Verdict::ListAnew
            );
            assert_eq!(continuity.returns(), returns);
            continuity.returned(returns - 1).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_probe_delays_other_watches_one_second() {
        let continuity = Continuity::new();
        continuity.lost();
        let never = std::future::pending::<Result<String, Infallible>>();
        let mut first = Box::pin(continuity.judge("107", never));
        assert!(futures::poll!(&mut first).is_pending());
        let start = tokio::time::Instant::now();
        let second = judged(&continuity, "107", Some("120"));
        let second = tokio::time::timeout(60 * TURN, second).await;
        assert_eq!(second, Ok(Verdict::GoesOn));
        assert_eq!(start.elapsed(), TURN);
        // The cached result serves later watches.
        assert_eq!(judged(&continuity, "107", None).await, Verdict::GoesOn);
    }

    #[tokio::test]
    async fn non_numeric_version_forces_relist() {
        let continuity = Continuity::new();
        assert_eq!(judged(&continuity, "abc", None).await, Verdict::ListAnew);
        assert_eq!(
            judged(&continuity, "1", Some("abc")).await,
            Verdict::ListAnew
        );
        assert_eq!(continuity.returns(), 0);
    }
}
