mod binds;
mod default_canary;
mod env;
mod files;
mod local_pod;
mod new_pod;
mod objects;
mod peers;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kubesup_settings::load;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::{Delta, Sensitivity, TypedDelta};

fn store() -> Store {
    let identity = PodIdentity {
        namespace: "shop".into(),
        pod_name: "demo-0".into(),
        ..PodIdentity::default()
    };
    Store::new(
        identity,
        Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![],
        },
    )
}

fn object<K: serde::de::DeserializeOwned>(value: Value) -> K {
    serde_json::from_value(value).expect("an object")
}

fn pod(uid: &str, annotations: Value) -> Pod {
    object(json!({
        "metadata": {"name": "demo-0", "namespace": "shop", "uid": uid, "annotations": annotations},
        "spec": {"subdomain": "demo", "containers": [{"name": "demo"}]},
        "status": {"podIP": "10.0.0.1"},
    }))
}

fn pods(uid: &str, annotations: Value) -> WatchUpdate {
    WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![pod(uid, annotations)])))
}

fn slices(addresses: &[&str]) -> WatchUpdate {
    let endpoints: Vec<_> = addresses
        .iter()
        .map(|address| json!({"addresses": [address]}))
        .collect();
    let slice = object(
        json!({"metadata": {"name": "demo-x"}, "addressType": "IPv4", "endpoints": endpoints}),
    );
    WatchKey::EndpointSlices {
        service: "demo".into(),
    }
    .update(TypedDelta::EndpointSlices(Delta::Reset(vec![slice])))
}

fn config(name: &str, data: Option<Value>) -> WatchUpdate {
    let all = data.map(|data| object(json!({"metadata": {"name": name}, "data": data})));
    WatchKey::ConfigMap { name: name.into() }.update(TypedDelta::ConfigMaps(Delta::Reset(
        all.into_iter().collect(),
    )))
}

fn complete() -> Store {
    let mut store = store();
    store.apply(pods("u1", json!({"kubesup.dev/config": "a"})));
    store.apply(slices(&["10.0.0.2"]));
    store.apply(config("a", Some(json!({"k": "1"}))));
    store
}

#[test]
fn pod_annotations_determine_watches() {
    let mut store = store();
    assert_eq!(store.required_watches(), BTreeSet::from([WatchKey::Pod]));
    store.apply(pods(
        "u1",
        json!({"kubesup.dev/config": "a,b?", "kubesup.dev/hooks": "h"}),
    ));
    let names: Vec<_> = store
        .required_watches()
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        names,
        [
            "this Pod",
            "EndpointSlices of Service demo",
            "ConfigMap a",
            "ConfigMap b",
            "ConfigMap h"
        ]
    );
}

#[test]
fn reports_missing_objects_until_synced() {
    let mut store = store();
    assert_eq!(
        store.observed_state().problem_lines(),
        ["Pod shop/demo-0 has not been read yet"]
    );
    store.apply(pods("u1", json!({"kubesup.dev/config": "a,b?"})));
    assert_eq!(store.observed_state().problems.len(), 3);
    store.apply(slices(&["10.0.0.2"]));
    store.apply(config("a", None));
    store.apply(config("b", None));
    let problems = store.observed_state().problem_lines();
    assert_eq!(problems.len(), 1, "{problems:#?}");
    assert!(
        problems[0].starts_with("ConfigMap shop/a does not exist; create it"),
        "{problems:#?}"
    );
    store.apply(config("a", Some(json!({"k": "1"}))));
    let observed = store.observed_state();
    assert_eq!(observed.problem_lines(), Vec::<String>::new());
    assert_eq!(observed.state.expect("a cluster state").members.len(), 2);
}

#[test]
fn relist_with_equal_data_reuses_state() {
    let mut store = complete();
    let before = store.observed_state().state.expect("a cluster state");
    store.apply(pods("u1", json!({"kubesup.dev/config": "a"})));
    store.apply(slices(&["10.0.0.2"]));
    store.apply(config("a", Some(json!({"k": "1"}))));
    assert!(Arc::ptr_eq(
        &before,
        &store.observed_state().state.expect("a cluster state")
    ));
}

