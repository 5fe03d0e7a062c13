//! Tests binds (dependencies on other Services) with a real API server and with local manifests.

mod delivery;
mod empty;
mod members;
mod new_pods;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::wait_until;

/// A template that lists the members of the `db` bind.
const TEMPLATE: &str = "{{#if bind.db}}{{#each bind.db.members as |m|}}{{m.sys.ip}}:{{m.cfg.port}} {{m.cfg.user}} {{m.alive}}\n{{/each}}{{else}}no db\n{{/if}}";

fn package() -> TestDir {
    let package = demo_package();
    package
        .write("hooks/reconfigure", RECONFIGURE)
        .write("config/app.conf", TEMPLATE);
    package
}

/// Creates or updates the Service `pg` with these annotations.
fn service(namespace: &Namespace<'_>, annotations: Value) {
    namespace.put::<Service>(json!({
        "metadata": {"name": "pg", "annotations": annotations},
        "spec": {"clusterIP": "None", "ports": [{"name": "sql", "port": 5432}]},
    }));
}

/// Sets the endpoints of `pg` and their conditions.
fn endpoints(namespace: &Namespace<'_>, endpoints: &[(&str, Value)]) {
    let endpoints = endpoints.iter();
    let endpoints: Vec<Value> = endpoints
        .map(|(address, conditions)| json!({"addresses": [address], "conditions": conditions}))
        .collect();
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "pg-1", "labels": {"kubernetes.io/service-name": "pg"}},
        "addressType": "IPv4", "endpoints": endpoints, "ports": [{"name": "sql", "port": 5432, "protocol": "TCP"}],
    }));
}

/// Waits until a file in the service directory has this content.
fn wait_file(kubesup: &Kubesup, path: &str, expected: &str) {
    wait_until(
        &format!("{path} is {expected:?}"),
        || kubesup.read(path),
        |text| text == expected,
    );
}

fn wait_logged(kubesup: &Kubesup, text: &str) {
    wait_until(text, || kubesup.log(), |log| log.contains(text));
}

fn pods() -> Value {
    json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]})
}

fn slices() -> Value {
    json!({"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"]})
}

fn bound_service() -> Value {
    json!({"apiGroups": [""], "resources": ["services"], "resourceNames": ["pg"], "verbs": ["list", "watch"]})
}

