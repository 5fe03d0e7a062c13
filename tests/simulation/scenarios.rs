//! Runs fixed schedules.

mod api_outages;
mod binds;
mod charts;
mod evidence;
mod faults;
mod groups;
mod large;
mod leaders;
mod programs;
mod regressions;
mod reloads;
mod reports;
mod restarts;
mod reverts;
mod rules;

use kubesup_rollout::RolloutPhase::{Complete, Failed};

use crate::world::Edit::{New, Old, Unhealthy};
use crate::world::{CHART, Change, SETUP, World};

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
