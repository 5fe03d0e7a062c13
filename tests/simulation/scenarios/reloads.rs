//! Tests rollouts to programs that reload after a signal or watch their files, with and without `reconfigure-confirm`.

use std::time::Duration;

use kubesup_rollout::MaxUnavailable::Count;
use kubesup_rollout::RolloutPhase::{Complete, Failed, Unconfirmed};

use super::faults::group;
use super::programs::{QUICK, finish};
use super::{DETECTION, assert_errors, assert_no_errors};
use crate::secs;
use crate::world::Edit::{New, Old, Rejected, StartOnly, Typo};
use crate::world::{Change, Quirk, Reload, SETUP, Setup, World};

const SIGNALED: Setup = Setup {
    reload: Reload::Signal,
    ..QUICK
};
const WATCHING: Setup = Setup {
    annotations: &[("reconfigure", "none")],
    ..SIGNALED
};

const CONFIRM: (&str, &str) = ("reconfigure-confirm", "workers");
const TIMEOUT: (&str, &str) = ("reconfigure-timeout", "30s");
const CONFIRMED: [Setup; 2] = [
    Setup {
        annotations: &[CONFIRM, TIMEOUT],
        ..SIGNALED
    },
    Setup {
        annotations: &[CONFIRM, TIMEOUT, ("reconfigure", "none")],
        ..SIGNALED
    },
];

/// A program that prints a message after a reload, with the default timeouts.
const PRINTING: Setup = Setup {
    reload: Reload::Signal,
    annotations: &[("reconfigure-confirm", "output:reloaded")],
    ..SETUP
};

#[test]
fn unconfirmed_reload_counts_as_started_after_container_restart() {
    for (replicas, setup, signals) in [(1, SIGNALED, 1), (3, SIGNALED, 3), (3, WATCHING, 0)] {
        let mut world = World::new(Setup { replicas, ..setup });
        world.change(Change::Edit(New));
        finish(&mut world, Unconfirmed, New);
        assert_eq!(world.log.starts, []);
        assert_eq!(world.log.count("gets a reload request"), signals);
        assert_ne!(world.group().starts.last, Some(world.group().target));
        world.change(Change::Crash(0));
        world.within(60, |it| it.group().starts.last == Some(it.group().target));
        finish(
            &mut world,
            if replicas == 1 { Complete } else { Unconfirmed },
            New,
        );
    }
}

#[test]
fn rollout_restart_confirms_signaled_edit_of_only_pod() {
    let mut world = group(1, Reload::Signal);
    world.change(Change::Edit(New));
    world.within(30, |it| it.all_run(New));
    world.assert_gate_exits(90, Unconfirmed);
    world.change(Change::RestartPods);
    world.within(30, |it| it.all_run(New) && !it.is_updating());
    world.assert_gate_exits(90, Complete);
    world.assert_settles(Complete, New);
    assert_eq!(world.log.starts, [(1, New)]);
    assert_no_errors(&mut world);
}

#[test]
fn edit_that_breaks_only_reload_stops_one_program() {
    for budget in [Count(1), Count(3)] {
        let mut world = World::new(Setup {
            replicas: 5,
            budget,
            ..SIGNALED
        });
        world.set_quirk(Some(Quirk::ExitsAfterReload));
        world.change(Change::Edit(New));
        finish(&mut world, Failed, Old);
        assert_eq!(world.log.selectors(New), [4]);
        assert_eq!(world.log.fewest_working, Some(4));
        assert_eq!(world.log.starts, [(4, Old)]);
    }
}

#[test]
fn exit_after_reload_fails_few_requests() {
    let mut world = group(8, Reload::Signal);
    world.set_quirk(Some(Quirk::ExitsAfterReload));
    world.change(Change::Edit(New));
    world.assert_gate_exits(60, Failed);
    world.within(30, |it| it.all_run(Old));
    world.run(60);
    assert!(world.all_run(Old));
    assert_eq!(world.log.selectors(New), [7]);
    assert_errors(&mut world, DETECTION / 8);
}

#[test]
fn edit_that_breaks_watching_program_stops_at_that_member() {
    let mut world = World::new(Setup {
        replicas: 4,
        ..WATCHING
    });
    world.set_quirk(Some(Quirk::ExitsAfterReload));
    world.pods[3].quirk = None;
    world.change(Change::Edit(New));
    finish(&mut world, Failed, Old);
    assert_eq!(world.log.selectors(New), [3, 2]);
}

