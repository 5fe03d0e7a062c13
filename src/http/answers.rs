//! Owns the bytes of the answers: built at the first request after a change, and served as they are until the next
//! (`built.rs` says how often that may be).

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

/// What answers are made from.
#[derive(Debug)]
pub(super) struct Sources {
    pub(super) snapshots: watch::Receiver<Snapshot>,
    pub(super) metrics: Metrics,
    pub(super) watches: Watches,
    pub(super) redaction: Redaction,
    pub(super) access: Option<Arc<Access>>,
    pub(super) bounds: Bounds,
}

/// Answers from the newest snapshot.
#[derive(Debug)]
pub(super) struct Answers {
    snapshots: watch::Receiver<Snapshot>,
    pub(super) streams: Streams,
    pub(super) metrics: Metrics,
    watches: Watches,
    redaction: Redaction,
    access: Option<Arc<Access>>,
    /// In unix seconds: it is made when kubesup starts.
    started_at: u64,
    /// Requests share the bytes; held for a look or a build, never across an await.
    ready: Mutex<Ready>,
}

/// What was built last.
#[derive(Debug, Default)]
struct Ready {
    documents: [Built<Of>; Document::COUNT],
    status: Built<()>,
    history: Built<u64>,
    members: Built<members::Of>,
    metrics: Built<()>,
    health: Built<Checked>,
}

/// What a document was built from: the service in force, which is kept by nobody for that, and for some its status.
#[derive(Debug)]
struct Of {
    service: Weak<Service>,
    status: Option<Status>,
}

/// Which of the JSON documents.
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
    /// Not a limit: how many there are.
    const COUNT: usize = Document::Values as usize + 1;

    /// Whether it shows how the service does.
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

    /// The newest snapshot.
    pub(super) fn snapshot(&self) -> Snapshot {
        self.snapshots.borrow().clone()
    }

    /// The service in force.
    pub(super) fn service(&self) -> Option<Arc<Service>> {
        self.snapshots.borrow().service.clone()
    }

    /// Whether views of the whole group are withheld.
    pub(super) fn is_redacted(&self) -> bool {
        self.redaction == Redaction::Redacted
    }

    /// How much of an open path this request may see.
    pub(super) fn shown_to(&self, headers: &HeaderMap) -> Shown {
        let access = self.access.as_ref();
        access.map_or(Shown::All, |access| access.shown_to(headers))
    }

    fn ready(&self) -> MutexGuard<'_, Ready> {
        self.ready.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The document; `None` before the first complete view.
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

    /// `/v1/status`: made anew each time, since the ages of watches move without a change.
    pub(super) fn status(&self) -> Bytes {
        let build = || {
            let (snapshot, watches) = (self.snapshot(), self.watches.look());
            json(&status::body(&snapshot, watches, self.started_at))
        };
        self.ready().status.get(|()| false, || ((), build()))
    }

    /// `/v1/history`.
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

    /// `/v1/members`; `null` when redacted.
    pub(super) fn members(&self) -> Bytes {
        if self.is_redacted() {
            return json(&());
        }
        let snapshot = self.snapshot();
        let of = members::Of::new(&snapshot);
        let build = || (of.clone(), json(&MembersBody::new(&snapshot)));
        self.ready().members.get(|known| known.is(&of), build)
    }

    /// `/v1/config`; `null` when redacted.
    pub(super) fn values(&self) -> Bytes {
        if self.is_redacted() {
            return json(&());
        }
        let values = self.document(Document::Values);
        values.unwrap_or_else(|| json(&Values::default()))
    }

    /// Some of it. Built for each request: it is bounded, and takes a millisecond or two as a whole.
    pub(super) fn history_of(&self, wanted: &Wanted) -> Bytes {
        json(&HistoryBody::new(&self.streams.history(), wanted))
    }

    /// `/metrics`: what is counted moves with each request.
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

    /// `…/health`.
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
