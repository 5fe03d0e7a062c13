//! Tests for named ConfigMaps and Secrets that are missing, deleted or recreated.

use super::*;

#[test]
fn deleted_config_map_reports_problem_and_keeps_content() {
    let mut fold = complete();
    let before = fold.view().world.expect("a cluster state");
    fold.apply(config("a", None));
    let view = fold.view();
    assert_eq!(view.problems.len(), 1);
    assert!(Arc::ptr_eq(&before, &view.world.expect("a cluster state")));
    fold.apply(slices(&["10.0.0.2", "10.0.0.3"]));
    assert_eq!(
        fold.view().world.expect("a cluster state").members.len(),
        3,
        "peers are still updated"
    );
}

#[test]
fn unread_config_map_holds_inputs_but_not_pod_data() {
    let mut fold = complete();
    let before = fold.view().world.expect("a cluster state");
    fold.apply(pods("u1", json!({"kubesup.dev/config": "a,z"})));
    let view = fold.view();
    assert!(view.problems[0].contains("ConfigMap shop/z has not been read yet"));
    let world = view.world.expect("a cluster state");
    assert!(Arc::ptr_eq(&before.inputs, &world.inputs));
    assert_eq!(world.pod.annotations["kubesup.dev/config"], "a,z");
    fold.apply(config("z", Some(json!({"k": "2"}))));
    assert_eq!(fold.view().world.expect("a cluster state").inputs.config.len(), 2);
}

#[test]
fn recreated_config_map_replaces_content() {
    let mut fold = complete();
    let named = |data| {
        object(json!({"metadata": {"name": "a", "uid": "2"}, "immutable": true, "data": data}))
    };
    let tell = |delta| WatchKey::ConfigMap { name: "a".into() }.saw(Change::ConfigMaps(delta));
    fold.apply(tell(Delta::Delete(Box::new(named(json!({}))))));
    assert_eq!(fold.view().problems.len(), 1);
    fold.apply(tell(Delta::Apply(Box::new(named(json!({"other": "2"}))))));
    let view = fold.view();
    assert_eq!(view.problems, Vec::<String>::new());
    let world = view.world.expect("a cluster state");
    let keys: Vec<_> = world.inputs.config[0].data.keys().collect();
    assert_eq!(keys, ["other"], "the old keys are removed");
}

#[test]
fn failing_watch_does_not_block_other_watches() {
    let mut fold = complete();
    fold.apply(Observation::Trouble {
        watch: WatchKey::ConfigMap { name: "a".into() },
        problem: Some("403 forbidden".into()),
    });
    fold.apply(slices(&["10.0.0.2", "10.0.0.3"]));
    let view = fold.view();
    assert_eq!(view.troubles.len(), 1);
    assert_eq!(view.problems, Vec::<String>::new());
    let world = view.world.expect("a cluster state");
    assert_eq!((world.members.len(), world.inputs.config.len()), (3, 1));
}

pub(super) fn secret(name: &str, data: Option<Value>) -> Observation {
    let all = data.map(|data| object(json!({"metadata": {"name": name}, "stringData": data})));
    WatchKey::Secret { name: name.into() }
        .saw(Change::Secrets(Delta::Reset(all.into_iter().collect())))
}

#[test]
fn secrets_follow_config_maps_and_are_sensitive() {
    let mut fold = fold();
    fold.apply(pods(
        "u1",
        json!({"kubesup.dev/config": "a", "kubesup.dev/secrets": "a, s?"}),
    ));
    fold.apply(slices(&["10.0.0.2"]));
    fold.apply(config("a", Some(json!({"k": "1"}))));
    let named: Vec<_> = fold.wanted().iter().map(ToString::to_string).collect();
    assert_eq!(named[2..], ["ConfigMap a", "Secret a", "Secret s"]);
    assert_eq!(
        fold.view().problems,
        [
            "Secret shop/a has not been read yet",
            "Secret shop/s has not been read yet"
        ]
    );
    fold.apply(secret("a", None));
    fold.apply(secret("s", None));
    let problems = fold.view().problems;
    assert_eq!(problems.len(), 1, "{problems:#?}");
    assert!(problems[0].contains("kubesup.dev/secrets"), "{problems:#?}");
    fold.apply(secret("a", Some(json!({"k": "hunter2"}))));
    let world = fold.view().world.expect("a cluster state");
    let documents: Vec<_> = world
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
        !format!("{fold:?}").contains("104, 117, 110"),
        "no content is printed"
    );
    fold.apply(secret("a", None));
    let view = fold.view();
    assert_eq!(view.problems.len(), 1);
    assert!(Arc::ptr_eq(
        &world,
        &view.world.expect("the last state is retained")
    ));
}