/// Creates a namespace with the Pod, its endpoints and the permissions to bind `pg`.
fn namespace(server: &'static ApiServer, annotations: Value) -> Namespace<'static> {
    let namespace = Namespace::new(server);
    namespace.role(json!([pods(), slices(), bound_service()]));
    namespace.endpoints(&[]);
    namespace.pod(annotations);
    namespace
}

#[test]
#[ignore = "needs an API server: run make test"]
fn strict_bind_blocks_only_first_startup() {
    let namespace = namespace(ApiServer::shared(), json!({"kubesup.dev/bind": "db:pg"}));
    let package = package();
    package.write("BINDS", "db=port user\n");
    let kubesup = namespace.kubesup().package(package.path()).start();

    let report = kubesup.wait_readyz("is not (yet?) present in the census data");
    assert!(
        report.contains("[-]binds failed: The specified service group 'pg.default' for binding 'db' is not (yet?) present in the census data."),
        "{report}"
    );
    assert!(report.contains("[-]rendered failed"), "{report}");
    assert!(
        !kubesup.file("config/app.conf").exists(),
        "no files must be rendered"
    );
    let item = kubesup.item();
    assert_eq!(item["health_check"], "Unknown");
    assert_eq!(
        (&item["process"]["state"], &item["initialized"]),
        (&json!("down"), &json!(false))
    );
    assert_eq!(item["binds"], json!(["db:pg.default"]));
    assert_eq!(
        item["all_pkg_binds"],
        json!([{"service": "db", "exports": ["port", "user"]}])
    );

    service(&namespace, json!({}));
    kubesup.wait_readyz("'pg.default' for binding 'db' is present in the census, but currently has no active members.");
    endpoints(&namespace, &[("10.2.0.1", json!({"ready": true}))]);
    kubesup.wait_readyz("The group 'pg.default' cannot satisfy the `db` bind because it does not export the following required fields: {\"user\"}");
    assert!(kubesup.log().contains("Waiting for service binds..."));
    service(&namespace, json!({"kubesup.dev/export.user": "app"}));
    kubesup.wait_readyz("annotation kubesup.dev/export.user: invalid TOML value");
    endpoints(&namespace, &[("10.2.0.1", json!({"ready": false}))]);
    kubesup.wait_readyz("BINDS file requires a ready Pod");
    service(&namespace, json!({"kubesup.dev/export.user": "\"app\""}));
    let report = wait_until(
        "the export is valid",
        || kubesup.readyz(),
        |report| !report.contains("invalid TOML"),
    );
    assert!(report.contains("[-]binds failed: "), "{report}");
    assert!(!kubesup.file("config/app.conf").exists());
    endpoints(&namespace, &[("10.2.0.1", json!({"ready": true}))]);
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "10.2.0.1:5432 app true\n");
    assert!(
        kubesup
            .log()
            .contains("The group 'pg.default' satisfies the `db` bind")
    );
    let pid = kubesup.main_pid();

    namespace.delete::<EndpointSlice>("pg-1");
    wait_until(
        "the template is rendered without the bind",
        || kubesup.read("config/app.conf"),
        |text| text == "no db\n",
    );
    kubesup.wait_readyz("[-]binds failed (informational)");
    assert_eq!(kubesup.get("/readyz").0, 200, "the Pod must stay ready");
    assert_eq!(kubesup.main_pid(), pid, "the program must not restart");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn relaxed_bind_starts_immediately_and_reconfigures_later() {
    let namespace = namespace(
        ApiServer::shared(),
        json!({"kubesup.dev/bind": "db:pg", "kubesup.dev/binding-mode": "relaxed"}),
    );
    let package = package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "no db\n");
    assert_eq!(kubesup.item()["binding_mode"], "relaxed");
    let pid = kubesup.main_pid();

    service(
        &namespace,
        json!({"kubesup.dev/export.port": "6432", "kubesup.dev/export.user": "'app'"}),
    );
    endpoints(
        &namespace,
        &[
            ("10.2.0.1", json!({"ready": true})),
            ("10.2.0.2", json!({"ready": true, "terminating": true})),
        ],
    );
    wait_until(
        "the hook has run",
        || kubesup.read("var/reconfigured"),
        |text| text.ends_with("10.2.0.1:6432 app true\nend\n"),
    );
    let (_, census) = kubesup.get("/census");
    let census: Value = serde_json::from_str(&census).expect("JSON");
    let population = &census["census_groups"]["pg.default"]["population"];
    assert_eq!(population.as_object().expect("members").len(), 2);

    endpoints(
        &namespace,
        &[
            (
                "10.2.0.1",
                json!({"ready": false, "serving": false, "terminating": true}),
            ),
            ("10.2.0.2", json!({"ready": false})),
        ],
    );
    wait_until(
        "the hook has run again",
        || kubesup.read("var/reconfigured"),
        |text| text.ends_with("10.2.0.2:6432 app false\nend\n"),
    );
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn bind_addresses_update_while_edit_is_rejected() {
    let annotations = json!({"kubesup.dev/bind": "db:pg", "kubesup.dev/config": "settings"});
    let namespace = namespace(ApiServer::shared(), annotations);
    let config_maps =
        json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    namespace.role(json!([pods(), slices(), bound_service(), config_maps]));
    namespace.config_map("settings", json!({"config.toml": "size = 1"}));
    service(&namespace, json!({"kubesup.dev/export.user": "'app'"}));
    endpoints(&namespace, &[("10.2.0.1", json!({}))]);
    let package = package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    namespace.config_map("settings", json!({"config.toml": "size = ["}));
    kubesup.wait_readyz("key config.toml");

    endpoints(&namespace, &[("10.2.0.2", json!({}))]);
    wait_until(
        "the program reloads with the new address",
        || kubesup.read("var/reconfigured"),
        |text| text.ends_with("10.2.0.2:5432 app true\nend\n"),
    );
    for path in ["/readyz?verbose", "/v1/status"] {
        let (_, body) = kubesup.get(path);
        assert!(body.contains("key config.toml"), "{path}: {body}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn bind_resolves_service_in_other_namespace() {
    let server = ApiServer::shared();
    let other = Namespace::new(server);
    other.role(json!([slices(), bound_service()]));
    service(&other, json!({"kubesup.dev/export.user": "\"far\""}));
    endpoints(&other, &[("10.3.0.1", json!({}))]);
    let bind = format!("db:{}/pg", other.name);
    let namespace = namespace(server, json!({"kubesup.dev/bind": bind}));
    // The bind must ignore the Service with the same name in the Pod's namespace.
    service(&namespace, json!({}));
    endpoints(&namespace, &[("10.2.0.1", json!({}))]);
    let package = package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "10.3.0.1:5432 far true\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn forbidden_namespace_reports_rule_without_blocking_other_binds() {
    let server = ApiServer::shared();
    let other = Namespace::new(server);
    let annotations = json!({
        "kubesup.dev/bind": format!("db:pg, far:{}/pg", other.name),
        "kubesup.dev/binding-mode": "relaxed",
    });
    let namespace = namespace(server, annotations);
    service(&namespace, json!({"kubesup.dev/export.user": "1"}));
    endpoints(&namespace, &[("10.2.0.1", json!({}))]);
    let package = package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "10.2.0.1:5432 1 true\n");
    kubesup.wait_readyz("'far' is not known yet");
    for part in [
        format!(
            "cannot watch EndpointSlices: namespace {}, Service pg: 403 forbidden; in namespace {} grant \
             {{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}} (kubesup rbac \
             prints the complete Role)",
            other.name, other.name
        ),
        format!(
            "cannot watch Service: {0}/pg: 403 forbidden; in namespace {0} grant {{apiGroups: [\"\"], resources: [services], resourceNames: [\"pg\"], verbs: [list, watch]}}",
            other.name
        ),
    ] {
        kubesup.wait_readyz(&part);
    }
    endpoints(&namespace, &[("10.2.0.9", json!({}))]);
    wait_until(
        "the other bind is updated",
        || kubesup.read("config/app.conf"),
        |text| text == "10.2.0.9:5432 1 true\n",
    );
    other.role(json!([slices(), bound_service()]));
    service(&other, json!({}));
    endpoints(&other, &[("10.3.0.1", json!({}))]);
    wait_until(
        "the bind is satisfied after the grant",
        || kubesup.get("/readyz?verbose").1,
        |report| report.contains("[+]binds ok"),
    );
}

/// Sets the holder of the Lease of `pg`.
fn lease(namespace: &Namespace<'_>, holder: &str) {
    namespace.put::<Lease>(json!({
        "metadata": {"name": "kubesup.pg.default"},
        "spec": {"holderIdentity": holder},
    }));
}

/// Creates two endpoints whose Pods have the UIDs `uid-a` and `uid-b`.
fn two_pods(namespace: &Namespace<'_>) {
    let pod = |name: &str, address: &str| {
        json!({"addresses": [address], "hostname": name, "conditions": {"ready": true},
            "targetRef": {"kind": "Pod", "name": name, "uid": format!("uid-{name}")}})
    };
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "pg-1", "labels": {"kubernetes.io/service-name": "pg"}},
        "addressType": "IPv4", "endpoints": [pod("a", "10.2.0.1"), pod("b", "10.2.0.2")],
        "ports": [{"name": "sql", "port": 5432, "protocol": "TCP"}],
    }));
}

