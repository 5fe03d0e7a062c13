//! Owns which hosts a request may name where only this machine can ask: a page of elsewhere, whose name somebody has pointed
//! at the loopback, is not to read what is served there with a browser's help. Never looks at anything else.

use std::net::{IpAddr, SocketAddr};

use http::uri::Authority;
use http::{StatusCode, header};

use super::reply::{self, Answer};

/// What a request may call its host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Hosts {
    /// Where HTTP listens.
    listens: IpAddr,
}

impl Hosts {
    /// For a listener at this address; `None` where others than this machine are meant to ask: they use names that nobody
    /// here knows.
    pub(super) fn of(at: SocketAddr) -> Option<Hosts> {
        let listens = at.ip().to_canonical();
        listens.is_loopback().then_some(Hosts { listens })
    }

    /// 403 for a request that names another host.
    pub(super) fn refusal<B>(self, request: &http::Request<B>) -> Option<Answer> {
        if self.permit(request) {
            return None;
        }
        if reply::is_own(request.uri().path()) {
            let problem = "the Host header names another host than localhost or the address that kubesup listens at";
            return Some(reply::error(StatusCode::FORBIDDEN, problem));
        }
        Some(reply::empty(StatusCode::FORBIDDEN))
    }

    /// Whether all that a request says of its host is ours. Browsers always say it.
    fn permit<B>(self, request: &http::Request<B>) -> bool {
        let named = request.headers().get_all(header::HOST).iter();
        let mut named = named.map(|value| value.to_str().ok()?.parse::<Authority>().ok());
        named.all(|authority| authority.is_some_and(|named| self.is_ours(named.host())))
            && request.uri().host().is_none_or(|host| self.is_ours(host))
    }

    fn is_ours(self, host: &str) -> bool {
        let host = host.strip_prefix('[').unwrap_or(host);
        let host = host.strip_suffix(']').unwrap_or(host);
        match host.parse::<IpAddr>() {
            Ok(address) => {
                let address = address.to_canonical();
                address.is_loopback() || address == self.listens
            }
            Err(_) => host.eq_ignore_ascii_case("localhost"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permits(hosts: &[&str], uri: &str) -> bool {
        let at = "127.0.0.1:9631".parse().expect("an address");
        let ours = Hosts::of(at).expect("a loopback listener");
        let request = http::Request::get(uri);
        let request = hosts
            .iter()
            .fold(request, |request, host| request.header(header::HOST, *host));
        ours.permit(&request.body(()).expect("a request"))
    }

    #[test]
    fn a_loopback_listener_answers_to_its_own_names_alone() {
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
        // Who names none is no browser; all that are named count.
        assert!(permits(&[], "/"));
        assert!(!permits(&["localhost", "evil.example"], "/"));
        assert!(!permits(&["localhost"], "http://evil.example/services"));
        assert!(permits(&["localhost"], "http://localhost/services"));
    }

    #[test]
    fn a_listener_for_others_has_whatever_name_they_know() {
        for at in ["0.0.0.0:9631", "[::]:9631", "10.0.0.1:9631"] {
            assert_eq!(Hosts::of(at.parse().expect("an address")), None, "{at}");
        }
        assert!(Hosts::of("[::1]:9631".parse().expect("an address")).is_some());
    }
}
