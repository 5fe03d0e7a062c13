//! Tests the commands that query or control a supervisor in the same container: `status`, `history`,
//! `config --live`, `restart` and `reconfigure`.

use serde_json::{Value, json};

use crate::support::kubesup::{Builder, Kubesup, Outcome, signal_process};
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::{WAIT_TIMEOUT, wait_for, wait_until};

const KILL: i32 = 9;

fn demo(dir: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
}

/// Asserts that the command exited with `code` and printed `text` to stdout or stderr.
#[track_caller]
fn assert_outcome(outcome: &Outcome, code: i32, text: &str) {
    let has_text = outcome.stdout.contains(text) || outcome.log.contains(text);
    assert!(
        outcome.code == Some(code) && has_text,
        "{text}: {outcome:#?}"
    );
}

fn json_of(outcome: &Outcome) -> Value {
    serde_json::from_str(&outcome.stdout).unwrap_or_else(|error| panic!("{error}: {outcome:?}"))
}

#[test]
fn status_reports_readiness_without_http_port() {
    let dir = demo_package();
    dir.write(
        "hooks/health-check",
        "#!/bin/sh\ncat $(dirname $0)/../var/sick 2>&1 && exit 2\nexit 0\n",
    );
    let kubesup = demo(&dir)
        .env("HAB_LISTEN_HTTP", "none")
        .flag("--health-check-interval", "1s")
        .spawn();
    wait_until(
        "the service is ready",
        || kubesup.run_subcommand(&["status"]),
        |status| status.code == Some(0),
    );
    assert_outcome(&kubesup.run_subcommand(&["status"]), 0, " applied ");
    let status = json_of(&kubesup.run_subcommand(&["status", "-o", "json"]));
    assert_eq!(status["service_group"], "demo.default");

    std::fs::write(kubesup.file("var/sick"), "no disk\u{1b}[2J\n").expect("a file");
    let unhealthy = wait_until(
        "the health check fails",
        || kubesup.run_subcommand(&["status"]),
        |status| status.stdout.contains("no disk"),
    );
    assert_outcome(
        &unhealthy,
        1,
        "not ready   healthy: health is CRITICAL: no disk\\u{1b}[2J",
    );
}

#[test]
fn probe_follows_readiness_and_ignores_rejected_edit() {
    let dir = demo_package();
    dir.write(
        "hooks/health-check",
        "#!/bin/sh\ncat $(dirname $0)/../var/sick 2>&1 && exit 2\nexit 0\n",
    );
    let kubesup = demo(&dir).flag("--health-check-interval", "1s").start();
    kubesup.wait_ready();
    dir.write("config/broken.conf", "{{#if");
    wait_until(
        "the edit is rejected",
        || kubesup.run_subcommand(&["status"]),
        |status| status.code == Some(1),
    );
    assert_outcome(&kubesup.run_subcommand(&["probe", "/readyz"]), 0, "ok");

    std::fs::write(kubesup.file("var/sick"), "private\n").expect("a file");
    let failed = wait_until(
        "the probe fails",
        || kubesup.run_subcommand(&["probe", "/readyz"]),
        |probe| probe.code == Some(1),
    );
    // The kubelet copies the output to an Event.
    assert!(!format!("{failed:?}").contains("private"), "{failed:?}");
    assert_outcome(&kubesup.run_subcommand(&["probe", "/livez"]), 0, "ok");
}

#[test]
fn missing_supervisor_is_reported_with_fix() {
    let empty_root = tempfile::tempdir().expect("a root");
    let root = empty_root.path().display().to_string();
    for args in [
        &["status"][..],
        &["history"],
        &["restart"],
        &["probe", "/livez"],
    ] {
        let outcome = crate::support::kubesup::command(&[args, &["--root", &root]].concat(), &[]);
        assert_outcome(&outcome, 2, "cannot find a running supervisor in ");
        assert!(outcome.log.contains("--root"), "{outcome:?}");
    }
}

