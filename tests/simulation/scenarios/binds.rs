//! Changes bound Services during other work. The world checks that the programs load each change in time.

use std::time::Duration;

use kubesup_rollout::Load;
use kubesup_rollout::RolloutPhase::{Complete, Failed};

use crate::secs;
use crate::world::Edit::{New, Old, Rejected, Unhealthy};
use crate::world::{CHART, Change, Excuse, ProbeTarget, Reload, SETUP, SecretSource, Setup, World};

const SLOW_DRAIN: Setup = Setup {
    has_binds: true,
    probe: secs(20),
    ..SETUP
};

fn replace_backends_for_a_minute(world: &mut World) {
    for _ in 0..30 {
        world.replace_backends();
        world.run(2);
    }
}

#[test]
fn endpoints_precede_retry_and_do_not_starve_fix() {
    let mut world = World::new(Setup {
        has_binds: true,
        has_canary: false,
        ..CHART
    });
    world.change(Change::Edit(Rejected));
    replace_backends_for_a_minute(&mut world);
    world.change(Change::Edit(New));
    replace_backends_for_a_minute(&mut world);
    assert!(world.all_run(New));
}

#[test]
fn draining_programs_load_endpoints_and_restart_once() {
    for has_canary in [true, false] {
        let mut world = World::new(Setup {
            has_canary,
            ..SLOW_DRAIN
        });
        world.change(Change::Secret);
        replace_backends_for_a_minute(&mut world);
        world.settle();
        assert_eq!(world.log.restarts.len(), 3);
    }
}

#[test]
fn edit_after_drain_stops_at_canary_or_completes() {
    let mut world = World::new(Setup {
        reload: Reload::Restart,
        ..SLOW_DRAIN
    });
    world.change(Change::Edit(Unhealthy));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Unhealthy).len(), 1);
    world.change(Change::Edit(New));
    world.assert_settles(Complete, New);
    assert_eq!(world.log.fewest_working, Some(2));
}

#[test]
fn revert_during_drain_frees_slot() {
    let mut world = World::new(Setup {
        reload: Reload::Restart,
        ..SLOW_DRAIN
    });
    world.change(Change::Edit(Unhealthy));
    world.within(30, |it| !it.log.restarts.is_empty());
    world.change(Change::Edit(Old));
    world.assert_settles(Complete, Old);
    assert!(world.log.selectors(Unhealthy).is_empty());
    assert!(world.group().rows.values().all(|it| it.slot.is_none()));
}

#[test]
fn member_that_awaits_restart_for_endpoints_is_pending() {
    let mut world = World::new(Setup {
        reload: Reload::Restart,
        ..SLOW_DRAIN
    });
    world.replace_backends();
    world.run(5);
    let rows = &world.group().rows;
    let waiting: Vec<_> = rows
        .values()
        .filter(|it| it.slot.is_none())
        .map(|it| it.load)
        .collect();
    assert_eq!(waiting, [Load::Pending; 2]);
    world.assert_settles(Complete, Old);
    assert!(
        world
            .group()
            .rows
            .values()
            .all(|it| it.load == Load::Loaded)
    );
}

#[test]
fn edit_that_awaits_check_setting_proceeds_during_update() {
    let mut world = World::new(Setup {
        prefers_check_hook: false,
        ..SLOW_DRAIN
    });
    world.change(Change::Edit(New));
    world.run(4);
    world.replace_backends();
    world.run(2);
    world.change(Change::RestartPods);
    world.assert_settles(Complete, New);
    assert_eq!(*world.excuses(), [Excuse::StaleView].into());
}

#[test]
fn reload_for_endpoints_loads_mounted_secret_without_slot() {
    let mut world = World::new(Setup {
        has_binds: true,
        ..CHART
    });
    world.change(Change::Secret);
    world.replace_backends();
    world.assert_settles(Complete, Old);
    assert_eq!(*world.excuses(), [Excuse::MountedSecret].into());
}

/// A program that restarts for its endpoints, and keeps its slot for a while afterward.
const RESTARTING: Setup = Setup {
    has_binds: true,
    reload: Reload::Restart,
    min_ready_seconds: 20,
    ..SETUP
};

#[test]
fn second_restart_with_one_slot_waits_for_unavailable_peer() {
    let mut world = World::new(RESTARTING);
    world.replace_backends();
    world.run(10);
    world.change(Change::CrashLoop((world.log.restarts[0] + 1) % 3));
    world.run(16);
    world.replace_backends();
    world.run(10);
    assert_eq!(world.log.fewest_working, Some(2));
}

#[test]
fn recovered_member_keeps_slot_during_second_restart() {
    let mut world = World::new(Setup {
        probe_target: ProbeTarget::Port,
        ..RESTARTING
    });
    world.replace_backends();
    world.run(2);
    world.change(Change::Crash(world.log.restarts[0]));
    world.run(27);
    world.replace_backends();
    world.settle();
    assert!(world.excuses().is_empty());
}

#[test]
fn terminating_pod_keeps_secret_that_it_was_reloading() {
    // The endpoints change during or after the reload.
    for delay in [0, 1] {
        let mut world = World::new(Setup {
            has_canary: false,
            secret: SecretSource::Files,
            ..SLOW_DRAIN
        });
        world.change(Change::Secret);
        world.advance(Duration::from_millis(200), |_| false);
        world.change(Change::Delete(0));
        world.run(delay);
        world.replace_backends();
        world.run(2);
        assert_eq!(world.pods[0].program().unwrap().content.secret, 1);
        world.settle();
    }
}
