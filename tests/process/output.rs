//! Tests the handling of program output.
#![expect(
    clippy::disallowed_methods,
    reason = "the test spawns kubesup and has no reaper"
)]

use std::io::Read as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::kubesup::{Kubesup, binary};
use crate::support::package::TestDir;
use crate::support::wait_for;

fn run(dir: &TestDir, flags: &[&str], script: &str) -> Command {
    let manifests = dir.path().join("manifests");
    std::fs::create_dir_all(&manifests).expect("a directory");
    let mut command = Command::new(binary());
    command
        .args([
            "run",
            "--listen-http",
            "none",
            "--once",
            "--name",
            "demo",
            "-f",
        ])
        .arg(manifests)
        .arg("--root")
        .arg(dir.path().join("root"))
        .args(flags)
        .args(["--", "/bin/sh", "-c", script])
        .stdin(Stdio::null());
    command
}

/// Runs a script under kubesup and returns the stdout.
fn output(flags: &[&str], script: &str) -> Vec<u8> {
    let dir = TestDir::new();
    run(&dir, flags, script).output().expect("kubesup").stdout
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn final_bytes_arrive_in_every_output_mode() {
    let runs = if std::env::var_os("TEST_SOAK").is_some() {
        1000
    } else {
        34
    };
    for number in 0..runs {
        let script = format!("printf 'last {number}'");
        let text = format!("last {number}");
        assert_eq!(output(&[], &script), text.as_bytes());
        assert_eq!(output(&["--output", "inherit"], &script), text.as_bytes());
        let habitat = output(&["--log-format", "habitat"], &script);
        assert_eq!(habitat, format!("demo.default(O): {text}\n").as_bytes());
    }
}

#[test]
fn bytes_pass_through_unmodified() {
    let script = "printf 'a\\000\\377\\r\\n'; head -c 3000000 /dev/zero; printf 'no end'";
    let bytes = output(&[], script);
    assert_eq!(bytes.len(), 5 + 3_000_000 + 6);
    assert!(bytes.starts_with(b"a\0\xff\r\n") && bytes.ends_with(b"\0no end"));
}

#[test]
fn json_format_wraps_program_and_hook_lines() {
    let dir = TestDir::new();
    let package = dir.path().join("package");
    dir.write("package/hooks/init", "#!/bin/sh\necho to stderr >&2\n");
    let flags = [
        "--log-format",
        "json",
        "--package",
        &package.display().to_string(),
    ];
    let bytes = run(&dir, &flags, "printf 'x \\377\\n'")
        .output()
        .expect("kubesup")
        .stdout;
    let mut lines = objects(bytes);
    for line in &mut lines {
        assert!(line["pid"].take().as_i64() > Some(0), "{line}");
        assert!(line["time"].take().is_string(), "{line}");
    }
    assert_eq!(
        serde_json::json!(lines),
        serde_json::json!([
            {"preamble": "demo.default hook[init]:", "logkey": "HK", "content": "to stderr", "stream": "stderr", "hook": "init", "pid": null, "time": null},
            {"preamble": "demo.default", "logkey": "O", "content": "x \u{fffd}", "stream": "stdout", "hook": "run", "pid": null, "time": null},
        ])
    );
}

fn objects(bytes: Vec<u8>) -> Vec<serde_json::Value> {
    let text = String::from_utf8(bytes).expect("JSON is UTF-8");
    let object =
        |line| serde_json::from_str(line).unwrap_or_else(|_| panic!("invalid JSON: {line}"));
    text.lines().map(object).collect()
}

#[test]
fn json_format_applies_to_kubesup_logs() {
    let dir = TestDir::new();
    let flags = ["--log-format", "json", "--peer", "old"];
    let output = run(&dir, &flags, "exit 3").output().expect("kubesup");
    let lines = objects(output.stderr);
    let messages: Vec<_> = lines
        .iter()
        .filter_map(|line| line["message"].as_str())
        .collect();
    assert_eq!(messages.len(), lines.len(), "{lines:#?}");
    for part in ["--peer", "starting demo.default", "exited with status 3"] {
        assert!(
            messages.iter().any(|text| text.contains(part)),
            "{part}: {messages:#?}"
        );
    }
}

#[test]
fn hook_lines_are_prefixed_and_repeated_checks_suppressed() {
    let dir = TestDir::new();
    let check = "#!/bin/sh\necho well\necho x >> {{pkg.svc_var_path}}/checks\n";
    dir.write("hooks/init", "#!/bin/sh\necho a\nprintf b\n")
        .write("hooks/health-check", check)
        .write("hooks/run", "#!/bin/sh\necho program\nexec sleep 1000\n");
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .flag("--health-check-interval", "100ms")
        .start();
    crate::support::wait_until(
        "several checks have run",
        || kubesup.read("var/checks"),
        |checks| checks.lines().count() > 3,
    );
    crate::support::wait_until(
        "all hooks have printed",
        || kubesup.raw_output(),
        |output| output.lines().count() >= 4,
    );
    let mut lines: Vec<String> = kubesup.raw_output().lines().map(str::to_owned).collect();
    lines.sort();
    let expected = [
        "hook[health-check]: well",
        "hook[init]: a",
        "hook[init]: b",
        "program",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn stalled_reader_blocks_program_but_not_supervisor() {
    let dir = TestDir::new();
    let marker = dir.path().join("through");
    let script = format!(
        "head -c 2000000 /dev/zero; touch {}; exec sleep 1000",
        marker.display()
    );
    let mut child = run(&dir, &[], &script)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("kubesup");
    let mut stdout = child.stdout.take().expect("a pipe");
    let mut first = [0; 1];
    stdout.read_exact(&mut first).expect("a byte");
    assert!(!marker.exists(), "the pipes buffered more than 2 MB");
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("kubesup is running");
    // Shorter than the grace period.
    let timeout = Duration::from_secs(20);
    let status = wait_for(
        "kubesup stops although its output is not read",
        timeout,
        || child.try_wait().expect("a child").ok_or("still running"),
    );
    assert!(status.code().is_some(), "{status:?}");
}

#[test]
fn daemon_output_arrives_after_parent_exits() {
    let dir = TestDir::new();
    dir.write(
        "hooks/init",
        "#!/bin/sh\n(sleep 1; echo late; echo later) &\necho early\n",
    );
    dir.write("hooks/run", "#!/bin/sh\nexec sleep 1000\n");
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .start();
    kubesup.wait_printed("early\nlate\nlater\n");
}
