//! The HTTP transport to the API server: connection pool, timeouts and freshness tracking.
//!
//! The transport never retries. kube's `default_retry` makes up to 15 attempts, which would hide a failing watch for
//! minutes.
//!
//! With HTTP/2 (negotiated by ALPN), all requests share one connection. Three mechanisms detect a dead peer within 30
//! s: HTTP/2 pings, TCP keepalive for HTTP/1.1, and `TCP_USER_TIMEOUT` for unacknowledged data, which suppresses
//! keepalives.

use std::time::Duration;

use http::header::RETRY_AFTER;
use http::{HeaderMap, Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use kube::client::{Body, DynBody};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::sync::SemaphorePermit;
use tower::BoxError;
use tracing::debug;

use super::connect_gate::{CloseOnDrop, ConnectGate};
use super::etcd_restore::{RestoreDetector, Verdict};
use super::freshness::Contact;
use super::ping_timer::PingTimer;
use super::resolver::Resolver;
use super::response::{self, InvalidResponse, RequestKind, WatchBody, WatchObserver};
use super::sanitize::sanitize;
use super::streaming::{self, Streaming};
use super::timeouts::Timeouts;

/// Timeout for a TCP connection to the API server, excluding the TLS handshake.
///
/// Allows for SYN retransmissions after 1 s and 3 s, and for a second address.
/// At the limit, the attempt fails, and kubesup retries with backoff.
const CONNECT: Duration = Duration::from_secs(5);
/// Idle time before kubesup sends an HTTP/2 ping or a TCP keepalive probe.
///
/// Together with the ping timeout, detects a dead peer in 30 s.
const PING: Duration = Duration::from_secs(15);
/// Timeout for the API server's reply to an HTTP/2 ping.
///
/// Matches client-go. Together with the ping interval, detects a dead peer in 30 s.
/// At the limit, kubesup closes the connection and restarts its watches.
const PONG: Duration = Duration::from_secs(15);
/// Interval between TCP keepalive probes.
///
/// Detects a dead peer in 24 s (15 s + 3 × 3 s).
const PROBE: Duration = Duration::from_secs(3);
/// Number of failed TCP keepalive probes before the kernel closes the connection.
///
/// Detects a dead peer in 24 s (15 s + 3 × 3 s).
const PROBES: u32 = 3;
/// How long sent data may remain unacknowledged before the kernel closes the connection.
///
/// About the same as TCP keepalive.
const UNACKNOWLEDGED: Duration = Duration::from_secs(25);

/// Maximum size in bytes of the API server's response headers.
///
/// The API server sends a few hundred bytes, which leaves ample room for proxies.
const MAX_HEADER_SIZE: usize = 64 << 10;

/// The response headers did not arrive in time.
#[derive(Debug, thiserror::Error)]
#[error("no response within {} s", after.as_secs_f32())]
pub(super) struct ResponseTimeout {
    /// The timeout that elapsed.
    pub(super) after: Duration,
}

/// The HTTP transport to the API server. Clones share the connections.
#[derive(Debug, Clone)]
pub(super) struct Transport {
    http: Client<HttpsConnector<HttpConnector<Resolver>>, Body>,
    gate: ConnectGate,
    restore_detector: RestoreDetector,
    streaming: Streaming,
    timeouts: Timeouts,
}

impl Transport {
    /// Creates a transport that connects on the first request. `server_name` overrides the hostname for certificate
    /// verification.
    pub(super) fn new(
        tls: ClientConfig,
        server_name: Option<ServerName<'static>>,
        timeouts: Timeouts,
    ) -> Transport {
        let mut tcp = HttpConnector::new_with_resolver(Resolver::new());
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT));
        tcp.set_keepalive(Some(PING));
        tcp.set_keepalive_interval(Some(PROBE));
        tcp.set_keepalive_retries(Some(PROBES));
        #[cfg(target_os = "linux")]
        tcp.set_tcp_user_timeout(Some(UNACKNOWLEDGED));

        let mut https = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http();
        if let Some(name) = server_name {
            https = https.with_server_name_resolver(FixedServerNameResolver::new(name));
        }
        let http = Client::builder(TokioExecutor::new())
            .timer(PingTimer)
            .pool_timer(PingTimer)
            .http2_keep_alive_interval(PING)
            .http2_keep_alive_timeout(PONG)
            .http1_max_buf_size(MAX_HEADER_SIZE)
            .http2_max_header_list_size(u32::try_from(MAX_HEADER_SIZE).unwrap_or(u32::MAX))
            .build(https.enable_all_versions().wrap_connector(tcp));
        Transport {
            http,
            gate: ConnectGate::new(),
            restore_detector: RestoreDetector::new(),
            streaming: Streaming::default(),
            timeouts,
        }
    }

    /// Returns the gate that all requests pass through.
    pub(super) fn gate(&self) -> ConnectGate {
        self.gate.clone()
    }

    /// Returns the shared etcd restore detector.
    pub(super) fn restore_detector(&self) -> RestoreDetector {
        self.restore_detector.clone()
    }

    /// Returns the shared record of streaming list support.
    pub(super) fn streaming(&self) -> Streaming {
        self.streaming.clone()
    }

    /// Sends a request and records the contact in `contact`. Reads a list completely, and returns other responses after
    /// the headers.
    ///
    /// Watch requests are rate-limited. A watch that may have missed events gets a synthetic 410 response.
    pub(super) async fn send(
        self,
        request: Request<Body>,
        contact: Option<Contact>,
    ) -> Result<Response<Box<DynBody>>, BoxError> {
        let request_kind = RequestKind::of(&request);
        let streams = streaming::is_requested(request.uri());
        if request_kind == RequestKind::Watch
            && let Some(contact) = &contact
        {
            // The cluster state depends on this list, so do not back off for earlier short-lived watches.
            let longest = if streams {
                self.timeouts.steady
            } else {
                *self.timeouts.backoff.end()
            };
            tokio::time::sleep_until(contact.request_watch(self.timeouts.steady, longest)).await;
        }
        let losses = self.restore_detector.losses();
        let (mut parts, body) = request.into_parts();
        if streams {
            parts.uri = streaming::consistent_read(&parts.uri);
        }
        let probing = contact
            .as_ref()
            .filter(|contact| request_kind == RequestKind::Watch && !contact.is_verified(losses))
            .and_then(|_| Some((version(&parts.uri)?.to_owned(), response::probe(&parts)?)));
        if request_kind == RequestKind::Watch {
            let from = sanitize(version(&parts.uri).unwrap_or_default());
            debug!(resource_version = from, losses, "starting watch");
        }
        let request = Request::from_parts(parts, body);
        let permit = self.gate.pass().await;
        if streams && !self.streaming.is_supported() {
            contact.iter().for_each(Contact::clear_request);
            // Another watch has already detected the missing support.
            let (code, message) = (
                StatusCode::UNPROCESSABLE_ENTITY,
                "streaming lists are not supported",
            );
            return Ok(response::status_response(code, message, "Invalid"));
        }
        let received = self.exchange(request, permit).await?;
        let unsupported = [StatusCode::BAD_REQUEST, StatusCode::UNPROCESSABLE_ENTITY];
        if streams && unsupported.contains(&received.status()) {
            self.streaming.disable();
            contact.iter().for_each(Contact::clear_request);
        }
        if !received.status().is_success() {
            if let Some(contact) = &contact {
                // An error response does not count as contact.
                contact.rejected(retry_after(received.headers()));
            }
            return response::error_response(received, self.timeouts.response).await;
        }
        response::check_headers(request_kind, received.status(), received.headers())?;
        match request_kind {
            RequestKind::Other => Ok(received.map(response::bounded)),
            RequestKind::List {
                kind,
                bound,
                continued,
                may_quote,
            } => {
                let (parts, body) = received.into_parts();
                let list = response::list(body, kind, bound, may_quote, self.timeouts.list);
                let list = list.await.inspect_err(|error| self.interrupted(error))?;
                debug!(
                    kind,
                    resource_version = sanitize(&list.version),
                    bytes = list.body.len(),
                    losses,
                    "received list"
                );
                if let Some(contact) = &contact {
                    contact.listed(losses, continued, list.body.len())?;
                }
                Ok(Response::from_parts(parts, response::body_from(list.body)))
            }
            RequestKind::Watch => {
                if let Some((version, probe)) = probing {
                    let verdict = {
                        let _pending_probe = contact.as_ref().map(Contact::probe_pending);
                        self.restore_detector
                            .check_resume(&version, self.probe_version(probe))
                            .await?
                    };
                    if verdict == Verdict::Relist {
                        let message = "the server has not reached this version";
                        return Ok(response::status_response(
                            StatusCode::GONE,
                            message,
                            "Expired",
                        ));
                    }
                    if let Some(contact) = &contact {
                        contact.verified(losses);
                    }
                }
                if let Some(contact) = &contact {
                    if streams {
                        contact.streaming_list(losses);
                    }
                    contact.mark_established();
                }
                let (steady, list) = (self.timeouts.steady, self.timeouts.list);
                // A watch that ends sooner indicates that the server or a proxy is shutting down.
                let full_duration =
                    Duration::from_secs(u64::from(*self.timeouts.watch_seconds.start()));
                let tracker = WatchTracker {
                    contact,
                    full_duration,
                    restore_detector: self.restore_detector,
                    _end: CloseOnDrop(self.gate),
                };
                let watched = |body| Box::new(WatchBody::new(body, tracker, steady, list));
                Ok(received.map(|body| watched(body) as Box<DynBody>))
            }
        }
    }

    /// Sends a request and waits for the response headers with a timeout. Releases the permit on return.
    async fn exchange(
        &self,
        request: Request<Body>,
        _permit: Option<SemaphorePermit<'_>>,
    ) -> Result<Response<Incoming>, BoxError> {
        let after = self.timeouts.response;
        let response = async {
            let response = tokio::time::timeout(after, self.http.request(request)).await;
            let response = response.map_err(|_elapsed| ResponseTimeout { after })??;
            self.gate.open();
            Ok::<_, BoxError>(response)
        };
        response.await.inspect_err(|_| {
            self.gate.close();
            self.restore_detector.lost();
        })
    }

    /// Records a lost connection, unless the error is an invalid response.
    fn interrupted(&self, error: &BoxError) {
        if !error.is::<InvalidResponse>() {
            self.restore_detector.lost();
        }
    }

    /// Returns the server's current `resourceVersion`.
    async fn probe_version(&self, probe: Request<Body>) -> Result<String, BoxError> {
        let request_kind = RequestKind::of(&probe);
        let permit = self.gate.pass().await;
        let response = self.exchange(probe, permit).await?;
        let status = response.status();
        if status == StatusCode::FORBIDDEN {
            // The client may watch but not list. An unknown version forces a new streaming list.
            return Ok(String::new());
        }
        if !status.is_success() {
            let code = status.as_u16();
            let detail = format!(
                "status {code} for the list request that checks whether the watch can resume"
            );
            return Err(InvalidResponse::Unexpected(detail).into());
        }
        response::check_headers(request_kind, status, response.headers())?;
        let RequestKind::List { kind, bound, .. } = request_kind else {
            return Ok(String::new());
        };
        let body = response.into_body();
        let list = response::list(body, kind, bound, false, self.timeouts.list);
        let list = list.await.inspect_err(|error| self.interrupted(error))?;
        Ok(list.version)
    }
}

