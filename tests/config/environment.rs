//! Tests ConfigMaps and Secrets as environment variables for the program and its hooks, like `envFrom` with live
//! updates.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Pod, Secret};
use serde_json::{Value, json};

use crate::support::kubesup::{Builder, Kubesup, command};
use crate::support::namespace::{Namespace, POD, SERVICE};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// Returns a script that atomically writes its environment to `file` and then runs `then`.
fn record_env_script(file: &str, then: &str) -> String {
    let path = format!("{{{{pkg.svc_var_path}}}}/{file}");
    format!("#!/bin/sh\nenv > {path}.new\nmv {path}.new {path}\n{then}\n")
}

fn package() -> TestDir {
    let package = demo_package();
    package
        .write("hooks/run", &record_env_script("run", "exec sleep 1000"))
        .write("hooks/init", &record_env_script("init", ""))
        .write("hooks/health-check", &record_env_script("health-check", ""))
        .write("hooks/reconfigure", &record_env_script("reconfigure", ""));
    package
}

/// Returns the values of these variables, as the hook recorded them.
fn recorded_env(kubesup: &Kubesup, hook: &str, names: &[&str]) -> BTreeMap<String, String> {
    let text = kubesup.read(&format!("var/{hook}"));
    let all = text.lines().filter_map(|line| line.split_once('='));
    all.filter(|(name, _)| names.contains(name))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

fn to_map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    let pairs = pairs.iter();
    pairs
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

fn wait_for_env(kubesup: &Kubesup, hook: &str, pairs: &[(&str, &str)]) {
    let names: Vec<&str> = pairs.iter().map(|(name, _)| *name).collect();
    wait_until(
        &format!("the environment of {hook}"),
        || recorded_env(kubesup, hook, &names),
        |recorded_env| *recorded_env == to_map(pairs),
    );
}

/// Asserts that the secret is not in any HTTP response, in the log or in the environment of kubesup.
fn assert_not_exposed(kubesup: &Kubesup, secret: &str) {
    for path in [
        "/services",
        "/readyz?verbose",
        "/census",
        "/v1/status",
        "/v1/history",
        "/metrics",
    ] {
        assert!(!kubesup.get(path).1.contains(secret), "{path}");
    }
    let log = kubesup.log();
    assert!(!log.contains(secret), "{log}");
    let own = std::fs::read(format!("/proc/{}/environ", kubesup.pid())).expect("root");
    let own = String::from_utf8_lossy(&own);
    assert!(!own.contains(secret), "{own}");
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn value_change_restarts_program_without_exposing_secret() {
    let rule = |resource: &str, name: &str| json!({"apiGroups": [""], "resources": [resource], "resourceNames": [name], "verbs": ["list", "watch"]});
    let namespace =
        Namespace::granting(&[rule("configmaps", "app-env"), rule("secrets", "app-secret")]);
    let secret = |password: &str| {
        let object =
            json!({"metadata": {"name": "app-secret"}, "stringData": {"password": password}});
        namespace.put::<Secret>(object);
    };
    namespace.config_map("app-env", json!({"LEVEL": "info", "FIXED": "live"}));
    secret("hunter2");
    let annotation = "app-env, DB_=secret/app-secret, PGPASSWORD=secret/app-secret/password";
    namespace.put::<Pod>(json!({
        "metadata": {"name": POD, "labels": {"app.kubernetes.io/name": "demo"}, "annotations": {"kubesup.dev/env": annotation}},
        "spec": {"nodeName": "node", "hostname": POD, "subdomain": SERVICE,
            "containers": [{"name": "demo", "image": "demo", "env": [{"name": "FIXED", "value": "container"}]}]},
    }));
    namespace.address(POD, "10.1.0.1");
    let package = package();
    let kubesup = namespace
        .kubesup()
        .package(package.path())
        // Simulate variables from the container spec and from the image.
        .env("FIXED", "container")
        .env("LEVEL", "image")
        .start();
    kubesup.wait_ready();
    let before = kubesup.pid();
    let first = [
        ("LEVEL", "info"),
        ("FIXED", "container"),
        ("DB_password", "hunter2"),
        ("PGPASSWORD", "hunter2"),
    ];
    for hook in ["init", "run", "health-check"] {
        wait_for_env(&kubesup, hook, &first);
    }
    let log = kubesup.log();
    assert!(
        log.contains("the container's env overrides kubesup.dev/env for FIXED"),
        "{log}"
    );

    let pid = kubesup.main_pid();
    secret("hunter2-rotated");
    wait_for_env(
        &kubesup,
        "run",
        &[("PGPASSWORD", "hunter2-rotated"), ("LEVEL", "info")],
    );
    let now = wait_until(
        "the program has restarted",
        || kubesup.main_pid(),
        |now| *now != pid,
    );
    wait_for_env(
        &kubesup,
        "health-check",
        &[("DB_password", "hunter2-rotated")],
    );
    assert_eq!(kubesup.pid(), before);
    assert!(
        !kubesup.file("var/reconfigure").exists(),
        "the reconfigure hook must not run"
    );
    let history = kubesup.get("/v1/history").1;
    assert!(
        history.contains("app-secret") && history.contains("password"),
        "{history}"
    );
    assert_not_exposed(&kubesup, "hunter2");

    // The first edit leaves the effective environment unchanged, so only the change to `LEVEL` causes a restart.
    namespace.config_map("app-env", json!({"LEVEL": "info", "FIXED": "other"}));
    namespace.config_map("app-env", json!({"LEVEL": "debug", "FIXED": "other"}));
    wait_for_env(
        &kubesup,
        "run",
        &[("LEVEL", "debug"), ("FIXED", "container")],
    );
    wait_until(
        "the program has restarted",
        || kubesup.main_pid(),
        |pid| *pid != now,
    );
    let starts = kubesup.log().matches("main process started").count();
    assert_eq!(starts, 3, "{}", kubesup.log());
}

/// Writes manifests for a Pod with this annotation, a ConfigMap `app` and a Secret `app`.
fn manifests(dir: &TestDir, env: &str, data: &Value, secret: &Value) {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "demo-0", "labels": {"app.kubernetes.io/name": "demo"}, "annotations": {"kubesup.dev/env": env}},
        "spec": {"serviceAccountName": "demo", "containers": [{"name": "main", "image": "demo"}]},
    });
    let map =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "app"}, "data": data});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "app"}, "stringData": secret});
    let list = json!({"apiVersion": "v1", "kind": "List", "items": [pod, map, secret]});
    dir.write("all.json", &list.to_string());
}

