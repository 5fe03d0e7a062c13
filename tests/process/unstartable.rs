//! Tests that kubesup detects and explains unexecutable hooks before it stops the program.

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

fn local(package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
}

#[test]
fn unexecutable_hook_is_rejected_and_program_keeps_running() {
    let package = demo_package();
    let good = "#!/bin/sh\necho started\nexec sleep 1000\n";
    let kubesup = local(&package).start();
    kubesup.wait_ready();
    kubesup.wait_printed("started\n");
    let pid = kubesup.main_pid();
    for (hook, text, reason) in [
        (
            "run",
            "#!/bin/sh\r\nexec sleep 1000\r\n",
            r"cannot start hook run: the first line ends in \r",
        ),
        (
            "run",
            "#!/opt/none/python3\n",
            "interpreter /opt/none/python3 cannot be executed: No such file",
        ),
        (
            "run",
            "#!/usr/bin/env no-such-python\n",
            "interpreter no-such-python not found in PATH",
        ),
        (
            "run",
            "#!/etc/passwd\n",
            "interpreter /etc/passwd is not executable",
        ),
        ("run", "exec sleep 1000\n", "does not begin with #!"),
        (
            "run",
            "\u{feff}#!/bin/sh\nexec sleep 1000\n",
            "a byte order mark precedes #!",
        ),
        (
            "init",
            "#!/opt/none/sh\n",
            "cannot start hook init: interpreter /opt/none/sh",
        ),
        (
            "post-stop",
            "#!/opt/none/sh\n",
            "cannot start hook post-stop: interpreter /opt/none/sh",
        ),
    ] {
        package.write(&format!("hooks/{hook}"), text);
        let report = wait_until(
            reason,
            || kubesup.readyz(),
            |report| report.contains("[-]config") && report.contains(reason),
        );
        assert!(report.contains("readyz check passed"), "{report}");
        assert_eq!(kubesup.main_pid(), pid);
        assert_eq!(
            kubesup.read("hooks/run"),
            good,
            "the previous hook must remain"
        );
        if hook != "run" {
            assert_eq!(kubesup.read(&format!("hooks/{hook}")), "");
        }
        package.write("hooks/run", good);
        if hook != "run" {
            std::fs::remove_file(package.path().join("hooks").join(hook)).expect("removed");
        }
        kubesup.wait_readyz("[+]config ok");
    }
    assert_eq!(kubesup.main_pid(), pid);
    assert_eq!(kubesup.output(), "started\n");
}

#[test]
fn first_start_waits_until_hook_is_fixed() {
    let package = demo_package();
    package.write("hooks/run", "#!/bin/sh\r\nexec sleep 1000\r\n");
    let kubesup = local(&package).start();
    let report = wait_until(
        "/readyz reports the reason",
        || kubesup.readyz(),
        |report| report.contains(r"the first line ends in \r"),
    );
    assert!(report.contains("readyz check failed"), "{report}");
    assert_eq!(kubesup.get("/livez").0, 200);
    package.write("hooks/run", "#!/bin/sh\necho started\nexec sleep 1000\n");
    kubesup.wait_ready();
}
