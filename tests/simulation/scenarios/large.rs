//! Runs large groups: a few with the real size limit, and the others with a limit that a dozen Pods exceed.

use kubesup_rollout::MaxUnavailable::Count;
use kubesup_rollout::RolloutPhase::{Complete, Failed, Progressing};
use kubesup_rollout::{Problem, SHARDS, Stage, Summary};

use crate::secs;
use crate::world::Edit::{self, ListsPeers, NeedsV2, New, Newer, Old, Rejected, Typo, Unhealthy};
use crate::world::{
    Access, CHART, Change, Channel, Image, ProbeTarget, Reload, SETUP, Setup, Strategy, World,
};

/// A group that is large above six Pods, and small again below five.
pub const DOZEN: Setup = Setup {
    replicas: 12,
    size_limit: Some(6),
    window: secs(10),
    timeout: secs(60),
    ..SETUP
};

/// The same group while it is small.
pub const FOUR: Setup = Setup {
    replicas: 4,
    ..DOZEN
};

/// A group whose tenth has three Pods.
const THIRTY: Setup = Setup {
    replicas: 30,
    ..DOZEN
};

/// Returns a large group at rest.
fn large(setup: Setup) -> World {
    let world = World::new(setup);
    assert!(world.state.is_large());
    assert_eq!(world.gate(), Complete);
    world
}

/// Returns the Pods whose programs have loaded the edit.
pub fn loaders(world: &World, edit: Edit) -> Vec<usize> {
    let pods = world.active().filter(|(_, pod)| pod.loaded() == Some(edit));
    pods.map(|(index, _)| index).collect()
}

/// Returns whether the Pod's cluster state has only that Pod.
fn omits_peers(world: &World, index: usize) -> bool {
    let snapshot = world.service(index).snapshot();
    snapshot.observed.state.as_ref().unwrap().omits_peers
}

/// Rolls out a good edit, and checks its cost.
fn assert_edit_is_cheap(world: &mut World, max_writes: usize) {
    world.change(Change::Edit(New));
    world.within(90, |it| {
        it.all_run(New) && it.group().stable == it.group().target
    });
    world.run(20);
    assert_eq!(world.gate(), Complete);
    assert!(
        world.log.writes <= max_writes,
        "{} writes",
        world.log.writes
    );
    assert_eq!(world.log.slice_readers.len(), 1);
    assert!(world.log.workload_updates.is_empty());
    assert!(
        (2..=30).contains(&world.log.written_events),
        "{} Events",
        world.log.written_events
    );
    let requests = world.log.requests;
    world.run(120);
    assert_eq!(world.log.requests, requests);
}

/// Replaces every Pod, and checks that only planners receive the EndpointSlices.
fn assert_release_is_cheap(world: &mut World, replaced: usize) {
    let (first, planners) = (world.pods.len(), std::cell::RefCell::new(Vec::new()));
    world.log.slice_readers.clear();
    world.change(Change::Image(Image::V2));
    world.within(600, |it| {
        // Only a write can change the planner.
        let mut planners = planners.borrow_mut();
        if planners
            .last()
            .is_none_or(|(version, _)| *version != it.version)
        {
            planners.push((it.version, it.planner()));
        }
        it.pods.len() > first + replaced || !it.is_updating()
    });
    let planners: Vec<_> = planners.take().into_iter().filter_map(|it| it.1).collect();
    assert!(!planners.is_empty());
    assert!(
        world
            .log
            .slice_readers
            .iter()
            .all(|it| planners.contains(it))
    );
    // A new Pod watches the workload until a planner has seen its template.
    assert!(world.log.workload_updates.len() <= 3 * replaced);
}

