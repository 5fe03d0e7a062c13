//! Serializes requests until a connection is established, so that they share that connection.
//!
//! Until hyper's pool has an HTTP/2 connection, each request opens its own. Six watches would make six TLS handshakes
//! in every Pod, at startup and after each API server restart.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::Instant;

/// Maximum time that a request waits for an earlier request to connect.
///
/// A slow response must not block other requests.
const PERMIT_WAIT: Duration = Duration::from_secs(1);

/// A gate that serializes connection attempts. Clones share state.
#[derive(Debug, Clone)]
pub(super) struct ConnectGate {
    /// Shared by all clients of a transport.
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    open: watch::Sender<bool>,
    permit: Semaphore,
    /// The time of the next reconnect attempt, or `None` after a response. The lock is never held across an await.
    next_reconnect: Mutex<Option<Instant>>,
}

impl ConnectGate {
    /// Creates a closed gate.
    pub(super) fn new() -> ConnectGate {
        let shared = Shared {
            open: watch::Sender::new(false),
            permit: Semaphore::new(1),
            next_reconnect: Mutex::default(),
        };
        ConnectGate {
            shared: Arc::new(shared),
        }
    }

    /// Waits for permission to send a request. Hold the returned permit until the response headers arrive.
    pub(super) async fn pass(&self) -> Option<SemaphorePermit<'_>> {
        if self.is_open() {
            return None;
        }
        let permit = tokio::time::timeout(PERMIT_WAIT, self.shared.permit.acquire()).await;
        // If the gate opened in the meantime, release the permit so that queued requests can proceed.
        permit.ok()?.ok().filter(|_| !self.is_open())
    }

    fn is_open(&self) -> bool {
        *self.shared.open.borrow()
    }

    /// Opens the gate after a response.
    pub(super) fn open(&self) {
        *self.next_reconnect() = None;
        self.shared
            .open
            .send_if_modified(|open| !std::mem::replace(open, true));
    }

    /// Closes the gate after a request failed or a watch ended, because the connection may be lost.
    pub(super) fn close(&self) {
        self.shared
            .open
            .send_if_modified(|open| std::mem::replace(open, false));
    }

    /// Returns when to retry a server that is down.
    ///
    /// One request reconnects for all watches: first after a `random` fraction of `period`, then once per `period`. The
    /// jitter spreads the TLS handshakes of many Pods. Other requests wait an additional `response_timeout`.
    pub(super) fn schedule_reconnect(
        &self,
        period: Duration,
        response_timeout: Duration,
        random: f64,
    ) -> Instant {
        let now = Instant::now();
        let first = now + period.mul_f64(random);
        if self.is_open() {
            // Another request has already reconnected.
            return first;
        }
        let mut next_reconnect = self.next_reconnect();
        let due = match *next_reconnect {
            Some(due) if due > now => return due + response_timeout,
            Some(_) => now + period,
            None => first,
        };
        *next_reconnect = Some(due);
        due
    }

    fn next_reconnect(&self) -> MutexGuard<'_, Option<Instant>> {
        let next_reconnect = self.shared.next_reconnect.lock();
        next_reconnect.unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until any request receives a response, so that callers can end their backoff early. Cancel-safe.
    pub(super) async fn opened(&self) {
        // Cannot fail, because `self` owns the sender.
        let _ = self.shared.open.subscribe().wait_for(|open| *open).await;
    }
}

/// Closes the gate when dropped. The body of a watch response holds this guard.
#[derive(Debug)]
pub(super) struct CloseOnDrop(pub(super) ConnectGate);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_are_serialized_until_first_response() {
        let gate = ConnectGate::new();
        let first = gate.pass().await;
        assert!(first.is_some());
        let mut second = Box::pin(gate.pass());
        assert!(futures::poll!(&mut second).is_pending());
        gate.open();
        drop(first);
        assert!(second.await.is_none());
        assert!(gate.pass().await.is_none());
        drop(CloseOnDrop(gate.clone()));
        assert!(gate.pass().await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn one_request_reconnects_for_all_with_jitter() {
        let gate = ConnectGate::new();
        let [period, response_timeout] = [4, 30].map(Duration::from_secs);
        let schedule = |random| {
            (gate.schedule_reconnect(period, response_timeout, random) - Instant::now()).as_secs()
        };
        assert_eq!(
            [schedule(0.5), schedule(0.5)],
            [2, 32],
            "the second request waits for the first"
        );
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(schedule(0.5), 4);
        gate.open();
        gate.close();
        assert_eq!(schedule(0.25), 1, "a new outage uses new jitter");
    }

    #[tokio::test(start_paused = true)]
    async fn slow_response_delays_others_one_second() {
        let gate = ConnectGate::new();
        let _first = gate.pass().await;
        let start = tokio::time::Instant::now();
        assert!(gate.pass().await.is_none());
        assert_eq!(start.elapsed(), PERMIT_WAIT);
    }
}
