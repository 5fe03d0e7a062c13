//! Resolves hostnames with `/etc/hosts` and the name servers in `/etc/resolv.conf`.
//!
//! hickory sends the queries, but this module orders them as the C library does. hickory would try the search domains
//! before `/etc/hosts`, and has a single timeout for all name servers. Nothing is cached, because connections are rare.

use std::net::IpAddr;
use std::time::Duration;
use std::{fs, io};

use hickory_resolver::config::{LookupIpStrategy, NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::Name;
use hickory_resolver::{Resolver, net::NetError};
use kubesup_os::blocking::Blocking;
use resolv_conf::Config;

/// Returns the addresses of a host. Treats an unreadable file as empty, and skips invalid lines.
pub(super) async fn lookup(host: &str) -> io::Result<Vec<IpAddr>> {
    let read = || ["/etc/hosts", "/etc/resolv.conf"].map(|file| fs::read(file).unwrap_or_default());
    let files = Blocking::spawn_or_run("resolver", read).wait().await;
    let [hosts, config] = files.and_then(Result::ok).unwrap_or_default();
    let addresses = find_in_hosts(&String::from_utf8_lossy(&hosts), host);
    if !addresses.is_empty() {
        return Ok(addresses);
    }
    let (config, _invalid_lines) = Config::parse_with_errors(&config);
    let mut failure = None;
    'names: for name in candidates(&config, host) {
        let mut server_error = None;
        for server in config.get_nameservers_or_local() {
            match query(&config, IpAddr::from(&server), name.clone()).await {
                Ok(addresses) if !addresses.is_empty() => return Ok(addresses),
                Err(error) if !error.is_no_records_found() => {
                    server_error.get_or_insert_with(|| format!("name server {server}: {error}"));
                }
                _no_such_name => continue 'names,
            }
        }
        failure = failure.or(server_error);
    }
    Err(io::Error::other(
        failure.as_deref().unwrap_or("no such host"),
    ))
}

fn find_in_hosts(hosts: &str, host: &str) -> Vec<IpAddr> {
    let address = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = words.next()?.parse().ok()?;
        words
            .any(|name| name.eq_ignore_ascii_case(host))
            .then_some(address)
    };
    hosts.lines().filter_map(address).collect()
}

/// Returns the absolute names to query, in order.
fn candidates(config: &Config, host: &str) -> Vec<Name> {
    let mut names = vec![host.to_owned()];
    if !host.ends_with('.') {
        let domains = config.get_last_search_or_domain();
        names.extend(domains.map(|domain| format!("{host}.{domain}")));
        if host.matches('.').count() < config.ndots as usize {
            names.rotate_left(1);
        }
    }
    let absolute = |name: String| Name::from_ascii(format!("{}.", name.trim_end_matches('.'))).ok();
    names.into_iter().filter_map(absolute).collect()
}

async fn query(config: &Config, server: IpAddr, name: Name) -> Result<Vec<IpAddr>, NetError> {
    let server = if config.use_vc {
        NameServerConfig::tcp(server)
    } else {
        NameServerConfig::udp_and_tcp(server)
    };
    let servers = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
    let mut builder = Resolver::builder_with_config(servers, TokioRuntimeProvider::default());
    let options = builder.options_mut();
    options.use_hosts_file = ResolveHosts::Never;
    options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
    options.edns0 = config.edns0;
    // The C library has the same limits.
    options.timeout = Duration::from_secs(config.timeout.clamp(1, 30).into());
    // This counts the retries after a timeout. hickory already repeats a UDP query within the timeout.
    options.attempts = 0;
    Ok(builder.build()?.lookup_ip(name).await?.iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_file_matches_aliases_and_skips_invalid_lines() {
        let hosts =
            "bad api\n10.0.0.1 web # api\n\n10.0.0.2\tweb API\r\nfd00::2 api\n10.0.0.3 api.shop";
        assert_eq!(
            format!("{:?}", find_in_hosts(hosts, "api")),
            "[10.0.0.2, fd00::2]"
        );
    }

    #[test]
    fn candidates_follow_search_list_and_ndots() {
        for (text, host, expected) in [
            ("", "api", "api."),
            ("search a b.", "api", "api.a. api.b. api."),
            ("search a", "api.x", "api.x. api.x.a."),
            ("search a\noptions new ndots:2", "api.x", "api.x.a. api.x."),
            ("search a\noptions ndots:5", "api.", "api."),
            ("search a\ndomain b", "api", "api.b. api."),
            ("search a..b c_d", "my_api", "my_api.c_d. my_api."),
            ("", "xn--bcher-kva.test", "xn--bcher-kva.test."),
        ] {
            let (config, _) = Config::parse_with_errors(text.as_bytes());
            let names: Vec<_> = candidates(&config, host)
                .iter()
                .map(Name::to_ascii)
                .collect();
            assert_eq!(names.join(" "), expected, "{text}");
        }
    }
}
