//! Randomized runs that are too large for the model checker, with many faults, longer delays and up to five candidates.

use proptest::prelude::*;

use super::world::{Action, Bounds, Faults, World, times};

/// Runs the cluster without new faults or delays for long enough to elect a leader.
fn calm_down(world: &mut World) {
    let mut ticks = 0;
    while ticks <= 2 * world.bounds.patience() {
        let mut actions = Vec::new();
        world.actions(&mut actions);
        let next = actions.iter().find(|action| {
            matches!(
                action,
                Action::Deliver(_)
                    | Action::Answer(_)
                    | Action::Observe(_)
                    | Action::Listed(_)
                    | Action::Demoted(_)
                    | Action::Resume(_)
                    | Action::Killed(_)
            )
        });
        ticks += u32::from(next.is_none());
        world.apply(next.copied().unwrap_or(Action::Tick));
        assert_eq!(broken(world), None);
    }
}

/// Returns the violated invariant, if any.
///
/// A term can repeat if the Lease is deleted before other members observe an acquisition. After deletions, only
/// simultaneous leaders count as a violation.
fn broken(world: &World) -> Option<&'static str> {
    let was_deleted = world.bounds.faults.deletions > 0;
    world
        .broken
        .filter(|rule| !was_deleted || *rule == "two programs are leaders simultaneously")
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn never_two_leaders_and_eventually_one(
        candidates in 1_u8..=5,
        delay in 1_u32..=4,
        hooks: bool,
        barred: bool,
        // A restarted member does not know the terms of a deleted Lease. A member that creates the Lease also cannot
        // detect a second deletion while its request is in flight.
        deletions in 0_u8..=1,
        choices in prop::collection::vec(any::<prop::sample::Index>(), 400),
    ) {
        // At least one member must remain able to become the leader.
        let bars = u8::from(barred && candidates > 1);
        let mut world = World::new(Bounds {
            candidates,
            // The deadline, demotion timeout and margin add up to 11 of the lease's 12 ticks.
            times: times(12, 6, 2, 2, 2, 3),
            delay,
            hooks,
            faults: Faults {
                crashes: if deletions == 0 { 4 } else { 0 },
                pauses: 8,
                // Drift is permanent, so the total for the run must stay within the margin.
                drifts: 1,
                losses: 8,
                duplicates: 4,
                gaps: 8,
                edits: 3,
                deletions,
                leaves: candidates - 1 - bars,
                refusals: 4,
                restores: 0,
                misses: 4,
                stalls: 4,
                lags: 8,
                bars,
            },
            flaw: None,
        });
        let mut played = Vec::new();
        for choice in choices {
            let mut actions = Vec::new();
            world.actions(&mut actions);
            // Weight ticks so that they make up about a third of the choices.
            let ticks = actions.iter().filter(|action| matches!(action, Action::Tick)).count();
            actions.extend(std::iter::repeat_n(Action::Tick, ticks * (actions.len() / 2)));
            prop_assume!(!actions.is_empty());
            let action = actions[choice.index(actions.len())];
            world.apply(action);
            played.push(action);
            prop_assert_eq!(broken(&world), None, "after {:?}", played);
        }
        calm_down(&mut world);
        prop_assert_eq!(world.leaders(), 1, "after {:?}", played);
    }
}
