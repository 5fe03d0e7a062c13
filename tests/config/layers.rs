//! Tests the configuration layers: precedence, live updates and the redaction of Secrets.

use std::os::unix::fs::symlink;

use k8s_openapi::api::core::v1::Secret;
use serde_json::json;

use crate::support::api_server::ApiServer;
use crate::support::kubesup::{Builder, Kubesup, binary};
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::wait_until;

/// Writes manifests for a Pod of service `demo` and its configuration ConfigMap.
fn manifests(dir: &TestDir, data: &str) {
    dir.write(
        "demo.yaml",
        &format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: demo-config}}\ndata: {data}\n\
             ---\napiVersion: v1\nkind: Pod\nmetadata:\n  name: demo-0\n  labels: {{app.kubernetes.io/name: demo}}\n  annotations: {{kubesup.dev/config: demo-config}}\n\
             spec: {{containers: [{{name: main}}]}}\n"
        ),
    );
}

fn local(manifests: &TestDir, package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(manifests.path())
        .package(package.path())
}

fn wait_reconfigured(kubesup: &Kubesup, greeting: &str) {
    let line = format!("greeting={greeting}\n");
    wait_until(
        "the latest edit is applied",
        || kubesup.read("var/reconfigured"),
        |text| {
            text.rsplit("end\n")
                .nth(1)
                .is_some_and(|last| last.contains(&line))
        },
    );
}

#[test]
fn layers_merge_in_order_of_precedence() {
    let (package, dir, user) = (demo_package(), TestDir::new(), TestDir::new());
    package.write(
        "default.toml",
        "greeting = 'default'\na = 'default'\nb = 'default'\nc = 'default'\n[server]\nport = 1\n",
    );
    manifests(&dir, "{c: map}");
    user.write("user.toml", "b = 'user'\nc = 'user'\n");
    let kubesup = local(&dir, &package)
        .env("HAB_DEMO", "a = 'env'\nb = 'env'\nc = 'env'\n")
        .env("KUBESUP_CFG", r#"{"server": {"port": 2}}"#)
        .flag(
            "--user-toml",
            &user.path().join("user.toml").display().to_string(),
        )
        .start();
    kubesup.wait_ready();
    assert_eq!(
        kubesup.config(),
        json!({"greeting": "default", "a": "env", "b": "user", "c": "map", "server": {"port": 2}})
    );
}

#[test]
fn unparsable_environment_variable_blocks_startup() {
    let (package, dir) = (demo_package(), TestDir::new());
    manifests(&dir, "{}");
    let kubesup = local(&dir, &package).env("HAB_DEMO", "{port").start();
    kubesup.wait_readyz("environment variable HAB_DEMO: the value is neither TOML (line 1");
    assert!(!kubesup.file("config").exists(), "no files must be written");
}

#[test]
fn user_toml_is_watched_from_creation_to_deletion() {
    let (package, dir, user) = (demo_package(), TestDir::new(), TestDir::new());
    package.write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "{}");
    let path = user.path().join("user.toml");
    let kubesup = local(&dir, &package)
        .flag("--user-toml", &path.display().to_string())
        .start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    assert_eq!(kubesup.config()["greeting"], "hello");

    user.write("user.toml", "greeting = 'come'\n");
    wait_reconfigured(&kubesup, "come");
    user.write("user.toml", "greeting = 'changed'\n");
    wait_reconfigured(&kubesup, "changed");

    user.write("user.toml", "greeting = 'x'\nport = [\n");
    let report = kubesup.wait_readyz("[-]config failed (informational)");
    assert!(
        report.contains(&format!("{}, line 2", path.display())),
        "{report}"
    );
    assert_eq!(
        kubesup.config()["greeting"],
        "changed",
        "the current revision must not change"
    );

    std::fs::remove_file(&path).expect("removed");
    wait_reconfigured(&kubesup, "hello");
    kubesup.wait_readyz("[+]config ok");
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn mounted_user_toml_reloads_after_symlink_swap() {
    let (package, dir, mount) = (demo_package(), TestDir::new(), TestDir::new());
    package.write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "{}");
    // Swap the symlink as the kubelet does.
    let swap = |version: &str| {
        mount.write(
            &format!("{version}/user.toml"),
            &format!("greeting = '{version}'\n"),
        );
        symlink(version, mount.path().join("..data_tmp")).expect("a link");
        std::fs::rename(mount.path().join("..data_tmp"), mount.path().join("..data"))
            .expect("renamed");
    };
    swap("..1");
    symlink("..data/user.toml", mount.path().join("user.toml")).expect("a link");
    let kubesup = local(&dir, &package)
        .flag(
            "--user-toml",
            &mount.path().join("user.toml").display().to_string(),
        )
        .start();
    kubesup.wait_ready();
    assert_eq!(kubesup.config()["greeting"], "..1");
    for version in ["..2", "..3"] {
        swap(version);
        wait_reconfigured(&kubesup, version);
    }
}

