//! Accepts and serves HTTP connections. At the connection limit, a new connection evicts an idle connection.
//!
//! All connections are futures in one task, so they close when the task ends.

use std::future::poll_fn;
use std::io;
use std::iter;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::{AbortHandle, AbortRegistration, Abortable, BoxFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use http::{Method, Request, StatusCode, Uri};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::Service as _;
use tracing::{debug, warn};

use super::local::Socket;
use super::orders::{self, Ordered};
use super::patient::{Patient, READING, Stream};
use super::places::{Begin, Bounds, Place, Places};
use super::reply::Answer;
use super::telemetry::{Counted, Counting};
use super::tls::Tls;
use super::turn::Turn;
use super::{Gateway, stream};

/// Timeout for a client's TLS handshake, for its request headers, and for an idle keep-alive connection.
///
/// Rationale: clients send a request right after connecting, and frequent pollers keep their connection.
/// At the limit: kubesup closes the connection.
const HEAD: Duration = Duration::from_secs(5);

/// Maximum size in bytes of the headers of an HTTP request.
///
/// Rationale: browser headers with cookies take about 8 KiB, and a Kubernetes token can double that.
/// At the limit: kubesup responds with 431 and closes the connection.
const HEAD_BYTES: usize = 32 * 1024;

/// Delay after a failed accept.
///
/// Rationale: avoids a busy loop without noticeably delaying a probe.
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

/// Minimum interval between log messages about evicted connections or failed accepts.
///
/// Rationale: makes a connection flood visible without flooding the log.
const SELDOM: Duration = Duration::from_secs(60);

/// Serves HTTP until `shutdown` is canceled.
pub async fn serve(listener: TcpListener, gateway: Gateway, shutdown: CancellationToken) {
    let bounds = Bounds::of_this_process();
    let (service, tls) = gateway.into_parts(listener.local_addr().ok(), bounds);
    take_all(Listener::Port(listener), service, tls, bounds, shutdown).await;
}

/// Serves the control socket, which also accepts control requests.
pub async fn serve_locally(
    socket: Socket,
    gateway: Gateway,
    orders: mpsc::Sender<Ordered>,
    shutdown: CancellationToken,
) {
    let bounds = Bounds::of_this_process();
    let service = gateway.with_orders(orders, bounds);
    take_all(Listener::Local(socket), service, None, bounds, shutdown).await;
}

async fn take_all(
    listener: Listener,
    service: Counted,
    tls: Option<Tls>,
    bounds: Bounds,
    shutdown: CancellationToken,
) {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(HEAD)
        .max_buf_size(HEAD_BYTES);
    let turn = Arc::new(Turn::new());
    let door = Door {
        turn: Arc::clone(&turn),
        http: &http,
        service,
        tls,
        places: Places::new(bounds),
        connections: FuturesUnordered::new(),
        resume: Instant::now(),
        full: Seldom::default(),
        failing: Seldom::default(),
    };
    let mut keeping = pin!(door.keep(listener, bounds));
    let turns = poll_fn(|context| {
        turn.begin();
        keeping.as_mut().poll(context)
    });
    shutdown.run_until_cancelled(turns).await;
}

/// Where connections come from.
enum Listener {
    Port(TcpListener),
    Local(Socket),
}

impl Listener {
    /// The next one, and whose it is: all of this machine are one peer. Cancel-safe.
    async fn accept(&self) -> Accepted {
        match self {
            Listener::Port(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((Either::Left(stream), peer))
            }
            Listener::Local(socket) => {
                let stream = socket.accept().await?;
                let peer = (Ipv4Addr::LOCALHOST, 0).into();
                Ok((Either::Right(stream), peer))
            }
        }
    }
}

/// The result of an accept.
type Accepted = io::Result<(Stream, SocketAddr)>;

/// The accept loop and its open connections.
struct Door<'a> {
    http: &'a http1::Builder,
    service: Counted,
    tls: Option<Tls>,
    places: Places,
    turn: Arc<Turn>,
    connections: FuturesUnordered<BoxFuture<'a, Arc<Place>>>,
    /// Accepting is paused until this time.
    resume: Instant,
    full: Seldom,
    failing: Seldom,
}

impl Door<'_> {
    /// Accepts and serves connections forever.
    async fn keep(mut self, listener: Listener, bounds: Bounds) {
        loop {
            let paused = Instant::now() < self.resume;
            // Before accepting more connections, wait until evicted connections have closed their descriptors.
            let has_room = self.connections.len() <= self.places.len();
            tokio::select! {
                first = listener.accept(), if !paused && has_room => {
                    let behind = (1..bounds.at_once()).map_while(|_| listener.accept().now_or_never());
                    self.take_until_it_fails(iter::once(first).chain(behind));
                },
                Some(place) = self.connections.next() => self.places.leave(&place),
                () = sleep_until(self.resume), if paused => {}
            }
        }
    }

    fn take_until_it_fails(&mut self, accepted: impl Iterator<Item = Accepted>) {
        for accepted in accepted {
            let error = match accepted {
                Ok((stream, peer)) => {
                    self.take(stream, peer);
                    continue;
                }
                Err(error) => error,
            };
            if self.failing.is_due() {
                warn!(%error, "cannot accept connection");
            }
            if !is_of_one(&error) {
                // The process is probably out of file descriptors, so close an idle connection.
                self.places.make_room();
                self.resume = Instant::now() + ACCEPT_PAUSE;
                return;
            }
        }
    }

    fn take(&mut self, stream: Stream, peer: SocketAddr) {
        let (begin, acceptor) = match &self.tls {
            Some(tls) => (Begin::Handshake, Some(tls.acceptor())),
            None => (Begin::Head, None),
        };
        let (handle, registration) = AbortHandle::new_pair();
        let now = Instant::now();
        let (place, gone) = self.places.take(peer.ip(), begin, handle, now);
        if gone > 0 && self.full.is_due() {
            warn!(%peer, "too many HTTP connections, closing the longest-idle connections");
        }
        let service = Placed {
            counted: self.service.clone(),
            place,
            turn: Arc::clone(&self.turn),
        };
        let mut connection = taken(self.http, stream, registration, acceptor, service).boxed();
        // Poll immediately, so that a request that has already arrived does not queue behind busy clients.
        match connection.as_mut().now_or_never() {
            Some(place) => self.places.leave(&place),
            None => self.connections.push(connection),
        }
    }
}

