//! A group whose Lease somebody else writes, by mistake or to do harm.

use std::time::Duration;

use proptest::prelude::*;

use super::world::{Action, Bounds, Faults, World, times};
use crate::{Record, Transfer};

/// This event is the forger's write.
const FORGES: u8 = b'!';

/// The greatest term that a Lease can have: the API server's own type ends there.
const GREATEST: u64 = 2_147_483_647;

/// Each byte is an event. Whatever stands in the Lease, two programs never lead at one instant. A forged release is left out: nobody can
/// tell it from the holder's own.
fn play(forged: &Record, events: &[u8]) {
    let forged = Record {
        released: forged.released.filter(|_| !forged.is_released()),
        ..forged.clone()
    };
    let mut world = World::new(Bounds {
        candidates: 3,
        times: times(12, 6, 2, 2, 2, 3),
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
    let (mut actions, mut happened) = (Vec::new(), Vec::new());
    for event in events.iter().take(300) {
        if *event == FORGES {
            world.forge(forged.clone());
            happened.push("forged".to_owned());
        } else {
            actions.clear();
            world.actions(&mut actions);
            // Most often time passes.
            let chosen = actions.get(usize::from(event.wrapping_sub(b'a')));
            let tick = actions.iter().find(|action| matches!(action, Action::Tick));
            let Some(action) = chosen.or(tick).or(actions.first()).copied() else {
                return;
            };
            world.apply(action);
            happened.push(format!("{action:?}"));
        }
        // Whoever puts the term back has it counted twice, by those who had not seen it.
        assert!(world.leaders() < 2, "{forged:?} after {happened:?}");
    }
}

/// The identity of a member, of somebody else, or none. Not that of a member's former start: as with a release, nobody can tell whether it was
/// that one that wrote it.
fn holder() -> impl Strategy<Value = String> {
    prop_oneof![
        Just(String::new()),
        (0_u8..4).prop_map(|member| format!("p{member}/c/u{member}/0")),
        "[a-z]{1,3}(/[a-z]{1,3}){0,4}",
    ]
}

fn record() -> impl Strategy<Value = Record> {
    let term = || prop_oneof![4 => 0_u64..8, 1 => Just(GREATEST)];
    let bids = (
        term(),
        proptest::collection::vec((0_i64..9, holder()), 0..3),
    );
    let bids = bids.prop_map(|(term, bids)| {
        let bids = bids.iter().map(|(bid, who)| format!(" {bid}@{who}"));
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

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    #[ignore = "needs time for 20,000 cases: run make test"]
    fn whatever_somebody_writes_into_the_lease_two_programs_never_lead(
        forged in record(),
        // Mostly time, the first of what may happen, and the forger.
        events in proptest::collection::vec(prop_oneof![4 => Just(b'~'), 4 => Just(b'a'), 3 => b'b'..=b'z', 1 => Just(FORGES)], 0..120),
    ) {
        play(&forged, &events);
    }
}
