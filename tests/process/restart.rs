//! Tests how kubesup handles an unexpected exit of the program.

use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

fn package(run: &str) -> TestDir {
    let package = demo_package();
    package.write("hooks/run", run);
    package
}

fn start_with_flags(package: &TestDir, flags: &[(&str, &str)]) -> Kubesup {
    let builder = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo");
    flags
        .iter()
        .fold(builder, |builder, (name, value)| builder.flag(name, value))
        .start()
}

#[test]
fn crashed_program_restarts_with_backoff() {
    let package = package(
        "#!/bin/sh\n[ -e {{pkg.svc_var_path}}/crashed ] && exec sleep 1000\ntouch {{pkg.svc_var_path}}/crashed\nexit 3\n",
    );
    let kubesup = start_with_flags(&package, &[("--service-min-backoff-period", "300ms")]);
    let item = wait_until(
        "the program is running again",
        || kubesup.item(),
        |item| item["restart_count"] == 1 && item["process"]["state"] == "up",
    );
    assert_eq!(
        item["last_process_state"]["termination_reason"],
        "run_hook_failed"
    );
    assert!(
        kubesup.log().contains("the program exited with status 3"),
        "{}",
        kubesup.log()
    );
    assert!(
        kubesup.log().contains("backing off for 300"),
        "{}",
        kubesup.log()
    );
}

#[test]
fn exhausted_restart_budget_exits_with_program_status() {
    let package = package("#!/bin/sh\necho start\nexit 7\n");
    let mut kubesup = start_with_flags(
        &package,
        &[
            ("--service-min-backoff-period", "1ms"),
            ("--service-max-backoff-period", "1ms"),
            ("--restart-budget", "3/1m"),
        ],
    );
    assert_eq!(kubesup.wait_exit(), 7);
    assert_eq!(kubesup.output(), "start\nstart\nstart\n");
}

#[test]
fn restart_until_healthy_retries_start_and_exits_after_crash() {
    let package = package(
        "#!/bin/sh\ncd {{pkg.svc_var_path}}\necho start\n[ -e failed ] || { touch failed; exit 3; }\n\
         touch up\nuntil [ -e crash ]; do sleep 0.05; done\nexit 7\n",
    );
    package.write(
        "hooks/health-check",
        "#!/bin/sh\n[ -e {{pkg.svc_var_path}}/up ] || exit 2\n",
    );
    let mut kubesup = start_with_flags(&package, &[("--on-exit", "restart-until-healthy")]);
    kubesup.wait_ready();
    std::fs::write(kubesup.file("var/crash"), "").expect("a file");
    assert_eq!(kubesup.wait_exit(), 7);
    assert_eq!(kubesup.output(), "start\nstart\n");
}

#[test]
fn on_exit_exit_propagates_status_or_signal() {
    let exiting = package("#!/bin/sh\nexit 42\n");
    assert_eq!(
        start_with_flags(&exiting, &[("--on-exit", "exit")]).wait_exit(),
        42
    );
    let killed = package("#!/bin/sh\nkill -9 $$\n");
    assert_eq!(
        start_with_flags(&killed, &[("--on-exit", "exit")]).wait_exit(),
        137
    );
}

#[test]
fn missing_or_unexecutable_program_exits_127_or_126() {
    let dir = TestDir::new();
    let run = |program: &str| {
        let builder = Kubesup::builder()
            .manifests(dir.path())
            .flag("--on-exit", "exit");
        builder.command(&[program]).start().wait_exit()
    };
    assert_eq!(
        (run("/nonexistent/program"), run("/etc/passwd")),
        (127, 126)
    );
}

#[test]
fn remaining_processes_are_killed_before_restart() {
    let package = package(
        "#!/bin/sh\nif [ -e {{pkg.svc_var_path}}/left ]; then\n  kill -0 $(cat {{pkg.svc_var_path}}/left) 2>/dev/null && echo still there\n  echo second\n  exec sleep 1000\nfi\nsleep 1000 &\necho $! > {{pkg.svc_var_path}}/left\nexit 1\n",
    );
    let kubesup = start_with_flags(&package, &[("--service-min-backoff-period", "100ms")]);
    kubesup.wait_printed("second\n");
}

/// A PID file from a previous container can name an unrelated process.
#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the unrelated process is a child of the test, not of kubesup"
)]
fn stale_pid_file_is_ignored() {
    let mut unrelated = std::process::Command::new("sleep")
        .arg("1000")
        .spawn()
        .expect("sleep");
    let package = package("#!/bin/sh\necho run\nexec sleep 1000\n");
    package
        .write("hooks/init", "#!/bin/sh\necho init\n")
        .write("hooks/reconfigure", "#!/bin/sh\necho reconfigure\n")
        .write("hooks/post-stop", "#!/bin/sh\necho post-stop\n");
    let first = start_with_flags(&package, &[]);
    first.main_pid();
    wait_until(
        "the PID file exists",
        || first.read("PID"),
        |text| !text.is_empty(),
    );
    first.signal(9);
    let root = first.into_root();
    let pid_file = root.path().join("svc/demo/PID");
    assert!(
        pid_file.exists(),
        "SIGKILL should leave the PID file behind"
    );
    std::fs::write(&pid_file, unrelated.id().to_string()).expect("a file");
    let mut second = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .root(root)
        .start();
    let pid = second.main_pid();
    wait_until(
        "the PID file names the new process",
        || second.read("PID"),
        |text| text.trim() == pid.to_string(),
    );
    second.wait_printed("init\nrun\n");
    second.signal(15);
    assert_eq!(second.wait_exit(), 0);
    assert_eq!(second.output(), "init\nrun\npost-stop\n");
    let status = unrelated.try_wait().expect("a child");
    unrelated.kill().expect("killed");
    unrelated.wait().expect("a child");
    assert_eq!(status, None, "the unrelated process received a signal");
}
