//! Tests the files and snippets in the documentation.
//!
//! Manifests must pass server-side validation and `kubesup check`, templates must render, and quoted messages must
//! match the real output.

use serde_json::{Value, json};

use super::rules::{BlockKind, files};
use crate::support::api_server::ApiServer;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Outcome, command};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;
use crate::support::repository;

fn kubesup(dir: &TestDir, arguments: &[&str]) -> Outcome {
    let path = dir.path().display().to_string();
    let package = dir.path().join("package").display().to_string();
    let arguments: Vec<String> = arguments
        .iter()
        .map(|word| word.replace("PACKAGE", &package).replace("FOLDER", &path))
        .collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let mut outcome = command(&arguments, &[]);
    outcome.log = outcome.log.replace(&package, "/package");
    outcome
}

/// Asserts that the API server accepts the manifest with strict field validation.
fn assert_accepted(namespace: &Namespace<'_>, file: &str, text: &str, location: &str) {
    let arguments = ["apply", "--dry-run=server", "--validate=strict", "-f", file];
    in_namespace(namespace, &arguments, text).expect(location);
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn manifests_pass_api_server_and_kubesup_check() {
    let namespace = Namespace::new(ApiServer::shared());
    let blocks = files(BlockKind::Manifest);
    // Validate all manifests in one call. kubectl names the file in each error.
    let all = TestDir::new();
    for block in &blocks {
        let name = block.location.replace(['/', ':', ' '], "-");
        all.write(&format!("{name}.yaml"), &block.text);
    }
    assert_accepted(
        &namespace,
        &all.path().display().to_string(),
        "",
        "all manifests",
    );
    for block in &blocks {
        let dir = TestDir::new();
        dir.write("shown.yaml", &block.text);
        // Add the objects that the surrounding text assumes.
        for file in ["config-map", "rbac", "rollout-state", "services"] {
            let path = format!("examples/demo/{file}.yaml");
            let text = std::fs::read_to_string(repository().join(path));
            dir.write(&format!("{file}.yaml"), &text.expect("a file"));
        }
        let checked = kubesup(&dir, &["check", "-f", "FOLDER"]);
        assert_eq!(checked.code, Some(0), "{}: {checked:?}", block.location);
    }
}

fn yaml(text: &str, location: &str) -> Value {
    serde_yaml::from_str(text).expect(location)
}

/// Returns a bound Service with one member.
fn bound(namespace: &str, name: &str, port_name: &str, port: u16) -> Vec<Value> {
    let ports = json!([{"name": port_name, "port": port}]);
    vec![
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": namespace}, "spec": {"ports": ports}}),
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": ports,
            "metadata": {"name": format!("{name}-1"), "namespace": namespace, "labels": {"kubernetes.io/service-name": name}},
            "endpoints": [{"addresses": ["10.0.0.1"], "conditions": {"ready": true}}],
        }),
    ]
}

/// Combines all snippets into one Pod and the objects that it references.
#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn annotation_export_and_template_snippets_work_together() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut annotations = json!({
        "kubesup.dev/service": "web", "kubesup.dev/hooks": "web-hooks",
        // The guide for binds names this annotation in its text.
        "kubesup.dev/bind": "backend:api",
    });
    for block in files(BlockKind::Annotations) {
        let part = yaml(&block.text, &block.location);
        let part = part.pointer("/metadata/annotations").unwrap_or(&part);
        for (key, value) in part.as_object().expect("annotations") {
            // Several snippets set these lists, so join their values.
            let list = annotations[key].as_str();
            let list = list.filter(|_| key == "kubesup.dev/link" || key == "kubesup.dev/bind");
            annotations[key] = match (list, value.as_str()) {
                (Some(list), Some(more)) => json!(format!("{list},{more}")),
                _ => value.clone(),
            };
        }
    }
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web-0", "annotations": annotations},
        "spec": {
            "containers": [{"name": "web", "image": "web", "volumeMounts": [{"name": "kubesup", "mountPath": "/kubesup"}]}],
            "volumes": [
                {"name": "kubesup", "emptyDir": {"medium": "Memory"}},
                {"name": "files", "configMap": {"name": "web-files"}},
            ],
        },
    });
    assert_accepted(&namespace, "-", &pod.to_string(), "the Pod");
    let template: String = files(BlockKind::Template)
        .into_iter()
        .map(|block| block.text)
        .collect();
    let config_map = |name: &str, data: Value| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
    let mut objects = vec![
        pod,
        config_map("web-config", json!({})),
        config_map("web-files", json!({"default.conf": ""})),
        config_map("web-hooks", json!({"run": "#!/bin/sh\nexec sleep 1000\n"})),
        config_map(
            "web-templates",
            json!({"servers.conf": template, "app.conf": "", "nginx.conf": ""}),
        ),
        config_map("kubesup.web.default.rollout", json!({})),
        config_map("ca-bundle", json!({"ca.crt": "…"})),
        config_map("app-env", json!({"LOG_LEVEL": "info"})),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "app-secret"}, "stringData": {"password": "…"}}),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "web-tls"}, "stringData": {"tls.key": "…"}}),
    ];
    objects.extend(bound("default", "web", "http", 80));
    objects.extend(bound("default", "admin", "http", 81));
    objects.extend(bound("default", "api", "http", 82));
    let mut postgres = bound("default", "postgres", "sql", 5432);
    for block in files(BlockKind::Exports) {
        postgres[0]["metadata"] = yaml(&block.text, &block.location)["metadata"].clone();
        assert_accepted(&namespace, "-", &postgres[0].to_string(), &block.location);
    }
    objects.extend(postgres);
    let dir = TestDir::new();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    dir.write("all.json", &list.to_string());

    let checked = kubesup(&dir, &["check", "-f", "FOLDER"]);
    assert_eq!(checked.code, Some(0), "{checked:?}");
    let rendered = kubesup(
        &dir,
        &[
            "render",
            "--name",
            "web",
            "-f",
            "FOLDER",
            "-r",
            "FOLDER/results",
        ],
    );
    assert_eq!(rendered.code, Some(0), "{rendered:?}");
    let servers = std::fs::read_to_string(dir.path().join("results/config/servers.conf"));
    let servers = servers.expect("a file");
    // The first port comes from the Service's export annotation.
    for line in [
        "Database postgres.default.svc:6432;",
        "server 10.0.0.1:80 max_fails=1;",
        "server 10.0.0.1:81 max_fails=1;",
        "server 10.0.0.1:82;",
    ] {
        assert!(servers.contains(line), "{servers}");
    }
}

