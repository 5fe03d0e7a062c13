//! Checks the guarantees over every order of events in small groups, and over random orders in larger groups.

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::group::Edit::{Good, Initial, KillsContainer, KillsPod, Other, Rejected, Unhealthy};
use super::group::Fault::*;
use super::group::{Action, Edit, Fault, Flaw, Group, Guarantee, SETUP, Setup};
use crate::MaxUnavailable::Count;
use crate::member::Safeguard;

struct RolloutModel(Group);

impl Model for RolloutModel {
    type State = Group;
    type Action = Action;

    fn init_states(&self) -> Vec<Group> {
        vec![self.0.clone()]
    }

    fn actions(&self, group: &Group, actions: &mut Vec<Action>) {
        actions.extend(group.work());
        actions.extend(group.disturbances());
    }

    fn next_state(&self, last: &Group, action: Action) -> Option<Group> {
        let mut next = last.clone();
        next.apply(action);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("guarantees", |_, group: &Group| {
            group.verdict().is_none()
        })]
    }
}

/// Returns a violation and the actions that lead to it, if any order has one.
fn explore(group: Group) -> Option<(Guarantee, Vec<Action>)> {
    let checker = RolloutModel(group)
        .checker()
        .finish_when(HasDiscoveries::AnyFailures);
    let checker = checker.spawn_bfs().join();
    let states = checker.unique_state_count();
    let Some(path) = checker.discovery("guarantees") else {
        assert!(checker.is_done() && states > 50, "{states} states");
        return None;
    };
    Some((path.last_state().verdict()?, path.into_actions()))
}

fn assert_holds(setup: Setup) {
    assert_eq!(explore(Group::warm(setup)), None, "{setup:?}");
}

/// Asserts that the guarantees hold, and that `guarantee` is violated with the flaw.
fn assert_needed(flaw: Flaw, guarantee: Guarantee, setup: Setup) {
    assert_holds(setup);
    let found = explore(Group::warm(Setup {
        flaw: Some(flaw),
        ..setup
    }));
    assert_eq!(
        found.as_ref().map(|found| found.0),
        Some(guarantee),
        "{found:?}"
    );
}

fn two(edits: &'static [Edit], faults: &'static [Fault]) -> Setup {
    Setup {
        edits,
        faults,
        ..SETUP
    }
}

fn one(edits: &'static [Edit], faults: &'static [Fault]) -> Setup {
    Setup {
        members: 1,
        ..two(edits, faults)
    }
}

fn three(edits: &'static [Edit], faults: &'static [Fault]) -> Setup {
    Setup {
        members: 3,
        budget: Count(2),
        ..two(edits, faults)
    }
}

#[test]
fn write_precondition_is_needed() {
    assert_needed(Flaw::NoPrecondition, Guarantee::Budget, two(&[Good], &[]));
}

#[test]
fn consistent_read_is_needed() {
    assert_needed(
        Flaw::CachedRead,
        Guarantee::EditOrder,
        two(&[Good, Other], &[]),
    );
}

#[test]
fn single_canary_slot_is_needed() {
    assert_needed(
        Flaw::Without(Safeguard::SingleCanary),
        Guarantee::OneCanary,
        three(&[Unhealthy], &[]),
    );
}

#[test]
fn starting_with_stable_revision_is_needed() {
    assert_needed(
        Flaw::Without(Safeguard::StartWithStable),
        Guarantee::OneCanary,
        one(&[Rejected], &[ScaleUp]),
    );
}

#[test]
fn own_slot_check_is_needed() {
    assert_needed(
        Flaw::Without(Safeguard::OwnSlotCheck),
        Guarantee::OneCanary,
        two(&[KillsContainer], &[Lose]),
    );
}

#[test]
fn failure_on_vanished_pod_is_needed() {
    assert_needed(
        Flaw::Without(Safeguard::FailOnVanishedPod),
        Guarantee::OneCanary,
        three(&[KillsPod], &[]),
    );
}

#[test]
fn failing_members_must_go_first() {
    assert_needed(
        Flaw::Without(Safeguard::FailingFirst),
        Guarantee::ReachesGoal,
        two(&[Good], &[Outage]),
    );
}

#[test]
fn released_slot_must_not_be_reused() {
    assert_needed(
        Flaw::Without(Safeguard::SingleUseSlot),
        Guarantee::Budget,
        two(&[Good], &[Secret]),
    );
}

