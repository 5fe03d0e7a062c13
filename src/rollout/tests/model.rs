//! Checks the guarantees over every order of events in small groups, and over random schedules in larger groups.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::secs;
use super::world::Edit::{
    NeedsV2, New, Newer, Old, OutOfMemory, Rejected, SlowlyHarmful, StartOnly, Typo, Unhealthy,
    Unready,
};
use super::world::{
    Access, CHANNELS, Change, Channel, Guarantee, Image, Reload, SETUP, Setup, Strategy, Task,
    World,
};
use crate::MaxUnavailable::Count;

/// A world in which each change happens once, in this order, at any time and to any Pod.
struct Exploration(World, Vec<Change>);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Action {
    Task(Duration, Task),
    Change(Change),
}

impl Model for Exploration {
    /// The world, and the number of changes that have happened.
    type State = (World, usize);
    type Action = Action;

    fn init_states(&self) -> Vec<Self::State> {
        vec![(self.0.clone(), 0)]
    }

    fn actions(&self, (world, changes): &Self::State, actions: &mut Vec<Action>) {
        if !world.has_ended() {
            // The members interact through the state object, so the order of the other tasks is fixed.
            let (at, mut tasks) = world.next_tasks();
            let is_shared = |task: &Task| {
                matches!(
                    task,
                    Task::Deliver(_, Channel::State | Channel::Call) | Task::Land(_)
                )
            };
            if let Some(local) = tasks.iter().find(|task| !is_shared(task)) {
                tasks = vec![*local];
            }
            actions.extend(tasks.into_iter().map(|task| Action::Task(at, task)));
        }
        let Some(mut change) = self.1.get(*changes).copied() else {
            return;
        };
        let pods = change.pod().map_or(1, |_| world.pods.len());
        for index in 0..pods {
            if let Some(pod) = change.pod() {
                *pod = index;
            }
            actions.extend(world.is_possible(change).then_some(Action::Change(change)));
        }
    }

    fn next_state(&self, last: &Self::State, action: Action) -> Option<Self::State> {
        let (mut world, mut changes) = last.clone();
        changes += usize::from(matches!(action, Action::Change(_)));
        perform(&mut world, action);
        Some((world, changes))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("guarantees", |_, state: &(World, _)| {
            state.0.verdict().is_none()
        })]
    }
}

fn perform(world: &mut World, action: Action) {
    match action {
        Action::Task(at, task) => world.perform(at, task),
        Action::Change(change) => world.change(change),
    }
}

/// Asserts the guarantees for every order of messages, and for every time of each change.
fn explore(setup: Setup, changes: &[Change]) {
    let mut world = World::warm(Setup {
        latency: Duration::ZERO,
        ..setup
    });
    let checker = Exploration(world.clone(), changes.to_vec()).checker();
    let checker = checker.finish_when(HasDiscoveries::AnyFailures);
    let checker = checker.spawn_dfs().join();
    if let Some(path) = checker.discovery("guarantees") {
        world.log.enable();
        for action in path.into_actions() {
            perform(&mut world, action);
        }
        panic!("{:?} after {changes:?} in {setup:?}", world.verdict());
    }
    let states = checker.unique_state_count();
    assert!(checker.is_done() && states > 20, "{states} states");
}

const PAIR: Setup = Setup {
    replicas: 2,
    ..SETUP
};

/// The faults and operations that can interrupt a rollout. The index of the Pod is a placeholder.
const INTERRUPTIONS: &[Change] = &[
    Change::Crash(0),
    Change::Exit(0),
    Change::Break(0),
    Change::CrashLoop(0),
    Change::Delete(0),
    Change::ForceDelete(0),
    Change::LoseNode(0),
    Change::LoseCall(0),
    Change::Stall(0, Channel::State),
    Change::Stall(0, Channel::Call),
    Change::Stall(0, Channel::Peers),
    Change::Outage(45),
    Change::Obsolete(Old),
    Change::Access(Access::Unreachable, 60),
    Change::Access(Access::Missing, 60),
    Change::Access(Access::ReadOnly, 60),
    Change::Scale(1),
    Change::Scale(3),
    Change::Image(Image::V2),
    Change::Secret,
    Change::Retry,
    Change::Promote,
    Change::Reset,
    Change::Forge,
    Change::Edit(Old),
    Change::Edit(Newer),
    Change::Edit(Typo),
];

#[test]
fn good_reload_survives_any_interruption() {
    for change in INTERRUPTIONS {
        explore(PAIR, &[Change::Edit(New), *change]);
    }
}

#[test]
fn bad_reload_survives_any_interruption() {
    for change in INTERRUPTIONS {
        explore(PAIR, &[Change::Edit(Unhealthy), *change]);
    }
}

#[test]
fn signal_survives_any_interruption() {
    let setup = Setup {
        reload: Reload::Signal,
        ..PAIR
    };
    for edit in [New, Typo] {
        for change in INTERRUPTIONS {
            explore(setup, &[Change::Edit(edit), *change]);
        }
    }
}

#[test]
fn labeled_pods_survive_any_interruption() {
    for (reload, edit) in [
        (Reload::Confirming, Change::Edit(Unready)),
        (Reload::None, Change::Release(Typo, Image::V2)),
    ] {
        for change in INTERRUPTIONS {
            let setup = Setup {
                reload,
                is_labeled: true,
                ..PAIR
            };
            explore(setup, &[edit, *change]);
        }
    }
}

#[test]
fn stale_member_cannot_propose_earlier_edit() {
    let stall = Change::Stall(0, Channel::ConfigMaps);
    explore(PAIR, &[stall, Change::Edit(New), Change::Edit(Newer)]);
}

