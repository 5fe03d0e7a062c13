//! Tests the status, the history and the cache of each Pod during a rollout.

use kubesup_rollout::RolloutPhase::{Complete, Failed};
use kubesup_service::history::ChangeAction;

use super::programs::{QUICK, finish, quick};
use crate::secs;
use crate::world::Edit::{Invalid, New, Newer, Old, Rejected, Typo, Unhealthy};
use crate::world::Reload::{Confirming, Restart};
use crate::world::{Access, Change, Image, Quirk, Setup, Strategy, World};

fn waiting(world: &World) -> String {
    let status = world.service(0).snapshot().rollout.unwrap();
    status.body.waiting.clone().unwrap()
}

#[test]
fn revision_states_follow_good_edit() {
    for (reload, fewest_working, writes) in [(Confirming, 3, 9), (Restart, 2, 12)] {
        let mut world = quick(3, reload);
        let revisions = |world: &World, pod| world.service(pod).snapshot().revisions;
        let (version, before) = (world.version, revisions(&world, 2));
        world.change(Change::Edit(New));
        world.within(15, |it| it.pods[2].loaded() == Some(New));
        world.run(9);
        assert_eq!(world.log.selectors(New), [2]);
        let (canary, other) = (revisions(&world, 2), revisions(&world, 0));
        assert_eq!(canary.stable, before.stable);
        assert_eq!(other.latest.unwrap().id, canary.written.unwrap().id);
        world.assert_settles(Complete, New);
        assert_eq!(world.log.selectors(New), [2, 1, 0]);
        assert_eq!(world.log.fewest_working, Some(fewest_working));
        // Each member claims a slot and frees it, and a restart also changes its kind. The stage changes three times.
        assert_eq!(world.version - version, writes);
        for pod in 0..3 {
            let revisions = revisions(&world, pod);
            assert_eq!(revisions.stable.unwrap().id, revisions.latest.unwrap().id);
        }
    }
}

#[test]
fn new_pod_reports_stable_only_after_group() {
    let mut world = World::new(Setup {
        replicas: 2,
        strategy: Strategy::OnDelete,
        ..QUICK
    });
    world.change(Change::Release(New, Image::V2));
    world.run(2);
    world.change(Change::Delete(0));
    world.run(40);
    assert_eq!(world.pods[2].loaded(), Some(New));
    assert_eq!(world.service(2).snapshot().revisions.stable, None);
    world.change(Change::Delete(1));
    finish(&mut world, Complete, New);
    assert!(world.service(2).snapshot().revisions.stable.is_some());
}

#[test]
fn every_pod_reports_failure_until_fix() {
    for (edit, quirk, reload, writes, reason) in [
        (Invalid, None, Confirming, 0, "ConfigMap shop/web"),
        (Rejected, None, Confirming, 0, "check hook"),
        (New, Some(Quirk::HangsCheck), Confirming, 0, "within 60s"),
        (New, Some(Quirk::Exits), Confirming, 1, "status 1"),
        (Typo, None, Restart, 1, "status 1"),
        (Unhealthy, None, Confirming, 1, "failed its health check"),
        (Unhealthy, None, Restart, 1, "within 60s"),
        (Typo, None, Confirming, 1, "the reload failed"),
    ] {
        let mut world = quick(2, reload);
        world.set_quirk(quirk);
        world.change(Change::Edit(edit));
        finish(&mut world, Failed, Old);
        let recorded = world.group().failure().unwrap().clone();
        assert!(recorded.reason.contains(reason), "{recorded:?}");
        world.change(Change::Scale(3));
        finish(&mut world, Failed, Old);
        let steps = world.log.steps;
        world.run(90);
        assert_eq!(world.log.steps, steps, "no write and no retry");
        assert_eq!(
            world.log.count(&format!("gets the files of {edit:?}")),
            writes
        );
        for pod in 0..3 {
            let failure = world.service(pod).snapshot().failures.remove(0);
            assert!(failure.message.contains(reason), "{failure:?}");
            assert_eq!(
                world.service(pod).snapshot().config_errors,
                [failure.message]
            );
            assert_eq!(failure.pod.as_ref(), Some(&recorded.pod));
            assert_eq!(failure.reason.as_ref(), Some(&recorded.reason));
        }
        world.change(Change::Edit(Newer));
        finish(&mut world, Complete, Newer);
        assert_eq!(world.service(1).snapshot().config_errors, [""; 0]);
    }
}

