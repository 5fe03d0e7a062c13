//! Tests the cleanup of remaining processes.

use super::super::super::RemainingProcesses;
use super::*;

fn with_remaining(policy: Policy) -> Harness {
    let mut life = Harness::new(policy);
    life.has_remaining = true;
    life
}

#[test]
fn remaining_processes_are_killed_before_post_stop() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN, ("hooks/post-stop", "")]);
    life.stop();
    assert_eq!(life.ended(Hook::Run, 0), ["sweep All 15 but the group"]);
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.now, 24 * S + S / 2);
    assert_eq!(life.feed(Event::CleanedUp), ["start post-stop"]);
    assert_eq!(life.ended(Hook::PostStop, 0), ["finish 0"]);
}

#[test]
fn grace_period_expiry_kills_all_descendants() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN, ("hooks/post-stop", "")]);
    life.stop();
    assert_eq!(life.next(), ["kill run", "sweep All 9"]);
    report_remaining(&mut life);
    assert!(logged(&life).starts_with("killed remaining processes"));
    assert_eq!(life.ended(Hook::Run, 137), ["sweep All 9"], "no grace");
    assert_eq!(life.next(), ["start post-stop"]);
    assert_eq!(life.now, 24 * S + 7 * S / 10);
    assert_eq!(life.next(), ["kill post-stop", "sweep All 9"]);
    assert_eq!(life.ended(Hook::PostStop, 137), ["finish 0"]);
    assert_eq!(life.now, 29 * S + S / 2);

    let mut restarts = with_remaining(Policy {
        shutdown_timeout: Some(S),
        ..policy()
    });
    restarts.delivered(&[RUN, CONFIG_1]);
    restarts.delivered(&[RUN, CONFIG_2]);
    assert_eq!(
        restarts.next(),
        ["kill run"],
        "a restart has no shutdown deadline"
    );
    assert_eq!(
        restarts.ended(Hook::Run, 137),
        ["sweep Program 15 but the group"]
    );
}

#[test]
fn shutdown_does_not_wait_for_unkillable_processes() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN]);
    life.stop();
    life.ended(Hook::Run, 0);
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.next(), ["finish 0"]);
    assert_eq!(life.now, 29 * S + 7 * S / 10);
}

/// Reports remaining processes as the supervisor does.
fn report_remaining(life: &mut Harness) -> Vec<String> {
    life.notified.clear();
    life.feed(Event::Remaining(RemainingProcesses {
        processes: 2,
        first: vec![(7, "worker".to_owned())],
        not_permitted: 0,
    }))
}

/// Returns the logged notices.
fn logged(life: &Harness) -> String {
    let logged: Vec<String> = life.notified.iter().map(ToString::to_string).collect();
    logged.join("\n")
}

#[test]
fn restart_waits_for_all_descendants() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN, CONFIG_1]);
    life.delivered(&[RUN, CONFIG_2]);
    assert_eq!(
        life.ended(Hook::Run, 143),
        ["sweep Program 15 but the group"]
    );
    assert_eq!(report_remaining(&mut life), [""; 0]);
    assert_eq!(
        logged(&life),
        "waiting for remaining processes to exit, for up to 29.5s: 2 processes: 7 (worker) and others"
    );
    assert_eq!(life.feed(Event::CleanedUp), ["start run"]);
}

#[test]
fn shutdown_during_cleanup_includes_all_processes() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN, CONFIG_1]);
    life.delivered(&[RUN, CONFIG_2]);
    life.ended(Hook::Run, 143);
    assert_eq!(life.stop(), ["sweep All 15 but the group"]);
    life.stop();
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.now, S, "the second signal shortens this too");
    assert_eq!(life.feed(Event::CleanedUp), ["finish 0"]);
}

#[test]
fn crash_cleanup_uses_stop_signal_and_5s_grace() {
    let stops_at_quit = Policy {
        stop_signal: Some(3),
        ..policy()
    };
    let mut life = with_remaining(stops_at_quit);
    life.delivered(&[RUN]);
    assert_eq!(life.ended(Hook::Run, 1), ["sweep Program 3"]);
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.now, 5 * S);
    report_remaining(&mut life);
    assert_eq!(
        logged(&life),
        "killed remaining processes: 2 processes: 7 (worker) and others"
    );
    assert_eq!(life.feed(Event::CleanedUp), [""; 0], "the backoff");
    assert_eq!(life.next(), ["start run"]);

    let mut exiting = with_remaining(policy().with(|settings| settings.on_exit = OnExit::Exit));
    exiting.delivered(&[RUN]);
    assert_eq!(exiting.ended(Hook::Run, 3), ["sweep All 15"]);
    assert_eq!(exiting.next(), ["kill rest"]);
    assert_eq!(exiting.now, 5 * S);
    assert_eq!(exiting.feed(Event::CleanedUp), ["finish 3"]);
}

#[test]
fn unkillable_processes_end_container_after_10s() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN]);
    life.ended(Hook::Run, 1);
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.next(), ["finish 126"]);
    assert_eq!(life.now, 15 * S);
    assert!(
        life.notified.contains(&Notice::RemainingUnkillable),
        "{:?}",
        life.notified
    );
}

