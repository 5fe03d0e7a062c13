//! Builds response bodies on the first request after a change, and caches them until the next change.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use axum::body::Bytes;
use http::HeaderMap;
use tokio::sync::watch;

use super::Redaction;
use super::access::{Access, Shown};
use super::built::Built;
use super::butterfly::Butterfly;
use super::census::Census;
use super::health::{self, Checked};
use super::history::{HistoryBody, Wanted};
use super::members::{self, MembersBody};
use super::places::Bounds;
use super::reply::{Answer, json};
use super::services::Item;
use super::status::{self, Watches};
use super::stream::Streams;
use super::telemetry;
use kubesup_lifecycle::status::Status;
use kubesup_os::clock;
use kubesup_os::metrics::Metrics;
use kubesup_os::metrics::text::{self, Format};
use kubesup_render::package::values::Values;
use kubesup_service::snapshot::{Service, Snapshot};

/// The data sources for responses.
#[derive(Debug)]
pub(super) struct Sources {
    pub(super) snapshots: watch::Receiver<Snapshot>,
    pub(super) metrics: Metrics,
    pub(super) watches: Watches,
    pub(super) redaction: Redaction,
    pub(super) access: Option<Arc<Access>>,
    pub(super) bounds: Bounds,
}

/// Builds responses from the latest snapshot.
#[derive(Debug)]
pub(super) struct Answers {
    snapshots: watch::Receiver<Snapshot>,
    pub(super) streams: Streams,
    pub(super) metrics: Metrics,
    watches: Watches,
    redaction: Redaction,
    access: Option<Arc<Access>>,
    /// The start time of kubesup, in Unix seconds.
    started_at: u64,
    /// The response cache. The lock is never held across an await.
    ready: Mutex<Ready>,
}

/// The cached response of each endpoint.
#[derive(Debug, Default)]
struct Ready {
    documents: [Built<Of>; Document::COUNT],
    status: Built<()>,
    history: Built<u64>,
    members: Built<members::Of>,
    metrics: Built<()>,
    health: Built<Checked>,
}

/// The cache key of a document: a weak reference to the current configuration, and the status if the document shows it.
#[derive(Debug)]
struct Of {
    service: Weak<Service>,
    status: Option<Status>,
}

/// A cached JSON document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Document {
    /// `/services`.
    List,
    /// `/services/{svc}/{group}`.
    Item,
    /// `…/config`.
    Config,
    /// `/census`.
    Census,
    /// `/butterfly`.
    Butterfly,
    /// `/v1/config`.
    Values,
}

impl Document {
    /// Not a limit: the number of variants.
    const COUNT: usize = Document::Values as usize + 1;

    /// Returns whether the document includes the service status.
    fn shows_status(self) -> bool {
        matches!(self, Document::List | Document::Item)
    }
}

impl Answers {
    pub(super) fn new(sources: Sources) -> Self {
        Answers {
            snapshots: sources.snapshots.clone(),
            streams: Streams::new(sources.snapshots, sources.metrics.clone(), sources.bounds),
            metrics: sources.metrics,
            watches: sources.watches,
            redaction: sources.redaction,
            access: sources.access,
            started_at: u64::try_from(clock::wall().as_second()).unwrap_or_default(),
            ready: Mutex::default(),
        }
    }

    /// Returns the latest snapshot.
    pub(super) fn snapshot(&self) -> Snapshot {
        self.snapshots.borrow().clone()
    }

    /// Returns the current configuration.
    pub(super) fn service(&self) -> Option<Arc<Service>> {
        self.snapshots.borrow().service.clone()
    }

    /// Returns whether group-wide data is redacted.
    pub(super) fn is_redacted(&self) -> bool {
        self.redaction == Redaction::Redacted
    }

    /// Returns the level of detail for this request on an unauthenticated path.
    pub(super) fn shown_to(&self, headers: &HeaderMap) -> Shown {
        let access = self.access.as_ref();
        access.map_or(Shown::All, |access| access.shown_to(headers))
    }

    fn ready(&self) -> MutexGuard<'_, Ready> {
        self.ready.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a document, or `None` if no configuration is current yet.
    pub(super) fn document(&self, document: Document) -> Option<Bytes> {
        let mut ready = self.ready();
        let snapshot = self.snapshots.borrow();
        let service = snapshot.service.as_ref()?;
        let status = document.shows_status().then_some(&snapshot.status);
        let built = ready.documents.get_mut(document as usize)?;
        Some(built.get(
            |of| of.service.as_ptr() == Arc::as_ptr(service) && of.status.as_ref() == status,
            || {
                let of = Of {
                    service: Arc::downgrade(service),
                    status: status.cloned(),
                };
                (of, self.build(document, service, &snapshot))
            },
        ))
    }

    /// Returns `/v1/status`, which is rebuilt regardless of changes because watch ages keep increasing.
    pub(super) fn status(&self) -> Bytes {
        let build = || {
            let (snapshot, watches) = (self.snapshot(), self.watches.look());
            json(&status::body(&snapshot, watches, self.started_at))
        };
        self.ready().status.get(|()| false, || ((), build()))
    }

    /// Returns `/v1/history`.
    pub(super) fn history(&self) -> Bytes {
        let history = self.streams.history();
        let revision = history.revision();
        let build = || {
            (
                revision,
                json(&HistoryBody::new(&history, &Wanted::default())),
            )
        };
        self.ready().history.get(|of| *of == revision, build)
    }

    /// Returns `/v1/members`, or `null` if redacted.
    pub(super) fn members(&self) -> Bytes {
        if self.is_redacted() {
            return json(&());
        }
        let snapshot = self.snapshot();
        let of = members::Of::new(&snapshot);
        let build = || (of.clone(), json(&MembersBody::new(&snapshot)));
        self.ready().members.get(|known| known.is(&of), build)
    }

    /// Returns `/v1/config`, or `null` if redacted.
    pub(super) fn values(&self) -> Bytes {
        if self.is_redacted() {
            return json(&());
        }
        let values = self.document(Document::Values);
        values.unwrap_or_else(|| json(&Values::default()))
    }

    /// Returns the filtered history. The result is not cached, because even the full history takes only 1 to 2 ms to
    /// build.
    pub(super) fn history_of(&self, wanted: &Wanted) -> Bytes {
        json(&HistoryBody::new(&self.streams.history(), wanted))
    }

    /// Returns `/metrics`, which is rebuilt regardless of changes because each request updates counters.
    pub(super) fn scrape(&self, format: Format) -> Bytes {
        let build = || {
            (
                (),
                telemetry::text(&self.metrics, &self.snapshot(), &self.watches),
            )
        };
        let open = self.ready().metrics.get(|()| false, build);
        match format {
            Format::OpenMetrics => open,
            Format::Text => text::older(&String::from_utf8_lossy(&open)).into(),
        }
    }

    /// Returns `…/health`.
    pub(super) fn health(&self) -> Answer {
        let snapshot = self.snapshots.borrow();
        health::answer(&snapshot, &mut self.ready().health)
    }

    fn build(&self, document: Document, service: &Service, snapshot: &Snapshot) -> Bytes {
        let cfg = || match self.redaction {
            Redaction::Redacted => None,
            Redaction::Plain => Some(service.shown_cfg()),
        };
        match document {
            Document::List => json(&[Item::new(service, &snapshot.status, cfg())]),
            Document::Item => json(&Item::new(service, &snapshot.status, cfg())),
            Document::Config => json(&cfg()),
            Document::Census => json(&Census::new(service)),
            Document::Butterfly => json(&Butterfly::new(service)),
            Document::Values => json(&*service.values),
        }
    }
}