/// State that the body of a watch response holds until it is dropped.
struct WatchTracker {
    contact: Option<Contact>,
    /// The minimum duration of an uninterrupted watch.
    full_duration: Duration,
    restore_detector: RestoreDetector,
    _end: CloseOnDrop,
}

impl WatchObserver for WatchTracker {
    fn received(&self, bytes: usize) -> Result<(), InvalidResponse> {
        match &self.contact {
            Some(contact) => contact.received(bytes),
            None => Ok(()),
        }
    }

    fn ended(&self, lasted: Duration, interrupted: bool) {
        if let Some(contact) = &self.contact {
            contact.ended(lasted);
        }
        if interrupted || lasted < self.full_duration {
            self.restore_detector.lost();
        }
    }
}

/// Returns the version that a watch resumes from, or `None` if the watch starts with all existing objects.
fn version(uri: &Uri) -> Option<&str> {
    let query = uri.query().unwrap_or_default();
    let version = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("resourceVersion="))?;
    (!version.is_empty() && version != "0").then_some(version)
}

/// Parses `Retry-After` as seconds. Like client-go, ignores the date format.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers
        .get(RETRY_AFTER)?
        .to_str()
        .ok()?
        .trim()
        .parse()
        .ok()?;
    Some(Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_resume_version_from_uri() {
        let version = |uri: &str| version(&uri.parse().unwrap()).map(ToOwned::to_owned);
        assert_eq!(
            version("/pods?&watch=true&resourceVersion=107").as_deref(),
            Some("107")
        );
        assert_eq!(version("/pods?&watch=true&resourceVersion=0"), None);
        assert_eq!(version("/pods?&watch=true"), None);
    }

    #[test]
    fn parses_retry_after_as_seconds() {
        let read = |value: &str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap())]);
            retry_after(&headers).map(|delay| delay.as_secs())
        };
        let date = "Wed, 21 Oct 2026 07:28:00 GMT";
        assert_eq!(
            [read("7"), read(" 1 "), read("-1"), read(date)],
            [Some(7), Some(1), None, None]
        );
    }

    #[test]
    fn dead_peer_is_detected_within_30s() {
        let limit = Duration::from_secs(30);
        assert!(PING + PONG <= limit);
        assert!(PING + PROBE * PROBES <= limit);
        assert!(UNACKNOWLEDGED <= limit);
    }
}
