//! Tests behavior when the API server is unreachable, at startup or later.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::json;

use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{wait_for, wait_until};

/// The duration of the outage, which is long enough for the maximum delay between two attempts.
const OUTAGE: Duration = Duration::from_secs(30);

#[test]
#[ignore = "needs an API server: run make test"]
fn program_survives_30s_outage_and_receives_later_edit() {
    let namespace = Namespace::new(ApiServer::shared());
    let proxy = TcpProxy::to(namespace.server);
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({"app.toml": "greeting = \"hi\"\n"}));
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubesup = Arc::new(
        namespace
            .kubesup_via(&proxy)
            .package(package.path())
            .start(),
    );
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    proxy.close();
    let done = Arc::new(AtomicBool::new(false));
    let polling = {
        let (kubesup, done) = (Arc::clone(&kubesup), Arc::clone(&done));
        std::thread::spawn(move || {
            let mut statuses = Vec::new();
            while !done.load(Ordering::Relaxed) {
                statuses.push((kubesup.get("/livez").0, kubesup.get("/readyz").0));
                std::thread::sleep(Duration::from_millis(100));
            }
            statuses
        })
    };
    kubesup.wait_readyz("[-]watches failed (informational)");
    // The test depends on the duration of the outage.
    std::thread::sleep(OUTAGE);
    assert_eq!(kubesup.main_pid(), pid);
    proxy.open();
    namespace.config_map("demo-config", json!({"app.toml": "greeting = \"after\"\n"}));

    let timeout = Duration::from_secs(60);
    wait_for("the edit arrives", timeout, || {
        match kubesup.read("var/reconfigured") {
            recorded if recorded.ends_with("end\n") => Ok(()),
            recorded => Err((recorded, kubesup.readyz(), kubesup.log())),
        }
    });
    assert_eq!(
        kubesup.read("var/reconfigured"),
        "greeting=after\nport=8080\nend\n"
    );
    wait_until(
        "the watches are up to date again",
        || kubesup.readyz(),
        |report| report.contains("[+]watches ok"),
    );
    done.store(true, Ordering::Relaxed);
    let statuses = polling.join().expect("no panic");
    assert!(
        statuses.len() > 100 && statuses.iter().all(|pair| *pair == (200, 200)),
        "{statuses:?}"
    );
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn startup_serves_http_while_waiting_for_api_server() {
    let namespace = Namespace::new(ApiServer::shared());
    let proxy = TcpProxy::to(namespace.server);
    namespace.grant(&[]);
    namespace.endpoints(&[]);
    namespace.pod(json!({}));
    proxy.close();
    let package = demo_package();
    let kubesup = namespace
        .kubesup_via(&proxy)
        .package(package.path())
        .start();
    assert_eq!(kubesup.get("/livez").0, 200);
    assert_eq!(kubesup.get("/").0, 200);
    kubesup.assert_habitats_paths_are_503();
    let report = kubesup.wait_readyz("connection refused");
    assert!(
        report.contains("[-]synced failed: ") && report.contains("readyz check failed"),
        "{report}"
    );
    assert_eq!(kubesup.get("/readyz").0, 503);

    proxy.open();

    let timeout = Duration::from_secs(60);
    wait_for(
        "the program starts without intervention",
        timeout,
        || match kubesup.get("/readyz?verbose") {
            (200, _) => Ok(()),
            (_, report) => Err(report),
        },
    );
}

/// Starts kubesup with a ConfigMap, and waits until kubesup is ready.
fn configured(namespace: &Namespace<'_>, proxy: &TcpProxy, package: &TestDir) -> Kubesup {
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({"greeting": "hi"}));
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubesup = namespace.kubesup_via(proxy).package(package.path()).start();
    kubesup.wait_ready();
    kubesup
}

