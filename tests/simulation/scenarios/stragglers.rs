//! Runs groups in which some Pods cannot follow an edit while the other Pods apply it.

use kubesup_rollout::MaxUnavailable::Count;
use kubesup_rollout::RolloutPhase::{Complete, Progressing};
use kubesup_rollout::{Stage, Wait};

use super::large::{DOZEN, FOUR, loaders};
use crate::world::Edit::{self, New, Newer, Old, StartOnly};
use crate::world::{Change, Reload, Setup, World, pod_name};

fn stable(world: &World) -> Edit {
    Edit::of(world.group().stable)
}

/// Returns a group in which every Pod has just loaded an edit, except the disconnected Pod 1.
fn with_silent_pod(setup: Setup) -> World {
    let mut world = World::new(setup);
    world.change(Change::Disconnect(1));
    world.change(Change::Edit(New));
    world.within(150, |it| loaders(it, New).len() == setup.replicas - 1);
    world
}

#[test]
fn edit_becomes_stable_without_disconnected_pod() {
    for setup in [FOUR, DOZEN] {
        for reload in [Reload::Confirming, Reload::Restart] {
            let mut world = with_silent_pod(Setup { reload, ..setup });
            world.run(20);
            assert_eq!(stable(&world), Old);
            world.within(55, |it| stable(it) == New);

            world.change(Change::Exit(0));
            world.run(120);
            assert_eq!(loaders(&world, New).len(), setup.replicas - 1);
            assert_eq!(world.gate_result(), None);
            let waiting = world.summary().waiting;
            assert_eq!(waiting, Some(Wait::Claim(vec![pod_name(1)])));

            world.change(Change::Reconnect(1));
            world.assert_settles(Complete, New);
        }
    }
}

#[test]
fn promotion_ends_without_disconnected_pod() {
    for setup in [FOUR, DOZEN] {
        let mut world = with_silent_pod(setup);
        world.change(Change::Edit(Newer));
        world.within(10, |it| Edit::of(it.group().target) == Newer);
        world.change(Change::Promote);
        world.within(80, |it| it.group().stage == Stage::Proven);
        assert_eq!((stable(&world), world.gate()), (Newer, Progressing));
    }
}

#[test]
fn reload_becomes_stable_without_dead_and_disconnected_pods() {
    for setup in [FOUR, DOZEN] {
        let budget = Count(1);
        let mut world = World::new(Setup { budget, ..setup });
        world.lose_node_without_eviction(0);
        world.change(Change::Disconnect(1));
        world.run(60);
        world.change(Change::Edit(New));
        world.within(180, |it| stable(it) == New);
        assert_eq!(loaders(&world, New).len(), setup.replicas - 2);
    }
}

#[test]
fn edit_becomes_stable_although_slot_holder_disconnects() {
    for setup in [FOUR, DOZEN] {
        let mut world = World::new(setup);
        world.change(Change::Edit(New));
        world.within(90, |it| loaders(it, New).len() == 3);
        world.change(Change::Disconnect(world.log.selectors(New)[2]));
        world.within(180, |it| stable(it) == New);
        assert!(world.all_run(New));
    }
}

/// These Pods can still reach the API server, so they must be able to fail the edit when their turn comes.
#[test]
fn edit_stays_unstable_while_pods_wait_for_restart() {
    for setup in [FOUR, DOZEN] {
        let mut world = World::new(Setup {
            reload: Reload::Restart,
            budget: Count(1),
            ..setup
        });
        world.change(Change::Edit(New));
        world.within(30, |it| it.group().stage == Stage::Canary);
        world.within(120, |it| it.group().stage == Stage::Proven);
        world.change(Change::Break(*loaders(&world, Old).first().unwrap()));
        world.run(400);
        assert_eq!(stable(&world), Old);
    }
}

#[test]
fn pod_restarts_for_stable_edit_that_it_cannot_reload() {
    let mut world = World::new(Setup {
        replicas: 1,
        ..FOUR
    });
    // No Pod can be the canary, so the new Pods start with the edit.
    world.change(Change::Disconnect(0));
    world.change(Change::Crash(0));
    world.run(2);
    world.change(Change::Edit(StartOnly));
    world.change(Change::Scale(4));
    world.within(150, |it| stable(it) == StartOnly);
    assert_eq!(loaders(&world, Old), [0]);

    world.change(Change::Reconnect(0));
    world.assert_settles(Complete, StartOnly);
    assert_eq!(world.log.restarts, [0]);
}

#[test]
fn pods_take_turns_to_restart_for_stable_edit() {
    for setup in [FOUR, DOZEN] {
        let mut world = World::new(setup);
        world.change(Change::Edit(StartOnly));
        world.within(30, |it| it.group().failure().is_some());
        world.change(Change::Promote);
        world.change(Change::Delete(0));
        world.within(90, |it| stable(it) == StartOnly);
        world.assert_settles(Complete, StartOnly);
        assert!(world.log.fewest_working >= Some(setup.replicas * 3 / 4));
    }
}
