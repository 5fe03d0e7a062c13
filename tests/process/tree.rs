//! Tests that kubesup treats all descendants of the main process as the program.
//!
//! Before a restart, kubesup signals, waits for and kills every descendant, even in another process group or session.
//! Hooks and their descendants are not part of the program.

mod cgroup;
mod oom;
mod pid_limit;

use std::path::Path;
use std::time::Duration;

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::{TestDir, demo_package};
use crate::support::timing::{time_exit_without_cpu_wait, time_without_cpu_wait};
use crate::support::{SETUP_TIMEOUT, wait_for, wait_until};

/// A script that starts a worker in a new session and writes its PID to `old`. The next run prints whether that worker
/// still exists.
const WORKER: &str = "#!/bin/bash
cd {{pkg.svc_var_path}}
if [ -e old ]; then
  if kill -0 $(cat old); then echo beside; else echo alone; fi
  exec sleep 1000
fi
setsid bash -c 'trap \"echo told; sleep 0.2; echo over; exit\" TERM; echo $$ > new; mv new old; while :; do sleep 0.05; done' &
until [ -e old ]; do sleep 0.01; done
";

fn package(run: &str) -> TestDir {
    let package = demo_package();
    package.write("hooks/run", run);
    package
}

fn kubesup(package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--service-min-backoff-period", "0s")
        .flag("--service-max-backoff-period", "0s")
}

fn exists(pid: &str) -> bool {
    Path::new(&format!("/proc/{}", pid.trim())).exists()
}

#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn crash_terminates_detached_worker_before_restart() {
    let package = package(&format!("{WORKER}exit 1\n"));
    let kubesup = kubesup(&package).start();
    kubesup.wait_printed("told\nover\nalone\n");
    let log = kubesup.log();
    assert!(
        log.contains("waiting for remaining processes to exit"),
        "{log}"
    );
    assert!(log.contains(" (bash)"), "{log}");
}

#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn config_restart_terminates_detached_worker_first() {
    let package = package(&format!("{WORKER}exec sleep 1000\n"));
    let kubesup = kubesup(&package).start();
    wait_until(
        "the worker is up",
        || kubesup.read("var/old"),
        |pid| !pid.is_empty(),
    );
    package.write("config/app.conf", "changed\n");
    kubesup.wait_printed("told\nover\nalone\n");
}

#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn health_restart_waits_for_all_descendants() {
    let package = package(&format!("{WORKER}exec sleep 1000\n"));
    package.write(
        "hooks/health-check",
        "#!/bin/sh\nmkdir {{pkg.svc_var_path}}/passed-once 2>/dev/null || exit 2\n",
    );
    let kubesup = kubesup(&package)
        .flag("--on-health-failure", "restart")
        .flag("--health-check-threshold", "1")
        .flag("--health-check-interval", "1s")
        .start();
    kubesup.wait_health_restart();
    kubesup.wait_printed("told\nover\nalone\n");
}

#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn process_ignoring_sigterm_is_killed_before_restart() {
    let package = package(
        "#!/bin/bash\ncd {{pkg.svc_var_path}}\nif [ -e old ]; then if kill -0 $(cat old); then echo beside; else echo alone; fi; exec sleep 1000; fi\n\
         setsid sh -c 'trap \"\" TERM; echo $$ > new; mv new old; exec sleep 1000' &\nuntil [ -e old ]; do sleep 0.01; done\nexit 1\n",
    );
    let kubesup = kubesup(&package).start();
    kubesup.wait_printed("alone\n");
    let log = kubesup.log();
    assert!(
        log.contains("killed remaining processes: 1 process: "),
        "{log}"
    );
}

