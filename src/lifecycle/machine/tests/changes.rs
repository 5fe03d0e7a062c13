//! Tests the action after a new render: `reconfigure`, a restart or none.

use super::*;

#[test]
fn config_change_runs_reconfigure_once() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    assert_eq!(
        life.delivered(&[RUN, CONFIG_2, RECONFIGURE]),
        ["start reconfigure"]
    );
    assert_eq!(life.ended(Hook::Reconfigure, 0), [""; 0]);
    assert_eq!(life.delivered(&[RUN, CONFIG_2, RECONFIGURE]), [""; 0]);
    assert_eq!(life.machine.next_deadline(), None);
}

#[test]
fn changes_during_reconfigure_trigger_one_more_run() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    life.delivered(&[RUN, CONFIG_2, RECONFIGURE]);
    assert_eq!(
        life.delivered(&[RUN, ("config/a", "3"), RECONFIGURE]),
        [""; 0]
    );
    assert_eq!(
        life.delivered(&[RUN, ("config/a", "4"), RECONFIGURE]),
        [""; 0]
    );
    assert_eq!(life.ended(Hook::Reconfigure, 0), ["start reconfigure"]);
    assert_eq!(life.ended(Hook::Reconfigure, 0), [""; 0]);
}

#[test]
fn failed_reconfigure_is_retried_until_success() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    life.delivered(&[RUN, CONFIG_2, RECONFIGURE]);
    for _ in 0..4 {
        assert_eq!(life.ended(Hook::Reconfigure, 1), [""; 0]);
        assert!(life.machine.status().reconfigure_failure.is_some());
        assert_eq!(life.next(), ["start reconfigure"]);
    }
    life.ended(Hook::Reconfigure, 0);
    assert_eq!(
        (
            life.machine.status().reconfigure_failure,
            life.machine.next_deadline()
        ),
        (None, None)
    );
}

#[test]
fn revert_after_failed_reconfigure_reruns_hook() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    life.delivered(&[RUN, CONFIG_2, RECONFIGURE]);
    life.ended(Hook::Reconfigure, 1);
    assert_eq!(
        life.delivered(&[RUN, CONFIG_1, RECONFIGURE]),
        ["start reconfigure"]
    );
    life.ended(Hook::Reconfigure, 0);
    assert_eq!(life.machine.next_deadline(), None);
}

#[test]
fn hung_reconfigure_is_killed_and_retried() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    life.delivered(&[RUN, CONFIG_2, RECONFIGURE]);
    assert_eq!(life.after(60 * S), ["kill reconfigure"]);
    life.ended(Hook::Reconfigure, 137);
    assert_eq!(life.next(), ["start reconfigure"]);
}

#[test]
fn config_change_without_hook_restarts_without_failure() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1]);
    assert_eq!(life.delivered(&[RUN, CONFIG_2]), ["signal run 15"]);
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    let status = life.machine.status();
    assert_eq!(
        (
            status.restart_count,
            status.last_process.map(|last| last.reason)
        ),
        (0, Some(TerminationReason::AppConfigUpdated))
    );
}

#[test]
fn restart_waits_for_permit_and_is_canceled_by_revert() {
    let mut life = Harness::new(policy());
    life.group(&[RUN, CONFIG_1], 3);
    // The program has finished reading its files.
    life.after(60 * S);
    assert_eq!(life.group(&[RUN, CONFIG_2], 3), [""; 0]);
    assert_eq!(life.after(600 * S), [""; 0]);
    assert!(life.machine.wants_restart());
    assert_eq!(life.group(&[RUN, CONFIG_1], 3), [""; 0]);
    assert!(!life.machine.wants_restart());
    assert_eq!(life.permit(), [""; 0]);
    assert_eq!(life.group(&[RUN, CONFIG_2], 3), [""; 0]);
    assert_eq!(life.permit(), ["signal run 15"]);
}

#[test]
fn environment_change_causes_planned_cancelable_restart() {
    let same = [RUN, CONFIG_1, RECONFIGURE];
    let mut life = Harness::new(policy());
    assert_eq!(life.with_level("info", &same, 3), ["start run"]);
    assert_eq!(life.with_level("info", &same, 3), [""; 0]);
    assert!(life.machine.has_loaded());

    assert_eq!(life.with_level("debug", &same, 3), [""; 0]);
    assert!(life.machine.wants_restart() && !life.machine.has_loaded());
    assert_eq!(life.with_level("info", &same, 3), [""; 0]);
    assert!(!life.machine.wants_restart());

    life.with_level("debug", &same, 3);
    assert_eq!(life.permit(), ["signal run 15"]);
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    let status = life.machine.status();
    let last = status.last_process.map(|last| last.reason);
    assert_eq!(
        (status.restart_count, last),
        (0, Some(TerminationReason::AppConfigUpdated))
    );
    assert!(life.machine.has_loaded());
}

#[test]
fn environment_change_during_backoff_applies_at_restart() {
    let mut life = Harness::new(policy());
    life.with_level("info", &[RUN], 1);
    life.ended(Hook::Run, 1);
    assert_eq!(life.with_level("debug", &[RUN], 1), [""; 0]);
    assert_eq!(life.next(), ["start run"]);
    assert!(life.machine.has_loaded());
    assert_eq!(life.with_level("debug", &[RUN], 1), [""; 0]);
}

