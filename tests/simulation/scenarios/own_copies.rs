//! Gives Pods different own copies. Neither a rollback nor a start may return to one that the group has left.

use kubesup_rollout::MaxUnavailable;

use super::starts::LARGE;
use crate::secs;
use crate::world::Edit::{self, New, Newer, Old, OutOfMemory, Typo, Unready};
use crate::world::{Change, Image, Pod, ProbeTarget, SETUP, Setup, World};

/// Each setup with two good edits in both orders, because the order of their IDs must not matter.
fn cases() -> impl Iterator<Item = (Setup, Edit, Edit)> {
    let setups = [SETUP, LARGE].into_iter();
    setups.flat_map(|it| [(it, New, Newer), (it, Newer, New)])
}

fn serving(world: &World, edit: Edit) -> usize {
    let has_edit = |pod: &&Pod| pod.is_available() && pod.loaded() == Some(edit);
    world.working().filter(has_edit).count()
}

/// Begins a release with the first edit, and applies the second one when a new Pod is available.
fn interrupted_release(setup: Setup, first: Edit, second: Edit) -> World {
    let mut world = World::new(setup);
    world.change(Change::Release(first, Image::V2));
    world.within(60, |it| serving(it, first) > 0);
    world.change(Change::Edit(second));
    world
}

fn fail_typo(world: &mut World) {
    world.change(Change::Edit(Typo));
    world.within(120, |it| it.group().failure().is_some());
    world.settle();
}

/// Replaces a Pod that runs this edit, and returns the edit with which the new Pod becomes available.
fn replace(world: &mut World, edit: Edit) -> Option<Edit> {
    let old = world.active().find(|(_, it)| it.loaded() == Some(edit));
    let (old, new) = (old.unwrap().0, world.pods.len());
    world.change(Change::Delete(old));
    world.within(60, |it| it.pods.get(new).is_some_and(Pod::is_available));
    world.pods[new].loaded()
}

#[test]
fn new_pod_gets_newest_edit_of_release() {
    for (setup, first, second) in cases() {
        let mut world = interrupted_release(setup, first, second);
        world.within(300, |it| serving(it, second) == setup.replicas - 1);
        fail_typo(&mut world);
        assert_ne!(serving(&world, first), 0);
        assert_eq!(replace(&mut world, second), Some(second));
    }
}

#[test]
fn canary_keeps_edit_with_which_its_peers_have_started() {
    for (setup, first, second) in cases() {
        let mut world = interrupted_release(setup, first, second);
        world.within(300, |it| !it.is_updating() && it.all_run(second));
        assert!(world.group().canary.is_some());
        fail_typo(&mut world);
        assert!(world.all_run(second));
    }
}

#[test]
fn stalled_release_keeps_newest_edit_after_its_pods_are_replaced() {
    for (first, second) in [(New, Newer), (Newer, New)] {
        let mut world = interrupted_release(SETUP, first, second);
        world.within(60, |it| serving(it, second) > 0);
        world.change(Change::Edit(Typo));
        world.run(60);
        assert_eq!([Old, first, second].map(|it| serving(&world, it)), [1; 3]);
        assert_eq!(Edit::of(world.group().stable), Old);

        let old = world.active().find(|(_, it)| it.loaded() == Some(Old));
        world.change(Change::Delete(old.unwrap().0));
        world.within(400, |it| serving(it, second) == 2);
        world.settle();
        let holders = world.active().filter(|(_, it)| it.loaded() == Some(second));
        for index in holders.map(|(index, _)| index).collect::<Vec<_>>() {
            world.change(Change::Delete(index));
        }
        world.within(10, |it| serving(it, second) == 0);
        world.settle();
        assert_eq!([first, second].map(|it| serving(&world, it)), [1, 2]);
    }
}

#[test]
fn pods_keep_proven_edit_with_which_one_has_started() {
    let mut world = World::new(Setup {
        replicas: 5,
        budget: MaxUnavailable::Count(1),
        min_ready_seconds: 10,
        ..SETUP
    });
    world.change(Change::Edit(New));
    world.within(120, |it| serving(it, New) == 2);
    assert_eq!(replace(&mut world, Old), Some(New));
    world.run(1);
    let before = serving(&world, New);
    assert!(before < 5);
    fail_typo(&mut world);
    assert!(serving(&world, New) >= before);
}

#[test]
fn readiness_with_older_revision_does_not_make_own_copy_stable() {
    for setup in [SETUP, LARGE] {
        let mut world = World::new(Setup {
            probe_target: ProbeTarget::Program,
            probe: secs(5),
            timeout: secs(60),
            ..setup
        });
        world.change(Change::Release(New, Image::V2));
        world.within(300, |it| serving(it, New) == setup.replicas - 1);
        // The last new Pod starts with an edit that keeps it unready, and the next edit kills its container.
        world.change(Change::Edit(Unready));
        world.run(25);
        world.change(Change::Edit(OutOfMemory));
        for _ in 0..400 {
            world.run(1);
            assert_ne!(Edit::of(world.group().stable), Unready);
        }
    }
}

#[test]
fn reverted_edit_does_not_become_stable() {
    for setup in [SETUP, LARGE] {
        let mut world = interrupted_release(setup, New, Old);
        world.within(300, |it| !it.is_updating());
        fail_typo(&mut world);
        assert_eq!(Edit::of(world.group().stable), Old);
    }
}

/// Returns a group in which Pod 0 is still down, and has missed a good edit and a typo.
fn after_missed_edits(setup: Setup) -> World {
    let mut world = World::new(setup);
    world.change(Change::Crash(0));
    world.pods[0].starts_at = Some(world.now + secs(600));
    world.change(Change::Edit(New));
    world.within(400, |it| Edit::of(it.group().stable) == New);
    world.change(Change::Edit(Typo));
    world.within(120, |it| it.group().failure().is_some());
    world
}

#[test]
fn restarted_container_gets_stable_revision_that_it_has_missed() {
    for setup in [SETUP, LARGE] {
        let mut world = after_missed_edits(setup);
        world.within(600, |it| it.pods[0].is_available());
        assert_eq!(world.pods[0].loaded(), Some(New));
    }
}

#[test]
fn restarted_container_avoids_outdated_cache_if_stored_copy_is_damaged() {
    for setup in [SETUP, LARGE] {
        let mut world = after_missed_edits(setup);
        for copy in world.stored_copies.values_mut() {
            copy.truncate(copy.len() / 2);
        }
        world.log.starts.clear();
        world.within(600, |it| !it.log.starts.is_empty());
        world.run(60);
        assert_eq!(serving(&world, New), setup.replicas - 1);
        assert!(!world.log.starts.contains(&(0, Old)));
        world.change(Change::Edit(Newer));
        world.within(600, |it| serving(it, Newer) == setup.replicas);
    }
}
