//! Tests for ConfigMaps that are selected by label, and for the layout of their files.

use k8s_openapi::api::core::v1::ConfigMap;

use super::*;
use kubesup_common::settings::Label;

const LABEL: &str = "grafana_dashboard=1";

fn label() -> Label {
    Label::parse(LABEL).expect("a label")
}

/// Returns a ConfigMap with a directory annotation.
fn dashboard(name: &str, folder: &str, data: Value) -> ConfigMap {
    let annotations = json!({"kubesup.dev/folder": folder});
    let metadata = json!({"name": name, "resourceVersion": "7", "annotations": annotations});
    object(json!({"metadata": metadata, "data": data}))
}

fn tell(delta: Delta<ConfigMap>) -> Observation {
    let label = label();
    WatchKey::LabelledConfigMaps { label }.saw(Change::ConfigMaps(delta))
}

fn put(name: &str, folder: &str, data: Value) -> Observation {
    tell(Delta::Apply(Box::new(dashboard(name, folder, data))))
}

/// Returns the update for a ConfigMap that was deleted or lost the label.
fn gone(name: &str) -> Observation {
    tell(Delta::Delete(Box::new(dashboard(name, "", json!({})))))
}

/// Returns a store for a Pod with these annotations and no selected ConfigMaps.
fn with(annotations: Value) -> Fold {
    let mut fold = fold();
    fold.apply(pods("u1", annotations));
    fold.apply(slices(&["10.0.0.2"]));
    fold
}

fn of_files() -> Fold {
    with(json!({"kubesup.dev/files": format!("label:{LABEL}")}))
}

/// Returns `path < object` for each service file.
fn files(fold: &mut Fold) -> Vec<String> {
    let world = fold.view().world.expect("a cluster state");
    let files = world.inputs.files.iter();
    files
        .map(|(path, file)| format!("{path} < {}", file.object))
        .collect()
}

#[test]
fn label_uses_one_watch_and_allows_no_matches() {
    let mut fold = of_files();
    let watch = WatchKey::LabelledConfigMaps { label: label() };
    assert!(fold.wanted().contains(&watch), "{:?}", fold.wanted());
    assert_eq!(fold.wanted().len(), 3);
    fold.apply(Observation::Trouble {
        watch,
        problem: Some("403 forbidden".into()),
    });
    assert_eq!(
        fold.view().problems,
        [
            "ConfigMaps in shop with the label grafana_dashboard=1 have not been read yet: 403 forbidden"
        ]
    );
    fold.apply(tell(Delta::Reset(vec![])));
    assert_eq!(fold.view().problems, Vec::<String>::new());
    assert_eq!(files(&mut fold), Vec::<String>::new());
}

