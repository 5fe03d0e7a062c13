//! Tests that a Service without endpoints affects neither a start nor the other binds.

use super::*;

const CONFIG: &str = "config/app.conf";

fn start_strict(binds: &str, template: &str) -> (Namespace<'static>, TestDir, Kubesup) {
    let annotations = json!({"kubesup.dev/bind": binds, "kubesup.dev/strict": "true"});
    let namespace = namespace(ApiServer::shared(), annotations);
    let package = package();
    package.write(CONFIG, template);
    let kubesup = namespace.kubesup().package(package.path()).start();
    (namespace, package, kubesup)
}

#[test]
#[ignore = "needs an API server: run make test"]
fn start_needs_service_but_no_endpoint() {
    let (namespace, _package, kubesup) = start_strict("db:pg", TEMPLATE);
    kubesup.wait_readyz(
        "[-]binds failed: The specified service group 'pg.default' for binding 'db' is not (yet?)",
    );
    service(&namespace, json!({}));
    kubesup.wait_ready();
    assert_eq!(kubesup.read(CONFIG), "no db\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unreadable_service_blocks_start() {
    let (namespace, _package, kubesup) = start_strict("db:pg,admin:admin", TEMPLATE);
    service(&namespace, json!({}));
    kubesup.wait_readyz("[-]binds failed: The specified service group 'admin.default' for binding 'admin' is not known");
    assert!(!kubesup.file(CONFIG).exists());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn template_that_needs_member_starts_with_first_endpoint() {
    let (namespace, _package, kubesup) = start_strict("db:pg", "{{bind.db.first.sys.ip}}");
    service(&namespace, json!({}));
    kubesup.wait_readyz("bind.db.first.sys.ip");
    endpoints(&namespace, &[("10.2.0.1", json!({}))]);
    kubesup.wait_ready();
    assert_eq!(kubesup.read(CONFIG), "10.2.0.1");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn strict_loop_is_empty_after_last_endpoint() {
    let template = "[{{#eachAlive bind.db.members}}{{sys.ip}}{{/eachAlive}}]";
    let (namespace, _package, kubesup) = start_strict("db:pg", template);
    endpoints(&namespace, &[("10.2.0.1", json!({}))]);
    wait_file(&kubesup, CONFIG, "[10.2.0.1]");
    endpoints(&namespace, &[]);
    wait_file(&kubesup, CONFIG, "[]");
}
