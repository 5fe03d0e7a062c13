//! Tests the Kubernetes data that templates can read, with `kubesup render -f`.

use std::process::Command;

use serde_json::{Value, json};

use super::{Outcome, mode, read, render_with};
use crate::support::kubesup::binary;
use crate::support::package::TestDir;
use crate::support::repository;

/// Renders a package with one template and a `run` hook. Returns the directory that contains `results`.
fn rendered(objects: &[Value], template: &str, environment: &[(&str, &str)]) -> (TestDir, Outcome) {
    let dir = TestDir::new();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    dir.write("all.json", &list.to_string())
        .write("hooks/run", "#!/bin/sh\n")
        .write("config/out", template);
    let outcome = render_with(dir.path(), &["-f", ".", "--package", "."], environment);
    (dir, outcome)
}

#[track_caller]
fn assert_renders(objects: &[Value], template: &str, expected: &str) {
    let (dir, outcome) = rendered(objects, template, &[]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert_eq!(read(&dir, "results/config/out"), expected);
}

fn object(kind: &str, metadata: Value, field: &str, value: Value) -> Value {
    json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, field: value})
}

fn pod(annotations: Value, container: Value) -> Value {
    let metadata = json!({"name": "web", "annotations": annotations});
    object("Pod", metadata, "spec", json!({"containers": [container]}))
}

#[test]
fn stateful_set_has_all_replicas_with_dns_names() {
    let metadata = json!({"labels": {"topology.kubernetes.io/zone": "east"}, "annotations": {"kubesup.dev/cluster-domain": "k8s.test"}});
    let objects = [
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {
            "replicas": 3, "serviceName": "peers", "selector": {},
            "template": {"metadata": metadata, "spec": {"containers": [{"name": "db"}]}},
        }}),
        object(
            "Service",
            json!({"name": "peers"}),
            "spec",
            json!({"clusterIP": "None"}),
        ),
    ];
    assert_renders(&objects, "{{len svc.members}}", "3");
    assert_renders(&objects, "{{kube.replicas}}", "3");
    assert_renders(
        &objects,
        "{{kube.pod.ordinal}} {{kube.pod.zone}} {{kube.pod.fqdn}}\n{{#each (sort kube.endpoints \"ordinal\")}}{{fqdn}}\n{{/each}}",
        "0 east db-0.peers.default.svc.k8s.test\n\
         db-0.peers.default.svc.k8s.test\ndb-1.peers.default.svc.k8s.test\ndb-2.peers.default.svc.k8s.test\n",
    );
}

/// Returns a StatefulSet whose three replicas start at this ordinal, and whose ConfigMap sets `x` to `"1"`.
fn starting_at(start: u32) -> [Value; 3] {
    let metadata = json!({"annotations": {"kubesup.dev/config": "app"}});
    let name = json!({"name": "app"});
    [
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": name, "spec": {
            "replicas": 3, "ordinals": {"start": start}, "serviceName": "app", "selector": {},
            "template": {"metadata": metadata, "spec": {"containers": [name]}},
        }}),
        object(
            "Service",
            name.clone(),
            "spec",
            json!({"clusterIP": "None"}),
        ),
        object("ConfigMap", name, "data", json!({"x": "1"})),
    ]
}

#[test]
fn member_list_starts_at_first_ordinal() {
    let list = "{{#each (range kube.replicas)}}app-{{add @root.kube.first_ordinal this}} {{/each}}";
    assert_renders(&starting_at(0), list, "app-0 app-1 app-2 ");
    assert_renders(&starting_at(1), list, "app-1 app-2 app-3 ");
    assert_renders(&starting_at(1), "{{kube.first_ordinal}}", "1");
}

#[test]
fn simulated_pods_start_at_first_ordinal() {
    assert_renders(
        &starting_at(5),
        "{{kube.pod.name}} {{sys.ip}}{{#each (sort kube.endpoints \"ordinal\")}} {{name}}={{addresses.[0]}}{{/each}}",
        "app-5 127.0.0.1 app-5=127.0.0.1 app-6=127.0.0.2 app-7=127.0.0.3",
    );
}

#[test]
fn ordinal_equals_digits_from_config_map() {
    assert_renders(
        &starting_at(1),
        "{{eq kube.pod.ordinal cfg.x}} {{ne kube.pod.ordinal cfg.x}} {{contains (range 2) cfg.x}} {{eq 1 cfg.x}}",
        "true false true false",
    );
}

