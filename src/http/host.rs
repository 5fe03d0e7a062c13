//! Rejects requests that are meant for another server: another Pod on the node's network or, in a DNS rebinding
//! attack, another host.

use std::net::{IpAddr, SocketAddr};

use http::uri::Authority;
use http::{StatusCode, header};
use kubesup_service::status_body::POD_HEADER;

use super::reply::{self, HttpResponse};

/// The restriction of a loopback listener to loopback hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AllowedHosts;

impl AllowedHosts {
    /// Returns the check for a loopback listener. Returns `None` for other listeners, because their valid hostnames are
    /// unknown.
    pub(super) fn of(at: SocketAddr) -> Option<AllowedHosts> {
        at.ip().to_canonical().is_loopback().then_some(AllowedHosts)
    }

    /// Returns a 403 response if the request specifies another host.
    #[expect(
        clippy::unused_self,
        reason = "only a loopback listener has this value"
    )]
    pub(super) fn rejection<B>(self, request: &http::Request<B>) -> Option<HttpResponse> {
        if names_loopback(request) {
            return None;
        }
        if reply::is_native(request.uri().path()) {
            let problem = "invalid Host header: expected localhost or a loopback address";
            return Some(reply::error(StatusCode::FORBIDDEN, problem));
        }
        Some(reply::empty(StatusCode::FORBIDDEN))
    }
}

/// Returns a 421 response if the request names another Pod than `pod`.
pub(super) fn misdirected<B>(request: &http::Request<B>, pod: &str) -> Option<HttpResponse> {
    let named = request.headers().get(POD_HEADER)?;
    let problem = "the request names another Pod";
    (named != pod).then(|| reply::error(StatusCode::MISDIRECTED_REQUEST, problem))
}

/// Returns whether every host in the request is a loopback host. Browsers always send a host.
pub(super) fn names_loopback<B>(request: &http::Request<B>) -> bool {
    let named = request.headers().get_all(header::HOST).iter();
    let mut named = named.map(|value| value.to_str().ok()?.parse::<Authority>().ok());
    named.all(|authority| authority.is_some_and(|named| is_loopback(named.host())))
        && request.uri().host().is_none_or(is_loopback)
}

fn is_loopback(host: &str) -> bool {
    let host = host.strip_prefix('[').unwrap_or(host);
    let host = host.strip_suffix(']').unwrap_or(host);
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permits(hosts: &[&str], uri: &str) -> bool {
        let request = http::Request::get(uri);
        let request = hosts
            .iter()
            .fold(request, |request, host| request.header(header::HOST, *host));
        names_loopback(&request.body(()).expect("a request"))
    }

    #[test]
    fn loopback_listener_accepts_only_loopback_hosts() {
        for host in [
            "localhost",
            "LocalHost:9631",
            "127.0.0.1",
            "127.0.0.1:1",
            "127.9.9.9:9631",
            "[::1]:9631",
            "[::ffff:127.0.0.1]",
        ] {
            assert!(permits(&[host], "/"), "{host}");
        }
        for host in [
            "evil.example",
            "evil.example:9631",
            "localhost.evil.example",
            "127.0.0.1.evil.example",
            "10.0.0.1:9631",
            "[::]:9631",
            "localhost evil.example",
            "",
            "evil.example#localhost",
            "evil.example/localhost",
        ] {
            assert!(!permits(&[host], "/"), "{host}");
        }
        // A request without a host is not from a browser. All specified hosts must be allowed.
        assert!(permits(&[], "/"));
        assert!(!permits(&["localhost", "evil.example"], "/"));
        assert!(!permits(&["localhost"], "http://evil.example/services"));
        assert!(permits(&["localhost"], "http://localhost/services"));
    }

    #[test]
    fn non_loopback_listener_accepts_any_host() {
        for at in ["0.0.0.0:9631", "[::]:9631", "10.0.0.1:9631"] {
            assert_eq!(
                AllowedHosts::of(at.parse().expect("an address")),
                None,
                "{at}"
            );
        }
        assert!(AllowedHosts::of("[::1]:9631".parse().expect("an address")).is_some());
    }
}
