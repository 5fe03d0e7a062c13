//! Serves the HTTP API from snapshots: the Habitat-compatible endpoints, the probes, `/v1` and the web page.
//!
//! The network API is read-only. A slow or malicious client cannot block supervision.

pub mod auth;
mod census;
mod client;
mod connection_limit;
#[cfg(test)]
#[path = "../../tests/support/contract.rs"]
mod contract;
mod control;
pub mod control_socket;
mod fair_queue;
mod health;
mod history;
mod host;
mod members;
mod page;
mod readiness;
mod reply;
mod response_cache;
mod responses;
mod routes;
mod serve;
mod services;
pub mod status;
mod stream;
mod telemetry;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
pub mod tls;
mod write_timeout;

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use auth::Access;
pub use client::Loopback;
use connection_limit::ConnectionLimits;
pub use control::ControlMessage;
use host::AllowedHosts;
use kubesup_os::metrics::Metrics;
use kubesup_service::snapshot::Snapshot;
use kubesup_settings::Listen;
use responses::Responses;
pub use serve::{serve, serve_control_socket};
use status::Watches;
use telemetry::MeteredRouter;
use tls::Tls;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{mpsc, watch};

/// The data sources and access settings of the HTTP server.
#[derive(Debug)]
pub struct Gateway {
    /// The snapshots to serve.
    pub snapshots: watch::Receiver<Snapshot>,
    /// The metrics registry.
    pub metrics: Metrics,
    /// The freshness of the watches.
    pub watches: Watches,
    /// The bearer token check. Without one, the network gets only the probes, the metrics and `/services`.
    pub access: Option<Access>,
    /// The processes that can connect from the loopback address.
    pub loopback: Loopback,
    /// Whether responses are redacted.
    pub redaction: Redaction,
    /// The TLS configuration. `None` serves plain HTTP.
    pub tls: Option<Tls>,
    /// This Pod, such as `shop/demo-0`. A request that names another Pod is rejected.
    pub pod: Arc<str>,
}

/// Whether the API hides the configuration and group-wide data (`HAB_FEAT_REDACT_HTTP`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Redaction {
    /// The data is shown.
    Plain,
    /// The data is hidden.
    Redacted,
}

/// An error from binding the HTTP listener.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot listen for HTTP: {address}: {source}; free the port, or choose another with --listen-http{}",
    port_hint(source)
)]
pub struct BindError {
    address: SocketAddr,
    source: io::Error,
}

impl BindError {
    /// Returns the address if another socket is using it.
    pub fn busy_address(&self) -> Option<SocketAddr> {
        (self.source.kind() == io::ErrorKind::AddrInUse).then_some(self.address)
    }
}

/// Returns a hint to append to an "address in use" error.
fn port_hint(source: &io::Error) -> &'static str {
    match source.kind() {
        io::ErrorKind::AddrInUse => {
            " (KUBESUP_LISTEN_HTTP): containers share ports within a Pod, and with the node if hostNetwork is set"
        }
        _ => "",
    }
}

impl Gateway {
    /// Builds the router for a TCP listener at `at`.
    fn into_parts(
        mut self,
        at: Option<SocketAddr>,
        limits: ConnectionLimits,
    ) -> (MeteredRouter, Option<Tls>) {
        let hosts = at.and_then(AllowedHosts::of);
        let access = self.access.clone().map(Arc::new);
        let tls = self.tls.take();
        let pod = Arc::clone(&self.pod);
        let responses = Arc::new(Responses::new(self, limits));
        (routes::router(responses, access, hosts, pod), tls)
    }

    /// Builds the router for the control socket, whose clients have full access.
    fn with_control(
        self,
        control_requests: mpsc::Sender<ControlMessage>,
        limits: ConnectionLimits,
    ) -> MeteredRouter {
        let pod = Arc::clone(&self.pod);
        let responses = Arc::new(Responses::new(self, limits));
        let mut counted = routes::router(Arc::clone(&responses), None, None, pod);
        counted.router = counted
            .router
            .merge(control::routes(responses, control_requests));
        counted
    }
}

/// Length of the kernel's accept queue.
///
/// A client can open hundreds of connections while the thread is busy for 10 ms. A dropped SYN is retried
/// after one second, which exceeds a probe's timeout.
const BACKLOG: u32 = 1024;

/// Size in bytes of each connection's kernel send buffer. The kernel doubles this value.
///
/// Totals 32 MiB for all connections, and is enough for clients within the cluster.
const SEND_BUFFER: u32 = 32 * 1024;

/// Size in bytes of each connection's kernel receive buffer.
///
/// Holds most request headers completely.
const RECEIVE_BUFFER: u32 = 16 * 1024;

/// Binds the listener. [`Listen::Any`] uses dual-stack, or IPv4 if IPv6 is unavailable. Requires a Tokio runtime.
pub fn bind(listen: &Listen) -> Result<TcpListener, BindError> {
    match listen {
        Listen::At(address) => bind_at(*address),
        Listen::Any(port) => {
            let both = SocketAddr::from((Ipv6Addr::UNSPECIFIED, *port));
            bind_at(both).or_else(|error| match error.source.kind() {
                io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied => Err(error),
                _ => bind_at(SocketAddr::from((Ipv4Addr::UNSPECIFIED, *port))),
            })
        }
    }
}

/// How often kubesup tries to bind a port that another Pod holds.
///
/// Commands cannot reach the Pod during this time after the previous Pod has exited.
const BIND_INTERVAL: Duration = Duration::from_millis(250);

/// Binds the listener as soon as the address is free.
pub async fn bind_when_free(address: SocketAddr) -> TcpListener {
    loop {
        if let Ok(listener) = bind_at(address) {
            return listener;
        }
        tokio::time::sleep(BIND_INTERVAL).await;
    }
}

fn bind_at(address: SocketAddr) -> Result<TcpListener, BindError> {
    let bound = || {
        let socket = if address.is_ipv6() {
            TcpSocket::new_v6()?
        } else {
            TcpSocket::new_v4()?
        };
        // Allow a restart while old connections are in `TIME_WAIT`.
        socket.set_reuseaddr(true)?;
        // Accepted connections inherit these sizes.
        let _ = socket.set_send_buffer_size(SEND_BUFFER);
        let _ = socket.set_recv_buffer_size(RECEIVE_BUFFER);
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    bound().map_err(|source| BindError { address, source })
}

#[cfg(test)]
pub(crate) mod tests;
