//! Builds response bodies on the first request after a change, and caches them until the next change.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use axum::body::Bytes;
use http::HeaderMap;
use kubesup_lifecycle::status::Status;
use kubesup_os::clock;
use kubesup_os::metrics::Metrics;
use kubesup_render::package::values::Values;
use kubesup_service::snapshot::{CurrentConfig, Snapshot};
use kubesup_service::status_body::PROTECT_SECRETS_HEADER;
use kubesup_settings::private::Audience;
use tokio::sync::watch;

use super::auth::Detail;
use super::census::Census;
use super::client::{self, Loopback, Peer};
use super::connection_limit::ConnectionLimits;
use super::health::{self, HealthKey};
use super::history::{ChangeDetail, HistoryQuery};
use super::members::{self, MembersBody};
use super::reply::{HttpResponse, json, json_for};
use super::response_cache::CachedResponse;
use super::services::Item;
use super::status::{self, Watches};
use super::stream::Streams;
use super::{Gateway, Redaction, telemetry};

/// Builds responses from the latest snapshot.
#[derive(Debug)]
pub(super) struct Responses {
    snapshots: watch::Receiver<Snapshot>,
    pub(super) streams: Streams,
    pub(super) metrics: Metrics,
    watches: Watches,
    redaction: Redaction,
    requires_token: bool,
    loopback: Loopback,
    /// The start time of kubesup, in Unix seconds.
    started_at: u64,
    /// The response cache. The lock is never held across an await.
    cache: Mutex<ResponseCache>,
}

/// The cached response of each endpoint.
#[derive(Debug, Default)]
struct ResponseCache {
    public: AudienceCache,
    trusted: AudienceCache,
    members: CachedResponse<members::MembersKey>,
    health: CachedResponse<HealthKey>,
}

/// The cached responses that depend on the audience.
#[derive(Debug, Default)]
struct AudienceCache {
    documents: [CachedResponse<DocumentKey>; Document::COUNT],
    status: CachedResponse<()>,
    history: CachedResponse<u64>,
    metrics: CachedResponse<()>,
}

impl ResponseCache {
    fn of(&mut self, audience: Audience) -> &mut AudienceCache {
        match audience {
            Audience::Public => &mut self.public,
            Audience::Trusted => &mut self.trusted,
        }
    }
}

/// The cache key of a document: a weak reference to the current configuration, and the status if the document shows it.
#[derive(Debug)]
struct DocumentKey {
    service: Weak<CurrentConfig>,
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
    /// `/v1/config`.
    Values,
}

impl Document {
    const COUNT: usize = Document::Values as usize + 1;

    /// Returns whether the document includes the service status.
    fn shows_status(self) -> bool {
        matches!(self, Document::List | Document::Item)
    }
}

impl Responses {
    pub(super) fn new(gateway: Gateway, limits: ConnectionLimits) -> Self {
        Responses {
            snapshots: gateway.snapshots.clone(),
            streams: Streams::new(gateway.snapshots, gateway.metrics.clone(), limits),
            metrics: gateway.metrics,
            watches: gateway.watches,
            redaction: gateway.redaction,
            requires_token: gateway.access.is_some(),
            loopback: gateway.loopback,
            started_at: u64::try_from(clock::wall().as_second()).unwrap_or_default(),
            cache: Mutex::default(),
        }
    }

    /// Returns the latest snapshot.
    pub(super) fn snapshot(&self) -> Snapshot {
        self.snapshots.borrow().clone()
    }

    /// Returns the current configuration.
    pub(super) fn service(&self) -> Option<Arc<CurrentConfig>> {
        self.snapshots.borrow().config.clone()
    }

    /// Returns whether group-wide data is redacted.
    pub(super) fn is_redacted(&self) -> bool {
        self.redaction == Redaction::Redacted
    }

    /// Returns whether responses to this audience contain configuration values.
    fn shows_values(&self, audience: Audience) -> bool {
        audience == Audience::Trusted && !self.is_redacted()
    }

    /// Returns how much of a history entry this audience gets.
    pub(super) fn change_detail(&self, audience: Audience) -> ChangeDetail {
        if self.shows_values(audience) {
            ChangeDetail::Values
        } else {
            ChangeDetail::Keys
        }
    }

    /// Returns whether a client gets configuration values and private text.
    pub(super) fn audience(&self, peer: Peer) -> Audience {
        peer.audience(self.loopback, &self.snapshots.borrow())
    }