#[test]
fn revert_does_not_wait_for_unavailable_member() {
    let mut world = World::new(SIGNALED);
    world.change(Change::Edit(New));
    world.within(10, |it| it.pods[2].loaded() == Some(New));
    world.run(2);
    world.change(Change::Break(0));
    world.within(5, |it| !it.pods[0].is_available());
    world.change(Change::Edit(Old));
    world.run(10);
    assert!(world.pods.iter().all(|it| it.loaded() == Some(Old)));
    assert_eq!(world.log.fewest_working, Some(2));
}

#[test]
fn revert_of_rejected_edit_restarts_nothing() {
    let mut world = World::new(SIGNALED);
    world.change(Change::Edit(Rejected));
    finish(&mut world, Failed, Old);
    world.change(Change::Edit(Old));
    finish(&mut world, Complete, Old);
    assert_eq!(world.log.starts, []);
}

#[test]
fn confirmed_edit_restarts_no_member() {
    for setup in CONFIRMED {
        let mut world = World::new(setup);
        world.change(Change::Edit(New));
        finish(&mut world, Complete, New);
        assert_eq!(world.log.starts, []);
        for pod in 0..3 {
            let snapshot = world.service(pod).snapshot();
            let states = snapshot.revision_states();
            assert_eq!(states.applied.unwrap().id, states.latest.unwrap().id);
        }
    }
}

#[test]
fn confirmed_edit_completes_quickly_without_errors() {
    let mut world = World::new(PRINTING);
    world.change(Change::Edit(New));
    world.within(60, |it| it.all_run(New));
    world.assert_gate_exits(90, Complete);
    world.assert_settles(Complete, New);
    assert_eq!(world.log.starts, []);
    assert_no_errors(&mut world);
}

#[test]
fn new_pod_starts_after_typo_without_confirmation() {
    let mut world = World::new(PRINTING);
    world.change(Change::Edit(Typo));
    // `reconfigure-timeout` is 60 s.
    world.assert_gate_exits(70, Failed);
    assert!(world.all_run(Old));
    world.change(Change::Scale(4));
    world.within(30, |it| it.all_run(Old));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.starts, [(3, Old)]);
    assert_no_errors(&mut world);
}

#[test]
fn one_missing_confirmation_fails_edit_on_canary() {
    for setup in CONFIRMED {
        let mut world = World::new(setup);
        world.change(Change::Edit(StartOnly));
        finish(&mut world, Failed, Old);
        assert_eq!(world.log.selectors(StartOnly), [2]);
        let message = "the program did not confirm the reload: waited 30s for a new worker process";
        assert_eq!(world.group().failure().unwrap().reason, message);
        assert_eq!(world.log.count(&format!("log: {message}")), 1);
        assert_eq!(world.log.starts, []);
    }
}

#[test]
fn health_restart_does_not_preempt_rollback() {
    let mut world = World::new(Setup {
        annotations: &[CONFIRM, TIMEOUT, ("on-health-failure", "restart")],
        ..SIGNALED
    });
    world.change(Change::Edit(StartOnly));
    let is_waiting = |world: &World| world.service(2).awaited_confirmation().is_some();
    world.within(10, is_waiting);
    // The program fails a health check just before it confirms the reload.
    world.change(Change::Break(2));
    world.within(10, |it| it.log.count("health is CRITICAL") > 0);
    assert!(is_waiting(&world));
    world.confirm_reload(2);
    world.within(10, |it| it.gate() == Failed);
}

#[test]
fn endpoints_that_arrive_with_refusal_do_not_delay_rollback() {
    for lead in (0..2500).step_by(250).map(Duration::from_millis) {
        let mut world = World::new(Setup {
            has_binds: true,
            // The program reads its files before the rollback has replaced them.
            write_time: secs(1),
            ..CONFIRMED[0]
        });
        world.change(Change::Edit(StartOnly));
        world.within(20, |it| it.log.count("gets a reload request") == 1);
        world.advance(secs(30).saturating_sub(lead), |_| false);
        world.replace_backends();
        world.within(8, |it| {
            let mut programs = it.pods.iter().filter_map(|pod| pod.program());
            programs.all(|program| program.backends == Some(1))
        });
        finish(&mut world, Failed, Old);
    }
}
