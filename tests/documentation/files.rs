//! Tests the files and snippets in the documentation.
//!
//! Manifests must pass server-side validation and `kubesup check`, templates must render, and quoted messages must
//! match the real output.

use serde_json::{Value, json};

use super::rules::{Shown, files};
use crate::support::api_server::ApiServer;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Outcome, command};
use crate::support::namespace::Namespace;
use crate::support::package::Folder;
use crate::support::repository;

fn kubesup(folder: &Folder, words: &[&str]) -> Outcome {
    let path = folder.path().display().to_string();
    let package = folder.path().join("package").display().to_string();
    let words: Vec<String> = words
        .iter()
        .map(|word| word.replace("PACKAGE", &package).replace("FOLDER", &path))
        .collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut outcome = command(&words, &[]);
    outcome.log = outcome.log.replace(&package, "/package");
    outcome
}

/// Asserts that the API server accepts the manifest with strict field validation.
fn taken(namespace: &Namespace<'_>, file: &str, text: &str, place: &str) {
    let arguments = ["apply", "--dry-run=server", "--validate=strict", "-f", file];
    in_namespace(namespace, &arguments, text).expect(place);
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn manifests_pass_api_server_and_kubesup_check() {
    let namespace = Namespace::new(ApiServer::shared());
    let blocks = files(Shown::Manifest);
    // Validate all manifests in one call. kubectl names the file in each error.
    let all = Folder::new();
    for block in &blocks {
        let name = block.place.replace(['/', ':', ' '], "-");
        all.write(&format!("{name}.yaml"), &block.text);
    }
    taken(
        &namespace,
        &all.path().display().to_string(),
        "",
        "all manifests",
    );
    for block in &blocks {
        let folder = Folder::new();
        folder.write("shown.yaml", &block.text);
        // Add the objects that the surrounding text assumes.
        for file in ["config-map", "rbac", "services"] {
            let path = format!("examples/demo/{file}.yaml");
            let text = std::fs::read_to_string(repository().join(path));
            folder.write(&format!("{file}.yaml"), &text.expect("a file"));
        }
        let checked = kubesup(&folder, &["check", "-f", "FOLDER"]);
        assert_eq!(checked.code, Some(0), "{}: {checked:?}", block.place);
    }
}

fn yaml(text: &str, place: &str) -> Value {
    serde_yaml::from_str(text).expect(place)
}

/// Returns a bound Service with one member.
fn bound(namespace: &str, name: &str, port: u16) -> Vec<Value> {
    let ports = json!([{"name": "main", "port": port}]);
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
    let mut annotations = json!({});
    for block in files(Shown::Annotations) {
        let part = yaml(&block.text, &block.place);
        let part = part.pointer("/metadata/annotations").unwrap_or(&part);
        for (key, value) in part.as_object().expect("annotations") {
            // Several pages set `kubesup.dev/link`, so join their values.
            let links = annotations[key].as_str();
            let links = links.filter(|_| key == "kubesup.dev/link");
            annotations[key] = match (links, value.as_str()) {
                (Some(links), Some(more)) => json!(format!("{links},{more}")),
                _ => value.clone(),
            };
        }
    }
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web-0", "annotations": annotations},
        "spec": {"containers": [{"name": "web", "image": "web"}]},
    });
    taken(&namespace, "-", &pod.to_string(), "the Pod");
    let template: String = files(Shown::Template)
        .into_iter()
        .map(|block| block.text)
        .collect();
    let config_map = |name: &str, data: Value| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
    let mut objects = vec![
        pod,
        config_map("web-config", json!({})),
        config_map("web-hooks", json!({"run": "#!/bin/sh\nexec sleep 1000\n"})),
        config_map(
            "web-templates",
            json!({"servers.conf": template, "app.conf": "", "nginx.conf": ""}),
        ),
        config_map("ca-bundle", json!({"ca.crt": "…"})),
        config_map("app-env", json!({"LOG_LEVEL": "info"})),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "app-secret"}, "stringData": {"password": "…"}}),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "web-tls"}, "stringData": {"tls.key": "…"}}),
    ];
    objects.extend(bound("default", "redis", 6379));
    objects.extend(bound("messaging", "rabbit", 5672));
    let mut postgres = bound("default", "postgres", 5432);
    for block in files(Shown::Exports) {
        postgres[0]["metadata"] = yaml(&block.text, &block.place)["metadata"].clone();
        taken(&namespace, "-", &postgres[0].to_string(), &block.place);
    }
    objects.extend(postgres);
    let folder = Folder::new();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    folder.write("all.json", &list.to_string());

    let checked = kubesup(&folder, &["check", "-f", "FOLDER"]);
    assert_eq!(checked.code, Some(0), "{checked:?}");
    let rendered = kubesup(
        &folder,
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
    let servers = std::fs::read_to_string(folder.path().join("results/config/servers.conf"));
    // The port comes from the Service's export annotation.
    assert!(
        servers
            .expect("a file")
            .contains("servers = 10.0.0.1:6432\n"),
        "{rendered:?}"
    );
}

/// Returns the output of kubesup for a valid configuration, an invalid configuration and a template that exceeds the
/// render limits.
fn said() -> String {
    let folder = Folder::new();
    let schema = json!({"properties": {"server": {"properties": {"port": {"maximum": 65535}}}}});
    folder
        .write("package/default.toml", "[server]\nport = 8080\n")
        .write("package/hooks/run", "#!/bin/sh\n")
        .write("package/config.schema.json", &schema.to_string());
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
        folder.write("all.json", &list.to_string());
    };
    let run = |words: &[&str]| {
        let outcome = kubesup(
            &folder,
            &[words, &["--package", "PACKAGE", "-f", "FOLDER"]].concat(),
        );
        outcome.stdout + &outcome.log
    };
    manifests("9090", "");
    let good = run(&["config", "--explain"]);
    manifests("70000", "");
    let wrong = run(&["config"]);
    // Run 10^7 iterations of line 12.
    let each = "{{#each @root.sys}}\n".repeat(7);
    let endless = format!("{}{each}x{}\n", "\n".repeat(4), "{{/each}}".repeat(7));
    manifests("9090", &endless);
    [good, wrong, run(&["render", "-r", "FOLDER/results"])].concat()
}

#[test]
#[ignore = "needs bash: run make test"]
fn documented_messages_match_real_output() {
    let said = said();
    for block in files(Shown::Message) {
        for line in block.text.lines() {
            // The documentation truncates long lines with an ellipsis.
            let line = line.trim_end_matches('…');
            assert!(
                said.contains(line),
                "{}: {line}\nis not in\n{said}",
                block.place
            );
        }
    }
}