#[test]
fn tracks_added_modified_and_deleted_config_maps() {
    let mut fold = of_files();
    let steps = [
        (
            tell(Delta::Reset(vec![dashboard(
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
        (gone("b"), &["team/c.json < ConfigMap shop/a, key c.json"]),
        (gone("a"), &[]),
    ];
    for (number, (step, expected)) in steps.into_iter().enumerate() {
        fold.apply(step);
        assert_eq!(files(&mut fold), expected, "step {number}");
        let view = fold.view();
        assert_eq!((view.problems, view.warnings), (vec![], vec![]));
    }
}

#[test]
fn warns_about_invalid_files_and_keeps_others() {
    let wrong = "expected a relative path";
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
        (vec![("a", "x/", "k")], &[], wrong),
        (vec![("a", "./x", "k")], &[], wrong),
        (vec![("a", "x\ny", "k")], &[], wrong),
        (vec![("a", &*"x/".repeat(600), "k")], &[], wrong),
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
        let mut fold = of_files();
        fold.apply(tell(Delta::Reset(vec![])));
        for (name, folder, key) in &objects {
            fold.apply(put(name, folder, json!({*key: *name})));
        }
        let view = fold.view();
        assert_eq!(view.problems, Vec::<String>::new(), "{objects:?}");
        let world = view.world.expect("a cluster state");
        let found = world.inputs.files.iter();
        let found: Vec<String> = found
            .map(|(path, file)| format!("{path} < {}", String::from_utf8_lossy(&file.content)))
            .collect();
        assert_eq!(found, expected, "{objects:?}");
        let warnings = view.warnings;
        assert_eq!(warnings.len(), 1, "{warnings:#?}");
        assert!(
            warnings[0].starts_with("label grafana_dashboard=1: ") && warnings[0].contains(part),
            "{warnings:#?}"
        );
    }
}

#[test]
fn truncates_warnings_after_twenty() {
    let mut fold = of_files();
    let all = (0..200).map(|number| dashboard(&format!("d{number}"), "..", json!({"k": "1"})));
    fold.apply(tell(Delta::Reset(all.collect())));
    let warnings = fold.view().warnings;
    assert_eq!(warnings.len(), 21);
    assert!(warnings[20].starts_with("label: 180 more"), "{warnings:#?}");
}

#[test]
fn later_reference_overrides_without_warning() {
    let mut fold = with(json!({"kubesup.dev/files": format!("a, label:{LABEL}, z")}));
    fold.apply(config("a", Some(json!({"1": "a", "2": "a"}))));
    fold.apply(config("z", Some(json!({"3": "z"}))));
    let chosen = dashboard("m", "", json!({"2": "m", "3": "m"}));
    fold.apply(tell(Delta::Reset(vec![chosen])));
    assert_eq!(
        files(&mut fold),
        [
            "1 < ConfigMap shop/a, key 1",
            "2 < ConfigMap shop/m, key 2",
            "3 < ConfigMap shop/z, key 3"
        ]
    );
    assert_eq!(fold.view().warnings, Vec::<String>::new());
}

#[test]
fn templates_use_directory_and_config_merges_by_name() {
    let mut fold = with(json!({
        "kubesup.dev/templates": format!("label:{LABEL}=conf.d"), "kubesup.dev/config": format!("label:{LABEL}"),
    }));
    fold.apply(tell(Delta::Reset(vec![
        dashboard("b", "web", json!({"b.conf": "1", "port": "2"})),
        dashboard("a", "", json!({"port": "1"})),
    ])));
    let view = fold.view();
    let world = view.world.expect("a cluster state");
    let overlay: Vec<_> = world.inputs.overlay.keys().collect();
    assert_eq!(
        overlay,
        [
            "config/conf.d/port",
            "config/conf.d/web/b.conf",
            "config/conf.d/web/port"
        ]
    );
    let documents = world.inputs.config.iter();
    let documents: Vec<_> = documents
        .map(|document| {
            (
                &*document.object,
                document.data.keys().cloned().collect::<Vec<_>>(),
            )
        })
        .collect();
    let port = || vec!["port".to_owned()];
    assert_eq!(
        documents,
        [("ConfigMap shop/a", port()), ("ConfigMap shop/b", port())],
        "files are excluded from the configuration"
    );
    let versions: Vec<_> = view.versions.into_iter().collect();
    assert_eq!(versions[0], ("ConfigMap shop/a".to_owned(), "7".to_owned()));
}

/// The cost of a change must not depend on the unchanged objects.
#[test]
fn change_does_not_copy_other_config_maps() {
    let mut fold = of_files();
    let object =
        |number: usize| dashboard(&format!("d{number}"), "", json!({format!("{number}"): "x"}));
    fold.apply(tell(Delta::Reset((0..200).map(object).collect())));
    let before = fold.view().world.expect("a cluster state");
    fold.apply(put("d7", "", json!({"7": "y"})));
    let now = fold.view().world.expect("a cluster state");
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
    fold.apply(tell(Delta::Reset((0..200).map(object).collect())));
    assert!(Arc::ptr_eq(&now, &fold.view().world.expect("a cluster state")));
}

#[test]
fn over_limit_keeps_last_state_and_relists_later() {
    let mut fold = of_files();
    let large = "x".repeat(10 << 20);
    let watch = WatchKey::LabelledConfigMaps { label: label() };
    fold.apply(tell(Delta::Reset(vec![dashboard(
        "a",
        "",
        json!({"a": large}),
    )])));
    assert_eq!(files(&mut fold), ["a < ConfigMap shop/a, key a"]);
    let number = fold.watches().get(&watch).copied();
    fold.apply(put("b", "", json!({"b": large})));
    let problems = fold.view().problems;
    assert!(
        problems.len() == 1 && problems[0].contains("too much data"),
        "{problems:#?}"
    );
    assert_eq!(files(&mut fold), ["a < ConfigMap shop/a, key a"]);
    assert_eq!(fold.watches().get(&watch).copied(), number);
    fold.apply(gone("a"));
    assert!(
        fold.watches().get(&watch).copied() > number,
        "the watch restarts"
    );
    fold.apply(tell(Delta::Reset(vec![dashboard(
        "b",
        "",
        json!({"b": large}),
    )])));
    assert_eq!(files(&mut fold), ["b < ConfigMap shop/b, key b"]);
    assert_eq!(fold.view().problems, Vec::<String>::new());
}

#[test]
fn many_keys_or_deep_paths_exceed_limits() {
    let deep = ["a"; 512].join("/");
    for (keys, folder) in [(80_000, ""), (9_000, &*deep)] {
        let mut fold = of_files();
        let good = dashboard("good", "", json!({"a.json": "{}"}));
        fold.apply(tell(Delta::Reset(vec![good])));
        let before = files(&mut fold);
        let data: Value = (0..keys).map(|key| (format!("k{key}"), "")).collect();
        fold.apply(put("bad", folder, data));
        let problems = fold.view().problems.concat();
        assert!(problems.contains("too much data"), "{keys}: {problems}");
        assert_eq!(files(&mut fold), before);
    }
}
