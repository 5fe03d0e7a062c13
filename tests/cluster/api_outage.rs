//! Tests behavior when the API server is unreachable, at startup or later. A TCP proxy simulates the outage.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::json;

use crate::support::api_server::ApiServer;
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, demo_package};
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{wait_for, wait_until};

/// The duration of the outage, which is longer than the maximum retry backoff.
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

#[test]
#[ignore = "needs an API server: run make test"]
fn reconnect_period_sets_retry_rate() {
    let namespace = Namespace::new(ApiServer::shared());
    let proxy = TcpProxy::to(namespace.server);
    namespace.grant(&[]);
    namespace.endpoints(&[]);
    namespace.pod(json!({}));
    let package = demo_package();
    let kubesup = namespace.kubesup_via(&proxy).package(package.path());
    let kubesup = kubesup.flag("--reconnect-period", "20ms").start();
    kubesup.wait_ready();
    proxy.close();
    let errors = || {
        let metrics = kubesup.get("/metrics").1;
        let lines = metrics.lines();
        let errors = lines.filter(|line| line.starts_with("kubesup_watch_errors_total{"));
        let counts = errors.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        counts.sum::<u64>()
    };
    // With the default period of 4 s, 50 attempts would take minutes.
    wait_until("50 connection attempts have failed", errors, |errors| {
        *errors >= 50
    });
    proxy.open();
    kubesup.wait_readyz("[+]watches ok");
}

/// Longer than the timeout for a silent connection.
const STALL: Duration = Duration::from_secs(30);

#[test]
#[ignore = "needs an API server: run make test"]
fn program_survives_30s_stall_and_receives_later_edit() {
    let namespace = Namespace::new(ApiServer::shared());
    let proxy = TcpProxy::to(namespace.server);
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({"greeting": "hi"}));
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubesup = namespace
        .kubesup_via(&proxy)
        .package(package.path())
        .start();
    kubesup.wait_ready();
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
