//! Tests that kubesup leaves its initial working directory but still resolves relative paths against it.
#![expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]

use std::process::{Command, Stdio};

use crate::support::kubesup::{binary, signal_process};
use crate::support::package::{Folder, demo_package};
use crate::support::{SOON, wait_for};

#[test]
#[ignore = "needs root: run make test"]
fn children_and_relative_paths_use_initial_directory() {
    let folder = demo_package();
    folder.write(
        "hooks/run",
        "#!/bin/sh\npwd > {{pkg.svc_var_path}}/run\nexec sleep 1000\n",
    );
    folder.write("hooks/init", "#!/bin/sh\npwd > {{pkg.svc_var_path}}/init\n");
    folder.write("settings.yaml", "group: from-file\n");
    folder.write("own.toml", "greeting = \"own\"\n");
    std::fs::create_dir(folder.path().join("manifests")).expect("a directory");
    let flags = "run --listen-http none --name demo -f manifests --package . --config settings.yaml \
                 --user-toml ./own.toml --root ./some/root --termination-log said";
    let mut child = Command::new(binary())
        .args(flags.split_whitespace())
        .current_dir(folder.path())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("kubesup");
    let start = std::fs::canonicalize(folder.path()).expect("a path");
    let svc = folder.path().join("some/root/svc/demo");
    let there = format!("{}\n", start.display());
    for hook in ["init", "run"] {
        wait_for("the hook records its working directory", SOON, || {
            let text = std::fs::read_to_string(svc.join("var").join(hook)).unwrap_or_default();
            if text == there { Ok(()) } else { Err(text) }
        });
    }
    let rendered = std::fs::read_to_string(svc.join("config/app.conf")).expect("a file");
    assert_eq!(rendered, "greeting=own\nport=8080\n");
    let cwd = std::fs::read_link(format!("/proc/{}/cwd", child.id())).expect("kubesup");
    assert_eq!(cwd.to_str(), Some("/"));
    signal_process(i32::try_from(child.id()).expect("a pid"), 15);
    wait_for("kubesup exits", SOON, || {
        child.try_wait().expect("a child").ok_or("still running")
    });
}

#[test]
fn command_and_termination_log_use_initial_directory() {
    let folder = Folder::new();
    folder.write("hooks/program", "#!/bin/sh\npwd\nexit 7\n");
    std::fs::create_dir(folder.path().join("manifests")).expect("a directory");
    let run = |flags: &str| {
        Command::new(binary())
            .args(flags.split_whitespace())
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .output()
            .expect("kubesup")
    };
    let output = run(
        "run --once --listen-http none -f manifests --root root --termination-log said -- hooks/program",
    );
    assert_eq!(output.status.code(), Some(7));
    let start = std::fs::canonicalize(folder.path()).expect("a path");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(said, format!("{}\n", start.display()));
    let words = || std::fs::read_to_string(folder.path().join("said")).expect("a termination log");
    assert!(words().contains("status 7"), "{}", words());
    run("run --listen-http nonsense -f manifests --termination-log said");
    assert!(words().contains("nonsense"), "{}", words());
}
