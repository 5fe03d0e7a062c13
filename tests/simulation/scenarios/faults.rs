//! Runs the operations in which the first design did worse than a rolling update.

use super::{DETECTION, assert_errors, assert_no_errors};
use crate::secs;
use crate::world::Edit::{Forged, NeedsV2, New, Newer, Old, SlowlyHarmful, Typo, Unhealthy};
use crate::world::{
    Change, Edit, Image, Needs, ProbeTarget, Reload, SETUP, Setup, Strategy, World,
};
use kubesup_rollout::RolloutPhase::{Complete, Failed, Progressing, Unconfirmed};
use kubesup_rollout::{RolloutPhase, Wait};

pub(super) fn group(replicas: usize, reload: Reload) -> World {
    World::new(Setup {
        replicas,
        reload,
        ..SETUP
    })
}

/// Returns the outcome of a good edit that reaches running programs.
pub(super) fn success(reload: Reload) -> RolloutPhase {
    match reload {
        Reload::Confirming | Reload::Blind | Reload::Restart => Complete,
        Reload::Signal => Unconfirmed,
    }
}

/// Returns a group of three with a confirming reload, after this change.
pub(super) fn after(change: Change) -> World {
    let mut world = World::new(SETUP);
    world.change(change);
    world
}

#[test]
fn typo_after_signal_is_unconfirmed_until_start_fails() {
    let mut world = group(3, Reload::Signal);
    world.change(Change::Edit(Typo));
    world.assert_gate_exits(80, Unconfirmed);
    world.change(Change::Scale(4));
    world.within(15, |it| it.all_run(Old));
    world.assert_settles(Failed, Old);
    assert_eq!(world.group().starts.last, Some(Old.config_maps(0).id()));
    assert!(world.log.restarts.is_empty());
    assert_no_errors(&mut world);
}

#[test]
fn revert_ends_crash_loop_of_stable_edit() {
    let mut world = after(Change::Edit(New));
    world.assert_settles(Complete, New);
    world.change(Change::Overload(New));
    let stable = world.group().stable;
    world.run(60);
    // A complete rollout is final.
    assert_eq!(
        (world.group().phase(), world.group().stable),
        (Complete, stable)
    );
    world.log.starts.clear();
    world.change(Change::Edit(Old));
    // The containers exit again before the first slot, and the kubelet's backoff has reached 40 s.
    world.within(50, |it| it.all_run(Old));
    world.assert_settles(Complete, Old);
    assert!(world.log.starts.iter().all(|it| it.1 == Old));
}

#[test]
fn pods_that_never_worked_follow_fix_immediately() {
    let mut world = after(Change::Obsolete(Old));
    world.run(20);
    (0..3).for_each(|pod| world.change(Change::Delete(pod)));
    world.run(30);
    world.change(Change::Edit(New));
    world.within(5, |it| it.all_run(New));
    world.assert_settles(Complete, New);
}

#[test]
fn edit_at_zero_replicas_replaces_stored_copy() {
    let mut world = after(Change::Scale(0));
    world.run(60);
    world.change(Change::Edit(New));
    world.change(Change::Scale(3));
    world.within(6, |it| it.all_run(New));
    world.assert_settles(Complete, New);
    assert!(world.log.selectors(Old).is_empty());
}

#[test]
fn state_from_backup_keeps_no_edit_from_new_pods() {
    // The Pods in the backup have other UIDs than the Pods of the restored workload.
    let mut production = World::new(SETUP);
    for pod in 0..3 {
        production.change(Change::Delete(pod));
        production.run(15);
    }
    production.assert_settles(Complete, Old);

    let mut world = World::cold(SETUP);
    world.log.enable();
    world.state = production.state.clone();
    world.stored_copies.clone_from(&production.stored_copies);
    world.change(Change::Edit(New));
    world.within(6, |it| it.all_run(New));
    world.assert_gate_exits(90, Complete);
    world.assert_settles(Complete, New);
    assert!(world.log.selectors(Old).is_empty());
}

#[test]
fn release_with_template_reaches_only_new_pods() {
    for image in [Image::V2, Image::StrictV2] {
        let mut world = after(Change::Release(NeedsV2, image));
        world.within(25, |it| it.all_run(NeedsV2));
        world.assert_gate_exits(90, Complete);
        world.assert_settles(Complete, NeedsV2);
        assert_eq!(world.log.selectors(NeedsV2), [3, 4, 5]);
        world.change(Change::Release(Old, Image::V1));
        world.within(25, |it| it.all_run(Old));
        world.assert_gate_exits(90, Complete);
        world.assert_settles(Complete, Old);
        assert_eq!(world.log.selectors(Old), [6, 7, 8]);
        assert_eq!(world.log.fewest_working, Some(3));
        assert!(!world.log.reasons().contains(&"RolloutFailed"));
        assert_no_errors(&mut world);
    }
}