/// Returns a Pod with a Secret in `files` and in `env`.
fn with_secret() -> [Value; 2] {
    let annotations = json!({"kubesup.dev/files": "secret/s", "kubesup.dev/env": "secret/s"});
    let container = json!({"name": "web", "env": [{"name": "OWN", "value": "literal"}]});
    let data = json!({"KEY": "hunter2", "OWN": "ignored"});
    [
        pod(annotations, container),
        object("Secret", json!({"name": "s"}), "stringData", data),
    ]
}

#[test]
fn environment_and_files_are_readable_as_secrets() {
    let environment = [("INHERITED", "from-process")];
    for (template, expected) in [
        (
            "{{kube.env.INHERITED}} {{kube.env.OWN}} {{kube.env.KEY}}",
            "from-process literal hunter2",
        ),
        ("{{kube.files.KEY}}", "hunter2"),
    ] {
        let (dir, outcome) = rendered(&with_secret(), template, &environment);
        assert_eq!(read(&dir, "results/config/out"), expected, "{outcome:?}");
        assert_eq!(mode(&dir, "results/hooks/run") & 0o007, 0, "{template}");
    }
    let (dir, _) = rendered(&with_secret(), "{{toJson this}}", &environment);
    let whole = read(&dir, "results/config/out");
    assert!(
        !whole.contains("hunter2") && !whole.contains("from-process"),
        "{whole}"
    );
    for value in ["kube.env.KEY", "kube.files.KEY", "(trim kube.files.KEY)"] {
        let (_, outcome) = rendered(
            &with_secret(),
            &format!("{{{{required {value} cfg.x}}}}"),
            &[],
        );
        assert!(outcome.log.contains("is hidden"), "{outcome:?}");
        assert!(!outcome.log.contains("hunter2"), "{outcome:?}");
    }
}

#[test]
fn pod_limit_applies_if_container_has_none() {
    let mut pod = pod(
        json!({}),
        json!({"name": "web", "resources": {"limits": {"cpu": "1"}}}),
    );
    pod["spec"]["resources"] = json!({"limits": {"cpu": "2", "memory": "1Ki"}});
    let template =
        "{{#with kube.container.resources.limits}}{{cpu_millis}} {{memory_bytes}}{{/with}}";
    assert_renders(&[pod], template, "1000 1024");
}

#[test]
fn service_name_omits_rollout_hash() {
    let mut pod = pod(json!({}), json!({"name": "web"}));
    pod["metadata"]["labels"] = json!({"rollouts-pod-template-hash": "6cf78c66c5"});
    pod["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "shop-6cf78c66c5", "uid": "u"}]);
    assert_renders(&[pod], "{{svc.service}}", "shop");
}

#[test]
fn directory_of_files_may_end_with_slash() {
    let objects = [
        pod(
            json!({"kubesup.dev/files": "a=sub/"}),
            json!({"name": "web"}),
        ),
        object(
            "ConfigMap",
            json!({"name": "a"}),
            "data",
            json!({"key": "text"}),
        ),
    ];
    let template = "{{#each kube.files}}{{@key}}={{this}};{{/each}}";
    assert_renders(&objects, template, "sub/key=text;");
}

#[test]
fn nginx_example_brackets_ipv6_addresses() {
    let template = repository().join("examples/nginx/config/nginx.conf");
    let template = std::fs::read_to_string(template).expect("the template");
    let objects = [
        pod(
            json!({"kubesup.dev/bind": "backend:web"}),
            json!({"name": "web"}),
        ),
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": {"name": "web", "labels": {"kubernetes.io/service-name": "web"}},
            "addressType": "IPv6", "endpoints": [{"addresses": ["fd00:10::5"]}], "ports": [{"name": "http", "port": 8080}],
        }),
    ];
    let (dir, _) = rendered(&objects, &template, &[]);
    let text = read(&dir, "results/config/out");
    assert!(text.contains("server [fd00:10::5]:8080 "), "{text}");
}

#[test]
fn closed_stdout_ends_commands_quietly() {
    for arguments in [
        "check -f examples/demo",
        "rbac -f examples/demo",
        "config -f examples/demo",
        "render examples/demo/hooks/run -d examples/demo/default.toml -n -p -q",
    ] {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = Command::new(binary());
        command.args(arguments.split(' ')).current_dir(repository());
        let output = command
            .env_clear()
            .stdout(writer)
            .output()
            .expect("kubesup");
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            (output.status.code(), &*log),
            (Some(141), ""),
            "{arguments}"
        );
    }
}
