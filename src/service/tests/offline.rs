//! Tests offline starts, and starts after an exit with an unverified revision.

use kubesup_settings::Hook;
use kubesup_settings::Key;
use kubesup_state::{CachedState, WatchKey, WatchUpdate};
use serde_json::json;

use super::S;
use crate::test_support::simulator::Simulator;
use crate::{Input, LoadedCache, UnverifiedRevision};

const APP: &str = "config/app.conf";

/// Returns the state that a running service would cache.
fn cached(shell: &Simulator) -> CachedState {
    let update = shell.service.cache_update().expect("the program is up");
    update.into_state("yesterday".into())
}

fn up(given: &[(Key, &str)]) -> Simulator {
    let mut shell = Simulator::running(given);
    shell.advance(2 * S);
    shell
}

/// Returns the next start of the container, with this cache loaded.
fn next(
    cached: CachedState,
    unverified: Option<UnverifiedRevision>,
    given: &[(Key, &str)],
) -> Simulator {
    let mut shell = Simulator::new(given);
    shell.service.await_cache();
    let cache = LoadedCache {
        cached: Some(cached),
        unverified,
    };
    shell.send(Input::CacheLoaded(Box::new(cache)));
    shell
}

#[test]
fn offline_start_uses_cache_then_applies_one_change() {
    let mut shell = next(cached(&up(&[])), None, &[]);
    shell.advance(8 * S);
    assert_eq!(shell.started, []);
    shell.advance(2 * S);
    assert_eq!(shell.started, [Hook::Run]);
    assert_eq!(shell.disk[APP], "a leads=false");
    let snapshot = shell.service.snapshot();
    assert_eq!(snapshot.observed.restored_at.as_deref(), Some("yesterday"));
    assert_eq!(
        shell
            .logged("starting from state cached at yesterday")
            .len(),
        1
    );
    shell.advance(60 * S);
    assert!(
        shell.service.cache_update().is_none(),
        "restored state is not cached again"
    );

    shell.see_pod(json!({}));
    shell.advance(S);
    assert_eq!(shell.writes.len(), 1, "waits for the remaining watches");
    shell.see_config("b");
    shell.advance(S);
    assert_eq!(shell.started, [Hook::Run, Hook::Reconfigure]);
    assert_eq!(shell.disk[APP], "b leads=false");
    assert_eq!(shell.service.snapshot().observed.restored_at, None);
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
        let mut shell = if is_read_first {
            let mut shell = next(cached, None, &[]);
            assert_eq!(shell.started, [], "the API server may be reachable");
            shell.send(refused);
            shell
        } else {
            let mut shell = Simulator::new(&[]);
            shell.service.await_cache();
            shell.send(refused);
            assert_eq!(shell.started, [], "the cache is still loading");
            let cache = LoadedCache {
                cached: Some(cached),
                unverified: None,
            };
            shell.send(Input::CacheLoaded(Box::new(cache)));
            shell
        };
        shell.advance(S / 10);
        assert_eq!(shell.started, [Hook::Run]);
        assert_eq!(shell.disk[APP], "a leads=false");
        assert_eq!(
            shell.logged("starting"),
            ["starting from state cached at yesterday: refused"]
        );
        // The API server only restarted, so the state is unchanged.
        shell.see_pod(json!({}));
        shell.see_config("a");
        shell.advance(10 * S);
        assert_eq!((&*shell.started, shell.writes.len()), (&[Hook::Run][..], 1));
        assert_eq!(shell.service.snapshot().observed.restored_at, None);
        shell.see_config("b");
        shell.advance(S);
        assert_eq!(shell.started, [Hook::Run, Hook::Reconfigure]);
    }
}

#[test]
fn reachable_api_server_with_errors_gets_full_timeout() {
    let mut shell = Simulator::new(&[]);
    shell.service.await_cache();
    shell.send(Input::Observed(vec![
        watch_error("refused"),
        WatchUpdate::ServerUnreachable,
    ]));
    shell.send(Input::Observed(vec![watch_error("503")]));
    let cache = LoadedCache {
        cached: Some(cached(&up(&[]))),
        unverified: None,
    };
    shell.send(Input::CacheLoaded(Box::new(cache)));
    shell.advance(8 * S);
    assert_eq!(shell.started, []);
    shell.advance(2 * S);
    assert_eq!(shell.started, [Hook::Run]);
}

#[test]
fn outage_during_startup_fills_gaps_from_cache() {
    let mut shell = next(cached(&up(&[])), None, &[]);
    shell.see_pod(json!({"new": "annotation"}));
    shell.send(Input::Observed(vec![
        watch_error("refused"),
        WatchUpdate::ServerUnreachable,
    ]));
    assert_eq!(shell.started, [Hook::Run]);
    assert_eq!(shell.disk[APP], "a leads=false");
}