#[test]
fn workload_without_surge_gets_edit_release_and_bad_edit() {
    let mut world = World::new(Setup {
        strategy: Strategy::Replace,
        ..SETUP
    });
    world.change(Change::Edit(New));
    world.within(60, |it| it.all_run(New));
    world.assert_gate_exits(90, Complete);

    world.change(Change::Release(NeedsV2, Image::V2));
    world.within(90, |it| it.all_run(NeedsV2));
    world.assert_gate_exits(90, Complete);
    assert_eq!(world.log.selectors(NeedsV2), [3, 4, 5]);
    assert_no_errors(&mut world);

    world.change(Change::Edit(Unhealthy));
    world.assert_gate_exits(20, Failed);
    world.within(30, |it| it.all_run(NeedsV2));
    world.assert_settles(Failed, NeedsV2);
    assert_eq!(world.log.selectors(Unhealthy).len(), 1);
    assert_errors(&mut world, DETECTION / 3);
}

#[test]
fn only_pod_applies_good_edit_and_rolls_back_bad_edit() {
    let mut world = group(1, Reload::Confirming);
    world.change(Change::Edit(New));
    world.within(30, |it| it.all_run(New));
    world.assert_gate_exits(90, Complete);
    assert_no_errors(&mut world);

    world.change(Change::Edit(Unhealthy));
    world.assert_gate_exits(20, Failed);
    world.within(30, |it| it.all_run(New));
    world.assert_settles(Failed, New);
    assert_errors(&mut world, DETECTION);
}

#[test]
fn failed_edit_stays_away_from_next_image() {
    let mut world = World::new(Setup {
        probe_target: ProbeTarget::Port,
        ..SETUP
    });
    world.change(Change::Edit(Unhealthy));
    world.run(45);
    world.change(Change::Image(Image::V2));
    world.run(120);
    assert!(world.all_run(Old));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Unhealthy).len(), 2);
    assert_eq!(world.log.fewest_working, Some(2));
}

#[test]
fn outage_does_not_spread_bad_edit() {
    for reload in [Reload::Restart, Reload::Confirming] {
        let mut world = group(5, reload);
        world.change(Change::Edit(Unhealthy));
        world.run(10);
        world.change(Change::Outage(45));
        world.run(45);
        world.within(5, |it| it.working().count() >= 4);
        world.assert_settles(Failed, Old);
        assert!(world.log.selectors(Unhealthy).iter().all(|pod| *pod == 4));
    }
}

#[test]
fn outage_after_restart_of_canary_spreads_no_bad_edit() {
    let mut world = group(5, Reload::Restart);
    world.change(Change::Edit(Unhealthy));
    world.within(30, |it| it.pods[4].loaded() == Some(Unhealthy));
    world.run(10);
    world.change(Change::Outage(45));
    world.run(45);
    world.within(5, |it| it.working().count() >= 4);
    world.assert_settles(Failed, Old);
    assert!(world.log.selectors(Unhealthy).iter().all(|pod| *pod == 4));
    assert_errors(&mut world, secs(45 + 4));
}

#[test]
fn pending_release_leaves_old_pods_alone() {
    let mut world = after(Change::Release(NeedsV2, Image::Missing));
    world.settle();
    assert_eq!(world.log.selections, []);
    assert_eq!(world.gate(), Progressing);
    assert!(matches!(world.summary().waiting, Some(Wait::Update(..))));
    assert_eq!(world.gate_result(), None);
    assert_no_errors(&mut world);
}

#[test]
fn quorum_loss_causes_no_restart_without_slot() {
    for change in [Change::Secret, Change::Edit(New)] {
        let mut world = World::new(Setup {
            reload: Reload::Restart,
            needs: Needs::NoRestart,
            ..SETUP
        });
        world.change(change);
        world.within(20, |it| it.working().count() == 0);
        world.run(0);
        world.within(120, |it| it.log.restarts.len() == 3);
        world.assert_settles(Complete, world.latest());
        assert_eq!(world.log.restarts, [2, 1, 0]);
    }
}

#[test]
fn slowly_harmful_edit_never_completes() {
    for reload in [Reload::Restart, Reload::Confirming] {
        let mut world = group(3, reload);
        world.change(Change::Edit(SlowlyHarmful));
        world.assert_gate_exits(90, Failed);
        world.within(60, |it| it.all_run(Old));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.reasons(), ["RolloutStarted", "RolloutFailed"]);
    }
}

