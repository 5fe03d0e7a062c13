//! Serves `/v1/watch`: new and updated history entries as server-sent events.
//!
//! Events are not buffered per client. A slow client resumes from the history, and a stalled client is disconnected.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures::Stream;
use http::{HeaderMap, StatusCode};
use kubesup_os::metrics::{Metrics, StreamClient};
use kubesup_service::history::{Change, History};
use kubesup_service::snapshot::Snapshot;
use kubesup_settings::private::Audience;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::connection_limit::ConnectionLimits;
use super::history::ChangeDetail;
use super::reply;

/// The path of the endpoint.
pub(super) const PATH: &str = "/v1/watch";

/// Maximum number of concurrent `/v1/watch` clients. kubesup also limits these clients to a quarter of the HTTP
/// connections.
///
/// Each client holds a connection that is never evicted.
/// At the limit, further clients get a 503 response.
const MAX_CLIENTS: usize = 16;
/// Interval between keep-alive comments on `/v1/watch`.
///
/// Proxies close idle connections after about a minute, and a write detects a disconnected client.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The shared state of all `/v1/watch` streams.
#[derive(Debug)]
pub(super) struct Streams {
    snapshots: watch::Receiver<Snapshot>,
    slots: Arc<Semaphore>,
    max_clients: usize,
    metrics: Metrics,
}

impl Streams {
    pub(super) fn new(
        snapshots: watch::Receiver<Snapshot>,
        metrics: Metrics,
        limits: ConnectionLimits,
    ) -> Streams {
        let max_clients = limits.streams(MAX_CLIENTS);
        Streams {
            snapshots,
            slots: Arc::new(Semaphore::new(max_clients)),
            max_clients,
            metrics,
        }
    }

    /// Returns the latest history.
    pub(super) fn history(&self) -> Arc<History> {
        Arc::clone(&self.snapshots.borrow().history)
    }

    /// Opens a stream that starts now, or after the client's `Last-Event-ID`.
    pub(super) fn open(
        &self,
        headers: &HeaderMap,
        audience: Audience,
        detail: ChangeDetail,
    ) -> Response {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
            let problem = format!(
                "too many watch clients (limit {}); retry later",
                self.max_clients
            );
            return reply::error(StatusCode::SERVICE_UNAVAILABLE, &problem);
        };
        let seen = headers
            .get("last-event-id")
            .and_then(|value| value.to_str().ok()?.trim().parse::<u64>().ok());
        let mut snapshots = self.snapshots.clone();
        let newest = snapshots.borrow_and_update().history.sequence();
        // An ID from the future predates a restart of kubesup, so send the whole history.
        let seen = seen.map_or(newest, |seen| if seen > newest { 0 } else { seen });
        // Send missed events immediately.
        snapshots.mark_changed();
        let follower = Follower {
            snapshots,
            seen,
            waiting: VecDeque::new(),
            _slot: slot,
            _client: self.metrics.stream_client(),
        };
        Sse::new(follower.events(audience, detail))
            .keep_alive(KeepAlive::new().interval(KEEP_ALIVE))
            .into_response()
    }
}

struct Follower {
    snapshots: watch::Receiver<Snapshot>,
    /// The sequence number of the last sent event.
    seen: u64,
    /// The unsent changes, limited by the size of the history.
    waiting: VecDeque<Arc<Change>>,
    _slot: OwnedSemaphorePermit,
    _client: StreamClient,
}

impl Follower {
    fn events(
        self,
        audience: Audience,
        detail: ChangeDetail,
    ) -> impl Stream<Item = Result<Event, Infallible>> {
        futures::stream::unfold(self, move |mut follower| async move {
            let change = follower.next().await?;
            let data = reply::json_for(audience, &detail.view(&change));
            let event = Event::default()
                .event("change")
                .id(change.sequence.to_string())
                .data(data);
            Some((Ok(event), follower))
        })
    }

    /// Returns the next change, or `None` when kubesup shuts down.
    async fn next(&mut self) -> Option<Arc<Change>> {
        loop {
            if let Some(change) = self.waiting.pop_front() {
                self.seen = change.sequence;
                return Some(change);
            }
            self.snapshots.changed().await.ok()?;
            self.waiting = self
                .snapshots
                .borrow_and_update()
                .history
                .since(self.seen)
                .into();
        }
    }
}
