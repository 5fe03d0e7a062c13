//! Tests the exit status of kubesup and the termination message.

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::{TestDir, demo_package};

/// Returns a builder for kubesup that runs this script and exits with it.
fn script(script: &str, flags: &[(&str, &str)]) -> Builder {
    let builder = Kubesup::builder()
        .flag("--on-exit", "exit")
        .command(&["/bin/sh", "-c", script]);
    flags
        .iter()
        .fold(builder, |builder, (name, value)| builder.flag(name, value))
}

fn code(script_text: &str, flags: &[(&str, &str)]) -> i32 {
    let dir = TestDir::new();
    script(script_text, flags)
        .manifests(dir.path())
        .start()
        .wait_exit()
}

/// Unit tests cover all 256 × 256 mappings. This test checks the exit status of the real process.
#[test]
fn exit_status_is_propagated_and_can_be_remapped() {
    let soak = std::env::var_os("TEST_SOAK").is_some();
    for number in (0..256).step_by(if soak { 1 } else { 51 }) {
        let script = format!("exit {number}");
        assert_eq!(code(&script, &[]), number);
        let remap = format!("{number}={}", (number + 7) % 256);
        assert_eq!(
            code(&script, &[("--remap-exit", &remap)]),
            (number + 7) % 256
        );
    }
}

#[test]
fn signal_exit_is_remapped_like_tini() {
    assert_eq!(code("kill -9 $$", &[]), 137);
    assert_eq!(code("kill -15 $$", &[("--remap-exit", "143")]), 0);
    assert_eq!(code("kill -34 $$", &[("--remap-exit", "162=3,1=2")]), 3);
}

#[test]
fn invalid_mapping_is_usage_error() {
    for (flag, value) in [
        ("--remap-exit", "143=256"),
        ("--remap-exit", "x"),
        ("--rewrite-signal", "TERM"),
        ("--rewrite-signal", "TERM=NOPE"),
        ("--rewrite-signal", "KILL=TERM"),
    ] {
        let dir = TestDir::new();
        let mut kubesup = script("exit 0", &[(flag, value)])
            .manifests(dir.path())
            .spawn();
        assert_eq!(kubesup.wait_exit(), 64, "{flag} {value}");
        assert!(kubesup.log().contains(flag), "{}", kubesup.log());
    }
}

#[test]
fn once_renders_runs_and_returns_program_status() {
    let package = demo_package();
    package
        .write("hooks/init", "#!/bin/sh\necho init\n")
        .write(
            "hooks/run",
            "#!/bin/sh\ncat {{pkg.svc_config_path}}/app.conf\nexit 9\n",
        )
        .write("hooks/post-stop", "#!/bin/sh\necho post-stop\n");
    let mut kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--on-exit", "restart")
        .switch("--once")
        .start();
    assert_eq!(kubesup.wait_exit(), 9);
    assert_eq!(
        kubesup.output(),
        "init\ngreeting=hello\nport=8080\npost-stop\n"
    );
}

#[test]
fn once_does_not_restart_on_change() {
    let package = demo_package();
    package.write(
        "hooks/run",
        "#!/bin/sh\necho begin\nuntil [ -e {{pkg.svc_var_path}}/go ]; do sleep 0.05; done\nexit 4\n",
    );
    let mut kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .switch("--once")
        .start();
    kubesup.wait_ready();
    package.write("config/app.conf", "changed {{cfg.greeting}}\n");
    package.write("user.toml", "greeting = \"other\"\n");
    // `SIGHUP` forces an immediate render.
    kubesup.signal(1);
    crate::support::wait_until(
        "SIGHUP is handled",
        || kubesup.log(),
        |log| log.contains("HUP"),
    );
    std::fs::write(kubesup.file("var/go"), "").expect("a file");
    assert_eq!(kubesup.wait_exit(), 4);
    assert_eq!(kubesup.output(), "begin\n");
}

#[test]
fn termination_log_has_reason_without_output() {
    let dir = TestDir::new();
    let log = dir.path().join("termination-log");
    std::fs::write(&log, "x".repeat(9000)).expect("a file");
    let flag = log.display().to_string();
    let noisy =
        "i=0; while [ $i -lt 100 ]; do echo line $i; i=$((i+1)); done; echo cause >&2; exit 3";
    assert_eq!(
        code(
            noisy,
            &[("--termination-log", &flag), ("--remap-exit", "3=5")]
        ),
        5
    );
    let text = std::fs::read_to_string(&log).expect("a log");
    assert!(
        text.starts_with("the program failed to start: exited with status 3"),
        "{text}"
    );
    assert!(text.contains("exit status 3 was remapped to 5"), "{text}");
    assert!(
        !text.contains("line 99") && !text.contains("cause"),
        "other Pods can read the message: {text}"
    );
}

/// Without the termination log, a usage error would be visible only in the container log.
#[test]
fn usage_errors_are_written_to_termination_log() {
    let dir = TestDir::new();
    let log = dir.path().join("termination-log");
    let flag = log.display().to_string();
    let invalid: [(&str, &str, &str); 3] = [
        ("--remap-exit", "143=256", "--remap-exit"),
        ("--no-such-flag", "x", "unknown flag"),
        ("--config", "/no/such/file", "/no/such/file"),
    ];
    for (name, value, named) in invalid {
        let mut kubesup = script("exit 0", &[("--termination-log", &flag), (name, value)])
            .manifests(dir.path())
            .spawn();
        assert_eq!(kubesup.wait_exit(), 64, "{name}");
        let text = std::fs::read_to_string(&log).expect("a log");
        assert!(
            text.starts_with("kubesup: ") && text.contains(named),
            "{text}"
        );
        std::fs::remove_file(&log).expect("a log");
    }
    let mut kubesup = script("exit 0", &[("--remap-exit", "x")])
        .manifests(dir.path())
        .env("KUBESUP_TERMINATION_LOG", &flag)
        .spawn();
    assert_eq!(kubesup.wait_exit(), 64);
    assert!(log.exists(), "the environment variable must set the path");
}

#[test]
fn graceful_shutdown_writes_no_termination_log() {
    let dir = TestDir::new();
    let log = dir.path().join("termination-log");
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--termination-log", &log.display().to_string())
        .command(&["/bin/sleep", "1000"])
        .start();
    kubesup.wait_ready();
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert!(!log.exists());
}

#[test]
fn immediate_exit_is_startup_failure_with_output() {
    let dir = TestDir::new();
    let mut kubesup = script("echo cannot open the data; exit 3", &[])
        .manifests(dir.path())
        .start();
    assert_eq!(kubesup.wait_exit(), 3);
    let log = kubesup.log();
    assert!(log.contains(" (failed to start) last_line="), "{log}");
    assert!(log.contains("cannot open the data"), "{log}");
}

#[test]
fn failed_once_run_persists_history() {
    let dir = TestDir::new();
    let kubesup = Kubesup::builder().manifests(dir.path());
    let kubesup = kubesup.flag("--name", "demo").switch("--once");
    let mut kubesup = kubesup.command(&["sh", "-c", "exit 3"]).spawn();
    assert_eq!(kubesup.wait_exit(), 3);
    assert!(kubesup.read(".history").contains("status 3"));
}
