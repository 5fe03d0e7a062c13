//! Tests the built-in health checks and the actions on failure.

use std::time::Duration;

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::{wait_for, wait_until};

fn with_health_check(dir: &TestDir, check: &str) -> Builder {
    Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .flag("--health-check", check)
        .flag("--health-check-interval", "1s")
        .flag("--service-min-backoff-period", "10ms")
        .command(&["/bin/sh", "-c", "echo up; exec sleep 1000"])
}

#[test]
fn tcp_check_becomes_critical_when_port_closes() {
    let dir = TestDir::new();
    // Reserve the port so that no other test opens it after the listener closes.
    let port = Port::reserve();
    let listener = std::net::TcpListener::bind(port.address()).expect("our port");
    let kubesup = with_health_check(&dir, &format!("tcp://{}", port.address()))
        .flag("--health-check-threshold", "1")
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed("up\n");
    drop(listener);
    let number = port.number();
    let expected = format!("health is CRITICAL: port {number}: Connection refused");
    kubesup.wait_readyz(&expected);
    assert!(kubesup.log().contains(&expected), "{}", kubesup.log());
    assert_eq!(
        kubesup.output(),
        "up\n",
        "the failure does not restart the program"
    );
}

#[test]
fn program_is_ready_within_seconds_after_dependency_returns() {
    let port = Port::reserve();
    let listen = || std::net::TcpListener::bind(port.address()).expect("our port");
    let dependency = listen();
    let kubesup = Kubesup::builder()
        .args(&["--no-cluster", "--name=demo", "--stability-window=1ms"])
        .flag("--health-check", &format!("tcp://{}", port.address()))
        .flag("--health-check-threshold", "1")
        .command(&["sleep", "1000"])
        .start();
    kubesup.wait_ready();
    drop(dependency);
    kubesup.wait_readyz("health is CRITICAL");

    let _dependency = listen();

    // The regular interval is 30 seconds.
    wait_for(
        "kubesup is ready",
        Duration::from_secs(15),
        || match kubesup.get("/readyz?verbose") {
            (200, _) => Ok(()),
            other => Err(other),
        },
    );
}

#[test]
fn foreign_log_text_is_replaced_and_never_served() {
    let dir = TestDir::new();
    let kubesup = with_health_check(&dir, r#"exec:["/bin/true"]"#).start();
    kubesup.wait_ready();
    let log = kubesup.file("logs/health-check.stdout.log");
    let read = || std::fs::read_to_string(&log).ok();
    let is_empty = |text: &Option<String>| text.as_deref() == Some("");
    wait_until("the log exists", read, is_empty);
    std::fs::write(&log, "foreign").expect("a log");
    let health = kubesup.get("/services/demo/default/health").1;
    assert!(!health.contains("foreign"), "{health}");
    wait_until("the log is emptied", read, is_empty);
    std::fs::remove_file(&log).expect("a log");
    wait_until("the log is recreated", read, is_empty);
}
