//! Tests that kubesup leaves its initial working directory but still resolves relative paths against it.
#![expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]

use std::process::{Command, Stdio};

use crate::support::kubesup::{binary, signal_process};
use crate::support::package::{TestDir, demo_package};
use crate::support::{WAIT_TIMEOUT, wait_for};

#[test]
#[ignore = "needs root: run make test-system"]
fn children_and_relative_paths_use_initial_directory() {
    let dir = demo_package();
    dir.write(
        "hooks/run",
        "#!/bin/sh\npwd > {{pkg.svc_var_path}}/run\nexec sleep 1000\n",
    );
    dir.write("hooks/init", "#!/bin/sh\npwd > {{pkg.svc_var_path}}/init\n");
    dir.write("settings.yaml", "group: from-file\n");
    dir.write("own.toml", "greeting = \"own\"\n");
    std::fs::create_dir(dir.path().join("manifests")).expect("a directory");
    let flags = "run --listen-http none --name demo -f manifests --package . --config settings.yaml \
                 --user-toml ./own.toml --root ./some/root --termination-log said";
    let mut child = Command::new(binary())
        .args(flags.split_whitespace())
        .current_dir(dir.path())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("kubesup");
    let start = std::fs::canonicalize(dir.path()).expect("a path");
    let svc = dir.path().join("some/root/svc/demo");
    let expected = format!("{}\n", start.display());
    for hook in ["init", "run"] {
        wait_for(
            "the hook records its working directory",
            WAIT_TIMEOUT,
            || {
                let text = std::fs::read_to_string(svc.join("var").join(hook)).unwrap_or_default();
                if text == expected { Ok(()) } else { Err(text) }
            },
        );
    }
    let rendered = std::fs::read_to_string(svc.join("config/app.conf")).expect("a file");
    assert_eq!(rendered, "greeting=own\nport=8080\n");
    let cwd = std::fs::read_link(format!("/proc/{}/cwd", child.id())).expect("kubesup");
    assert_eq!(cwd.to_str(), Some("/"));
    signal_process(i32::try_from(child.id()).expect("a pid"), 15);
    wait_for("kubesup exits", WAIT_TIMEOUT, || {
        child.try_wait().expect("a child").ok_or("still running")
    });
}

#[test]
fn command_and_termination_log_use_initial_directory() {
    let dir = TestDir::new();
    dir.write("hooks/program", "#!/bin/sh\npwd\nexit 7\n");
    std::fs::create_dir(dir.path().join("manifests")).expect("a directory");
    let run = |flags: &str| {
        Command::new(binary())
            .args(flags.split_whitespace())
            .current_dir(dir.path())
            .stdin(Stdio::null())
            .output()
            .expect("kubesup")
    };
    let output = run(
        "run --once --listen-http none -f manifests --root root --termination-log said -- hooks/program",
    );
    assert_eq!(output.status.code(), Some(7));
    let start = std::fs::canonicalize(dir.path()).expect("a path");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(stdout, format!("{}\n", start.display()));
    let termination_log =
        || std::fs::read_to_string(dir.path().join("said")).expect("a termination log");
    assert!(
        termination_log().contains("status 7"),
        "{}",
        termination_log()
    );
    run("run --listen-http nonsense -f manifests --termination-log said");
    assert!(
        termination_log().contains("--listen-http"),
        "{}",
        termination_log()
    );
}