#[test]
fn relist_with_equal_data_reuses_members_and_pod() {
    let mut store = complete();
    let state = store.observed_state().state.expect("a cluster state");
    let source = Arc::clone(store.source().expect("a Pod"));
    let shared = || -> Vec<usize> { state.members.values().map(Arc::strong_count).collect() };
    let before = shared();
    store.apply(WatchUpdate::Changed {
        watch: WatchKey::Pod,
        change: TypedDelta::Pods(Delta::Reset(vec![Pod::clone(&source)])),
    });
    store.apply(slices(&["10.0.0.2"]));
    store.observed_state();
    assert_eq!(
        shared(),
        before,
        "the slices share their members with the cluster state"
    );
    assert!(store.source().is_some_and(|now| Arc::ptr_eq(now, &source)));
}

#[test]
fn pod_with_different_uid_means_deleted() {
    let mut store = complete();
    assert_eq!(store.observed_state().termination, None);
    store.apply(pods("u2", json!({"kubesup.dev/config": "other"})));
    let observed = store.observed_state();
    assert_eq!(observed.termination, Some(PodTermination::Gone));
    assert_eq!(
        observed.state.expect("the last cluster state").pod.uid,
        "u1"
    );
    assert!(
        store
            .required_watches()
            .contains(&WatchKey::ConfigMap { name: "a".into() })
    );
}

#[test]
fn problem_includes_watch_error() {
    let mut store = store();
    store.apply(WatchUpdate::Error {
        watch: WatchKey::Pod,
        error: Some(crate::WatchError::other("403 forbidden")),
    });
    assert_eq!(
        store.observed_state().problem_lines(),
        ["Pod shop/demo-0 has not been read yet: 403 forbidden"]
    );
    store.apply(WatchUpdate::Error {
        watch: WatchKey::Pod,
        error: None,
    });
    assert_eq!(store.observed_state().watch_errors.len(), 0);
}

proptest! {
    #[test]
    fn state_is_independent_of_update_order(order in Just((0..4usize).collect::<Vec<_>>()).prop_shuffle()) {
        let updates = [
            slices(&["10.0.0.2", "10.0.0.3"]),
            config("a", Some(json!({"k": "1"}))),
            config("b", Some(json!({"k": "2"}))),
            pods("u1", json!({"kubesup.dev/config": "a,b"})),
        ];
        let mut store = store();
        // Apply the Pod first, because the store discards other objects until the Pod refers to them.
        store.apply(pods("u1", json!({"kubesup.dev/config": "a,b"})));
        for index in order {
            store.apply(updates[index].clone());
        }
        let state = store.observed_state().state.expect("a cluster state");
        let mut expected = complete();
        expected.apply(pods("u1", json!({"kubesup.dev/config": "a,b"})));
        expected.apply(slices(&["10.0.0.2", "10.0.0.3"]));
        expected.apply(config("b", Some(json!({"k": "2"}))));
        let expected = expected.observed_state().state.expect("a cluster state");
        prop_assert_eq!(serde_json::to_vec(&*state).expect("json"), serde_json::to_vec(&*expected).expect("json"));
    }
}

#[test]
fn reports_error_from_group_lease_watch() {
    let mut store = complete();
    let watch_error = |name: &str| WatchUpdate::Error {
        watch: WatchKey::Lease { name: name.into() },
        error: Some(crate::WatchError::other("403")),
    };
    let leader = json!({"kubesup.dev/topology": "leader", "kubesup.dev/service": "db"});
    store.apply(pods("u1", leader));
    store.apply(watch_error("kubesup.db.default"));
    store.apply(watch_error("another"));
    let watch_errors = store.observed_state().watch_errors;
    let names: Vec<_> = watch_errors.keys().map(ToString::to_string).collect();
    assert_eq!(names, ["Lease kubesup.db.default"]);
    assert!(
        store
            .required_watches()
            .iter()
            .all(|watch| !matches!(watch, WatchKey::Lease { .. })),
        "the elector runs this watch"
    );
}