#[test]
fn user_toml_defaults_to_habitat_path() {
    let (package, dir) = (demo_package(), TestDir::new());
    package.write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "{}");
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();
    let directory = kubesup.file("../../user/demo/config");
    std::fs::create_dir_all(&directory).expect("a directory");
    std::fs::write(directory.join("user.toml"), "greeting = 'found'\n").expect("a file");
    wait_reconfigured(&kubesup, "found");
}

#[test]
fn excessive_merge_depth_is_rejected_with_layer_name() {
    let (package, dir) = (demo_package(), TestDir::new());
    let table = vec!["t"; 32].join(".");
    package
        .write(
            "default.toml",
            &format!("greeting = 'hello'\n[server]\nport = 1\n[{table}]\na = 1\n"),
        )
        .write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "{}");
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();

    manifests(
        &dir,
        &format!("{{greeting: hey, app.toml: '{table} = {{ b = 2 }}'}}"),
    );

    let report = kubesup.wait_readyz("maximum merge depth of 30 exceeded");
    assert!(
        report.contains("ConfigMap default/demo-config, key app.toml"),
        "{report}"
    );
    assert_eq!(kubesup.config()["greeting"], "hello");
    manifests(&dir, "{greeting: mended}");
    wait_reconfigured(&kubesup, "mended");
}

#[test]
fn lower_layer_determines_value_types_in_documents() {
    let (package, dir) = (demo_package(), TestDir::new());
    package
        .write(
            "default.toml",
            "greeting = 'hello'\nversion = '1.0'\non = true\n[server]\nport = 1\n",
        )
        .write(
            "config/app.conf",
            "greeting={{cfg.greeting}}\nport={{cfg.server.port}}\nversion={{cfg.version}}\n",
        )
        .write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "{app.yaml: 'version: 1.30'}");
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();
    assert_eq!(
        kubesup.read("config/app.conf"),
        "greeting=hello\nport=1\nversion=1.30\n"
    );

    manifests(
        &dir,
        "{app.yaml: \"on: no\\nserver:\\n#  port: 2\\n\", b.json: '{\"version\": 1.3}'}",
    );
    let report = kubesup.wait_readyz("[-]config failed (informational)");
    for part in [
        "ConfigMap default/demo-config, key app.yaml, line 1, column 5: on is a boolean in a lower layer but a \
         string here",
        "ConfigMap default/demo-config, key app.yaml, line 2, column ",
        "server is a table in a lower layer but null here",
        "ConfigMap default/demo-config, key b.json, line 1, column ",
        "version is a string in a lower layer but a number here",
    ] {
        assert!(report.contains(part), "{part} is not in\n{report}");
    }
    assert_eq!(kubesup.config()["server"], json!({"port": 1}));
    manifests(&dir, "{greeting: mended}");
    wait_reconfigured(&kubesup, "mended");
}

#[test]
fn config_map_can_hold_values_and_templates() {
    let (package, dir) = (demo_package(), TestDir::new());
    let write = |annotations: &str| {
        dir.write(
            "demo.yaml",
            &format!(
                "kind: ConfigMap\nmetadata: {{name: all}}\ndata:\n  greeting: hey\n  nginx.conf: |\n    listen {{{{cfg.server.port}}}};\n    # {{{{cfg.greeting}}}}\n\
                 ---\nkind: Pod\nmetadata:\n  name: demo-0\n  labels: {{app.kubernetes.io/name: demo}}\n  annotations: {{{annotations}}}\nspec: {{containers: [{{name: main}}]}}\n"
            ),
        );
    };
    write("kubesup.dev/config: all");
    let kubesup = local(&dir, &package).start();
    kubesup.wait_readyz("ConfigMap default/all, key nginx.conf: expected a document (.toml, .yaml, .json) or a dotted key with a \
     single-line value, found a file; also list the ConfigMap in the kubesup.dev/templates annotation");
    write("kubesup.dev/config: all, kubesup.dev/templates: all");
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/nginx.conf"), "listen 8080;\n# hey\n");
    assert_eq!(kubesup.config()["greeting"], "hey");
}

