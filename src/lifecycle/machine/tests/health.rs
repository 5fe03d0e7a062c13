//! Tests health checks and their effects.

use kubesup_election::ProgramHealth;

use super::*;
use crate::exit::OutOfMemory;
use crate::status::Condition;

fn checked(on_health_failure: OnHealthFailure) -> Policy {
    Policy {
        check: CheckKind::Setting,
        ..policy()
    }
    .with(|settings| {
        settings.on_health_failure = on_health_failure;
    })
}

#[test]
fn reconfigure_during_check_triggers_another_check() {
    let mut life = Harness::new(policy());
    let check = ("hooks/health-check", "");
    assert_eq!(
        life.delivered(&[RUN, CONFIG_1, RECONFIGURE, check]),
        ["start run", "start health-check"]
    );
    assert_eq!(
        life.delivered(&[RUN, CONFIG_2, RECONFIGURE, check]),
        ["start reconfigure"]
    );
    assert_eq!(life.ended(Hook::Reconfigure, 0), [""; 0], "one at a time");
    // This result may predate the change.
    assert_eq!(life.ended(Hook::HealthCheck, 0), ["start health-check"]);
    assert_eq!(life.now, Duration::ZERO);
    assert_eq!(
        life.ended(Hook::HealthCheck, 0),
        [""; 0],
        "only one extra check"
    );
}

#[test]
fn setting_check_starts_after_delay_without_hook() {
    let mut life = Harness::new(
        checked(OnHealthFailure::Ignore).with(|settings| settings.health_check_start_delay = 7 * S),
    );
    assert_eq!(life.delivered(&[RUN]), ["start run"]);
    assert_eq!(life.machine.status().health, Health::Unknown);
    assert_eq!(life.next(), ["start health-check"]);
    assert_eq!(life.now, 7 * S);
    life.ended(Hook::HealthCheck, 0);
    assert_eq!(life.machine.status().health, Health::Ok);
}

#[test]
fn adding_or_removing_hook_takes_effect_immediately() {
    let mut life = Harness::new(policy());
    let check = ("hooks/health-check", "");
    assert_eq!(life.delivered(&[RUN]), ["start run"]);
    assert_eq!(life.machine.status().health, Health::Ok);
    assert_eq!(life.delivered(&[RUN, check]), ["start health-check"]);
    life.ended(Hook::HealthCheck, 2);
    assert_eq!(life.machine.status().health, Health::Critical);
    assert_eq!(life.delivered(&[RUN]), [""; 0]);
    assert_eq!(life.machine.status().health, Health::Ok);
}

/// Passes one check, and fails all others. Returns the time from the first failure to the stop signal.
fn time_to_restart(life: &mut Harness) -> Duration {
    life.ended(Hook::HealthCheck, 0);
    assert_eq!(life.next(), ["start health-check"]);
    let since = life.now;
    loop {
        let commands = life.ended(Hook::HealthCheck, 2);
        if !commands.is_empty() {
            assert_eq!(commands, ["signal run 15"]);
            return life.now.saturating_sub(since);
        }
        assert_eq!(life.next(), ["start health-check"]);
    }
}

#[test]
fn consecutive_failures_restart_and_count_as_failure() {
    let mut life = Harness::new(checked(OnHealthFailure::Restart));
    life.delivered(&[RUN]);
    assert_eq!(time_to_restart(&mut life), 30 * S);
    assert_eq!(life.ended(Hook::Run, 143), [""; 0]);
    let status = life.machine.status();
    assert_eq!((status.phase, status.restart_count), (Phase::BackingOff, 1));
    assert_eq!(life.next(), ["start run", "start health-check"]);
    assert_eq!(time_to_restart(&mut life), 30 * S, "the time is reset");
}

#[test]
fn restart_of_hung_program_is_no_crash() {
    let policy = checked(OnHealthFailure::Restart)
        .with(|settings| settings.on_exit = OnExit::RestartUntilHealthy);
    let mut life = Harness::new(policy);
    life.delivered(&[RUN]);
    time_to_restart(&mut life);
    assert_eq!(life.ended(Hook::Run, 143), [""; 0]);
    assert_eq!(life.next(), ["start run", "start health-check"]);
}

#[test]
fn high_threshold_delays_restart() {
    let policy = checked(OnHealthFailure::Restart).with(|it| it.health_check_threshold = 13);
    let mut life = Harness::new(policy);
    life.delivered(&[RUN]);
    assert_eq!(time_to_restart(&mut life), 60 * S);
}

/// Extra checks between the regular checks make the program ready sooner.
#[test]
fn extra_check_detects_health_within_one_second() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, ("hooks/health-check", "")]);
    life.ended(Hook::HealthCheck, 2);
    assert_eq!(life.machine.status().health, Health::Critical);
    assert_eq!(life.next(), ["start health-check"]);
    life.ended(Hook::HealthCheck, 0);
    assert_eq!(life.machine.status().health, Health::Ok);
    assert_eq!(life.now, S);
}

#[test]
fn restart_requires_consecutive_failures_and_setting() {
    let mut life = Harness::new(checked(OnHealthFailure::Restart));
    life.delivered(&[RUN]);
    for code in [2, 2, 0, 2, 1, 0, 2, 2] {
        assert_eq!(life.ended(Hook::HealthCheck, code), [""; 0]);
        assert_eq!(life.next(), ["start health-check"]);
    }
    let mut ignoring = Harness::new(checked(OnHealthFailure::Ignore));
    ignoring.delivered(&[RUN]);
    ignoring.ended(Hook::HealthCheck, 0);
    ignoring.next();
    for _ in 0..20 {
        assert_eq!(ignoring.ended(Hook::HealthCheck, 2), [""; 0]);
        assert_eq!(ignoring.next(), ["start health-check"]);
    }
    assert_eq!(ignoring.machine.status().health, Health::Critical);
}

