//! Resolves the API server's hostname. Handles `localhost` directly, because a `scratch` image has no `/etc/hosts`.
//! Other names use the system resolver.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::{Context, Poll};

use futures::future::{BoxFuture, ready};
use hyper_util::client::legacy::connect::dns::{GaiResolver, Name};
use tower::Service;

/// A failed DNS lookup.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct LookupError(pub(super) io::Error);

/// The connector's DNS resolver. In-cluster access normally uses an IP address and needs no lookup.
#[derive(Debug, Clone)]
pub(super) struct Resolver {
    system: GaiResolver,
}

impl Resolver {
    pub(super) fn new() -> Resolver {
        Resolver {
            system: GaiResolver::new(),
        }
    }
}

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = LookupError;
    type Future = BoxFuture<'static, Result<Self::Response, LookupError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), LookupError>> {
        self.system.poll_ready(context).map_err(LookupError)
    }

    fn call(&mut self, name: Name) -> Self::Future {
        if name.as_str().eq_ignore_ascii_case("localhost") {
            // The connector sets the port.
            let both = vec![
                SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
                SocketAddr::from((Ipv6Addr::LOCALHOST, 0)),
            ];
            return Box::pin(ready(Ok(both.into_iter())));
        }
        let lookup = self.system.call(name);
        Box::pin(async move {
            let addresses = lookup.await.map_err(LookupError)?;
            Ok(addresses.collect::<Vec<_>>().into_iter())
        })
    }
}