fn local(dir: &TestDir, package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(dir.path())
        .package(package.path())
}

#[test]
#[ignore = "needs root: run make test-system"]
fn invalid_environment_is_rejected_without_restart() {
    let (package, dir) = (package(), TestDir::new());
    let empty = json!({});
    let env = "app, secret/app, LEVEL=app/LEVEL";
    manifests(&dir, env, &json!({"LEVEL": "info"}), &empty);
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    let long = "x".repeat(131_072);
    // Each variable is within the limit, but the total is not.
    let many: BTreeMap<String, String> = (0..70)
        .map(|number| (format!("V{number}"), "y".repeat(100_000)))
        .chain([("LEVEL".to_owned(), "much".to_owned())])
        .collect();
    for (data, secret, reason) in [
        (
            json!({"LEVEL": "long", "LONG": long}),
            &empty,
            "ConfigMap default/app, key LONG: the variable has 131078 bytes, but the limit is",
        ),
        (
            json!({"LEVEL": "info"}),
            &json!({"NUL": "hunter2\0"}),
            "Secret default/app, key NUL: the value contains a NUL byte",
        ),
        (
            json!({}),
            &empty,
            "ConfigMap default/app, key LEVEL: the key does not exist",
        ),
        (
            json!(many),
            &empty,
            "KiB of variables and arguments exceed the system limit of",
        ),
    ] {
        manifests(&dir, env, &data, secret);
        let report = kubesup.wait_readyz(reason);
        assert!(report.contains("[-]config failed"), "{report}");
        assert_eq!(kubesup.main_pid(), pid);
        wait_for_env(&kubesup, "run", &[("LEVEL", "info")]);
    }
    assert_not_exposed(&kubesup, "hunter2");

    // The kernel accepts a large environment that is within the limits.
    let most: BTreeMap<String, String> = (0..10)
        .map(|number| (format!("V{number}"), "y".repeat(131_000)))
        .chain([("LEVEL".to_owned(), "most".to_owned())])
        .collect();
    manifests(&dir, env, &json!(most), &empty);
    wait_for_env(&kubesup, "run", &[("LEVEL", "most")]);
}

#[test]
fn check_and_rbac_include_environment_sources() {
    let dir = TestDir::new();
    let path = dir.path().display().to_string();
    let run_with = |env: &str, arguments: &[&str]| {
        manifests(&dir, env, &json!({"A": "1"}), &json!({"B": "1"}));
        command(&[arguments, &["-f", path.as_str()]].concat(), &[])
    };
    let role = run_with("app, secret/app", &["rbac"]).stdout;
    assert!(
        role.contains("secrets") && role.contains("resourceNames"),
        "{role}"
    );
    for (env, expected) in [
        ("gone", "ConfigMap default/gone does not exist"),
        (
            "X=secret/app/x",
            "Secret default/app, key x: the key does not exist",
        ),
        ("X=secret/app", "use X=secret/app/KEY for a single value"),
    ] {
        let checked = run_with(env, &["check"]);
        assert_eq!(checked.code, Some(1), "{checked:?}");
        assert!(checked.stdout.contains(expected), "{expected}: {checked:?}");
    }
}

#[test]
fn arguments_expand_variables_and_removed_keys_leave_environment() {
    let dir = crate::support::package::TestDir::new();
    let configure = |data: serde_json::Value| {
        let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "vars"}, "data": data});
        let annotations = json!({"kubesup.dev/env": "vars, PORT=vars/port"});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "demo", "annotations": annotations},
            "spec": {"containers": [{"name": "demo", "envFrom": [{"configMapRef": {"name": "vars"}}]}]}});
        dir.write("all.json", &format!("{config_map}\n{pod}"));
    };
    configure(json!({"port": "80", "DEBUG": "on"}));
    let script = "echo \"$0 ${DEBUG-unset} $IMAGE\"; exec sleep 600";
    let kubesup = crate::support::kubesup::Kubesup::builder()
        .manifests(dir.path())
        // The kubelet sets the first variable from `envFrom`.
        .env("DEBUG", "on")
        .env("IMAGE", "kept")
        .command(&["sh", "-c", script, ":$(PORT),$$(PORT),$(OTHER)"])
        .start();
    let first = ":80,$(PORT),$(OTHER) on kept\n";
    kubesup.wait_printed(first);
    configure(json!({"port": "81"}));
    kubesup.wait_printed(&format!("{first}:81,$(PORT),$(OTHER) unset kept\n"));
}
