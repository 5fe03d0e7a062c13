//! Runs a scenario for each rule in the documentation of the `rollout` crate, and for unusable state.

use super::faults::{after, group};
use super::{assert_errors, assert_no_errors};
use crate::secs;
use crate::world::Edit::{
    Huge, NeedsV2, New, Newer, Old, OutOfMemory, Rejected, SlowlyHarmful, Typo, Unhealthy,
};
use crate::world::{
    Access, CHART, Change, Image, Reload, SETUP, Setup, Strategy, World, objects, peer, pod_name,
};
use kubesup_rollout::MaxUnavailable::Count;
use kubesup_rollout::RolloutPhase::{Complete, Failed, Progressing, Unconfirmed};
use kubesup_rollout::{
    ErrorKind, Event, MAX_MEMBERS, Problem, RolloutError, RolloutSettings, StateError,
    StoredCopyError, Summary, Update, Wait, stored_copy_key,
};
use kubesup_service::Input;
use kubesup_state::{Delta, WatchKey};

#[test]
fn new_container_waits_for_canary() {
    let mut world = after(Change::Edit(New));
    world.run(10);
    world.change(Change::Scale(4));
    world.change(Change::Crash(0));
    world.change(Change::Exit(1));
    world.run(15);
    assert_eq!(world.log.selectors(New), [2]);
    assert_eq!(world.working().count(), 4);
    world.assert_settles(Complete, New);
}

#[test]
fn offline_start_uses_cache_and_catches_up() {
    let mut world = after(Change::Access(Access::Unreachable, 100));
    world.change(Change::Edit(New));
    world.change(Change::Crash(0));
    world.run(90);
    assert!(world.all_run(Old));
    world.assert_settles(Complete, New);
}

#[test]
fn offline_start_of_canary_uses_own_copy() {
    for setup in [SETUP, CHART] {
        let mut world = World::new(setup);
        world.change(Change::Edit(SlowlyHarmful));
        world.run(15);
        assert_eq!(world.log.selectors(SlowlyHarmful), [2]);
        world.change(Change::Access(Access::Unreachable, 600));
        world.change(Change::Crash(2));
        world.within(60, |it| it.all_run(Old));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selections, [(2, SlowlyHarmful), (2, Old)]);
    }
}

#[test]
fn deleted_config_map_changes_nothing() {
    let mut world = group(1, Reload::Confirming);
    let watch = WatchKey::ConfigMap { name: "web".into() };
    let deletion = watch.update(kubesup_state::TypedDelta::ConfigMaps(Delta::Reset(
        Vec::new(),
    )));
    world.step(0, Input::Observed(vec![deletion]));
    world.run(3600);
    assert_eq!((world.log.writes, world.log.selections.len()), (0, 0));
}

#[test]
fn on_delete_holds_edit_until_pods_are_deleted() {
    let mut world = World::new(Setup {
        strategy: Strategy::OnDelete,
        ..SETUP
    });
    world.change(Change::Release(NeedsV2, Image::V2));
    world.settle();
    let waiting = world.summary().waiting.unwrap();
    assert_eq!(waiting, Wait::Update(Update::OnDelete, vec![]));
    assert!(waiting.to_string().contains("kubesup rollout promote"));
    for pod in 0..3 {
        world.change(Change::Delete(pod));
        world.run(60);
    }
    world.assert_settles(Complete, NeedsV2);
    assert_eq!(world.log.selectors(NeedsV2), [3, 4, 5]);
}

#[test]
fn on_delete_delays_only_edit_of_release() {
    let mut world = World::new(Setup {
        strategy: Strategy::OnDelete,
        ..SETUP
    });
    world.change(Change::Edit(New));
    world.within(60, |it| it.all_run(New));
    world.assert_gate_exits(90, Complete);

    world.change(Change::Release(NeedsV2, Image::V2));
    world.run(80);
    assert_eq!(world.gate_result(), None);
    for pod in 0..3 {
        world.change(Change::Delete(pod));
        world.within(15, |it| it.working().count() == 3);
    }
    assert!(world.all_run(NeedsV2));
    world.assert_gate_exits(90, Complete);
    world.assert_settles(Complete, NeedsV2);
    assert_eq!(world.log.selectors(NeedsV2), [3, 4, 5]);
    assert_no_errors(&mut world);
}

