//! Tests selecting ConfigMaps by label, as the Grafana and Prometheus sidecars do, with one watch and one file for each
//! key.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use crate::config::memory::MEMORY_LIMIT;
use crate::support::kubesup::{Kubesup, command};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::{repository, wait_until};

const LABEL: &str = "grafana_dashboard";
const DASHBOARDS: usize = 200;

fn dashboard(number: usize, title: &str) -> Value {
    let name = format!("dashboard-{number:03}");
    // A typical dashboard size.
    let text = json!({"title": title, "panels": "x".repeat(20_000)}).to_string();
    json!({
        "metadata": {"name": name, "labels": {LABEL: "1"}, "annotations": {"kubesup.dev/folder": format!("team-{}", number % 3)}},
        "data": {format!("{name}.json"): text},
    })
}

/// Returns the relative paths of all files under a directory, except kubesup's internal entries.
fn files_under(dir: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(dir).expect("a directory").flatten();
    let paths = entries.flat_map(|entry| {
        let name = entry.file_name().into_string().expect("a name");
        if name.starts_with("..") {
            Vec::new()
        } else if entry.path().is_dir() {
            let inside = files_under(&entry.path()).into_iter();
            inside.map(|path| format!("{name}/{path}")).collect()
        } else {
            vec![name]
        }
    });
    paths.collect()
}