const LEADER: &str = "{{#if bind.db.leader}}leader {{bind.db.leader.sys.hostname}}{{else}}no leader, first {{bind.db.first.sys.hostname}}{{/if}}\n";

#[test]
#[ignore = "needs an API server: run make test"]
fn bound_group_leader_tracks_lease_holder() {
    let namespace = namespace(ApiServer::shared(), json!({"kubesup.dev/bind": "db:pg"}));
    namespace.role(json!([pods(), slices(), bound_service(), {
        "apiGroups": ["coordination.k8s.io"], "resources": ["leases"],
        "resourceNames": ["kubesup.pg.default"], "verbs": ["list", "watch"],
    }]));
    service(&namespace, json!({}));
    two_pods(&namespace);
    lease(&namespace, "b/pg/uid-b/1");
    let package = package();
    package.write("config/app.conf", LEADER);
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "leader b\n");
    assert!(
        !kubesup.file("var/reconfigured").exists(),
        "the first render must include the leader"
    );
    let pid = kubesup.main_pid();

    lease(&namespace, "a/pg/uid-a/2");
    let reconfigured = |text: &str| {
        wait_until(
            "the hook has run",
            || kubesup.read("var/reconfigured"),
            |seen| seen.ends_with(&format!("{text}\nend\n")),
        );
    };
    reconfigured("leader a");
    let census = || serde_json::from_str::<Value>(&kubesup.get("/census").1).expect("JSON");
    let group = census()["census_groups"]["pg.default"].clone();
    assert_eq!(group["leader_id"], "uida");
    assert_eq!(group["election_status"], "ElectionFinished");
    assert_eq!(group["population"]["uida"]["leader"], true);
    assert_eq!(group["population"]["uidb"]["follower"], true);

    lease(&namespace, "");
    reconfigured("no leader, first a");
    assert_eq!(
        census()["census_groups"]["pg.default"]["election_status"],
        "ElectionInProgress"
    );
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn forbidden_lease_reports_rule_without_blocking_startup() {
    let annotations = json!({"kubesup.dev/bind": "db:pg", "kubesup.dev/templates": "conf"});
    let namespace = namespace(ApiServer::shared(), annotations);
    namespace.role(json!([pods(), slices(), bound_service(),
        {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["conf"], "verbs": ["list", "watch"]},
    ]));
    let template = |text: &str| {
        namespace
            .put::<ConfigMap>(json!({"metadata": {"name": "conf"}, "data": {"app.conf": text}}));
    };
    service(&namespace, json!({}));
    two_pods(&namespace);
    lease(&namespace, "b/pg/uid-b/1");
    template(LEADER);
    let package = package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "no leader, first a\n");
    let line = format!(
        "cannot watch Lease: {0}/kubesup.pg.default: 403 forbidden; in namespace {0} grant {{apiGroups: \
         [coordination.k8s.io], resources: [leases], resourceNames: [kubesup.pg.default], verbs: [list, watch]}} \
         (kubesup rbac prints the complete Role)",
        namespace.name
    );
    kubesup.wait_readyz(&line);

    // The error clears if no template reads the leader.
    template("{{bind.db.members.[0].sys.hostname}}\n");
    wait_until(
        "the Lease error is cleared",
        || kubesup.readyz(),
        |report| !report.contains("Lease"),
    );
    wait_until(
        "rendered",
        || kubesup.read("config/app.conf"),
        |text| text == "a\n",
    );
}