#[test]
fn missing_object_keeps_cached_value() {
    let mut shell = next(cached(&up(&[])), None, &[]);
    shell.advance(10 * S);
    shell.see_pod(json!({"new": "annotation"}));
    shell.delete_config();
    let annotation = |shell: &Simulator| {
        let service = shell.service.current().expect("current configuration");
        service.cluster_state.pod.annotations.contains_key("new")
    };
    shell.advance(4 * S);
    assert!(!annotation(&shell));
    shell.advance(2 * S);
    assert!(annotation(&shell));
    assert_eq!(shell.disk[APP], "a leads=false");
    assert_eq!(shell.started, [Hook::Run]);
}

#[test]
fn online_start_waits_for_cache_but_renders_latest() {
    let mut shell = Simulator::new(&[]);
    shell.service.await_cache();
    shell.see_pod(json!({}));
    shell.see_config("b");
    assert_eq!(shell.started, []);
    let cache = LoadedCache {
        cached: Some(cached(&up(&[]))),
        unverified: None,
    };
    shell.send(Input::CacheLoaded(Box::new(cache)));
    assert_eq!(shell.started, [Hook::Run]);
    assert_eq!(shell.disk[APP], "b leads=false");
}

#[test]
fn rejected_edit_does_not_block_next_container() {
    let mut shell = next(cached(&up(&[])), None, &[]);
    shell.see_pod(json!({}));
    shell.see_config_with("b", "= no TOML");
    assert_eq!(shell.started, [Hook::Run]);
    assert_eq!(shell.disk[APP], "a leads=false");
    let rejections = shell.service.snapshot().rejections;
    assert!(rejections[0].contains("a.toml"), "{rejections:?}");
    shell.see_config("b");
    shell.advance(S);
    assert_eq!(shell.disk[APP], "b leads=false");
}

#[test]
fn unverified_revision_does_not_replace_stable() {
    let mut shell = up(&[]);
    shell.advance(60 * S);
    shell.see_config("b");
    shell.advance(S);
    let is_cached = |shell: &Simulator| {
        shell
            .service
            .cache_update()
            .map(|cached| cached.own_copy.is_some())
    };
    shell.end(Hook::Reconfigure, 0);
    assert_eq!(is_cached(&shell), Some(true));
    shell.advance(31 * S);
    assert_eq!(
        is_cached(&shell),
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
    let mut shell = next(cached(&before), None, &given);
    shell.advance(11 * S);
    assert_eq!(
        (&*shell.started, &*shell.disk[APP]),
        (&[Hook::Run][..], "a leads=false")
    );
}

#[test]
fn restored_member_is_not_candidate_until_synced() {
    let given = [(Key::Topology, "leader"), (Key::Service, "db")];
    let mut shell = next(cached(&up(&[])), None, &given);
    shell.advance(11 * S);
    shell.see_pod(json!({}));
    shell.see_lease(crate::test_support::simulator::released(3));
    shell.advance(60 * S);
    assert_eq!(
        shell.disk[APP], "a leads=false",
        "the ConfigMap may have changed"
    );
    shell.see_config("a");
    shell.advance(3 * S);
    assert_eq!(shell.disk[APP], "a leads=true");
}

#[test]
fn offline_start_waits_without_pod_ip() {
    let mut cached = cached(&up(&[]));
    std::sync::Arc::make_mut(&mut cached.pod).status = None;
    let mut shell = next(cached, None, &[]);
    shell.advance(60 * S);
    assert_eq!(shell.started, []);
    shell.see_pod(json!({}));
    shell.see_config("a");
    assert_eq!(shell.started, [Hook::Run]);
}

#[test]
fn task_ignores_cache_and_exits_after_start_timeout() {
    let mut shell = next(cached(&up(&[])), None, &[(Key::Once, "true")]);
    shell.send(Input::Observed(vec![WatchUpdate::ServerUnreachable]));
    shell.advance(58 * S);
    assert_eq!(shell.exit, None);
    shell.advance(3 * S);
    assert_eq!((shell.exit, &*shell.started), (Some(78), &[][..]));
}

#[test]
fn task_exits_if_rejected_and_ignores_later_edits() {
    let job = |greeting: &str| {
        let mut shell = Simulator::new(&[]);
        shell.see_pods(&[json!({
            "metadata": {"name": "db-0", "namespace": "shop", "uid": "u-0", "annotations": {"kubesup.dev/config": "c"}},
            "spec": {"restartPolicy": "Never", "containers": [{"name": "db"}]},
            "status": {"podIP": "10.0.0.1"},
        })]);
        shell.see_config(greeting);
        shell.advance(S);
        shell
    };
    assert_eq!(job("no \" TOML").exit, Some(78));
    let mut shell = job("a");
    shell.see_config("b");
    shell.advance(120 * S);
    assert_eq!(
        (shell.exit, shell.writes.len(), &*shell.started),
        (None, 1, &[Hook::Run][..])
    );
}
