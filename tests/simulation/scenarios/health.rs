//! Runs edits that make the health check fail, rollbacks that cannot be reloaded, and short outages.

use std::time::Duration;

use kubesup_rollout::RolloutPhase::{Complete, Failed};

use super::assert_errors;
use crate::secs;
use crate::world::Edit::{New, Old, SlowlyHarmful, Unhealthy};
use crate::world::{Change, ProbeTarget, Quirk, Reload, SETUP, Setup, World};

const HTTP: (&str, &str) = ("health-check", "http://:80/");

/// A project from `init --file`, with an HTTP health check.
const PROJECT: Setup = Setup {
    has_package: false,
    annotations: &[HTTP],
    window: secs(10),
    ..SETUP
};

const SINGLE: Setup = Setup {
    replicas: 1,
    ..PROJECT
};

const LARGE: Setup = Setup {
    replicas: 8,
    size_limit: Some(6),
    timeout: secs(60),
    ..PROJECT
};

/// Returns the same group with a reload signal, which the program confirms in its output.
fn confirmed_by_output(setup: Setup) -> Setup {
    Setup {
        reload: Reload::Signal,
        annotations: &[HTTP, ("reconfigure-confirm", "output:reloaded")],
        ..setup
    }
}

fn has_loaded(world: &World, edit: crate::world::Edit) -> bool {
    world.active().any(|(_, pod)| pod.loaded() == Some(edit))
}

/// Runs for this long, and asserts that every Pod stays available.
#[track_caller]
fn assert_stays_available(world: &mut World, seconds: u64) {
    let is_whole = |it: &World| it.active().all(|(_, pod)| pod.is_available());
    world.advance(secs(seconds), |it| !is_whole(it));
    assert!(is_whole(world), "a Pod is unavailable");
}

fn check_failed_rollback(setup: Setup) {
    let mut world = World::new(setup);
    world.set_quirk(Some(Quirk::LosesReload));
    let starts = world.log.starts.len();
    world.change(Change::Edit(Unhealthy));
    world.within(30, |it| has_loaded(it, Unhealthy));
    world.within(30, |it| it.all_run(Old));
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Unhealthy).len(), 1);
    assert_eq!(world.log.starts.len(), starts + 1);
    world.change(Change::Edit(Old));
    world.assert_settles(Complete, Old);
}

