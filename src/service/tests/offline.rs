//! Tests offline starts, and starts after an exit with an unverified revision.

use kubesup_settings::Hook;
use kubesup_settings::Key;
use kubesup_state::{CachedState, WatchKey, WatchUpdate};
use serde_json::json;

use super::S;
use crate::test_support::simulator::Simulator;
use crate::{HandoverRecord, Input, LoadedCache};

const APP: &str = "config/app.conf";

/// Returns the state that a running service would cache.
fn cached(simulator: &Simulator) -> CachedState {
    let update = simulator.service.cache_update().expect("the program is up");
    update.into_state("yesterday".into())
}

fn up(given: &[(Key, &str)]) -> Simulator {
    let mut simulator = Simulator::running(given);
    simulator.advance(2 * S);
    simulator
}

/// Returns the next start of the container, with this cache loaded.
fn next(cached: CachedState, handover: Option<HandoverRecord>, given: &[(Key, &str)]) -> Simulator {
    let mut simulator = Simulator::new(given);
    simulator.service.await_cache();
    let cache = LoadedCache {
        cached: Some(cached),
        handover,
    };
    simulator.send(Input::CacheLoaded(Box::new(cache)));
    simulator
}

#[test]
fn offline_start_uses_cache_then_applies_one_change() {
    let mut simulator = next(cached(&up(&[])), None, &[]);
    simulator.advance(8 * S);
    assert_eq!(simulator.started, []);
    simulator.advance(2 * S);
    assert_eq!(simulator.started, [Hook::Run]);
    assert_eq!(simulator.disk[APP], "a leads=false");
    let snapshot = simulator.service.snapshot();
    assert_eq!(snapshot.observed.restored_at.as_deref(), Some("yesterday"));
    assert_eq!(
        simulator
            .logged("starting from state cached at yesterday")
            .len(),
        1
    );
    simulator.advance(60 * S);
    assert!(
        simulator.service.cache_update().is_none(),
        "restored state is not cached again"
    );

    simulator.see_pod(json!({}));
    simulator.advance(S);
    assert_eq!(simulator.writes.len(), 1, "waits for the remaining watches");
    simulator.see_config("b");
    simulator.advance(S);
    assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(simulator.disk[APP], "b leads=false");
    assert_eq!(simulator.service.snapshot().observed.restored_at, None);
}

/// Returns an error update from the watch on this Pod.
fn watch_error(message: &str) -> WatchUpdate {
    WatchUpdate::Error {
        watch: WatchKey::Pod,
        error: Some(kubesup_state::WatchError::other(message)),
    }
}

#[test]
fn unreachable_api_server_starts_program_immediately() {
    for is_read_first in [true, false] {
        let refused = Input::Observed(vec![watch_error("refused"), WatchUpdate::ServerUnreachable]);
        let cached = cached(&up(&[]));
        let mut simulator = if is_read_first {
            let mut simulator = next(cached, None, &[]);
            assert_eq!(simulator.started, [], "the API server may be reachable");
            simulator.send(refused);
            simulator
        } else {
            let mut simulator = Simulator::new(&[]);
            simulator.service.await_cache();
            simulator.send(refused);
            assert_eq!(simulator.started, [], "the cache is still loading");
            let cache = LoadedCache {
                cached: Some(cached),
                handover: None,
            };
            simulator.send(Input::CacheLoaded(Box::new(cache)));
            simulator
        };
        simulator.advance(S / 10);
        assert_eq!(simulator.started, [Hook::Run]);
        assert_eq!(simulator.disk[APP], "a leads=false");
        assert_eq!(
            simulator.logged("starting"),
            ["starting from state cached at yesterday: refused"]
        );
        // The API server only restarted, so the state is unchanged.
        simulator.see_pod(json!({}));
        simulator.see_config("a");
        simulator.advance(10 * S);
        assert_eq!(
            (&*simulator.started, simulator.writes.len()),
            (&[Hook::Run][..], 1)
        );
        assert_eq!(simulator.service.snapshot().observed.restored_at, None);
        simulator.see_config("b");
        simulator.advance(S);
        assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure]);
    }
}

#[test]
fn reachable_api_server_with_errors_gets_full_timeout() {
    let mut simulator = Simulator::new(&[]);
    simulator.service.await_cache();
    simulator.send(Input::Observed(vec![
        watch_error("refused"),
        WatchUpdate::ServerUnreachable,
    ]));
    simulator.send(Input::Observed(vec![watch_error("503")]));
    let cache = LoadedCache {
        cached: Some(cached(&up(&[]))),
        handover: None,
    };
    simulator.send(Input::CacheLoaded(Box::new(cache)));
    simulator.advance(8 * S);
    assert_eq!(simulator.started, []);
    simulator.advance(2 * S);
    assert_eq!(simulator.started, [Hook::Run]);
}

#[test]
fn outage_during_startup_fills_gaps_from_cache() {
    let mut simulator = next(cached(&up(&[])), None, &[]);
    simulator.see_pod(json!({"new": "annotation"}));
    simulator.send(Input::Observed(vec![
        watch_error("refused"),
        WatchUpdate::ServerUnreachable,
    ]));
    assert_eq!(simulator.started, [Hook::Run]);
    assert_eq!(simulator.disk[APP], "a leads=false");
}

