//! A service group of two Pods, `demo-0` and `demo-1`, that elect a leader with a 10 s Lease.

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::api_server::ApiServer;
use super::kubesup::Kubesup;
use super::namespace::{Namespace, SERVICE};
use super::package::TestDir;
use super::wait_until;

/// The name of the group's Lease.
pub const LEASE: &str = "kubesup.demo.default";

/// Creates the group's objects. kubesup gets the permissions that every member needs, plus `more_rules`.
pub fn pair(more_rules: &[Value], annotations: &Value) -> Namespace<'static> {
    pair_in(Namespace::new(ApiServer::shared()), more_rules, annotations)
}

/// Like `pair`, in an existing namespace.
pub fn pair_in(
    namespace: Namespace<'static>,
    more_rules: &[Value],
    annotations: &Value,
) -> Namespace<'static> {
    let mut rules = vec![
        json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": [LEASE], "verbs": ["list", "watch", "update"]}),
    ];
    rules.extend_from_slice(more_rules);
    namespace.role(json!(rules));
    namespace.endpoints(&[]);
    released_lease(&namespace);
    for number in 0..2 {
        pod(&namespace, number, annotations);
    }
    namespace
}

/// Creates the group's Lease as released, so that the first member acquires it immediately. With an empty Lease,
/// members wait for expiry because a leader could still exist.
pub fn released_lease(namespace: &Namespace<'_>) {
    let released = json!({"kubesup.dev/released-term": "0"});
    namespace.put::<Lease>(json!({"metadata": {"name": LEASE, "annotations": released}}));
}

/// Returns the annotations for a leader election with a 10 s Lease. Each write then has 1.2 s, which is enough on a
/// busy machine.
pub fn fast_election_annotations() -> Value {
    json!({
        "kubesup.dev/topology": "leader",
        "kubesup.dev/lease-duration": "10s",
        "kubesup.dev/demotion-timeout": "2s",
    })
}

fn pod(namespace: &Namespace<'_>, number: u8, more: &Value) {
    let name = format!("demo-{number}");
    let mut annotations = fast_election_annotations();
    for (key, value) in more.as_object().into_iter().flatten() {
        annotations[key] = value.clone();
    }
    namespace.put::<Pod>(json!({
        "metadata": {"name": name, "labels": {"app.kubernetes.io/name": "demo"}, "annotations": annotations},
        "spec": {"hostname": name, "subdomain": SERVICE, "containers": [{"name": "demo", "image": "demo"}]},
    }));
    namespace.address(&name, &format!("10.1.0.{}", number + 1));
}

/// Returns a package whose `reconfigure` hook handles promotion and demotion.
pub fn package() -> TestDir {
    let package = TestDir::new();
    package
        .write("config/role", "{{kube.leader.is_self}}")
        .write("hooks/run", "#!/bin/sh\nexec sleep 1000\n")
        .write("hooks/reconfigure", "#!/bin/sh\n");
    package
}

/// Starts kubesup for the Pod `demo-NUMBER`.
pub fn member(namespace: &Namespace<'_>, package: &TestDir, number: u8) -> Kubesup {
    let name = format!("demo-{number}");
    let kubesup = namespace.kubesup().env("POD_NAME", &name);
    kubesup.package(package.path()).start()
}

/// Waits until the log contains `text`.
pub fn wait_for_log_text(kubesup: &Kubesup, text: &str) {
    wait_until(text, || kubesup.log(), |log| log.contains(text));
}
