//! Owns `/v1/watch`: each change of the history and each update of one, as server-sent events. Keeps nothing for a client:
//! a slow one finds what is in the history when it reads on, and one that takes nothing at all loses its connection.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures::Stream;
use http::{HeaderMap, StatusCode};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::places::Bounds;
use super::reply;
use kubesup_os::metrics::{Metrics, StreamClient};
use kubesup_service::history::{Change, History};
use kubesup_service::snapshot::Snapshot;

/// Its path.
pub(super) const PATH: &str = "/v1/watch";

/// Clients of `/v1/watch` at a time, at most a quarter of the connections.
///
/// Limit: a few people and programs that look; each keeps one of the connections, and never gives way to others.
/// At it: 503.
const MOST_CLIENTS: usize = 16;
/// Between two signs of life on `/v1/watch`.
///
/// Limit: proxies keep a connection for a minute; a client that is gone is noticed.
/// At it: an empty comment is sent.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The streams of all clients.
#[derive(Debug)]
pub(super) struct Streams {
    snapshots: watch::Receiver<Snapshot>,
    places: Arc<Semaphore>,
    most: usize,
    metrics: Metrics,
}

impl Streams {
    pub(super) fn new(
        snapshots: watch::Receiver<Snapshot>,
        metrics: Metrics,
        bounds: Bounds,
    ) -> Streams {
        let most = bounds.streams(MOST_CLIENTS);
        Streams {
            snapshots,
            places: Arc::new(Semaphore::new(most)),
            most,
            metrics,
        }
    }

    /// The newest history.
    pub(super) fn history(&self) -> Arc<History> {
        Arc::clone(&self.snapshots.borrow().history)
    }

    /// A stream from now on, or from after the event that the client saw last.
    pub(super) fn open(&self, headers: &HeaderMap) -> Response {
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else {
            let problem = format!("{} clients follow already; try again later", self.most);
            return reply::error(StatusCode::SERVICE_UNAVAILABLE, &problem);
        };
        let seen = headers
            .get("last-event-id")
            .and_then(|value| value.to_str().ok()?.trim().parse::<u64>().ok());
        let mut snapshots = self.snapshots.clone();
        let newest = snapshots.borrow_and_update().history.revision();
        // An id from before a restart of kubesup is one that was never given: everything there is is news.
        let seen = seen.map_or(newest, |seen| if seen > newest { 0 } else { seen });
        // What came while the client was away is sent at once.
        snapshots.mark_changed();
        let follower = Follower {
            snapshots,
            seen,
            waiting: VecDeque::new(),
            _place: place,
            _client: self.metrics.stream_client(),
        };
        Sse::new(follower.events())
            .keep_alive(KeepAlive::new().interval(KEEP_ALIVE))
            .into_response()
    }
}

struct Follower {
    snapshots: watch::Receiver<Snapshot>,
    /// The revision that was sent last.
    seen: u64,
    /// At most as many as the history has.
    waiting: VecDeque<Arc<Change>>,
    _place: OwnedSemaphorePermit,
    _client: StreamClient,
}

impl Follower {
    fn events(self) -> impl Stream<Item = Result<Event, Infallible>> {
        futures::stream::unfold(self, |mut follower| async move {
            let change = follower.next().await?;
            // Our types have string keys only, so that they always are JSON.
            let data = serde_json::to_string(&*change).unwrap_or_default();
            let event = Event::default()
                .event("change")
                .id(change.revision.to_string())
                .data(data);
            Some((Ok(event), follower))
        })
    }

    /// The next change; `None` when kubesup ends.
    async fn next(&mut self) -> Option<Arc<Change>> {
        loop {
            if let Some(change) = self.waiting.pop_front() {
                self.seen = change.revision;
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