#[test]
fn promote_applies_edit_during_update() {
    let mut world = World::new(Setup {
        strategy: Strategy::OnDelete,
        ..SETUP
    });
    world.change(Change::Release(New, Image::V2));
    world.run(600);
    world.change(Change::Promote);
    world.within(1, |it| it.all_run(New));
    world.within(35, |it| it.group().phase() == Complete);
    world.assert_settles(Progressing, New);
}

#[test]
fn failure_of_new_pods_only_stalls_update() {
    for edit in [Rejected, Typo, Unhealthy] {
        let mut world = after(Change::Release(edit, Image::V2));
        world.settle();
        // The new Pod repeats its check, or its container restarts.
        world.log.selections.dedup();
        assert_eq!(world.log.selections, [(3, edit)]);
        assert_eq!(world.gate(), Progressing);
        world.change(Change::Release(Old, Image::V1));
        world.assert_settles(Complete, Old);
        assert_eq!(world.log.fewest_working, Some(3));
    }
}

#[test]
fn undone_release_holds_edit_until_retry() {
    let mut world = after(Change::Release(NeedsV2, Image::Broken));
    world.run(100);
    world.change(Change::Image(Image::V1));
    world.settle();
    assert_eq!(world.log.selectors(NeedsV2), [3]);
    assert_eq!(world.summary().waiting, Some(Wait::Undone));
    world.change(Change::Retry);
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(NeedsV2), [3, 2]);
}

#[test]
fn undone_release_completes_with_next_template() {
    let mut world = after(Change::Release(NeedsV2, Image::Missing));
    world.run(100);
    world.change(Change::Image(Image::V1));
    world.run(100);
    assert_eq!(world.log.selections, []);
    world.change(Change::Image(Image::V2));
    world.assert_settles(Complete, NeedsV2);
    assert_eq!(world.log.fewest_working, Some(3));
    assert_no_errors(&mut world);
}

#[test]
fn edit_that_arrives_with_undo_gets_canary() {
    let mut world = after(Change::Image(Image::Broken));
    world.run(100);
    world.change(Change::Edit(New));
    world.run(3);
    world.change(Change::Image(Image::V1));
    world.within(120, |it| it.all_run(New));
    world.assert_settles(Complete, New);
}

#[test]
fn outage_does_not_give_stalled_release_to_old_pods() {
    let mut world = after(Change::Release(NeedsV2, Image::Missing));
    world.run(30);
    world.change(Change::Outage(50));
    world.run(50);
    world.within(4, |it| it.working().count() == 3);
    world.settle();
    assert_eq!(world.log.selections, []);
    assert_eq!(world.working().count(), 3);
}

#[test]
fn revert_does_not_wait_for_stalled_update() {
    let mut world = after(Change::Edit(New));
    world.run(10);
    world.change(Change::Image(Image::Missing));
    world.run(60);
    world.change(Change::Edit(Old));
    world.within(3, |it| it.working().all(|pod| pod.loaded() == Some(Old)));
    world.settle();
}

#[test]
fn replaced_pods_complete_running_edit() {
    // With `Recreate`, the old Pods need 5 s to terminate, and the new Pods need just over 5 s to become ready.
    for (strategy, outage) in [
        (Strategy::Surge, 0),
        (Strategy::Replace, 0),
        (Strategy::Recreate, 11),
    ] {
        let mut world = World::new(Setup { strategy, ..SETUP });
        world.change(Change::Edit(New));
        world.run(11);
        world.change(Change::RestartPods);
        world.within(40, |it| it.all_run(New));
        world.assert_gate_exits(90, Complete);
        world.assert_settles(Complete, New);
        assert_errors(&mut world, secs(outage));
    }
}

