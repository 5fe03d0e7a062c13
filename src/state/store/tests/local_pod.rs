//! Tests for this Pod's address, deletion, names and Service.

use super::*;

/// Returns an update for the default Pod with these metadata, spec and status overrides.
fn with(metadata: Value, spec: Value, status: Value) -> WatchUpdate {
    let mut pod = serde_json::to_value(pod("u1", json!({}))).expect("JSON");
    for (part, changes) in [("metadata", metadata), ("spec", spec), ("status", status)] {
        for (key, value) in changes.as_object().expect("an object") {
            pod[part][key] = value.clone();
        }
    }
    WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![object(pod)])))
}

fn none() -> Value {
    json!({})
}

#[test]
fn first_sync_waits_for_pod_ip() {
    let mut store = store();
    store.apply(with(none(), none(), json!({"podIP": null})));
    store.apply(slices(&["10.0.0.2"]));
    let observed = store.observed_state();
    assert_eq!(observed.problem_lines(), ["Pod shop/demo-0 has no IP yet"]);
    assert_eq!(observed.state, None);
    store.apply(with(none(), none(), none()));
    let state = store.observed_state().state.expect("a cluster state");
    assert_eq!(state.pod.ip, "10.0.0.1");
}

#[test]
fn deletion_grace_period_overrides_pod_spec() {
    let termination = |metadata: Value, spec: Value| {
        let mut store = complete();
        store.apply(with(metadata, spec, none()));
        store.observed_state().termination
    };
    let own = || json!({"terminationGracePeriodSeconds": 60});
    let time = "2026-01-01T00:00:00Z";
    assert_eq!(termination(none(), own()), None);
    assert_eq!(
        termination(json!({"deletionTimestamp": time}), own()),
        Some(PodTermination::Deleted { grace_seconds: 60 })
    );
    let short = json!({"deletionTimestamp": time, "deletionGracePeriodSeconds": 5});
    assert_eq!(
        termination(short, own()),
        Some(PodTermination::Deleted { grace_seconds: 5 })
    );
}

#[test]
fn annotations_override_name_label_and_subdomain() {
    let mut store = store();
    let metadata = json!({
        "labels": {"app.kubernetes.io/name": "label", "app.kubernetes.io/version": "1.2.3"},
        "annotations": {"kubesup.dev/name": "named", "kubesup.dev/service": "peers"},
    });
    store.apply(with(metadata, none(), none()));
    let settings = store.observed_state().settings.expect("settings");
    assert_eq!(settings.name, "named");
    assert_eq!(settings.version, "1.2.3");
    assert_eq!(settings.service.as_deref(), Some("peers"));
    let service = "peers".to_owned();
    let watch = WatchKey::EndpointSlices { service };
    assert!(
        store.required_watches().contains(&watch),
        "{:?}",
        store.required_watches()
    );
}

#[test]
fn group_without_service_contains_only_this_pod() {
    let mut store = store();
    store.apply(with(none(), json!({"subdomain": null}), none()));
    assert_eq!(store.required_watches(), BTreeSet::from([WatchKey::Pod]));
    let state = store.observed_state().state.expect("a cluster state");
    assert_eq!(
        state.members.keys().map(|id| &**id).collect::<Vec<_>>(),
        ["u1"]
    );
}

#[test]
fn startup_settings_are_fixed_after_first_sync() {
    let mut store = complete();
    let before = store.observed_state();
    let watches = store.required_watches();
    let edit = json!({"annotations": {
        "kubesup.dev/config": "a", "kubesup.dev/service": "other", "kubesup.dev/bind": "db:pg", "kubesup.dev/group": "blue",
    }});
    store.apply(with(edit, none(), none()));
    let observed = store.observed_state();
    assert_eq!(store.required_watches(), watches);
    assert_eq!(observed.problem_lines(), Vec::<String>::new());
    assert_eq!(
        observed.startup_settings, before.startup_settings,
        "the startup settings are unchanged"
    );
    let now = observed.settings.expect("settings");
    assert_eq!(
        (now.service.as_deref(), &*now.group),
        (Some("other"), "blue")
    );
    let (before, state) = (
        before.state.expect("a cluster state"),
        observed.state.expect("a cluster state"),
    );
    assert_eq!(before.members, state.members);
    assert_eq!(state.binds.len(), 0);
    // Live settings still apply.
    store.apply(with(
        json!({"annotations": {"kubesup.dev/service": "other"}}),
        none(),
        none(),
    ));
    assert_eq!(
        store
            .observed_state()
            .state
            .expect("a cluster state")
            .inputs
            .config
            .len(),
        0
    );
    assert_eq!(
        store.required_watches().len(),
        2,
        "{:?}",
        store.required_watches()
    );
}

#[test]
fn any_setting_can_change_before_first_sync() {
    let mut store = store();
    store.apply(with(
        json!({"annotations": {"kubesup.dev/service": "typo"}}),
        none(),
        none(),
    ));
    let observed = store.observed_state();
    assert_eq!(
        (observed.problems.len(), observed.startup_settings),
        (1, None)
    );
    store.apply(with(none(), none(), none()));
    store.apply(slices(&["10.0.0.2"]));
    let observed = store.observed_state();
    assert_eq!(observed.problem_lines(), Vec::<String>::new());
    assert_eq!(
        observed
            .startup_settings
            .expect("settings")
            .service
            .as_deref(),
        Some("demo")
    );
}

/// A Pod cannot be renamed. A new name in the manifests is a different Pod that replaces the old Pod.
#[test]
fn renamed_pod_counts_as_deleted() {
    let mut store = complete();
    assert_eq!(store.observed_state().termination, None);
    store.apply(with(json!({"name": "demo-1", "uid": "u2"}), none(), none()));
    let observed = store.observed_state();
    assert_eq!(observed.termination, Some(PodTermination::Gone));
    assert!(
        observed.problem_lines()[0].starts_with("Pod shop/demo-0 does not exist"),
        "{:#?}",
        observed.problem_lines()
    );
    assert_eq!(
        observed.state.expect("the last cluster state").pod.name,
        "demo-0"
    );
}
