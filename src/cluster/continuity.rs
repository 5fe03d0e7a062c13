//! Owns whether the API server that answers is still the one that was watched: after a connection was lost it may be one
//! whose etcd was restored from a backup, and whose versions went back. Never sends anything itself.
//!
//! An API server that is asked to go on from a version it has not reached yet says nothing at all, not even in bookmarks,
//! until it gets there (seen with Kubernetes 1.37): a watch of it stands, is silent, and misses every edit. So nobody goes
//! on after a loss before the server has shown a version as high as the watch's. One question for each loss is enough for
//! all watches, since they share one server.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tracing::warn;

/// A watch waits no longer than this for an answer that another has asked for, then it asks too: while it waits it sees
/// nothing. Who has no answer for so long says so.
///
/// Limit: a healthy API server answers in milliseconds; one that does not answer one need not keep the others waiting.
/// At it: the watch asks by itself, and what it waits for is shown as its trouble.
pub(super) const TURN: Duration = Duration::from_secs(1);

/// Cheap to clone; all clones are the same.
#[derive(Debug, Clone)]
pub(super) struct Continuity {
    /// Shared by all watches of one transport, each of which may be the first that learns it.
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    known: watch::Sender<Known>,
    /// Who asks while others wait for the same answer.
    turn: Semaphore,
}

#[derive(Debug, Clone, Copy, Default)]
struct Known {
    /// Connections and watches that broke off so far.
    losses: u64,
    /// The highest version that the server has shown since the last one.
    reached: Option<u64>,
    /// How often its versions went back …
    returns: u64,
    /// … and after which loss it was last.
    returned_after: Option<u64>,
}

/// Whether a watch may go on from its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The server has reached it.
    GoesOn,
    /// It has not, or that cannot be told: what is there has to be listed.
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

    /// The number of the last loss: what was learnt after it holds until the next.
    pub(super) fn losses(&self) -> u64 {
        self.known().losses
    }

    /// A connection was lost, or a watch ended before its time: who comes back may find another server.
    pub(super) fn lost(&self) {
        self.shared.known.send_if_modified(|known| {
            known.losses += 1;
            known.reached = None;
            // Only a return is news to those who wait.
            false
        });
    }

    /// Judges whether a watch may go on from `version`. `ask` learns the server's version, and is asked only if nobody has
    /// learnt one since the last loss that is high enough.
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
        // Kept until the answer is noted. It is never closed.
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

    /// A list has an object at an older version `now` than was `seen` of it.
    pub(super) fn went_back(&self, seen: u64, now: u64) {
        self.returned_after(self.losses(), seen, now);
    }

    /// Tells the operator and all watches, once for each loss.
    fn returned_after(&self, losses: u64, seen: u64, now: u64) {
        self.shared.known.send_if_modified(|known| {
            let is_news = known.returned_after.replace(losses) != Some(losses);
            if is_news {
                known.returns += 1;
                warn!(
                    seen, now,
                    "the API server's versions went back, as after a restored backup of etcd; everything is listed anew"
                );
            }
            is_news
        });
    }

    /// How often the versions went back.
    pub(super) fn returns(&self) -> u64 {
        self.known().returns
    }

    /// Waits until they have gone back more often than `seen`. Cancel-safe.
    pub(super) async fn returned(&self, seen: u64) {
        let mut known = self.shared.known.subscribe();
        // The sender lives in `self`.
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

    /// What a watch at `version` is told by a server that is at `now`; `None`: the server must not be asked.
    async fn judged(continuity: &Continuity, version: &str, now: Option<&str>) -> Verdict {
        let ask = async { Ok::<_, Infallible>(now.expect("it is not asked").to_owned()) };
        let Ok(verdict) = continuity.judge(version, ask).await;
        verdict
    }

    #[tokio::test]
    async fn one_answer_is_enough_for_all_watches_until_the_next_loss() {
        let continuity = Continuity::new();
        continuity.lost();
        assert_eq!(
            judged(&continuity, "107", Some("120")).await,
            Verdict::GoesOn
        );
        assert_eq!(judged(&continuity, "120", None).await, Verdict::GoesOn);
        // It may have gone on since.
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
    async fn a_version_of_the_future_is_a_return_once_for_each_loss() {
        let continuity = Continuity::new();
        for returns in 1..3 {
            continuity.lost();
            // One that has not changed since the backup goes on, until another shows what happened.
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
    async fn an_answer_that_does_not_come_holds_up_other_watches_for_a_second_each() {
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
        // What was learnt meanwhile is enough for whoever waits now.
        assert_eq!(judged(&continuity, "107", None).await, Verdict::GoesOn);
    }

    #[tokio::test]
    async fn what_is_no_number_cannot_be_compared() {
        let continuity = Continuity::new();
        assert_eq!(judged(&continuity, "abc", None).await, Verdict::ListAnew);
        assert_eq!(
            judged(&continuity, "1", Some("abc")).await,
            Verdict::ListAnew
        );
        assert_eq!(continuity.returns(), 0);
    }
}
