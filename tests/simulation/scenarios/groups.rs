//! Tests groups with a leader or a quorum.

use kubesup_rollout::RolloutPhase::{Complete, Failed};

use crate::world::Edit::{New, Old, Typo, Unhealthy};
use crate::world::{Change, Needs, Reload, SETUP, Setup, World};

/// A database, whose first leader is Pod 2.
const DATABASE: Setup = Setup {
    has_leader: true,
    needs: Needs::Leader,
    ..SETUP
};

const QUORUM: Setup = Setup {
    needs: Needs::Majority,
    reload: Reload::Restart,
    ..SETUP
};

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn follower_with_data_replaces_failed_leader() {
    for fault in [
        Change::Hang,
        Change::Break,
        Change::Delete,
        Change::ForceDelete,
        Change::LoseNode,
        Change::Isolate,
    ] {
        let mut world = World::new(DATABASE);
        assert_eq!(world.leader(), Some(2));
        world.change(fault(2));
        world.within(45, |it| matches!(it.leader(), Some(0 | 1)));
        world.settle();
    }
}

#[test]
fn edits_keep_quorum() {
    for (edit, outcome, result) in [
        (New, Complete, New),
        (Typo, Failed, Old),
        (Unhealthy, Failed, Old),
    ] {
        let mut world = World::new(QUORUM);
        world.change(Change::Edit(edit));
        world.assert_settles(outcome, result);
        assert_eq!(world.log.fewest_working, Some(2));
    }
}

#[test]
fn leader_label_waits_for_promoting_restart() {
    let mut world = World::new(Setup {
        reload: Reload::Restart,
        ..DATABASE
    });
    world.change(Change::Delete(2));
    world.assert_settles(Complete, Old);
}

#[test]
fn broken_leader_with_fastest_connection_loses_election() {
    let mut world = World::new(Setup {
        replicas: 2,
        latency: std::time::Duration::from_millis(100),
        ..DATABASE
    });
    assert_eq!(world.leader(), Some(1));
    world.change(Change::Break(1));
    world.within(45, |it| it.leader() == Some(0));
}

#[test]
fn group_without_data_elects_unhealthy_member() {
    let mut world = World::new(DATABASE);
    for pod in 0..3 {
        world.change(Change::ForceDelete(pod));
    }
    world.within(45, |it| it.all_run(Old));
}

#[test]
fn restarts_do_not_extend_term_of_broken_leader() {
    let mut world = World::new(Setup {
        replicas: 2,
        reload: Reload::Restart,
        timeout: crate::secs(60),
        ..DATABASE
    });
    world.change(Change::Break(1));
    world.run(1);
    world.change(Change::Edit(New));
    world.within(120, |it| it.leader() == Some(0));
}

#[test]
fn broken_member_does_not_keep_winning_after_outage() {
    for broken in 0..3 {
        let mut world = World::new(DATABASE);
        world.change(Change::Outage(150));
        world.change(Change::Break(broken));
        world.within(300, |it| it.leader().is_some());
    }
}

#[test]
fn broken_leader_of_empty_group_is_replaced() {
    let mut world = World::new(DATABASE);
    for pod in 0..3 {
        world.change(Change::ForceDelete(pod));
    }
    world.change(Change::Outage(60));
    world.run(50);
    let leader = world.pods.iter().position(|it| it.leader_term().is_some());
    world.change(Change::Break(leader.unwrap()));
    world.within(300, |it| it.leader().is_some());
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn fix_reaches_majority_after_quorum_is_lost() {
    let reloads = [Reload::Restart, Reload::Confirming, Reload::Signal];
    for (replicas, reload) in (3..=5).flat_map(|count| reloads.map(|it| (count, it))) {
        let mut world = World::new(Setup {
            replicas,
            reload,
            ..QUORUM
        });
        world.change(Change::Obsolete(Old));
        world.run(30);
        world.change(Change::Edit(New));
        world.within(1200, |it| it.all_run(New));
    }
}

#[test]
fn edit_does_not_delay_replacement_of_hung_leader() {
    let mut world = World::new(Setup {
        has_leader: true,
        needs: Needs::Leader,
        reload: Reload::Restart,
        ..SETUP
    });
    world.change(Change::Hang(world.leader().unwrap()));
    world.run(13);
    world.change(Change::Edit(New));
    world.within(32, |it| it.leader().is_some());
}

#[test]
fn failover_does_not_release_restart_that_waits_for_slot() {
    let mut world = World::new(Setup {
        has_leader: true,
        replicas: 4,
        ..SETUP
    });
    world.change(Change::Break(0));
    world.run(20);
    world.change(Change::Secret);
    world.run(20);
    world.change(Change::Isolate(world.leader().unwrap()));
    world.run(60);
    assert!(world.log.restarts.is_empty());
}