#[test]
fn terminating_pod_on_dead_node_blocks_nothing() {
    for reload in [Reload::Restart, Reload::Confirming] {
        let mut world = group(5, reload);
        world.change(Change::LoseNode(0));
        world.change(Change::Delete(0));
        world.run(40);
        world.change(Change::Edit(New));
        world.within(90, |it| it.all_run(New));
        world.assert_settles(Complete, New);
        assert_no_errors(&mut world);
    }
}

#[test]
fn scale_down_delays_no_edit() {
    for reload in [Reload::Restart, Reload::Confirming] {
        let mut world = group(4, reload);
        world.change(Change::Scale(3));
        world.run(10);
        world.change(Change::Edit(New));
        world.within(70, |it| it.all_run(New));
        world.assert_settles(Complete, New);
        assert_no_errors(&mut world);
    }
}

#[test]
fn pod_added_during_canary_gets_good_edit_later() {
    let mut world = after(Change::Edit(New));
    world.within(10, |it| it.pods[2].loaded() == Some(New));
    world.change(Change::Scale(4));
    world.within(20, |it| it.working().count() == 4);
    assert_eq!(world.log.selectors(New), [2]);
    world.within(60, |it| it.all_run(New));
    world.assert_gate_exits(90, Complete);
    world.assert_settles(Complete, New);
    assert_no_errors(&mut world);
}

