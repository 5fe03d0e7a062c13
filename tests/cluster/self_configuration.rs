//! Tests the configuration that kubesup derives from its Pod alone.

use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::{Value, json};

use crate::support::account::{self, ACCOUNT};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, POD};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// The name of the Service. kubesup can learn this name only from the Pod's subdomain.
const PEERS: &str = "demo-peers";

/// Creates the first Pod of the StatefulSet `demo` and assigns an IP, as the controller and the kubelet would. The
/// template has an image, a service account, a port, resource limits and two annotations.
fn first_pod_of_a_stateful_set(namespace: &Namespace<'_>) -> String {
    namespace.put::<Pod>(json!({
        "metadata": {
            "name": POD,
            "labels": {
                "app": "demo", "controller-revision-hash": "demo-5d8c7f", "statefulset.kubernetes.io/pod-name": POD,
                "apps.kubernetes.io/pod-index": "0",
            },
            "annotations": {"kubesup.dev/config": "demo-config", "kubesup.dev/hooks": "demo-hooks"},
            "ownerReferences": [{
                "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "demo", "uid": "0c5f", "controller": true,
                "blockOwnerDeletion": true,
            }],
        },
        "spec": {
            "nodeName": "node", "hostname": POD, "subdomain": PEERS, "serviceAccountName": ACCOUNT,
            "containers": [{
                "name": "main", "image": "demo", "ports": [{"name": "http", "containerPort": 8080}],
                "resources": {"limits": {"memory": "64Mi", "cpu": "9m"}},
            }],
        },
    }));
    let pod = namespace.address(POD, "10.1.0.1");
    pod.metadata.uid.expect("a UID")
}

/// Creates the Service of the StatefulSet, with endpoints for this Pod and one peer. Neither endpoint is ready.
fn service(namespace: &Namespace<'_>, uid: &str) {
    namespace.put::<Service>(json!({
        "metadata": {"name": PEERS},
        "spec": {"clusterIP": "None", "selector": {"app": "demo"}, "ports": [{"name": "http", "port": 8080}]},
    }));
    let endpoint = |name: &str, uid: &str, address: &str| {
        json!({
            "addresses": [address], "hostname": name, "conditions": {"ready": false},
            "targetRef": {"kind": "Pod", "name": name, "uid": uid},
        })
    };
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "demo-peers-1", "labels": {"kubernetes.io/service-name": PEERS}},
        "addressType": "IPv4", "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
        "endpoints": [endpoint(POD, uid, "10.1.0.1"), endpoint("demo-1", "another", "10.1.0.2")],
    }));
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn stateful_set_pod_needs_only_account_and_annotations() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-config", "demo-hooks"]);
    account::make(&namespace);
    let uid = first_pod_of_a_stateful_set(&namespace);
    service(&namespace, &uid);
    namespace.config_map("demo-config", json!({"greeting": "hello"}));
    let run = "#!/bin/sh\n\
        echo {{cfg.greeting}}{{#each svc.members as |m|}} {{m.sys.hostname}}:{{m.cfg.http}}{{/each}}\n\
        echo {{kube.container.name}} {{kube.container.ports.http}} {{kube.container.resources.limits.memory_bytes}} \
        {{kube.container.resources.limits.cpu_millis}}\n\
        exec sleep 1000\n";
    namespace.config_map("demo-hooks", json!({"run": run}));
    let dir = TestDir::new();
    let kubesup = account::in_pod(&namespace, POD, &dir).start();
    kubesup.wait_ready();
    let output = wait_until(
        "the program prints its configuration",
        || kubesup.output(),
        |output| output.lines().count() == 2,
    );
    let (first, second) = output.split_once('\n').expect("two lines");
    let mut words: Vec<_> = first.split(' ').collect();
    words.sort_unstable();
    assert_eq!(words, ["demo-0:8080", "demo-1:8080", "hello"]);
    assert_eq!(second, "main 8080 67108864 9\n");
    let item = kubesup.item();
    assert_eq!(item["sys"]["member_id"], uid.replace('-', ""));
    assert_eq!(item["service_group"], "demo.default");
    assert!(!kubesup.log().contains("WARN"), "{}", kubesup.log());
    // Remove the endpoints as the controller does on termination, so that the drain does not wait.
    namespace.delete::<EndpointSlice>("demo-peers-1");
}

#[test]
fn unknown_settings_only_cause_warnings() {
    let dir = demo_package();
    dir.write(
        "pod.yaml",
        "kind: Pod\nmetadata: {name: demo, annotations: {kubesup.dev/gruop: blue}}\nspec: {containers: [{name: demo}]}\n",
    );
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .env("KUBESUP_TOPOLGY", "leader")
        .start();
    kubesup.wait_ready();
    let log = kubesup.log();
    for warning in [
        "unknown annotation kubesup.dev/gruop; did you mean kubesup.dev/group?",
        "unknown environment variable KUBESUP_TOPOLGY; did you mean KUBESUP_TOPOLOGY?",
    ] {
        let line = log.lines().find(|line| line.contains(warning));
        assert!(line.is_some_and(|line| line.contains("WARN")), "{log}");
    }
    let status: Value = serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
    let warnings = status["warnings"].to_string();
    assert!(warnings.contains("kubesup.dev/gruop"), "{status:#}");
}