#[test]
fn missing_object_keeps_cached_value() {
    let mut simulator = next(cached(&up(&[])), None, &[]);
    simulator.advance(10 * S);
    simulator.see_pod(json!({"new": "annotation"}));
    simulator.delete_config();
    let annotation = |simulator: &Simulator| {
        let service = simulator.service.current().expect("current configuration");
        service.cluster_state.pod.annotations.contains_key("new")
    };
    simulator.advance(4 * S);
    assert!(!annotation(&simulator));
    simulator.advance(2 * S);
    assert!(annotation(&simulator));
    assert_eq!(simulator.disk[APP], "a leads=false");
    assert_eq!(simulator.started, [Hook::Run]);
}

#[test]
fn online_start_waits_for_cache_but_renders_latest() {
    let mut simulator = Simulator::new(&[]);
    simulator.service.await_cache();
    simulator.see_pod(json!({}));
    simulator.see_config("b");
    assert_eq!(simulator.started, []);
    let cache = LoadedCache {
        cached: Some(cached(&up(&[]))),
        handover: None,
    };
    simulator.send(Input::CacheLoaded(Box::new(cache)));
    assert_eq!(simulator.started, [Hook::Run]);
    assert_eq!(simulator.disk[APP], "b leads=false");
}

#[test]
fn rejected_edit_does_not_block_next_container() {
    let mut simulator = next(cached(&up(&[])), None, &[]);
    simulator.see_pod(json!({}));
    simulator.see_config_with("b", "= no TOML");
    assert_eq!(simulator.started, [Hook::Run]);
    assert_eq!(simulator.disk[APP], "a leads=false");
    let rejections = simulator.service.snapshot().config_errors;
    assert!(rejections[0].contains("a.toml"), "{rejections:?}");
    simulator.see_config("b");
    simulator.advance(S);
    assert_eq!(simulator.disk[APP], "b leads=false");
}

#[test]
fn unverified_revision_does_not_replace_stable() {
    let mut simulator = up(&[]);
    simulator.advance(60 * S);
    simulator.see_config("b");
    simulator.advance(S);
    let is_cached = |simulator: &Simulator| {
        simulator
            .service
            .cache_update()
            .map(|cached| cached.own_copy.is_some())
    };
    simulator.end(Hook::Reconfigure, 0);
    assert_eq!(is_cached(&simulator), Some(true));
    simulator.advance(31 * S);
    assert_eq!(
        is_cached(&simulator),
        Some(false),
        "the older revision is dropped"
    );
}

#[test]
fn offline_member_runs_without_leader() {
    let given = [(Key::Topology, "leader"), (Key::Service, "db")];
    let mut before = Simulator::new(&given);
    before.see_pod(json!({}));
    before.see_config("a");
    before.see_lease(crate::test_support::simulator::released(3));
    before.advance(3 * S);
    assert_eq!(before.disk[APP], "a leads=true");
    let mut simulator = next(cached(&before), None, &given);
    simulator.advance(11 * S);
    assert_eq!(
        (&*simulator.started, &*simulator.disk[APP]),
        (&[Hook::Run][..], "a leads=false")
    );
}

#[test]
fn restored_member_is_not_candidate_until_synced() {
    let given = [(Key::Topology, "leader"), (Key::Service, "db")];
    let mut simulator = next(cached(&up(&[])), None, &given);
    simulator.advance(11 * S);
    simulator.see_pod(json!({}));
    simulator.see_lease(crate::test_support::simulator::released(3));
    simulator.advance(60 * S);
    assert_eq!(
        simulator.disk[APP], "a leads=false",
        "the ConfigMap may have changed"
    );
    simulator.see_config("a");
    simulator.advance(3 * S);
    assert_eq!(simulator.disk[APP], "a leads=true");
}

#[test]
fn offline_start_waits_without_pod_ip() {
    let mut cached = cached(&up(&[]));
    std::sync::Arc::make_mut(&mut cached.pod).status = None;
    let mut simulator = next(cached, None, &[]);
    simulator.advance(60 * S);
    assert_eq!(simulator.started, []);
    simulator.see_pod(json!({}));
    simulator.see_config("a");
    assert_eq!(simulator.started, [Hook::Run]);
}

#[test]
fn task_ignores_cache_and_exits_after_start_timeout() {
    let mut simulator = next(cached(&up(&[])), None, &[(Key::Once, "true")]);
    simulator.send(Input::Observed(vec![WatchUpdate::ServerUnreachable]));
    simulator.advance(58 * S);
    assert_eq!(simulator.exit, None);
    simulator.advance(3 * S);
    assert_eq!((simulator.exit, &*simulator.started), (Some(78), &[][..]));
}

#[test]
fn task_exits_if_rejected_and_ignores_later_edits() {
    let job = |greeting: &str| {
        let mut simulator = Simulator::new(&[]);
        simulator.see_pods(&[json!({
            "metadata": {"name": "db-0", "namespace": "shop", "uid": "u-0", "annotations": {"kubesup.dev/config": "c"}},
            "spec": {"restartPolicy": "Never", "containers": [{"name": "db"}]},
            "status": {"podIP": "10.0.0.1"},
        })]);
        simulator.see_config(greeting);
        simulator.advance(S);
        simulator
    };
    assert_eq!(job("no \" TOML").exit, Some(78));
    let mut simulator = job("a");
    simulator.see_config("b");
    simulator.advance(120 * S);
    assert_eq!(
        (simulator.exit, simulator.writes.len(), &*simulator.started),
        (None, 1, &[Hook::Run][..])
    );
}
