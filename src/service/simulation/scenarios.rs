//! Runs fixed schedules with the default timeouts.

mod faults;
mod groups;
mod labeled;
mod regressions;
mod rules;

use kubesup_rollout::RolloutPhase::{Complete, Failed};

use crate::world::Edit::{New, Old, Unhealthy};
use crate::world::{Change, SETUP, Setup, World};

#[test]
fn bad_edit_stops_at_canary_and_fix_completes() {
    for is_labeled in [false, true] {
        let mut world = World::new(Setup {
            is_labeled,
            ..SETUP
        });
        world.change(Change::Edit(Unhealthy));
        world.assert_settles(Failed, Old);
        assert_eq!(world.log.selectors(Unhealthy).len(), 1);
        world.change(Change::Edit(New));
        world.assert_settles(Complete, New);
    }
}
