//! Tests replaced, mutated, very large and relabeled objects, and a compacted API server history. The program must keep
//! running, and kubesup must report any error.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::block_on;
use crate::support::namespace::{Namespace, POD, SERVICE};
use crate::support::package::{RECONFIGURE, demo_package};
use crate::support::pair::released_lease;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::wait_until;

fn patch_pod(namespace: &Namespace<'_>, change: &Value) {
    let api = namespace.api::<Pod>();
    block_on(api.patch(POD, &PatchParams::default(), &Patch::Merge(change))).expect("a Pod");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn replacement_pod_with_same_name_is_never_patched() {
    let namespace = Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["patch"]}),
        json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["list", "watch", "update"]}),
    ]);
    released_lease(&namespace);
    let annotations = json!({"kubesup.dev/topology": "leader", "kubesup.dev/role-label": "true"});
    namespace.pod(annotations.clone());
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    let mut kubesup = namespace.kubesup().package(package.path()).start();
    let role = || {
        let pod = block_on(namespace.api::<Pod>().get(POD)).expect("the Pod");
        pod.metadata.labels?.remove("kubesup.dev/role")
    };
    wait_until("the Pod is the leader", role, |role| {
        role.as_deref() == Some("leader")
    });
    let pid = kubesup.main_pid();

    namespace.delete::<Pod>(POD);
    namespace.pod(annotations);
    wait_until(
        "leadership ends",
        || kubesup.log(),
        |log| log.contains("ending leadership"),
    );
    assert_eq!(kubesup.main_pid(), pid);
    kubesup.signal(15);
    kubesup.wait_exit();
    assert_eq!(role(), None);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn injected_sidecar_and_service_link_variables_are_ignored() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&[]);
    namespace.endpoints(&[]);
    namespace.put::<Pod>(json!({
        "metadata": {"name": POD, "labels": {"app.kubernetes.io/name": "demo"}},
        "spec": {"hostname": POD, "subdomain": SERVICE,
            "initContainers": [{"name": "proxy-init", "image": "proxy", "restartPolicy": "Always"}],
            "containers": [
                {"name": "proxy", "image": "proxy", "ports": [{"name": "admin", "containerPort": 15000}]},
                {"name": "demo", "image": "demo", "ports": [{"name": "http", "containerPort": 8080}]},
            ]},
    }));
    namespace.address(POD, "10.1.0.1");
    let package = demo_package();
    package.write(
        "config/app.conf",
        "{{#each kube.container.ports as |port|}}{{@key}}={{port}}\n{{/each}}",
    );
    let mut builder = namespace.kubesup().package(package.path());
    for (name, value) in [
        ("KUBESUP_CONTAINER", "demo"),
        ("KUBESUP_SERVICE_HOST", "10.0.0.7"),
        ("KUBESUP_SERVICE_PORT", "9631"),
        ("KUBESUP_SERVICE_PORT_HTTP", "9631"),
        ("KUBESUP_PORT", "tcp://10.0.0.7:9631"),
        ("KUBESUP_PORT_9631_TCP", "tcp://10.0.0.7:9631"),
        ("KUBESUP_PORT_9631_TCP_PROTO", "tcp"),
        ("KUBESUP_PORT_9631_TCP_PORT", "9631"),
        ("KUBESUP_PORT_9631_TCP_ADDR", "10.0.0.7"),
    ] {
        builder = builder.env(name, value);
    }
    let kubesup = builder.start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "http=8080\n");
    assert!(!kubesup.log().contains("KUBESUP_"), "{}", kubesup.log());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn removing_name_label_is_reported_as_pending() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&[]);
    namespace.endpoints(&[]);
    namespace.pod(json!({}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    let label = "app.kubernetes.io/name";
    patch_pod(&namespace, &json!({"metadata": {"labels": {label: null}}}));
    kubesup.wait_readyz(
        "name changed to demo-0 on this Pod; the change takes effect when kubesup restarts",
    );
    assert_eq!(kubesup.get("/services/demo/default").0, 200);
    assert_eq!(kubesup.get("/readyz").0, 200);
    assert_eq!(kubesup.main_pid(), pid);
}

/// Returns a ConfigMap of the maximum size: 10,000 keys and a document in `binaryData`, 1 MiB in total.
fn huge(greeting: &str) -> ConfigMap {
    let mut data = BTreeMap::from([("greeting".to_owned(), greeting.to_owned())]);
    for number in 0..10_000 {
        data.insert(format!("many.k{number:05}"), number.to_string());
    }
    let used: usize = data.values().map(String::len).sum();
    let (head, tail) = ("{\"big\": \"", "\"}");
    let fill = (1 << 20) - used - head.len() - tail.len();
    let document = format!("{head}{}{tail}", "x".repeat(fill));
    ConfigMap {
        metadata: ObjectMeta {
            name: Some("huge".to_owned()),
            ..ObjectMeta::default()
        },
        data: Some(data),
        binary_data: Some([("big.json".to_owned(), ByteString(document.into()))].into()),
        immutable: Some(true),
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn maximum_size_immutable_config_map_loads_and_reloads() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["huge", "blob"]);
    namespace.endpoints(&[]);
    let create = |map: &ConfigMap| {
        block_on(namespace.api().create(&PostParams::default(), map)).expect("a ConfigMap");
    };
    create(&huge("first"));
    let blob = vec![0xff; 1 << 20];
    namespace.put::<ConfigMap>(
        json!({"metadata": {"name": "blob"}, "binaryData": {"blob.bin": ByteString(blob.clone())}}),
    );
    namespace.pod(json!({"kubesup.dev/config": "huge", "kubesup.dev/files": "blob"}));
    let package = demo_package();
    package.write(
        "config/app.conf",
        "{{cfg.greeting}} {{cfg.many.k09999}} {{cfg.many.k00000}}\n",
    );
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "first 9999 0\n");
    let config = kubesup.config();
    let length = config["big"].as_str().map(str::len);
    assert!(length > Some(900_000), "{length:?}");
    let written = std::fs::read(kubesup.file("files/blob.bin")).expect("a file");
    assert!(written == blob, "{} bytes", written.len());

    // An immutable ConfigMap must be deleted and recreated.
    namespace.delete::<ConfigMap>("huge");
    kubesup.wait_readyz(&format!("ConfigMap {}/huge does not exist", namespace.name));
    assert_eq!(kubesup.get("/readyz").0, 200);
    create(&huge("second"));
    wait_until(
        "the new ConfigMap is rendered",
        || kubesup.read("config/app.conf"),
        |text| text == "second 9999 0\n",
    );
    // kubesup clears the error after it has written the files.
    let report = kubesup.wait_readyz("[+]config ok");
    assert!(report.contains("[+]synced ok"), "{report}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn relist_after_compaction_detects_deletions() {
    let server = ApiServer::start();
    let proxy = TcpProxy::to(&server);
    let namespace = Namespace::new(&server);
    namespace.grant(&["first", "second"]);
    namespace.endpoints(&[("10.1.0.2", json!({})), ("10.1.0.3", json!({}))]);
    namespace.config_map("first", json!({"greeting": "first"}));
    namespace.config_map("second", json!({"greeting": "second"}));
    namespace.pod(json!({"kubesup.dev/config": "first,second?"}));
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE).write(
        "config/app.conf",
        "{{cfg.greeting}}{{#each svc.members as |m|}} {{m.sys.ip}}{{/each}}\n",
    );
    let kubesup = namespace
        .kubesup_via(&proxy)
        .package(package.path())
        .start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    let words = || {
        let text = kubesup.read("config/app.conf");
        let mut words: Vec<_> = text.split_whitespace().map(ToOwned::to_owned).collect();
        words.sort();
        words
    };
    assert_eq!(words(), ["10.1.0.1", "10.1.0.2", "10.1.0.3", "second"]);

    // Suspend kubesup so that it misses the following changes and its `resourceVersion` expires.
    kubesup.signal(19);
    // Close the connections too, or kubesup would read the buffered watch events after resuming.
    proxy.close();
    namespace.delete::<ConfigMap>("second");
    namespace.endpoints(&[("10.1.0.3", json!({}))]);
    server.kill();
    server.compact();
    server.resume();
    proxy.open();
    kubesup.signal(18);

    wait_until("all changes are rendered", words, |words| {
        *words == ["10.1.0.1", "10.1.0.3", "first"]
    });
    let relists = || {
        let (_, status) = kubesup.get("/v1/status");
        let status: Value = serde_json::from_str(&status).expect("JSON");
        let watches = status["watches"].as_array().expect("watches");
        let relists = watches.iter().map(|watch| watch["relists"].clone());
        relists.collect::<Vec<_>>()
    };
    // The four watches (the Pod, the EndpointSlices and both ConfigMaps) relist independently.
    wait_until("each watch has relisted once", relists, |relists| {
        *relists == vec![json!(1); 4]
    });
    assert_eq!(kubesup.main_pid(), pid);
}