/// Returns whether an accept error affects only a single connection.
fn is_of_one(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
    )
}

/// A rate limiter for a log message.
#[derive(Debug, Default)]
struct Seldom {
    last: Option<Instant>,
}

impl Seldom {
    fn is_due(&mut self) -> bool {
        let now = Instant::now();
        let due = self.last.is_none_or(|last| now >= last + SELDOM);
        if due {
            self.last = Some(now);
        }
        due
    }
}

/// Serves a connection until it closes or is evicted, then returns its slot.
async fn taken(
    http: &http1::Builder,
    stream: Stream,
    registration: AbortRegistration,
    acceptor: Option<TlsAcceptor>,
    service: Placed,
) -> Arc<Place> {
    let place = Arc::clone(&service.place);
    if let Either::Left(stream) = &stream {
        // Responses are written in full, so Nagle's algorithm would only add delay.
        let _ = stream.set_nodelay(true);
        drop_when_stuck(stream);
    }
    let connection = Turns {
        place: Arc::clone(&place),
        connection: Box::pin(connection(http, stream, acceptor, service)),
    };
    // Ignore connection errors, which clients cause.
    let _ = Abortable::new(connection, registration).await;
    place
}

/// Serves a connection, including the TLS handshake.
async fn connection(
    http: &http1::Builder,
    stream: Stream,
    acceptor: Option<TlsAcceptor>,
    service: Placed,
) {
    let place = Arc::clone(&service.place);
    let stream = Patient::new(stream, Arc::clone(&place));
    let Some(acceptor) = acceptor else {
        let _ = http.serve_connection(TokioIo::new(stream), service).await;
        return;
    };
    match timeout(HEAD, acceptor.accept(stream)).await {
        Ok(Ok(stream)) => {
            place.shaken(Instant::now());
            let _ = http.serve_connection(TokioIo::new(stream), service).await;
        }
        Ok(Err(error)) => debug!(%error, "TLS handshake failed"),
        Err(_) => debug!("TLS handshake timed out"),
    }
}

/// Sets `TCP_USER_TIMEOUT`, so that the kernel closes a connection whose client stops reading. This frees the response
/// and the slot.
pub(super) fn drop_when_stuck(stream: &TcpStream) {
    let millis = u32::try_from(READING.as_millis()).unwrap_or(u32::MAX);
    // If the option is unsupported, the write timeout still applies.
    let _ = rustix::net::sockopt::set_tcp_user_timeout(stream, millis);
}

/// Starts a new iteration for a connection each time the connection is polled.
struct Turns<F> {
    place: Arc<Place>,
    connection: Pin<Box<F>>,
}

impl<F: Future> Future for Turns<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        self.place.turn();
        self.connection.as_mut().poll(context)
    }
}

/// The HTTP service for one connection.
struct Placed {
    counted: Counted,
    place: Arc<Place>,
    turn: Arc<Turn>,
}

impl hyper::service::Service<Request<Incoming>> for Placed {
    type Response = Answer;
    type Error = std::convert::Infallible;
    type Future = Answering;

    fn call(&self, request: Request<Incoming>) -> Answering {
        self.place.asked(Instant::now());
        // A HEAD response has no stream and does not count against the stream limit, so it must stay evictable.
        let follows = request.method() == Method::GET && has_no_end(request.uri());
        let waits = self.place.has_answered() || !self.turn.admits(request.uri().path());
        Answering {
            waiting: waits.then(|| Arc::clone(&self.turn).wait().boxed()),
            turn: Arc::clone(&self.turn),
            counting: self.counted.clone().call(request),
            place: Arc::clone(&self.place),
            follows,
        }
    }
}

/// Returns whether the URI requests a streaming response.
fn has_no_end(uri: &Uri) -> bool {
    match uri.path() {
        stream::PATH => true,
        orders::LOGS => orders::follows(uri.query()),
        _ => false,
    }
}

/// A pending response. Each connection sends at most one response per iteration and is charged for the time, so
/// pipelined requests cannot starve other clients.
struct Answering {
    counting: Counting,
    place: Arc<Place>,
    turn: Arc<Turn>,
    /// The wait for a later iteration.
    waiting: Option<BoxFuture<'static, ()>>,
    follows: bool,
}

impl Future for Answering {
    type Output = Result<Answer, std::convert::Infallible>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(waiting) = &mut self.waiting {
            ready!(waiting.as_mut().poll(context));
            self.waiting = None;
        }
        let begin = Instant::now();
        let answer = ready!(Pin::new(&mut self.counting).poll(context));
        self.place.answers();
        if self.follows
            && answer
                .as_ref()
                .is_ok_and(|answer| answer.status() == StatusCode::OK)
        {
            self.place.follows(Instant::now());
        }
        self.turn.charge(begin.elapsed());
        Poll::Ready(answer)
    }
}
