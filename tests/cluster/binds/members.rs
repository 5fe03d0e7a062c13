//! Tests which members and ports the templates see.

use super::*;

const CONFIG: &str = "config/app.conf";
const ALIVE: &str =
    "{{#eachAlive bind.db.members as |m|}}{{joinHostPort m.sys.ip m.cfg.port}};{{/eachAlive}}";
const SQL: (&str, u16) = ("sql", 5432);
const METRICS: (&str, u16) = ("metrics", 9102);

fn ports(ports: &[(&str, u16)]) -> Value {
    ports
        .iter()
        .map(|(name, port)| json!({"name": name, "port": port}))
        .collect()
}

fn put_service(namespace: &Namespace<'_>, spec: Value) -> Service {
    namespace.put(json!({"metadata": {"name": "pg"}, "spec": spec}))
}

/// Creates or updates the slice `SERVICE-SUFFIX`.
fn put_slice(namespace: &Namespace<'_>, name: &str, listed: &[(&str, u16)], endpoints: &[Value]) {
    let (service, _) = name.split_once('-').expect("a suffix");
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": service}},
        "addressType": "IPv4", "endpoints": endpoints, "ports": ports(listed),
    }));
}

/// Returns the endpoint of a Pod that has the named conditions. The members are ordered by `number`.
fn pod(number: u8, conditions: &str) -> Value {
    let [ready, serving, terminating] =
        ["ready", "serving", "terminating"].map(|it| conditions.contains(it));
    json!({
        "addresses": [format!("10.2.0.{number}")],
        "conditions": {"ready": ready, "serving": serving, "terminating": terminating},
        "targetRef": {"kind": "Pod", "name": format!("pg-{number}"), "uid": number.to_string()},
    })
}

fn ready(number: u8) -> Value {
    pod(number, "ready serving")
}

/// Starts kubesup with this bind, which must export `port`.
fn start(bind: &str, template: &str) -> (Namespace<'static>, TestDir, Kubesup) {
    let namespace = namespace(ApiServer::shared(), json!({"kubesup.dev/bind": bind}));
    let package = package();
    package.write("BINDS", "db=port\n").write(CONFIG, template);
    let kubesup = namespace.kubesup().package(package.path()).start();
    (namespace, package, kubesup)
}

