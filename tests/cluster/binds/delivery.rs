//! Tests that an endpoint change reaches a program that is starting, is terminating or cannot reload.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;

use super::*;
use crate::support::wait_for;

/// A `reconfigure` hook that copies the configuration to `var/loaded`.
const LOAD: &str = "#!/bin/sh\ncp {{pkg.svc_config_path}}/app.conf {{pkg.svc_var_path}}/loaded\n";

/// Returns a namespace whose bind has the endpoint 10.2.0.1, and a package that renders that address.
fn setup() -> (Namespace<'static>, TestDir) {
    let namespace = namespace(ApiServer::shared(), json!({"kubesup.dev/bind": "db:pg"}));
    move_backend(&namespace, "10.2.0.1");
    let package = demo_package();
    package.write(
        "config/app.conf",
        "{{cfg.greeting}} {{#each bind.db.members}}{{sys.ip}}{{/each}}",
    );
    (namespace, package)
}

fn move_backend(namespace: &Namespace<'_>, address: &str) {
    endpoints(namespace, &[(address, json!({}))]);
}

/// Lists `demo-0` and a peer as ready. No controller removes these endpoints, so a drain lasts until its timeout.
fn list_as_ready(namespace: &Namespace<'_>) {
    let uid = namespace.address("demo-0", "10.1.0.1").metadata.uid;
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": "demo"}},
        "addressType": "IPv4",
        "endpoints": [
            {"addresses": ["10.1.0.1"], "targetRef": {"kind": "Pod", "name": "demo-0", "uid": uid}},
            {"addresses": ["10.1.0.2"], "targetRef": {"kind": "Pod", "name": "demo-1", "uid": "1"}},
        ],
    }));
}

fn wait_early_reload(kubesup: &Kubesup) {
    wait_for(
        "the reload precedes the end of the 60 s hold",
        Duration::from_secs(40),
        || {
            let loaded = kubesup.read("var/loaded");
            (loaded == "hello 10.2.0.2").then_some(()).ok_or(loaded)
        },
    );
}

/// Starts a ready member whose program loads the ConfigMap `values`. The key `argument` needs a restart.
fn start_member() -> (Namespace<'static>, TestDir, Kubesup) {
    let (namespace, package) = setup();
    let config_maps =
        json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    namespace.role(json!([pods(), slices(), bound_service(), config_maps]));
    namespace.config_map("values", json!({"greeting": "old"}));
    namespace.pod(json!({"kubesup.dev/bind": "db:pg", "kubesup.dev/config": "values"}));
    list_as_ready(&namespace);
    package.write(
        "hooks/run",
        "#!/bin/sh\nexec sleep {{default 1000 cfg.argument}}\n",
    );
    package
        .write("hooks/check", "#!/bin/sh\n")
        .write("hooks/reconfigure", LOAD);
    let kubesup = namespace.kubesup().package(package.path());
    let kubesup = kubesup.flag("--drain-timeout", "5m").start();
    kubesup.wait_ready();
    (namespace, package, kubesup)
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deletion_during_restart_drain_keeps_following_binds() {
    let (namespace, _package, kubesup) = start_member();
    namespace.config_map("values", json!({"greeting": "new", "argument": "2000"}));
    wait_logged(&kubesup, "draining");
    namespace.delete_gracefully::<Pod>("demo-0", 600);
    move_backend(&namespace, "10.2.0.2");
    wait_file(&kubesup, "var/loaded", "old 10.2.0.2");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn terminating_pod_reloads_binds_but_no_edit() {
    let (namespace, _package, kubesup) = start_member();
    namespace.delete_gracefully::<Pod>("demo-0", 600);
    wait_logged(&kubesup, "this Pod is terminating");
    namespace.config_map("values", json!({"greeting": "new"}));
    move_backend(&namespace, "10.2.0.2");
    wait_file(&kubesup, "var/loaded", "old 10.2.0.2");

    kubesup.signal(15);
    wait_logged(&kubesup, "shutting down");
    move_backend(&namespace, "10.2.0.3");
    wait_file(&kubesup, "var/loaded", "old 10.2.0.3");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unhealthy_program_is_signaled_once_it_has_handler() {
    let (namespace, package) = setup();
    // The program starts for longer than the minimum hold, and is healthy only after a reload.
    package
        .write(
            "hooks/run",
            "#!/bin/sh\ncd {{pkg.svc_var_path}}\nmkfifo fifo\necho started\nsleep 7\n\
         trap 'cp ../config/app.conf loaded' HUP\nwhile :; do read -r line <>fifo; done\n",
        )
        .write(
            "hooks/health-check",
            "#!/bin/sh\ntest -e {{pkg.svc_var_path}}/loaded || exit 2\n",
        );
    let kubesup = namespace.kubesup().package(package.path());
    let kubesup = kubesup.flag("--reconfigure", "signal:HUP").start();
    kubesup.wait_printed("started\n");
    let pid = kubesup.main_pid();
    move_backend(&namespace, "10.2.0.2");
    wait_early_reload(&kubesup);
    kubesup.wait_ready();
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn restart_for_bind_recommends_address_form() {
    let (namespace, package) = setup();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    move_backend(&namespace, "10.2.0.2");
    wait_logged(&kubesup, "append :address to the bind");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn drain_timeout_limits_restart_despite_slow_probe() {
    let (namespace, package) = setup();
    let port = crate::support::port::Port::reserve();
    namespace.delete::<Pod>("demo-0");
    let probe = json!({"httpGet": {"path": "/readyz", "port": port.number()}, "periodSeconds": 60});
    namespace.put::<Pod>(json!({
        "metadata": {"name": "demo-0", "annotations": {"kubesup.dev/bind": "db:pg", "kubesup.dev/drain-timeout": "0s"}},
        "spec": {"subdomain": "demo", "containers": [{"name": "demo", "image": "demo", "readinessProbe": probe}]},
    }));
    list_as_ready(&namespace);
    let kubesup = namespace
        .kubesup()
        .package(package.path())
        .spawn_at(&port.address());
    kubesup.wait_printed("started\n");
    move_backend(&namespace, "10.2.0.2");
    wait_until(
        "the program has restarted",
        || kubesup.output(),
        |output| output.matches("started").count() == 2,
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unhealthy_program_reloads_after_confirming_its_startup() {
    let (namespace, package) = setup();
    package
        .write("hooks/reconfigure", LOAD)
        .write("hooks/health-check", "#!/bin/sh\nexit 2\n");
    let kubesup = namespace.kubesup().package(package.path());
    let kubesup = kubesup
        .flag("--reconfigure-confirm", "output:started")
        .start();
    kubesup.wait_printed("started\n");
    move_backend(&namespace, "10.2.0.2");
    wait_early_reload(&kubesup);
}
