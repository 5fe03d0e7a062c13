//! Interrupts the API server in small and in large groups.

use kubesup_rollout::RolloutPhase::{Complete, Failed, Progressing};

use crate::secs;
use crate::world::Edit::{self, New, Old};
use crate::world::{Access, Change, Reload, SETUP, Setup, World};

/// A group with the window of a project.
const SMALL: Setup = Setup {
    window: secs(10),
    timeout: secs(60),
    ..SETUP
};

const LARGE: Setup = Setup {
    replicas: 12,
    size_limit: Some(6),
    ..SMALL
};

fn assert_harmful_secret_stays_held(setup: Setup) {
    let mut world = World::new(setup);
    world.change(Change::BadSecret);
    world.run(300);
    let working = world.working().count();
    assert_eq!(working, setup.replicas - setup.budget.of(setup.replicas));
    // Together, the outages are longer than `rollout-timeout`.
    for seconds in [5, 40, 40] {
        world.change(Change::Access(Access::Unreachable, seconds));
        world.run(seconds + 10);
        assert_eq!(world.working().count(), working);
    }
    world.change(Change::Secret);
    world.assert_settles(Complete, Old);
}

#[test]
fn small_group_holds_harmful_secret_through_outage() {
    assert_harmful_secret_stays_held(SMALL);
}

#[test]
fn large_group_holds_harmful_secret_through_outage() {
    assert_harmful_secret_stays_held(LARGE);
}

#[test]
fn outage_does_not_release_restart() {
    let mut world = World::new(Setup {
        replicas: 4,
        reload: Reload::Restart,
        has_binds: true,
        min_ready_seconds: 50,
        ..SMALL
    });
    // The Pods restart one at a time, so the last one waits for longer than `rollout-timeout`.
    world.replace_backends();
    world.within(150, |it| it.log.restarts.len() == 3);
    world.change(Change::Access(Access::Unreachable, 5));
    world.run(30);
    assert_eq!(world.log.restarts.len(), 3);
    world.assert_settles(Complete, Old);
    assert_eq!(world.log.restarts.len(), 4);
}

/// Returns a group that has just begun its last window.
fn in_last_window(setup: Setup) -> World {
    let mut world = World::new(setup);
    world.change(Change::Edit(New));
    world.within(90, |it| it.all_run(New));
    world.run(4);
    assert_eq!(world.gate(), Progressing);
    world
}

/// Lets a Pod fail during an outage, and reconnect as late as its backoff allows.
fn assert_late_member_fails_edit(setup: Setup) {
    for (outage, delay) in [(15, 22), (45, 30)] {
        for fault in [Change::Exit, Change::Crash] {
            let mut world = in_last_window(setup);
            let pod = usize::from(world.planner() == Some(0));
            world.change(Change::Access(Access::Unreachable, outage));
            world.change(Change::Disconnect(pod));
            world.run(1);
            world.change(fault(pod));
            world.run(outage - 1 + delay);
            assert_eq!(Edit::of(world.group().stable), Old);
            assert_eq!(world.gate(), Progressing);
            world.change(Change::Reconnect(pod));
            world.assert_settles(Failed, Old);
        }
    }
}

#[test]
fn last_window_of_small_group_outlasts_reconnection() {
    assert_late_member_fails_edit(SMALL);
}

#[test]
fn last_window_of_large_group_outlasts_reconnection() {
    assert_late_member_fails_edit(LARGE);
}

#[test]
fn good_edit_completes_one_window_after_reconnection() {
    for setup in [SMALL, LARGE] {
        let mut world = in_last_window(setup);
        world.change(Change::Access(Access::Unreachable, 20));
        world.run(20 + 30 + 9);
        assert_eq!(world.gate(), Progressing);
        world.within(10, |it| it.gate() == Complete);
        world.assert_settles(Complete, New);
    }
}
