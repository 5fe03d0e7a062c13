//! Tests the duties of an init process: reaping orphans and forwarding signals.

use std::time::Duration;

use crate::support::kubesup::Kubesup;
use crate::support::package::demo_package;
use crate::support::pid1::AsPid1;
use crate::support::{WAIT_TIMEOUT, wait_for, wait_until};

/// The timeout for running 10,000 processes on a loaded machine.
const BURST_TIMEOUT: Duration = Duration::from_secs(300);

/// Returns the number of orphans to create: 1,000, or 10,000 if `TEST_SOAK` is set.
fn orphans() -> usize {
    if std::env::var_os("TEST_SOAK").is_some() {
        10_000
    } else {
        1_000
    }
}

/// Returns the number of zombie children of kubesup.
fn zombies_of(kubesup: &Kubesup) -> usize {
    let is_zombie = |child: &rustix::process::Pid| {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.as_raw_nonzero()));
        let stat = stat.unwrap_or_default();
        let after_name = stat.rsplit_once(')');
        after_name.is_some_and(|(_, rest)| rest.starts_with(" Z"))
    };
    kubesup.children().into_iter().filter(is_zombie).count()
}

#[test]
fn orphans_are_reaped_when_not_pid_1() {
    let package = demo_package();
    package.write(
        "hooks/run",
        "#!/bin/sh\nfor i in 1 2 3 4 5 6 7 8 9 10; do sh -c 'for j in 1 2 3 4 5; do (exit 3) & done; (sleep 0.1; exit 4) & exit 0'; done\necho done\nexec sleep 1000\n",
    );
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .env("KUBESUP_LOG", "debug")
        .start();
    wait_until(
        "the program has created all orphans",
        || kubesup.output(),
        |output| output.contains("done"),
    );
    wait_until(
        "the late orphans are reaped",
        || kubesup.log().matches("orphan reaped").count(),
        |count| *count >= 10,
    );
    wait_until(
        "no zombies remain",
        || zombies_of(&kubesup),
        |zombies| *zombies == 0,
    );
}

#[test]
fn unhandled_signals_are_forwarded_to_program() {
    let package = demo_package();
    package.write("hooks/run", "#!/bin/sh\ntrap 'echo usr1' USR1\ntrap 'echo winch' WINCH\necho up\nwhile :; do sleep 0.05; done\n");
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .start();
    kubesup.wait_printed("up\n");
    kubesup.signal(10);
    kubesup.wait_printed("up\nusr1\n");
    kubesup.signal(28);
    kubesup.wait_printed("up\nusr1\nwinch\n");
}

#[test]
fn program_inherits_only_standard_file_descriptors() {
    let package = demo_package();
    package.write(
        "hooks/run",
        "#!/bin/sh\nls /proc/self/fd\nexec sleep 1000\n",
    );
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .start();
    // Descriptor 3 is the directory that `ls` reads. Listing the shell's own descriptors would include its temporary
    // pipes.
    kubesup.wait_printed("0\n1\n2\n3\n");
}

/// kubesup is event-driven. The only timer is the check for `user.toml` after 2, 6, 14 … seconds.
#[test]
fn idle_supervisor_rarely_wakes_up() {
    let package = demo_package();
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .start();
    kubesup.main_pid();
    let thread_field = |name: &str| -> Vec<String> {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", kubesup.pid())).expect("kubesup");
        let values = tasks.flatten().filter_map(|task| {
            let status = std::fs::read_to_string(task.path().join("status")).ok()?;
            let value = status.lines().find_map(|line| line.strip_prefix(name))?;
            Some(value.trim().to_owned())
        });
        values.collect()
    };
    let sleeps = || -> u64 {
        let counts = thread_field("voluntary_ctxt_switches:").into_iter();
        counts.map(|it| it.parse::<u64>().expect("a count")).sum()
    };
    let settled = wait_for("startup has finished", WAIT_TIMEOUT, || {
        let before = sleeps();
        // The test measures an idle interval and does not wait for a condition.
        std::thread::sleep(Duration::from_millis(500));
        // A thread that waits for the disk or for a CPU does not wake up either, but still has work.
        let states = thread_field("State:");
        let after = sleeps();
        if after.abs_diff(before) <= 2 && states.iter().all(|it| it.starts_with('S')) {
            Ok(after)
        } else {
            Err((before, after, states))
        }
    });
    std::thread::sleep(Duration::from_secs(8));
    let woken = sleeps() - settled;
    assert!(woken <= 8, "woken {woken} times in 8 s");
}

