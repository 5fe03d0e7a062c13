//! Tests for ConfigMaps that are selected by label, and for the layout of their files.

use k8s_openapi::api::core::v1::ConfigMap;
use kubesup_settings::Label;

use super::*;

const LABEL: &str = "grafana_dashboard=1";

fn label() -> Label {
    Label::parse(LABEL).expect("a label")
}

/// Returns a ConfigMap with a directory annotation.
fn dashboard(name: &str, directory: &str, data: Value) -> ConfigMap {
    let annotations = json!({"kubesup.dev/folder": directory});
    let metadata = json!({"name": name, "resourceVersion": "7", "annotations": annotations});
    object(json!({"metadata": metadata, "data": data}))
}

fn update(delta: Delta<ConfigMap>) -> WatchUpdate {
    let label = label();
    WatchKey::SelectedConfigMaps { label }.update(Change::ConfigMaps(delta))
}

fn put(name: &str, directory: &str, data: Value) -> WatchUpdate {
    update(Delta::Apply(Box::new(dashboard(name, directory, data))))
}

/// Returns the update for a ConfigMap that was deleted or lost the label.
fn delete(name: &str) -> WatchUpdate {
    update(Delta::Delete(Box::new(dashboard(name, "", json!({})))))
}

/// Returns a store for a Pod with these annotations and no selected ConfigMaps.
fn with(annotations: Value) -> Store {
    let mut store = store();
    store.apply(pods("u1", annotations));
    store.apply(slices(&["10.0.0.2"]));
    store
}

fn files_store() -> Store {
    with(json!({"kubesup.dev/files": format!("label:{LABEL}")}))
}

/// Returns `path < object` for each service file.
fn files(store: &mut Store) -> Vec<String> {
    let state = store.observed_state().state.expect("a cluster state");
    let files = state.inputs.files.iter();
    files
        .map(|(path, file)| format!("{path} < {}", file.origin))
        .collect()
}

#[test]
fn label_uses_one_watch_and_allows_no_matches() {
    let mut store = files_store();
    let watch = WatchKey::SelectedConfigMaps { label: label() };
    assert!(
        store.required_watches().contains(&watch),
        "{:?}",
        store.required_watches()
    );
    assert_eq!(store.required_watches().len(), 3);
    store.apply(WatchUpdate::Error {
        watch,
        error: Some(crate::WatchError::other("403 forbidden")),
    });
    assert_eq!(
        store.observed_state().problem_lines(),
        [
            "ConfigMaps in shop with the label grafana_dashboard=1 have not been read yet: 403 forbidden"
        ]
    );
    store.apply(update(Delta::Reset(vec![])));
    assert_eq!(store.observed_state().problem_lines(), Vec::<String>::new());
    assert_eq!(files(&mut store), Vec::<String>::new());
}

#[test]
fn tracks_added_modified_and_deleted_config_maps() {
    let mut store = files_store();
    let steps = [
        (
            update(Delta::Reset(vec![dashboard(
                "b",
                "",
                json!({"b.json": "1"}),
            )])),
            &["b.json < ConfigMap shop/b, key b.json"][..],
        ),
        (
            put("a", "team/db", json!({"a.json": "1"})),
            &[
                "b.json < ConfigMap shop/b, key b.json",
                "team/db/a.json < ConfigMap shop/a, key a.json",
            ],
        ),
        (
            put("a", "team", json!({"c.json": "1"})),
            &[
                "b.json < ConfigMap shop/b, key b.json",
                "team/c.json < ConfigMap shop/a, key c.json",
            ],
        ),
        (delete("b"), &["team/c.json < ConfigMap shop/a, key c.json"]),
        (delete("a"), &[]),
    ];
    for (number, (step, expected)) in steps.into_iter().enumerate() {
        store.apply(step);
        assert_eq!(files(&mut store), expected, "step {number}");
        let observed = store.observed_state();
        assert_eq!(
            (observed.problem_lines(), observed.warning_lines()),
            (vec![], vec![])
        );
    }
}