#[test]
fn control_requests_run_and_record_their_cause() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    let kubesup = demo(&dir).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    assert_outcome(
        &kubesup.run_subcommand(&["reconfigure"]),
        0,
        "reloaded the program",
    );
    assert!(kubesup.read("var/reconfigured").contains("greeting"));
    assert_eq!(kubesup.main_pid(), pid);

    assert_outcome(
        &kubesup.run_subcommand(&["restart", "--dry-run"]),
        0,
        &format!("would stop the main process (pid {pid})"),
    );
    assert_eq!(kubesup.main_pid(), pid);
    assert_outcome(
        &kubesup.run_subcommand(&["restart"]),
        0,
        "restarted the program (pid ",
    );
    assert_ne!(kubesup.main_pid(), pid);

    let restarts = kubesup.run_subcommand(&["history", "--action", "restart", "--since", "1h"]);
    assert_outcome(&restarts, 0, "restart: requested by kubesup restart");
    assert!(
        !restarts.stdout.contains("kubesup reconfigure"),
        "{restarts:?}"
    );
    let all = json_of(&kubesup.run_subcommand(&["history", "-o", "json"]));
    let causes: Vec<&str> = all["changes"]
        .as_array()
        .expect("changes")
        .iter()
        .filter_map(|change| change["cause"].as_str())
        .collect();
    assert_eq!(
        causes[..2],
        [
            "requested by kubesup restart",
            "requested by kubesup reconfigure",
        ]
    );
}

#[test]
fn control_endpoints_are_not_served_over_tcp() {
    let dir = demo_package();
    let kubesup = demo(&dir).start();
    kubesup.wait_ready();
    for path in [
        "/v1/restart",
        "/v1/reconfigure",
        "/v1/config/document",
        "/v1/probe",
    ] {
        for method in ["POST", "GET"] {
            let (status, _) = kubesup.send(method, path, b"").expect("a response");
            assert_eq!(status, 404, "{method} {path}");
        }
    }
}

#[test]
fn stale_control_socket_is_replaced() {
    let dir = demo_package();
    let mut first = demo(&dir).start();
    first.wait_ready();
    signal_process(i32::try_from(first.pid()).expect("a pid"), KILL);
    first.wait_exit();
    assert_outcome(
        &first.run_subcommand(&["status"]),
        2,
        "cannot find a running supervisor",
    );
    let again = demo(&dir).root(first.into_root()).start();
    again.wait_ready();
    assert_outcome(&again.run_subcommand(&["status"]), 0, "running");
    let sockets = |kubesup: &Kubesup| {
        let entries = std::fs::read_dir(kubesup.file("../.."))
            .expect("the root")
            .flatten();
        let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
        names.filter(|name| name.starts_with("kubesup-")).count()
    };
    assert_eq!(sockets(&again), 1);
}

#[test]
fn live_config_and_version_are_available() {
    let dir = demo_package();
    let kubesup = demo(&dir).start();
    kubesup.wait_ready();
    let explained = kubesup.run_subcommand(&["config", "--live", "--explain"]);
    assert_outcome(&explained, 0, "default.toml");
    let config = json_of(&kubesup.run_subcommand(&["config", "--live", "--format", "json"]));
    assert_eq!(config, kubesup.config());
    assert_outcome(&kubesup.run_subcommand(&["version"]), 0, "supervisor ");
}

#[test]
fn history_follow_streams_until_supervisor_exits() {
    let dir = demo_package();
    let mut kubesup = demo(&dir).start();
    kubesup.wait_ready();
    let outcome = std::thread::scope(|scope| {
        let following = scope.spawn(|| kubesup.run_subcommand(&["history", "-f", "-o", "json"]));
        wait_for("the client is connected", WAIT_TIMEOUT, || {
            let (_, text) = kubesup.get("/metrics");
            if text.contains("kubesup_stream_clients 1\n") {
                Ok(())
            } else {
                Err(text)
            }
        });
        assert_outcome(
            &kubesup.run_subcommand(&["restart"]),
            0,
            "restarted the program",
        );
        kubesup.signal(15);
        following.join().expect("the command exits")
    });
    kubesup.wait_exit();
    let causes: Vec<Value> = outcome
        .stdout
        .lines()
        .map(|line| {
            serde_json::from_str::<Value>(line).expect("one object per line")["cause"].clone()
        })
        .collect();
    assert!(
        causes.contains(&json!("requested by kubesup restart")),
        "{causes:?}"
    );
}
