//! Tests the binds of a store that was restored from the cache.

use super::*;
use crate::{BoundLeader, CachedState};

fn bound_pod() -> WatchUpdate {
    pods("u1", json!({"kubesup.dev/bind": "db:pg,vip:pg:address"}))
}

/// Returns the first update of each watch of the bound group. The digit is in its addresses and its leader's UID.
fn bound_updates(store: &Store, digit: u8) -> Vec<(WatchKey, TypedDelta)> {
    let update = |watch: WatchKey| {
        let change = match watch {
            WatchKey::BoundSlices { .. } => {
                TypedDelta::EndpointSlices(Delta::Reset(vec![object(json!({
                    "metadata": {"name": "pg-x", "labels": {"kubernetes.io/service-name": "pg"}},
                    "addressType": "IPv4",
                    "endpoints": [{"addresses": [format!("10.0.1.{digit}")]}],
                }))]))
            }
            WatchKey::BoundService { .. } => TypedDelta::Services(Delta::Reset(vec![object(
                json!({"spec": {"clusterIP": format!("10.96.0.{digit}")}}),
            )])),
            WatchKey::BoundLease { .. } => {
                let holder = format!("pg-0/pg/00000000-0000-0000-0000-00000000000{digit}/1");
                let lease = object(json!({"spec": {"holderIdentity": holder}}));
                TypedDelta::Leases(Delta::Reset(vec![lease]))
            }
            _ => return None,
        };
        Some((watch, change))
    };
    let watches = store.required_watches();
    watches.into_iter().filter_map(update).collect()
}

fn sync_binds(store: &mut Store, digit: u8) -> Arc<ClusterState> {
    for (watch, change) in bound_updates(store, digit) {
        store.apply(watch.update(change));
    }
    store.observed_state().state.expect("a cluster state")
}

#[test]
fn cached_binds_remain_until_their_own_watches_recover() {
    let mut first = store();
    first.read_leaders(true);
    first.apply(bound_pod());
    first.apply(slices(&["10.0.0.2"]));
    let cached = CachedState {
        cached_at: "yesterday".into(),
        cluster_state: sync_binds(&mut first, 1),
        pod: Arc::clone(first.source().expect("a Pod")),
        own_copy: None,
    };
    let before = &cached.cluster_state.binds;
    assert!(matches!(before["db"].leader, BoundLeader::Member(_)));
    let after = sync_binds(&mut first, 2);
    assert_ne!(after.binds, *before);

    for (late, _) in bound_updates(&first, 1) {
        let mut store = store();
        store.restore(&cached);
        store.read_leaders(true);
        store.apply(WatchUpdate::Error {
            watch: late.clone(),
            error: Some(WatchError::other("connection refused")),
        });
        store.apply(bound_pod());
        store.apply(slices(&["10.0.0.2"]));
        for (watch, change) in bound_updates(&store, 1) {
            if watch != late {
                store.apply(watch.update(change));
            }
        }
        // The second state no longer counts as restored.
        for _ in 0..2 {
            let observed = store.observed_state();
            assert_eq!(observed.problem_lines(), Vec::<String>::new(), "{late}");
            assert!(observed.watch_errors.contains_key(&late));
            assert_eq!(observed.state.expect("a state").binds, *before, "{late}");
        }
        assert_eq!(sync_binds(&mut store, 2).binds, after.binds, "{late}");
    }
}