#[test]
fn unreadable_workload_is_reported_and_blocks_nothing() {
    let mut world = after(Change::HideWorkload);
    world.change(Change::Edit(New));
    world.within(45, |it| it.all_run(New));
    world.assert_settles(Complete, New);
    let error = RolloutError::new(ErrorKind::Rejected, "403 Forbidden");
    assert_eq!(world.errors(0), [Problem::Workload(error).to_string()]);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn canary_goes_first_and_leader_last() {
    let mut world = World::new(Setup {
        replicas: 10,
        has_leader: true,
        ..SETUP
    });
    world.change(Change::Edit(New));
    world.run(35);
    assert_eq!(world.log.selectors(New), [8]);
    assert_eq!(world.summary().waiting, Some(Wait::Canary(pod_name(8))));
    world.assert_settles(Complete, New);
    let order = world.log.selectors(New);
    assert_eq!((order.len(), order.last()), (10, Some(&9)));
    assert_eq!(world.log.reasons(), ["RolloutStarted", "RolloutComplete"]);
}

/// The followers' state is up to 1.8 s old, as it is between two reads.
#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn leader_of_large_group_waits_for_stale_followers() {
    let mut world = World::new(Setup {
        replicas: 53,
        has_leader: true,
        budget: Count(1),
        ..SETUP
    });
    let leader = world.leader().unwrap();
    world.change(Change::Edit(New));
    world.within(300, |it| it.log.selectors(New).len() >= 40);
    world.setup.latency = std::time::Duration::from_millis(600);
    world.within(300, |it| it.log.selectors(New).contains(&leader));
    assert_eq!(world.leader(), Some(leader));
    assert_eq!(world.log.selectors(New).len(), 53);
}

#[test]
fn unready_pod_neither_blocks_nor_fails_reload() {
    for pod in 0..3 {
        let mut world = after(Change::Break(pod));
        world.run(20);
        world.within(15, |it| !it.pods[pod].is_available());
        world.log.errors = secs(0);
        world.change(Change::Edit(New));
        world.within(60, |it| {
            it.working().filter(|it| it.loaded() == Some(New)).count() == 2
        });
        world.settle();
        assert_eq!(
            (world.group().phase(), world.gate()),
            (Complete, Progressing)
        );
        let unavailable = Wait::Unavailable(vec![pod_name(pod)]);
        assert_eq!(world.summary().waiting, Some(unavailable));
        assert_eq!(world.gate_result(), None);
        assert_no_errors(&mut world);
    }
}

#[test]
fn restart_edit_waits_for_unready_pod() {
    let mut world = group(3, Reload::Restart);
    world.change(Change::Break(0));
    world.run(20);
    world.change(Change::Edit(New));
    world.run(200);
    assert_eq!(
        (world.gate(), world.log.fewest_working),
        (Progressing, Some(2))
    );
    world.change(Change::Delete(0));
    world.assert_settles(Complete, New);
}

#[test]
fn signaled_edit_is_confirmed_by_startup() {
    for replicas in [1, 3] {
        let mut world = group(replicas, Reload::Signal);
        world.change(Change::Edit(New));
        world.within(60, |it| it.all_run(New));
        world.assert_settles(Unconfirmed, New);
        assert!(world.log.restarts.is_empty());
        assert_ne!(world.group().starts.last, Some(world.group().target));
        world.change(Change::Delete(0));
        world.assert_settles(if replicas == 1 { Complete } else { Unconfirmed }, New);
        assert_eq!(world.group().starts.last, Some(world.group().target));
    }
}

#[test]
fn bad_edit_does_not_undo_signaled_edit() {
    let mut world = group(3, Reload::Signal);
    world.change(Change::Edit(New));
    world.assert_settles(Unconfirmed, New);
    world.change(Change::Edit(Unhealthy));
    world.assert_settles(Failed, New);
}

#[test]
fn slot_lasts_for_min_ready_seconds() {
    let mut world = World::new(Setup {
        min_ready_seconds: 20,
        ..SETUP
    });
    world.change(Change::Edit(New));
    world.within(45, |it| it.log.selections.len() == 2);
    world.run(20);
    assert_eq!(world.log.selections.len(), 2);
    world.within(3, |it| it.all_run(New));
    world.assert_settles(Complete, New);
}

#[test]
fn secret_restarts_members_in_turn() {
    let mut world = after(Change::Secret);
    world.within(30, |it| it.log.restarts == [2, 1, 0]);
    world.assert_settles(Complete, Old);
    assert_eq!(world.log.fewest_working, Some(2));
}

#[test]
fn secret_restart_waits_at_most_timeout() {
    let mut world = after(Change::Break(0));
    world.run(20);
    world.change(Change::Secret);
    world.run(299);
    assert!(world.log.restarts.is_empty());
    world.within(30, |it| it.log.restarts.len() == 2);
    world.settle();
    assert_eq!(world.log.fewest_working, Some(1));
}