/// Waits for the greeting `after`, and asserts that the program was reconfigured for no other reason.
fn assert_only_edit_arrives(kubesup: &Kubesup) {
    let recorded = wait_for(
        "the edit arrives",
        Duration::from_secs(60),
        || match kubesup.read("var/reconfigured") {
            recorded if recorded.ends_with("end\n") => Ok(recorded),
            recorded => Err((recorded, kubesup.readyz(), kubesup.log())),
        },
    );
    assert_eq!(recorded, "greeting=after\nport=8080\nend\n");
    kubesup.wait_readyz("[+]watches ok");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn api_server_restart_does_not_disturb_program() {
    let server = ApiServer::start();
    let (namespace, proxy) = (Namespace::new(&server), TcpProxy::to(&server));
    let package = demo_package();
    let kubesup = configured(&namespace, &proxy, &package);
    let pid = kubesup.main_pid();

    server.kill();
    kubesup.wait_readyz("[-]watches failed (informational)");
    server.resume();
    kubesup.wait_readyz("[+]watches ok");
    namespace.config_map("demo-config", json!({"greeting": "after"}));

    assert_only_edit_arrives(&kubesup);
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edit_reaches_three_pods_within_10s_after_5s_outage() {
    let namespace = Namespace::new(ApiServer::shared());
    // A real restart would add the server's startup to the outage, and that takes much longer on a busy machine.
    let proxy = TcpProxy::to(namespace.server);
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({"greeting": "hi"}));
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    let pods = [0, 1, 2].map(|number| {
        namespace.member(number, json!({"kubesup.dev/config": "demo-config"}));
        let kubesup = namespace.kubesup_via(&proxy).package(package.path());
        kubesup.env("POD_NAME", &format!("demo-{number}")).start()
    });
    pods.iter().for_each(Kubesup::wait_ready);

    proxy.close();
    // The test depends on the duration of the outage.
    std::thread::sleep(Duration::from_secs(5));
    proxy.open();
    namespace.config_map("demo-config", json!({"greeting": "after"}));

    wait_for(
        "every Pod reloads the edit",
        Duration::from_secs(10),
        || {
            let is_stale =
                |pod: &&Kubesup| !pod.read("var/reconfigured").contains("greeting=after");
            let stale = pods.iter().find(is_stale);
            stale.map_or(Ok(()), |pod| Err((pod.readyz(), pod.log())))
        },
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn silently_dropped_connection_is_replaced() {
    let namespace = Namespace::new(ApiServer::shared());
    let proxy = TcpProxy::to(namespace.server);
    let package = demo_package();
    let kubesup = configured(&namespace, &proxy, &package);
    let pid = kubesup.main_pid();

    proxy.drop_silently();
    namespace.config_map("demo-config", json!({"greeting": "after"}));

    assert_only_edit_arrives(&kubesup);
    assert!(kubesup.log().contains("watch failed"), "{}", kubesup.log());
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn revoked_permission_is_reported_until_granted_again() {
    let namespace = Namespace::new(ApiServer::shared());
    let proxy = TcpProxy::to(namespace.server);
    let package = demo_package();
    let kubesup = configured(&namespace, &proxy, &package);
    let pid = kubesup.main_pid();

    // The API server authorizes only new watches, so force a reconnect.
    proxy.close();
    namespace.grant(&["other"]);
    proxy.open();
    kubesup.wait_readyz("demo-config: 403 forbidden; grant");
    namespace.config_map("demo-config", json!({"greeting": "after"}));
    assert_eq!(kubesup.get("/readyz").0, 200);
    assert_eq!(kubesup.read("config/app.conf"), "greeting=hi\nport=8080\n");

    namespace.grant(&["demo-config"]);
    assert_only_edit_arrives(&kubesup);
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");
}

/// Longer than the timeout for a silent connection.
const STALL: Duration = Duration::from_secs(30);

#[test]
#[ignore = "needs an API server: run make test"]
fn program_survives_30s_stall_and_receives_later_edit() {
    let namespace = Namespace::new(ApiServer::shared());
    let proxy = TcpProxy::to(namespace.server);
    let package = demo_package();
    let kubesup = configured(&namespace, &proxy, &package);
    let pid = kubesup.main_pid();

    proxy.pause();
    // Connections stay open but receive no responses. The test depends on the duration of the stall.
    std::thread::sleep(STALL);
    assert_eq!(kubesup.get("/livez").0, 200);
    assert_eq!(kubesup.get("/readyz").0, 200);
    proxy.unpause();
    namespace.config_map("demo-config", json!({"greeting": "after"}));

    wait_for(
        "the edit arrives",
        Duration::from_secs(60),
        || match kubesup.read("config/app.conf") {
            text if text.contains("greeting=after") => Ok(()),
            text => Err((text, kubesup.readyz(), kubesup.log())),
        },
    );
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");
}