    /// Returns the audience of private text, which a client can give up for a Pod with a Secret.
    pub(super) fn text_audience(&self, audience: Audience, headers: &HeaderMap) -> Audience {
        if headers.contains_key(PROTECT_SECRETS_HEADER)
            && client::may_have_secrets(&self.snapshots.borrow())
        {
            return Audience::Public;
        }
        audience
    }

    /// Returns the level of detail for a client on a probe path.
    pub(super) fn detail_for(&self, peer: Peer) -> Detail {
        match peer {
            Peer::Network => Detail::ResultOnly,
            Peer::Localhost if self.requires_token => Detail::ResultOnly,
            Peer::Localhost | Peer::Authenticated => Detail::All,
        }
    }

    fn cache(&self) -> MutexGuard<'_, ResponseCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a document, or `None` if no configuration is current yet.
    pub(super) fn document(&self, document: Document, audience: Audience) -> Option<Bytes> {
        let mut cache = self.cache();
        let snapshot = self.snapshots.borrow();
        let service = snapshot.config.as_ref()?;
        let status = document.shows_status().then_some(&snapshot.status);
        let cached = cache.of(audience).documents.get_mut(document as usize)?;
        Some(cached.get(
            |key| key.service.as_ptr() == Arc::as_ptr(service) && key.status.as_ref() == status,
            || {
                let key = DocumentKey {
                    service: Arc::downgrade(service),
                    status: status.cloned(),
                };
                (
                    key,
                    self.build(document, audience, service, &snapshot.status),
                )
            },
        ))
    }

    /// Returns `/v1/status`, which is rebuilt regardless of changes because watch ages keep increasing.
    pub(super) fn status(&self, audience: Audience) -> Bytes {
        let build = || {
            let (snapshot, watches) = (self.snapshot(), self.watches.sample());
            json_for(audience, &status::body(&snapshot, watches, self.started_at)).into()
        };
        self.cache()
            .of(audience)
            .status
            .get(|()| false, || ((), build()))
    }

    /// Returns `/v1/history`.
    pub(super) fn history(&self, audience: Audience) -> Bytes {
        let history = self.streams.history();
        let revision = history.sequence();
        let build = || {
            let body = HistoryQuery::default().body(&history, self.change_detail(audience));
            (revision, json_for(audience, &body).into())
        };
        self.cache()
            .of(audience)
            .history
            .get(|key| *key == revision, build)
    }

    /// Returns `/v1/members`, or `null` if redacted.
    pub(super) fn members(&self) -> Bytes {
        if self.is_redacted() {
            return json(&());
        }
        let snapshot = self.snapshot();
        let key = members::MembersKey::new(&snapshot);
        let build = || (key.clone(), json(&MembersBody::new(&snapshot)));
        self.cache().members.get(|cached| cached.is(&key), build)
    }

    /// Returns `/v1/config`, or `null` if the audience gets no values.
    pub(super) fn values(&self, audience: Audience) -> Bytes {
        if !self.shows_values(audience) {
            return json(&());
        }
        let values = self.document(Document::Values, audience);
        values.unwrap_or_else(|| json(&Values::default()))
    }

    /// Returns the filtered history. The result is not cached, because even the full history takes only 1 to 2 ms to
    /// build.
    pub(super) fn filtered_history(
        &self,
        filter: &HistoryQuery,
        audience: Audience,
        detail: ChangeDetail,
    ) -> Bytes {
        json_for(audience, &filter.body(&self.streams.history(), detail)).into()
    }

    /// Returns `/metrics`, which is rebuilt regardless of changes because each request updates counters.
    pub(super) fn scrape(&self, audience: Audience) -> Bytes {
        let build = || {
            (
                (),
                telemetry::text(&self.metrics, &self.snapshot(), &self.watches, audience),
            )
        };
        self.cache().of(audience).metrics.get(|()| false, build)
    }

    /// Returns `…/health`.
    pub(super) fn health(&self, audience: Audience) -> HttpResponse {
        let snapshot = self.snapshots.borrow();
        health::response(&snapshot, audience, &mut self.cache().health)
    }

    fn build(
        &self,
        document: Document,
        audience: Audience,
        service: &CurrentConfig,
        status: &Status,
    ) -> Bytes {
        let cfg = self.shows_values(audience).then(|| service.redacted_cfg());
        let item = || {
            let mut item = Item::new(service, status, cfg);
            if audience == Audience::Public {
                item.pkg.env.clear();
            }
            item
        };
        match document {
            Document::List => json(&[item()]),
            Document::Item => json(&item()),
            Document::Config => json(&cfg),
            Document::Census if cfg.is_some() => json(&Census::new(service)),
            Document::Census => json(&Census::new(service).without_values()),
            Document::Values => json(&*service.values),
        }
    }
}
