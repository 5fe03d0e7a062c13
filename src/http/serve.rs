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
use http::{Method, Request, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::Service as _;
use tracing::{debug, warn};

use super::client::{self, Peer};
use super::connection_limit::{ConnectionLimits, ConnectionSlots, FirstStep, Slot};
use super::control::ControlMessage;
use super::control_socket::Socket;
use super::fair_queue::FairQueue;
use super::reply::HttpResponse;
use super::telemetry::{MeteredFuture, MeteredRouter};
use super::tls::Tls;
use super::write_timeout::{Stream, WRITE_TIMEOUT, WriteTimeout};
use super::{Gateway, host, stream};

/// Timeout for a client's TLS handshake, for its request headers, and for an idle keep-alive connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size in bytes of the headers of an HTTP request.
///
/// Fits a browser's headers and a Kubernetes token. Each connection with an incomplete request holds this much memory,
/// and hyper accepts no lower value.
/// At the limit, kubesup responds with 431 and closes the connection.
const MAX_HEADER_BYTES: usize = 8 * 1024;

/// Delay after a failed accept.
///
/// Avoids a busy loop without noticeably delaying a probe.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);

/// Minimum interval between log messages about evicted connections or failed accepts.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Serves HTTP until `shutdown` is canceled.
pub async fn serve(listener: TcpListener, gateway: Gateway, shutdown: CancellationToken) {
    let limits = ConnectionLimits::of_this_process();
    let (service, tls) = gateway.into_parts(listener.local_addr().ok(), limits);
    run_server(Listener::Port(listener), service, tls, limits, shutdown).await;
}

/// Serves the control socket, which also accepts control requests.
pub async fn serve_control_socket(
    socket: Socket,
    gateway: Gateway,
    control_requests: mpsc::Sender<ControlMessage>,
    shutdown: CancellationToken,
) {
    let limits = ConnectionLimits::of_this_process();
    let service = gateway.with_control(control_requests, limits);
    run_server(Listener::Local(socket), service, None, limits, shutdown).await;
}

async fn run_server(
    listener: Listener,
    service: MeteredRouter,
    tls: Option<Tls>,
    limits: ConnectionLimits,
    shutdown: CancellationToken,
) {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_HEADER_BYTES);
    let queue = Arc::new(FairQueue::new());
    let server = Acceptor {
        queue: Arc::clone(&queue),
        http: &http,
        service,
        tls: tls.as_ref(),
        slots: ConnectionSlots::new(limits),
        connections: FuturesUnordered::new(),
        resume: Instant::now(),
        full: LogLimiter::default(),
        failing: LogLimiter::default(),
    };
    let mut accepting = pin!(server.accept_loop(listener, limits));
    let iterations = poll_fn(|context| {
        queue.begin();
        accepting.as_mut().poll(context)
    });
    shutdown.run_until_cancelled(iterations).await;
}

/// A listener on the HTTP port or the control socket.
enum Listener {
    Port(TcpListener),
    Local(Socket),
}

impl Listener {
    /// Accepts a connection and identifies its peer. All local clients count as one peer. Cancel-safe.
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
struct Acceptor<'a> {
    http: &'a http1::Builder,
    service: MeteredRouter,
    tls: Option<&'a Tls>,
    slots: ConnectionSlots,
    queue: Arc<FairQueue>,
    connections: FuturesUnordered<BoxFuture<'a, Arc<Slot>>>,
    /// Accepting is paused until this time.
    resume: Instant,
    full: LogLimiter,
    failing: LogLimiter,
}

impl Acceptor<'_> {
    /// Accepts and serves connections forever.
    async fn accept_loop(mut self, listener: Listener, limits: ConnectionLimits) {
        loop {
            let paused = Instant::now() < self.resume;
            // Before accepting more connections, wait until evicted connections have closed their descriptors.
            let has_room = self.connections.len() <= self.slots.len();
            tokio::select! {
                first = listener.accept(), if !paused && has_room => {
                    let behind = (1..limits.accept_batch()).map_while(|_| listener.accept().now_or_never());
                    self.admit_until_error(iter::once(first).chain(behind));
                },
                Some(slot) = self.connections.next() => {
                    self.slots.release(&slot);
                    // Serve every ready connection, or a probe waits for one batch of accepts for each earlier connection.
                    while let Some(Some(slot)) = self.connections.next().now_or_never() {
                        self.slots.release(&slot);
                    }
                },
                () = sleep_until(self.resume), if paused => {}
            }
        }
    }

    fn admit_until_error(&mut self, accepted: impl Iterator<Item = Accepted>) {
        for accepted in accepted {
            let error = match accepted {
                Ok((stream, peer)) => {
                    self.admit(stream, peer);
                    continue;
                }
                Err(error) => error,
            };
            self.failing
                .log(|| warn!(%error, "cannot accept connection"));
            if !is_connection_error(&error) {
                // The process is probably out of file descriptors, so close an idle connection.
                self.slots.evict_one();
                self.resume = Instant::now() + ACCEPT_RETRY_DELAY;
                return;
            }
        }
    }

    fn admit(&mut self, stream: Stream, peer: SocketAddr) {
        let begin = match self.tls {
            Some(_) => FirstStep::Handshake,
            None => FirstStep::Headers,
        };
        let (handle, registration) = AbortHandle::new_pair();
        let now = Instant::now();
        let (slot, evicted) = self.slots.allocate(peer.ip(), begin, handle, now);
        if evicted > 0 {
            self.full.log(|| {
                warn!(%peer, "too many HTTP connections, closing the longest-idle connections");
            });
        }
        let origin = match &stream {
            Either::Right(_) => Peer::Authenticated,
            Either::Left(_) if client::is_localhost(peer.ip()) => Peer::Localhost,
            Either::Left(_) => Peer::Network,
        };
        let service = ConnectionService {
            counted: self.service.clone(),
            origin,
            slot,
            queue: Arc::clone(&self.queue),
        };
        let mut connection =
            run_connection(self.http, stream, registration, self.tls, service).boxed();
        // Poll immediately, so that a request that has already arrived does not queue behind busy clients.
        match connection.as_mut().now_or_never() {
            Some(slot) => self.slots.release(&slot),
            None => self.connections.push(connection),
        }
    }
}