#[test]
fn canary_reports_failure_during_and_after_outage() {
    let mut world = World::new(QUICK);
    world.change(Change::Edit(Unhealthy));
    world.within(10, |it| it.pods[2].loaded() == Some(Unhealthy));
    world.change(Change::Access(Access::Unreachable, 130));
    world.run(100);
    assert_eq!(world.service(2).snapshot().config_errors.len(), 1);
    world.change(Change::Crash(0));
    world.within(20, |it| it.all_run(Old));
    finish(&mut world, Failed, Old);
    assert!(
        world
            .group()
            .failure()
            .unwrap()
            .reason
            .contains("failed its health check")
    );
    assert_eq!(world.log.selectors(Unhealthy), [2]);
}

#[test]
fn revoked_permission_is_logged_and_pauses_rollout() {
    let mut world = World::new(QUICK);
    world.change(Change::Edit(New));
    world.within(10, |it| it.group().canary.is_some());
    world.change(Change::Access(Access::ReadOnly, 41));
    world.run(40);
    assert_eq!(world.log.selections, [(2, New)]);
    assert_ne!(world.log.count("2:     log: rollout error: Rejected"), 0);
    finish(&mut world, Complete, New);
}

#[test]
fn status_names_member_that_delays_restarts() {
    let mut world = quick(3, Restart);
    world.change(Change::Scale(4));
    world.run(1);
    world.pods[3].is_broken = true;
    world.run(5);
    world.change(Change::Edit(New));
    world.run(40);
    assert!(world.log.restarts.is_empty());
    assert_eq!(waiting(&world), "waiting for web-003 to become available");
    world.pods[3].is_broken = false;
    finish(&mut world, Complete, New);
}

#[test]
fn status_names_member_that_secret_crashes() {
    for reload in [Confirming, Restart] {
        let mut world = quick(3, reload);
        world.set_quirk(Some(Quirk::ExitsWithBadSecret));
        world.change(Change::BadSecret);
        world.run(400);
        assert_eq!(world.log.fewest_working, Some(2));
        let text = waiting(&world);
        assert!(
            text.contains("web-002 to recover from a change to a Secret"),
            "{text}"
        );
        world.change(Change::Secret);
        world.assert_settles(Complete, Old);
    }
}

#[test]
fn history_records_unchecked_rollback_and_stored_copy() {
    let mut world = quick(2, Confirming);
    world.set_quirk(Some(Quirk::Exits));
    world.change(Change::Edit(New));
    world.within(10, |it| it.pods[1].files() == Some(New));
    // A check would now prevent the rollback.
    world.pods[1].fails_check = true;
    finish(&mut world, Failed, Old);
    assert_eq!(world.log.starts, [(1, Old)]);
    world.change(Change::Scale(3));
    finish(&mut world, Failed, Old);
    let changes = |pod| world.service(pod).history().changes();
    assert!(changes(1).any(|it| it.action == ChangeAction::RollBack));
    let mentions = |pod| {
        changes(pod)
            .filter(|it| it.cause.contains("stored copy"))
            .count()
    };
    assert_eq!([0, 1, 2].map(mentions), [0, 0, 1]);
}

#[test]
fn failed_edit_is_not_cached_during_rollback() {
    let cached = |world: &World| {
        let state = world
            .service(2)
            .cache_update()
            .unwrap()
            .into_state(String::new());
        state.cluster_state.inputs.sources.objects.clone()
    };
    let mut world = World::new(QUICK);
    let stable = cached(&world);
    world.change(Change::Edit(Unhealthy));
    world.within(10, |it| it.pods[2].loaded() == Some(Unhealthy));
    assert_eq!(cached(&world), stable);
    world.setup.write_time = secs(2);
    world.within(15, |it| it.gate() == Failed);
    assert_eq!(world.pods[2].files(), Some(Unhealthy));
    assert_eq!(cached(&world), stable);
}

#[test]
fn cache_keeps_own_copy_until_rollout_is_complete() {
    let has_copy = |world: &World| world.service(2).cache_update().unwrap().own_copy.is_some();
    let mut world = World::new(QUICK);
    world.change(Change::Edit(New));
    world.within(30, |it| it.all_run(New));
    assert!(has_copy(&world));
    finish(&mut world, Complete, New);
    assert!(!has_copy(&world));
}

#[test]
fn new_container_starts_with_grant_instead_of_cache() {
    let mut world = World::new(QUICK);
    world.change(Change::Edit(New));
    world.within(30, |it| it.log.selectors(New) == [2, 1]);
    world.change(Change::Crash(0));
    finish(&mut world, Complete, New);
    assert_eq!(world.log.starts, [(0, New)]);
}