/// Returns the output of kubesup for a valid configuration and for a template that exceeds the render limits.
fn sample_output() -> String {
    let dir = TestDir::new();
    dir.write("package/default.toml", "[server]\nport = 8080\n")
        .write("package/hooks/run", "#!/bin/sh\n");
    let manifests = |port: &str, template: &str| {
        let item = |kind: &str, name: &str, more: (&str, Value)| {
            let mut object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": "shop"}});
            object[more.0] = more.1;
            object
        };
        let mut pod = item(
            "Pod",
            "demo-0",
            ("spec", json!({"containers": [{"name": "demo"}]})),
        );
        pod["metadata"]["annotations"] =
            json!({"kubesup.dev/config": "demo-config", "kubesup.dev/templates": "app"});
        let items = [
            pod,
            item(
                "ConfigMap",
                "demo-config",
                ("data", json!({"server.port": port})),
            ),
            item("ConfigMap", "app", ("data", json!({"app.conf": template}))),
        ];
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        dir.write("all.json", &list.to_string());
    };
    let run = |arguments: &[&str]| {
        let outcome = kubesup(
            &dir,
            &[arguments, &["--package", "PACKAGE", "-f", "FOLDER"]].concat(),
        );
        outcome.stdout + &outcome.log
    };
    manifests("9090", "");
    let valid = run(&["config", "--explain"]);
    // Run 10^7 iterations of line 12.
    let each = "{{#each @root.sys}}\n".repeat(7);
    let endless = format!("{}{each}x{}\n", "\n".repeat(4), "{{/each}}".repeat(7));
    manifests("9090", &endless);
    [valid, run(&["render", "-r", "FOLDER/results"])].concat()
}

#[test]
#[ignore = "needs bash: run make test"]
fn documented_messages_match_real_output() {
    let sample_output = sample_output();
    for block in files(BlockKind::Message) {
        for line in block.text.lines() {
            // The documentation truncates long lines with an ellipsis.
            let line = line.trim_end_matches('…');
            assert!(
                sample_output.contains(line),
                "{}: {line}\nis not in\n{sample_output}",
                block.location
            );
        }
    }
}

/// An edit that the program refuses delays endpoint changes for the whole timeout.
#[test]
fn each_confirmation_has_short_timeout() {
    // `init` adds the timeout to the confirmation of a recipe.
    let recipes: Vec<_> = files(BlockKind::Recipe)
        .into_iter()
        .map(|it| it.location)
        .collect();
    let blocks = super::blocks::blocks().into_iter();
    let blocks = blocks.filter(|block| !recipes.contains(&block.location));
    let mut texts: Vec<_> = blocks.map(|it| (it.location, it.text)).collect();
    let roots = ["examples", "manifests", "src/cli/commands/init/starter"];
    let mut paths = Vec::from(roots.map(|it| repository().join(it)));
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            let entries = path.read_dir().expect("a directory").flatten();
            paths.extend(entries.map(|it| it.path()));
        } else if path.extension().is_some_and(|it| it == "yaml") {
            let text = std::fs::read_to_string(&path).expect("a file");
            texts.push((path.display().to_string(), text));
        }
    }
    let confirmations = |text: &str| text.matches("reconfigure-confirm: ").count();
    let short_timeouts = |text: &str| {
        let values = text.split("reconfigure-timeout: ").skip(1);
        let seconds = values.filter_map(|it| it.split_once('s')?.0.parse::<u32>().ok());
        seconds.filter(|seconds| *seconds <= 10).count()
    };
    assert!(texts.iter().any(|(_, text)| confirmations(text) > 0));
    texts.retain(|(_, text)| short_timeouts(text) < confirmations(text));
    let locations: Vec<_> = texts.iter().map(|(location, _)| location).collect();
    assert!(
        locations.is_empty(),
        "add a reconfigure-timeout of at most 10s to {locations:?}"
    );
}