#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn daemonizing_program_is_reported_and_never_duplicated() {
    let package = package(
        "#!/bin/bash\ncd {{pkg.svc_var_path}}\n[ ! -e old ] || ! kill -0 $(cat old) || echo beside\n\
         setsid sh -c 'echo $$ > new; mv new old; exec sleep 1000' &\nwait_for() { until [ -e old ]; do sleep 0.01; done; }\nwait_for\necho up\nexit 0\n",
    );
    let mut kubesup = kubesup(&package).flag("--restart-budget", "3/1m").start();
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.output(), "up\nup\nup\n");
    let log = kubesup.log();
    let message = "the program exited with status 0 and left 1 process: ";
    let position = log.find(message).unwrap_or_else(|| panic!("{log}"));
    assert!(
        log.contains("run the program in the foreground (nginx: -g 'daemon off;')"),
        "{log}"
    );
    assert!(
        log.find("backing off for")
            .is_none_or(|next| position < next),
        "{log}"
    );
    assert_eq!(log.matches("main process started").count(), 3, "{log}");
}

#[test]
#[ignore = "needs bash: run make test"]
fn once_mode_signals_and_awaits_remaining_processes() {
    let (dir, markers) = (TestDir::new(), TestDir::new());
    let is_up = markers.path().join("is-up").display().to_string();
    let script = format!(
        "trap '' TERM; (trap 'echo told; sleep 0.2; echo over; exit' TERM; echo up; touch {is_up}; while :; do sleep 0.05; done) & \
         until [ -e {is_up} ]; do sleep 0.01; done; exit 3"
    );
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .switch("--once")
        .command(&["bash", "-c", &script])
        .spawn();
    assert_eq!(kubesup.wait_exit(), 3);
    assert_eq!(kubesup.output(), "up\ntold\nover\n");
}

#[test]
#[ignore = "needs bash: run make test"]
#[expect(
    clippy::disallowed_methods,
    reason = "the test measures the shutdown duration in real time"
)]
fn remaining_processes_delay_exit_by_five_seconds() {
    let (dir, markers) = (TestDir::new(), TestDir::new());
    let exit_marker = markers.path().join("ends");
    let script = format!(
        "trap '' TERM; sleep 1000 & touch {}; exit 3",
        exit_marker.display()
    );
    let started_at = std::time::Instant::now();
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .switch("--once")
        .command(&["bash", "-c", &script])
        .spawn();
    // Exclude the startup time from the upper limit.
    wait_until(
        "the program exits",
        || exit_marker.exists(),
        |exit_marker| *exit_marker,
    );
    let (code, took) = time_exit_without_cpu_wait(&mut kubesup);
    assert_eq!(code, 3);
    let (least, most) = (Duration::from_secs(4), Duration::from_secs(8));
    assert!(started_at.elapsed() > least, "{:?}", started_at.elapsed());
    assert!(took < most, "{took:?}");
}

#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn hook_background_processes_survive_program_restart() {
    let package = package(
        "#!/bin/bash\ncd {{pkg.svc_var_path}}\n[ ! -e crashed ] || exec sleep 1000\nuntil [ -e post-run ]; do sleep 0.01; done\n\
         while kill -0 $(cat hook) 2>/dev/null; do sleep 0.01; done\ntouch crashed\n\
         setsid sleep 1000 &\nexit 1\n",
    );
    package.write(
        "hooks/init",
        "#!/bin/sh\ncd {{pkg.svc_var_path}}\n[ -e init ] || { sleep 1000 & echo $! > init; }\n",
    );
    // The test checks the process left by the first `post-run` hook, which exits before the program does.
    package.write(
        "hooks/post-run",
        "#!/bin/sh\ncd {{pkg.svc_var_path}}\n[ ! -e post-run ] || exit 0\necho $$ > hook\nsleep 1000 & echo $! > new; mv new post-run\n",
    );
    let mut kubesup = kubesup(&package).start();
    wait_until(
        "the program has restarted",
        || kubesup.item(),
        |item| item["restart_count"] == 1 && item["process"]["state"] == "up",
    );
    let background_pids = [kubesup.read("var/init"), kubesup.read("var/post-run")];
    for pid in &background_pids {
        assert!(exists(pid), "{}", kubesup.log());
    }
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    for pid in &background_pids {
        assert!(
            !exists(pid),
            "hook descendants must not outlive the service"
        );
    }
}