#[test]
#[ignore = "needs minutes of CPU time: run make soak"]
fn soak_every_edit_survives_any_interruption() {
    for reload in [Reload::Confirming, Reload::Signal, Reload::Restart] {
        for edit in [New, Rejected, Typo, Unhealthy, OutOfMemory] {
            for change in INTERRUPTIONS {
                explore(Setup { reload, ..PAIR }, &[Change::Edit(edit), *change]);
            }
        }
    }
}

fn random_setup(rng: &mut fastrand::Rng) -> Setup {
    use Strategy::{OnDelete, Recreate, Replace, Surge};
    let is_labeled = rng.bool();
    let third = if is_labeled {
        Reload::None
    } else {
        Reload::Restart
    };
    let reloads = [Reload::Confirming, Reload::Signal, third];
    let strategies = [Surge, Surge, Surge, Replace, Replace, Recreate, OnDelete];
    Setup {
        replicas: rng.usize(1..=5),
        budget: Count(rng.choice([1, 1, 2]).unwrap()),
        reload: rng.choice(reloads).unwrap(),
        is_labeled,
        strategy: rng.choice(strategies).unwrap(),
        min_ready_seconds: rng.choice([0, 0, 10]).unwrap(),
        leader: rng.bool().then_some(0),
        has_tcp_probe: rng.u8(..5) == 0,
        has_cache: is_labeled || rng.u8(..4) != 0,
        has_quorum: false,
        probe: secs(rng.choice([1, 1, 5]).unwrap()),
        latency: Duration::from_millis(rng.choice([0, 5, 50, 300]).unwrap()),
    }
}

fn random_change(rng: &mut fastrand::Rng, world: &World) -> Change {
    let bad = [
        SlowlyHarmful,
        Rejected,
        Typo,
        Unhealthy,
        Unready,
        OutOfMemory,
    ];
    let edit = if rng.bool() {
        rng.choice([Old, New, New, Newer, NeedsV2, StartOnly])
    } else {
        rng.choice(bad)
    };
    let edit = edit.unwrap();
    let images = [Image::V1, Image::V2, Image::V2, Image::StrictV2];
    let image = rng.choice(
        images
            .into_iter()
            .chain([Image::Broken, Image::Missing])
            .collect::<Vec<_>>(),
    );
    let access = [
        Access::Unreachable,
        Access::Missing,
        Access::ReadOnly,
        Access::Damaged,
    ];
    let duration = rng.choice([10, 45, 400]).unwrap();
    let mut change = match rng.u8(..24) {
        0..7 => Change::Edit(edit),
        7 => Change::Image(image.unwrap()),
        8 => Change::Release(edit, image.unwrap()),
        9 => Change::Scale(rng.u8(0..=5)),
        10 => Change::Outage(duration),
        11 => Change::Access(rng.choice(access).unwrap(), duration),
        12 => Change::Stall(0, rng.choice(CHANNELS).unwrap()),
        13 => {
            let rare = [
                Change::Rename(edit),
                Change::RestartPods,
                Change::BadSecret,
                Change::Overload(New),
                Change::Obsolete(New),
                Change::HideWorkload,
            ];
            rng.choice(rare).unwrap()
        }
        _ => *rng.choice(INTERRUPTIONS).unwrap(),
    };
    if let Some(pod) = change.pod() {
        let active: Vec<_> = world.active().map(|(index, _)| index).collect();
        *pod = rng.choice(active).unwrap_or(0);
    }
    change
}

/// Runs the schedule of a seed, which has up to seven changes. Returns the world and the number of changes.
fn simulate(seed: u64, has_timeline: bool) -> (World, usize) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut world = World::warm(random_setup(&mut rng));
    if has_timeline {
        world.log.enable();
    }
    let changes = rng.usize(1..=7);
    let mut next_change = (0, world.now);
    while next_change.0 < changes || !world.has_ended() {
        let (at, tasks) = world.next_tasks();
        if world.violation().is_some() {
            break;
        } else if next_change.0 < changes && next_change.1 <= at {
            world.now = next_change.1;
            world.change(random_change(&mut rng, &world));
            let longest = rng
                .choice([2_000, 15_000, 50_000, 100_000, 700_000])
                .unwrap();
            let pause = Duration::from_millis(rng.u64(..longest));
            next_change = (next_change.0 + 1, world.now + pause);
        } else {
            world.perform(at, rng.choice(tasks).unwrap());
        }
    }
    (world, next_change.0)
}

/// Asserts the guarantees for each seed. A failure shows the timeline of the shortest schedule.
fn assert_schedules(seeds: Range<u64>) {
    let mut failures = BTreeMap::<Guarantee, Vec<_>>::new();
    for seed in seeds {
        let (world, changes) = simulate(seed, false);
        if let Some(guarantee) = world.verdict() {
            let size = (changes, world.pods.len(), seed);
            failures.entry(guarantee).or_default().push(size);
        }
    }
    for seeds in failures.values_mut() {
        seeds.sort_unstable();
    }
    if let Some((.., seed)) = failures.values().flatten().min() {
        let (world, _) = simulate(*seed, true);
        let shortest = failures.iter().map(|(guarantee, all)| {
            let seeds: Vec<_> = all.iter().take(8).map(|it| it.2).collect();
            (guarantee, all.len(), seeds)
        });
        panic!(
            "seed {seed} violates {:?} in {:?}\nfailures and their shortest seeds: {:?}",
            world.verdict(),
            world.setup,
            shortest.collect::<Vec<_>>()
        );
    }
}

#[test]
fn guarantees_hold_in_random_schedules() {
    assert_schedules(0..10_000);
}

#[test]
#[ignore = "needs minutes of CPU time: run make soak"]
fn soak_guarantees_hold_in_many_random_schedules() {
    assert_schedules(10_000..100_000);
}