#[test]
fn warns_about_invalid_files_and_keeps_others() {
    let invalid = "expected a relative path";
    for (objects, expected, part) in [
        // The directory is invalid or outside `files`.
        (
            vec![("a", "../x", "k"), ("b", "", "k")],
            &["k < b"][..],
            "\"../x\": expected a relative path",
        ),
        (
            vec![("a", "/etc", "k")],
            &[],
            "ConfigMap shop/a: ignoring its files: invalid kubesup.dev/folder annotation",
        ),
        (vec![("a", "x//", "k")], &[], invalid),
        (vec![("a", "./x", "k")], &[], invalid),
        (vec![("a", "x\ny", "k")], &[], invalid),
        (vec![("a", &*"x/".repeat(600), "k")], &[], invalid),
        // On a path conflict, the last object by name wins, regardless of arrival order.
        (
            vec![("c", "x", "k"), ("a", "x", "k"), ("b", "", "k")],
            &["k < b", "x/k < c"],
            "x/k is in both ConfigMap shop/a and ConfigMap shop/c; using c,",
        ),
        // A file cannot also be a directory.
        (
            vec![("a", "k", "j"), ("b", "", "k")],
            &["k < b"],
            "ConfigMap shop/a: ignoring k/j, because k is a file from ConfigMap shop/b",
        ),
    ] {
        let mut store = files_store();
        store.apply(update(Delta::Reset(vec![])));
        for (name, directory, key) in &objects {
            store.apply(put(name, directory, json!({*key: *name})));
        }
        let observed = store.observed_state();
        assert_eq!(
            observed.problem_lines(),
            Vec::<String>::new(),
            "{objects:?}"
        );
        let state = observed.state.clone().expect("a cluster state");
        let found = state.inputs.files.iter();
        let found: Vec<String> = found
            .map(|(path, file)| format!("{path} < {}", String::from_utf8_lossy(&file.content)))
            .collect();
        assert_eq!(found, expected, "{objects:?}");
        let warnings = observed.warning_lines();
        assert_eq!(warnings.len(), 1, "{warnings:#?}");
        assert!(
            warnings[0].starts_with("label grafana_dashboard=1: ") && warnings[0].contains(part),
            "{warnings:#?}"
        );
    }
}

#[test]
fn truncates_warnings_after_twenty() {
    let mut store = files_store();
    let all = (0..200).map(|number| dashboard(&format!("d{number}"), "..", json!({"k": "1"})));
    store.apply(update(Delta::Reset(all.collect())));
    let warnings = store.observed_state().warning_lines();
    assert_eq!(warnings.len(), 21);
    assert!(warnings[20].starts_with("label: 180 more"), "{warnings:#?}");
}

#[test]
fn selected_file_never_replaces_file_of_named_object() {
    let mut store = with(json!({"kubesup.dev/files": format!("a, label:{LABEL}, z")}));
    store.apply(config("a", Some(json!({"1": "a", "2": "a"}))));
    store.apply(config("z", Some(json!({"3": "z"}))));
    let selected = dashboard("m", "", json!({"2": "m", "3": "m"}));
    store.apply(update(Delta::Reset(vec![selected])));
    assert_eq!(
        files(&mut store),
        [
            "1 < ConfigMap shop/a, key 1",
            "2 < ConfigMap shop/a, key 2",
            "3 < ConfigMap shop/z, key 3"
        ]
    );
    let warnings = store.observed_state().warning_lines();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    let is_ignored = |line: &String| line.contains("ConfigMap shop/m: ignoring");
    assert!(warnings.iter().all(is_ignored), "{warnings:?}");
}

#[test]
fn selector_directory_contains_annotated_directory() {
    let mut store = with(json!({"kubesup.dev/files": format!("label:{LABEL}=conf.d")}));
    store.apply(update(Delta::Reset(vec![
        dashboard("b", "web", json!({"port": "2"})),
        dashboard("a", "", json!({"port": "1"})),
    ])));
    assert_eq!(
        files(&mut store),
        [
            "conf.d/port < ConfigMap shop/a, key port",
            "conf.d/web/port < ConfigMap shop/b, key port"
        ]
    );
    assert_eq!(store.observed_state().versions["ConfigMap shop/a"], "7");
}

/// The cost of a change must not depend on the unchanged objects.
#[test]
fn change_does_not_copy_other_config_maps() {
    let mut store = files_store();
    let object =
        |number: usize| dashboard(&format!("d{number}"), "", json!({format!("{number}"): "x"}));
    store.apply(update(Delta::Reset((0..200).map(object).collect())));
    let before = store.observed_state().state.expect("a cluster state");
    store.apply(put("d7", "", json!({"7": "y"})));
    let now = store.observed_state().state.expect("a cluster state");
    assert_ne!(before.inputs.revision, now.inputs.revision);
    let files = before.inputs.files.iter().zip(now.inputs.files.values());
    let copied = files.filter(|((_, before), now)| before.content.as_ptr() != now.content.as_ptr());
    let copied: Vec<_> = copied.map(|((path, _), _)| path.as_str()).collect();
    assert_eq!(copied, ["7"]);
    // A relist with equal data reuses the cluster state.
    let object = |number| match number {
        7 => dashboard("d7", "", json!({"7": "y"})),
        _ => object(number),
    };
    store.apply(update(Delta::Reset((0..200).map(object).collect())));
    assert!(Arc::ptr_eq(
        &now,
        &store.observed_state().state.expect("a cluster state")
    ));
}

