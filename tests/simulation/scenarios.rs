//! Runs fixed schedules.

mod api_outages;
mod binds;
mod charts;
mod faults;
mod gate;
mod groups;
mod health;
mod large;
mod leaders;
mod own_copies;
mod pod_faults;
mod programs;
mod regressions;
mod reloads;
mod reports;
mod restarts;
mod reverts;
mod rules;
mod starts;
mod startup_settings;
mod stragglers;

use std::time::Duration;

use kubesup_rollout::RolloutPhase::{Complete, Failed};

use crate::secs;
use crate::world::Edit::{New, Old, Unhealthy};
use crate::world::{CHART, Change, SETUP, World};

/// The longest time for which an available Pod may fail requests after a harmful reload.
const DETECTION: Duration = secs(6);

/// Asserts that the errors since the previous call are within the limit.
#[track_caller]
fn assert_errors(world: &mut World, limit: Duration) {
    let errors = std::mem::take(&mut world.log.errors);
    assert!(errors <= limit, "{errors:?} of errors exceed {limit:?}");
}

#[track_caller]
fn assert_no_errors(world: &mut World) {
    assert_errors(world, Duration::ZERO);
}

#[test]
fn bad_edit_stops_at_canary_and_fix_completes() {
    for setup in [SETUP, CHART] {
        let mut world = World::new(setup);
        world.change(Change::Edit(Unhealthy));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selectors(Unhealthy).len(), 1);
        world.change(Change::Edit(New));
        world.assert_settles(Complete, New);
    }
}

#[test]
fn bad_edit_harms_one_pod_briefly_and_no_new_pod() {
    let mut world = World::new(SETUP);
    world.change(Change::Edit(Unhealthy));
    world.assert_gate_exits(45, Failed);
    world.run(30);
    world.change(Change::Scale(4));
    world.within(30, |it| it.all_run(Old));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Unhealthy), [2]);
    assert!(!world.log.errors.is_zero());
    assert_errors(&mut world, DETECTION / 3);
}
