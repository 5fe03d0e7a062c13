//! Tests the cleanup of remaining processes.

use super::super::super::Left;
use super::*;

fn leaves_something(policy: Policy) -> Life {
    let mut life = Life::new(policy);
    life.leaves_something = true;
    life
}

#[test]
fn what_is_left_after_a_stop_is_told_waited_for_and_killed_in_time_for_post_stop() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN, ("hooks/post-stop", "")]);
    life.stop();
    assert_eq!(life.ended(Hook::Run, 0), ["sweep All 15 but the group"]);
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.now, 24 * S + S / 2);
    assert_eq!(life.feed(Event::Swept), ["start post-stop"]);
    assert_eq!(life.ended(Hook::PostStop, 0), ["finish 0"]);
}

#[test]
fn who_is_killed_at_the_end_of_the_grace_is_killed_with_all_that_descends_from_it() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN, ("hooks/post-stop", "")]);
    life.stop();
    assert_eq!(life.next(), ["kill run", "sweep All 9"]);
    left(&mut life);
    assert!(told(&life).starts_with("killed what was left"));
    assert_eq!(life.ended(Hook::Run, 137), ["sweep All 9"], "no grace");
    assert_eq!(life.next(), ["start post-stop"]);
    assert_eq!(life.now, 24 * S + 7 * S / 10);
    assert_eq!(life.next(), ["kill post-stop", "sweep All 9"]);
    assert_eq!(life.ended(Hook::PostStop, 137), ["finish 0"]);
    assert_eq!(life.now, 29 * S + S / 2);

    let mut restarts = leaves_something(Policy {
        shutdown_timeout: Some(S),
        ..policy()
    });
    restarts.rendered(&[RUN, CONFIG_1]);
    restarts.rendered(&[RUN, CONFIG_2]);
    assert_eq!(restarts.next(), ["kill run"], "a restart has time");
    assert_eq!(
        restarts.ended(Hook::Run, 137),
        ["sweep Program 15 but the group"]
    );
}

#[test]
fn what_even_kill_does_not_end_is_not_waited_for() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN]);
    life.stop();
    life.ended(Hook::Run, 0);
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.next(), ["finish 0"]);
    assert_eq!(life.now, 29 * S + 7 * S / 10);
}

/// Reports remaining processes as the supervisor does.
fn left(life: &mut Life) -> Vec<String> {
    life.told.clear();
    life.feed(Event::Left(Left {
        processes: 2,
        first: vec![(7, "worker".to_owned())],
        refused: 0,
    }))
}

/// Returns the logged notices.
fn told(life: &Life) -> String {
    let told: Vec<String> = life.told.iter().map(ToString::to_string).collect();
    told.join("\n")
}

#[test]
fn a_restart_waits_for_all_that_descends_from_the_program() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN, CONFIG_1]);
    life.rendered(&[RUN, CONFIG_2]);
    assert_eq!(
        life.ended(Hook::Run, 143),
        ["sweep Program 15 but the group"]
    );
    assert_eq!(left(&mut life), [""; 0]);
    assert_eq!(
        told(&life),
        "left of the program: 2 processes: 7 (worker) and others; waiting for its end, KILL in 29.5s"
    );
    assert_eq!(life.feed(Event::Swept), ["start run"]);
}

#[test]
fn a_stop_while_a_restart_waits_for_the_rest_is_for_everything() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN, CONFIG_1]);
    life.rendered(&[RUN, CONFIG_2]);
    life.ended(Hook::Run, 143);
    assert_eq!(life.stop(), ["sweep All 15 but the group"]);
    life.stop();
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.now, S, "the second signal shortens this too");
    assert_eq!(life.feed(Event::Swept), ["finish 0"]);
}

#[test]
fn what_a_crash_leaves_is_told_the_packages_stop_signal_and_has_5_seconds() {
    let stops_at_quit = Policy {
        stop_signal: Some(3),
        ..policy()
    };
    let mut life = leaves_something(stops_at_quit);
    life.rendered(&[RUN]);
    assert_eq!(life.ended(Hook::Run, 1), ["sweep Program 3"]);
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.now, 5 * S);
    left(&mut life);
    assert_eq!(
        told(&life),
        "killed what was left of the program: 2 processes: 7 (worker) and others"
    );
    assert_eq!(life.feed(Event::Swept), [""; 0], "the backoff");
    assert_eq!(life.next(), ["start run"]);

    let mut exiting = leaves_something(policy().with(|settings| settings.on_exit = OnExit::Exit));
    exiting.rendered(&[RUN]);
    assert_eq!(exiting.ended(Hook::Run, 3), ["sweep All 15"]);
    assert_eq!(exiting.next(), ["kill rest"]);
    assert_eq!(exiting.now, 5 * S);
    assert_eq!(exiting.feed(Event::Swept), ["finish 3"]);
}

#[test]
fn what_even_kill_does_not_end_holds_up_a_start_for_10_seconds() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN]);
    life.ended(Hook::Run, 1);
    assert_eq!(life.next(), ["kill rest"]);
    assert_eq!(life.next(), [""; 0]);
    assert_eq!(life.now, 15 * S);
    assert!(life.told.contains(&Notice::LeftBehind), "{:?}", life.told);
    assert_eq!(life.next(), ["start run"]);
}

