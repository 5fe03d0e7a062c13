//! Resolves the API server's hostname, which is the only name that kubesup looks up.
//!
//! On Linux, kubesup must not call `getaddrinfo`. Even in a static binary, that function loads the image's NSS plugins
//! and C library, and can crash if their version differs from its own. macOS uses the system resolver.

#[cfg(target_os = "linux")]
mod dns;

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use hyper_util::client::legacy::connect::dns::Name;
use tower::Service;

#[cfg(target_os = "linux")]
use dns::lookup;

/// A failed DNS lookup.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct LookupError(pub(super) io::Error);

/// The connector's DNS resolver. In-cluster access normally uses an IP address and needs no lookup.
#[derive(Debug, Clone)]
pub(super) struct Resolver;

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = LookupError;
    type Future = BoxFuture<'static, Result<Self::Response, LookupError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), LookupError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        Box::pin(async move {
            // A `scratch` image has no `/etc/hosts`.
            let addresses = if name.as_str().eq_ignore_ascii_case("localhost") {
                vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
            } else {
                lookup(name.as_str()).await.map_err(LookupError)?
            };
            // The connector sets the port.
            let addresses = addresses.into_iter().map(|ip| SocketAddr::new(ip, 0));
            Ok(addresses.collect::<Vec<_>>().into_iter())
        })
    }
}

#[cfg(not(target_os = "linux"))]
#[expect(clippy::disallowed_methods, reason = "only the Linux binary is static")]
async fn lookup(host: &str) -> io::Result<Vec<std::net::IpAddr>> {
    let addresses = tokio::net::lookup_host((host, 0)).await?;
    Ok(addresses.map(|address| address.ip()).collect())
}
