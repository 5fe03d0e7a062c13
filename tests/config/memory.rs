//! Tests that no ConfigMap adds more than 64 MiB of memory, with an API server and in local mode.

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use crate::support::kubesup::Kubesup;
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::{SETUP_TIMEOUT, wait_for, wait_until};

/// The most memory that a ConfigMap may add, in bytes.
pub const MEMORY_LIMIT: u64 = 64 << 20;

/// The name of the ConfigMap with the service files.
const NAME: &str = "files";

fn annotations() -> Value {
    json!({"kubesup.dev/files": NAME})
}

fn config_map(data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME}, "data": data})
}

/// Returns the data of a ConfigMap with `count` keys of `bytes` bytes each.
fn files(count: usize, bytes: usize) -> Value {
    (0..count)
        .map(|number| (format!("file-{number}"), "x".repeat(bytes)))
        .collect()
}

/// Applies all edits to one supervisor, so that memory that an edit does not release also counts.
fn assert_limited_memory(kubesup: &Kubesup, mut put: impl FnMut(&Value)) {
    kubesup.wait_ready();
    let (before, pid) = (kubesup.memory_peak(), kubesup.main_pid());
    let assert_peak = |case: &str| {
        let added = kubesup.memory_peak().saturating_sub(before);
        assert!(added < MEMORY_LIMIT, "{case}: added {} MiB", added >> 20);
    };
    // These would take far more memory if kubesup parsed them as values or templates.
    let unparsed = json!({
        "a.toml": format!("a=[{}]", "{},".repeat(150_000)),
        "a.conf": "{{a}}".repeat(100_000),
    });
    let accepted = [
        ("one large file", files(1, 1_000_000)),
        ("many files", files(5_999, 150)),
        ("a document and a template", unparsed),
    ];
    for (case, mut data) in accepted {
        for edit in 1..=3 {
            let marker = format!("{case} {edit}");
            data["marker"] = json!(marker);
            put(&data);
            wait_for(case, SETUP_TIMEOUT, || {
                let text = kubesup.read("files/marker");
                (text == marker).then_some(()).ok_or(text)
            });
            assert_peak(case);
        }
    }
    // The API server times out on far more keys.
    put(&files(11_001, 0));
    wait_until(
        "the ConfigMap is skipped",
        || kubesup.get("/v1/status").1,
        |status| status.contains("more than 11000 keys"),
    );
    put(&json!({"marker": "last"}));
    wait_until(
        "the next edit is written",
        || kubesup.read("files/marker"),
        |text| text == "last",
    );
    assert_peak("too many files");
    assert_eq!(kubesup.main_pid(), pid);
}

fn package() -> TestDir {
    let package = demo_package();
    package.write("hooks/reconfigure", "#!/bin/sh\n");
    package
}

#[test]
#[ignore = "needs an API server: run make test-exhaustive"]
fn config_maps_from_api_server_use_limited_memory() {
    let all = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    let namespace = Namespace::granting(&[all]);
    let put = |data: &Value| drop(namespace.put::<ConfigMap>(config_map(data)));
    put(&json!({}));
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
    let put = |data: &Value| {
        dir.write("all.json", &format!("{pod}{}", config_map(data)));
    };
    put(&json!({}));
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.flag("--name", "demo").package(package.path());
    assert_limited_memory(&kubesup.start(), put);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn config_map_with_80000_keys_uses_limited_memory() {
    let dir = demo_package();
    let write = |data: &str| {
        let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: demo, annotations: {kubesup.dev/config: c}}\n\
            spec: {containers: [{name: demo}]}";
        let object = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata:";
        dir.write("all.yaml", &format!("{pod}\n---\n{object}\n{data}"));
    };
    write("  greeting: first\n");
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.flag("--name", "demo").start();
    kubesup.wait_ready();
    let before = kubesup.memory_peak();
    // A debug build needs about 9 seconds of CPU time to parse the large file. One edit can cause two notifications, so
    // the next edit can also wait that long.
    let wait_readyz = |text: &str| {
        wait_for(text, SETUP_TIMEOUT, || {
            let readyz = kubesup.readyz();
            readyz.contains(text).then_some(()).ok_or(readyz)
        });
    };
    for suffix in ["..x", ".toml"] {
        let keys = (0..80_000).map(|number| format!("  k{number}{suffix}: '='\n"));
        write(&keys.collect::<Vec<_>>().concat());
        wait_readyz("[-]config failed");
        write("  greeting: valid\n");
        wait_readyz("[+]config ok");
    }
    let added = kubesup.memory_peak().saturating_sub(before);
    assert!(added < MEMORY_LIMIT, "{added} bytes");
}
