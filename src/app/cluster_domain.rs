//! Detects the cluster's DNS domain from the search list that the kubelet writes.

use kubesup_settings::names::is_name;
use kubesup_settings::{Key, Layer, Origin};

const RESOLV_CONF: &str = "/etc/resolv.conf";

/// Returns a layer that sets `cluster-domain`, or `None` if the Pod does not use the cluster's DNS.
pub(super) fn layer() -> Option<Layer> {
    let text = std::fs::read_to_string(RESOLV_CONF).ok()?;
    Some(Layer::new(Origin::File(RESOLV_CONF.into())).with(Key::ClusterDomain, domain(&text)?))
}

/// Finds the domain in a line such as `search shop.svc.cluster.local svc.cluster.local cluster.local`.
fn domain(text: &str) -> Option<&str> {
    let line = text.lines().find_map(|line| line.strip_prefix("search"))?;
    let mut names = line.split_whitespace();
    // The first name starts with the namespace, which can also be `svc`.
    let (_, domain) = names.next()?.split_once(".svc.")?;
    Some(domain.trim_end_matches('.')).filter(|domain| is_name(domain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_domain_only_in_kubelet_search_list() {
        for (text, expected) in [
            (
                "nameserver 10.0.0.10\nsearch a.svc.k8s.test svc.k8s.test",
                Some("k8s.test"),
            ),
            (
                "search svc.svc.cluster.local. svc.cluster.local.",
                Some("cluster.local"),
            ),
            ("search ec2.internal", None),
            ("", None),
        ] {
            assert_eq!(domain(text), expected, "{text}");
        }
    }
}