const FAULTS: &[Fault] = &[
    Crash, Lose, Delete, Vanish, Timeout, Exit, ScaleUp, NewVariant, Secret, Outage, Retry,
    Promote, Reset,
];

#[test]
fn guarantees_hold_with_any_single_fault() {
    for fault in FAULTS.chunks(1) {
        let adds_member = matches!(fault, [ScaleUp | NewVariant]);
        let group = if adds_member { one } else { two };
        assert_holds(group(&[Good], fault));
        assert_holds(group(&[Unhealthy], fault));
    }
}

#[test]
fn guarantees_hold_with_overlapping_edits() {
    assert_holds(two(&[Unhealthy, Good], &[]));
    assert_holds(two(&[Good, Rejected], &[]));
    assert_holds(two(&[Good, Initial], &[]));
}

#[test]
fn guarantees_hold_with_stale_peers_and_restarts() {
    assert_holds(Setup {
        stale_peers: true,
        restarts: true,
        ..two(&[Good], &[])
    });
    assert_holds(Setup {
        stale_peers: true,
        ..two(&[Rejected], &[Vanish])
    });
}

#[test]
fn guarantees_hold_with_edit_during_first_start() {
    for edits in [&[Good], &[Unhealthy]] {
        assert_eq!(explore(Group::cold(two(edits, &[]))), None);
    }
}

#[test]
#[ignore = "needs minutes of CPU time: run make soak"]
fn soak_guarantees_hold_in_larger_models() {
    assert_holds(two(&[Unhealthy], &[ScaleUp]));
    assert_holds(two(&[Good], &[NewVariant]));
    assert_holds(two(&[Unhealthy], &[Crash, Lose]));
    assert_holds(three(&[Good], &[]));
    assert_holds(Setup {
        members: 4,
        ..two(&[Rejected], &[])
    });
}

/// Runs a random schedule for each seed, with two to four initial members, up to four edits and up to five faults.
fn simulate(seeds: std::ops::Range<u64>) {
    let all_edits = [
        Initial,
        Good,
        Other,
        Rejected,
        Unhealthy,
        KillsContainer,
        KillsPod,
    ];
    let mut failures = Vec::new();
    for seed in seeds {
        let mut rng = fastrand::Rng::with_seed(seed);
        let edits: Vec<_> = (0..rng.usize(1..=4))
            .map(|_| rng.choice(all_edits).unwrap())
            .collect();
        let faults: Vec<_> = (0..rng.usize(0..=5))
            .map(|_| *rng.choice(FAULTS).unwrap())
            .collect();
        let setup = Setup {
            members: rng.usize(2..=4),
            budget: Count(rng.u16(1..=2)),
            restarts: rng.bool(),
            stale_peers: rng.bool(),
            ..two(edits.leak(), faults.leak())
        };
        let is_cold = rng.u8(..8) == 0;
        let mut group = if is_cold {
            Group::cold(setup)
        } else {
            Group::warm(setup)
        };
        let (mut actions, calm) = (Vec::new(), rng.u8(2..20));
        loop {
            let (work, disturbances) = (group.work(), group.disturbances());
            let is_disturbed = work.is_empty() || (!disturbances.is_empty() && rng.u8(..calm) == 0);
            let Some(action) = rng.choice(if is_disturbed { disturbances } else { work }) else {
                break;
            };
            group.apply(action);
            actions.push(action);
            let verdict = group.verdict();
            if verdict.is_some() || actions.len() > 2_000 {
                let pods: Vec<_> = group
                    .live()
                    .map(|(index, pod)| (index, pod.edit(), pod.progress(), pod.local.health))
                    .collect();
                let start = if is_cold { "cold" } else { "warm" };
                failures.push((
                    actions.len(),
                    format!(
                        "seed {seed}: {verdict:?} in {start} {setup:?} after {actions:?}
{:?}
{pods:?}",
                        group.state
                    ),
                ));
                break;
            }
        }
    }
    failures.sort();
    let shortest: Vec<_> = failures
        .iter()
        .take(5)
        .map(|failure| failure.1.as_str())
        .collect();
    assert!(
        failures.is_empty(),
        "{} schedules failed:\n{}",
        failures.len(),
        shortest.join("\n\n")
    );
}

#[test]
fn guarantees_hold_in_random_schedules() {
    simulate(0..20_000);
}

#[test]
#[ignore = "needs minutes of CPU time: run make soak"]
fn soak_guarantees_hold_in_many_random_schedules() {
    simulate(20_000..300_000);
}
