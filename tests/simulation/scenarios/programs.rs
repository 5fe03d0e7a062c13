//! Tests rollouts to programs that warn, exit or have never worked.

use kubesup_rollout::RolloutPhase::{self, Complete, Failed};

use crate::secs;
use crate::world::Edit::{Invalid, New, Old, Typo, Unhealthy, Unready};
use crate::world::Reload::{Confirming, Restart, Signal};
use crate::world::{
    Change, Channel, Edit, ProbeTarget, Quirk, Reload, SETUP, SecretSource, Setup, World,
};

/// A group with short timeouts, whose programs load a Secret as they load an edit.
pub(super) const QUICK: Setup = Setup {
    window: secs(10),
    timeout: secs(60),
    secret: SecretSource::Files,
    ..SETUP
};

pub(super) fn quick(replicas: usize, reload: Reload) -> World {
    World::new(Setup {
        replicas,
        reload,
        ..QUICK
    })
}

/// Runs until the rollout has ended with this outcome and edit, and every member has observed that.
#[track_caller]
pub(super) fn finish(world: &mut World, outcome: RolloutPhase, edit: Edit) {
    world.within(300, |it| {
        it.all_run(edit) && it.gate() == outcome && it.summary().waiting.is_none()
    });
    world.run(3);
}

#[test]
fn warning_stops_edit_at_canary() {
    let mut world = World::new(QUICK);
    world.set_quirk(Some(Quirk::Warns));
    world.change(Change::Edit(New));
    finish(&mut world, Failed, Old);
    assert_eq!(world.log.selectors(New), [2]);
}

#[test]
fn warning_in_last_window_fails_edit() {
    let mut world = World::new(QUICK);
    world.change(Change::Edit(New));
    world.within(30, |it| it.all_run(New));
    world.run(5);
    world.pods[2].quirk = Some(Quirk::Warns);
    world.within(15, |it| it.gate() == Failed);
}

#[test]
fn single_member_starts_once_with_bad_edit() {
    let mut world = quick(1, Restart);
    world.change(Change::Edit(New));
    finish(&mut world, Complete, New);
    world.change(Change::Edit(Typo));
    world.assert_settles(Failed, New);
    assert_eq!(world.log.starts, [(0, New), (0, Typo), (0, New)]);
}

#[test]
fn first_deployment_restarts_with_fix_before_timeout() {
    for (edit, reload) in [
        (Invalid, Restart),
        (Typo, Restart),
        (Unhealthy, Restart),
        (Unhealthy, Signal),
    ] {
        let mut world = World::cold(Setup {
            replicas: 2,
            reload,
            ..QUICK
        });
        world.log.enable();
        world.change(Change::Edit(edit));
        world.run(7);
        world.log.starts.clear();
        world.change(Change::Edit(New));
        world.within(10, |it| it.all_run(New));
        finish(&mut world, Complete, New);
        assert_eq!(world.log.starts.iter().filter(|it| it.1 == New).count(), 2);
    }
}

#[test]
fn killed_canary_fails_target_until_retry() {
    for seconds in [0, 1, 2, 5] {
        let mut world = World::new(QUICK);
        world.change(Change::Edit(New));
        world.within(10, |it| it.group().canary.is_some());
        world.run(seconds);
        world.change(Change::Crash(2));
        finish(&mut world, Failed, Old);
        assert!(
            world
                .group()
                .failure()
                .unwrap()
                .reason
                .contains("container exited")
        );
        assert!(world.log.selectors(New).len() <= 1);
        world.change(Change::Retry);
        finish(&mut world, Complete, New);
    }
}

#[test]
fn secret_rotates_with_slots_while_target_has_failed() {
    for reload in [Confirming, Restart] {
        let mut world = quick(3, reload);
        world.change(Change::Edit(Unhealthy));
        finish(&mut world, Failed, Old);
        world.change(Change::Secret);
        world.assert_settles(Failed, Old);
        assert!(
            world
                .pods
                .iter()
                .all(|it| it.program().unwrap().content.secret == 1)
        );
        assert_eq!(world.log.fewest_working, Some(2));
        assert_eq!(world.log.count("without a slot"), 0);
    }
}

#[test]
fn unhealthy_members_need_slot_to_restart() {
    let mut world = quick(3, Restart);
    world.change(Change::Outage(66));
    world.run(60);
    world.change(Change::Secret);
    world.run(5);
    assert_eq!(world.log.starts.len(), 1);
    finish(&mut world, Complete, Old);
    assert_eq!(world.log.starts.len(), 3);
}

#[test]
fn promote_applies_target_everywhere_without_rollback() {
    let loaded = |world: &World| [0, 1, 2].map(|pod| world.pods[pod].loaded().unwrap());
    let mut world = World::new(QUICK);
    world.change(Change::Edit(Unhealthy));
    finish(&mut world, Failed, Old);
    world.change(Change::Promote);
    for seconds in [3, 100] {
        world.run(seconds);
        assert_eq!(loaded(&world), [Unhealthy; 3]);
    }
    // The promoted edit has never worked, so the others return to the stable revision while the canary tries the fix.
    world.change(Change::Edit(New));
    world.within(30, |it| loaded(it).contains(&New));
    world.run(9);
    assert_eq!(loaded(&world), [Old, Old, New]);
    finish(&mut world, Complete, New);
}

#[test]
fn revert_ends_exits_with_stable_revision() {
    for exits_with_program in [false, true] {
        let mut world = World::new(Setup {
            exits_with_program,
            ..QUICK
        });
        world.change(Change::Edit(New));
        finish(&mut world, Complete, New);
        world.set_quirk(Some(Quirk::Exits));
        world.run(60);
        world.change(Change::Edit(Old));
        world.within(45, |it| it.all_run(Old));
        finish(&mut world, Complete, Old);
    }
}

#[test]
fn readiness_probe_of_program_lengthens_and_gates_window() {
    let mut world = World::cold(Setup {
        replicas: 2,
        probe_target: ProbeTarget::Port,
        probe: secs(30),
        ..QUICK
    });
    world.log.enable();
    finish(&mut world, Complete, Old);
    // The probe fails long after `stability-window`, and just before the end of its period.
    world.setup.probe = secs(28);
    // Only the container's status shows the failure.
    world.pods[1].stalled_until[Channel::Peers as usize] = world.now + secs(120);
    world.change(Change::Edit(Unready));
    finish(&mut world, Failed, Old);
    assert!(
        world
            .group()
            .failure()
            .unwrap()
            .reason
            .contains("within 60s")
    );
    assert_eq!(world.log.selectors(Unready), [1]);
}