#[test]
fn later_service_file_overrides_across_kinds() {
    let mut fold = fold();
    fold.apply(pods("u1", json!({"kubesup.dev/files": "f, secret/f"})));
    fold.apply(slices(&[]));
    fold.apply(config("f", Some(json!({"a": "1", "b": "1"}))));
    assert_eq!(
        fold.view().problems,
        ["Secret shop/f has not been read yet"]
    );
    fold.apply(secret("f", Some(json!({"b": "2"}))));
    let world = fold.view().world.expect("a cluster state");
    let files: Vec<_> = world
        .inputs
        .files
        .iter()
        .map(|(name, file)| (name.as_str(), file.object.as_str(), file.sensitivity))
        .collect();
    assert_eq!(
        files,
        [
            ("a", "ConfigMap shop/f, key a", Sensitivity::Public),
            ("b", "Secret shop/f, key b", Sensitivity::Secret)
        ]
    );
}

#[test]
fn hooks_and_templates_overlay_package() {
    let mut fold = fold();
    fold.apply(pods(
        "u1",
        json!({"kubesup.dev/hooks": "h", "kubesup.dev/templates": "t=sub/dir"}),
    ));
    fold.apply(slices(&[]));
    fold.apply(config("h", Some(json!({"run": "x"}))));
    fold.apply(config("t", Some(json!({"app.conf": "y"}))));
    let world = fold.view().world.expect("a cluster state");
    assert_eq!(
        world.inputs.overlay.keys().collect::<Vec<_>>(),
        ["config/sub/dir/app.conf", "hooks/run"]
    );
    assert_eq!(
        world.inputs.overlay["hooks/run"].object,
        "ConfigMap shop/h, key run"
    );
}

#[test]
fn change_set_annotation_does_not_affect_inputs() {
    let mut fold = complete();
    let before = fold.view();
    assert_eq!(before.edits, BTreeMap::new());
    let said = "r".repeat(1_000);
    let annotated = json!({"metadata": {"name": "a", "annotations": {"kubesup.dev/revision": said}}, "data": {"k": "1"}});
    fold.apply(
        WatchKey::ConfigMap { name: "a".into() }
            .saw(Change::ConfigMaps(Delta::Reset(vec![object(annotated)]))),
    );
    let view = fold.view();
    assert_eq!(view.edits["ConfigMap shop/a"], "r".repeat(100));
    let (before, now) = (before.world.expect("a cluster state"), view.world.expect("a cluster state"));
    assert!(Arc::ptr_eq(&before, &now));
    fold.apply(config("a", None));
    assert_eq!(fold.view().edits, BTreeMap::new());
}

/// The watch manager sees only the result of a batch. Data that is discarded during the batch must be read again.
#[test]
fn readded_watch_gets_new_generation() {
    let mut fold = complete();
    let key = WatchKey::ConfigMap { name: "a".into() };
    let before = fold.watches().clone();
    fold.apply(pods("u1", json!({})));
    assert_eq!(fold.watches().get(&key), None);
    fold.apply(pods("u1", json!({"kubesup.dev/config": "a"})));
    let after = fold.watches();
    assert!(after.get(&key) > before.get(&key), "{after:?}");
    assert_eq!(after.get(&WatchKey::Pod), before.get(&WatchKey::Pod));
    let problems = fold.view().problems;
    assert!(
        problems[0].contains("ConfigMap shop/a has not been read yet"),
        "{problems:#?}"
    );
}

#[test]
fn excludes_files_from_config_if_also_file_source() {
    let keys = |annotations: Value| {
        let mut fold = fold();
        fold.apply(pods("u1", annotations));
        fold.apply(slices(&["10.0.0.2"]));
        let data = json!({"server.port": "80", "app.toml": "a = 1\nb = 2", "nginx.conf": "a\nb\n", "app.properties": "a=b"});
        fold.apply(config("a", Some(data.clone())));
        fold.apply(secret("s", Some(data)));
        fold.apply(config("s", None));
        fold.apply(secret("a", None));
        let world = fold.view().world.expect("a cluster state");
        let keys = |document: &crate::Document| document.data.keys().cloned().collect();
        let all: Vec<Vec<String>> = world.inputs.config.iter().map(keys).collect();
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
