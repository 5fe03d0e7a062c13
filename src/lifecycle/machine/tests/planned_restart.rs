//! Tests the drain of a planned restart and the `pre-stop` hook, in combination with other events.

use super::super::super::control::ControlRequest;
use super::*;

const PRE_STOP: (&str, &str) = ("hooks/pre-stop", "p");
const AFTER_DRAIN: Event = Event::RestartPermitted(RestartPermit::AfterDrain);

fn with_drain() -> Harness {
    Harness::new(Policy {
        drain: Some(Drain {
            linger: 3 * S,
            max: 10 * S,
            probe_delay: Duration::ZERO,
        }),
        ..policy()
    })
}

/// Returns a lifecycle that has begun to drain for a restart.
fn draining() -> Harness {
    let mut life = with_drain();
    life.group(&[RUN, CONFIG_1, PRE_STOP], 3);
    assert_eq!(life.group(&[RUN, CONFIG_2, PRE_STOP], 3), [""; 0]);
    assert_eq!(life.feed(AFTER_DRAIN), ["drain"]);
    life
}

/// Returns a lifecycle that runs `pre-stop` for a restart.
fn in_pre_stop() -> Harness {
    let mut life = draining();
    assert_eq!(life.feed(Event::Drained(Drained::Gone)), [""; 0]);
    assert_eq!(life.next(), ["start pre-stop"]);
    assert_eq!(life.now, 3 * S);
    life
}

fn demote(life: &mut Harness, pairs: &[(&str, &str)]) -> Vec<String> {
    life.feed(Event::DemotionBegun);
    life.deliver(DeliveryKind::Demotion, pairs)
}

#[test]
fn restart_drains_then_runs_pre_stop_then_signals() {
    let mut life = in_pre_stop();
    assert!(life.machine.status().is_restarting());
    assert_eq!(life.ended(Hook::PreStop, 1), ["signal run 15"]);
    assert!(life.machine.status().is_restarting());
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    let status = life.machine.status();
    assert!(!status.is_restarting() && life.machine.has_loaded());
    assert_eq!((status.restart_count, status.total_restarts), (0, 1));
}

#[test]
fn restart_proceeds_after_drain_and_pre_stop_time_out() {
    let mut life = draining();
    assert_eq!(life.next(), ["end drain", "start pre-stop"]);
    assert_eq!(life.now, 10 * S);
    assert_eq!(life.feed(Event::Drained(Drained::InNoService)), [""; 0]);
    assert_eq!(life.next(), ["signal run 15", "kill pre-stop"]);
    assert!(life.notified.contains(&Notice::TimedOut(Hook::PreStop)));
}

#[test]
fn revert_during_drain_restarts_once() {
    let mut life = in_pre_stop();
    assert_eq!(life.group(&[RUN, CONFIG_1, PRE_STOP], 3), [""; 0]);
    assert_eq!(life.ended(Hook::PreStop, 0), ["signal run 15"]);
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert!(life.machine.has_loaded());
}

#[test]
fn crash_during_drain_replaces_restart() {
    for (mut life, commands) in [(draining(), "end drain"), (in_pre_stop(), "kill pre-stop")] {
        assert_eq!(life.ended(Hook::Run, 1), [commands]);
        life.ended(Hook::PreStop, 137);
        life.feed(Event::CleanedUp);
        assert_eq!(life.next(), ["start run"]);
        assert!(life.machine.has_loaded());
    }
}

#[test]
fn deletion_cancels_restart_and_shutdown_drains_again() {
    for (mut life, commands) in [(draining(), "end drain"), (in_pre_stop(), "kill pre-stop")] {
        assert_eq!(life.feed(Event::Deleted { grace: 60 * S }), [commands]);
        assert_eq!(life.ended(Hook::PreStop, 137), [""; 0]);
        assert_eq!(life.after(20 * S), [""; 0]);
        assert_eq!(life.stop(), ["drain"]);
        assert_eq!(life.next(), ["end drain", "start pre-stop"]);
        assert_eq!(life.ended(Hook::PreStop, 0), ["signal run 15"]);
        assert_eq!(life.ended(Hook::Run, 143), ["finish 0"]);
    }
}

#[test]
fn stop_signal_continues_drain_of_restart() {
    let mut life = draining();
    assert_eq!(life.stop(), [""; 0]);
    assert_eq!(life.next(), ["end drain", "start pre-stop"]);
    assert_eq!(life.stop(), ["signal run 15", "kill pre-stop"]);
    assert_eq!(life.ended(Hook::Run, 143), [""; 0]);
    life.ended(Hook::PreStop, 137);
    assert_eq!(life.machine.status().phase, Phase::Finished);
}

#[test]
fn pre_stop_leaves_half_of_grace_period_for_program() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, PRE_STOP]);
    assert_eq!(life.stop(), ["start pre-stop"]);
    life.feed(Event::Deleted {
        grace: 8 * S + S / 2,
    });
    assert_eq!(life.next(), ["signal run 15", "kill pre-stop"]);
    assert_eq!(life.now, 4 * S);
    assert_eq!(life.next(), ["kill run"]);
    assert_eq!(life.now, 8 * S);
}

#[test]
fn demotion_interrupts_drain_and_pre_stop() {
    let demoted = [RUN, ("config/a", "follows"), PRE_STOP];
    assert_eq!(
        demote(&mut draining(), &demoted),
        ["end drain", "signal run 15"]
    );
    assert_eq!(
        demote(&mut in_pre_stop(), &demoted),
        ["signal run 15", "kill pre-stop"]
    );

    let mut shutdown = Harness::new(policy());
    shutdown.delivered(&[RUN, CONFIG_1, PRE_STOP]);
    assert_eq!(shutdown.stop(), ["start pre-stop"]);
    assert_eq!(
        demote(&mut shutdown, &demoted),
        ["signal run 15", "kill pre-stop"]
    );
}

#[test]
fn demotion_by_reload_postpones_restart_for_environment() {
    let mut life = with_drain();
    life.with_level("info", &[RUN, CONFIG_1, RECONFIGURE], 3);
    life.after(60 * S);
    life.with_level("debug", &[RUN, CONFIG_1, RECONFIGURE], 3);
    assert_eq!(
        demote(&mut life, &[RUN, CONFIG_2, RECONFIGURE]),
        ["start reconfigure"]
    );
    assert_eq!(life.ended(Hook::Reconfigure, 0), [""; 0]);
    assert_eq!(life.after(Duration::ZERO), [""; 0]);
    assert!(life.machine.wants_restart());
    assert_eq!(life.feed(AFTER_DRAIN), ["drain"]);
}

#[test]
fn restart_request_skips_drain_but_not_pre_stop() {
    let request = Event::Control(ControlRequest::Restart);
    let mut life = draining();
    assert_eq!(life.feed(request.clone()), ["end drain", "start pre-stop"]);
    assert_eq!(life.feed(request), [""; 0]);
    assert_eq!(life.ended(Hook::PreStop, 0), ["signal run 15"]);
}
