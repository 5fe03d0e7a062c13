//! Tests when the program inherits stdin. Other hooks never inherit stdin.
#![expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]

use std::io::Write as _;
use std::process::{Command, Stdio};

use crate::support::kubesup::binary;
use crate::support::package::TestDir;

/// Runs kubesup with `x` on stdin and returns its stdout.
fn run(dir: &TestDir, flags: &[&str], command: &[&str]) -> String {
    let manifests = dir.path().join("manifests");
    std::fs::create_dir_all(&manifests).expect("a directory");
    let mut kubesup = Command::new(binary());
    kubesup
        .args(["run", "--listen-http", "none", "--name", "demo", "-f"])
        .arg(manifests)
        .arg("--root")
        .arg(dir.path().join("root"))
        .args(flags);
    if !command.is_empty() {
        kubesup.arg("--").args(command);
    }
    // Write before spawning, because a process that does not read stdin can exit immediately.
    let (stdin, mut writer) = std::io::pipe().expect("a pipe");
    writer.write_all(b"x\n").expect("a reader");
    drop(writer);
    let child = kubesup
        .stdin(stdin)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("kubesup");
    let output = child.wait_with_output().expect("kubesup");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "needs root: run make test-system"]
fn command_inherits_stdin_depending_on_settings() {
    let stdout_with = |flags: &[&str]| run(&TestDir::new(), flags, &["cat"]);
    assert_eq!(stdout_with(&["--once"]), "x\n");
    assert_eq!(stdout_with(&["--on-exit", "exit"]), "");
    assert_eq!(
        stdout_with(&["--on-exit", "exit", "--output", "inherit"]),
        "x\n"
    );
    let user = ["--once", "--user", "65534:65534"];
    assert_eq!(stdout_with(&user), "x\n");
}

#[test]
fn only_run_hook_can_inherit_stdin() {
    let dir = TestDir::new();
    dir.write("package/hooks/init", "#!/bin/sh\necho init: $(cat)\n");
    dir.write("package/hooks/run", "#!/bin/sh\necho run: $(cat)\n");
    let package = dir.path().join("package").display().to_string();
    let stdout_with = |flags: &[&str]| run(&dir, &[&["--package", &package], flags].concat(), &[]);
    // The program's output bypasses kubesup, so the order of the lines varies.
    let output = stdout_with(&["--once", "--output", "inherit"]);
    let mut lines: Vec<_> = output.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["hook[init]: init:", "run: x"]);
    assert_eq!(stdout_with(&["--once"]), "hook[init]: init:\nrun:\n");
}
