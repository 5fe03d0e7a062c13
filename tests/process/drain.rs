//! Tests draining during shutdown with a real API server.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, User};
use crate::support::audit::requests;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, POD};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// A program that prints `told` when it receives its stop signal.
const RUN: &str =
    "#!/bin/bash\ntrap 'echo told; exit 0' TERM\necho up\nwhile :; do sleep 0.05; done\n";

/// Writes an EndpointSlice that lists the Pod with these conditions. With `publishNotReadyAddresses`, `ready` stays
/// true.
fn slice(namespace: &Namespace<'_>, service: &str, uid: &str, conditions: &Value) {
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": format!("{service}-1"), "labels": {"kubernetes.io/service-name": service}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": ["10.1.0.1"], "conditions": conditions, "targetRef": {"kind": "Pod", "name": "demo-0", "uid": uid}}],
        "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
    }));
}

struct Run {
    kubesup: Kubesup,
    _package: TestDir,
    uid: String,
}

fn start(namespace: &Namespace<'_>, services: &[&str], delay: &str, timeout: &str) -> Run {
    let uid = namespace.pod(json!({})).uid().expect("a uid");
    namespace.endpoints(&[]);
    namespace.grant(&[]);
    for service in services {
        slice(
            namespace,
            service,
            &uid,
            &json!({"ready": true, "serving": true}),
        );
    }
    let package = demo_package();
    package.write("hooks/run", RUN);
    let kubesup = namespace
        .kubesup()
        .package(package.path())
        .flag("--drain-delay", delay)
        .flag("--drain-timeout", timeout)
        .start();
    kubesup.wait_ready();
    wait_until(
        "the program is running",
        || kubesup.output(),
        |output| output == "up\n",
    );
    Run {
        kubesup,
        _package: package,
        uid,
    }
}

fn wait_log(run: &Run, text: &str) {
    wait_until(text, || run.kubesup.log(), |log| log.contains(text));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pod_without_service_skips_drain() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut run = start(&namespace, &[], "60s", "60s");
    run.kubesup.signal(15);
    assert_eq!(run.kubesup.wait_exit(), 0);
    assert!(
        run.kubesup
            .log()
            .contains("skipping drain: this Pod is not in any EndpointSlice"),
        "{}",
        run.kubesup.log()
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn drain_waits_for_every_service() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut run = start(&namespace, &["demo", "other"], "10ms", "14s");
    run.kubesup.signal(15);
    wait_log(&run, "draining");
    // With `publishNotReadyAddresses`, `ready` stays true, so kubesup must use `terminating`.
    slice(
        &namespace,
        "demo",
        &run.uid,
        &json!({"ready": true, "serving": true, "terminating": true}),
    );
    assert_eq!(
        run.kubesup.output(),
        "up\n",
        "the other Service still routes to the Pod"
    );
    // The Pod was not deleted, so only a failing readiness probe can remove its endpoints.
    run.kubesup.wait_readyz("[-]running failed: stopping");
    slice(
        &namespace,
        "other",
        &run.uid,
        &json!({"ready": false, "serving": false}),
    );
    assert_eq!(run.kubesup.wait_exit(), 0);
    assert!(
        run.kubesup
            .log()
            .contains("INFO this Pod's endpoints were removed"),
        "{}",
        run.kubesup.log()
    );
    assert_eq!(run.kubesup.output(), "up\ntold\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deleting_endpoint_slice_ends_drain() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut run = start(&namespace, &["demo"], "10ms", "14s");
    // The drain starts a second watch, for all EndpointSlices in the namespace.
    let watch_count = || {
        let sent = requests(&namespace, User::Kubesup);
        let lists = sent.iter().filter(|sent| *sent == "watch endpointslices");
        lists.count()
    };
    let before = wait_until("the Pod's Service is watched", watch_count, |now| *now > 0);
    run.kubesup.signal(15);
    wait_log(&run, "draining");
    wait_until("the drain watches the slice", watch_count, |now| {
        *now > before
    });
    namespace.delete::<EndpointSlice>("demo-1");
    assert_eq!(run.kubesup.wait_exit(), 0);
    assert!(
        run.kubesup
            .log()
            .contains("INFO this Pod's endpoints were removed"),
        "{}",
        run.kubesup.log()
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn drain_ends_on_timeout_or_second_signal() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut run = start(&namespace, &["demo"], "1s", "700ms");
    run.kubesup.signal(15);
    assert_eq!(run.kubesup.wait_exit(), 0);
    assert!(
        !run.kubesup
            .log()
            .contains("INFO this Pod's endpoints were removed"),
        "{}",
        run.kubesup.log()
    );
    let other = Namespace::new(ApiServer::shared());
    let mut run = start(&other, &["demo"], "1s", "14s");
    run.kubesup.signal(15);
    wait_log(&run, "draining");
    run.kubesup.signal(15);
    assert_eq!(run.kubesup.wait_exit(), 0);
    assert_eq!(run.kubesup.output(), "up\ntold\n");
}

/// The kubelet sends the signal after the Pod is deleted. kubesup must treat both as one shutdown.
#[test]
#[ignore = "needs an API server: run make test"]
fn deleted_pod_stays_ready_during_drain() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut run = start(&namespace, &["demo"], "10ms", "14s");
    namespace.delete_gracefully::<Pod>(POD, 30);
    wait_log(&run, "this Pod is terminating");
    run.kubesup.signal(15);
    wait_log(&run, "draining");
    // A terminating endpoint can still receive traffic as a fallback, so the Pod must stay ready.
    run.kubesup.wait_ready();
    assert_eq!(run.kubesup.output(), "up\n");
    slice(
        &namespace,
        "demo",
        &run.uid,
        &json!({"ready": false, "serving": true, "terminating": true}),
    );
    assert_eq!(run.kubesup.wait_exit(), 0);
    assert_eq!(run.kubesup.output(), "up\ntold\n");

    // Reverse the order: send the signal, then delete the Pod during the drain.
    let other = Namespace::new(ApiServer::shared());
    let mut run = start(&other, &["demo"], "10ms", "14s");
    run.kubesup.signal(15);
    wait_log(&run, "draining");
    run.kubesup.wait_readyz("[-]running failed: stopping");
    other.delete_gracefully::<Pod>(POD, 30);
    wait_log(&run, "this Pod is terminating");
    run.kubesup.wait_ready();
    assert_eq!(run.kubesup.output(), "up\n", "the drain must continue");
    slice(
        &other,
        "demo",
        &run.uid,
        &json!({"ready": false, "serving": true, "terminating": true}),
    );
    assert_eq!(run.kubesup.wait_exit(), 0);
    assert_eq!(run.kubesup.output(), "up\ntold\n");
}
