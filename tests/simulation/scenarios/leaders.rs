//! Tests that a revision becomes stable only if a leader has worked with it.

use kubesup_rollout::RolloutPhase::{Complete, Failed};
use kubesup_rollout::{Stage, Verdict};

use super::faults::success;
use crate::world::Edit::{CrashesLeader, HangsLeader, NeedsV2, New, Old, Rejected, Typo};
use crate::world::{Change, Edit, Excuse, Image, Reload, SETUP, Setup, World};

/// A singleton worker, whose followers are healthy without a leader.
const WORKER: Setup = Setup {
    has_leader: true,
    reload: Reload::Restart,
    ..SETUP
};

fn stable(world: &World) -> Edit {
    Edit::of(world.group().stable)
}

fn is_led_with(world: &World, edit: Edit) -> bool {
    world.all_run(edit) && world.leader().is_some()
}

/// Returns whether every member has reported the edit, and has freed its slot.
fn has_spread(world: &World, edit: Edit) -> bool {
    let mut rows = world.group().rows.values();
    rows.all(|row| Edit::of(row.revision) == edit && row.slot.is_none())
}

/// Returns a worker after `--wait` has failed for a release of this edit.
fn after_bad_release(edit: Edit) -> World {
    let mut world = World::new(WORKER);
    world.change(Change::Release(edit, Image::V2));
    // Up to three leaders hang for two minutes each.
    world.within(400, |it| matches!(it.verdict(), Verdict::NoLeader(_)));
    world.run(70);
    assert_eq!(stable(&world), Old);
    world
}

/// Undoes the release, and asserts that the restored Pods start only with the stable revision.
fn assert_undo_holds_edit(world: &mut World, seconds: u64) {
    let first_restored = world.pods.len();
    world.change(Change::Image(Image::V1));
    world.within(seconds, |it| is_led_with(it, Old) && it.is_held());
    for (index, edit) in &world.log.starts {
        assert!(*index < first_restored || *edit == Old, "Pod {index}");
    }
}

#[test]
fn undo_recovers_from_release_that_harms_leader() {
    // Each crash of a leader restarts the followers, which delays the rolling update.
    for (edit, seconds) in [(HangsLeader, 60), (CrashesLeader, 300)] {
        let mut world = after_bad_release(edit);
        assert_undo_holds_edit(&mut world, seconds);
    }
}

/// Returns a worker in which one Pod of a bad release is starting with the stable revision.
fn after_fallback_in_release(edit: Edit) -> World {
    let mut world = World::new(WORKER);
    world.change(Change::Release(edit, Image::V2));
    world.within(400, |it| {
        matches!(it.verdict(), Verdict::NoLeader(_)) && has_spread(it, edit)
    });
    // The next container's program exits before it is healthy, as it can after an immediate promotion.
    let (index, _) = world.active().next().unwrap();
    world.change(Change::Crash(index));
    world.log.starts.clear();
    world.within(60, |it| it.log.starts.contains(&(index, edit)));
    world.change(Change::Exit(index));
    world.within(60, |it| it.log.starts.contains(&(index, Old)));
    world
}

#[test]
fn undo_holds_edit_after_fallback_in_release() {
    let mut world = after_fallback_in_release(HangsLeader);
    // The Pod becomes ready after the undo, and before a restored Pod joins.
    world.run(3);
    assert_undo_holds_edit(&mut world, 60);
}

#[test]
fn container_reloads_edit_of_release_before_it_is_ready() {
    let mut world = after_fallback_in_release(HangsLeader);
    let (index, _) = *world.log.starts.last().unwrap();
    world.within(30, |it| it.pods[index].is_available());
    assert_eq!(world.pods[index].loaded(), Some(HangsLeader));
}