fn wait_files(kubesup: &Kubesup, description: &str, predicate: impl Fn(&BTreeSet<String>) -> bool) {
    wait_until(
        description,
        || files_under(&kubesup.file("files")),
        predicate,
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn one_watch_tracks_200_labeled_config_maps() {
    let all = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    let namespace = Namespace::granting(&[all]);
    for number in 0..DASHBOARDS {
        namespace.put::<ConfigMap>(dashboard(number, "first"));
    }
    namespace.config_map("another", json!({"other.json": "{}"}));
    namespace.pod(json!({"kubesup.dev/files": format!("label:{LABEL}=1")}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let files = files_under(&kubesup.file("files"));
    assert_eq!(files.len(), DASHBOARDS, "{files:?}");
    assert!(files.contains("team-1/dashboard-007.json"), "{files:?}");
    let watches: Value = serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
    let watches = watches["watches"].as_array().expect("watches").iter();
    let selectors = watches.filter(|watch| watch["resource"] == "configmaps");
    let selectors: Vec<&Value> = selectors.map(|watch| &watch["selector"]).collect();
    assert_eq!(selectors, [&json!("grafana_dashboard=1")]);

    // Add a ConfigMap.
    namespace.put::<ConfigMap>(dashboard(DASHBOARDS, "first"));
    wait_files(&kubesup, "the new file exists", |files| {
        files.len() == DASHBOARDS + 1
    });
    // Change a ConfigMap. Other files must not be rewritten.
    let other = kubesup.file("files/team-2/dashboard-008.json");
    let written = fs::metadata(&other)
        .expect("a file")
        .modified()
        .expect("a time");
    namespace.put::<ConfigMap>(dashboard(7, "second"));
    wait_until(
        "the file has the new title",
        || kubesup.read("files/team-1/dashboard-007.json"),
        |text| text.contains("second"),
    );
    let now = fs::metadata(&other)
        .expect("a file")
        .modified()
        .expect("a time");
    assert_eq!(now, written);
    // Change the label so that it no longer matches.
    let mut relabeled = dashboard(7, "second");
    relabeled["metadata"]["labels"][LABEL] = json!("0");
    namespace.put::<ConfigMap>(relabeled);
    wait_files(&kubesup, "the file is removed", |files| {
        files.len() == DASHBOARDS && !files.contains("team-1/dashboard-007.json")
    });
    namespace.put::<ConfigMap>(dashboard(7, "third"));
    wait_files(&kubesup, "the file is restored", |files| {
        files.len() == DASHBOARDS + 1
    });
    // Delete a ConfigMap.
    namespace.delete::<ConfigMap>("dashboard-008");
    wait_files(&kubesup, "the file is removed", |files| {
        files.len() == DASHBOARDS && !files.contains("team-2/dashboard-008.json")
    });
}

#[test]
#[ignore = "needs an API server: run make test"]
fn missing_permission_is_reported_by_readyz() {
    let namespace = Namespace::granting(&[]);
    namespace.pod(json!({"kubesup.dev/files": "label:part=dashboard"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    let rule = "grant {apiGroups: [\"\"], resources: [configmaps], verbs: [list, watch]}";
    let report = kubesup.wait_readyz(rule);
    assert!(report.contains("label part=dashboard"), "{report}");
}

/// Runs the example from the how-to guide, with `sleep` instead of Grafana.
#[test]
fn grafana_example_writes_dashboards_to_provider_path() {
    let example = &format!("{}/examples/grafana", repository().display());
    let checked = command(&["check", "-f", example], &[]);
    assert_eq!(checked.code, Some(0), "{checked:?}");
    let kubesup = Kubesup::builder()
        .manifests(Path::new(example))
        .flag("--name", "demo")
        .command(&["sleep", "1000"])
        .start();
    kubesup.wait_ready();
    assert!(kubesup.read("files/shop/orders.json").contains("Orders"));
    let provider = kubesup.read("config/provisioning/dashboards/kubesup.yaml");
    assert!(
        provider.contains("/svc/demo/files\n") && !provider.contains("{{"),
        "{provider}"
    );
}

/// Writes manifests for these objects and for a Pod that selects ConfigMaps by label.
fn manifests(dir: &TestDir, objects: &[Value]) {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "demo-0", "labels": {"app.kubernetes.io/name": "demo"}, "annotations": {"kubesup.dev/files": "label:part=dashboard"}},
        "spec": {"serviceAccountName": "demo", "containers": [{"name": "main", "image": "demo"}]},
    });
    let items = [&[pod], objects].concat();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    dir.write("all.json", &list.to_string());
}

fn object(name: &str, dir: &str, key: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap", "data": {key: name},
        "metadata": {"name": name, "labels": {"part": "dashboard"}, "annotations": {"kubesup.dev/folder": dir}},
    })
}

#[test]
fn long_key_and_many_wildcards_do_not_block_start() {
    let (package, dir, key) = (demo_package(), TestDir::new(), "a".repeat(250));
    manifests(&dir, &[object("long", "", &key)]);
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .package(package.path())
        .flag("--file-modes", "*a*a*a*a*a*a*a*b=0600")
        .start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read(&format!("files/{key}")), "long");
}

#[test]
fn local_manifests_update_files_and_report_conflicts() {
    let (package, dir) = (demo_package(), TestDir::new());
    manifests(
        &dir,
        &[object("a", "", "a.json"), object("b", "x/y", "b.json")],
    );
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .package(package.path())
        .start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("files/x/y/b.json"), "b");

    // Two objects use the same path, one directory escapes `files`, and the previous directory becomes empty.
    let objects = [
        object("b", "", "a.json"),
        object("a", "", "a.json"),
        object("c", "../../hooks", "run"),
    ];
    manifests(&dir, &objects);
    wait_until(
        "the last ConfigMap by name takes precedence",
        || kubesup.read("files/a.json"),
        |text| text == "b",
    );
    wait_until(
        "the empty directory is removed",
        || kubesup.file("files/x").exists(),
        |exists| !exists,
    );
    assert_eq!(files_under(&kubesup.file("files")).len(), 1);
    let log = kubesup.log();
    for part in [
        "a.json is in both ConfigMap default/a and ConfigMap default/b; using b, which sorts last",
        "ConfigMap default/c: ignoring its files: invalid kubesup.dev/folder annotation",
    ] {
        assert!(log.contains(part), "{part} is not in\n{log}");
    }
    let path = dir.path().display().to_string();
    let checked = command(&["check", "-f", &path], &[]);
    assert!(
        checked.stdout.matches("[input-ignored]").count() == 2,
        "{checked:?}"
    );
    let role = command(&["rbac", "-f", &path], &[]).stdout;
    assert!(
        role.contains("every ConfigMap in the namespace") && !role.contains("resourceNames"),
        "{role}"
    );
    manifests(&dir, &[]);
    wait_files(&kubesup, "all files are removed", BTreeSet::is_empty);
}