#[test]
fn undefined_template_value_warns_once() {
    let (package, dir) = (demo_package(), TestDir::new());
    package
        .write("hooks/reconfigure", RECONFIGURE)
        .write("config/rules.yml", "a\nb: {{ $labels.instance }}\n");
    manifests(&dir, "{}");
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();
    for greeting in ["one", "two"] {
        manifests(&dir, &format!("{{greeting: {greeting}}}"));
        wait_reconfigured(&kubesup, greeting);
    }
    let log = kubesup.log();
    let warnings = log.matches("rules.yml, line 2: {{$labels.instance}} is not defined");
    assert_eq!(warnings.count(), 1, "{log}");
}

/// A secret value that must appear only in the rendered file.
const SECRET: &str = "hunter2";

#[test]
#[ignore = "needs an API server: run make test"]
fn secret_values_are_rendered_but_never_exposed() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map(
        "demo-config",
        json!({"greeting": "hi", "server.port": "9090"}),
    );
    let secret = |data: serde_json::Value| {
        namespace.put::<Secret>(json!({"metadata": {"name": "demo-secret"}, "stringData": data}));
    };
    secret(json!({"greeting": SECRET, "db.toml": format!("[db]\npassword = '{SECRET}'\n")}));
    namespace
        .pod(json!({"kubesup.dev/config": "demo-config", "kubesup.dev/secrets": "demo-secret"}));
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubesup = namespace.kubesup().package(package.path()).start();

    let report = kubesup.wait_readyz("403 forbidden");
    assert!(
        report.contains(&format!("{}/demo-secret", namespace.name))
            && report.contains(
                "resources: [secrets], resourceNames: [demo-secret], verbs: [list, watch]"
            ),
        "{report}"
    );
    grant_secret(&namespace);
    kubesup.wait_ready();

    assert_eq!(
        kubesup.read("config/app.conf"),
        format!("greeting={SECRET}\nport=9090\n")
    );
    let shown = json!({"greeting": "<redacted>", "server": {"port": 9090}, "db": {"password": "<redacted>"}});
    assert_eq!(kubesup.config(), shown);
    assert_eq!(kubesup.item()["cfg"], shown);

    secret(json!({"greeting": format!("{SECRET}+"), "db.toml": ""}));
    wait_reconfigured(&kubesup, &format!("{SECRET}+"));

    secret(
        json!({"greeting": "x", "server.port": SECRET, "db.toml": format!("[db]\npassword = {SECRET}\n")}),
    );
    let report = kubesup.wait_readyz("[-]config failed (informational)");
    for part in [
        "demo-secret, key db.toml, line 2, column 12: malformed TOML",
        "demo-secret, key server.port: the value is not a 64-bit integer",
    ] {
        assert!(report.contains(part), "{part} is not in\n{report}");
    }
    for path in [
        "/",
        "/readyz?verbose",
        "/services",
        "/services/demo/default",
        "/services/demo/default/config",
        "/census",
        "/metrics",
        "/v1/status",
        "/v1/history",
    ] {
        let body = kubesup.get(path).1;
        assert!(!body.contains(SECRET), "{path}: {body}");
    }
    assert!(!kubesup.log().contains(SECRET), "{}", kubesup.log());
    assert_eq!(
        kubesup.read("config/app.conf"),
        format!("greeting={SECRET}+\nport=9090\n")
    );
}

/// Grants the same permissions as the Kustomize component for Secrets.
fn grant_secret(namespace: &Namespace<'_>) {
    let secrets = json!({"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["demo-secret"], "verbs": ["list", "watch"]});
    namespace.role(json!([
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]},
        {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"]},
        {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["demo-config"], "verbs": ["list", "watch"]},
        secrets,
    ]));
}

#[test]
fn manifest_secret_supports_string_data_and_redacts_errors() {
    let (package, dir) = (demo_package(), TestDir::new());
    package.write("hooks/reconfigure", RECONFIGURE);
    let manifests = |secret: &str| {
        dir.write(
            "demo.yaml",
            &format!(
                "kind: Secret\nmetadata: {{name: demo-secret}}\n{secret}\n---\nkind: Pod\nmetadata:\n  name: demo-0\n  labels: {{app.kubernetes.io/name: demo}}\n\
                 \x20 annotations: {{kubesup.dev/secrets: demo-secret}}\nspec: {{containers: [{{name: main}}]}}\n"
            ),
        );
    };
    manifests(&format!(
        "data: {{server.port: OTA5MA==}}\nstringData: {{greeting: {SECRET}}}"
    ));
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();
    assert_eq!(
        kubesup.read("config/app.conf"),
        format!("greeting={SECRET}\nport=9090\n")
    );
    assert_eq!(
        kubesup.config(),
        json!({"greeting": "<redacted>", "server": {"port": "<redacted>"}})
    );

    manifests(&format!("data: {{greeting: {SECRET}!}}"));
    let report = kubesup.wait_readyz("Secret demo-secret: data.greeting: invalid base64");
    assert!(
        !report.contains(SECRET) && !kubesup.log().contains(SECRET),
        "{report}"
    );

    manifests("stringData: {greeting: mended}");
    wait_reconfigured(&kubesup, "mended");
}

/// Runs `kubesup config` and returns its exit status, stdout and stderr.
#[expect(
    clippy::disallowed_methods,
    reason = "kubesup is the test's child, not a child of kubesup"
)]
fn config(arguments: &[&str]) -> (Option<i32>, String, String) {
    let output = std::process::Command::new(binary())
        .arg("config")
        .args(arguments)
        .env("HAB_DEMO", "a = 'env'\n")
        .output()
        .expect("kubesup");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("UTF-8");
    (
        output.status.code(),
        text(output.stdout),
        text(output.stderr),
    )
}