#[test]
fn restarts_time_out_in_waves_without_state() {
    let mut world = after(Change::Access(Access::ReadOnly, 3600));
    world.change(Change::Secret);
    world.run(299);
    for restarts in 0..=3 {
        assert_eq!(world.log.restarts.len(), restarts);
        world.run(30);
    }
    assert_eq!(world.log.reasons(), ["RolloutSlotTimeout"; 3]);
    world.assert_settles(Complete, Old);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn bad_edit_stops_at_canary_until_retry() {
    for edit in [Rejected, Typo, Unhealthy, OutOfMemory] {
        for reload in [Reload::Confirming, Reload::Signal, Reload::Restart] {
            if (edit, reload) == (Typo, Reload::Signal) {
                continue;
            }
            let mut world = group(10, reload);
            world.change(Change::Edit(edit));
            world.assert_settles(Failed, Old);
            assert_eq!(world.group().failure().unwrap().pod, pod_name(9));
            assert_eq!(world.log.selectors(edit), [9]);
            let mut events = vec!["RolloutStarted", "RolloutFailed"];
            events.extend((edit == OutOfMemory).then_some("RolloutFallback"));
            assert_eq!(world.log.reasons(), events);
            world.change(Change::Retry);
            world.assert_settles(Failed, Old);
            assert_eq!(world.log.selectors(edit).len(), 2);
        }
    }
}

#[test]
fn late_failure_rolls_back_all_members() {
    for fault in [Change::Exit(2), Change::Crash(2)] {
        let mut world = after(Change::Edit(New));
        world.within(60, |it| it.all_run(New));
        world.run(15);
        world.change(fault);
        world.within(10, |it| it.gate() == Failed);
        world.within(45, |it| {
            it.active().all(|(_, pod)| pod.loaded() == Some(Old))
        });
        world.settle();
    }
}

#[test]
fn rollback_waits_while_stable_revision_does_not_work() {
    let mut world = after(Change::Edit(New));
    world.within(60, |it| it.all_run(New));
    world.change(Change::Break(2));
    world.within(10, |it| it.gate() == Failed);
    world.run(290);
    assert!(world.log.selectors(Old).iter().all(|pod| *pod == 2));
    world.settle();
    assert!(world.active().all(|(_, pod)| pod.loaded() == Some(Old)));
}

#[test]
fn retry_completes_edit_that_outage_failed() {
    let mut world = after(Change::Edit(New));
    world.run(10);
    world.change(Change::Outage(8));
    world.assert_settles(Failed, Old);
    world.change(Change::Retry);
    world.assert_settles(Complete, New);
}

#[test]
fn failed_edit_is_retried_if_stable_stops_working() {
    let mut world = after(Change::Edit(New));
    world.run(10);
    world.change(Change::Exit(2));
    world.assert_settles(Failed, Old);
    world.change(Change::Obsolete(Old));
    // An idle service notices the harm at its next health check, within 30 s.
    world.within(30, |it| it.active().all(|(_, pod)| !pod.is_available()));
    world.within(30, |it| it.all_run(New));
    world.assert_settles(Complete, New);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn one_member_retries_with_backoff() {
    let mut world = after(Change::Edit(Unhealthy));
    world.assert_settles(Failed, Old);
    world.log.selections.clear();
    world.change(Change::Outage(3600));
    world.run(330);
    assert_eq!(world.log.selectors(Unhealthy), [2; 5]);
    world.run(3270);
    let retries = world.log.selectors(Unhealthy);
    assert!((15..35).contains(&retries.len()), "{retries:?}");
    world.within(10, |it| it.all_run(Old));
    world.assert_settles(Failed, Old);
}

#[test]
fn broken_canary_does_not_keep_fix_from_others() {
    let mut world = after(Change::Obsolete(Old));
    world.change(Change::Break(1));
    world.run(60);
    world.change(Change::Edit(New));
    world.run(10);
    assert_eq!(world.log.selectors(New), [1]);
    world.within(700, |it| it.working().count() == 2);
    world.settle();
}

#[test]
fn member_that_was_down_returns_from_bad_edit() {
    for replicas in [1, 2] {
        let mut world = group(replicas, Reload::Restart);
        world.change(Change::Outage(45));
        world.run(10);
        world.change(Change::Edit(Typo));
        world.within(315, |it| it.gate() == Failed && it.all_run(Old));
        world.assert_settles(Failed, Old);
    }
}

#[test]
fn restarting_canary_judges_next_edit() {
    let mut world = group(3, Reload::Restart);
    world.change(Change::Edit(New));
    world.run(7);
    world.change(Change::Edit(Typo));
    world.within(20, |it| it.gate() == Failed && it.all_run(Old));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Typo), [2]);
}

