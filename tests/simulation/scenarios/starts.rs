//! Runs edits that a running program accepts, although no new program can start with them.

use std::time::Duration;

use kubesup_rollout::RolloutPhase::{Complete, Failed};
use kubesup_rollout::history::predecessors;
use kubesup_rollout::{MaxUnavailable, Verdict};

use crate::secs;
use crate::world::Edit::{
    self, Forged, New, Newer, Old, ReloadOnly, Typo, Unhealthy, Unready, WrongPort,
};
use crate::world::{CHART, Change, Pod, ProbeTarget, Reload, SETUP, Setup, World};

pub(super) const LARGE: Setup = Setup {
    replicas: 8,
    size_limit: Some(6),
    window: secs(10),
    timeout: secs(60),
    ..SETUP
};

const SINGLE: Setup = Setup {
    replicas: 1,
    ..SETUP
};

/// Returns a group in which each edit has become stable through a reload.
fn reloaded(setup: Setup, edits: &[Edit]) -> World {
    let mut world = World::new(setup);
    for edit in edits {
        world.change(Change::Edit(*edit));
        world.within(120, |it| Edit::of(it.group().stable) == *edit);
        world.run(5);
    }
    assert_eq!(world.log.restarts, [0; 0]);
    world
}

/// Makes a change that stops a program, and waits until every Pod is available again.
#[track_caller]
fn recovers_from(world: &mut World, change: Change, seconds: u64) {
    let is_whole =
        |it: &World| it.working().filter(|pod| pod.is_available()).count() == it.setup.replicas;
    world.change(change);
    world.within(5, |it| !is_whole(it));
    world.within(seconds, is_whole);
}

#[track_caller]
fn assert_reported(world: &mut World, edit: Edit) {
    world.within(
        15,
        |it| matches!(it.verdict(), Verdict::CannotStart(id, _) if Edit::of(id) == edit),
    );
    world.settle();
    assert_eq!(world.gate(), Failed);
    assert!(world.log.reasons().contains(&"RolloutCannotStart"));
}

fn check_replacement(setup: Setup) {
    let mut world = reloaded(setup, &[New, ReloadOnly]);
    recovers_from(&mut world, Change::Delete(0), 30);
    // A probe of the program also passes with the older revision.
    let exposure = if setup.probe_target == ProbeTarget::Kubesup {
        0
    } else {
        5
    };
    world.within(exposure, |it| it.all_run(ReloadOnly));
    assert_reported(&mut world, ReloadOnly);
    world.change(Change::Edit(Newer));
    world.assert_settles(Complete, Newer);
    assert_eq!(
        world.log.restarts.len(),
        1,
        "only the canary tests the start"
    );
}

