//! Tests the paths of service files.

use super::*;

fn with(annotations: Value) -> Store {
    let mut store = store();
    store.apply(pods("u1", annotations));
    store.apply(slices(&["10.0.0.2"]));
    store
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
fn file_under_another_file_is_ignored_with_warning() {
    let mut store = with(json!({"kubesup.dev/files": "a=k/sub, b"}));
    store.apply(config("a", Some(json!({"j": "1"}))));
    store.apply(config("b", Some(json!({"k": "1"}))));
    assert_eq!(files(&mut store), ["k < ConfigMap shop/b, key k"]);
    let warnings = store.observed_state().warnings;
    let expected = "ConfigMap shop/a: ignoring k/sub/j, because k is a file from ConfigMap shop/b";
    assert!(warnings[0].message.contains(expected), "{warnings:?}");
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

#[test]
fn path_keys_give_same_paths_after_serialization() {
    let mut store = with(json!({"kubesup.dev/files": "a=*, a=flat"}));
    store.apply(config("a", Some(json!({"d..k": "1"}))));
    assert_eq!(
        files(&mut store),
        [
            "d/k < ConfigMap shop/a, key d..k",
            "flat/d..k < ConfigMap shop/a, key d..k"
        ]
    );
    let inputs = &store.observed_state().state.expect("a state").inputs;
    let text = serde_json::to_string(&**inputs).expect("JSON");
    // An entry without the new syntax keeps the format that earlier releases wrote.
    assert_eq!(text.matches("has_path_keys").count(), 1, "{text}");
    let read: crate::Inputs = serde_json::from_str(&text).expect("inputs");
    assert_eq!(read, **inputs);
}