#[test]
fn starting_pods_keep_stable_revision_after_template_change() {
    for (replicas, strategy) in [(1, Strategy::Replace), (3, Strategy::Recreate)] {
        let mut world = World::new(Setup {
            replicas,
            strategy,
            ..SETUP
        });
        world.change(Change::Edit(Unhealthy));
        world.assert_settles(Failed, Old);
        world.log.selections.clear();
        world.change(Change::Image(Image::V2));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selectors(Unhealthy).len(), 1);
    }
}

#[test]
fn crash_looping_container_does_not_fail_reload() {
    let mut world = after(Change::CrashLoop(0));
    world.run(10);
    world.change(Change::Edit(New));
    world.settle();
    let mut reasons = world.log.reasons();
    reasons.dedup();
    let no_start = "RolloutFallbackFailed";
    assert_eq!(
        reasons,
        ["RolloutStarted", no_start, "RolloutComplete", no_start]
    );
}

#[test]
fn crash_looping_container_does_not_hide_failures() {
    let mut world = group(2, Reload::Restart);
    world.change(Change::Edit(SlowlyHarmful));
    world.within(60, |it| it.log.restarts == [1, 0]);
    world.change(Change::CrashLoop(0));
    world.within(60, |it| it.pods[1].loaded() == Some(Old));
    world.settle();
}

#[test]
fn edit_refused_during_startup_is_not_own_copy() {
    for edit in [Rejected, Typo] {
        let mut world = after(Change::Scale(4));
        world.run(2);
        world.change(Change::Edit(edit));
        world.assert_settles(Failed, Old);
        let revisions = world.container(3).service.snapshot().revisions;
        assert_eq!(
            revisions.stable.unwrap().id.config_maps().to_string(),
            Old.config_maps(0).id().to_string()
        );
    }
}

#[test]
fn only_new_pod_loads_stored_copy() {
    let mut world = after(Change::Edit(Unhealthy));
    world.assert_settles(Failed, Old);
    world.log.events.clear();
    world.change(Change::Crash(0));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.reasons(), ["RolloutFallback"]);
    world.log.events.clear();
    world.change(Change::Scale(4));
    world.assert_settles(Failed, Old);
    let event = Event::StoredCopy(world.group().stable);
    assert_eq!(world.log.reasons(), [event.reason(), "RolloutFallback"]);
    assert_eq!(world.log.events[0].text, event.to_string());
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn new_pod_starts_latest_without_stored_copy() {
    for (stable, error) in [
        (New, StoredCopyError::Missing),
        (Huge, StoredCopyError::TooLarge),
    ] {
        let mut world = after(Change::Edit(stable));
        world.assert_settles(Complete, stable);
        world.stored_copies.clear();
        world.change(Change::Edit(Unhealthy));
        world.assert_settles(Failed, stable);
        world.change(Change::Scale(4));
        world.run(10);
        assert_eq!(world.pods[3].loaded(), Some(Unhealthy));
        let problem = Problem::StoredCopy(world.group().stable, error);
        assert_eq!(world.errors(3), [problem.to_string()]);
        world.change(Change::Edit(Newer));
        world.assert_settles(Complete, Newer);
        let problem = Problem::StartedCopy(world.group().stable);
        assert_eq!(world.errors(3), [problem.to_string()]);
        world.change(Change::Delete(0));
        world.assert_settles(Complete, Newer);
        assert_eq!(world.errors(3), [""; 0]);
    }
}

#[test]
fn unusable_state_holds_members_and_starts_new_pods() {
    for (access, error) in [
        (Access::Missing, "Missing"),
        (Access::Damaged, &StateError::Edited.to_string()),
        (Access::ReadOnly, "Rejected"),
    ] {
        let mut world = after(Change::Access(access, 3600));
        world.change(Change::Edit(New));
        world.run(600);
        assert_eq!(world.log.selections, []);
        assert!(world.log.writes < 100, "{} writes", world.log.writes);
        assert_eq!(world.errors(0), [error]);
        world.change(Change::Scale(4));
        world.within(6, |it| it.working().count() == 4);
        // Members that can still read the state expect a canary.
        let start = if access == Access::ReadOnly { Old } else { New };
        assert_eq!(world.log.selections, [(3, start)]);
        world.assert_settles(Complete, New);
        assert!(world.errors(0).is_empty());
    }
}