/// Returns whether an accept error affects only a single connection.
fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
    )
}

/// A rate limiter for a log message.
#[derive(Debug, Default)]
struct LogLimiter {
    last: Option<Instant>,
}

impl LogLimiter {
    /// Calls `log`, unless the previous message is too recent.
    fn log(&mut self, log: impl FnOnce()) {
        let now = Instant::now();
        if self.last.is_none_or(|last| now >= last + LOG_INTERVAL) {
            self.last = Some(now);
            log();
        }
    }
}

/// Serves a connection until it closes or is evicted, then returns its slot.
async fn run_connection(
    http: &http1::Builder,
    stream: Stream,
    registration: AbortRegistration,
    tls: Option<&Tls>,
    service: ConnectionService,
) -> Arc<Slot> {
    let slot = Arc::clone(&service.slot);
    if let Either::Left(stream) = &stream {
        // Responses are written in full, so Nagle's algorithm would only add delay.
        let _ = stream.set_nodelay(true);
        set_stall_timeout(stream);
    }
    let mut connection = Box::pin(connection(http, stream, tls, service));
    // Start a new iteration each time the connection is polled.
    let connection = poll_fn(|context| {
        slot.start_iteration();
        connection.as_mut().poll(context)
    });
    // Ignore connection errors, which clients cause.
    let _ = Abortable::new(connection, registration).await;
    slot
}

/// Serves a connection, including the TLS handshake.
async fn connection(
    http: &http1::Builder,
    stream: Stream,
    tls: Option<&Tls>,
    service: ConnectionService,
) {
    let slot = Arc::clone(&service.slot);
    let stream = WriteTimeout::new(stream, Arc::clone(&slot));
    let Some(tls) = tls else {
        let _ = http.serve_connection(TokioIo::new(stream), service).await;
        return;
    };
    match timeout(HEADER_TIMEOUT, tls.acceptor().await.accept(stream)).await {
        Ok(Ok(stream)) => {
            slot.handshake_done(Instant::now());
            let _ = http.serve_connection(TokioIo::new(stream), service).await;
        }
        Ok(Err(error)) => debug!(%error, "TLS handshake failed"),
        Err(_) => debug!("TLS handshake timed out"),
    }
}

/// Sets `TCP_USER_TIMEOUT`, so that the kernel closes a connection whose client stops reading. This frees the response
/// and the slot.
pub(super) fn set_stall_timeout(stream: &TcpStream) {
    let millis = u32::try_from(WRITE_TIMEOUT.as_millis()).unwrap_or(u32::MAX);
    // If the option is unsupported, the write timeout still applies.
    let _ = rustix::net::sockopt::set_tcp_user_timeout(stream, millis);
}

/// The HTTP service for one connection.
struct ConnectionService {
    counted: MeteredRouter,
    origin: Peer,
    slot: Arc<Slot>,
    queue: Arc<FairQueue>,
}

impl hyper::service::Service<Request<Incoming>> for ConnectionService {
    type Response = HttpResponse;
    type Error = std::convert::Infallible;
    type Future = ResponseFuture;

    fn call(&self, mut request: Request<Incoming>) -> ResponseFuture {
        let peer = match self.origin {
            // With DNS rebinding, any website can reach a port-forward, but only under the website's own name.
            Peer::Localhost if !host::names_loopback(&request) => Peer::Network,
            origin => origin,
        };
        request.extensions_mut().insert(peer);
        self.slot.request_received(Instant::now());
        // A HEAD response has no stream and does not count against the stream limit, so it must stay evictable.
        let streaming = request.method() == Method::GET && request.uri().path() == stream::PATH;
        let waits = self.slot.has_responded() || !self.queue.admits(request.uri().path());
        ResponseFuture {
            waiting: waits.then(|| Arc::clone(&self.queue).wait().boxed()),
            queue: Arc::clone(&self.queue),
            counting: self.counted.clone().call(request),
            slot: Arc::clone(&self.slot),
            streaming,
        }
    }
}

/// A pending response. Each connection sends at most one response per iteration and is charged for the time, so
/// pipelined requests cannot starve other clients.
struct ResponseFuture {
    counting: MeteredFuture,
    slot: Arc<Slot>,
    queue: Arc<FairQueue>,
    /// The wait for a later iteration.
    waiting: Option<BoxFuture<'static, ()>>,
    streaming: bool,
}

impl Future for ResponseFuture {
    type Output = Result<HttpResponse, std::convert::Infallible>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(waiting) = &mut self.waiting {
            ready!(waiting.as_mut().poll(context));
            self.waiting = None;
        }
        let begin = Instant::now();
        let response = ready!(Pin::new(&mut self.counting).poll(context));
        self.slot.mark_responded();
        if self.streaming
            && response
                .as_ref()
                .is_ok_and(|response| response.status() == StatusCode::OK)
        {
            self.slot.start_streaming(Instant::now());
        }
        self.queue.charge(begin.elapsed());
        Poll::Ready(response)
    }
}