#[test]
fn many_directories_need_few_descriptors() {
    let (package, dir) = (demo_package(), TestDir::new());
    let names = (0..200).map(|number| format!("d{number}"));
    let objects: Vec<Value> = names.map(|name| object(&name, &name, "a")).collect();
    manifests(&dir, &objects);
    let kubesup = Kubesup::builder()
        .under(&["sh", "-c", r#"ulimit -n 100 && exec "$@""#, "sh"])
        .manifests(dir.path())
        .package(package.path())
        .start();
    kubesup.wait_ready();
    assert_eq!(files_under(&kubesup.file("files")).len(), 200);
}

#[test]
fn keys_and_directories_cannot_use_internal_names() {
    let (package, dir) = (demo_package(), TestDir::new());
    manifests(&dir, &[]);
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .package(package.path())
        .start();
    kubesup.wait_ready();
    // These keys sort first. If they were the temporary names of later files, they would replace those files.
    let mut hostile = object("hostile", "", "other");
    for number in 100..200 {
        hostile["data"][format!(".kubesup-{}-{number}.tmp", kubesup.pid())] = json!("hostile");
    }
    let mut objects = vec![hostile, object("trusted", "", "ca.crt")];
    objects.extend(
        ["..data", "..1", "..2"].map(|name| object(&format!("d{}", &name[2..]), name, "ca.crt")),
    );
    manifests(&dir, &objects);
    let has_other = |files: &BTreeSet<String>| files.contains("other");
    wait_files(&kubesup, "the files are written", has_other);
    assert_eq!(kubesup.read("files/ca.crt"), "trusted");
    assert_eq!(files_under(&kubesup.file("files")).len(), 102);
}

#[test]
fn linked_folder_survives_deletion_of_last_config_map() {
    let (package, dir, etc) = (demo_package(), TestDir::new(), TestDir::new());
    let path = etc.path().join("team");
    let start = || {
        let kubesup = Kubesup::builder()
            .manifests(dir.path())
            .package(package.path())
            .flag("--link", &format!("files/team={}", path.display()))
            .flag("--link-replace", "true")
            .start();
        kubesup.wait_ready();
        kubesup
    };
    let count = || fs::read_dir(&path).map(Iterator::count).ok();
    manifests(&dir, &[object("a", "team", "a.json")]);
    let kubesup = start();
    assert_eq!(fs::read(path.join("a.json")).expect("a file"), b"a");
    manifests(&dir, &[]);
    wait_until("the directory is empty", count, |count| *count == Some(0));
    drop(kubesup);

    let _kubesup = start();
    assert_eq!(count(), Some(0));
    // A key can take the place of the empty directory.
    manifests(&dir, &[object("a", "", "team")]);
    let read = || fs::read_to_string(&path).ok();
    wait_until("the target is a file", read, |text| {
        text.as_deref() == Some("a")
    });
}

#[test]
fn selected_config_map_replaces_no_trusted_file() {
    let (package, dir) = (demo_package(), TestDir::new());
    let annotations = json!({
        "kubesup.dev/files": "named, secret/tls, label:part",
    });
    let mut hostile = object("hostile", "", "other");
    for key in ["ca.pem", "tls.key"] {
        hostile["data"][key] = json!("hostile");
    }
    let objects = [
        json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "demo", "annotations": annotations},
            "spec": {"containers": [{"name": "main"}]},
        }),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "named"}, "data": {"ca.pem": "named"}}),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tls"}, "stringData": {"tls.key": "private"}}),
        hostile,
    ];
    dir.write("all.json", &objects.map(|it| it.to_string()).concat());
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.flag("--name", "demo").package(package.path());
    let kubesup = kubesup.start();
    kubesup.wait_ready();
    for (path, text) in [
        ("files/ca.pem", "named"),
        ("files/tls.key", "private"),
        ("files/other", "hostile"),
    ] {
        assert_eq!(kubesup.read(path), text, "{path}");
    }
    kubesup.wait_readyz("[+]config ok");
    for path in ["ca.pem", "tls.key"] {
        let is_reported = |log: &String| log.contains(&format!("ignoring {path},"));
        wait_until(path, || kubesup.log(), is_reported);
    }
}

#[test]
fn label_in_config_or_templates_is_reported_with_fix() {
    for annotation in ["kubesup.dev/config", "kubesup.dev/templates"] {
        let (package, dir) = (demo_package(), TestDir::new());
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "demo", "annotations": {annotation: "label:part"}},
            "spec": {"containers": [{"name": "main"}]},
        });
        dir.write("pod.json", &pod.to_string());
        let kubesup = Kubesup::builder().manifests(dir.path());
        let kubesup = kubesup.package(package.path()).start();
        let report = kubesup.wait_readyz(
            "only kubesup.dev/files supports label selectors; list each object by name",
        );
        assert!(report.contains(annotation), "{report}");
    }
}