#[test]
fn failing_members_take_fix_without_state() {
    let mut world = group(3, Reload::Restart);
    world.change(Change::Access(Access::Missing, 3600));
    world.change(Change::Obsolete(Old));
    world.run(60);
    world.change(Change::Edit(New));
    world.within(10, |it| it.all_run(New));
    world.assert_settles(Complete, New);
}

#[test]
fn canary_rolls_back_without_state() {
    for access in [Access::Unreachable, Access::Missing, Access::ReadOnly] {
        let mut world = after(Change::Edit(Unhealthy));
        world.run(7);
        world.change(Change::Access(access, 600));
        world.within(10, |it| it.all_run(Old));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selections, [(2, Unhealthy), (2, Old)]);
    }
}

#[test]
fn reset_tries_failed_edit_on_one_canary() {
    let mut world = after(Change::Edit(Unhealthy));
    world.assert_settles(Failed, Old);
    world.change(Change::Reset);
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Unhealthy).len(), 2);
    assert!(
        world
            .stored_copies
            .keys()
            .eq(["history", &stored_copy_key(world.group().stable)])
    );
}

#[test]
fn different_settings_warn_and_use_lowest_budget() {
    let mut world = World::new(Setup {
        replicas: 4,
        budget: Count(3),
        ..SETUP
    });
    // The budget check now uses this value too.
    world.setup.budget = Count(1);
    world.change(Change::Scale(5));
    world.run(60);
    let settings = |count| RolloutSettings {
        max_unavailable: Count(count),
        stability_window: SETUP.window,
        timeout: SETUP.timeout,
    };
    assert_eq!(
        world.errors(0),
        [Problem::Settings(settings(1), settings(3)).to_string()]
    );
    world.change(Change::Edit(New));
    world.assert_settles(Complete, New);
}

#[test]
fn oversized_group_without_shards_holds_edits() {
    let mut world = group(1, Reload::Confirming);
    world.shards.is_forbidden = true;
    world.set_pending_replicas(MAX_MEMBERS);
    world.change(Change::Edit(New));
    world.run(3600);
    assert_eq!(world.log.selections, []);
    let forbidden = Problem::Request(RolloutError::new(ErrorKind::Rejected, "Rejected"));
    let problems = [Problem::TooManyMembers(201), forbidden];
    assert_eq!(world.errors(0), problems.map(|it| it.to_string()));
    world.set_pending_replicas(0);
    world.within(90, |it| it.all_run(New) && it.gate() == Complete);
}

#[test]
fn surge_does_not_count_toward_limit() {
    let mut world = group(1, Reload::Confirming);
    let endpoints = (0..=MAX_MEMBERS).map(|index| (index, true, index > 0));
    world.step(
        0,
        Input::Observed(vec![objects::slice(world.setup, endpoints)]),
    );
    assert!(world.errors(0).is_empty());
    let peers = (0..=MAX_MEMBERS).map(|index| peer(index, true, false));
    let peers: Vec<_> = peers.collect();
    let summary = Summary::new(&world.state, &peers, Some(&world.workload()), None);
    assert_eq!(summary.problems, []);
}

/// Returns a group that has grown beyond the limit in the last window of an edit, and whose Role lacks the shards. Its
/// last Pod has not joined.
fn oversized_during_rollout() -> World {
    let mut world = after(Change::Edit(New));
    world.shards.is_forbidden = true;
    world.within(60, |it| it.all_run(New));
    world.set_pending_replicas(MAX_MEMBERS);
    world.change(Change::Scale(4));
    world.within(10, |it| it.all_run(New));
    world.run(3);
    assert_eq!(world.group().rows.len(), 3);
    world
}

#[test]
fn oversized_group_rolls_back_failed_edit() {
    let mut world = oversized_during_rollout();
    world.change(Change::Exit(0));
    world.within(60, |it| it.all_run(Old) && it.gate() == Failed);
}

#[test]
fn oversized_group_applies_revert() {
    // The edit is stable after the longer time.
    for seconds in [0, 60] {
        let mut world = oversized_during_rollout();
        world.run(seconds);
        world.change(Change::Edit(Old));
        world.within(60, |it| it.all_run(Old));
    }
}

#[test]
#[ignore = "needs a minute of CPU time: run make soak"]
fn soak_largest_group_completes() {
    let mut world = group(MAX_MEMBERS, Reload::Confirming);
    world.change(Change::Edit(New));
    world.within(120, |it| it.all_run(New));
    world.assert_settles(Complete, New);
}
