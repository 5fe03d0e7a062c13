//! Owns how bytes travel to the API server: one pool of connections, time limits, and the stamp on each answer by
//! which freshness is measured. Never retries: with kube's `default_retry`, up to 15 times, a
//! watch in trouble would show minutes late.
//!
//! With HTTP/2 (negotiated by ALPN, which every API server does over TLS) all requests share one connection. A dead
//! peer shows within 30 s, three times over: HTTP/2 pings, TCP keepalive for what speaks HTTP/1.1, and
//! `TCP_USER_TIMEOUT` for data that nobody acknowledges, where the kernel sends no keepalives.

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

/// How long one TCP connect may take; the handshake after it is within [`Timeouts::answer`]. 5 s survive three lost
/// SYNs (sent anew after 1 s and 3 s) and leave time for a second address.
///
/// Limit: three lost SYNs (sent anew after 1 s and 3 s) and time for a second address.
/// At it: the attempt fails, and pauses grow.
const CONNECT: Duration = Duration::from_secs(5);
/// A ping when nothing was heard for this long …
///
/// Limit: with the answer 30 s together.
/// At it: a ping is sent.
const PING: Duration = Duration::from_secs(15);
/// … and the connection is dead without an answer to it for this long: 30 s together.
///
/// Limit: with the ping 30 s together, and as long as client-go waits.
/// At it: the connection is closed, and its watches begin anew.
const PONG: Duration = Duration::from_secs(15);
/// TCP asks after [`PING`] of silence, then this often …
///
/// Limit: with the others 24 s.
/// At it: another is sent.
const PROBE: Duration = Duration::from_secs(3);
/// … so many times: 15 s + 3 × 3 s.
///
/// Limit: 15 s + 3 × 3 s.
/// At it: the kernel closes the connection.
const PROBES: u32 = 3;
/// Sent data that is not acknowledged for this long ends the connection.
///
/// Limit: as long as the probes of TCP.
/// At it: the kernel closes the connection.
const UNACKNOWLEDGED: Duration = Duration::from_secs(25);

/// Bytes of the head of an answer of the API server.
///
/// Limit: an API server's has a few hundred; what proxies add fits many times.
/// At it: the connection is closed, and the request fails.
const HEAD: usize = 64 << 10;

/// A request got no head of an answer in time.
#[derive(Debug, thiserror::Error)]
#[error("no answer within {} s", after.as_secs_f32())]
pub(super) struct NoAnswer {
    /// How long it was waited for.
    pub(super) after: Duration,
}

/// The way to the API server. Clones share the connections.
#[derive(Debug, Clone)]
pub(super) struct Transport {
    http: Client<HttpsConnector<HttpConnector<Resolver>>, Body>,
    gate: Gate,
    continuity: Continuity,
    streaming: Streaming,
    timeouts: Timeouts,
}

impl Transport {
    /// Sets it up; connects at the first request. `server_name` replaces the URL's host in what the server's
    /// certificate must say.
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

    /// The gate that all requests pass.
    pub(super) fn gate(&self) -> Gate {
        self.gate.clone()
    }

    /// What is known of the server's versions.
    pub(super) fn continuity(&self) -> Continuity {
        self.continuity.clone()
    }

    /// Whether the server streams lists.
    pub(super) fn streaming(&self) -> Streaming {
        self.streaming.clone()
    }

    /// Sends a request and returns its answer: a list whole, of a watch and of anything else the head, within
    /// [`Timeouts::answer`]. What is heard is noted in `contact`; a watch request first keeps its distance from the one
    /// before it, and a watch that may have lost something is answered as one whose version is too old.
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
            // The view waits for a list: watches that ended soon do not put it off.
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
            debug!(resource_version = from, losses, "a watch begins");
        }
        let request = Request::from_parts(parts, body);
        let turn = self.gate.pass().await;
        if streams && !self.streaming.is_served() {
            contact.iter().for_each(Contact::unrequested);
            // Whoever was first has heard it for all.
            let (code, message) = (StatusCode::UNPROCESSABLE_ENTITY, "lists are not streamed");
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
                // Heard, but not what was asked for: the view gets no younger.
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
                    "a list came"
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
                // A server that ends it sooner goes away, or something between it and us does.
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

    /// The head of the answer, in time. The turn to send the request ends with it.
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

    /// What is none of an API server says nothing of the connection.
    fn broke_off(&self, error: &BoxError) {
        if !error.is::<Unfit>() {
            self.continuity.lost();
        }
    }

    /// The version that the server is at.
    async fn learn(&self, probe: Request<Body>) -> Result<String, BoxError> {
        let asked = Asked::of(&probe);
        let turn = self.gate.pass().await;
        let answer = self.exchange(probe, turn).await?;
        let status = answer.status();
        if status == StatusCode::FORBIDDEN {
            // Who may watch and not list has streamed lists alone: no version is known, and another one is to come.
            return Ok(String::new());
        }
        if !status.is_success() {
            let code = status.as_u16();
            let what = format!("{code} for the list that its watch is to go on from");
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

/// What the body of a watch's answer keeps until it is dropped.
struct Stamp {
    contact: Option<Contact>,
    /// What a watch is given by a server that stays.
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

/// The version that a watch is to go on from; none of one that begins with all there is.
fn version(uri: &Uri) -> Option<&str> {
    let query = uri.query().unwrap_or_default();
    let version = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("resourceVersion="))?;
    (!version.is_empty() && version != "0").then_some(version)
}

/// The pause that an answer asks for, in seconds; a date is not understood, as in client-go.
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
    fn a_watch_says_from_which_version_it_goes_on() {
        let version = |uri: &str| version(&uri.parse().unwrap()).map(ToOwned::to_owned);
        assert_eq!(
            version("/pods?&watch=true&resourceVersion=107").as_deref(),
            Some("107")
        );
        assert_eq!(version("/pods?&watch=true&resourceVersion=0"), None);
        assert_eq!(version("/pods?&watch=true"), None);
    }

    #[test]
    fn retry_after_is_read_in_seconds() {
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
    fn a_dead_peer_shows_within_thirty_seconds() {
        let limit = Duration::from_secs(30);
        assert!(PING + PONG <= limit);
        assert!(PING + PROBE * PROBES <= limit);
        assert!(UNACKNOWLEDGED <= limit);
    }
}