#[test]
fn demotion_blocks_other_hooks() {
    let mut life = Harness::new(policy());
    let check = ("hooks/health-check", "");
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE, check]);
    life.ended(Hook::HealthCheck, 0);
    let due = life.machine.next_deadline().expect("a check is due");
    // After a suspend, the check and the demotion are due together.
    life.now += due;
    let demoted = [RUN, CONFIG_2, RECONFIGURE, check];
    let commands = life.deliver(DeliveryKind::Demotion, &demoted);
    assert_eq!(commands, ["start reconfigure"]);
    assert_eq!(life.feed(Event::Tick), [""; 0]);
    let edited = [RUN, ("config/a", "3"), RECONFIGURE, check];
    assert_eq!(
        life.delivered(&edited),
        [""; 0],
        "an edit during the demotion"
    );
    assert!(
        life.machine.next_deadline().is_some_and(|at| at > life.now),
        "no redundant tick is scheduled"
    );
    let after = life.ended(Hook::Reconfigure, 0);
    assert_eq!(after, ["start reconfigure"]);
    assert_eq!(life.ended(Hook::Reconfigure, 0), ["start health-check"]);
}

#[test]
fn change_during_init_applies_after_main_process_starts() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE, ("hooks/init", "")]);
    assert_eq!(
        life.delivered(&[
            ("hooks/run", "2"),
            CONFIG_2,
            RECONFIGURE,
            ("hooks/init", "")
        ]),
        [""; 0]
    );
    assert_eq!(
        life.ended(Hook::Init, 0),
        ["start run", "start reconfigure"]
    );
}

/// Returns a lifecycle whose `reconfigure` hook has just exited with this status.
fn reconfigured_with(code: i32, members: usize) -> (Harness, Vec<String>) {
    let mut life = Harness::new(policy());
    life.group(&[RUN, CONFIG_1, RECONFIGURE], members);
    life.group(&[RUN, CONFIG_2, RECONFIGURE], members);
    let commands = life.ended(Hook::Reconfigure, code);
    (life, commands)
}

#[test]
fn reconfigure_status_3_causes_planned_restart() {
    for members in [1, 5] {
        let (mut life, commands) = reconfigured_with(3, members);
        let commands = if members == 1 {
            commands
        } else {
            life.permit()
        };
        assert_eq!(commands, ["signal run 15"], "{members}");
        assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
        let status = life.machine.status();
        let last = status.last_process.map(|last| last.reason);
        assert_eq!(
            (status.restart_count, last, status.reconfigure_failure),
            (0, Some(TerminationReason::AppConfigUpdated), None)
        );
        assert!(life.machine.has_loaded());
        assert_eq!(life.machine.next_deadline(), None, "once");
        assert!(
            life.notified
                .contains(&Notice::RestartRequested(Hook::Reconfigure))
        );
    }
}

#[test]
fn requested_restart_survives_later_change() {
    let (mut life, commands) = reconfigured_with(3, 5);
    assert_eq!(commands, [""; 0]);
    let later = [RUN, ("config/app.conf", "3"), RECONFIGURE];
    assert_eq!(life.group(&later, 5), [""; 0]);
    assert_eq!(life.permit(), ["signal run 15"]);
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
    assert!(life.machine.has_loaded());
}

#[test]
fn requested_restart_clears_reconfigure_failure() {
    let (mut life, _) = reconfigured_with(1, 1);
    assert_eq!(life.next(), ["start reconfigure"]);
    assert_eq!(life.ended(Hook::Reconfigure, 3), ["signal run 15"]);
    assert_eq!(life.machine.status().reconfigure_failure, None);
    assert_eq!(life.ended(Hook::Run, 143), ["start run"]);
}

#[test]
fn requested_restart_is_ignored_while_terminating() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    life.delivered(&[RUN, CONFIG_2, RECONFIGURE]);
    life.feed(Event::Deleted { grace: 30 * S });
    assert_eq!(life.ended(Hook::Reconfigure, 3), [""; 0]);
    assert_eq!(life.after(10 * S), [""; 0]);
    assert_eq!(life.stop(), ["signal run 15"]);
}

fn by_setting() -> Policy {
    Policy {
        reconfigure: ReconfigureKind::Setting,
        ..policy()
    }
}

#[test]
fn reconfigure_setting_retries_and_reports_error() {
    let mut life = Harness::new(by_setting());
    life.delivered(&[RUN, CONFIG_1]);
    assert_eq!(life.delivered(&[RUN, CONFIG_2]), ["start reconfigure"]);
    let fails = |life: &mut Harness, code, output: &[&str]| {
        // A built-in job has no process.
        let job = life.machine.jobs.get_mut(&Hook::Reconfigure);
        job.expect("the job is running").pid = None;
        let output = output.iter().map(|line| (*line).to_owned()).collect();
        life.end(Hook::Reconfigure, code, output, ExitCause::default());
        life.machine.status().reconfigure_failure
    };
    assert_eq!(
        fails(&mut life, 1, &["POST / at port 1: status 500"]).as_deref(),
        Some("reconfigure failed: POST / at port 1: status 500; retrying (failed attempts: 1)")
    );
    assert_eq!(life.next(), ["start reconfigure"]);
    assert_eq!(life.after(60 * S), ["kill reconfigure"]);
    assert_eq!(
        fails(&mut life, 137, &[]).as_deref(),
        Some("reconfigure failed: no response within 60.0s; retrying (failed attempts: 2)")
    );
    assert_eq!(life.next(), ["start reconfigure"]);
    life.ended(Hook::Reconfigure, 0);
    assert!(life.machine.has_loaded());
}
