//! Tests that restarts are as gentle as a rolling update, if programs stop or start slowly.

use std::time::Duration;

use kubesup_rollout::MaxUnavailable::Count;
use kubesup_rollout::RolloutPhase::{self, Complete, Failed};
use kubesup_rollout::Wait;

use crate::secs;
use crate::world::Edit::{New, Old, Unhealthy};
use crate::world::{CHART, Change, Channel, Reload, SETUP, SecretSource, Setup, World, pod_name};

/// A program whose open connections outlast `rollout-timeout` and a stability window.
const LONG_DRAIN: Setup = Setup {
    reload: Reload::Restart,
    shutdown: secs(570),
    ..SETUP
};

/// A program that needs longer to start than its stability window lasts.
const SLOW_START: Setup = Setup {
    reload: Reload::Restart,
    startup: secs(20),
    window: secs(10),
    budget: Count(1),
    ..SETUP
};

/// Runs until the condition holds, and returns the highest number of programs that were restarting together.
#[track_caller]
fn most_restarting(world: &mut World, seconds: u64, condition: impl Fn(&World) -> bool) -> usize {
    let most = std::cell::Cell::new(0);
    world.within(seconds, |world| {
        let restarting = world.active().filter(|(_, pod)| {
            pod.program()
                .is_none_or(|it| it.is_leaving || it.up_at.is_some())
        });
        most.set(most.get().max(restarting.count()));
        condition(world)
    });
    most.get()
}

/// Returns a group in the last stability window of [`New`].
fn in_last_window(setup: Setup) -> World {
    let mut world = World::new(setup);
    world.change(Change::Edit(New));
    world.within(2000, |it| it.all_run(New));
    world.run(2);
    world
}

/// Makes all members notice a harm before they learn of each other's failures.
fn delay_state(world: &mut World) {
    for index in 0..world.pods.len() {
        world.change(Change::Stall(index, Channel::State));
    }
}

#[test]
fn status_names_pod_with_long_drain() {
    let mut world = World::new(LONG_DRAIN);
    world.change(Change::Edit(New));
    world.run(30);
    let drain = Wait::Drain(vec![pod_name(2)], secs(600));
    assert_eq!(world.summary().waiting, Some(drain));
}

#[test]
fn long_drain_fails_no_edit_and_keeps_slot() {
    let chart = Setup {
        reload: Reload::Restart,
        shutdown: LONG_DRAIN.shutdown,
        ..CHART
    };
    for setup in [LONG_DRAIN, chart] {
        let mut world = World::new(setup);
        world.change(Change::Edit(New));
        let most = most_restarting(&mut world, 2000, |it| {
            it.gate() != RolloutPhase::Progressing
        });
        assert_eq!((world.gate(), most), (Complete, 1));
        world.assert_settles(Complete, New);
    }
}

#[test]
fn long_drain_of_parallel_rollout_fails_no_edit_and_delays_next_wave() {
    let mut world = World::new(Setup {
        has_canary: false,
        has_package: false,
        secret: SecretSource::Files,
        ..LONG_DRAIN
    });
    world.change(Change::Edit(New));
    assert_eq!(most_restarting(&mut world, 2000, |it| it.all_run(New)), 1);
    assert!(world.log.selectors(Old).is_empty());
}

#[test]
fn long_drain_for_secret_does_not_fail_edit() {
    let mut world = in_last_window(LONG_DRAIN);
    world.change(Change::Secret);
    let most = most_restarting(&mut world, 2000, |it| {
        it.gate() != RolloutPhase::Progressing
    });
    assert_eq!((world.gate(), most), (Complete, 1));
}

#[test]
fn bad_edit_after_long_drain_stops_at_canary() {
    let mut world = World::new(LONG_DRAIN);
    world.change(Change::Edit(Unhealthy));
    world.within(900, |it| it.gate() == Failed);
    assert_eq!(most_restarting(&mut world, 900, |it| it.all_run(Old)), 1);
    assert_eq!(world.log.selectors(Unhealthy), [2]);
}

#[test]
fn container_exit_during_long_drain_fails_no_edit() {
    let mut world = World::new(LONG_DRAIN);
    world.change(Change::Edit(New));
    world.run(60);
    world.change(Change::Crash(2));
    world.within(2000, |it| it.gate() != RolloutPhase::Progressing);
    assert_eq!(world.gate(), Complete);
}

#[test]
fn outage_in_last_window_restarts_programs_within_budget() {
    for (replicas, budget) in [(3, 1), (6, 2)] {
        for outage in [15, 60] {
            for is_racing in [true, false] {
                let mut world = in_last_window(Setup {
                    replicas,
                    budget: Count(budget),
                    ..SLOW_START
                });
                if is_racing {
                    delay_state(&mut world);
                }
                world.change(Change::Outage(outage));
                let most = most_restarting(&mut world, 300, |it| it.all_run(Old));
                assert!(
                    most <= budget.into(),
                    "{most} of {replicas} after {outage} s"
                );
                world.assert_settles(Failed, Old);
                world.change(Change::Retry);
                world.assert_settles(Complete, New);
            }
        }
    }
}

/// Returns the times from a harm to every Pod until the first and the last Pod work again.
fn recovery_times(setup: Setup) -> (Duration, Duration) {
    let mut world = in_last_window(setup);
    let start = world.now;
    world.change(Change::Obsolete(New));
    world.within(300, |it| it.working().count() > 0);
    let first = world.now.saturating_sub(start);
    world.within(300, |it| it.all_run(Old));
    (first, world.now.saturating_sub(start))
}

#[test]
fn harmed_pods_follow_first_repaired_pod_together() {
    // Three health checks fail, and the program stops, starts and passes its probe.
    let one_restart = secs(9) + SLOW_START.startup;
    for latency in [5, 300] {
        for replicas in [3, 8] {
            let (first, last) = recovery_times(Setup {
                replicas,
                latency: Duration::from_millis(latency),
                ..SLOW_START
            });
            assert!(first <= one_restart, "{first:?}");
            assert!(last <= first + SLOW_START.window + one_restart, "{last:?}");
        }
    }
}

#[test]
fn exit_and_reload_roll_back_without_waiting() {
    let mut world = in_last_window(SLOW_START);
    delay_state(&mut world);
    (0..3).for_each(|index| world.change(Change::Exit(index)));
    world.within(25, |it| it.all_run(Old));

    let mut world = in_last_window(Setup {
        reload: Reload::Confirming,
        ..SLOW_START
    });
    world.change(Change::Obsolete(New));
    world.run(2);
    world.within(10, |it| it.all_run(Old));
}

#[test]
fn dead_node_delays_restarts_only_if_it_exhausts_budget() {
    for (budget, expected) in [(1, 0), (2, 2)] {
        let mut world = World::new(Setup {
            budget: Count(budget),
            ..SLOW_START
        });
        world.lose_node_without_eviction(0);
        world.run(60);
        world.change(Change::Edit(New));
        world.run(600);
        let edited = world.working().filter(|pod| pod.loaded() == Some(New));
        assert_eq!(edited.count(), expected, "{budget}");
    }
}
