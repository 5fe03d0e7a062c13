//! Tests when the program inherits stdin. Other hooks never inherit stdin.
#![expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]

use std::io::Write as _;
use std::process::{Command, Stdio};

use crate::support::kubesup::binary;
use crate::support::package::Folder;

/// Runs kubesup with `x` on stdin and returns its stdout.
fn run(folder: &Folder, flags: &[&str], command: &[&str]) -> String {
    let manifests = folder.path().join("manifests");
    std::fs::create_dir_all(&manifests).expect("a directory");
    let mut kubesup = Command::new(binary());
    kubesup
        .args(["run", "--listen-http", "none", "--name", "demo", "-f"])
        .arg(manifests)
        .arg("--root")
        .arg(folder.path().join("root"))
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
#[ignore = "needs root: run make test"]
fn command_inherits_stdin_depending_on_settings() {
    let said = |flags: &[&str]| run(&Folder::new(), flags, &["cat"]);
    assert_eq!(said(&["--once"]), "x\n");
    assert_eq!(said(&["--once", "--stdin", "null"]), "");
    assert_eq!(said(&["--on-exit", "exit"]), "");
    assert_eq!(said(&["--on-exit", "exit", "--stdin", "inherit"]), "x\n");
    assert_eq!(said(&["--on-exit", "exit", "--output", "inherit"]), "x\n");
    let user = ["--once", "--user", "65534:65534"];
    assert_eq!(said(&user), "x\n");
}

#[test]
fn only_run_hook_can_inherit_stdin() {
    let folder = Folder::new();
    folder.write("package/hooks/init", "#!/bin/sh\necho init: $(cat)\n");
    folder.write("package/hooks/run", "#!/bin/sh\necho run: $(cat)\n");
    let package = folder.path().join("package").display().to_string();
    let said = |flags: &[&str]| run(&folder, &[&["--package", &package], flags].concat(), &[]);
    assert_eq!(
        said(&["--once", "--stdin", "inherit"]),
        "hook[init]: init:\nrun: x\n"
    );
    assert_eq!(said(&["--once"]), "hook[init]: init:\nrun:\n");
}