/// Runs consecutive health checks that each leave an orphan, for six seconds, or ten minutes if `TEST_SOAK` is set.
#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the test samples for a fixed real time"
)]
fn zombies_are_rare_while_hooks_run_continuously() {
    let package = demo_package();
    package.write(
        "hooks/health-check",
        "#!/bin/sh\nexec >> {{pkg.svc_var_path}}/words\necho begin\n(sleep 0.03 & exit 0)\nsleep 0.02\necho end\n",
    );
    let mut kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--health-check-interval", "100ms")
        .start();
    kubesup.wait_ready();
    let soak = std::env::var_os("TEST_SOAK").is_some();
    let time = Duration::from_secs(if soak { 600 } else { 6 });
    let (mut max_zombies, mut samples, mut samples_with_zombies) = (0, 0, 0);
    let started = std::time::Instant::now();
    while started.elapsed() < time {
        let zombies = zombies_of(&kubesup);
        max_zombies = max_zombies.max(zombies);
        samples += 1;
        samples_with_zombies += usize::from(zombies > 0);
        // This sleep is the sampling interval.
        std::thread::sleep(Duration::from_millis(20));
    }
    // A hook and its orphan can both exit between two reaper runs.
    assert!(max_zombies <= 2, "{max_zombies} zombies at once");
    assert!(
        samples_with_zombies * 4 <= samples,
        "zombies in {samples_with_zombies} of {samples} samples"
    );
    wait_until(
        "more than ten checks have run",
        || kubesup.read("var/words").lines().count(),
        |lines| *lines > 20,
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    let output = kubesup.read("var/words");
    let words: Vec<&str> = output.lines().collect();
    // The shutdown may have interrupted the last check.
    for pair in words.chunks(2) {
        assert!(pair == ["begin", "end"] || pair == ["begin"], "{words:?}");
    }
    assert!(!kubesup.log().contains("No child"), "{}", kubesup.log());
}

/// The script makes the kernel reuse the PID of the exited program. If a kubesup thread gets that PID first, the
/// program exits and tries again.
#[test]
#[ignore = "needs root: run make test-system"]
fn reused_pid_belongs_to_new_program() {
    // Each failed run resets the PID counter to the same value, because kubesup's threads also use PIDs.
    let script = "trap 'echo told; exit 0' TERM; rm -f left; \
         if [ ! -e was.$$ ]; then touch was.$$; [ -e first ] || echo $$ > first; read first < first; \
         (setsid sh -c \"trap '' TERM; touch left; while [ -e /proc/$$ ]; do sleep 0.01; done; \
         echo $((first - 1)) > /proc/sys/kernel/ns_last_pid\" &); \
         until [ -e left ]; do sleep 0.01; done; exit 3; fi; echo up; while :; do read -t 0.02 -u 3 ignored 3<> <(:); done";
    let mut kubesup = AsPid1::start(
        &[
            "--service-min-backoff-period",
            "1s",
            "--service-max-backoff-period",
            "1s",
        ],
        script,
    );
    wait_until(
        "the program runs with a reused PID",
        || kubesup.read("out") + &kubesup.read("err"),
        |output| output.contains("up\n"),
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0, "{}", kubesup.read("err"));
    assert_eq!(kubesup.read("out"), "up\ntold\n");
}

/// Creates orphans in batches of 100 that exit at the same time.
#[test]
#[ignore = "needs root: run make test-system"]
fn pid_1_reaps_every_orphan_in_burst() {
    let batches = orphans() / 100;
    let script = format!(
        "for i in $(seq {batches}); do sh -c 'for j in $(seq 100); do sleep 0.1 & done'; done; \
         while grep -qs '^[0-9]* (sleep) [^Z]' /proc/[0-9]*/stat; do sleep 0.1; done; \
         for i in $(seq 100); do left=$(grep -cs '^State:.*zombie' /proc/[0-9]*/status | grep -vc ':0$'); \
         [ $left != 0 ] || break; sleep 0.1; done; echo $left; exit 6"
    );
    let arguments = ["--on-exit", "exit"];
    let mut kubesup = AsPid1::start_with(&[("KUBESUP_LOG", "kubesup=debug")], &arguments, &script);
    assert_eq!(
        kubesup.wait_exit_within(BURST_TIMEOUT),
        6,
        "{}",
        kubesup.read("err")
    );
    assert_eq!(kubesup.read("out").trim(), "0", "zombies");
    let reaped = kubesup.read("err").matches("orphan reaped").count();
    assert_eq!(reaped, orphans());
}
