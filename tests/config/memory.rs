//! Tests that no ConfigMap adds more than 64 MiB of memory, with an API server and in local mode.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use crate::support::kubesup::Kubesup;
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// The most memory that a ConfigMap may add, in bytes.
pub const MEMORY_LIMIT: u64 = 64 << 20;

/// The Pod's ConfigMaps.
const NAMES: [&str; 2] = ["values", "templates"];

fn annotations() -> Value {
    json!({"kubesup.dev/config": "values", "kubesup.dev/templates": "templates"})
}

fn config_map(name: &str, data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data})
}

fn joined(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect()
}

fn keys(count: usize, entry: impl Fn(usize) -> (String, String)) -> Value {
    (0..count).map(entry).collect()
}

/// Returns the name and data of each hostile ConfigMap, with the expected error.
fn hostile() -> Vec<(&'static str, Value, &'static str)> {
    let deep = |number: usize| format!("k{number}{}", ".a".repeat(25));
    let list = |item: &str| item.repeat(1_000_000 / item.len());
    let documents = [
        json!({"a.toml": format!("a=[{}]", list("{},"))}),
        json!({"a.toml": joined(16_000, |number| deep(number) + "=0\n")}),
        json!({"a.json": format!(r#"{{"a":[{}0]}}"#, list(r#"{"a":0},"#))}),
        json!({"a.yaml": format!("a: [{}]", list("?,"))}),
        json!({"a.yaml": format!("%TAG ! {}\n---\na: [{}]", "t".repeat(50_000), "!a ,".repeat(4_000))}),
        keys(8_000, |number| (deep(number), String::new())),
        keys(200, |file| {
            let text = joined(70, |number| deep(file * 70 + number) + "=0\n");
            (format!("{file}.toml"), text)
        }),
    ];
    let templates = [
        json!({"a": format!("{{{{len {}}}}}", list("a "))}),
        keys(1_000, |file| (file.to_string(), "{{len a}}".repeat(100))),
    ];
    let partials = (0..40).fold(String::new(), |inner, _| {
        format!("{{{{#> missing}}}}{inner}{{{{/missing}}}}")
    });
    let copies = format!("{{{{#with (range 20000)}}}}{partials}{{{{/with}}}}");
    let output = ["{{#each (range 60)}}", &list("x"), "{{/each}}"].concat();
    // The API server times out on far more keys. `files_by_label` tests 80,000 keys in local mode.
    let invalid = keys(11_001, |number| (format!("{number}..x"), String::new()));
    let mut cases = Vec::from(documents.map(|data| ("values", data, "too many values")));
    cases.extend(templates.map(|data| ("templates", data, "the templates are too large")));
    cases.extend([
        ("templates", json!({"a": copies}), "MiB of values"),
        ("templates", json!({"a": output}), "the rendered files"),
        ("values", invalid, "more than 11000 keys"),
    ]);
    cases
}

/// Returns the name and data of ConfigMaps that are close to the limits.
fn largest_valid() -> [(&'static str, Value); 2] {
    let document = joined(16_000, |number| format!("key_{number:06} = '{:048}'\n", 0));
    let nested = [
        "{{#if a}}".repeat(150),
        "{{a}}".repeat(1_000),
        "{{/if}}".repeat(150),
    ];
    [
        ("values", json!({"a.toml": document})),
        ("templates", json!({"a": nested.concat()})),
    ]
}

/// Applies all edits to one supervisor, so that memory that an edit does not release also counts.
fn assert_limited_memory(kubesup: &Kubesup, mut put: impl FnMut(&str, &Value)) {
    kubesup.wait_ready();
    let (before, pid) = (kubesup.memory_peak(), kubesup.main_pid());
    let assert_peak = |case: &str| {
        let added = kubesup.memory_peak() - before;
        assert!(added < MEMORY_LIMIT, "{case}: added {} MiB", added >> 20);
    };
    for (name, mut data) in largest_valid() {
        for greeting in ["first", "second", "third"] {
            data["greeting"] = json!(greeting);
            put(name, &data);
            let read = || kubesup.read("config/app.conf") + &kubesup.read("config/greeting");
            wait_until(name, read, |text| text.contains(greeting));
            assert_peak(name);
        }
        put(name, &json!({}));
        let read = || kubesup.read("config/app.conf") + &kubesup.read("config/greeting");
        wait_until("the edit is reverted", read, |text| !text.contains("third"));
    }
    for (name, data, error) in hostile() {
        put(name, &data);
        let report = || {
            assert_peak(error);
            kubesup.readyz()
        };
        wait_until(error, report, |report| report.contains(error));
        assert_peak(error);
        put(name, &json!({}));
        wait_until("the error is gone", report, |text| !text.contains(error));
    }
    assert_eq!(kubesup.main_pid(), pid);
}

fn package() -> TestDir {
    let package = demo_package();
    package.write("hooks/reconfigure", "#!/bin/sh\n");
    package
}

#[test]
#[ignore = "needs an API server: run make test"]
fn config_maps_from_api_server_use_limited_memory() {
    let all = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    let namespace = Namespace::granting(&[all]);
    let put = |name: &str, data: &Value| drop(namespace.put::<ConfigMap>(config_map(name, data)));
    for name in NAMES {
        put(name, &json!({}));
    }
    namespace.pod(annotations());
    let package = package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    assert_limited_memory(&kubesup, put);
}

#[test]
fn local_config_maps_use_limited_memory() {
    let (package, dir) = (package(), TestDir::new());
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "demo", "annotations": annotations()},
        "spec": {"containers": [{"name": "main"}]},
    });
    let mut objects: BTreeMap<String, Value> = [("pod".to_owned(), pod)].into();
    let mut put = |name: &str, data: &Value| {
        objects.insert(name.to_owned(), config_map(name, data));
        let documents = objects.values().map(Value::to_string);
        dir.write("all.json", &documents.collect::<String>());
    };
    for name in NAMES {
        put(name, &json!({}));
    }
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.flag("--name", "demo").package(package.path());
    assert_limited_memory(&kubesup.start(), put);
}
