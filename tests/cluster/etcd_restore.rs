//! Tests an etcd restore: kubesup must use the restored state, even though it is older than the state already observed.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::block_on;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, POD, minimal_rules};
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::pair::{LEASE, fast_election_annotations, released_lease};
use crate::support::{wait_for, wait_until};

/// Long enough for a restart of etcd and the API server plus the maximum backoff, on a busy machine.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(90);

/// Advances the `resourceVersion` further than the startup writes of an API server will.
fn advance_resource_version(namespace: &Namespace<'_>) {
    for number in 0..300 {
        namespace.config_map("other", json!({"number": number.to_string()}));
    }
}

fn version(namespace: &Namespace<'_>, config_map: &str) -> u64 {
    let map = block_on(namespace.api::<ConfigMap>().get(config_map)).expect("a ConfigMap");
    let version = map.metadata.resource_version.expect("a version");
    version.parse().expect("a number")
}

/// Waits until the rendered configuration contains `text`.
fn wait_for_config(kubesup: &Kubesup, text: &str) {
    wait_for(text, RESTORE_TIMEOUT, || {
        match kubesup.read("config/app.conf") {
            config if config.contains(text) => Ok(()),
            config => Err((config, kubesup.readyz(), kubesup.log())),
        }
    });
}

/// Starts kubesup with a ConfigMap whose greeting is `first`.
fn configured(namespace: &Namespace<'_>, package: &TestDir) -> Kubesup {
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({"greeting": "first"}));
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    kubesup
}

/// Starts kubesup and waits until it is the leader.
fn leader(namespace: &Namespace<'_>, package: &TestDir) -> Kubesup {
    namespace.role(minimal_rules(&[json!(
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": [LEASE], "verbs": ["list", "watch", "update"]}
    )]));
    namespace.endpoints(&[]);
    released_lease(namespace);
    namespace.pod(fast_election_annotations());
    package.write(
        "config/app.conf",
        "{{#if kube.leader.is_self}}leads{{else}}follows{{/if}}\n",
    );
    let kubesup = namespace.kubesup().package(package.path()).start();
    wait_for_config(&kubesup, "leads\n");
    kubesup
}

/// Three independent supervisors share one restore, because restoring a control plane is slow.
#[test]
#[ignore = "needs an API server: run make test"]
fn configuration_and_leadership_recover_after_etcd_restore() {
    let server = ApiServer::start();
    let packages = [demo_package(), demo_package(), demo_package()];
    let namespace = Namespace::new(&server);
    let kubesup = configured(&namespace, &packages[0]);
    let pid = kubesup.main_pid();
    let leader_namespace = Namespace::new(&server);
    let leader = leader(&leader_namespace, &packages[1]);
    let suspended_namespace = Namespace::new(&server);
    let suspended = configured(&suspended_namespace, &packages[2]);

    server.back_up();
    advance_resource_version(&namespace);
    namespace.config_map("demo-config", json!({"greeting": "second"}));
    wait_for_config(&kubesup, "greeting=second\n");
    let seen = version(&namespace, "demo-config");
    suspended_namespace.config_map("demo-config", json!({"greeting": "second"}));
    wait_for_config(&suspended, "greeting=second\n");

    // No request of a suspended supervisor fails. Its watches only end.
    suspended.signal(19);
    server.restore();
    suspended.signal(18);
    wait_for_config(&suspended, "greeting=first\n");
    wait_for_config(&kubesup, "greeting=first\n");
    namespace.config_map("demo-config", json!({"greeting": "third"}));
    assert!(
        version(&namespace, "demo-config") < seen,
        "the resourceVersion did not decrease"
    );
    wait_for_config(&kubesup, "greeting=third\n");
    wait_until(
        "the watches are up to date",
        || kubesup.readyz(),
        |report| report.contains("[+]watches ok"),
    );
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");

    wait_for_renewal(&leader_namespace, &leader);
    wait_for_config(&leader, "leads\n");
}

/// Waits until the previous holder renews the Lease.
fn wait_for_renewal(namespace: &Namespace<'_>, kubesup: &Kubesup) {
    let renewed = || {
        let lease = block_on(namespace.api::<Lease>().get(LEASE)).expect("the Lease");
        let lease: Value = serde_json::to_value(lease).expect("JSON");
        let holder = lease["spec"]["holderIdentity"].clone();
        (lease["spec"]["renewTime"].clone(), holder)
    };
    let (restored, _) = renewed();
    wait_for("the Lease is renewed", RESTORE_TIMEOUT, || {
        let (time, holder) = renewed();
        let is_own = holder
            .as_str()
            .is_some_and(|holder| holder.starts_with(POD));
        if time != restored && is_own {
            return Ok(());
        }
        let diagnostics = (kubesup.readyz(), kubesup.log());
        Err(format!(
            "{time} {holder}\n{}\n{}",
            diagnostics.0, diagnostics.1
        ))
    });
}