/// Writes manifests with a ConfigMap and a Secret. Returns the arguments that select the manifests and the package.
fn shown(package: &TestDir, dir: &TestDir, map: &str) -> [String; 4] {
    dir.write(
        "demo.yaml",
        &format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: demo-config}}\ndata: {map}\n---\napiVersion: v1\nkind: Secret\nmetadata: {{name: demo-secret}}\nstringData: {{db.password: {SECRET}}}\n---\n\
             apiVersion: v1\nkind: Pod\nmetadata:\n  name: demo-0\n  labels: {{app.kubernetes.io/name: demo}}\n  annotations: {{kubesup.dev/config: demo-config, kubesup.dev/secrets: demo-secret}}\n\
             spec: {{containers: [{{name: main}}]}}\n"
        ),
    );
    let path = |dir: &TestDir| dir.path().display().to_string();
    [
        "--package".to_owned(),
        path(package),
        "-f".to_owned(),
        path(dir),
    ]
}

#[test]
fn config_command_prints_merged_values_and_sources() {
    let (package, dir) = (demo_package(), TestDir::new());
    let arguments = shown(&package, &dir, "{server.port: '9090'}");
    let mut arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();

    let (code, text, stderr) = config(&arguments);
    assert_eq!((code, stderr.as_str()), (Some(0), ""));
    assert_eq!(
        text,
        "greeting = \"hello\"\na = \"env\"\n\n[server]\nport = 9090\n\n[db]\npassword = \"<redacted>\"\n"
    );

    arguments.extend(["--format", "json"]);
    let (code, text, _) = config(&arguments);
    assert_eq!(code, Some(0));
    let read: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let shown = json!({"greeting": "hello", "a": "env", "server": {"port": 9090}, "db": {"password": "<redacted>"}});
    assert_eq!(read, shown);

    arguments.truncate(4);
    arguments.push("--explain");
    let (code, text, _) = config(&arguments);
    assert_eq!(code, Some(0));
    let default = package.path().join("default.toml").display().to_string();
    assert_eq!(
        text,
        format!(
            "greeting = \"hello\"  # {default}\nserver.port = 9090  # ConfigMap default/demo-config, key server.port\n\
             a = \"env\"  # environment variable HAB_DEMO\ndb.password = \"<redacted>\"  # Secret default/demo-secret, key db.password\n"
        )
    );
}

#[test]
fn config_command_lists_all_errors_and_fails() {
    let (package, dir) = (demo_package(), TestDir::new());
    let arguments = shown(&package, &dir, "{server.port: eighty, app.toml: 'a = ['}");
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let (code, text, stderr) = config(&arguments);
    assert_eq!((code, text.as_str()), (Some(1), ""));
    for part in [
        "key app.toml, line 1",
        "key server.port: \"eighty\" is not a 64-bit integer",
    ] {
        assert!(stderr.contains(part), "{part} is not in\n{stderr}");
    }
}

#[test]
fn local_member_exposes_exported_values() {
    let (package, dir) = (demo_package(), TestDir::new());
    package
        .write("EXPORTS", "port=server.port\nwho=greeting\n")
        .write(
            "config/app.conf",
            "greeting={{cfg.greeting}}\nme={{svc.me.cfg.who}} {{svc.me.cfg.port}}\n",
        );
    manifests(&dir, "{greeting: hey}");
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();
    assert_eq!(
        kubesup.read("config/app.conf"),
        "greeting=hey\nme=hey 8080\n"
    );
}