/// Asserts the render of a template after each change to the conditions of two Pods.
fn assert_renders(template: &str, steps: &[(&str, &str, &str)]) {
    let (namespace, _package, kubesup) = start("db:pg", template);
    for (one, two, expected) in steps {
        put_slice(&namespace, "pg-1", &[SQL], &[pod(1, one), pod(2, two)]);
        wait_file(&kubesup, CONFIG, expected);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn first_is_usable_if_any_member_is() {
    assert_renders(
        "{{bind.db.first.sys.hostname}}",
        &[
            ("", "ready serving", "pg-2"),
            ("", "", "pg-1"),
            ("serving terminating", "ready serving", "pg-2"),
            ("serving terminating", "", "pg-1"),
            ("ready", "ready serving terminating", "pg-2"),
        ],
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn terminating_member_is_alive_until_another_is_ready() {
    assert_renders(
        ALIVE,
        &[
            ("serving terminating", "ready serving", "10.2.0.2:5432;"),
            ("serving terminating", "", "10.2.0.1:5432;"),
            ("terminating", "serving terminating", "10.2.0.2:5432;"),
            ("terminating", "", ""),
        ],
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn published_unready_member_is_last_resort() {
    assert_renders(
        ALIVE,
        &[
            ("ready", "ready serving", "10.2.0.2:5432;"),
            ("ready", "ready", "10.2.0.1:5432;10.2.0.2:5432;"),
        ],
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn port_follows_order_of_service() {
    let (namespace, _package, kubesup) = start("db:pg", ALIVE);
    put_service(&namespace, json!({"ports": ports(&[("sql", 80), METRICS])}));
    put_slice(&namespace, "pg-1", &[METRICS, SQL], &[ready(1)]);
    wait_file(&kubesup, CONFIG, "10.2.0.1:5432;");
    wait_logged(
        &kubesup,
        "bind db: cfg.port is the Service's first port, currently sql",
    );
    put_slice(&namespace, "pg-exporter", &[METRICS], &[ready(3)]);
    put_slice(&namespace, "pg-job", &[], &[ready(2)]);
    put_slice(&namespace, "pg-1", &[SQL, ("port", 6432)], &[ready(1)]);
    wait_file(&kubesup, CONFIG, "10.2.0.1:6432;");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn only_needed_port_selects_members() {
    const NAMED: &str =
        "{{#eachAlive bind.db.members as |m|}}{{joinHostPort m.sys.ip m.cfg.sql}};{{/eachAlive}}";
    const OPTIONAL: &str = "{{#eachAlive bind.db.members}}{{sys.ip}}:{{cfg.sql}}\
        {{#if cfg.metrics}}+{{cfg.metrics}}{{/if}};{{/eachAlive}}";
    const PARTIAL: &str = "{{#*inline \"p\"}}{{sys.ip}}:{{cfg.sql}};{{/inline}}\
        {{#eachAlive bind.db.members}}{{> p}}{{/eachAlive}}";
    for (template, metrics) in [(NAMED, ""), (OPTIONAL, "+9102"), (PARTIAL, "")] {
        let namespace = namespace(ApiServer::shared(), json!({"kubesup.dev/bind": "db:pg"}));
        let package = package();
        package.write("BINDS", "db=sql\n").write(CONFIG, template);
        put_service(&namespace, json!({"ports": ports(&[METRICS, SQL])}));
        put_slice(&namespace, "pg-new", &[METRICS, SQL], &[ready(2)]);
        put_slice(&namespace, "pg-old", &[SQL], &[ready(3), ready(4)]);
        let kubesup = namespace.kubesup().package(package.path()).start();
        let two = format!("10.2.0.2:5432{metrics};10.2.0.3:5432;");
        wait_file(&kubesup, CONFIG, &format!("{two}10.2.0.4:5432;"));
        put_slice(&namespace, "pg-exporter", &[METRICS], &[ready(1)]);
        put_slice(&namespace, "pg-old", &[SQL], &[ready(3)]);
        wait_file(&kubesup, CONFIG, &two);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn two_servers_on_one_host_are_two_members() {
    let (namespace, _package, kubesup) = start("db:pg", ALIVE);
    for (name, port) in [
        ("pg-1", 5432),
        ("pg-2", 5433),
        ("pg-3", 5433),
        ("pg-4", 5434),
    ] {
        put_slice(
            &namespace,
            name,
            &[("sql", port)],
            &[json!({"addresses": ["10.2.0.1"]})],
        );
    }
    let text = wait_until(
        "the last port is rendered",
        || kubesup.read(CONFIG),
        |text| text.contains(":5434"),
    );
    let mut members: Vec<_> = text.split_terminator(';').collect();
    members.sort_unstable();
    assert_eq!(members, ["10.2.0.1:5432", "10.2.0.1:5433", "10.2.0.1:5434"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn ambiguous_port_is_reported_and_keeps_files() {
    for template in [
        ALIVE,
        "{{#with bind.db.first}}{{sys.ip}}:{{cfg.port}};{{/with}}",
    ] {
        let (namespace, _package, kubesup) = start("db:pg", template);
        put_slice(&namespace, "pg-1", &[SQL], &[ready(1)]);
        kubesup.wait_ready();
        put_slice(&namespace, "pg-1", &[METRICS, SQL], &[ready(2)]);
        let report = kubesup.wait_readyz(&format!(
            "Service {}/pg from its ports (metrics, sql)",
            namespace.name()
        ));
        assert!(report.contains("kubesup.dev/export.port"), "{report}");
        assert_eq!(kubesup.read(CONFIG), "10.2.0.1:5432;");
        assert_eq!(kubesup.get("/readyz").0, 200);
        service(&namespace, json!({}));
        wait_file(&kubesup, CONFIG, "10.2.0.2:5432;");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn ambiguous_port_is_harmless_unless_read() {
    let (namespace, _package, kubesup) = start("db:pg", "{{cfg.port}}{{bind.db.first.cfg.sql}}");
    put_slice(&namespace, "pg-1", &[METRICS, SQL], &[ready(1)]);
    wait_file(&kubesup, CONFIG, "5432");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn peer_port_comes_from_exports_of_package() {
    let namespace = namespace(ApiServer::shared(), json!({}));
    put_slice(&namespace, "demo-1", &[METRICS, SQL], &[ready(1)]);
    let package = package();
    package.write(
        CONFIG,
        "{{#each svc.members}}{{#if cfg.sql}}{{cfg.port}}{{/if}}{{/each}}",
    );
    let start = || namespace.kubesup().package(package.path()).start();
    let report = start().wait_readyz("/demo from its ports (metrics, sql)");
    assert!(report.contains("EXPORTS"), "{report}");
    package.write("EXPORTS", "port=server.port\n");
    wait_file(&start(), CONFIG, "8080");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn address_form_follows_service_but_rejects_headless() {
    let (namespace, _package, kubesup) =
        start("db:pg:address", &format!("{ALIVE}{{{{bind.db.leader}}}}"));
    let ports = ports(&[("sql", 80), METRICS]);
    put_slice(&namespace, "pg-1", &[SQL], &[ready(1)]);
    let spec = put_service(&namespace, json!({"ports": ports})).spec;
    let ip = spec.and_then(|spec| spec.cluster_ip).expect("a cluster IP");
    wait_file(&kubesup, CONFIG, &format!("{ip}:80;"));
    put_service(
        &namespace,
        json!({"type": "ExternalName", "externalName": "pg.test", "ports": ports}),
    );
    wait_file(&kubesup, CONFIG, "pg.test:80;");
    namespace.delete::<Service>("pg");
    kubesup.wait_readyz("bind db keeps its last address");
    put_service(
        &namespace,
        json!({"type": "ClusterIP", "clusterIP": "None", "ports": ports}),
    );
    let report = kubesup.wait_readyz("/pg as db: the Service is headless; remove :address");
    assert!(!report.contains("Lease"), "{report}");
    assert_eq!(kubesup.read(CONFIG), "pg.test:80;");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn external_name_without_port_is_reported() {
    let (namespace, package) = (
        namespace(
            ApiServer::shared(),
            json!({"kubesup.dev/bind": "db:pg:address"}),
        ),
        package(),
    );
    put_service(
        &namespace,
        json!({"type": "ExternalName", "externalName": "pg.test"}),
    );
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_readyz("/pg from its ports (none)");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn export_cannot_replace_port_with_command() {
    let (namespace, _package, kubesup) = start(
        "db:pg",
        "{{bind.db.first.cfg.port}} {{bind.db.first.cfg.user}}",
    );
    service(
        &namespace,
        json!({"kubesup.dev/export.port": "'5432; id'", "kubesup.dev/export.user": "'app'"}),
    );
    put_slice(&namespace, "pg-1", &[SQL], &[ready(1)]);
    wait_file(&kubesup, CONFIG, "5432 app");
    kubesup.wait_readyz("kubesup.dev/export.port: invalid port");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn quoted_export_is_one_word_in_hook() {
    let namespace = namespace(ApiServer::shared(), json!({"kubesup.dev/bind": "db:pg"}));
    let value = "a'; echo b & * '";
    service(
        &namespace,
        json!({"kubesup.dev/export.user": format!("\"{value}\"")}),
    );
    put_slice(&namespace, "pg-1", &[SQL], &[ready(1)]);
    let package = package();
    package.write("hooks/init", "#!/bin/sh\nprintf '[%s]' {{shellQuote bind.db.first.cfg.user}} >{{pkg.svc_var_path}}/words\n");
    let kubesup = namespace.kubesup().package(package.path()).start();
    wait_file(&kubesup, "var/words", &format!("[{value}]"));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn members_are_sorted_by_pod_name() {
    let template = "{{bind.db.first.member_id}} {{#each bind.db.members}}{{member_id}}{{/each}} \
        {{#each kube.binds.db}}{{ordinal}},{{/each}} {{svc.first.sys.hostname}} \
        {{#each svc.members}}{{sys.hostname}},{{/each}} {{#each kube.endpoints}}{{ordinal}},{{/each}}";
    let (namespace, _package, kubesup) = start("db:pg", template);
    let pods = [(10, "a"), (2, "b"), (1, "c")].map(|(number, uid)| {
        let mut pod = ready(number);
        pod["targetRef"]["uid"] = uid.into();
        pod
    });
    put_slice(&namespace, "pg-1", &[SQL], &pods);
    put_slice(&namespace, "demo-1", &[SQL], &pods);
    wait_file(
        &kubesup,
        CONFIG,
        "c cba 1,2,10, demo-0 demo-0,pg-1,pg-2,pg-10, 0,1,2,10,",
    );
}
