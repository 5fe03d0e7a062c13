//! Fuzzes the cached state. The input gets a valid checksum, as if it came from a process with write access to the
//! cache.

use std::time::Duration;

use kubesup_service::test_support::simulator::Simulator;
use kubesup_service::{Input, LoadedCache};
use kubesup_state::CachedState;
use kubesup_state::test_support::{UID, sealed};
use serde_json::json;

/// Checks that a damaged cache is rejected, and that kubesup can start with an intact one.
pub fn check_invariants(input: &[u8]) {
    assert!(
        CachedState::read(input, UID).is_err(),
        "input without a checksum must be rejected"
    );
    let mut file = sealed(input);
    let cached = CachedState::read(&file, UID);
    // Truncation or corruption at any position must be detected.
    let at = input.iter().map(|byte| usize::from(*byte)).sum::<usize>() % file.len();
    assert!(CachedState::read(&file[..at], UID).is_err());
    file[at] ^= 1;
    assert!(CachedState::read(&file, UID).is_err());
    let Ok(cached) = cached else { return };
    assert_eq!(cached.pod.metadata.uid.as_deref(), Some(UID));
    let mut round_trip = Vec::new();
    cached
        .write(&mut round_trip, u64::MAX)
        .expect("the cache is written");
    let round_trip = CachedState::read(&round_trip, UID).expect("the cache is valid");
    assert_eq!(
        (&round_trip.cluster_state, &round_trip.pod),
        (&cached.cluster_state, &cached.pod)
    );
    run_offline_start(cached);
}

/// Runs an offline start with this cache and then delivers live updates.
fn run_offline_start(cached: CachedState) {
    let mut shell = Simulator::new(&[]);
    shell.service.await_cache();
    let loaded = LoadedCache {
        cached: Some(cached),
        handover: None,
    };
    shell.send(Input::CacheLoaded(Box::new(loaded)));
    shell.advance(Duration::from_secs(30));
    shell.see_pod(json!({}));
    shell.see_config("b");
    shell.advance(Duration::from_secs(30));
}