#[test]
fn new_pod_starts_after_edit_that_only_reloads() {
    check_replacement(SETUP);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn every_kind_of_group_replaces_pod_and_reports_edit() {
    let exits = Setup {
        exits_with_program: true,
        ..CHART
    };
    let leads = Setup {
        has_leader: true,
        ..SINGLE
    };
    for setup in [
        SINGLE,
        LARGE,
        CHART,
        exits,
        leads,
        Setup {
            has_check: false,
            ..SETUP
        },
    ] {
        check_replacement(setup);
    }
}

#[test]
fn confirmed_reload_succeeds_without_check() {
    let setup = Setup {
        has_check: false,
        ..SETUP
    };
    reloaded(setup, &[New]).assert_settles(Complete, New);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn new_pod_loads_what_its_peers_have_loaded() {
    for reload in [Reload::Blind, Reload::Signal] {
        for base in [SETUP, LARGE] {
            // No program can start with the edit that the peers use, and they have ignored the stable revision.
            let mut world = reloaded(Setup { reload, ..base }, &[ReloadOnly, Typo]);
            recovers_from(&mut world, Change::Delete(0), 30);
            assert!(world.all_run(ReloadOnly));
            assert_reported(&mut world, Typo);
        }
    }
}

#[test]
fn new_pod_loads_edit_that_never_became_stable() {
    for base in [SINGLE, LARGE] {
        let reload = Reload::Blind;
        let mut world = World::new(Setup { reload, ..base });
        world.change(Change::Edit(New));
        world.within(90, |it| it.all_run(New));
        world.run(3);
        assert_eq!(Edit::of(world.group().stable), Old);
        world.change(Change::Edit(Typo));
        world.within(120, |it| Edit::of(it.group().stable) == Typo);
        recovers_from(&mut world, Change::Delete(0), 30);
        assert!(world.all_run(New));
    }
}

#[test]
fn new_pod_reloads_fix_although_started_revision_is_never_healthy() {
    let mut world = reloaded(SETUP, &[ReloadOnly]);
    world.change(Change::Obsolete(Old));
    recovers_from(&mut world, Change::Delete(0), 60);
    assert_reported(&mut world, ReloadOnly);
}

#[test]
fn new_pod_without_signal_handler_gets_fix_after_hold() {
    let reload = Reload::Signal;
    let mut world = reloaded(Setup { reload, ..SETUP }, &[ReloadOnly]);
    world.change(Change::Obsolete(Old));
    // kubesup holds the signal for 60 seconds.
    recovers_from(&mut world, Change::Delete(0), 60 + 30);
    assert_reported(&mut world, ReloadOnly);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn program_restarts_in_place_and_in_new_container() {
    for change in [Change::Exit(0), Change::Crash(0)] {
        for setup in [SETUP, SINGLE, LARGE] {
            let mut world = reloaded(setup, &[ReloadOnly]);
            recovers_from(&mut world, change, 30);
            assert_reported(&mut world, ReloadOnly);
            world.change(Change::Edit(Old));
            world.assert_settles(Complete, Old);
        }
    }
}

#[test]
fn new_pod_starts_although_later_edit_has_failed() {
    let mut world = reloaded(SINGLE, &[ReloadOnly]);
    world.change(Change::Edit(Typo));
    world.within(30, |it| it.verdict() == Verdict::Failed);
    recovers_from(&mut world, Change::Delete(0), 30);
    assert!(world.all_run(ReloadOnly));
}

#[test]
fn retry_of_failed_edit_does_not_interrupt_replay() {
    let setup = Setup {
        window: secs(3),
        ..SINGLE
    };
    let mut world = reloaded(setup, &[New, ReloadOnly]);
    world.change(Change::Edit(Typo));
    world.within(30, |it| it.verdict() == Verdict::Failed);
    let before = world.log.selectors(Typo).len();
    recovers_from(&mut world, Change::Delete(0), 30);
    assert_eq!(world.log.selectors(Typo).len(), before);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn new_pod_that_is_never_healthy_starts_with_older_revision() {
    for setup in [SETUP, SINGLE] {
        let mut world = reloaded(setup, &[WrongPort]);
        recovers_from(&mut world, Change::Delete(0), 330);
        assert_reported(&mut world, WrongPort);
    }
}

#[test]
fn edit_that_is_applied_again_gets_short_start_test() {
    for edit in [ReloadOnly, WrongPort] {
        for base in [SETUP, SINGLE] {
            let setup = Setup {
                window: secs(10),
                ..base
            };
            let mut world = reloaded(setup, &[New, edit]);
            recovers_from(&mut world, Change::Delete(0), 330);
            assert_reported(&mut world, edit);
            world.change(Change::Edit(Old));
            world.assert_settles(Complete, Old);

            world.change(Change::Edit(edit));
            world.within(30, |it| it.working().count() < setup.replicas);
            world.within(40, |it| it.working().count() == setup.replicas);
            world.within(90, |it| Edit::of(it.group().stable) == edit);
            assert_reported(&mut world, edit);
        }
    }
}

#[test]
fn new_pod_that_is_never_healthy_restarts_for_fix() {
    for (edit, seconds) in [(Old, 20), (New, 60)] {
        let mut world = reloaded(SETUP, &[WrongPort]);
        world.change(Change::Delete(0));
        world.run(30);
        assert_eq!(world.working().count(), 2);
        world.change(Change::Edit(edit));
        world.within(seconds, |it| it.working().count() == 3);
    }
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn rollback_repairs_program_that_ignores_stable_revision() {
    for reload in [Reload::Blind, Reload::Signal] {
        for base in [SETUP, SINGLE] {
            for edit in [Unhealthy, Unready] {
                let mut world = reloaded(Setup { reload, ..base }, &[New, Typo]);
                world.change(Change::Edit(edit));
                world.within(330, |it| it.group().failure().is_some());
                // The only Pod first retries the edit with backoff, because a dependency may be down.
                world.within(720, |it| it.all_run(New));
                world.run(400);
                world.assert_settles(Failed, New);
            }
        }
    }
}

#[test]
fn outage_during_start_is_not_blamed_on_revision() {
    let mut world = reloaded(SETUP, &[New]);
    world.change(Change::Outage(45));
    world.change(Change::Delete(0));
    world.assert_settles(Complete, New);
    assert!(!world.log.reasons().contains(&"RolloutCannotStart"));
}

#[test]
fn start_that_is_about_to_fail_confirms_nothing() {
    let (reload, probe_target) = (Reload::Signal, ProbeTarget::Program);
    let mut world = reloaded(
        Setup {
            reload,
            probe_target,
            ..SINGLE
        },
        &[Typo],
    );
    world.change(Change::Exit(0));
    world.advance(secs(30), |it| it.gate() == Complete);
    assert_eq!(world.gate(), Failed);
}

#[test]
fn running_container_replays_no_forged_revision() {
    let mut world = reloaded(SETUP, &[]);
    world.change(Change::Forge);
    world.run(10);
    world.change(Change::Edit(ReloadOnly));
    world.within(200, |it| Edit::of(it.group().stable) == ReloadOnly);
    world.change(Change::Exit(0));
    world.run(20);
    assert_eq!(world.log.selectors(Forged), [0; 0]);
}

#[test]
fn running_pods_restore_history_after_reset() {
    for setup in [SINGLE, LARGE] {
        let mut world = reloaded(setup, &[New, ReloadOnly]);
        // The second reset finds a Pod that has loaded the older revisions only in its replay.
        for pod in [0, setup.replicas] {
            world.change(Change::Reset);
            world.run(40);
            recovers_from(&mut world, Change::Delete(pod), 30);
            assert_reported(&mut world, ReloadOnly);
        }
    }
}

#[test]
fn first_pod_stores_revision_that_it_started_with() {
    let mut world = World::cold(SINGLE);
    world.change(Change::Edit(Unready));
    world.within(5, |it| {
        it.pods.iter().any(|it| it.loaded() == Some(Unready))
    });
    world.change(Change::Edit(ReloadOnly));
    world.run(100);
    recovers_from(&mut world, Change::Delete(0), 60);
    assert_reported(&mut world, ReloadOnly);
}

#[test]
fn fix_clears_failure_that_is_reported_during_its_canary() {
    let window = SETUP.window;
    for setup in [SETUP, Setup { window, ..LARGE }] {
        let mut world = reloaded(setup, &[ReloadOnly]);
        world.change(Change::Edit(New));
        world.within(30, |it| !it.log.selectors(New).is_empty());
        let other = usize::from(world.log.selectors(New) == [0]);
        world.change(Change::Exit(other));
        world.within(20, |it| it.group().starts.failure.is_some());
        assert!(world.group().failure().is_none() && world.group().canary.is_some());
        world.assert_settles(Complete, New);
    }
}

#[test]
fn container_tries_fix_that_became_stable_during_its_backoff() {
    let setup = Setup {
        exits_with_program: true,
        ..CHART
    };
    let mut world = reloaded(setup, &[ReloadOnly]);
    world.change(Change::Crash(0));
    world.within(30, |it| it.pods[0].crashes == 2);
    world.pods[0].starts_at = Some(world.now + secs(300));
    world.change(Change::Edit(New));
    world.within(290, |it| Edit::of(it.group().stable) == New);
    world.assert_settles(Complete, New);
    assert_eq!(world.log.starts.last(), Some(&(0, New)));
}

#[test]
fn pod_that_missed_revision_restores_no_history() {
    let mut world = World::new(Setup {
        replicas: 2,
        reload: Reload::Blind,
        timeout: secs(60),
        ..SETUP
    });
    world.change(Change::Disconnect(1));
    for edit in [New, Typo] {
        world.change(Change::Edit(edit));
        world.within(200, |it| Edit::of(it.group().stable) == edit);
    }
    world.change(Change::Reconnect(1));
    world.within(60, |it| it.pods[1].files() == Some(Typo));
    world.change(Change::Disconnect(0));
    world.change(Change::Reset);
    world.within(30, |it| it.state.group.is_some());
    // `New` may have revoked access that `Old` allows.
    let stable = world.group().stable;
    assert_eq!(Edit::of(stable), Typo);
    assert_eq!(predecessors(&world.stored_copies, Some(stable), None), []);
}

#[test]
fn canary_replays_nothing_that_group_has_left() {
    for base in [SETUP, LARGE] {
        let reload = Reload::Blind;
        let mut world = reloaded(Setup { reload, ..base }, &[ReloadOnly, Typo]);
        recovers_from(&mut world, Change::Delete(0), 30);
        assert_reported(&mut world, Typo);
        world.change(Change::Edit(Old));
        world.assert_settles(Complete, Old);

        let before = world.log.selectors(ReloadOnly).len();
        world.change(Change::Edit(Typo));
        world.within(200, |it| Edit::of(it.group().stable) == Typo);
        assert_eq!(world.log.selectors(ReloadOnly).len(), before);
        assert!(world.all_run(Old));
    }
}

#[test]
fn revert_that_cannot_start_gets_whole_window() {
    let mut world = reloaded(SETUP, &[New, ReloadOnly]);
    recovers_from(&mut world, Change::Delete(0), 30);
    assert_reported(&mut world, ReloadOnly);
    world.change(Change::Edit(Old));
    world.assert_settles(Complete, Old);
    world.change(Change::Edit(ReloadOnly));
    world.run(SETUP.window.as_secs() + 5);
    let loaded = (world.working()).filter(|it| it.loaded() == Some(ReloadOnly));
    assert_eq!(loaded.count(), 1);
}

#[test]
fn reset_keeps_known_failure() {
    for setup in [SETUP, LARGE] {
        let mut world = reloaded(setup, &[ReloadOnly]);
        recovers_from(&mut world, Change::Delete(0), 30);
        assert_reported(&mut world, ReloadOnly);
        world.change(Change::Reset);
        assert_reported(&mut world, ReloadOnly);
    }
}

#[test]
fn new_pod_does_not_wait_long_for_start_that_is_known_to_hang() {
    let window = secs(10);
    for setup in [Setup { window, ..SINGLE }, LARGE] {
        let mut world = reloaded(setup, &[WrongPort]);
        recovers_from(&mut world, Change::Delete(0), 330);
        assert_reported(&mut world, WrongPort);
        recovers_from(&mut world, Change::Delete(setup.replicas), 40);
    }
}

#[test]
fn new_pod_reloads_edit_that_is_not_stable_yet_before_it_is_ready() {
    for setup in [SETUP, CHART, LARGE] {
        let probe_target = ProbeTarget::Kubesup;
        let mut world = World::new(Setup {
            probe_target,
            ..setup
        });
        world.change(Change::Edit(ReloadOnly));
        world.within(120, |it| it.all_run(ReloadOnly));
        assert_eq!(Edit::of(world.group().stable), Old);
        let index = world.pods.len();
        world.change(Change::Delete(0));
        world.within(30, |it| it.pods.get(index).is_some_and(Pod::is_available));
        assert_eq!(world.pods[index].loaded(), Some(ReloadOnly));
        world.within(120, |it| Edit::of(it.group().stable) == ReloadOnly);
        assert_reported(&mut world, ReloadOnly);
    }
}

#[test]
fn new_pod_reloads_promoted_edit_before_it_is_ready() {
    for setup in [SETUP, LARGE] {
        let probe = Duration::from_millis(100);
        let mut world = World::new(Setup { probe, ..setup });
        world.change(Change::Edit(ReloadOnly));
        world.within(30, |it| it.group().canary.is_some());
        world.change(Change::Promote);
        world.within(60, |it| it.all_run(ReloadOnly));
        assert_eq!(Edit::of(world.group().stable), Old);
        let index = world.pods.len();
        world.change(Change::Delete(0));
        world.within(30, |it| it.pods.get(index).is_some_and(Pod::is_available));
        assert_eq!(world.pods[index].loaded(), Some(ReloadOnly));
    }
}

#[test]
fn new_leader_reloads_edit_that_is_not_stable_yet_before_it_is_ready() {
    let mut world = World::new(Setup {
        has_leader: true,
        ..SETUP
    });
    world.change(Change::Edit(ReloadOnly));
    world.within(120, |it| it.all_run(ReloadOnly));
    // The new Pod acquires the Lease before its program starts.
    let leader = world.leader().unwrap();
    for index in (0..3).filter(|it| *it != leader) {
        world.change(Change::Isolate(index));
    }
    world.change(Change::Delete(leader));
    world.within(60, |it| it.pods.get(3).is_some_and(Pod::is_available));
    assert_eq!(world.pods[3].loaded(), Some(ReloadOnly));
    world.within(120, |it| Edit::of(it.group().stable) == ReloadOnly);
    assert_eq!(world.leader(), Some(3));
}

#[test]
fn history_has_proven_edit_that_its_writer_has_skipped() {
    let mut world = World::new(Setup {
        replicas: 4,
        reload: Reload::Blind,
        budget: MaxUnavailable::Count(1),
        min_ready_seconds: 10,
        ..SETUP
    });
    world.change(Change::Edit(New));
    let has = |it: &World, edit| {
        it.working()
            .filter(|pod| pod.loaded() == Some(edit))
            .count()
    };
    world.within(120, |it| has(it, New) == 3);
    world.change(Change::Edit(Typo));
    world.within(200, |it| it.working().all(|pod| pod.files() == Some(Typo)));
    world.run(15);
    assert_eq!(has(&world, Old), 1);
    for index in (0..4)
        .filter(|it| world.pods[*it].loaded() == Some(New))
        .collect::<Vec<_>>()
    {
        world.change(Change::Disconnect(index));
    }
    world.within(400, |it| Edit::of(it.group().stable) == Typo);
    let older = predecessors(&world.stored_copies, Some(world.group().stable), None);
    let older: Vec<_> = older.iter().map(|it| Edit::of(it.id())).collect();
    assert_eq!(older, [New, Old]);
}

#[test]
fn history_lacks_promoted_edit_that_every_pod_has_rejected() {
    let mut world = World::new(SETUP);
    world.change(Change::Edit(Edit::Rejected));
    world.within(60, |it| it.group().failure().is_some());
    world.change(Change::Promote);
    world.run(5);
    world.change(Change::Edit(ReloadOnly));
    world.within(120, |it| Edit::of(it.group().stable) == ReloadOnly);
    recovers_from(&mut world, Change::Delete(0), 30);
}
