//! Tests edits of a setting in `restart-if-changed`, which only a new process can load.

use kubesup_rollout::RolloutPhase::{Complete, Failed};

use super::assert_no_errors;
use super::large::DOZEN;
use crate::world::Edit::{New, Old, StartOnly, WrongPort};
use crate::world::{CHART, Change, ProbeTarget, SETUP, Setup, Strategy, World};

const RULES: &[(&str, &str)] = &[("restart-if-changed", "text: StartOnly|WrongPort")];

fn world(setup: Setup) -> World {
    World::new(Setup {
        annotations: RULES,
        ..setup
    })
}

#[test]
fn startup_setting_restarts_each_program_once() {
    for setup in [SETUP, CHART, DOZEN] {
        let mut world = world(setup);
        world.change(Change::Edit(New));
        world.assert_settles(Complete, New);
        assert_eq!(world.log.restarts.len(), 0);
        world.change(Change::Edit(StartOnly));
        world.assert_settles(Complete, StartOnly);
        assert_eq!(world.log.restarts.len(), setup.replicas);
        let cause = world.summary().group.unwrap().startup_change.unwrap();
        assert!(cause.starts_with("StartOnly in "), "{cause}");
        assert!(world.log.fewest_working >= Some(setup.replicas * 2 / 3));
        // The program's own probe notices a restart only afterward, as with `reconfigure: restart`.
        if setup.probe_target == ProbeTarget::Kubesup {
            assert_no_errors(&mut world);
        }
    }
}

#[test]
fn revert_of_startup_setting_restarts_again() {
    let mut world = world(CHART);
    world.change(Change::Edit(StartOnly));
    world.assert_settles(Complete, StartOnly);
    world.change(Change::Edit(Old));
    world.assert_settles(Complete, Old);
    assert_eq!(world.log.restarts.len(), 2 * CHART.replicas);
}

#[test]
fn wrong_startup_value_stops_at_canary() {
    for setup in [SETUP, CHART, DOZEN] {
        let mut world = world(setup);
        world.change(Change::Edit(WrongPort));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selectors(WrongPort).len(), 1);
    }
}

#[test]
fn only_pod_of_deployment_leaves_edit_to_rolling_update() {
    let mut world = world(Setup {
        replicas: 1,
        strategy: Strategy::Surge,
        ..CHART
    });
    world.change(Change::Edit(StartOnly));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.starts, []);
    let reason = &world.group().failure().unwrap().reason;
    assert!(
        reason.ends_with("would stop the Deployment's only Pod"),
        "{reason}"
    );

    world.change(Change::RestartPods);
    world.assert_settles(Complete, StartOnly);
    assert_eq!(world.log.restarts.len(), 0);
    assert_no_errors(&mut world);
}

#[test]
fn only_pod_restarts_for_promoted_edit() {
    let mut world = world(Setup {
        replicas: 1,
        strategy: Strategy::Surge,
        ..CHART
    });
    world.change(Change::Edit(StartOnly));
    world.assert_settles(Failed, Old);
    world.change(Change::Promote);
    world.assert_settles(Complete, StartOnly);
}

#[test]
fn only_pod_of_stateful_set_restarts() {
    let mut world = world(Setup {
        replicas: 1,
        strategy: Strategy::Replace,
        ..CHART
    });
    world.change(Change::Edit(StartOnly));
    world.assert_settles(Complete, StartOnly);
    assert_eq!(world.log.restarts, [0]);
}
