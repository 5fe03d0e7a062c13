//! Interrupts the API server in small and in large groups.

use kubesup_rollout::RolloutPhase::Complete;

use crate::secs;
use crate::world::Edit::Old;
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
