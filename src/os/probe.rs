//! Network requests to the program, for health checks and reconfiguration. Results use the exit statuses of the
//! equivalent hook.

mod tls;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use http::{HeaderMap, Method, StatusCode, header};
use kubesup_settings::supervision::{Host, Url};
use kubesup_settings::{HealthCheck, private};
use tokio::net::{TcpStream, UdpSocket};
use tracing::debug;

use crate::http_client::{self, Response};

/// The hook exit status for a healthy program.
const OK: i32 = 0;
/// The hook exit status for `CRITICAL`.
const CRITICAL: i32 = 2;
/// The time that a UDP check waits for an ICMP error. Inside a Pod, the error normally arrives before `send` returns.
const ICMP_DELAY: Duration = Duration::from_millis(100);

/// The maximum number of requests in one HTTP check, as in a probe of the kubelet.
const MAX_REQUESTS: usize = 10;

/// The result of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeResult {
    /// The exit status of the equivalent hook.
    pub code: i32,
    /// The cause of a failure.
    pub reason: Option<String>,
    /// Whether the program has responded to a health check with an error status.
    pub is_error_response: bool,
}

/// A response that fails an HTTP check.
#[derive(Debug, thiserror::Error)]
#[error("status {0}")]
struct ErrorStatus(StatusCode);

/// Returns whether the program has responded with an error. Quick checks can themselves exceed a rate limit.
fn is_error_response(error: &io::Error) -> bool {
    let status = error.get_ref().and_then(|it| it.downcast_ref());
    status.is_some_and(|ErrorStatus(status)| *status != StatusCode::TOO_MANY_REQUESTS)
}

/// Returns a future that runs a health check, or `None` for an `exec` check. The caller enforces the timeout.
pub fn probe(
    check: &HealthCheck,
    pod_ip: Option<IpAddr>,
) -> Option<impl Future<Output = ProbeResult> + use<>> {
    let (host, mut target) = match check {
        HealthCheck::Http(url) => (
            url.host,
            format!("GET {} on port {}", private::mark(&url.path), url.port),
        ),
        HealthCheck::Tcp { host, port } | HealthCheck::Udp { host, port } => {
            (*host, format!("port {port}"))
        }
        HealthCheck::Exec(_) => return None,
    };
    let (host, fix) = match (host, pod_ip) {
        (Host::PodIp, Some(address)) => {
            target = format!("{target} of {address}");
            (
                Host::Address(address),
                "; check that the program listens on this port, and not only on localhost",
            )
        }
        _ => (
            host,
            "; check that the program listens on the port in the health-check setting",
        ),
    };
    let check = check.clone();
    Some(async move {
        let result = match check {
            HealthCheck::Http(url) => get(Url { host, ..url }).await,
            HealthCheck::Tcp { port, .. } => connect(host, port).await.map(drop),
            HealthCheck::Udp { port, .. } => reach(host, port, send_datagram).await.map(drop),
            HealthCheck::Exec(_) => Err(io::ErrorKind::Unsupported.into()),
        };
        match result {
            Ok(()) => ProbeResult {
                code: OK,
                reason: None,
                is_error_response: false,
            },
            Err(error) => {
                debug!(%error, "health check failed");
                let suggestion = match error.kind() {
                    io::ErrorKind::ConnectionRefused => fix,
                    _ => "",
                };
                ProbeResult {
                    code: CRITICAL,
                    reason: Some(format!("{target}: {error}{suggestion}")),
                    is_error_response: is_error_response(&error),
                }
            }
        }
    })
}

async fn connect(host: Host, port: u16) -> io::Result<(TcpStream, IpAddr)> {
    reach(host, port, TcpStream::connect).await
}

/// Fails if the kernel reports that no socket has received an empty datagram.
async fn send_datagram(to: SocketAddr) -> io::Result<()> {
    let any: IpAddr = match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(to).await?;
    socket.send(&[]).await?;
    tokio::time::sleep(ICMP_DELAY).await;
    socket.take_error()?.map_or(Ok(()), Err)
}

