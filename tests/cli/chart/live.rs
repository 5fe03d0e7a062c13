//! Tests the commands that query a chart's workload in a cluster.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use super::{CHART, apply, assert_outcome, cluster_flags, edit, run};
use crate::support::api_server::ApiServer;
use crate::support::block_on;
use crate::support::forwarding::{ForwardedPod, PortForwardServer};
use crate::support::kubesup::{Kubesup, command};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

/// Applies the chart, and creates the running Pod `web-0` from its template.
pub(super) fn create_pod(namespace: &Namespace<'_>) {
    apply(namespace, CHART);
    let deployment = block_on(namespace.api::<Deployment>().get("web")).expect("a Deployment");
    let mut pod = json!(deployment.spec.template);
    pod["metadata"]["name"] = json!("web-0");
    pod["metadata"]["labels"]["pod-template-hash"] = json!("abc");
    pod["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-abc", "uid": "1", "controller": true}]);
    namespace.put::<Pod>(pod);
    namespace.status("web-0", json!({"phase": "Running"}));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_and_history_reach_pod_of_workload() {
    let dir = TestDir::new();
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .command(&["sleep", "600"])
        .start();
    kubesup.wait_ready();
    let address = Some(kubesup.address().to_owned());
    let namespace = Namespace::new(ApiServer::shared());
    create_pod(&namespace);
    let pod = ForwardedPod {
        name: "web-0",
        phase: "Running",
        address,
    };
    let server = PortForwardServer::in_front_of(namespace.client(), vec![pod]);
    let kubeconfig = format!("--kubeconfig={}", server.kubeconfig().display());
    for [name, selection] in [["status", "deployment/web"], ["history", "-lapp=web"]] {
        let outcome = command(&[name, selection, &kubeconfig, "-n", &namespace.name], &[]);
        assert_outcome(&outcome, 0, &["web-0"]);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn rollout_finds_state_or_names_missing_step() {
    let namespace = Namespace::new(ApiServer::shared());
    let [kubeconfig, name] = cluster_flags(&namespace);
    let rollout = |action| {
        command(
            &["rollout", action, "deployment/web", &kubeconfig, &name],
            &[],
        )
    };
    apply(&namespace, &edit(CHART, "kubesup.dev/service", "unrelated"));
    assert_outcome(
        &rollout("status"),
        2,
        &["add the annotation kubesup.dev/service"],
    );
    apply(&namespace, CHART);
    assert_outcome(
        &rollout("status"),
        2,
        &["kubesup.web.default.rollout does not exist; apply the output of kubesup rbac"],
    );
    apply(&namespace, &run(&["rbac"], CHART).stdout);
    // No member has written the state, so there is no revision to retry or promote.
    for (action, code) in [("status", 0), ("retry", 1), ("promote", 1)] {
        assert_outcome(&rollout(action), code, &["kubesup.web.default.rollout"]);
    }
}
