//! Tests that normal progress reads as normal, and that a failure names its real cause.

use serde_json::{Value, json};

use super::assert_outcome;
use super::group::Group;
use super::large::{REPORT_VERBS, SUCCESS};
use crate::support::wait_until;

#[test]
#[ignore = "needs an API server: run make test"]
fn slow_start_and_good_edit_print_no_alarm_or_advice() {
    let mut group = Group::empty();
    group.fail(&["*"]);
    group.add(0);
    group.add(1);
    group.expect_log(0, "cannot reach the database");
    let mut output = group.wait("3s").stdout;
    group.fail(&[]);
    output += &group.wait("3m").stdout;
    group.edit("restart");
    output += &group.wait("3m").stdout;
    assert_eq!(
        output.matches("successfully rolled out").count(),
        2,
        "{output}"
    );
    output += &group.kubesup(0).log();
    for text in ["CRITICAL", "warning", "if this"] {
        assert!(!output.contains(text), "{text}: {output}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_reports_that_only_revert_skips_canary() {
    for (mut group, members) in [
        (Group::empty(), 2),
        (Group::with_low_limit(REPORT_VERBS), 3),
    ] {
        // The window must outlast the time between two polls.
        group.annotations["kubesup.dev/stability-window"] = json!("5s");
        group.scale_up(members);
        assert_outcome(&group.wait("3m"), 0, SUCCESS);
        for (edit, notes) in [("new", 0), ("old", 1), ("new", 0)] {
            group.edit(edit);
            let outcome = group.wait("3m");
            assert_outcome(&outcome, 0, SUCCESS);
            let note = format!("revision {} skips the canary", group.latest);
            assert_eq!(outcome.stdout.matches(&note).count(), notes, "{outcome:?}");
        }
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_check_explains_program_that_never_becomes_healthy() {
    let mut group = Group::empty();
    group.arguments = &["--check", "sh -c 'echo no temporary directory; exit 1'"];
    group.fail(&["*"]);
    group.add(0);
    group.add(1);
    for number in [0, 1] {
        group.expect_log(number, "main process started");
    }
    let server = group.forwarding_server();
    let arguments = ["rollout", "status", "deployment/demo"];
    wait_until(
        "the command shows the check's error",
        || group.run_with(&server.kubeconfig(), &arguments).stdout,
        |status| status.contains("no temporary directory"),
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unhealthy_pod_is_not_called_stable() {
    let mut group = Group::new(2);
    group.fail(&["* demo-1"]);
    group.expect_status("waiting for demo-1 to become available");
    let status = group.command(&["status"]).stdout;
    let row = status.lines().find(|line| line.starts_with("demo-1  "));
    assert!(
        row.is_some_and(|row| row.contains(" unavailable ")),
        "{status}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn slow_program_that_keeps_exiting_fails_release_with_its_error() {
    let mut group = Group::new(1);
    let program = "#!/bin/sh\nsleep 16\necho wrong password\nexit 1\n";
    group.package.write("hooks/run", program);
    group.fail(&["* demo-1"]);
    group.annotations["kubesup.dev/restart-budget"] = json!("unlimited");
    for setting in ["min", "max"] {
        group.annotations[format!("kubesup.dev/service-{setting}-backoff-period")] = json!("1ms");
    }
    group.deploy(1);
    group.create_pod(1);
    group.report_updated(1);
    let server = group.forwarding_server();
    let arguments = [
        "rollout",
        "status",
        "deployment/demo",
        "--wait",
        "--timeout=100s",
    ];
    let outcome = group.run_with(&server.kubeconfig(), &arguments);
    assert_outcome(&outcome, 1, "update of deployment/demo failed on demo-1");
    let error = "[demo-1] wrong password\n";
    assert!(
        outcome.log.starts_with(error) && outcome.stdout.contains(error),
        "{outcome:?}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn canary_that_kubelet_stops_names_liveness_probe() {
    let mut group = Group::new(2);
    group.reads_cache = true;
    let canary = group.hold("health-check new *", "new");
    let container = group.pods.get_mut(&canary).and_then(|pod| pod.1.as_mut());
    let container = container.expect("a container");
    container.signal(15);
    container.wait_exit();
    group.restart(canary);
    group.settle("Failed", "old");
    assert_outcome(&group.command(&["status"]), 1, "its liveness probe failed");
}

/// Returns the status of a Pod whose container has this state after an OOM kill.
fn after_oom_kill(state: &Value) -> Value {
    json!({"containerStatuses": [{
        "name": "demo", "image": "demo", "imageID": "", "ready": false, "restartCount": 1, "state": state,
        "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}},
    }]})
}

#[test]
#[ignore = "needs an API server: run make test"]
fn oom_killed_release_names_cause() {
    let mut group = Group::new(1);
    group.fail(&["* demo-1"]);
    group.deploy(1);
    group.create_pod(1);
    group.report_updated(1);
    let status = after_oom_kill(&json!({"waiting": {"reason": "CrashLoopBackOff"}}));
    group.namespace.status("demo-1", status);
    wait_until(
        "the command names the cause",
        || group.command(&["status"]).stdout,
        |status| status.contains("container demo was OOM-killed"),
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn oom_killed_canary_names_cause_unless_status_is_stale() {
    // The first time stands for the start of the next container, which the test cannot predict.
    for (started_at, is_current) in [
        ("2200-01-01T00:00:00Z", true),
        ("2020-01-01T00:00:00Z", false),
    ] {
        let mut group = Group::new(2);
        let canary = group.hold("health-check new *", "new");
        let status = after_oom_kill(&json!({"running": {"startedAt": started_at}}));
        group.namespace.status(&format!("demo-{canary}"), status);
        group.restart(canary);
        group.expect_status("the container exited");
        let status = group.command(&["status"]).stdout;
        assert_eq!(status.contains("it was OOM-killed"), is_current, "{status}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_explains_that_parallel_rollout_has_no_result() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/rollout"] = json!("parallel");
    group.add(0);
    group.expect_status("yes");
    let server = group.forwarding_server();
    let arguments = [
        "rollout",
        "status",
        "deployment/demo",
        "--wait",
        "--timeout",
        "1m",
    ];
    let outcome = group.run_with(&server.kubeconfig(), &arguments);
    assert_outcome(&outcome, 2, "demo-0 does not set rollout to canary");
}
