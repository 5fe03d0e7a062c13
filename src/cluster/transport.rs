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

use super::alarm::Alarms;
use super::answer::{self, Asked, Course, Unfit, Watched};
use super::continuity::{Continuity, Verdict};
use super::freshness::Contact;
use super::gate::{ClosesAtEnd, Gate};
use super::resolver::Resolver;
use super::said::said;
use super::streaming::{self, Streaming};
use super::timeouts::Timeouts;

/// Timeout for a TCP connection to the API server, excluding the TLS handshake.
///
/// Rationale: allows for SYN retransmissions after 1 s and 3 s, and for a second address.
/// At the limit: the attempt fails, and kubesup retries with backoff.
const CONNECT: Duration = Duration::from_secs(5);
/// Idle time before kubesup sends an HTTP/2 ping or a TCP keepalive probe.
///
/// Rationale: together with the ping timeout, detects a dead peer in 30 s.
const PING: Duration = Duration::from_secs(15);
/// Timeout for the API server's reply to an HTTP/2 ping.
///
/// Rationale: matches client-go. Together with the ping interval, detects a dead peer in 30 s.
/// At the limit: kubesup closes the connection and restarts its watches.
const PONG: Duration = Duration::from_secs(15);
/// Interval between TCP keepalive probes.
///
/// Rationale: detects a dead peer in 24 s (15 s + 3 × 3 s).
const PROBE: Duration = Duration::from_secs(3);
/// Number of failed TCP keepalive probes before the kernel closes the connection.
///
/// Rationale: detects a dead peer in 24 s (15 s + 3 × 3 s).
const PROBES: u32 = 3;
/// How long sent data may remain unacknowledged before the kernel closes the connection.
///
/// Rationale: about the same as TCP keepalive.
const UNACKNOWLEDGED: Duration = Duration::from_secs(25);

/// Maximum size in bytes of the API server's response headers.
///
/// Rationale: the API server sends a few hundred bytes, which leaves ample room for proxies.
const HEAD: usize = 64 << 10;

/// The response headers did not arrive in time.
#[derive(Debug, thiserror::Error)]
#[error("no response within {} s", after.as_secs_f32())]
pub(super) struct NoAnswer {
    /// The timeout that elapsed.
    pub(super) after: Duration,
}

