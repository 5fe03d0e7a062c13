//! Decides whether a server is exempt from the proxy variables, with the rules of Go's `httpproxy` package.
//!
//! hyper-util has curl's rules, which know neither ports nor `*.` nor loopback addresses.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;

/// Returns whether the server is a loopback address or matches the value of `NO_PROXY`. `host` has no brackets.
pub(super) fn is_exempt(host: &str, port: u16, no_proxy: &str) -> bool {
    let (host, no_proxy) = (host.to_ascii_lowercase(), no_proxy.to_ascii_lowercase());
    let mut entries = no_proxy.split(',').map(str::trim);
    match host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) => ip.is_loopback() || entries.any(|it| it == "*" || matches_ip(it, ip, port)),
        Err(_name) => {
            host == "localhost" || entries.any(|it| it == "*" || matches_name(it, &host, port))
        }
    }
}

fn matches_ip(entry: &str, ip: IpAddr, port: u16) -> bool {
    (entry.parse::<IpNet>()).is_ok_and(|network| network.contains(&ip))
        || entry.parse() == Ok(ip)
        || entry.parse() == Ok(SocketAddr::new(ip, port))
}

/// A domain matches itself and its subdomains. After `.` or `*.`, it matches only its subdomains.
fn matches_name(entry: &str, host: &str, port: u16) -> bool {
    let domain = match entry.split_once(':') {
        Some((domain, only)) if only.parse() == Ok(port) => domain,
        Some(_) => return false,
        None => entry,
    };
    let is_under = |domain: &str| {
        !domain.is_empty() && (host.strip_suffix(domain)).is_some_and(|it| it.ends_with('.'))
    };
    match domain.strip_prefix("*.").or(domain.strip_prefix('.')) {
        Some(parent) => is_under(parent),
        None => host == domain || is_under(domain),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_rules_of_go() {
        for (host, no_proxy, expected) in [
            ("localhost", "", true),
            ("127.0.0.2", "", true),
            ("::1", "", true),
            ("::ffff:127.0.0.1", "", true),
            ("api.example.com", "", false),
            ("api.example.com.", ",", false),
            ("api.example.com", "a, *", true),
            ("10.1.2.3", "*", true),
            ("10.1.2.3", "invalid/8, 10.0.0.0/8", true),
            ("11.1.2.3", "10.0.0.0/8", false),
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.3:6443", true),
            ("10.1.2.3", "10.1.2.3:443", false),
            ("10.1.2.3", ".2.3", false),
            ("fd00::1", "fd00::/8", true),
            ("fd00::1", "FD00:0::1", true),
            ("fd00::1", "[fd00::1]:6443", true),
            ("example.com", "example.com", true),
            ("API.example.com", "Example.com", true),
            ("badexample.com", "example.com", false),
            ("api.example.com", ".example.com", true),
            ("api.example.com", "*.example.com", true),
            ("example.com", ".example.com,*.example.com", false),
            ("api.example.com", "example.com:6443", true),
            ("api.example.com", "example.com:443", false),
        ] {
            let is_exempt = is_exempt(host, 6443, no_proxy);
            assert_eq!(is_exempt, expected, "{host} with {no_proxy}");
        }
    }
}