#[test]
fn excess_is_skipped_with_warning_and_relisted_later() {
    let mut store = files_store();
    let large = "x".repeat(10 << 20);
    let watch = WatchKey::SelectedConfigMaps { label: label() };
    store.apply(update(Delta::Reset(vec![dashboard(
        "a",
        "",
        json!({"a": large}),
    )])));
    assert_eq!(files(&mut store), ["a < ConfigMap shop/a, key a"]);
    let number = store.watches().get(&watch).copied();
    store.apply(put("b", "", json!({"b": large})));
    let observed = store.observed_state();
    assert_eq!(observed.problem_lines(), Vec::<String>::new());
    let warnings = observed.warning_lines().concat();
    assert!(
        warnings.contains("ignoring ConfigMap shop/b: too much data"),
        "{warnings}"
    );
    assert_eq!(files(&mut store), ["a < ConfigMap shop/a, key a"]);
    assert_eq!(store.watches().get(&watch).copied(), number);
    store.apply(delete("a"));
    assert!(
        store.watches().get(&watch).copied() > number,
        "the watch restarts"
    );
    store.apply(update(Delta::Reset(vec![dashboard(
        "b",
        "",
        json!({"b": large}),
    )])));
    assert_eq!(files(&mut store), ["b < ConfigMap shop/b, key b"]);
    assert_eq!(store.observed_state().problem_lines(), Vec::<String>::new());
}

#[test]
fn object_with_many_keys_or_long_paths_is_skipped() {
    let deep = ["a"; 11].join("/");
    let long = vec!["a".repeat(250); 4].join("/");
    for (keys, directory, reason) in [
        (80_000, "", "too much data"),
        (9_000, &*long, "too much data"),
        (1, &*deep, "at most 10 levels"),
    ] {
        let mut store = files_store();
        let good = dashboard("good", "", json!({"a.json": "{}"}));
        store.apply(update(Delta::Reset(vec![good])));
        let before = files(&mut store);
        let data: Value = (0..keys).map(|key| (format!("k{key}"), "")).collect();
        store.apply(put("bad", directory, data));
        let observed = store.observed_state();
        assert_eq!(observed.problem_lines(), Vec::<String>::new());
        let warnings = observed.warning_lines().concat();
        assert!(warnings.contains(reason), "{keys}: {warnings}");
        assert_eq!(files(&mut store), before);
    }
}

#[test]
fn directories_beyond_limit_are_skipped() {
    let mut store = files_store();
    let object = |number| {
        let directory = format!("{number}/1/2/3/4/5/6/7/8/9");
        dashboard(&format!("d{number:03}"), &directory, json!({"k": ""}))
    };
    store.apply(update(Delta::Reset((0..501).map(object).collect())));
    store.apply(put("shared", "7/1", json!({"k": ""})));
    assert_eq!(files(&mut store).len(), 501);
    let warnings = store.observed_state().warning_lines().concat();
    assert!(warnings.contains("ConfigMap shop/d500: too"), "{warnings}");
}

#[test]
fn selected_file_does_not_block_directory_of_named_object() {
    let mut store = with(json!({"kubesup.dev/files": format!("a=conf.d, label:{LABEL}")}));
    store.apply(config("a", Some(json!({"k": "1"}))));
    let selected = dashboard("m", "", json!({"conf.d": "1"}));
    store.apply(update(Delta::Reset(vec![selected])));
    let observed = store.observed_state();
    let state = observed.state.clone().expect("a cluster state");
    assert!(state.inputs.files.keys().eq(["conf.d/k"]));
    assert!(
        observed
            .warning_lines()
            .concat()
            .contains("ignoring conf.d,")
    );
}

#[test]
fn named_object_with_too_many_keys_keeps_previous_content() {
    let mut store = with(json!({"kubesup.dev/files": "a"}));
    store.apply(config("a", Some(json!({"k": "1"}))));
    let before = files(&mut store);
    let data: Value = (0..11_001).map(|key| (format!("k{key}"), "")).collect();
    store.apply(config("a", Some(data)));
    let problems = store.observed_state().problem_lines().concat();
    assert!(problems.contains("more than 11000 keys"), "{problems}");
    assert_eq!(files(&mut store), before);
    store.apply(config("a", Some(json!({"k": "2"}))));
    assert_eq!(store.observed_state().problem_lines(), Vec::<String>::new());
}