/// Calls `open` with each address of the host until it succeeds.
async fn reach<T, F: Future<Output = io::Result<T>>>(
    host: Host,
    port: u16,
    open: impl Fn(SocketAddr) -> F,
) -> io::Result<(T, IpAddr)> {
    let addresses = match host {
        Host::Address(address) => vec![address],
        Host::PodIp => return Err(io::Error::other("the Pod's address is unknown")),
        Host::Localhost => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
    };
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in addresses {
        match open(SocketAddr::new(address, port)).await {
            Ok(stream) => return Ok((stream, address)),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Follows redirects on the same host, so that the check fails whenever the kubelet's probe of this URL would.
async fn get(mut url: Url) -> io::Result<()> {
    for _ in 0..MAX_REQUESTS {
        let (stream, address) = connect(url.host, url.port).await?;
        let Response {
            status, headers, ..
        } = send(stream, Method::GET, &url, None).await?;
        if status.is_success() {
            return Ok(());
        }
        if !status.is_redirection() {
            return Err(io::Error::other(ErrorStatus(status)));
        }
        match redirect_target(&url, address, &headers) {
            Some(next) => url = next,
            None => return Ok(()),
        }
    }
    Err(io::Error::other(format!(
        "still redirected after {MAX_REQUESTS} requests"
    )))
}

/// Returns the URL in the `Location` header, if its host is `address`, which received the request for `from`.
fn redirect_target(from: &Url, address: IpAddr, headers: &HeaderMap) -> Option<Url> {
    let scheme = if from.is_https { "https" } else { "http" };
    let authority = SocketAddr::new(address, from.port);
    let base = url::Url::parse(&format!("{scheme}://{authority}{}", from.path)).ok()?;
    let next = base
        .join(headers.get(header::LOCATION)?.to_str().ok()?)
        .ok()?;
    if next.host() != base.host() {
        return None;
    }
    Some(Url {
        is_https: next.scheme() == "https",
        host: Host::Address(address),
        port: next.port_or_known_default()?,
        path: next[url::Position::BeforePath..url::Position::AfterQuery].to_owned(),
    })
}

/// Sends a request without a body to the program.
pub async fn request(
    method: Method,
    url: &Url,
    authorization: Option<&str>,
) -> io::Result<Response> {
    let (stream, _) = connect(url.host, url.port).await?;
    send(stream, method, url, authorization).await
}

async fn send(
    stream: TcpStream,
    method: Method,
    url: &Url,
    authorization: Option<&str>,
) -> io::Result<Response> {
    let address = stream.peer_addr()?.ip();
    let mut request = http::Request::builder()
        .uri(&url.path)
        .header(header::HOST, SocketAddr::new(address, url.port).to_string())
        // A configuration can recognize the kubelet's probes by this prefix, to skip a redirect or the log.
        .header(header::USER_AGENT, "kube-probe/kubesup")
        .header(header::ACCEPT, "*/*")
        .header(header::CONNECTION, "close");
    if method != Method::GET {
        // Some servers require an explicit length of 0.
        request = request.header(header::CONTENT_LENGTH, 0);
    }
    if let Some(authorization) = authorization {
        request = request.header(header::AUTHORIZATION, authorization);
    }
    let request = request.method(method).body(()).map_err(io::Error::other)?;
    let response = if url.is_https {
        http_client::send(tls::connect(stream, address).await?, request).await
    } else {
        http_client::send(stream, request).await
    };
    response.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::time::Instant;

    use super::*;

    /// Probes a server that sends this response once, and returns the exit status.
    async fn checked(reply: &'static str, check: impl Fn(u16) -> String) -> i32 {
        probed(reply, check).await.code
    }

    async fn probed(reply: &'static str, check: impl Fn(u16) -> String) -> ProbeResult {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let check = HealthCheck::parse(&check(port)).expect("a check");
        let serve = async {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            let mut request = [0; 1024];
            let _ = stream.read(&mut request).await;
            let _ = stream.write_all(reply.as_bytes()).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            outcome = probe(&check, None).expect("a probe") => outcome,
            () = serve => unreachable!("the connection stays open"),
        }
    }

    #[tokio::test]
    async fn only_error_status_is_error_response() {
        for (reply, expected) in [
            ("HTTP/1.1 200 OK\r\n\r\n", false),
            ("HTTP/1.1 404 Not Found\r\n\r\n", true),
            ("HTTP/1.1 429 Too Many Requests\r\n\r\n", false),
            ("HTTP/1.1 503 Busy\r\n\r\n", true),
            ("garbage\r\n\r\n", false),
        ] {
            let result = probed(reply, |port| format!("http://127.0.0.1:{port}/")).await;
            assert_eq!(result.is_error_response, expected, "{reply}");
        }
    }

    #[tokio::test]
    async fn http_2xx_and_3xx_are_healthy() {
        let http = |port| format!("http://localhost:{port}/health");
        for (reply, code) in [
            ("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", OK),
            ("HTTP/1.1 204 No Content\r\n\r\n", OK),
            (
                "HTTP/1.1 302 Found\r\nlocation: //other.invalid/x\r\ncontent-length: 0\r\n\r\n",
                OK,
            ),
            (
                "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n",
                CRITICAL,
            ),
            ("HTTP/1.1 503 Busy\r\ncontent-length: 0\r\n\r\n", CRITICAL),
            ("garbage\r\n\r\n", CRITICAL),
        ] {
            assert_eq!(checked(reply, http).await, code, "{reply}");
        }
    }

    #[tokio::test]
    async fn http_check_follows_redirects_on_same_host() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let serve = || async {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = [0; 1024];
                let _ = stream.read(&mut request).await;
                let reply = match String::from_utf8_lossy(&request).split(' ').nth(1) {
                    Some("/a/good") => "302 Found\r\nlocation: login?b".to_owned(),
                    Some("/a/login?b") => "200 OK".to_owned(),
                    Some("/broken") => "302 Found\r\nlocation: /missing".to_owned(),
                    Some("/loop") => format!("301 Moved\r\nlocation: http://{address}/loop"),
                    _ => "404 Not Found".to_owned(),
                };
                let reply = format!("HTTP/1.1 {reply}\r\n\r\n");
                let _ = stream.write_all(reply.as_bytes()).await;
            }
        };
        for (path, code) in [("/a/good", OK), ("/broken", CRITICAL), ("/loop", CRITICAL)] {
            let check =
                HealthCheck::parse(&format!("http://:{}{path}", address.port())).expect("a check");
            let result = tokio::select! {
                result = probe(&check, None).expect("a probe") => result,
                () = serve() => unreachable!("the listener stays open"),
            };
            assert_eq!(result.code, code, "{path}: {result:?}");
        }
    }

    #[tokio::test]
    async fn tcp_check_requires_accepted_connection() {
        let tcp = |port| format!("tcp://127.0.0.1:{port}");
        assert_eq!(checked("", tcp).await, OK);
        // Bind the port without listening, so that no other process can use it.
        let held = tokio::net::TcpSocket::new_v4().expect("a socket");
        held.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        let free = held.local_addr().expect("an address").port();
        let refused = HealthCheck::parse(&tcp(free)).expect("a check");
        let outcome = probe(&refused, None).expect("a probe").await;
        let reason = outcome.reason.expect("a reason");
        assert!(
            reason.starts_with(&format!("port {free}: ")) && reason.contains("refused"),
            "{reason}"
        );
        assert_eq!(outcome.code, CRITICAL);
        assert!(probe(&HealthCheck::parse("exec:true").expect("a check"), None).is_none());
    }

    #[tokio::test]
    async fn pod_ip_check_fails_if_program_listens_elsewhere() {
        let tcp = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let udp = std::net::UdpSocket::bind("127.0.0.1:0").expect("a port");
        for (scheme, address) in [("tcp", tcp.local_addr()), ("udp", udp.local_addr())] {
            let port = address.expect("an address").port();
            let check = HealthCheck::parse(&format!("{scheme}://pod-ip:{port}")).expect("a check");
            for (pod_ip, code) in [("127.0.0.1", OK), ("127.9.9.9", CRITICAL), ("", CRITICAL)] {
                let result = probe(&check, pod_ip.parse().ok()).expect("a probe").await;
                assert_eq!(result.code, code, "{scheme} {pod_ip}: {result:?}");
            }
        }
    }

    /// Probes a server that repeats data indefinitely. Returns the exit status and the longest CPU time between two
    /// timer ticks.
    async fn checked_by_endless(
        begin: &'static str,
        repeated: &'static [u8],
    ) -> (Option<i32>, Duration) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let check = HealthCheck::parse(&format!("http://localhost:{port}/")).expect("a check");
        let serve = async {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            let _ = stream.read(&mut [0; 1024]).await;
            let _ = stream.write_all(begin.as_bytes()).await;
            while stream.write_all(&repeated.repeat(1000)).await.is_ok() {}
            std::future::pending::<()>().await;
        };
        let ticks = async {
            let mut longest = Duration::ZERO;
            let begin = Instant::now();
            // Simulate the lifecycle timeout.
            while begin.elapsed() < Duration::from_secs(1) {
                let before = crate::clock::thread();
                tokio::time::sleep(Duration::from_millis(10)).await;
                longest = longest.max(crate::clock::thread().saturating_sub(before));
            }
            // The thread also did not block while idle.
            assert!(begin.elapsed() < Duration::from_secs(5));
            longest
        };
        let probing = probe(&check, None).expect("a probe");
        let (mut code, mut longest) = (None, Duration::ZERO);
        tokio::select! {
            () = serve => {}
            () = async {
                let (outcome, held) = tokio::join!(
                    tokio::time::timeout(Duration::from_secs(1), probing),
                    ticks
                );
                (code, longest) = (outcome.ok().map(|outcome| outcome.code), held);
            } => {}
        }
        (code, longest)
    }

    #[tokio::test]
    async fn endless_response_does_not_block_thread() {
        for (begin, repeated, code) in [
            // The status is sufficient, so the body is not read.
            ("HTTP/1.1 200 OK\r\n\r\n", &b"body"[..], Some(OK)),
            ("HTTP/1.1 200 OK\r\n", b"x: y\r\n", Some(CRITICAL)),
            ("HTTP/1.1 200 OK\r\nx: ", b"yyyy", Some(CRITICAL)),
            ("", b"HTTP/1.1 100 Continue\r\n\r\n", None),
        ] {
            let (outcome, longest) = checked_by_endless(begin, repeated).await;
            let case = String::from_utf8_lossy(repeated);
            assert_eq!(outcome, code, "{case}");
            assert!(longest < Duration::from_millis(500), "{case}: {longest:?}");
        }
    }
}