#[test]
fn failed_rollback_restarts_unhealthy_canary() {
    check_failed_rollback(PROJECT);
    check_failed_rollback(SINGLE);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn failed_rollback_restarts_canary_of_every_kind_of_group() {
    let slow = Setup {
        shutdown: secs(15),
        ..SINGLE
    };
    for setup in [LARGE, SETUP, slow, confirmed_by_output(PROJECT)] {
        let annotations = match setup.reload {
            Reload::Signal => &[
                HTTP,
                ("reconfigure-confirm", "output:reloaded"),
                ("reconfigure-timeout", "10s"),
            ],
            _ => setup.annotations,
        };
        check_failed_rollback(Setup {
            annotations,
            ..setup
        });
    }
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn failed_rollbacks_restart_every_harmed_pod_once() {
    for setup in [PROJECT, LARGE] {
        let mut world = World::new(Setup {
            window: secs(30),
            timeout: secs(300),
            ..setup
        });
        world.set_quirk(Some(Quirk::LosesReload));
        let starts = world.log.starts.len();
        world.change(Change::Edit(SlowlyHarmful));
        world.assert_settles(Failed, Old);
        let harmed = world.log.selectors(SlowlyHarmful).len();
        assert!(harmed > 1);
        assert_eq!(world.log.starts.len(), starts + harmed);
    }
}

fn check_short_outages(setup: Setup) {
    let mut world = World::cold(setup);
    world.within(60, |it| it.all_run(Old));
    world.change(Change::Outage(9));
    assert_stays_available(&mut world, 30);

    let mut world = World::new(setup);
    world.change(Change::Edit(New));
    world.within(120, |it| it.all_run(New));
    world.run(1);
    world.change(Change::Outage(9));
    assert_stays_available(&mut world, 30);
}

#[test]
fn short_outage_in_window_keeps_pods_ready() {
    check_short_outages(PROJECT);
}

fn check_harmful_reload(setup: Setup) {
    let mut world = World::new(setup);
    world.change(Change::Edit(Unhealthy));
    world.within(30, |it| has_loaded(it, Unhealthy));
    world.advance(Duration::from_millis(999), |it| it.all_run(Old));
    assert!(world.all_run(Old), "the harm lasts for a second");
    assert_stays_available(&mut world, 15);
    world.assert_settles(Failed, Old);
    assert_eq!(world.log.selectors(Unhealthy).len(), 1);
    assert_errors(&mut world, secs(1) / u32::try_from(setup.replicas).unwrap());
}

#[test]
fn http_errors_end_within_one_second() {
    for setup in [PROJECT, SINGLE, confirmed_by_output(SINGLE)] {
        check_harmful_reload(setup);
    }
}

fn check_pause(setup: Setup) {
    let mut world = World::new(setup);
    world.set_quirk(Some(Quirk::Pauses));
    world.change(Change::Edit(New));
    assert_stays_available(&mut world, 90);
    world.assert_settles(Complete, New);
}

#[test]
fn program_that_pauses_passes_good_reload() {
    check_pause(PROJECT);
    check_pause(SINGLE);
}

#[test]
#[ignore = "needs seconds of CPU time: run make test-exhaustive"]
fn large_group_tolerates_outage_and_pause_but_not_errors() {
    check_short_outages(LARGE);
    check_harmful_reload(LARGE);
    check_pause(LARGE);
}

/// Returns a stable group whose probe makes the same request as the health check, and needs 30 seconds to fail.
fn probed_like_health_check(replicas: usize) -> World {
    let mut world = World::cold(Setup {
        replicas,
        annotations: &[("health-check", "http://pod-ip:80/")],
        probe_target: ProbeTarget::Program,
        probe: secs(30),
        timeout: secs(60),
        ..PROJECT
    });
    world.log.enable();
    world.assert_settles(Complete, Old);
    world.setup.probe = secs(28);
    world
}

#[test]
fn probe_with_same_request_does_not_lengthen_window() {
    let mut world = probed_like_health_check(3);
    world.change(Change::Edit(New));
    // With the probe's time, the two windows alone would take 62 seconds.
    world.assert_gate_exits(35, Complete);
}

#[test]
fn edit_too_slow_for_probe_stops_at_canary() {
    for replicas in [1, 3] {
        let mut world = probed_like_health_check(replicas);
        world.set_quirk(Some(Quirk::RespondsSlowly));
        world.change(Change::Edit(New));
        world.advance(secs(200), |it| it.gate() == Failed && it.all_run(Old));
        assert_eq!(world.gate(), Failed);
        assert_eq!(world.log.selectors(New).len(), 1);
    }
}

#[test]
fn edit_too_slow_for_probe_after_canary_is_rolled_back() {
    let mut world = probed_like_health_check(3);
    world.change(Change::Edit(New));
    world.within(30, |it| has_loaded(it, New));
    for pod in world.pods.iter_mut().filter(|it| it.loaded() == Some(Old)) {
        pod.quirk = Some(Quirk::RespondsSlowly);
    }
    world.advance(secs(200), |it| it.gate() == Failed && it.all_run(Old));
    assert_eq!(world.gate(), Failed);
    assert_eq!(world.log.selectors(New).len(), 2);
}

#[test]
fn slow_responses_that_probe_tolerates_only_delay_edit() {
    let mut world = probed_like_health_check(3);
    world.set_quirk(Some(Quirk::RespondsSlowly));
    world.change(Change::Edit(New));
    world.within(30, |it| has_loaded(it, New));
    world.run(20);
    assert_eq!(world.log.selectors(New).len(), 1);
    world.set_quirk(None);
    world.assert_gate_exits(45, Complete);
}
