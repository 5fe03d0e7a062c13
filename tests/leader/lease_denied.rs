//! Tests that kubesup reports a missing permission to watch or update the Lease, and recovers once the permission is
//! granted.

use serde_json::{Value, json};

use crate::support::namespace::Namespace;
use crate::support::pair::{LEASE, member, package, pair, wait_for_log_text};
use crate::support::wait_until;

/// Grants the rules that every member needs, plus `verbs` on the Lease.
fn grant(namespace: &Namespace<'_>, verbs: &[&str]) {
    namespace.role(json!([
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]},
        {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"]},
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": [LEASE], "verbs": verbs},
    ]));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn missing_lease_rule_is_reported_until_granted() {
    let namespace = pair(&[], &json!({}));
    // A rule requires at least one verb.
    grant(&namespace, &["get"]);
    let package = package();
    let kubesup = member(&namespace, &package, 0);
    let watch_rule = "grant {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.demo.default], verbs: \
     [list, watch]} (kubesup rbac prints the complete Role)";
    kubesup.wait_readyz(watch_rule);
    // The `leader` check appears after the first render.
    let readyz =
        kubesup.wait_readyz("[-]leader failed (informational): no leader: cannot watch Lease");
    assert!(
        readyz.contains("[-]watches failed (informational): Lease kubesup.demo.default: "),
        "{readyz}"
    );
    let watch_error = || {
        let status: Value = serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
        let watches = status["watches"].as_array().expect("watches").iter();
        let lease = watches.filter(|watch| watch["resource"] == "leases.coordination.k8s.io");
        let text = |watch: &Value| watch["error"].as_str().unwrap_or_default().to_owned();
        lease.map(text).collect::<String>()
    };
    wait_until("the watch status reports the error", watch_error, |text| {
        text.contains(watch_rule)
    });

    grant(&namespace, &["list", "watch"]);
    let update_rule = "grant {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.demo.default], verbs: \
     [create, update]} (kubesup rbac prints the complete Role)";
    kubesup.wait_readyz(update_rule);
    wait_until("the watch recovers", watch_error, |text| {
        !text.contains(watch_rule)
    });

    grant(&namespace, &["list", "watch", "create", "update"]);
    wait_for_log_text(&kubesup, "acquired leadership in term");
    kubesup.wait_readyz("[+]leader ok");
    kubesup.wait_readyz("[+]watches ok");
}
