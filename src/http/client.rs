//! Decides what a client may read, from the origin of its request.

use std::convert::Infallible;
use std::future::ready;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use axum::extract::FromRequestParts;
use http::request::Parts;
use http::{Extensions, StatusCode};
use kubesup_service::snapshot::Snapshot;
use kubesup_settings::ObjectKind;
use kubesup_settings::private::Audience;
use kubesup_state::rbac;

use super::reply::{self, HttpResponse};
use super::responses::Responses;
use super::telemetry::OTHER;

/// The origin of a request, as a request extension.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Peer {
    /// Any client that is none of the others.
    #[default]
    Network,
    /// A client at the Pod's loopback address, such as `kubectl port-forward`.
    Localhost,
    /// A client with the token, or on the control socket.
    Authenticated,
}

/// The processes that can connect from the loopback address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loopback {
    /// Only trusted processes, as in local mode.
    Trusted,
    /// All processes of the node.
    Node,
    /// All processes of the node if the Pod has `hostNetwork`, otherwise only the Pod's.
    FromPod,
}

impl Loopback {
    /// Returns whether the node's processes share the address.
    fn is_shared(self, snapshot: &Snapshot) -> bool {
        match self {
            Loopback::Trusted => false,
            Loopback::Node => true,
            Loopback::FromPod => {
                let rendered = snapshot.config.iter().map(|it| &it.cluster_state.pod);
                let mut known = rendered.chain(snapshot.observed.pod.as_deref());
                known.any(|pod| pod.host_network)
            }
        }
    }
}

impl Peer {
    /// Returns the origin that the server has recorded for a request.
    pub(super) fn of(extensions: &Extensions) -> Peer {
        extensions.get().copied().unwrap_or_default()
    }

    /// Returns whether this client gets configuration values and private text.
    pub(super) fn audience(self, loopback: Loopback, snapshot: &Snapshot) -> Audience {
        match self {
            Peer::Network => Audience::Public,
            // A port-forward looks the same as any process of the node.
            Peer::Localhost if loopback.is_shared(snapshot) => Audience::Public,
            Peer::Localhost | Peer::Authenticated => Audience::Trusted,
        }
    }

    /// Returns a 403 response if this client may not read a route, on a server without a token.
    pub(super) fn rejection(self, route: &str) -> Option<HttpResponse> {
        if self != Peer::Network || is_public(route) {
            return None;
        }
        if !reply::is_native(route) {
            return Some(reply::empty(StatusCode::FORBIDDEN));
        }
        let problem = "this path is not available from the network; use kubectl port-forward, or set \
                       HAB_SUP_GATEWAY_AUTH_TOKEN in the container and send that token";
        Some(reply::error(StatusCode::FORBIDDEN, problem))
    }
}

/// Returns whether the network may read a route without a token. Other routes name ConfigMaps, Secrets and keys.
pub(super) fn is_public(route: &str) -> bool {
    matches!(
        route,
        "/" | "/livez" | "/readyz" | "/metrics" | "/services" | OTHER
    ) || route.starts_with("/services/")
}

/// Returns whether the output of the program can quote a Secret, from the Pod's spec or from kubesup's settings.
///
/// Before kubesup has read the Pod, the history can already have the output of a previous container.
pub(super) fn may_have_secrets(snapshot: &Snapshot) -> bool {
    let observed = &snapshot.observed;
    let current = snapshot.config.iter().map(|it| &it.settings);
    let mut settings = current
        .chain(&observed.settings)
        .chain(&observed.startup_settings);
    observed.pod.as_ref().is_none_or(|pod| pod.has_secrets)
        || settings.any(|it| !rbac::names(it, ObjectKind::Secret).is_empty())
}

/// Returns whether a peer is in this Pod, as with `kubectl port-forward`. Other loopback addresses do not count,
/// because Istio forwards requests from other Pods with the source address 127.0.0.6.
pub(super) fn is_localhost(peer: IpAddr) -> bool {
    let peer = peer.to_canonical();
    peer == Ipv4Addr::LOCALHOST || peer == Ipv6Addr::LOCALHOST
}

impl<S: Sync> FromRequestParts<S> for Peer {
    type Rejection = Infallible;

    fn from_request_parts(
        parts: &mut Parts,
        _: &S,
    ) -> impl Future<Output = Result<Peer, Infallible>> {
        ready(Ok(Peer::of(&parts.extensions)))
    }
}

/// Extracts the audience of a response.
pub(super) struct Client(pub(super) Audience);

impl FromRequestParts<Arc<Responses>> for Client {
    type Rejection = Infallible;

    fn from_request_parts(
        parts: &mut Parts,
        responses: &Arc<Responses>,
    ) -> impl Future<Output = Result<Client, Infallible>> {
        ready(Ok(Client(responses.audience(Peer::of(&parts.extensions)))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_localhost_is_local() {
        let is_local = |peer: &str| is_localhost(peer.parse().expect("an address"));
        assert!(
            ["127.0.0.1", "::1", "::ffff:127.0.0.1"]
                .into_iter()
                .all(is_local)
        );
        assert!(
            !["127.0.0.6", "::6", "10.0.0.1", "::ffff:10.0.0.1"]
                .into_iter()
                .any(is_local)
        );
    }
}
