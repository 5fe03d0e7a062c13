//! Tests the commands that query a labeled workload in a cluster.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use super::{CHART, annotate, apply, assert_outcome, canary, cluster_flags, run};
use crate::support::api_server::ApiServer;
use crate::support::block_on;
use crate::support::forwarding::{ForwardedPod, PortForwardServer};
use crate::support::injected::InjectedPod;
use crate::support::kubesup::command;
use crate::support::namespace::Namespace;

/// Applies the chart, and creates the running Pod `web-0` from its template.
pub(super) fn create_pod(namespace: &Namespace<'_>, chart: &str, is_injected: bool) {
    apply(namespace, chart);
    let deployment = block_on(namespace.api::<Deployment>().get("web")).expect("a Deployment");
    let mut pod = json!(deployment.spec.expect("a spec").template);
    pod["metadata"]["name"] = json!("web-0");
    pod["metadata"]["labels"]["pod-template-hash"] = json!("abc");
    pod["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-abc", "uid": "1", "controller": true}]);
    if is_injected {
        pod["spec"]["containers"][1]["command"] = json!([
            "/kubesup-image/bin/kubesup",
            "run",
            "--injected=/kubesup-inject",
            "--",
            "server"
        ]);
        let description =
            "{name: app, workload: web, mounts: [{mountPath: /etc/app, configMap: {name: web}}]}";
        pod["spec"]["containers"][1]["env"] =
            json!([{"name": "KUBESUP_INJECTION", "value": description}]);
    }
    namespace.put::<Pod>(pod);
    namespace.status("web-0", json!({"phase": "Running"}));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_and_history_reach_labeled_pod() {
    let volumes = InjectedPod::new(&[("server", b"workers 1")], json!({}));
    let kubesup = volumes.kubesup().command(&["sleep", "600"]).start();
    kubesup.wait_ready();
    let address = Some(kubesup.address().to_owned());
    let no_port = annotate(CHART, "kubesup.dev/listen-http: none");
    for (chart, is_injected, address, code, text) in [
        (CHART, true, address.clone(), 0, "web-0"),
        (&canary(), true, address, 0, "web-0"),
        (&no_port, true, None, 2, "with kubectl exec"),
        (CHART, false, None, 2, "kubesup is not injected"),
    ] {
        let namespace = Namespace::new(ApiServer::shared());
        create_pod(&namespace, chart, is_injected);
        let pod = ForwardedPod {
            name: "web-0",
            phase: "Running",
            address,
        };
        let server = PortForwardServer::in_front_of(namespace.client(), vec![pod]);
        let kubeconfig = format!("--kubeconfig={}", server.kubeconfig().display());
        for [name, selection] in [["status", "deployment/web"], ["history", "-lapp=web"]] {
            let outcome = command(&[name, selection, &kubeconfig, "-n", &namespace.name], &[]);
            assert_outcome(&outcome, code, &[text]);
        }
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
    apply(&namespace, CHART);
    assert_outcome(
        &rollout("status"),
        2,
        &["add the annotation kubesup.dev/rollout: canary"],
    );
    apply(&namespace, &canary());
    assert_outcome(&rollout("status"), 2, &["apply the output of kubesup rbac"]);
    apply(&namespace, &run(&["rbac"], &canary()).stdout);
    // No member has written the state, so there is no revision to retry or promote.
    for (action, code) in [("status", 0), ("retry", 1), ("promote", 1)] {
        assert_outcome(
            &rollout(action),
            code,
            &["kubesup.web-kubesup.default.rollout"],
        );
    }
}
