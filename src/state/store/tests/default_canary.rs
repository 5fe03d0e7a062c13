//! Tests the default of the `rollout` setting.

use super::*;
use crate::CachedState;

const STATE: &str = "kubesup.demo.default.rollout";

fn access(name: &str, is_usable: bool) -> StateAccess {
    let name = name.to_owned();
    StateAccess { name, is_usable }
}

fn started(is_usable: bool) -> Store {
    let mut store = store().in_cluster();
    store.apply(pods("u", json!({})));
    assert_eq!(store.required_watches(), BTreeSet::from([WatchKey::Pod]));
    assert!(!store.set_state_access(access("other", true)));
    assert!(store.observed_state().state.is_none());
    assert!(store.set_state_access(access(STATE, is_usable)));
    store.apply(slices(&["10.0.0.1"]));
    assert!(store.observed_state().state.is_some());
    store
}

fn has_canary(store: &mut Store) -> bool {
    let settings = store.observed_state().startup_settings.expect("settings");
    settings.rollout_state_name().is_some()
}

#[test]
fn first_answer_decides_for_whole_container() {
    for is_usable in [true, false] {
        let mut store = started(is_usable);
        assert!(!store.set_state_access(access(STATE, !is_usable)));
        store.apply(pods("u", json!({"other": "x"})));
        assert_eq!(has_canary(&mut store), is_usable);
        let observed = store.observed_state();
        assert_eq!(observed.settings, observed.startup_settings);
    }
}

#[test]
fn offline_start_repeats_previous_choice() {
    for is_usable in [true, false] {
        let mut previous = started(is_usable);
        let cached = CachedState {
            cached_at: String::new(),
            cluster_state: previous.observed_state().state.expect("a state"),
            pod: Arc::clone(previous.source().expect("a Pod")),
            own_copy: None,
        };
        let mut bytes = Vec::new();
        cached.write(&mut bytes, u64::MAX).expect("a cache");
        let mut store = store().in_cluster();
        store.restore(&CachedState::read(&bytes, "u").expect("a cache"));
        assert_eq!(has_canary(&mut store), is_usable);
    }
}

#[test]
fn explicit_setting_and_task_need_no_answer() {
    let mut task = pod("u", json!({}));
    task.spec.as_mut().expect("a spec").restart_policy = Some("Never".into());
    for pod in [task, pod("u", json!({"kubesup.dev/rollout": "parallel"}))] {
        let mut store = store().in_cluster();
        store.apply(WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![pod]))));
        store.apply(slices(&["10.0.0.1"]));
        assert!(!has_canary(&mut store));
    }
}
