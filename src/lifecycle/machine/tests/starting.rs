//! Tests startup and startup failures.

use super::*;

#[test]
fn startup_runs_init_main_process_and_health_check() {
    let mut life = Harness::new(policy());
    assert_eq!(
        life.delivered(&[RUN, ("hooks/init", ""), ("hooks/health-check", "")]),
        ["start init"]
    );
    assert_eq!(
        life.ended(Hook::Init, 0),
        ["start run", "start health-check"]
    );
    assert_eq!(life.machine.status().health, Health::Unknown);
    life.ended(Hook::HealthCheck, 1);
    assert_eq!(life.machine.status().health, Health::Warning);
    assert_eq!(life.next(), ["start health-check"]);
}

#[test]
fn files_are_restored_before_first_job() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, ("hooks/init", "")]);
    life.ended(Hook::Init, 0);
    assert_eq!(
        life.started_after_restore,
        [Hook::Init],
        "edits by init are kept"
    );
    life.ended(Hook::Run, 1);
    life.next();
    assert_eq!(life.started_after_restore, [Hook::Init; 2]);

    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.ended(Hook::Run, 1);
    life.next();
    assert_eq!(life.started_after_restore, [Hook::Run; 2]);
}

#[test]
fn health_follows_process_state_without_check() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    assert_eq!(life.machine.status().health, Health::Ok);
    life.ended(Hook::Run, 0);
    assert_eq!(life.machine.status().health, Health::Critical);
}

#[test]
fn failed_init_runs_post_stop_and_backs_off() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, ("hooks/init", ""), ("hooks/post-stop", "")]);
    assert_eq!(life.ended(Hook::Init, 3), ["start post-stop"]);
    assert_eq!(life.ended(Hook::PostStop, 0), [""; 0]);
    assert_eq!(life.machine.status().phase, Phase::BackingOff);
    assert_eq!(
        life.machine.status().last_process.map(|last| last.reason),
        Some(TerminationReason::InitHookFailed)
    );
    assert_eq!(life.next(), ["start init"]);
}

#[test]
fn fifth_crash_exits_with_program_status() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    for _ in 0..4 {
        assert_eq!(life.ended(Hook::Run, 7), [""; 0]);
        assert_eq!(life.next(), ["start run"]);
    }
    assert_eq!(life.machine.status().restart_count, 4);
    assert_eq!(life.ended(Hook::Run, 7), ["finish 7"]);
}

#[test]
fn on_exit_exit_propagates_status_after_post_stop() {
    let mut life = Harness::new(policy().with(|settings| settings.on_exit = OnExit::Exit));
    life.delivered(&[RUN, ("hooks/post-stop", "")]);
    assert_eq!(life.ended(Hook::Run, 42), ["start post-stop"]);
    assert_eq!(life.ended(Hook::PostStop, 1), ["finish 42"]);
}

#[test]
fn failure_within_one_second_is_startup_failure() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN]);
    life.now += S / 2;
    life.ended(Hook::Run, 7);
    let ended = life.machine.status().last_end.expect("an exit");
    assert_eq!(
        (
            ended.failed_to_start,
            ended.code,
            ended.duration,
            ended.requested
        ),
        (true, 7, S / 2, false)
    );
    assert_eq!(ended.output, ["last"]);
    life.next();
    life.now += 2 * S;
    life.ended(Hook::Run, 7);
    assert!(
        life.machine
            .status()
            .last_end
            .is_some_and(|ended| !ended.failed_to_start)
    );
}

#[test]
fn post_run_is_retried_with_backoff() {
    let mut life = Harness::new(policy());
    assert_eq!(
        life.delivered(&[RUN, ("hooks/post-run", "")]),
        ["start run", "start post-run"]
    );
    let mut delays = Vec::new();
    for _ in 0..8 {
        let before = life.now;
        life.ended(Hook::PostRun, 1);
        assert_eq!(life.next(), ["start post-run"]);
        delays.push(life.now.saturating_sub(before));
    }
    assert!(delays[0] <= S && delays[7] >= 30 * S, "{delays:?}");
    assert_eq!(life.ended(Hook::PostRun, 0), [""; 0]);
    assert_eq!(life.machine.next_deadline(), None);
}

#[test]
fn start_delayed_by_write_uses_delivered_files() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1]);
    life.feed(Event::WriteBegun(files(&[RUN, CONFIG_2])));
    life.ended(Hook::Run, 1);
    assert_eq!(life.after(60 * S), [""; 0]);
    assert_eq!(life.feed(WRITTEN), [""; 0]);
    assert_eq!(life.feed(Event::PolicyChanged(policy())), [""; 0]);
    assert_eq!(life.delivered(&[RUN, CONFIG_2]), ["start run"]);
    assert!(life.machine.has_loaded());
}
