//! Tests for ConfigMaps and Secrets that are missing, deleted or recreated.

use super::*;

#[test]
fn deleted_config_map_reports_problem_and_keeps_content() {
    let mut store = complete();
    let before = store.observed_state().state.expect("a cluster state");
    store.apply(config("a", None));
    let observed = store.observed_state();
    assert_eq!(observed.problems.len(), 1);
    assert!(Arc::ptr_eq(
        &before,
        &observed.state.expect("a cluster state")
    ));
    store.apply(slices(&["10.0.0.2", "10.0.0.3"]));
    assert_eq!(
        store
            .observed_state()
            .state
            .expect("a cluster state")
            .members
            .len(),
        3,
        "peers are still updated"
    );
}

#[test]
fn unread_config_map_holds_inputs_but_not_pod_data() {
    let mut store = complete();
    let before = store.observed_state().state.expect("a cluster state");
    store.apply(pods("u1", json!({"kubesup.dev/config": "a,z"})));
    let observed = store.observed_state();
    assert!(observed.problem_lines()[0].contains("ConfigMap shop/z has not been read yet"));
    let state = observed.state.expect("a cluster state");
    assert!(Arc::ptr_eq(&before.inputs, &state.inputs));
    assert_eq!(state.pod.annotations["kubesup.dev/config"], "a,z");
    store.apply(config("z", Some(json!({"k": "2"}))));
    assert_eq!(
        store
            .observed_state()
            .state
            .expect("a cluster state")
            .inputs
            .config
            .len(),
        2
    );
}

#[test]
fn recreated_config_map_replaces_content() {
    let mut store = complete();
    let named = |data| {
        object(json!({"metadata": {"name": "a", "uid": "2"}, "immutable": true, "data": data}))
    };
    let update =
        |delta| WatchKey::ConfigMap { name: "a".into() }.update(TypedDelta::ConfigMaps(delta));
    store.apply(update(Delta::Delete(Box::new(named(json!({}))))));
    assert_eq!(store.observed_state().problems.len(), 1);
    store.apply(update(Delta::Apply(Box::new(named(json!({"other": "2"}))))));
    let observed = store.observed_state();
    assert_eq!(observed.problem_lines(), Vec::<String>::new());
    let state = observed.state.expect("a cluster state");
    let keys: Vec<_> = state.inputs.config[0].data.keys().collect();
    assert_eq!(keys, ["other"], "the old keys are removed");
}

#[test]
fn failing_watch_does_not_block_other_watches() {
    let mut store = complete();
    store.apply(WatchUpdate::Error {
        watch: WatchKey::ConfigMap { name: "a".into() },
        error: Some(crate::WatchError::other("403 forbidden")),
    });
    store.apply(slices(&["10.0.0.2", "10.0.0.3"]));
    let observed = store.observed_state();
    assert_eq!(observed.watch_errors.len(), 1);
    assert_eq!(observed.problem_lines(), Vec::<String>::new());
    let state = observed.state.expect("a cluster state");
    assert_eq!((state.members.len(), state.inputs.config.len()), (3, 1));
}

pub(super) fn secret(name: &str, data: Option<Value>) -> WatchUpdate {
    let all = data.map(|data| object(json!({"metadata": {"name": name}, "stringData": data})));
    WatchKey::Secret { name: name.into() }
        .update(TypedDelta::Secrets(Delta::Reset(all.into_iter().collect())))
}

#[test]
fn secrets_follow_config_maps_and_are_sensitive() {
    let mut store = store();
    store.apply(pods(
        "u1",
        json!({"kubesup.dev/config": "a", "kubesup.dev/secrets": "a, s?"}),
    ));
    store.apply(slices(&["10.0.0.2"]));
    store.apply(config("a", Some(json!({"k": "1"}))));
    let named: Vec<_> = store
        .required_watches()
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(named[2..], ["ConfigMap a", "Secret a", "Secret s"]);
    assert_eq!(
        store.observed_state().problem_lines(),
        [
            "Secret shop/a has not been read yet",
            "Secret shop/s has not been read yet"
        ]
    );
    store.apply(secret("a", None));
    store.apply(secret("s", None));
    let problems = store.observed_state().problem_lines();
    assert_eq!(problems.len(), 1, "{problems:#?}");
    assert!(problems[0].contains("kubesup.dev/secrets"), "{problems:#?}");
    store.apply(secret("a", Some(json!({"k": "hunter2"}))));
    let state = store.observed_state().state.expect("a cluster state");
    let documents: Vec<_> = state
        .inputs
        .config
        .iter()
        .map(|document| (document.object.as_str(), document.sensitivity))
        .collect();
    assert_eq!(
        documents,
        [
            ("ConfigMap shop/a", Sensitivity::Public),
            ("Secret shop/a", Sensitivity::Secret)
        ]
    );
    assert!(
        !format!("{store:?}").contains("104, 117, 110"),
        "no content is printed"
    );
    store.apply(secret("a", None));
    let observed = store.observed_state();
    assert_eq!(observed.problems.len(), 1);
    assert!(Arc::ptr_eq(
        &state,
        &observed.state.expect("the last state is retained")
    ));
}

