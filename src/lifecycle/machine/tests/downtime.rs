//! Tests when a liveness probe may ignore the program.

use super::*;
use crate::control::ControlRequest;

const CHECK: (&str, &str) = ("hooks/health-check", "");

fn healthy() -> Harness {
    let mut life = Harness::new(policy().with(|it| it.on_exit = OnExit::Restart));
    life.delivered(&[RUN, CONFIG_1, CHECK]);
    assert!(!life.machine.has_planned_downtime(), "the first start");
    life.ended(Hook::HealthCheck, 0);
    life
}

/// Fails every health check, and returns how long the downtime still lasts.
fn remaining(life: &mut Harness) -> Duration {
    let since = life.now;
    while life.machine.has_planned_downtime() {
        life.ended(Hook::HealthCheck, 2);
        life.next();
    }
    life.now.saturating_sub(since)
}

#[test]
fn downtime_lasts_from_stop_signal_until_first_passed_check() {
    let mut life = healthy();
    life.group(&[RUN, CONFIG_2, CHECK], 2);
    assert!(!life.machine.has_planned_downtime(), "no permit yet");
    assert_eq!(life.permit(), ["signal run 15"]);
    life.after(20 * S);
    assert!(life.machine.has_planned_downtime());
    life.ended(Hook::Run, 0);
    life.ended(Hook::HealthCheck, 2);
    assert_eq!(life.next(), ["start health-check"]);
    assert!(life.machine.has_planned_downtime());
    life.ended(Hook::HealthCheck, 0);
    assert!(!life.machine.has_planned_downtime());
}

#[test]
fn downtime_ends_one_timeout_after_each_requested_exit() {
    let mut life = healthy();
    for _ in 0..2 {
        life.feed(Event::Control(ControlRequest::Restart));
        life.after(20 * S);
        life.ended(Hook::Run, 0);
        assert_eq!(remaining(&mut life), 300 * S);
    }
}

#[test]
fn crash_of_new_program_does_not_extend_downtime() {
    let mut life = healthy();
    life.feed(Event::Control(ControlRequest::Restart));
    life.ended(Hook::Run, 0);
    life.after(100 * S);
    life.ended(Hook::Run, 1);
    assert_eq!(remaining(&mut life), 200 * S);
}

#[test]
fn crash_is_planned_downtime_only_before_rollback() {
    for has_fallback in [false, true] {
        let mut life = healthy();
        life.feed(Event::Verification(Verification {
            has_fallback,
            ..Verification::default()
        }));
        life.after(10 * S);
        life.ended(Hook::Run, 1);
        assert_eq!(life.machine.has_planned_downtime(), has_fallback);
    }
}

#[test]
fn downtime_without_health_check_ends_at_start() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.feed(Event::Control(ControlRequest::Restart));
    assert!(life.machine.has_planned_downtime());
    assert_eq!(life.ended(Hook::Run, 0), ["start run"]);
    assert!(!life.machine.has_planned_downtime());
}
