//! Fuzzes the ConfigMaps that a label selects.
//!
//! Each line of the input is a watch event. `NAME FOLDER KEY...` writes a ConfigMap, and `NAME` deletes it. The key `+`
//! stands for more than half of the keys that a selection allows.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use kubesup_settings::{Key, Layer, Layers, Origin, load};
use kubesup_state::validate::is_name;
use kubesup_state::{Change, ClusterState, Delta, MAX_KEYS, PodIdentity, Store, WatchKey};
use serde_json::{Value, json};

/// The number of `+` keys in one input that take effect, because they are slow.
const MAX_LARGE: usize = 2;

/// Checks that no event prevents a start or yields an unwritable path, and that the order of events matters only
/// while a ConfigMap exceeds the limits.
pub fn check_invariants(input: &[u8]) {
    let mut objects = BTreeMap::new();
    let mut store = synced_store(&objects);
    let mut large = 0..MAX_LARGE;
    for line in String::from_utf8_lossy(input).lines() {
        let mut words = line.split(' ');
        let Some(name) = words.next().filter(|name| is_name(name)) else {
            continue;
        };
        let folder = words.next();
        let mut data = BTreeMap::new();
        for key in words {
            if key == "+" && large.next().is_some() {
                data.extend((0..=MAX_KEYS / 2).map(|number| (number.to_string(), name)));
            } else if is_key(key) {
                data.insert(key.to_owned(), name);
            }
        }
        let annotations = json!({"kubesup.dev/folder": folder.unwrap_or_default()});
        let object: ConfigMap =
            parse(json!({"metadata": {"name": name, "annotations": annotations}, "data": data}));
        let delta = if folder.is_some() {
            objects.insert(name.to_owned(), object.clone());
            Delta::Apply(Box::new(object))
        } else {
            objects.remove(name);
            Delta::Delete(Box::new(object))
        };
        let (watch, generation) = selection(&store);
        store.apply(watch.update(Change::ConfigMaps(delta)));
        if selection(&store).1 != generation {
            list(&mut store, &objects);
        }
    }
    let state = cluster_state(&mut store);
    let warnings = store.observed_state().warning_lines();
    if !warnings.iter().any(|line| line.contains("too much data")) {
        assert_eq!(state, cluster_state(&mut synced_store(&objects)));
    }
    assert!(state.inputs.files.len() <= MAX_KEYS);
    assert!(state.inputs.files.contains_key("conf.d/k"));
    assert_writable(&state.inputs.files);
}

/// Returns whether the API server accepts this key.
fn is_key(key: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=253).contains(&key.len())
        && key.chars().all(is_allowed)
        && key != "."
        && !key.starts_with("..")
}

fn parse<T: serde::de::DeserializeOwned>(object: Value) -> T {
    serde_json::from_value(object).expect("an API object")
}

/// Returns the store of a Pod that uses one named ConfigMap and selects `objects`.
fn synced_store(objects: &BTreeMap<String, ConfigMap>) -> Store {
    let flags = Layer::new(Origin::Flag).with(Key::Name, "db");
    let layers = Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![flags],
    };
    let mut store = Store::new(PodIdentity::default(), layers);
    let annotations = json!({"kubesup.dev/files": "named=conf.d, label:a"});
    let pod = json!({
        "metadata": {"name": "db-0", "namespace": "shop", "annotations": annotations},
        "spec": {"containers": [{"name": "db"}]},
        "status": {"podIP": "10.0.0.1"},
    });
    store.apply(WatchKey::Pod.update(Change::Pods(Delta::Reset(vec![parse(pod)]))));
    let (name, named) = ("named".to_owned(), parse(json!({"data": {"k": ""}})));
    store.apply(WatchKey::ConfigMap { name }.update(Change::ConfigMaps(Delta::Reset(vec![named]))));
    list(&mut store, objects);
    store
}

/// Returns the watch for the label, and its generation.
fn selection(store: &Store) -> (WatchKey, u64) {
    let mut watches = store.watches().iter();
    let found = watches.find(|(watch, _)| matches!(watch, WatchKey::SelectedConfigMaps { .. }));
    let (watch, generation) = found.expect("a watch for the label");
    (watch.clone(), *generation)
}

fn list(store: &mut Store, objects: &BTreeMap<String, ConfigMap>) {
    let all = Delta::Reset(objects.values().cloned().collect());
    store.apply(selection(store).0.update(Change::ConfigMaps(all)));
}

fn cluster_state(store: &mut Store) -> std::sync::Arc<ClusterState> {
    let observed = store.observed_state();
    assert_eq!(observed.problem_lines(), Vec::<String>::new());
    observed.state.expect("a cluster state")
}

/// Asserts that each path stays in its directory, and that no file is also a directory.
fn assert_writable(files: &BTreeMap<String, kubesup_state::ServiceFile>) {
    for path in files.keys() {
        assert!(kubesup_settings::path::check(path).is_ok(), "{path:?}");
        let mut parents = path.match_indices('/').filter_map(|(at, _)| path.get(..at));
        assert!(
            !parents.any(|parent| files.contains_key(parent)),
            "{path:?}"
        );
    }
}