#[test]
fn only_member_that_must_fall_back_reads_history() {
    let mut world = large(DOZEN);
    for edit in [New, Newer, Old] {
        world.change(Change::Edit(edit));
        world.within(90, |it| {
            it.all_run(edit) && it.group().stable == it.group().target
        });
    }
    world.change(Change::Edit(Unhealthy));
    world.within(120, |it| it.group().failure().is_some() && it.all_run(Old));
    assert!(world.log.history_readers.is_empty());

    let newcomer = world.pods.len();
    world.change(Change::Scale(13));
    world.within(90, |it| it.pods.len() > newcomer && it.all_run(Old));
    assert_eq!(world.log.history_readers, [newcomer].into());
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn group_of_250_rolls_out_cheaply() {
    let mut world = large(Setup {
        replicas: 250,
        size_limit: None,
        ..DOZEN
    });
    assert_edit_is_cheap(&mut world, 3 * 250);
    assert_release_is_cheap(&mut world, 10);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn group_of_250_stops_bad_edit_at_canary() {
    let mut world = large(Setup {
        replicas: 250,
        size_limit: None,
        ..DOZEN
    });
    world.change(Change::Edit(Unhealthy));
    world.within(120, |it| it.group().failure().is_some() && it.all_run(Old));
    world.run(30);
    assert_eq!(world.gate(), Failed);
    assert_eq!(world.log.selectors(Unhealthy).len(), 1);
    assert!(world.log.written_events <= 30);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn good_edit_and_release_are_cheap() {
    let mut world = large(THIRTY);
    // The planner writes as often as in a larger group, and cleans up each shard.
    assert_edit_is_cheap(&mut world, 3 * 30 + usize::from(SHARDS));
    assert_release_is_cheap(&mut world, 30);
    world.assert_settles(Complete, New);
}

#[test]
fn new_group_never_lists_its_peers() {
    let mut world = World::cold(DOZEN);
    world.within(30, |it| it.all_run(Old));
    world.run(30);
    assert_eq!(world.log.slice_readers.len(), 1);
    let status = world.service(0).snapshot().rollout.unwrap();
    assert_eq!(
        (status.body.members.len(), status.body.omitted_members),
        (1, 11)
    );
    assert!(omits_peers(&world, 0));
}

#[test]
fn small_group_starts_although_workload_watch_hangs() {
    let mut world = World::new(FOUR);
    world.change(Change::Scale(5));
    world.within(1, |it| it.pods.len() == 5);
    world.pods[4].stalled_until[Channel::Workload as usize] = world.now + secs(60);
    world.within(7, |it| it.log.slice_readers.contains(&4));
    world.assert_settles(Complete, Old);
}

#[test]
fn offline_start_does_not_list_peers_afterward() {
    let mut world = large(DOZEN);
    world.change(Change::Access(Access::Unreachable, 60));
    world.change(Change::Crash(0));
    world.run(30);
    assert!(world.all_run(Old));
    world.run(60);
    assert!(omits_peers(&world, 0) && world.service(0).snapshot().observed.restored_at.is_none());
    assert!(world.log.slice_readers.is_empty());
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn bad_edit_stops_at_canary_and_fix_completes() {
    let chart = Setup {
        replicas: 12,
        size_limit: Some(6),
        window: secs(10),
        timeout: secs(60),
        ..CHART
    };
    let restarting = Setup {
        reload: Reload::Restart,
        ..DOZEN
    };
    for (setup, edit) in [
        (DOZEN, Unhealthy),
        (DOZEN, Rejected),
        (chart, Unhealthy),
        (restarting, Typo),
    ] {
        let mut world = large(setup);
        world.change(Change::Edit(edit));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selectors(edit).len(), 1);
        world.change(Change::Edit(New));
        world.assert_settles(Complete, New);
    }
}

#[test]
fn restart_drains_until_own_pod_is_unready() {
    let mut world = large(Setup {
        reload: Reload::Restart,
        probe: secs(5),
        ..DOZEN
    });
    world.change(Change::Edit(New));
    world.within(30, |it| !it.log.restarts.is_empty());
    let canary = world.log.restarts[0];
    world.within(6, |it| !it.pods[canary].is_available());
    assert!(world.pods[canary].program().unwrap().stops_at.is_none());
    world.run(1);
    assert_eq!(world.log.count("terminating or not ready"), 1);
    world.assert_settles(Complete, New);
    assert!(world.log.fewest_working >= Some(9));
}

#[test]
fn dead_nodes_do_not_block_edit() {
    for reload in [Reload::Confirming, Reload::Restart] {
        let mut world = large(Setup { reload, ..DOZEN });
        world.lose_node_without_eviction(0);
        world.lose_node_without_eviction(7);
        world.run(60);
        world.change(Change::Edit(New));
        world.within(200, |it| loaders(it, New).len() == 10);
        world.within(120, |it| it.group().stable == it.group().target);
        assert_eq!(world.gate(), Progressing);
        world.change(Change::ForceDelete(0));
        world.change(Change::ForceDelete(7));
        world.assert_settles(Complete, New);
    }
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn churn_does_not_block_edit() {
    let mut world = large(THIRTY);
    world.change(Change::Edit(New));
    for round in 0..20 {
        world.run(6);
        let pod = world.active().nth((round * 7 + 5) % 25).unwrap().0;
        world.change([Change::Delete, Change::ForceDelete][round % 2](pod));
    }
    assert_eq!(Edit::of(world.group().stable), New);
    world.assert_settles(Complete, New);
}

/// Returns a group in which the tenth has just loaded a good edit, and a member of the tenth other than the canary.
fn in_trial() -> (World, usize) {
    let mut world = large(THIRTY);
    world.change(Change::Edit(New));
    world.within(60, |it| loaders(it, New).len() == 3);
    let last = world.log.selectors(New)[2];
    (world, last)
}

#[test]
fn harm_in_tenth_stops_edit() {
    let (mut world, pod) = in_trial();
    world.run(5);
    world.change(Change::Exit(pod));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(New).len(), 3);
    world.change(Change::Retry);
    world.assert_settles(Complete, New);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn disconnected_tenth_stops_edit() {
    let (mut world, _) = in_trial();
    let silent = world.log.selectors(New).split_off(1);
    for pod in &silent {
        world.change(Change::Disconnect(*pod));
    }
    world.run(600);
    assert_eq!(loaders(&world, New).len(), 3);
    assert_eq!(world.gate(), Progressing);
    for pod in silent {
        world.change(Change::Reconnect(pod));
    }
    world.assert_settles(Complete, New);
}

#[test]
fn disconnected_canary_keeps_edit_from_group() {
    let mut world = large(DOZEN);
    world.change(Change::Edit(New));
    for _ in 0..600 {
        world.run(1);
        for pod in loaders(&world, New) {
            if !world.pods[pod].is_disconnected {
                world.change(Change::Disconnect(pod));
            }
        }
    }
    assert!((1..=2).contains(&loaders(&world, New).len()));
    assert_eq!(world.gate(), Progressing);
}

#[test]
fn gate_waits_for_frozen_member() {
    let mut world = large(DOZEN);
    world.change(Change::Disconnect(5));
    world.change(Change::Edit(New));
    world.within(300, |it| loaders(it, New).len() == 11);
    world.run(600);
    assert_eq!(world.gate(), Progressing);
    world.change(Change::Reconnect(5));
    world.assert_settles(Complete, New);
}

#[test]
fn secret_restarts_members_within_budget() {
    let mut world = large(DOZEN);
    world.change(Change::Secret);
    world.assert_settles(Complete, Old);
    assert_eq!(world.log.restarts.len(), 12);
    assert!(world.log.fewest_working >= Some(9));
}

#[test]
fn bad_secret_stops_within_budget_and_fix_completes() {
    let mut world = large(DOZEN);
    world.change(Change::BadSecret);
    world.run(600);
    assert!((9..12).contains(&world.working().count()));
    assert_ne!(world.gate(), Complete);
    world.change(Change::Secret);
    world.assert_settles(Complete, Old);
}

#[test]
fn promote_skips_trial() {
    let mut world = large(Setup {
        window: secs(30),
        ..DOZEN
    });
    world.change(Change::Edit(New));
    world.within(20, |it| loaders(it, New).len() == 1);
    world.change(Change::Promote);
    world.within(15, |it| it.all_run(New));
    world.assert_settles(Complete, New);
}

#[test]
fn revert_needs_no_canary() {
    let mut world = large(DOZEN);
    world.change(Change::Edit(New));
    world.within(90, |it| loaders(it, New).len() > 6);
    world.change(Change::Edit(Old));
    world.within(20, |it| it.all_run(Old));
    world.assert_settles(Complete, Old);
}

#[test]
fn old_pods_do_not_take_edit_of_release() {
    for strategy in [Strategy::Surge, Strategy::Replace] {
        let mut world = large(Setup { strategy, ..DOZEN });
        world.change(Change::Release(NeedsV2, Image::V2));
        world.assert_settles(Complete, NeedsV2);
        assert!(world.log.selectors(NeedsV2).iter().all(|it| *it >= 12));
    }
}

#[test]
fn new_pod_starts_with_stable_revision_during_trial() {
    let (mut world, _) = in_trial();
    world.change(Change::Scale(31));
    world.within(5, |it| !it.log.starts.is_empty());
    assert_eq!(world.log.starts, [(30, Old)]);
    world.assert_settles(Complete, New);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn group_changes_size_during_rollout() {
    for (setup, replicas) in [(FOUR, 12), (DOZEN, 4)] {
        for seconds in [1, 8, 16, 24, 32] {
            let mut world = World::new(setup);
            world.change(Change::Edit(New));
            world.run(seconds);
            world.change(Change::Scale(replicas));
            world.assert_settles(Complete, New);
            assert_eq!(world.state.is_large(), replicas == 12);
            assert!(
                world
                    .active()
                    .all(|(index, _)| omits_peers(&world, index) == (replicas == 12))
            );
        }
    }
}

#[test]
fn group_changes_size_after_failure() {
    let mut world = World::new(FOUR);
    world.change(Change::Edit(Typo));
    world.assert_settles(Failed, Old);
    for replicas in [12, 4, 12] {
        world.change(Change::Scale(replicas));
        world.assert_settles(Failed, Old);
        assert_eq!(world.state.is_large(), replicas == 12);
    }
    assert_eq!(world.log.selectors(Typo).len(), 1);
    world.change(Change::Edit(New));
    world.assert_settles(Complete, New);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn rollout_survives_lost_planner() {
    let losses = [
        Change::Delete,
        Change::ForceDelete,
        Change::LoseNode,
        Change::Crash,
    ];
    for lose in losses {
        for loaded in [0, 1, 5] {
            let mut world = large(DOZEN);
            world.change(Change::Edit(New));
            world.within(90, |it| {
                loaders(it, New).len() >= loaded && it.planner().is_some()
            });
            let planner = world.planner().unwrap();
            // The crash of a container that is testing the edit fails it, as in a small group.
            if lose(planner) == Change::Crash(planner) && world.pods[planner].files() == Some(New) {
                continue;
            }
            world.change(lose(planner));
            world.within(120, |it| loaders(it, New).len() >= 11);
            world.assert_settles(Complete, New);
        }
    }
}

#[test]
fn group_repairs_lost_reports_without_disruption() {
    for lose in [Change::DeleteShard, Change::DamageShard] {
        let mut world = large(DOZEN);
        world.change(lose(3));
        world.run(60);
        assert_eq!(world.gate(), Progressing);
        world.change(Change::Audit);
        world.within(10, |it| it.gate() == Complete);
        assert_eq!(world.log.count("reload") + world.log.restarts.len(), 0);

        // A planner notices the loss by itself.
        world.change(Change::Edit(New));
        world.within(90, |it| loaders(it, New).len() == 2);
        world.change(lose(world.log.selectors(New)[0]));
        world.assert_settles(Complete, New);
    }
}

#[test]
fn group_without_shard_permission_keeps_revision() {
    let mut world = World::new(FOUR);
    world.shards.is_forbidden = true;
    world.change(Change::Scale(8));
    world.within(30, |it| it.all_run(Old));
    world.change(Change::Edit(New));
    world.run(600);
    assert!(world.all_run(Old) && world.shards.is_empty());
    assert_ne!(world.gate(), Complete);
    let errors = world.errors(0);
    assert!(
        errors.contains(&Problem::TooManyMembers(8).to_string()),
        "{errors:?}"
    );
    world.shards.is_forbidden = false;
    world.assert_settles(Complete, New);
    assert!(world.state.is_large());
}

#[test]
fn status_shows_lost_shard_permission() {
    let mut world = large(DOZEN);
    world.shards.is_forbidden = true;
    world.change(Change::Edit(New));
    world.run(30);
    assert!(world.all_run(Old));
    let summary = Summary::of_large_group(&world.state, &world.survey(None), None);
    assert_eq!(summary.problems, [Problem::TooManyMembers(12)]);
    world.shards.is_forbidden = false;
    world.assert_settles(Complete, New);
    let summary = Summary::of_large_group(&world.state, &world.survey(None), None);
    assert_eq!(summary.problems, []);
}

/// Returns a group in which no planner can work any more, after half of the Pods have loaded an edit.
fn without_planner(reload: Reload, lose_permission: fn(&mut World)) -> World {
    let mut world = large(Setup { reload, ..DOZEN });
    world.change(Change::Edit(New));
    world.within(90, |it| loaders(it, New).len() > 6);
    lose_permission(&mut world);
    world
}

fn forbid_shards(world: &mut World) {
    world.shards.is_forbidden = true;
}

#[test]
fn failed_edit_rolls_back_without_shard_permission() {
    for reload in [Reload::Confirming, Reload::Restart] {
        let mut world = without_planner(reload, forbid_shards);
        world.run(100);
        world.change(Change::Exit(world.log.selectors(New)[0]));
        world.within(90, |it| it.all_run(Old));
        // Without slots, the budget of three holds only on average.
        assert!(world.log.fewest_working >= Some(8));
        world.shards.is_forbidden = false;
        world.assert_settles(Failed, Old);
    }
}

#[test]
fn revert_needs_no_planner() {
    let losses: [fn(&mut World); 3] = [
        forbid_shards,
        |it| it.change(Change::HideWorkload),
        // No planner is left to notice the loss.
        |it| {
            forbid_shards(it);
            it.change(Change::ForceDelete(it.planner().unwrap()));
        },
    ];
    for lose_permission in losses {
        let mut world = without_planner(Reload::Confirming, lose_permission);
        world.run(5);
        world.change(Change::Edit(Old));
        world.within(120, |it| it.all_run(Old));
        world.change(Change::Edit(Newer));
        world.run(200);
        assert!(world.all_run(Old));
    }
}

#[test]
fn idle_group_shrinks_although_pods_exit_quickly() {
    for (from, to) in [(12, 4), (5, 4), (12, 1)] {
        let mut world = large(DOZEN);
        world.change(Change::Scale(from));
        world.run(60);
        assert!(world.state.is_large() && world.planner().is_none());
        world.change(Change::Scale(to));
        for _ in to..from {
            let active: Vec<_> = world.active().map(|(index, _)| index).collect();
            world.within(1, |it| it.active().count() < active.len());
            let is_deleted = |pod: &usize| world.active().all(|(index, _)| index != *pod);
            let deleted = active.into_iter().find(is_deleted).unwrap();
            world.schedule(secs(1) / 4, Change::ForceDelete(deleted));
        }
        world.within(10, |it| !it.state.is_large());
        world.assert_settles(Complete, Old);
    }
}

#[test]
fn group_that_lists_peers_keeps_revision_and_all_members() {
    let mut world = World::new(Setup {
        lists_peers: true,
        ..FOUR
    });
    world.change(Change::Scale(8));
    world.run(60);
    world.change(Change::Edit(New));
    world.run(600);
    assert!(world.all_run(Old));
    assert_eq!(world.errors(7), [Problem::TooManyMembers(8).to_string()]);
    assert!(
        world
            .active()
            .all(|(_, pod)| pod.program().unwrap().content.members == Some(8))
    );
    // A new Pod first expects a large group, but must not render until it has its peers.
    assert_eq!(world.log.count("members: Some(1)"), 0);
    world.change(Change::Scale(6));
    world.assert_settles(Complete, New);
}

#[test]
fn group_with_leader_keeps_revision() {
    let mut world = World::new(Setup {
        has_leader: true,
        ..FOUR
    });
    world.change(Change::Scale(8));
    world.run(60);
    world.change(Change::Edit(New));
    world.run(600);
    assert!(world.all_run(Old) && world.leader().is_some() && !world.state.is_large());
    assert_eq!(world.errors(7), [Problem::TooManyMembers(8).to_string()]);
}

#[test]
fn edit_that_lists_peers_needs_small_group() {
    let mut world = large(Setup {
        annotations: &[("templates", "web")],
        ..DOZEN
    });
    world.change(Change::Edit(ListsPeers));
    world.within(30, |it| it.gate() == Failed);
    let Stage::Failed(failure) = &world.group().stage else {
        panic!("no failure")
    };
    assert!(failure.reason.contains("remove svc.members"), "{failure:?}");
    world.run(60);
    assert!(world.all_run(Old));
    assert!(world.log.selectors(ListsPeers).is_empty());

    // Five Pods are too many to end a large group, unless they need their peers.
    world.change(Change::Scale(5));
    world.run(60);
    assert!(world.state.is_large());
    world.change(Change::Retry);
    world.assert_settles(Complete, ListsPeers);
    assert!(!world.state.is_large());
    world.change(Change::Edit(Newer));
    world.assert_settles(Complete, Newer);
}

#[test]
fn budget_of_one_completes() {
    let mut world = large(Setup {
        budget: Count(1),
        reload: Reload::Restart,
        ..DOZEN
    });
    world.change(Change::Edit(New));
    world.assert_settles(Complete, New);
    assert_eq!(world.log.fewest_working, Some(11));
}

#[test]
fn planner_resigns_while_edit_waits_for_user() {
    let mut world = large(DOZEN);
    world.change(Change::Release(NeedsV2, Image::Broken));
    world.run(60);
    world.change(Change::Image(Image::V1));
    world.run(200);
    assert!(world.is_held());
    assert_eq!(world.planner(), None);

    world.change(Change::Edit(Typo));
    world.within(60, |it| it.group().failure().is_some());
    world.change(Change::Promote);
    world.run(200);
    assert_eq!(world.planner(), None);
}

#[test]
fn planner_resigns_after_promotion_of_rejected_edit() {
    let mut world = large(DOZEN);
    world.change(Change::Edit(Rejected));
    world.within(30, |it| it.group().failure().is_some());
    world.change(Change::Promote);
    world.run(120);
    assert_eq!(world.planner(), None);
}

/// The members that restart for endpoints begin to wait for the edit while they drain.
#[test]
fn budget_holds_during_scale_down() {
    for replicas in [3, 6] {
        for delay in 0..8 {
            let mut world = large(Setup {
                reload: Reload::Restart,
                has_binds: true,
                probe_target: ProbeTarget::Port,
                budget: Count(2),
                ..DOZEN
            });
            world.change(Change::Edit(New));
            world.replace_backends();
            world.run(delay);
            world.change(Change::Scale(replicas));
            world.run(30);
        }
    }
}

#[test]
fn second_restart_needs_new_wave() {
    let mut world = large(Setup {
        reload: Reload::Restart,
        has_binds: true,
        min_ready_seconds: 30,
        budget: Count(1),
        ..DOZEN
    });
    world.replace_backends();
    world.within(30, |it| !it.log.restarts.is_empty());
    // The member is ready again, and keeps its slot for `minReadySeconds`.
    world.run(20);
    assert_eq!(world.working().count(), 12);
    world.change(Change::CrashLoop((world.log.restarts[0] + 1) % 12));
    world.run(3);
    world.replace_backends();
    world.run(20);
    assert_eq!(world.log.restarts.len(), 1);
}

#[test]
fn broken_canary_does_not_keep_fix_from_others() {
    for broken in [0, 1, 11] {
        let mut world = large(DOZEN);
        world.change(Change::Edit(New));
        world.within(30, |it| !loaders(it, New).is_empty());
        world.change(Change::Exit(loaders(&world, New)[0]));
        world.assert_settles(Failed, Old);
        world.change(Change::Break(broken));
        world.change(Change::Obsolete(Old));
        world.within(700, |it| it.working().count() == 11);
        world.settle();
    }
}