/// The HTTP transport to the API server. Clones share the connections.
#[derive(Debug, Clone)]
pub(super) struct Transport {
    http: Client<HttpsConnector<HttpConnector<Resolver>>, Body>,
    gate: Gate,
    continuity: Continuity,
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
            .timer(Alarms)
            .pool_timer(Alarms)
            .http2_keep_alive_interval(PING)
            .http2_keep_alive_timeout(PONG)
            .http1_max_buf_size(HEAD)
            .http2_max_header_list_size(u32::try_from(HEAD).unwrap_or(u32::MAX))
            .build(https.enable_all_versions().wrap_connector(tcp));
        Transport {
            http,
            gate: Gate::new(),
            continuity: Continuity::new(),
            streaming: Streaming::default(),
            timeouts,
        }
    }

    /// Returns the gate that all requests pass through.
    pub(super) fn gate(&self) -> Gate {
        self.gate.clone()
    }

    /// Returns the shared etcd restore detector.
    pub(super) fn continuity(&self) -> Continuity {
        self.continuity.clone()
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
        let asked = Asked::of(&request);
        let streams = streaming::is_asked(request.uri());
        if asked == Asked::Watch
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
        let losses = self.continuity.losses();
        let (mut parts, body) = request.into_parts();
        if streams {
            parts.uri = streaming::newest(&parts.uri);
        }
        let probing = contact
            .as_ref()
            .filter(|contact| asked == Asked::Watch && !contact.is_proven(losses))
            .and_then(|_| Some((version(&parts.uri)?.to_owned(), answer::probe(&parts)?)));
        if asked == Asked::Watch {
            let from = said(version(&parts.uri).unwrap_or_default());
            debug!(resource_version = from, losses, "starting watch");
        }
        let request = Request::from_parts(parts, body);
        let turn = self.gate.pass().await;
        if streams && !self.streaming.is_served() {
            contact.iter().for_each(Contact::unrequested);
            // Another watch has already detected the missing support.
            let (code, message) = (StatusCode::UNPROCESSABLE_ENTITY, "streaming lists are not supported");
            return Ok(answer::status_answer(code, message, "Invalid"));
        }
        let received = self.exchange(request, turn).await?;
        let refused = [StatusCode::BAD_REQUEST, StatusCode::UNPROCESSABLE_ENTITY];
        if streams && refused.contains(&received.status()) {
            self.streaming.refuse();
            contact.iter().for_each(Contact::unrequested);
        }
        if !received.status().is_success() {
            if let Some(contact) = &contact {
                // An error response does not count as contact.
                contact.refused(retry_after(received.headers()));
            }
            return answer::refusal(received, self.timeouts.answer).await;
        }
        answer::check_head(asked, received.status(), received.headers())?;
        match asked {
            Asked::Other => Ok(received.map(answer::bounded)),
            Asked::List {
                kind,
                bound,
                continued,
                shown,
            } => {
                let (parts, body) = received.into_parts();
                let list = answer::list(body, kind, bound, shown, self.timeouts.list);
                let list = list.await.inspect_err(|error| self.broke_off(error))?;
                debug!(
                    kind,
                    resource_version = said(&list.version),
                    bytes = list.body.len(),
                    losses,
                    "received list"
                );
                if let Some(contact) = &contact {
                    contact.listed(losses, continued, list.body.len())?;
                }
                Ok(Response::from_parts(parts, answer::of_bytes(list.body)))
            }
            Asked::Watch => {
                if let Some((version, probe)) = probing {
                    let judged = {
                        let _doubt = contact.as_ref().map(Contact::doubted);
                        self.continuity.judge(&version, self.learn(probe)).await?
                    };
                    if judged == Verdict::ListAnew {
                        let message = "the server has not reached this version";
                        return Ok(answer::status_answer(StatusCode::GONE, message, "Expired"));
                    }
                    if let Some(contact) = &contact {
                        contact.proven(losses);
                    }
                }
                if let Some(contact) = &contact {
                    if streams {
                        contact.streams(losses);
                    }
                    contact.stands();
                }
                let (steady, list) = (self.timeouts.steady, self.timeouts.list);
                // A watch that ends sooner indicates that the server or a proxy is shutting down.
                let whole = Duration::from_secs(u64::from(*self.timeouts.watch_seconds.start()));
                let stamp = Stamp {
                    contact,
                    whole,
                    continuity: self.continuity,
                    _end: ClosesAtEnd(self.gate),
                };
                let watched = |body| Box::new(Watched::new(body, stamp, steady, list));
                Ok(received.map(|body| watched(body) as Box<DynBody>))
            }
        }
    }

    /// Sends a request and waits for the response headers with a timeout. Releases the permit on return.
    async fn exchange(
        &self,
        request: Request<Body>,
        _turn: Option<SemaphorePermit<'_>>,
    ) -> Result<Response<Incoming>, BoxError> {
        let after = self.timeouts.answer;
        let answer = async {
            let answer = tokio::time::timeout(after, self.http.request(request)).await;
            let answer = answer.map_err(|_elapsed| NoAnswer { after })??;
            self.gate.open();
            Ok::<_, BoxError>(answer)
        };
        answer.await.inspect_err(|_| {
            self.gate.close();
            self.continuity.lost();
        })
    }

    /// Records a lost connection, unless the error is an invalid response.
    fn broke_off(&self, error: &BoxError) {
        if !error.is::<Unfit>() {
            self.continuity.lost();
        }
    }

    /// Returns the server's current `resourceVersion`.
    async fn learn(&self, probe: Request<Body>) -> Result<String, BoxError> {
        let asked = Asked::of(&probe);
        let turn = self.gate.pass().await;
        let answer = self.exchange(probe, turn).await?;
        let status = answer.status();
        if status == StatusCode::FORBIDDEN {
            // The client may watch but not list. An unknown version forces a new streaming list.
            return Ok(String::new());
        }
        if !status.is_success() {
            let code = status.as_u16();
            let what = format!("status {code} for the list request that checks whether the watch can resume");
            return Err(Unfit::NotUnderstood(what).into());
        }
        answer::check_head(asked, status, answer.headers())?;
        let Asked::List { kind, bound, .. } = asked else {
            return Ok(String::new());
        };
        let body = answer.into_body();
        let list = answer::list(body, kind, bound, false, self.timeouts.list);
        let list = list.await.inspect_err(|error| self.broke_off(error))?;
        Ok(list.version)
    }
}

/// State that the body of a watch response holds until it is dropped.
struct Stamp {
    contact: Option<Contact>,
    /// The minimum duration of an uninterrupted watch.
    whole: Duration,
    continuity: Continuity,
    _end: ClosesAtEnd,
}

impl Course for Stamp {
    fn heard(&self, bytes: usize) -> Result<(), Unfit> {
        match &self.contact {
            Some(contact) => contact.came(bytes),
            None => Ok(()),
        }
    }

    fn ended(&self, stood: Duration, broke_off: bool) {
        if let Some(contact) = &self.contact {
            contact.ended(stood);
        }
        if broke_off || stood < self.whole {
            self.continuity.lost();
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
            retry_after(&headers).map(|pause| pause.as_secs())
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