#[test]
fn missing_or_undeclared_bind_is_usage_error() {
    let package = package();
    package.write("BINDS", "db=port\n");
    let manifests = TestDir::new();
    let mut kubesup = Kubesup::builder()
        .manifests(manifests.path())
        .package(package.path())
        .flag("--bind", "que:pg")
        .start();
    assert_eq!(kubesup.wait_exit(), 64);
    for line in [
        "Missing required bind(s), db: map each with --bind NAME:[NAMESPACE/]SERVICE",
        "Invalid bind(s), que: package",
    ] {
        assert!(kubesup.log().contains(line), "{}", kubesup.log());
    }
}

#[test]
fn binds_resolve_from_local_manifests() {
    let package = package();
    package
        .write("BINDS", "db=port\n")
        .write("BINDS_OPTIONAL", "cache=\n");
    let manifests = TestDir::new();
    let slice = |address: &str| {
        format!(
            "apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata: {{name: pg-1, namespace: data, labels: {{kubernetes.io/service-name: pg}}}}\n\
             addressType: IPv4\nendpoints: [{{addresses: [{address}]}}]\nports: [{{name: sql, port: 5432}}]\n"
        )
    };
    manifests.write("pg.yaml", "apiVersion: v1\nkind: Service\nmetadata: {name: pg, namespace: data, annotations: {kubesup.dev/export.user: '\"me\"'}}\nspec: {clusterIP: None}\n");
    let kubesup = Kubesup::builder()
        .manifests(manifests.path())
        .package(package.path())
        .flag("--name", "demo")
        .flag("--bind", "db:data/pg")
        .start();
    kubesup.wait_readyz("but currently has no active members.");
    manifests.write("slice.yaml", &slice("10.4.0.1"));
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "10.4.0.1:5432 me true\n");
    manifests.write("slice.yaml", &slice("10.4.0.2"));
    wait_until(
        "the edit has reached the hook",
        || kubesup.read("var/reconfigured"),
        |text| text == "10.4.0.2:5432 me true\nend\n",
    );
}
