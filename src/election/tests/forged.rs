//! Tests for a Lease that another client modifies, by accident or maliciously.

use std::time::Duration;

use proptest::prelude::*;

use super::cluster::{Action, Bounds, Faults, SimCluster, times};
use crate::{Record, Transfer};

/// The event that writes the forged record.
const FORGES: u8 = b'!';

/// The highest term that `leaseTransitions` can store.
const MAX_TERM: u64 = 2_147_483_647;

/// Runs one event for each byte, and asserts that at most one program is the leader.
///
/// Forged releases are excluded, because they are indistinguishable from real releases.
fn play(forged: &Record, events: &[u8]) {
    let forged = Record {
        released: forged.released.filter(|_| !forged.is_released()),
        ..forged.clone()
    };
    let mut cluster = SimCluster::new(Bounds {
        candidates: 3,
        times: times(12, 6, 2, 2, 2),
        delay: 2,
        hooks: false,
        faults: Faults {
            pauses: 2,
            losses: 2,
            gaps: 2,
            ..Faults::default()
        },
        flaw: None,
    });
    let (mut actions, mut trace) = (Vec::new(), Vec::new());
    for event in events.iter().take(300) {
        if *event == FORGES {
            cluster.forge(forged.clone());
            trace.push("forged".to_owned());
        } else {
            actions.clear();
            cluster.actions(&mut actions);
            // Most bytes map to a tick.
            let chosen = actions.get(usize::from(event.wrapping_sub(b'a')));
            let tick = actions.iter().find(|action| matches!(action, Action::Tick));
            let Some(action) = chosen.or(tick).or(actions.first()).copied() else {
                return;
            };
            cluster.apply(action);
            trace.push(format!("{action:?}"));
        }
        // Check only the number of leaders, because a forged lower term can cause a term to be reused.
        assert!(cluster.leaders() < 2, "{forged:?} after {trace:?}");
    }
}

/// Generates the identity of a member, a foreign identity or an empty holder.
///
/// Identities of previous runs are excluded, because such a forgery is indistinguishable from a real write.
fn holder() -> impl Strategy<Value = String> {
    prop_oneof![
        Just(String::new()),
        (0_u8..4).prop_map(|member| format!("p{member}/c/u{member}/0")),
        "[a-z]{1,3}(/[a-z]{1,3}){0,4}",
    ]
}

fn record() -> impl Strategy<Value = Record> {
    let term = || prop_oneof![4 => 0_u64..8, 1 => Just(MAX_TERM)];
    let bids = (
        term(),
        proptest::collection::vec((0_i64..9, holder()), 0..3),
    );
    let bids = bids.prop_map(|(term, bids)| {
        let bids = bids.iter().map(|(bid, bidder)| format!(" {bid}@{bidder}"));
        format!("{term}{}", bids.collect::<String>())
            .parse()
            .unwrap_or_default()
    });
    let transfer = proptest::option::of((term(), "(p[0-3])?"));
    let released = proptest::option::of(term());
    (holder(), term(), 0_u64..20, released, bids, transfer).prop_map(
        |(holder, term, seconds, released, bids, transfer)| Record {
            holder,
            term,
            duration: Duration::from_secs(seconds),
            released,
            bids,
            transfer: transfer.map(|(term, to)| Transfer { term, to }),
            ..Record::default()
        },
    )
}

fn assert_one_leader(cases: u32) {
    // Favor ticks and the first enabled action, with occasional forged writes.
    let event = prop_oneof![4 => Just(b'~'), 4 => Just(b'a'), 3 => b'b'..=b'z', 1 => Just(FORGES)];
    let events = proptest::collection::vec(event, 0..120);
    proptest!(ProptestConfig::with_cases(cases), |(forged in record(), events in events)| {
        play(&forged, &events);
    });
}

#[test]
fn few_forged_leases_never_cause_two_leaders() {
    assert_one_leader(500);
}

#[test]
#[ignore = "needs time for 20,000 cases: run make test-exhaustive"]
fn forged_lease_never_causes_two_leaders() {
    assert_one_leader(20_000);
}
