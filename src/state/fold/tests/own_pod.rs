//! Tests for this Pod's address, deletion, names and Service.

use super::*;

/// Returns an update for the default Pod with these metadata, spec and status overrides.
fn with(metadata: Value, spec: Value, status: Value) -> Observation {
    let mut pod = serde_json::to_value(pod("u1", json!({}))).expect("JSON");
    for (part, changes) in [("metadata", metadata), ("spec", spec), ("status", status)] {
        for (key, value) in changes.as_object().expect("an object") {
            pod[part][key] = value.clone();
        }
    }
    WatchKey::Pod.saw(Change::Pods(Delta::Reset(vec![object(pod)])))
}

fn none() -> Value {
    json!({})
}

#[test]
fn first_sync_waits_for_pod_ip() {
    let mut fold = fold();
    fold.apply(with(none(), none(), json!({"podIP": null})));
    fold.apply(slices(&["10.0.0.2"]));
    let view = fold.view();
    assert_eq!(view.problems, ["Pod shop/demo-0 has no IP yet"]);
    assert_eq!(view.world, None);
    fold.apply(with(none(), none(), none()));
    let world = fold.view().world.expect("a cluster state");
    assert_eq!(world.pod.ip, "10.0.0.1");
}

#[test]
fn deletion_grace_period_overrides_pod_spec() {
    let departing = |metadata: Value, spec: Value| {
        let mut fold = complete();
        fold.apply(with(metadata, spec, none()));
        fold.view().departing
    };
    let own = || json!({"terminationGracePeriodSeconds": 60});
    let time = "2026-01-01T00:00:00Z";
    assert_eq!(departing(none(), own()), None);
    assert_eq!(
        departing(json!({"deletionTimestamp": time}), own()),
        Some(Departing::Deleted { grace_seconds: 60 })
    );
    let short = json!({"deletionTimestamp": time, "deletionGracePeriodSeconds": 5});
    assert_eq!(
        departing(short, own()),
        Some(Departing::Deleted { grace_seconds: 5 })
    );
}

#[test]
fn annotations_override_name_label_and_subdomain() {
    let mut fold = fold();
    let metadata = json!({
        "labels": {"app.kubernetes.io/name": "label", "app.kubernetes.io/version": "1.2.3"},
        "annotations": {"kubesup.dev/name": "named", "kubesup.dev/service": "peers"},
    });
    fold.apply(with(metadata, none(), none()));
    let settings = fold.view().settings.expect("settings");
    assert_eq!(settings.name, "named");
    assert_eq!(settings.version, "1.2.3");
    assert_eq!(settings.service.as_deref(), Some("peers"));
    let service = "peers".to_owned();
    let watch = WatchKey::EndpointSlices { service };
    assert!(fold.wanted().contains(&watch), "{:?}", fold.wanted());
}

#[test]
fn group_without_service_contains_only_this_pod() {
    let mut fold = fold();
    fold.apply(with(none(), json!({"subdomain": null}), none()));
    assert_eq!(fold.wanted(), BTreeSet::from([WatchKey::Pod]));
    let world = fold.view().world.expect("a cluster state");
    assert_eq!(
        world.members.keys().map(|id| &**id).collect::<Vec<_>>(),
        ["u1"]
    );
}

#[test]
fn startup_settings_are_fixed_after_first_sync() {
    let mut fold = complete();
    let before = fold.view();
    let wanted = fold.wanted();
    let edit = json!({"annotations": {
        "kubesup.dev/config": "a", "kubesup.dev/service": "other", "kubesup.dev/bind": "db:pg", "kubesup.dev/group": "blue",
    }});
    fold.apply(with(edit, none(), none()));
    let view = fold.view();
    assert_eq!(fold.wanted(), wanted);
    assert_eq!(view.problems, Vec::<String>::new());
    assert_eq!(view.start, before.start, "the startup settings are unchanged");
    let now = view.settings.expect("settings");
    assert_eq!(
        (now.service.as_deref(), &*now.group),
        (Some("other"), "blue")
    );
    let (before, world) = (before.world.expect("a cluster state"), view.world.expect("a cluster state"));
    assert_eq!(before.members, world.members);
    assert_eq!(world.binds.len(), 0);
    // Live settings still apply.
    fold.apply(with(
        json!({"annotations": {"kubesup.dev/service": "other"}}),
        none(),
        none(),
    ));
    assert_eq!(fold.view().world.expect("a cluster state").inputs.config.len(), 0);
    assert_eq!(fold.wanted().len(), 2, "{:?}", fold.wanted());
}

#[test]
fn any_setting_can_change_before_first_sync() {
    let mut fold = fold();
    fold.apply(with(
        json!({"annotations": {"kubesup.dev/service": "typo"}}),
        none(),
        none(),
    ));
    let view = fold.view();
    assert_eq!((view.problems.len(), view.start), (1, None));
    fold.apply(with(none(), none(), none()));
    fold.apply(slices(&["10.0.0.2"]));
    let view = fold.view();
    assert_eq!(view.problems, Vec::<String>::new());
    assert_eq!(
        view.start.expect("settings").service.as_deref(),
        Some("demo")
    );
}

/// A Pod cannot be renamed. A new name in the manifests is a different Pod that replaces the old Pod.
#[test]
fn renamed_pod_counts_as_deleted() {
    let mut fold = complete();
    assert_eq!(fold.view().departing, None);
    fold.apply(with(json!({"name": "demo-1", "uid": "u2"}), none(), none()));
    let view = fold.view();
    assert_eq!(view.departing, Some(Departing::Gone));
    assert!(
        view.problems[0].starts_with("Pod shop/demo-0 does not exist"),
        "{:#?}",
        view.problems
    );
    assert_eq!(view.world.expect("the last cluster state").pod.name, "demo-0");
}