#[test]
fn undo_holds_edit_after_rollback_in_release() {
    let mut world = after_bad_release(CrashesLeader);
    world.within(400, |it| is_led_with(it, Old) && it.gate() == Failed);
    assert_undo_holds_edit(&mut world, 60);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn revert_or_fix_recovers_from_release_that_harms_leader() {
    for edit in [HangsLeader, CrashesLeader] {
        for fix in [Old, New] {
            let mut world = after_bad_release(edit);
            world.change(Change::Edit(fix));
            world.within(400, |it| is_led_with(it, fix) && it.gate() == Complete);
        }
    }
}

#[test]
fn wrong_fix_does_not_make_release_stable() {
    let mut world = after_bad_release(HangsLeader);
    world.change(Change::Edit(Rejected));
    world.run(200);
    assert_eq!((world.gate(), stable(&world)), (Failed, Old));
    world.change(Change::Image(Image::V1));
    world.within(60, |it| is_led_with(it, Old));
}

#[test]
fn wrong_fix_rolls_back_past_edit_that_hangs_leader() {
    for fix in [Rejected, Typo, CrashesLeader] {
        let mut world = World::new(WORKER);
        world.change(Change::Edit(HangsLeader));
        world.within(90, |it| has_spread(it, HangsLeader));
        world.run(10);
        world.change(Change::Edit(fix));
        world.within(400, |it| is_led_with(it, Old) && it.gate() == Failed);
    }
}

#[test]
fn new_follower_does_not_return_to_edit_without_leader() {
    let mut world = World::new(WORKER);
    world.change(Change::Edit(HangsLeader));
    world.within(90, |it| has_spread(it, HangsLeader));
    world.change(Change::Scale(4));
    world.run(10);
    assert_eq!(world.pods[3].loaded(), Some(HangsLeader));
    world.change(Change::Edit(Rejected));
    world.within(200, |it| is_led_with(it, Old));
}

#[test]
fn reloaded_leader_needs_window_with_edit() {
    let mut world = World::new(Setup {
        reload: Reload::Confirming,
        ..WORKER
    });
    world.change(Change::Edit(New));
    world.within(60, |it| has_spread(it, New));
    world.change(Change::Edit(Rejected));
    world.within(30, |it| it.gate() == Failed);
    assert_eq!(stable(&world), Old);
}

#[test]
fn promoted_edit_is_not_stable_without_leader() {
    let mut world = World::new(WORKER);
    world.change(Change::Edit(HangsLeader));
    world.run(3);
    world.change(Change::Promote);
    world.run(200);
    assert_eq!(world.group().stage, Stage::Promoted);
    assert_eq!(stable(&world), Old);
    world.change(Change::Edit(Old));
    world.within(120, |it| is_led_with(it, Old) && it.gate() == Complete);
}

#[test]
fn fix_completes_first_deployment_that_hangs_leader() {
    let mut world = World::cold(WORKER);
    world.log.enable();
    world.change(Change::Edit(HangsLeader));
    world.run(100);
    assert_ne!(world.gate(), Complete);
    world.change(Change::Edit(New));
    world.within(200, |it| is_led_with(it, New) && it.gate() == Complete);
}

#[test]
fn good_edit_and_release_complete() {
    for replicas in [1, 3] {
        for reload in [Reload::Restart, Reload::Confirming, Reload::Signal] {
            let mut world = World::new(Setup {
                replicas,
                reload,
                ..WORKER
            });
            assert_eq!(world.gate(), Complete);
            world.change(Change::Edit(New));
            world.within(100, |it| it.gate() == success(reload));
            world.change(Change::Release(NeedsV2, Image::StrictV2));
            world.within(100, |it| stable(it) == NeedsV2);
            assert!(is_led_with(&world, NeedsV2));
        }
    }
}

#[test]
fn typo_just_after_good_release_keeps_release() {
    let mut world = World::new(WORKER);
    world.change(Change::Release(NeedsV2, Image::StrictV2));
    world.within(60, |it| it.all_run(NeedsV2));
    world.change(Change::Edit(Typo));
    world.within(100, |it| stable(it) == NeedsV2 && is_led_with(it, NeedsV2));
    assert!(world.log.selectors(Old).is_empty());
}

#[test]
fn follower_leaves_failed_edit_despite_unavailable_peer() {
    let mut world = World::new(Setup {
        replicas: 4,
        min_ready_seconds: 10,
        ..WORKER
    });
    world.change(Change::Edit(CrashesLeader));
    world.within(600, |it| it.group().failure().is_some());
    let (returned, _) = world.active().find(|it| it.1.files() == Some(Old)).unwrap();
    world.change(Change::Break(returned));
    world.within(900, |it| {
        let mut pods = it.working();
        it.working().count() == 3 && pods.all(|pod| pod.loaded() == Some(Old))
    });
    world.settle();
    assert!(!world.excuses().contains(&Excuse::UnavailablePeer));
}
