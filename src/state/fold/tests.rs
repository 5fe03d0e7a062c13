mod env;
mod labelled;
mod objects;
mod own_pod;
mod peers;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;

use super::*;
use crate::{Change, Delta, Sensitivity};
use kubesup_common::settings::load;
use proptest::prelude::*;
use serde_json::{Value, json};

fn fold() -> Fold {
    let identity = PodIdentity {
        namespace: "shop".into(),
        pod_name: "demo-0".into(),
        ..PodIdentity::default()
    };
    Fold::new(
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

fn pods(uid: &str, annotations: Value) -> Observation {
    WatchKey::Pod.saw(Change::Pods(Delta::Reset(vec![pod(uid, annotations)])))
}

fn slices(addresses: &[&str]) -> Observation {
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
    .saw(Change::EndpointSlices(Delta::Reset(vec![slice])))
}

fn config(name: &str, data: Option<Value>) -> Observation {
    let all = data.map(|data| object(json!({"metadata": {"name": name}, "data": data})));
    WatchKey::ConfigMap { name: name.into() }
        .saw(Change::ConfigMaps(Delta::Reset(all.into_iter().collect())))
}

fn complete() -> Fold {
    let mut fold = fold();
    fold.apply(pods("u1", json!({"kubesup.dev/config": "a"})));
    fold.apply(slices(&["10.0.0.2"]));
    fold.apply(config("a", Some(json!({"k": "1"}))));
    fold
}

#[test]
fn pod_annotations_determine_watches() {
    let mut fold = fold();
    assert_eq!(fold.wanted(), BTreeSet::from([WatchKey::Pod]));
    fold.apply(pods(
        "u1",
        json!({"kubesup.dev/config": "a,b?", "kubesup.dev/hooks": "h"}),
    ));
    let names: Vec<_> = fold.wanted().iter().map(ToString::to_string).collect();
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
    let mut fold = fold();
    assert_eq!(
        fold.view().problems,
        ["Pod shop/demo-0 has not been read yet"]
    );
    fold.apply(pods("u1", json!({"kubesup.dev/config": "a,b?"})));
    assert_eq!(fold.view().problems.len(), 3);
    fold.apply(slices(&["10.0.0.2"]));
    fold.apply(config("a", None));
    fold.apply(config("b", None));
    let problems = fold.view().problems;
    assert_eq!(problems.len(), 1, "{problems:#?}");
    assert!(
        problems[0].starts_with("ConfigMap shop/a does not exist; create it"),
        "{problems:#?}"
    );
    fold.apply(config("a", Some(json!({"k": "1"}))));
    let view = fold.view();
    assert_eq!(view.problems, Vec::<String>::new());
    assert_eq!(view.world.expect("a cluster state").members.len(), 2);
}

#[test]
fn relist_with_equal_data_reuses_state() {
    let mut fold = complete();
    let before = fold.view().world.expect("a cluster state");
    fold.apply(pods("u1", json!({"kubesup.dev/config": "a"})));
    fold.apply(slices(&["10.0.0.2"]));
    fold.apply(config("a", Some(json!({"k": "1"}))));
    assert!(Arc::ptr_eq(&before, &fold.view().world.expect("a cluster state")));
}

#[test]
fn relist_with_equal_data_reuses_members_and_pod() {
    let mut fold = complete();
    let world = fold.view().world.expect("a cluster state");
    let source = Arc::clone(fold.source().expect("a Pod"));
    let shared = || -> Vec<usize> { world.members.values().map(Arc::strong_count).collect() };
    let before = shared();
    fold.apply(Observation::Changed {
        watch: WatchKey::Pod,
        change: Change::Pods(Delta::Reset(vec![Pod::clone(&source)])),
    });
    fold.apply(slices(&["10.0.0.2"]));
    fold.view();
    assert_eq!(shared(), before, "the slices share their members with the cluster state");
    assert!(fold.source().is_some_and(|now| Arc::ptr_eq(now, &source)));
}

#[test]
fn pod_with_different_uid_means_deleted() {
    let mut fold = complete();
    assert_eq!(fold.view().departing, None);
    fold.apply(pods("u2", json!({"kubesup.dev/config": "other"})));
    let view = fold.view();
    assert_eq!(view.departing, Some(Departing::Gone));
    assert_eq!(view.world.expect("the last cluster state").pod.uid, "u1");
    assert!(
        fold.wanted()
            .contains(&WatchKey::ConfigMap { name: "a".into() })
    );
}

#[test]
fn problem_includes_watch_error() {
    let mut fold = fold();
    fold.apply(Observation::Trouble {
        watch: WatchKey::Pod,
        problem: Some("403 forbidden".into()),
    });
    assert_eq!(
        fold.view().problems,
        ["Pod shop/demo-0 has not been read yet: 403 forbidden"]
    );
    fold.apply(Observation::Trouble {
        watch: WatchKey::Pod,
        problem: None,
    });
    assert_eq!(fold.view().troubles.len(), 0);
}

proptest! {
    #[test]
    fn state_is_independent_of_update_order(order in Just((0..4usize).collect::<Vec<_>>()).prop_shuffle()) {
        let observations = [
            slices(&["10.0.0.2", "10.0.0.3"]),
            config("a", Some(json!({"k": "1"}))),
            config("b", Some(json!({"k": "2"}))),
            pods("u1", json!({"kubesup.dev/config": "a,b"})),
        ];
        let mut fold = fold();
        // Apply the Pod first, because the store discards other objects until the Pod refers to them.
        fold.apply(pods("u1", json!({"kubesup.dev/config": "a,b"})));
        for index in order {
            fold.apply(observations[index].clone());
        }
        let world = fold.view().world.expect("a cluster state");
        let mut expected = complete();
        expected.apply(pods("u1", json!({"kubesup.dev/config": "a,b"})));
        expected.apply(slices(&["10.0.0.2", "10.0.0.3"]));
        expected.apply(config("b", Some(json!({"k": "2"}))));
        let expected = expected.view().world.expect("a cluster state");
        prop_assert_eq!(serde_json::to_vec(&*world).expect("json"), serde_json::to_vec(&*expected).expect("json"));
    }
}

#[test]
fn reports_error_from_group_lease_watch() {
    let mut fold = complete();
    let trouble = |name: &str| Observation::Trouble {
        watch: WatchKey::Lease { name: name.into() },
        problem: Some("403".into()),
    };
    let leader = json!({"kubesup.dev/topology": "leader", "kubesup.dev/service": "db"});
    fold.apply(pods("u1", leader));
    fold.apply(trouble("kubesup.db.default"));
    fold.apply(trouble("another"));
    let troubles = fold.view().troubles;
    let shown: Vec<_> = troubles.keys().map(ToString::to_string).collect();
    assert_eq!(shown, ["Lease kubesup.db.default"]);
    assert!(
        fold.wanted()
            .iter()
            .all(|watch| !matches!(watch, WatchKey::Lease { .. })),
        "the elector runs this watch"
    );
}