#[test]
fn hung_check_counts_as_failure() {
    let mut life = Harness::new(checked(OnHealthFailure::Restart));
    life.delivered(&[RUN]);
    life.ended(Hook::HealthCheck, 0);
    life.next();
    for _ in 0..2 {
        assert_eq!(life.next(), ["kill health-check"]);
        life.ended(Hook::HealthCheck, 137);
        assert_eq!(life.next(), ["start health-check"]);
    }
    assert_eq!(life.next(), ["kill health-check"]);
    assert_eq!(life.ended(Hook::HealthCheck, 137), ["signal run 15"]);
}

/// Returns the health message after a check of a healthy program has exited.
fn health_message(policy: Policy, code: i32, output: &[&str], cause: ExitCause) -> String {
    let mut life = Harness::new(policy);
    life.delivered(&[RUN, ("hooks/health-check", "")]);
    life.ended(Hook::HealthCheck, 0);
    assert_eq!(life.next(), ["start health-check"]);
    let output = output.iter().map(|line| (*line).to_owned()).collect();
    life.end(Hook::HealthCheck, code, output, cause);
    let shown = life.machine.status().health_line();
    let logged = life.notified.last().expect("a notice").to_string();
    assert_eq!(logged, shown, "the log matches /readyz");
    shown
}

#[test]
fn health_message_includes_first_line_and_exit() {
    let none = ExitCause::default();
    assert_eq!(
        health_message(policy(), 2, &["", "no master", "more"], none),
        "health is CRITICAL: no master (the health check exited with status 2)"
    );
    assert_eq!(
        health_message(policy(), 1, &[], none),
        "health is WARNING: the health check exited with status 1"
    );
    let killed = ExitCause {
        signal: Some(9),
        out_of_memory: Some(OutOfMemory {
            kills: 1,
            limit: Some(64 << 20),
        }),
        ..ExitCause::default()
    };
    let life = health_message(
        Policy {
            check: CheckKind::Setting,
            ..policy()
        }
        .with(|settings| settings.health_check_threshold = 1),
        137,
        &[],
        killed,
    );
    assert_eq!(
        life,
        "health is CRITICAL: the health check was killed by an external SIGKILL: out of memory (limit \
         64Mi)"
    );
}

#[test]
fn startup_and_exit_log_no_health_notice() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.ended(Hook::Run, 1);
    let is_health = |notice: &&Notice| matches!(notice, Notice::Health { .. });
    assert_eq!(
        life.notified.iter().filter(is_health).count(),
        0,
        "{:?}",
        life.notified
    );
    assert_eq!(life.machine.status().health, Health::Critical);
}

/// Returns a healthy program with the `health-check` setting, whose next check has just begun.
fn checking(policy: Policy, checks_often: bool) -> Harness {
    let mut life = Harness::new(policy);
    life.feed(Event::Verification(Verification {
        checks_often,
        ..Verification::default()
    }));
    life.delivered(&[RUN]);
    life.ended(Hook::HealthCheck, 0);
    assert_eq!(life.next(), ["start health-check"]);
    life
}

/// Fails every check after `duration`, and returns the time until the condition holds.
fn time_until(mut life: Harness, duration: Duration, holds: fn(&Lifecycle) -> bool) -> Duration {
    let since = life.now;
    loop {
        life.now += duration;
        life.ended(Hook::HealthCheck, 2);
        if holds(&life.machine) {
            return life.now.saturating_sub(since);
        }
        assert_eq!(life.next(), ["start health-check"]);
    }
}

#[test]
fn window_does_not_hasten_unreadiness_demotion_or_restart() {
    let effects: [fn(&Lifecycle) -> bool; 3] = [
        |it| !it.status().health.is_passing(),
        |it| {
            matches!(
                it.election_health(),
                ProgramHealth::Failing {
                    is_at_threshold: true,
                    ..
                }
            )
        },
        |it| it.status().phase == Phase::Stopping,
    ];
    for (threshold, interval) in [(3, 10), (3, 3), (3, 1), (2, 60), (13, 10)] {
        for duration in [Duration::ZERO, S, 4 * S] {
            for (index, effect) in effects.into_iter().enumerate() {
                let policy = checked(OnHealthFailure::Restart).with(|it| {
                    it.health_check_threshold = threshold;
                    it.health_check_interval = interval * S;
                });
                // The restart also waits for 30 seconds, which the checks reach at different times.
                if index == 2 && threshold < 13 {
                    continue;
                }
                let [normal, window] = [false, true]
                    .map(|often| time_until(checking(policy.clone(), often), duration, effect));
                assert!(
                    (normal..=normal + duration + 2 * S).contains(&window),
                    "{threshold} {interval} {duration:?} {index}: {normal:?}, {window:?}"
                );
            }
        }
    }
}

#[test]
fn window_counts_every_failure_against_change() {
    let life = checking(checked(OnHealthFailure::Ignore), true);
    let is_failing = |it: &Lifecycle| {
        assert_eq!(it.status().health, Health::Warning);
        it.condition() == Condition::Failing(3)
    };
    assert_eq!(time_until(life, Duration::ZERO, is_failing), 4 * S);
}
