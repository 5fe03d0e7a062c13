//! Tests draining during shutdown.

use super::*;

fn draining() -> Policy {
    Policy {
        drain: Some(Drain {
            linger: 3 * S,
            max: 10 * S,
            probe_delay: Duration::ZERO,
        }),
        ..policy()
    }
}

#[test]
fn program_serves_until_endpoints_removed_plus_delay() {
    let mut life = Harness::new(draining());
    life.delivered(&[RUN]);
    assert_eq!(life.stop(), ["drain"]);
    assert_eq!(life.machine.status().phase, Phase::Draining);
    assert!(life.machine.status().pid.is_some());
    life.now += 2 * S;
    assert_eq!(life.feed(Event::Drained(Drained::Gone)), [""; 0]);
    assert_eq!(life.next(), ["signal run 15"]);
    assert_eq!(life.now, 5 * S);
    assert_eq!(life.ended(Hook::Run, 0), ["finish 0"]);
}

#[test]
fn drain_times_out_and_is_skipped_without_service() {
    let mut slow = Harness::new(draining());
    slow.delivered(&[RUN]);
    slow.stop();
    assert_eq!(slow.next(), ["end drain", "signal run 15"]);
    assert_eq!(slow.now, 10 * S);
    assert_eq!(slow.feed(Event::Drained(Drained::Gone)), [""; 0]);

    let mut late = Harness::new(draining());
    late.delivered(&[RUN]);
    late.stop();
    late.now += 9 * S;
    late.feed(Event::Drained(Drained::Gone));
    assert_eq!(late.next(), ["signal run 15"]);
    assert_eq!(late.now, 10 * S, "the timeout includes the delay");

    let mut no_service = Harness::new(draining());
    no_service.delivered(&[RUN]);
    no_service.stop();
    assert_eq!(
        no_service.feed(Event::Drained(Drained::InNoService)),
        ["signal run 15"]
    );
}

#[test]
fn drain_leaves_half_of_grace_period_for_program() {
    let mut life = Harness::new(draining());
    life.delivered(&[RUN]);
    life.feed(Event::Deleted { grace: 9 * S });
    life.now += S / 2;
    life.stop();
    assert_eq!(life.next(), ["end drain", "signal run 15"]);
    assert_eq!(life.now, S / 2 + 4 * S);
    assert_eq!(life.next(), ["kill run"]);
    assert_eq!(life.now, 8 * S + S / 2);
}

#[test]
fn second_signal_or_program_exit_ends_drain() {
    let mut life = Harness::new(draining());
    life.delivered(&[RUN]);
    life.stop();
    assert_eq!(life.stop(), ["end drain", "signal run 15"]);
    assert_eq!(life.next(), ["kill run"]);
    assert_eq!(life.now, S);

    let mut ending = Harness::new(draining());
    ending.delivered(&[RUN]);
    ending.stop();
    assert_eq!(ending.ended(Hook::Run, 5), ["end drain", "finish 5"]);
}

#[test]
fn only_running_program_drains_and_checks_continue() {
    let mut waiting = Harness::new(draining());
    assert_eq!(waiting.stop(), ["finish 0"]);
    let mut init = Harness::new(draining());
    init.delivered(&[RUN, ("hooks/init", "")]);
    assert_eq!(init.stop(), ["signal init 15"]);
    let mut life = Harness::new(draining());
    life.delivered(&[RUN, ("hooks/health-check", "")]);
    life.stop();
    life.ended(Hook::HealthCheck, 1);
    life.now += 9 * S;
    assert_eq!(life.machine.status().health, Health::Warning);
    let mut unhealthy =
        Harness::new(draining().with(|settings| settings.health_check_interval = S));
    unhealthy.delivered(&[RUN, ("hooks/health-check", "")]);
    unhealthy.ended(Hook::HealthCheck, 2);
    unhealthy.stop();
    assert_eq!(unhealthy.next(), ["start health-check"]);
}

#[test]
fn deletion_during_drain_shortens_drain() {
    let mut life = Harness::new(draining());
    life.delivered(&[RUN]);
    assert_eq!(life.stop(), ["drain"]);
    life.feed(Event::Deleted { grace: 5 * S });
    assert_eq!(life.next(), ["end drain", "signal run 15"]);
    assert_eq!(life.now, 2 * S + S / 4);
    assert_eq!(life.next(), ["kill run"]);
    assert_eq!(life.now, 4 * S + S / 2);
}