#[test]
fn a_program_that_ended_well_and_left_something_has_put_itself_into_the_background() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN]);
    life.ended(Hook::Run, 0);
    left(&mut life);
    let text = "ended with 0 and left 2 processes: 7 (worker) and others: run it in the foreground (nginx: -g 'daemon off;')";
    assert_eq!(told(&life), format!("run hook {text}"));
    let last = life.machine.status().last_end.expect("an end");
    assert_eq!(last.sentence(), text);

    let mut once = leaves_something(policy().with(|settings| settings.on_exit = OnExit::Exit));
    once.rendered(&[RUN]);
    once.ended(Hook::Run, 0);
    left(&mut once);
    assert!(
        told(&once).starts_with("left of the program"),
        "{}",
        told(&once)
    );
}

#[test]
fn a_program_that_does_not_give_up_the_lead_is_killed_with_all_that_descends_from_it() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN]);
    let killed = ["kill run", "sweep Lead 9"];
    assert_eq!(life.feed(Event::KillProgram), killed);
    left(&mut life);
    assert!(
        told(&life).starts_with("killed what was left"),
        "{}",
        told(&life)
    );
    assert_eq!(life.feed(Event::Swept), [""; 0], "it has not ended itself");
    // Processes that the first cleanup missed get no grace period.
    assert_eq!(life.ended(Hook::Run, 137), ["sweep Lead 9"]);
    assert!(!life.machine.has_taken_over());
    assert_eq!(life.feed(Event::Swept), ["start run"]);
    // A later crash gets the normal grace period.
    assert_eq!(life.ended(Hook::Run, 1), ["sweep Program 15"]);
}

#[test]
fn what_is_left_at_a_restart_has_no_grace_any_more_when_the_time_of_the_demotion_is_over() {
    let mut life = leaves_something(policy());
    life.rendered(&[RUN, CONFIG_1]);
    life.feed(Event::Demote {
        files: files(&[RUN, CONFIG_2]),
        change: None,
    });
    life.ended(Hook::Run, 143);
    assert_eq!(life.feed(Event::KillProgram), ["sweep Lead 9"]);
    assert!(!life.machine.has_taken_over());
    assert_eq!(life.feed(Event::Swept), ["start run"]);
}

#[test]
fn a_start_waits_for_hooks_of_the_run_that_is_over_and_for_what_they_leave() {
    let mut life = Life::new(policy());
    let health_check = ("hooks/health-check", "h");
    assert_eq!(
        life.rendered(&[RUN, health_check]),
        ["start run", "start health-check"]
    );
    assert_eq!(life.ended(Hook::Run, 1), ["kill health-check"]);
    assert_eq!(life.machine.status().phase, Phase::Stopping);
    life.leaves_something = true;
    assert_eq!(
        life.ended(Hook::HealthCheck, 137),
        ["sweep Program 15"],
        "it may have left something"
    );
    assert_eq!(life.feed(Event::Swept), [""; 0]);
    assert_eq!(life.machine.status().phase, Phase::BackingOff);
}

#[test]
fn what_could_not_be_started_at_all_waits_for_100_ms_at_least() {
    let at_once = policy().with(|settings| {
        settings.service_min_backoff_period = Duration::ZERO;
        settings.service_max_backoff_period = Duration::ZERO;
        settings.restart_budget = None;
    });
    for hook in [RUN, ("hooks/init", "i"), INSTALL] {
        let mut life = Life::new(at_once.clone());
        life.cannot_start = Some(126);
        let name = hook.0.strip_prefix("hooks/").expect("a hook");
        let start = format!("start {name}");
        assert_eq!(life.rendered(&[RUN, hook]), [start.as_str()]);
        for round in 1..5 {
            assert_eq!(life.next(), [start.as_str()]);
            assert_eq!(life.now, round * S / 10, "{name}");
        }
        let last = life.machine.status().last_end.expect("an end");
        assert_eq!(last.sentence(), "could not be started: cannot run it: no");
        assert!(
            told(&life).contains(&format!(
                "{name} hook could not be started: cannot run it: no"
            )),
            "{}",
            told(&life)
        );
    }
    let mut started = Life::new(at_once);
    started.rendered(&[RUN]);
    assert_eq!(
        started.ended(Hook::Run, 127),
        ["start run"],
        "it has started"
    );
}

#[test]
fn a_health_check_that_could_not_be_started_waits_for_100_ms_at_least() {
    let mut life = Life::new(policy().with(|settings| {
        settings.health_check_interval = Duration::from_millis(1);
    }));
    life.rendered(&[RUN, ("hooks/health-check", "h")]);
    life.ended(Hook::HealthCheck, 2);
    assert_eq!(life.now, Duration::ZERO);
    life.cannot_start = Some(127);
    life.next();
    let first = life.now;
    assert!(first < S / 10, "{first:?}");
    life.next();
    assert_eq!(life.now, first + S / 10);
}
