//! Reads this Pod's network from the hosts file that the kubelet writes before it starts a container.

use std::net::IpAddr;

const HOSTS: &str = "/etc/hosts";

/// Returns whether the Pod has `hostNetwork`. kubesup needs this fact before it has read the Pod.
pub(super) fn is_host_network() -> bool {
    let text = std::fs::read_to_string(HOSTS).unwrap_or_default();
    text.starts_with("# Kubernetes-managed hosts file (host network).")
}

/// Returns the Pod's addresses, with the primary address first. `given` takes precedence if the file disagrees.
pub(super) fn pod_ips(given: Option<IpAddr>) -> Vec<IpAddr> {
    let listed = parse(&std::fs::read_to_string(HOSTS).unwrap_or_default());
    match given {
        Some(given) if listed.first() != Some(&given) => vec![given],
        _ => listed,
    }
}

/// Returns no address for a Pod on the host's network, whose file has another header.
fn parse(text: &str) -> Vec<IpAddr> {
    let entries = text
        .strip_prefix("# Kubernetes-managed hosts file.\n")
        .unwrap_or_default();
    // An empty line precedes the Pod's `hostAliases`.
    let entries = entries.lines().map_while(|line| line.split_once('\t'));
    let addresses = entries.filter_map(|(address, _)| address.parse().ok());
    // The fixed entries, such as `ip6-allnodes`, are in fe00::/16.
    let is_fixed = |ip: &IpAddr| {
        ip.is_loopback() || matches!(ip, IpAddr::V6(ip) if ip.segments()[0] == 0xfe00)
    };
    addresses.filter(|ip| !is_fixed(ip)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_addresses_of_pod() {
        let entries = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost\nfe00::1\tip6-allnodes\n\
                       fd00::7\tdb-0.db.shop.svc\tdb-0\n10.0.0.7\tdb-0\n\n# aliases\n192.0.2.1\tother\n";
        let found = |header| format!("{:?}", parse(&format!("{header}\n{entries}")));
        assert_eq!(
            found("# Kubernetes-managed hosts file."),
            "[fd00::7, 10.0.0.7]"
        );
        assert_eq!(
            found("# Kubernetes-managed hosts file (host network)."),
            "[]"
        );
    }
}
