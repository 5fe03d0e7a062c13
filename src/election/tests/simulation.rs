//! Randomized runs that are too large for the model checker, with many faults, longer delays and up to five candidates.

use proptest::prelude::*;

use super::cluster::{Action, Bounds, Faults, SimCluster, times};

/// Runs the cluster without new faults or delays for long enough to elect a leader.
fn run_without_faults(cluster: &mut SimCluster) {
    let mut ticks = 0;
    while ticks <= 2 * cluster.bounds.election_deadline() {
        let mut actions = Vec::new();
        cluster.actions(&mut actions);
        let next = actions.iter().find(|action| {
            matches!(
                action,
                Action::Deliver(_)
                    | Action::Respond(_)
                    | Action::Observe(_)
                    | Action::Listed(_)
                    | Action::Demoted(_)
                    | Action::Resume(_)
                    | Action::Killed(_)
            )
        });
        ticks += u32::from(next.is_none());
        cluster.apply(next.copied().unwrap_or(Action::Tick));
        assert_eq!(violation(cluster), None);
    }
}

/// Returns the violated invariant, if any.
///
/// A term can repeat if the Lease is deleted before other members observe an acquisition. After deletions, only
/// simultaneous leaders count as a violation.
fn violation(cluster: &SimCluster) -> Option<&'static str> {
    let was_deleted = cluster.bounds.faults.deletions > 0;
    cluster
        .violation
        .filter(|rule| !was_deleted || *rule == "two programs are leaders simultaneously")
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn never_two_leaders_and_eventually_one(
        candidates in 1_u8..=5,
        delay in 1_u32..=4,
        hooks: bool,
        has_stuck_member: bool,
        // A restarted member does not know the terms of a deleted Lease. A member that creates the Lease also cannot
        // detect a second deletion while its request is in flight.
        deletions in 0_u8..=1,
        choices in prop::collection::vec(any::<prop::sample::Index>(), 400),
    ) {
        // At least one member must remain able to become the leader.
        let stuck_promotions = u8::from(has_stuck_member && candidates > 1);
        let mut cluster = SimCluster::new(Bounds {
            candidates,
            // The deadline, demotion timeout and margin add up to 11 of the lease's 12 ticks.
            times: times(12, 6, 2, 2, 2),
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
                leaves: candidates - 1 - stuck_promotions,
                conflicts: 4,
                restores: 0,
                misses: 4,
                stalls: 4,
                lags: 8,
                stuck_promotions,
                hangs: 0,
                planned_stops: 2,
            },
            flaw: None,
        });
        let mut trace = Vec::new();
        for choice in choices {
            let mut actions = Vec::new();
            cluster.actions(&mut actions);
            // Weight ticks so that they make up about a third of the choices.
            let ticks = actions.iter().filter(|action| matches!(action, Action::Tick)).count();
            actions.extend(std::iter::repeat_n(Action::Tick, ticks * (actions.len() / 2)));
            prop_assume!(!actions.is_empty());
            let action = actions[choice.index(actions.len())];
            cluster.apply(action);
            trace.push(action);
            prop_assert_eq!(violation(&cluster), None, "after {:?}", trace);
        }
        run_without_faults(&mut cluster);
        prop_assert_eq!(cluster.leaders(), 1, "after {:?}", trace);
    }
}
