//! The HTTP transport to the API server: the connection pool and its timeouts.
//!
//! kube's own transport uses HTTP/1.1, which needs one connection for each watch. It also retries a request up to 15
//! times, which would hide a failing watch for minutes. This transport never retries.
//!
//! With HTTP/2 (negotiated by ALPN), all requests share one connection. Three mechanisms detect a dead peer within 30
//! s: HTTP/2 pings, TCP keepalive for HTTP/1.1, and `TCP_USER_TIMEOUT` for unacknowledged data, which suppresses
//! keepalives.

use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::client::Body;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tower::BoxError;

use super::proxy::{Proxy, connector};
use super::resolver::Resolver;

/// Timeout for a TCP connection to the API server, excluding the TLS handshake.
///
/// Allows for SYN retransmissions after 1 s and 3 s, and for a second address.
const CONNECT: Duration = Duration::from_secs(5);
/// Idle time before kubesup sends an HTTP/2 ping or a TCP keepalive probe.
const PING: Duration = Duration::from_secs(15);
/// Timeout for the API server's reply to an HTTP/2 ping.
///
/// Matches client-go.
const PONG: Duration = Duration::from_secs(15);
/// Interval between TCP keepalive probes.
const PROBE: Duration = Duration::from_secs(3);
/// Number of failed TCP keepalive probes before the kernel closes the connection.
///
/// Detects a dead peer in 24 s (15 s + 3 × 3 s).
const PROBES: u32 = 3;
/// How long sent data may remain unacknowledged before the kernel closes the connection.
///
/// About the same as TCP keepalive.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED: Duration = Duration::from_secs(25);

/// The response headers did not arrive in time.
#[derive(Debug, thiserror::Error)]
#[error("no response within {} s", after.as_secs_f32())]
pub(super) struct ResponseTimeout {
    /// The timeout that elapsed.
    pub(super) after: Duration,
}

type Connector = HttpsConnector<connector::Connector>;

/// The versions of HTTP that a transport offers.
#[derive(Debug, Clone, Copy)]
pub(super) enum HttpVersions {
    All,
    /// Only HTTP/1.1 can upgrade a connection, as port forwarding does.
    Http1,
}

/// The HTTP transport to the API server. Clones share the connections.
#[derive(Debug, Clone)]
pub(super) struct Transport {
    connector: Connector,
    http: Client<Connector, Body>,
    response_timeout: Duration,
}

impl Transport {
    /// Creates a transport that connects on the first request. `server_name` overrides the hostname for certificate
    /// verification.
    pub(super) fn new(
        tls: ClientConfig,
        server_name: Option<ServerName<'static>>,
        proxy: Option<Proxy>,
        versions: HttpVersions,
        response_timeout: Duration,
    ) -> Transport {
        let mut tcp = HttpConnector::new_with_resolver(Resolver);
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT));
        tcp.set_keepalive(Some(PING));
        tcp.set_keepalive_interval(Some(PROBE));
        tcp.set_keepalive_retries(Some(PROBES));
        #[cfg(target_os = "linux")]
        tcp.set_tcp_user_timeout(Some(UNACKNOWLEDGED));
        let stream = connector::Connector::new(tcp, tls.clone(), proxy);

        let mut https = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http();
        if let Some(name) = server_name {
            https = https.with_server_name_resolver(FixedServerNameResolver::new(name));
        }
        let connector = match versions {
            HttpVersions::All => https.enable_all_versions().wrap_connector(stream),
            HttpVersions::Http1 => https.enable_http1().wrap_connector(stream),
        };
        Transport::with_connector(connector, response_timeout)
    }

    /// Returns a transport with the same configuration and its own connections.
    pub(super) fn separate(&self) -> Transport {
        Transport::with_connector(self.connector.clone(), self.response_timeout)
    }

    fn with_connector(connector: Connector, response_timeout: Duration) -> Transport {
        let http = Client::builder(TokioExecutor::new())
            .timer(TokioTimer::new())
            // The pool considers a connection idle even while it carries watches, and would open another one.
            .pool_idle_timeout(None)
            .http2_keep_alive_interval(PING)
            .http2_keep_alive_timeout(PONG)
            .build(connector.clone());
        Transport {
            connector,
            http,
            response_timeout,
        }
    }

    /// Sends a request, and waits for the response headers with a timeout.
    pub(super) async fn send(self, request: Request<Body>) -> Result<Response<Incoming>, BoxError> {
        let after = self.response_timeout;
        match tokio::time::timeout(after, self.http.request(request)).await {
            Ok(response) => Ok(response?),
            Err(_elapsed) => Err(ResponseTimeout { after }.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_peer_is_detected_within_30s() {
        let limit = Duration::from_secs(30);
        assert!(PING + PONG <= limit);
        assert!(PING + PROBE * PROBES <= limit);
        assert!(UNACKNOWLEDGED <= limit);
    }
}