#[test]
fn later_service_file_overrides_across_kinds() {
    let mut store = store();
    store.apply(pods("u1", json!({"kubesup.dev/files": "f, secret/f"})));
    store.apply(slices(&[]));
    store.apply(config("f", Some(json!({"a": "1", "b": "1"}))));
    assert_eq!(
        store.observed_state().problem_lines(),
        ["Secret shop/f has not been read yet"]
    );
    store.apply(secret("f", Some(json!({"b": "2"}))));
    let state = store.observed_state().state.expect("a cluster state");
    let files: Vec<_> = state
        .inputs
        .files
        .iter()
        .map(|(name, file)| (name.as_str(), file.origin.to_string(), file.sensitivity))
        .collect();
    assert_eq!(
        files,
        [
            ("a", "ConfigMap shop/f, key a".into(), Sensitivity::Public),
            ("b", "Secret shop/f, key b".into(), Sensitivity::Secret)
        ]
    );
}

#[test]
fn hooks_and_templates_overlay_package() {
    let mut store = store();
    store.apply(pods(
        "u1",
        json!({"kubesup.dev/hooks": "h", "kubesup.dev/templates": "t=sub/dir"}),
    ));
    store.apply(slices(&[]));
    store.apply(config("h", Some(json!({"run": "x"}))));
    store.apply(config("t", Some(json!({"app.conf": "y"}))));
    let state = store.observed_state().state.expect("a cluster state");
    assert_eq!(
        state.inputs.overlay.keys().collect::<Vec<_>>(),
        ["config/sub/dir/app.conf", "hooks/run"]
    );
    assert_eq!(
        state.inputs.overlay["hooks/run"].origin.to_string(),
        "ConfigMap shop/h, key run"
    );
}

/// The watch manager sees only the result of a batch. Data that is discarded during the batch must be read again.
#[test]
fn readded_watch_gets_new_generation() {
    let mut store = complete();
    let key = WatchKey::ConfigMap { name: "a".into() };
    let before = store.watches().clone();
    store.apply(pods("u1", json!({})));
    assert_eq!(store.watches().get(&key), None);
    store.apply(pods("u1", json!({"kubesup.dev/config": "a"})));
    let after = store.watches();
    assert!(after.get(&key) > before.get(&key), "{after:?}");
    assert_eq!(after.get(&WatchKey::Pod), before.get(&WatchKey::Pod));
    let problems = store.observed_state().problem_lines();
    assert!(
        problems[0].contains("ConfigMap shop/a has not been read yet"),
        "{problems:#?}"
    );
}

#[test]
fn excludes_files_from_config_if_also_file_source() {
    let keys = |annotations: Value| {
        let mut store = store();
        store.apply(pods("u1", annotations));
        store.apply(slices(&["10.0.0.2"]));
        let data = json!({"server.port": "80", "app.toml": "a = 1\nb = 2", "nginx.conf": "a\nb\n", "app.properties": "a=b"});
        store.apply(config("a", Some(data.clone())));
        store.apply(secret("s", Some(data)));
        store.apply(config("s", None));
        store.apply(secret("a", None));
        let state = store.observed_state().state.expect("a cluster state");
        let keys = |document: &crate::Document| document.data.keys().cloned().collect();
        let all: Vec<Vec<String>> = state.inputs.config.iter().map(keys).collect();
        all
    };
    let settings = ["app.toml", "server.port"];
    for annotations in [
        json!({"kubesup.dev/config": "a", "kubesup.dev/templates": "a=sub"}),
        json!({"kubesup.dev/config": "a", "kubesup.dev/files": "a"}),
        json!({"kubesup.dev/secrets": "s", "kubesup.dev/files": "secret/s"}),
    ] {
        assert_eq!(keys(annotations.clone()), [settings], "{annotations}");
    }
    let every = ["app.properties", "app.toml", "nginx.conf", "server.port"];
    for annotations in [
        json!({"kubesup.dev/config": "a"}),
        json!({"kubesup.dev/config": "a", "kubesup.dev/files": "secret/a?"}),
        json!({"kubesup.dev/secrets": "s", "kubesup.dev/files": "s?"}),
    ] {
        assert_eq!(keys(annotations.clone()), [every], "{annotations}");
    }
}
