//! Tests projected service account tokens, which the kubelet rotates and which become invalid when the Pod is deleted.

use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::support::account::{self, ACCOUNT, token};
use crate::support::api_server::{ApiServer, client_of};
use crate::support::namespace::{Namespace, POD, SERVICE};
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{WAIT_TIMEOUT, block_on, wait_for, wait_until};

/// Creates a namespace with a Pod whose `ServiceAccount` can read these ConfigMaps.
fn namespace<'a>(server: &'a ApiServer, config_maps: &[&str], annotations: Value) -> Namespace<'a> {
    let namespace = Namespace::new(server);
    namespace.grant(config_maps);
    account::make(&namespace);
    namespace.endpoints(&[]);
    namespace.put::<Pod>(json!({
        "metadata": {"name": POD, "labels": {"app.kubernetes.io/name": "demo"}, "annotations": annotations},
        "spec": {"nodeName": "node", "serviceAccountName": ACCOUNT, "hostname": POD, "subdomain": SERVICE,
            "containers": [{"name": "demo", "image": "demo"}]},
    }));
    namespace.address(POD, "10.1.0.1");
    namespace
}

/// Returns a kubeconfig that reads its token from the `token` file in this directory.
fn kubeconfig(namespace: &Namespace<'_>, dir: &TestDir) -> PathBuf {
    let file = dir.path().join("token");
    let server = namespace.server;
    server.kubeconfig_with_token_file(&namespace.name, &file)
}

/// Waits until the API server rejects the token. The API server caches authentication results for several seconds.
fn wait_unauthorized(namespace: &Namespace<'_>, kubeconfig: &Path) {
    let pods = Api::<Pod>::namespaced(client_of(kubeconfig), &namespace.name);
    wait_for("the token is rejected", WAIT_TIMEOUT, || {
        match block_on(pods.list(&ListParams::default())) {
            Err(kube::Error::Api(status)) if status.code == 401 => Ok(()),
            other => Err(other.map(|_| ())),
        }
    });
}

#[test]
#[ignore = "needs an API server: run make test"]
fn rotated_token_file_is_reloaded() {
    let maps = ["first", "second"];
    let namespace = namespace(
        ApiServer::shared(),
        &maps,
        json!({"kubesup.dev/config": "first"}),
    );
    namespace.config_map("first", json!({"greeting": "first"}));
    namespace.config_map("second", json!({"greeting": "second"}));
    for secret in ["old", "new"] {
        namespace.put::<Secret>(json!({"metadata": {"name": secret}}));
    }
    let dir = TestDir::new();
    dir.write("token", &token(&namespace, "Secret", "old"));
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubeconfig = kubeconfig(&namespace, &dir);
    let builder = namespace.kubesup_with(&kubeconfig);
    let kubesup = builder.package(package.path()).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    dir.write("token", &token(&namespace, "Secret", "new"));
    namespace.delete::<Secret>("old");
    // Force a new watch, which requires a valid token.
    let annotations = json!({"metadata": {"annotations": {"kubesup.dev/config": "first,second"}}});
    let api = namespace.api::<Pod>();
    block_on(api.patch(POD, &PatchParams::default(), &Patch::Merge(&annotations))).expect("a Pod");

    // The client rereads the token file every 50 s. The backoff after a rejected request adds to this delay.
    wait_for(
        "the new token is used",
        Duration::from_secs(100),
        || match kubesup.read("config/app.conf") {
            text if text.contains("greeting=second") => Ok(()),
            text => Err((text, kubesup.readyz())),
        },
    );
    wait_until(
        "the watches are up to date",
        || kubesup.readyz(),
        |report| report.contains("[+]watches ok"),
    );
    assert_eq!(kubesup.main_pid(), pid, "reconfigured, never restarted");
}

/// A token is valid for at least ten minutes, so the test invalidates the token by deleting its Secret.
#[test]
#[ignore = "needs an API server: run make test"]
fn expired_token_is_reported_until_replaced() {
    let server = ApiServer::shared();
    let namespace = namespace(server, &["first"], json!({"kubesup.dev/config": "first"}));
    let proxy = TcpProxy::to(server);
    namespace.config_map("first", json!({"greeting": "first"}));
    for secret in ["old", "new"] {
        namespace.put::<Secret>(json!({"metadata": {"name": secret}}));
    }
    let dir = TestDir::new();
    dir.write("token", &token(&namespace, "Secret", "old"));
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubeconfig = kubeconfig(&namespace, &dir);
    let builder = namespace.kubesup_with(&proxy.kubeconfig(&kubeconfig));
    let kubesup = builder.package(package.path()).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    namespace.delete::<Secret>("old");
    wait_unauthorized(&namespace, &kubeconfig);
    proxy.close();
    proxy.open();
    kubesup.wait_readyz("401 unauthorized");
    namespace.config_map("first", json!({"greeting": "second"}));
    dir.write("token", &token(&namespace, "Secret", "new"));

    wait_for(
        "the new token is used",
        Duration::from_secs(100),
        || match kubesup.read("config/app.conf") {
            text if text.contains("greeting=second") => Ok(()),
            text => Err((text, kubesup.readyz())),
        },
    );
    kubesup.wait_readyz("[+]watches ok");
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn revoked_token_is_reported_and_program_keeps_running() {
    let server = ApiServer::shared();
    let namespace = namespace(server, &["first"], json!({"kubesup.dev/config": "first"}));
    let proxy = TcpProxy::to(server);
    namespace.config_map("first", json!({"greeting": "first"}));
    let dir = TestDir::new();
    dir.write("token", &token(&namespace, "Pod", POD));
    let package = demo_package();
    let kubeconfig = kubeconfig(&namespace, &dir);
    let builder = namespace.kubesup_with(&proxy.kubeconfig(&kubeconfig));
    let mut kubesup = builder.package(package.path()).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    namespace.delete::<Pod>(POD);

    wait_until(
        "the deletion is logged",
        || kubesup.log(),
        |log| log.contains("this Pod is terminating"),
    );
    // The API server authenticates only new watches, so force a reconnect.
    wait_unauthorized(&namespace, &kubeconfig);
    proxy.close();
    proxy.open();
    wait_until(
        "the authentication error is reported",
        || kubesup.readyz(),
        |report| report.contains("401 unauthorized; check that the token has not expired"),
    );
    // Restarts are now disabled, but the running program and its files are unaffected.
    assert_eq!(kubesup.main_pid(), pid);
    assert_eq!(
        kubesup.read("config/app.conf"),
        "greeting=first\nport=8080\n"
    );
    assert_eq!(kubesup.get("/livez").0, 200);
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0, "{}", kubesup.log());
}