/// Starts 1,000 processes that ignore `SIGTERM`. With `TEST_SOAK`, starts 3,000 in separate sessions and allows no
/// extra time.
#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn shutdown_meets_deadline_with_thousands_ignoring_sigterm() {
    let is_long = std::env::var_os("TEST_SOAK").is_some();
    let (many, prefix) = if is_long {
        (3000, "setsid")
    } else {
        (1000, "")
    };
    let package = package(&format!(
        "#!/bin/bash\ntrap '' TERM\nfor i in $(seq {many}); do {prefix} sleep 1000 & done\necho up\nwait\n"
    ));
    if !is_long {
        // kubesup reserves a quarter of the grace period for `post-stop`, which gives a busy machine some slack.
        package.write("hooks/post-stop", "#!/bin/sh\n");
    }
    package.write(
        "pod.yaml",
        "apiVersion: v1\nkind: Pod\nmetadata: {name: demo}\nspec: {terminationGracePeriodSeconds: 12, containers: [{name: demo}]}\n",
    );
    let mut kubesup = kubesup(&package).start();
    wait_for("all processes have started", SETUP_TIMEOUT, || {
        let output = kubesup.output();
        if output == "up\n" {
            Ok(())
        } else {
            Err(output)
        }
    });
    let (_, until_seen) = time_without_cpu_wait(kubesup.pid(), || {
        kubesup.signal(15);
        kubesup.wait_readyz("stopping")
    });
    let (code, from_then) = time_exit_without_cpu_wait(&mut kubesup);
    assert_eq!(code, 0);
    let took = until_seen + from_then;
    assert!(
        took < Duration::from_secs(12),
        "{took:?}: {}",
        kubesup.log()
    );
}

/// Scanning a long process list must not delay probes.
#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn probes_stay_fast_during_process_cleanup() {
    // Spawn the processes only once, or another 1,000 would outlive the test.
    let package = package(
        "#!/bin/bash\nmkdir {{pkg.svc_var_path}}/once || exec sleep 1000\ntrap '' TERM\nfor i in $(seq 1000); do setsid sleep 1000 & done\necho up\nexit 1\n",
    );
    let kubesup = kubesup(&package).start();
    wait_for("the remaining processes are logged", SETUP_TIMEOUT, || {
        let log = kubesup.log();
        if log.contains(": 1000 processes") {
            Ok(())
        } else {
            Err(log)
        }
    });
    let mut longest = Duration::ZERO;
    while !kubesup.log().contains("killed remaining processes") {
        let (response, took) = time_without_cpu_wait(kubesup.pid(), || kubesup.get("/livez"));
        assert_eq!(response.0, 200);
        longest = longest.max(took);
        // The interval between probes.
        std::thread::sleep(Duration::from_millis(10));
    }
    assert!(longest < Duration::from_millis(250), "{longest:?}");
    wait_until(
        "the program has restarted",
        || kubesup.log().matches("main process started").count(),
        |count| *count > 1,
    );
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the test measures a retry rate in real time"
)]
fn spawn_failure_loop_blocks_neither_http_nor_shutdown() {
    let dir = TestDir::new();
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--service-min-backoff-period", "0s")
        .flag("--service-max-backoff-period", "0s")
        .flag("--restart-budget", "unlimited")
        .command(&["/nonexistent/program"])
        .start();
    let report = kubesup.wait_readyz("cannot run /nonexistent/program: not found");
    assert!(report.contains("[-]running failed: down"), "{report}");
    let attempts = || kubesup.log().matches("could not be started").count();
    wait_until("kubesup retries the spawn", attempts, |attempts| {
        *attempts > 3
    });
    assert_eq!(kubesup.get("/livez").0, 200);
    let (before, started_at) = (attempts(), std::time::Instant::now());
    // Count the attempts in about one second, and compare with the actual elapsed time.
    std::thread::sleep(Duration::from_secs(1));
    let more = attempts() - before;
    let tenths = started_at.elapsed().as_millis() / 100;
    assert!(
        more as u128 <= tenths + 1,
        "{more} attempts in {tenths} × 100 ms"
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
}