#[test]
fn node_lost_after_second_reload_delays_no_edit() {
    let mut world = group(5, Reload::Confirming);
    world.change(Change::Edit(New));
    world.within(60, |it| it.log.selections.len() == 2);
    let pod = world.log.selections[1].0;
    world.within(1, |it| it.pods[pod].loaded() == Some(New));
    world.change(Change::LoseNode(pod));
    world.run(2);
    world.change(Change::ForceDelete(pod));
    world.within(60, |it| it.all_run(New));
    world.assert_settles(Complete, New);
    // The lost Pod receives requests until it is deleted.
    assert_errors(&mut world, secs(2) / 5);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn lost_node_does_not_fail_good_edit() {
    for (selections, is_deleted) in [(1, true), (3, true), (1, false), (3, false)] {
        let mut world = group(5, Reload::Confirming);
        world.change(Change::Edit(New));
        world.within(60, |it| it.log.selections.len() == selections);
        let pod = world.log.selections[selections - 1].0;
        world.change(Change::LoseNode(pod));
        if is_deleted {
            world.change(Change::ForceDelete(pod));
            world.within(60, |it| it.all_run(New));
        }
        world.assert_settles(Complete, New);
    }
}

#[test]
fn gate_waits_for_renamed_config_map() {
    let mut world = after(Change::Rename(Unhealthy));
    world.settle();
    assert_eq!(
        (world.gate(), world.log.fewest_working),
        (Progressing, Some(3))
    );
    world.change(Change::Edit(New));
    world.within(30, |it| it.all_run(New));
    world.assert_settles(Complete, New);
}

#[test]
fn gate_waits_while_pod_with_renamed_config_map_is_pending() {
    let mut world = after(Change::Rename(Unhealthy));
    world.within(1, |it| it.pods.len() == 4);
    world.pods[3].starts_at = Some(world.now + secs(8));
    world.settle();
    assert_eq!(world.log.selectors(Unhealthy), [3]);
    assert_eq!(world.gate_result(), None);
    assert_no_errors(&mut world);
}

#[test]
fn gate_waits_while_no_pod_is_available() {
    let mut world = after(Change::Outage(60));
    world.run(30);
    assert_eq!(world.gate(), Progressing);
    world.assert_settles(Complete, Old);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn good_edit_reaches_members_quickly() {
    for (replicas, seconds) in [(1, 10), (5, 45), (50, 75)] {
        let mut world = group(replicas, Reload::Confirming);
        world.change(Change::Edit(New));
        world.within(seconds, |it| it.all_run(New));
        // The only member has yet to pass the canary's window.
        let windows = if replicas == 1 { 65 } else { 35 };
        world.assert_gate_exits(windows, Complete);
        let version = world.version;
        world.assert_settles(Complete, New);
        assert_eq!(world.version, version, "the idle group has written");
        assert_eq!(world.log.fewest_working, Some(replicas));
        assert!(world.log.writes <= 4 * replicas + 4, "{}", world.log.writes);
    }
}

#[test]
fn forged_state_reaches_only_new_pods() {
    let mut world = after(Change::Forge);
    world.run(600);
    world.change(Change::Outage(400));
    world.run(600);
    assert_eq!(world.log.selections, []);

    let mut world = after(Change::Edit(Unhealthy));
    world.run(8);
    world.change(Change::Forge);
    world.settle();
    assert!(world.log.selectors(Forged).is_empty());
}

#[test]
fn typo_in_last_window_keeps_good_edit() {
    let mut world = after(Change::Edit(New));
    world.within(60, |it| it.all_run(New));
    world.change(Change::Obsolete(Old));
    world.run(10);
    world.change(Change::Edit(Typo));
    world.run(60);
    assert_eq!(world.gate_result(), Some(Failed));
    world.change(Change::Scale(4));
    world.within(30, |it| it.all_run(New));
    world.assert_settles(Failed, New);
    assert_eq!(world.log.fewest_working, Some(3));
    assert_no_errors(&mut world);
}

#[test]
fn deleted_bad_canary_costs_no_second_pod() {
    for reload in [Reload::Restart, Reload::Signal] {
        let mut world = group(3, reload);
        world.change(Change::Edit(Unhealthy));
        world.run(18);
        world.change(Change::Delete(2));
        world.within(20, |it| it.all_run(Old));
        world.within(330, |it| it.gate() == Failed && it.all_run(Old));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.fewest_working, Some(2));
        assert_eq!(world.gate_result(), Some(Failed));
        assert!(world.log.selectors(Unhealthy).len() <= 2);
        if reload == Reload::Restart {
            assert_no_errors(&mut world);
        }
    }
}

#[test]
fn edit_before_its_image_completes_with_image() {
    for image in [Image::V2, Image::StrictV2] {
        let mut world = after(Change::Edit(NeedsV2));
        world.assert_gate_exits(45, Failed);
        world.assert_settles(Failed, Old);
        world.change(Change::Image(image));
        world.within(90, |it| it.all_run(NeedsV2));
        world.within(90, |it| it.gate() != Progressing);
        assert_eq!(world.gate(), Complete);
        world.assert_settles(Complete, NeedsV2);
        assert_errors(&mut world, DETECTION / 3);
    }
}

#[test]
fn typo_after_two_quick_releases_keeps_second() {
    let mut world = after(Change::Release(New, Image::V2));
    world.within(30, |it| it.all_run(New));
    world.change(Change::Release(NeedsV2, Image::StrictV2));
    world.within(30, |it| it.all_run(NeedsV2));
    world.change(Change::Edit(Typo));
    world.within(20, |it| it.gate() == Failed);
    world.change(Change::Scale(4));
    world.within(15, |it| it.all_run(NeedsV2));
    world.assert_settles(Failed, NeedsV2);
    assert_eq!(world.log.fewest_working, Some(3));
}

#[test]
fn reverting_only_config_map_of_release_has_canary() {
    for pause in [0, 10, 40] {
        let mut world = after(Change::Release(NeedsV2, Image::StrictV2));
        world.within(30, |it| it.all_run(NeedsV2));
        world.run(pause);
        world.change(Change::Edit(Old));
        world.assert_settles(Failed, NeedsV2);
        assert_eq!(world.log.selectors(Old).len(), 1);
    }
}

#[test]
fn fix_ends_total_outage_quickly() {
    for reload in [Reload::Confirming, Reload::Signal, Reload::Restart] {
        let mut world = group(5, reload);
        world.change(Change::Obsolete(Old));
        world.run(60);
        world.change(Change::Edit(New));
        world.within(12, |it| it.working().count() > 0);
        world.within(20, |it| it.all_run(New));
        world.assert_settles(success(reload), New);
    }
}

#[test]
fn second_fix_ends_outage_after_wrong_fix() {
    for reload in [Reload::Confirming, Reload::Signal, Reload::Restart] {
        let mut world = group(3, reload);
        world.change(Change::Obsolete(Old));
        world.run(60);
        world.change(Change::Edit(Unhealthy));
        world.run(60);
        world.change(Change::Edit(Newer));
        world.within(25, |it| it.all_run(Newer));
        world.assert_settles(success(reload), Newer);
    }
}

#[test]
fn edit_becomes_stable_although_node_died_with_it() {
    // The node dies before the reload, during the canary's window, and during the last window.
    for seconds in [0, 10, 40] {
        let mut world = after(Change::Edit(New));
        world.within(10, |it| it.group().canary.is_some());
        world.run(seconds);
        world.lose_node_without_eviction(2);
        world.within(450, |it| Edit::of(it.group().stable) == New);
        world.change(Change::Edit(Unhealthy));
        world.within(60, |it| it.gate() == Failed);
        world.within(30, |it| {
            it.working().filter(|pod| pod.loaded() == Some(New)).count() == 2
        });
    }
}