#[test]
fn clean_exit_with_remaining_processes_suggests_daemon() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN]);
    life.ended(Hook::Run, 0);
    report_remaining(&mut life);
    let text = "exited with status 0 and left 2 processes: 7 (worker) and others: run the program in the foreground (nginx: \
     -g 'daemon off;')";
    assert_eq!(logged(&life), format!("the program {text}"));
    let last = life.machine.status().last_end.expect("an exit");
    assert_eq!(last.summary(), text);

    let mut once = with_remaining(policy().with(|settings| settings.on_exit = OnExit::Exit));
    once.delivered(&[RUN]);
    once.ended(Hook::Run, 0);
    report_remaining(&mut once);
    assert!(
        logged(&once).starts_with("waiting for remaining processes"),
        "{}",
        logged(&once)
    );
}

#[test]
fn demotion_timeout_kills_all_descendants() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN]);
    let killed = ["kill run", "sweep Leadership 9"];
    assert_eq!(life.feed(Event::KillProgram), killed);
    report_remaining(&mut life);
    assert!(
        logged(&life).starts_with("killed remaining processes"),
        "{}",
        logged(&life)
    );
    assert_eq!(
        life.feed(Event::CleanedUp),
        [""; 0],
        "the main process has not exited yet"
    );
    // Processes that the first cleanup missed get no grace period.
    assert_eq!(life.ended(Hook::Run, 137), ["sweep Leadership 9"]);
    assert!(!life.machine.has_loaded());
    assert_eq!(life.feed(Event::CleanedUp), ["start run"]);
    // A later crash gets the normal grace period.
    assert_eq!(life.ended(Hook::Run, 1), ["sweep Program 15"]);
}

#[test]
fn demotion_timeout_kills_processes_during_restart_cleanup() {
    let mut life = with_remaining(policy());
    life.delivered(&[RUN, CONFIG_1]);
    life.deliver(DeliveryKind::Demotion, &[RUN, CONFIG_2]);
    life.ended(Hook::Run, 143);
    assert_eq!(life.feed(Event::KillProgram), ["sweep Leadership 9"]);
    assert!(!life.machine.has_loaded());
    assert_eq!(life.feed(Event::CleanedUp), ["start run"]);
}

#[test]
fn restart_waits_for_old_hooks_and_their_descendants() {
    let mut life = Harness::new(policy());
    let health_check = ("hooks/health-check", "h");
    assert_eq!(
        life.delivered(&[RUN, health_check]),
        ["start run", "start health-check"]
    );
    assert_eq!(life.ended(Hook::Run, 1), ["kill health-check"]);
    assert_eq!(life.machine.status().phase, Phase::Stopping);
    life.has_remaining = true;
    assert_eq!(
        life.ended(Hook::HealthCheck, 137),
        ["sweep Program 15"],
        "the hook may have left processes"
    );
    assert_eq!(life.feed(Event::CleanedUp), [""; 0]);
    assert_eq!(life.machine.status().phase, Phase::BackingOff);
}

#[test]
fn spawn_failure_backs_off_at_least_100ms() {
    let no_backoff = policy().with(|settings| {
        settings.service_min_backoff_period = Duration::ZERO;
        settings.service_max_backoff_period = Duration::ZERO;
        settings.restart_budget = None;
    });
    for hook in [RUN, ("hooks/init", "i"), INSTALL] {
        let mut life = Harness::new(no_backoff.clone());
        life.cannot_start = Some(126);
        let name = hook.0.strip_prefix("hooks/").expect("a hook");
        let start = format!("start {name}");
        assert_eq!(life.delivered(&[RUN, hook]), [start.as_str()]);
        for round in 1..5 {
            assert_eq!(life.next(), [start.as_str()]);
            assert_eq!(life.now, round * S / 10, "{name}");
        }
        let last = life.machine.status().last_end.expect("an exit");
        assert_eq!(last.summary(), "could not be started: cannot run it: no");
        assert!(
            logged(&life).contains(&format!(
                "{} could not be started: cannot run it: no",
                Hook::named(name).expect("a hook").subject()
            )),
            "{}",
            logged(&life)
        );
    }
    let mut started = Harness::new(no_backoff);
    started.delivered(&[RUN]);
    assert_eq!(
        started.ended(Hook::Run, 127),
        ["start run"],
        "the process did start"
    );
}

#[test]
fn health_check_spawn_failure_waits_at_least_100ms() {
    let mut life = Harness::new(policy().with(|settings| {
        settings.health_check_interval = Duration::from_millis(1);
    }));
    life.delivered(&[RUN, ("hooks/health-check", "h")]);
    life.ended(Hook::HealthCheck, 2);
    assert_eq!(life.now, Duration::ZERO);
    life.cannot_start = Some(127);
    life.next();
    let first = life.now;
    assert!(first < S / 10, "{first:?}");
    life.next();
    assert_eq!(life.now, first + S / 10);
}
