//! Owns the HTTP API: Habitat's `/services` and its relatives, and kubesup's own probes and page, answered from snapshots.
//! Never changes anything, and never lets a slow or hostile client hold up the supervision.

pub mod access;
mod answers;
mod built;
mod butterfly;
mod census;
#[cfg(test)]
#[path = "../../tests/support/contract.rs"]
mod contract;
mod health;
mod history;
mod host;
pub mod local;
mod members;
mod orders;
mod page;
mod patient;
mod places;
mod readiness;
mod reply;
mod routes;
mod serve;
pub mod services;
pub mod status;
mod stream;
mod telemetry;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
pub mod tls;
mod turn;

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{mpsc, watch};

use access::Access;
use answers::{Answers, Sources};
use host::Hosts;
use kubesup_common::settings::Listen;
use kubesup_os::metrics::Metrics;
use kubesup_service::snapshot::Snapshot;
pub use orders::Ordered;
use places::Bounds;
pub use serve::{serve, serve_locally};
use status::Watches;
use telemetry::Counted;
use tls::Tls;

/// What is served, and to whom.
#[derive(Debug)]
pub struct Gateway {
    /// What there is to see.
    pub snapshots: watch::Receiver<Snapshot>,
    /// What is counted.
    pub metrics: Metrics,
    /// How old the view is.
    pub watches: Watches,
    /// Who may see it; everybody without a token.
    pub access: Option<Access>,
    /// How much of it.
    pub redaction: Redaction,
    /// HTTPS; plain HTTP without.
    pub tls: Option<Tls>,
}

/// Whether configuration and views of the whole group are shown: `HAB_FEAT_REDACT_HTTP` (contract, section 1.9).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Redaction {
    /// They are.
    Plain,
    /// They are withheld.
    Redacted,
}

/// Why HTTP cannot listen.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot listen for HTTP: {address}: {source}; free the port, or choose another with --listen-http{}",
    neighbours(source)
)]
pub struct BindError {
    address: SocketAddr,
    source: io::Error,
}

/// Who else may have the port, with its separator.
fn neighbours(source: &io::Error) -> &'static str {
    match source.kind() {
        io::ErrorKind::AddrInUse => {
            " (KUBESUP_LISTEN_HTTP): the containers of a Pod share their ports, and those of a node with hostNetwork"
        }
        _ => "",
    }
}

impl Gateway {
    /// The routes as they are served at this address.
    fn into_parts(self, at: Option<SocketAddr>, bounds: Bounds) -> (Counted, Option<Tls>) {
        let hosts = at.and_then(Hosts::of);
        let access = self.access.clone().map(Arc::new);
        let (answers, tls) = self.answers(access.clone(), bounds);
        (routes::router(answers, access, hosts), tls)
    }

    /// The routes as they are served where only those connect who may do everything.
    fn with_orders(self, orders: mpsc::Sender<Ordered>, bounds: Bounds) -> Counted {
        let (answers, _) = self.answers(None, bounds);
        let mut counted = routes::router(Arc::clone(&answers), None, None);
        counted.router = counted.router.merge(orders::routes(answers, orders));
        counted
    }

    fn answers(self, access: Option<Arc<Access>>, bounds: Bounds) -> (Arc<Answers>, Option<Tls>) {
        let answers = Answers::new(Sources {
            snapshots: self.snapshots,
            metrics: self.metrics,
            watches: self.watches,
            redaction: self.redaction,
            access,
            bounds,
        });
        (Arc::new(answers), self.tls)
    }
}

/// Connections that wait in the kernel to be accepted.
///
/// Limit: in 10 ms, which the thread may be busy, a neighbour can open hundreds; one that finds no room tries again after a
/// second, and a probe has no more.
/// At it: the kernel drops the attempt, and the client repeats it.
const BACKLOG: u32 = 1024;

/// Of an answer what the kernel holds for one connection that does not read it; it takes twice as much for its own account.
///
/// Limit: 32 MiB for all connections; a reader within the cluster keeps up with it.
/// At it: the rest waits here, as the bytes that all readers share.
const SEND_BUFFER: u32 = 32 * 1024;

/// Of a request what the kernel holds before it is read.
///
/// Limit: most heads as a whole.
/// At it: the client has to wait.
const RECEIVE_BUFFER: u32 = 16 * 1024;

/// Binds the address. Both families for [`Listen::Any`], IPv4 alone where there is no IPv6. Needs the runtime.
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

fn bind_at(address: SocketAddr) -> Result<TcpListener, BindError> {
    let bound = || {
        let socket = if address.is_ipv6() {
            TcpSocket::new_v6()?
        } else {
            TcpSocket::new_v4()?
        };
        // A restart must not wait for the connections of its predecessor to be forgotten.
        socket.set_reuseaddr(true)?;
        // Accepted connections have these from the listener.
        let _ = socket.set_send_buffer_size(SEND_BUFFER);
        let _ = socket.set_recv_buffer_size(RECEIVE_BUFFER);
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    bound().map_err(|source| BindError { address, source })
}

#[cfg(test)]
pub(crate) mod tests;
