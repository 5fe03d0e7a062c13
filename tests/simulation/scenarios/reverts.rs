//! Runs edits that restore the previous stable revision.

use kubesup_rollout::RolloutPhase::{Complete, Failed};

use super::assert_no_errors;
use crate::world::Edit::{New, Old, Unhealthy};
use crate::world::{CHART, Change, Image, Reload, SETUP, Setup, World};

/// Returns a group in which `New` has replaced `Old` as the stable revision.
fn edited(setup: Setup) -> World {
    let mut world = World::new(setup);
    world.change(Change::Edit(New));
    world.assert_settles(Complete, New);
    world
}

#[test]
fn revert_keeps_delay_and_slots_but_skips_canary() {
    let restarting = Setup {
        reload: Reload::Restart,
        ..SETUP
    };
    for (setup, seconds, fewest) in [(SETUP, 11, 3), (CHART, 11, 3), (restarting, 28, 2)] {
        let mut world = edited(setup);
        world.change(Change::Edit(Old));
        world.run(4);
        assert!(world.all_run(New));
        world.within(seconds, |it| it.all_run(Old));
        world.assert_gate_exits(90, Complete);
        world.assert_settles(Complete, Old);
        assert_eq!(world.log.fewest_working, Some(fewest));
        assert_eq!(world.log.starts.is_empty(), setup != restarting);
        assert_no_errors(&mut world);
    }
}

#[test]
fn no_restart_for_revert_waits_for_window() {
    let mut world = edited(Setup {
        reload: Reload::Restart,
        ..SETUP
    });
    world.change(Change::Edit(Old));
    for count in 1..=3 {
        world.within(25, |it| {
            it.working().filter(|pod| pod.loaded() == Some(Old)).count() == count
        });
    }
}

#[test]
fn revert_is_fast_after_failed_fix() {
    let mut world = edited(SETUP);
    world.change(Change::Edit(Unhealthy));
    world.assert_settles(Failed, New);
    world.change(Change::Edit(Old));
    world.within(15, |it| it.all_run(Old));
}

#[test]
fn reverted_edit_needs_canary_again() {
    let large = Setup {
        replicas: 8,
        size_limit: Some(6),
        ..SETUP
    };
    for setup in [SETUP, large] {
        let mut world = World::new(setup);
        for (edit, skips_canary) in [(New, false), (Old, true), (New, false), (Old, true)] {
            world.change(Change::Edit(edit));
            world.run(25);
            assert_eq!(world.all_run(edit), skips_canary, "{edit:?}");
            world.within(150, |it| it.gate() == Complete);
        }
    }
}

#[test]
fn revert_gets_canary_with_other_template_or_secret() {
    for (change, seconds) in [
        (Change::Image(Image::V2), 200),
        (Change::Secret, 200),
        (Change::Secret, 0),
    ] {
        let mut world = edited(SETUP);
        world.change(change);
        world.run(seconds);
        world.change(Change::Edit(Old));
        world.run(30);
        assert_eq!(world.log.selectors(Old).len(), 1);
        world.assert_settles(Complete, Old);
    }
}

#[test]
fn harmful_revert_is_rolled_back() {
    let mut world = edited(SETUP);
    world.change(Change::Obsolete(Old));
    world.change(Change::Edit(Old));
    world.assert_settles(Failed, New);
    assert_eq!(world.log.selectors(Old).len(), 1);
    assert_eq!(world.group().previous, None);
}