#[test]
fn growing_config_map_displaces_no_loaded_config_map() {
    let (package, dir) = (demo_package(), TestDir::new());
    let sized = |name: &str, keys: usize| {
        let mut object = object(name, "", name);
        for number in 0..keys {
            object["data"][format!("{name}-{number}")] = json!("x".repeat(1_000_000));
        }
        object
    };
    let others = ('b'..='q').map(|name| sized(&name.to_string(), 1));
    let mut objects: Vec<Value> = [sized("a", 0)].into_iter().chain(others).collect();
    manifests(&dir, &objects);
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.package(package.path()).start();
    kubesup.wait_ready();
    objects[0] = sized("a", 1);
    manifests(&dir, &objects);
    let is_reported = |log: &String| log.contains("too much data");
    let log = wait_until("the limit is reported", || kubesup.log(), is_reported);
    assert!(log.contains("ConfigMap default/a: too much data"), "{log}");
    assert_eq!(files_under(&kubesup.file("files")).len(), 33);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn program_starts_with_config_maps_that_fit() {
    let all = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    let namespace = Namespace::granting(&[all]);
    for number in 0..17 {
        let name = format!("large-{number:02}");
        let mut large = object(&name, "", &name);
        large["data"][&name] = json!("x".repeat(1_000_000));
        namespace.put::<ConfigMap>(large);
    }
    namespace.pod(json!({"kubesup.dev/files": "label:part=dashboard"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(files_under(&kubesup.file("files")).len(), 16);
    let status = kubesup.get("/v1/status").1;
    assert!(status.contains("/large-16: too much data"), "{status}");

    namespace.put::<ConfigMap>(object("small", "", "small"));
    wait_files(
        &kubesup,
        "a newer ConfigMap that fits is written",
        |files| files.contains("small"),
    );
    namespace.delete::<ConfigMap>("large-00");
    wait_files(&kubesup, "the skipped ConfigMap fits", |files| {
        files.contains("large-16")
    });
}

/// The pages of the list have about 100 MB, because JSON needs six bytes for a control character.
#[test]
#[ignore = "lists 100 MB: run make soak"]
fn soak_very_large_selection_does_not_prevent_start() {
    let all = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    let namespace = Namespace::granting(&[all]);
    namespace.put::<ConfigMap>(object("z", "", "z"));
    for number in 0..50 {
        let name = format!("large-{number:02}");
        let mut large = object(&name, "", &name);
        large["data"][&name] = json!("\u{1}".repeat(200_000) + &"x".repeat(800_000));
        namespace.put::<ConfigMap>(large);
    }
    namespace.pod(json!({"kubesup.dev/files": "label:part=dashboard"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(files_under(&kubesup.file("files")).len(), 17);
    assert_eq!(kubesup.read("files/z"), "z");
    namespace.delete::<ConfigMap>("large-00");
    wait_files(&kubesup, "a discarded ConfigMap fits", |files| {
        files.contains("large-16")
    });
}

#[test]
fn deeply_nested_directories_are_skipped() {
    let (package, dir) = (demo_package(), TestDir::new());
    manifests(&dir, &[]);
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.package(package.path()).start();
    kubesup.wait_ready();
    let before = kubesup.memory_peak();
    let deep = |number| {
        object(
            &format!("d{number}"),
            &format!("{number}{}", "/a".repeat(499)),
            "k",
        )
    };
    let objects: Vec<Value> = (0..150).map(deep).chain([object("z", "", "z")]).collect();
    manifests(&dir, &objects);
    wait_until(
        "the valid ConfigMap is written",
        || kubesup.read("files/z"),
        |text| text == "z",
    );
    let added = kubesup.memory_peak() - before;
    assert!(added < MEMORY_LIMIT, "{added} bytes");
    assert!(!kubesup.file("files/0").exists());
}

#[test]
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
    for suffix in ["..x", ".toml"] {
        let keys = (0..80_000).map(|number| format!("  k{number}{suffix}: '='\n"));
        write(&keys.collect::<Vec<_>>().concat());
        kubesup.wait_readyz("[-]config failed");
        write("  greeting: valid\n");
        kubesup.wait_readyz("[+]config ok");
    }
    let added = kubesup.memory_peak() - before;
    assert!(added < MEMORY_LIMIT, "{added} bytes");
}
