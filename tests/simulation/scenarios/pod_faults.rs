//! Tests that an error of one Pod does not fail an edit, in a small and in a large group.

use kubesup_rollout::RolloutPhase::{Complete, Failed};
use kubesup_rollout::Verdict;

use super::assert_no_errors;
use crate::secs;
use crate::world::Edit::{self, New, Old, Unhealthy};
use crate::world::{CHART, Change, Quirk, Reload, SETUP, Setup, World, pod_name};

/// Returns the setup as a small and as a large group.
fn sizes(setup: Setup) -> [Setup; 2] {
    [(3, None), (12, Some(6))].map(|(replicas, size_limit)| Setup {
        replicas,
        size_limit,
        window: secs(10),
        ..setup
    })
}

fn serving(world: &World, edit: Edit) -> usize {
    let pods = world.working();
    pods.filter(|pod| pod.loaded() == Some(edit)).count()
}

fn is_stable(world: &World, edit: Edit) -> bool {
    world.group().stable == edit.config_maps(0).id()
}

/// Returns the Pod that tries an edit first.
fn first_canary(setup: Setup) -> usize {
    let mut world = World::new(setup);
    world.change(Change::Edit(New));
    world.within(30, |it| !it.log.selectors(New).is_empty());
    world.log.selectors(New)[0]
}

/// Returns the Pod that tries an edit first, and another Pod.
fn canary_and_follower(setup: Setup) -> [usize; 2] {
    let canary = first_canary(setup);
    [canary, (canary + 1) % setup.replicas]
}

#[track_caller]
fn assert_names_full_disk(world: &World, index: usize) {
    let Verdict::Rejected { pod, rejection } = world.verdict() else {
        panic!("{:?}", world.verdict());
    };
    assert_eq!(pod, pod_name(index));
    assert!(
        rejection.reason.contains("the disk is full"),
        "{rejection:?}"
    );
}

#[test]
fn edit_passes_pod_with_full_disk_which_follows_later() {
    let restarting = Setup {
        reload: Reload::Restart,
        has_check: false,
        ..SETUP
    };
    for setup in [SETUP, CHART, restarting].into_iter().flat_map(sizes) {
        for faulty in canary_and_follower(setup) {
            let mut world = World::new(setup);
            world.pods[faulty].has_full_disk = true;
            world.change(Change::Edit(New));
            world.within(150, |it| serving(it, New) == setup.replicas - 1);
            world.run(600);
            assert_eq!(world.group().failure(), None);
            assert_eq!(world.gate_result(), Some(Failed));
            assert_names_full_disk(&world, faulty);
            assert!(world.errors(faulty).concat().contains("the disk is full"));
            assert_eq!(serving(&world, Old), 1);
            assert!(!world.log.restarts.contains(&faulty));
            assert_no_errors(&mut world);

            world.pods[faulty].has_full_disk = false;
            world.within(400, |it| it.all_run(New));
            world.assert_settles(Complete, New);
        }
    }
}

#[test]
fn pod_with_full_disk_does_not_delay_stable_revision() {
    for setup in sizes(SETUP) {
        for faulty in canary_and_follower(setup) {
            let mut world = World::new(setup);
            world.pods[faulty].has_full_disk = true;
            world.change(Change::Edit(New));
            world.within(120, |it| is_stable(it, New));
            assert_names_full_disk(&world, faulty);
        }
    }
}

#[test]
fn repaired_pod_does_not_become_second_canary() {
    for setup in sizes(SETUP) {
        let setup = Setup {
            window: secs(60),
            ..setup
        };
        let (faulty, mut world) = (first_canary(setup), World::new(setup));
        world.pods[faulty].has_full_disk = true;
        world.change(Change::Edit(New));
        world.within(60, |it| serving(it, New) == 1);
        world.pods[faulty].has_full_disk = false;
        world.run(50);
        assert_eq!(world.log.selectors(New).len(), 1);
        world.assert_settles(Complete, New);
    }
}

#[test]
fn bad_edit_still_fails_next_to_full_disk() {
    for setup in sizes(SETUP) {
        let (faulty, mut world) = (first_canary(setup), World::new(setup));
        world.pods[faulty].has_full_disk = true;
        world.change(Change::Edit(Unhealthy));
        world.assert_settles(Failed, Old);
        assert_ne!(world.group().failure().unwrap().pod, pod_name(faulty));
        assert_eq!(world.log.selectors(Unhealthy).len(), 1);
    }
}

#[test]
fn edit_that_fits_no_disk_is_reported_and_never_stable() {
    for setup in sizes(SETUP) {
        let mut world = World::new(setup);
        for pod in &mut world.pods {
            pod.has_full_disk = true;
        }
        world.change(Change::Edit(New));
        world.run(700);
        assert!(matches!(world.verdict(), Verdict::Rejected { .. }));
        assert!(is_stable(&world, Old) && world.all_run(Old));
        world.change(Change::Edit(Old));
        world.assert_settles(Complete, Old);
    }
}

/// Returns a group in which no Pod is available with `Old`. With `is_healthy`, the health checks still pass.
fn outage(setup: Setup, is_healthy: bool) -> World {
    let mut world = World::new(setup);
    if is_healthy {
        world.set_quirk(Some(Quirk::UnreadyWithOld));
    } else {
        world.change(Change::Obsolete(Old));
    }
    world.within(90, |it| it.pods.iter().all(|pod| !pod.is_available()));
    world
}

/// Asserts that a fix for an outage of all Pods stays, although `prepare` keeps it from one Pod.
fn assert_fix_stays(prepare: fn(&mut World, usize)) {
    let cases = sizes(SETUP).map(|setup| [(setup, true), (setup, false)]);
    for (setup, is_healthy) in cases.concat() {
        let mut world = outage(setup, is_healthy);
        world.change(Change::Edit(New));
        world.within(60, |it| !it.log.selectors(New).is_empty());
        let faulty = (world.log.selectors(New)[0] + 1) % setup.replicas;
        prepare(&mut world, faulty);
        let is_repaired = |it: &World| serving(it, New) == setup.replicas - 1;
        world.within(120, |it| is_repaired(it) || it.group().failure().is_some());
        assert_eq!(world.group().failure(), None);
        world.advance(secs(400), |it| !is_repaired(it));
        assert!(is_repaired(&world) && is_stable(&world, New));
        let Verdict::Rejected { pod, .. } = world.verdict() else {
            panic!("{:?}", world.verdict());
        };
        assert_eq!(pod, pod_name(faulty));
    }
}

#[test]
fn down_pod_with_full_disk_does_not_undo_fix() {
    assert_fix_stays(|world, index| world.pods[index].has_full_disk = true);
}

#[test]
fn down_pod_that_fails_check_does_not_undo_fix() {
    assert_fix_stays(|world, index| world.pods[index].fails_check = true);
}

#[test]
fn unready_group_retries_fix_that_its_canary_rejected() {
    for setup in sizes(SETUP) {
        let mut world = outage(setup, true);
        for pod in &mut world.pods {
            pod.fails_check = true;
        }
        world.change(Change::Edit(New));
        world.within(60, |it| it.group().failure().is_some());
        for pod in &mut world.pods {
            pod.fails_check = false;
        }
        world.within(420, |it| it.all_run(New));
    }
}
