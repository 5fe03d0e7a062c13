//! Tests that kubesup detects and explains unexecutable hooks before it stops the program.

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::{Folder, demo_package};
use crate::support::wait_until;

fn local(package: &Folder) -> Builder {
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
            r"hook run cannot be started: its first line ends in \r",
        ),
        (
            "run",
            "#!/opt/none/python3\n",
            "its interpreter /opt/none/python3 cannot be started: No such file",
        ),
        (
            "run",
            "#!/usr/bin/env no-such-python\n",
            "its interpreter no-such-python is not on the PATH",
        ),
        (
            "run",
            "#!/etc/passwd\n",
            "its interpreter /etc/passwd may not be executed",
        ),
        ("run", "exec sleep 1000\n", "does not begin with #!"),
        (
            "run",
            "\u{feff}#!/bin/sh\nexec sleep 1000\n",
            "a byte order mark is before its #!",
        ),
        (
            "init",
            "#!/opt/none/sh\n",
            "hook init cannot be started: its interpreter /opt/none/sh",
        ),
        (
            "post-stop",
            "#!/opt/none/sh\n",
            "hook post-stop cannot be started: its interpreter /opt/none/sh",
        ),
    ] {
        package.write(&format!("hooks/{hook}"), text);
        let report = wait_until(
            reason,
            || kubesup.readyz(),
            |report| report.contains("[-]accepted") && report.contains(reason),
        );
        assert!(report.contains("readyz check passed"), "{report}");
        assert_eq!(kubesup.main_pid(), pid);
        assert_eq!(kubesup.read("hooks/run"), good, "the last good one stays");
        if hook != "run" {
            assert_eq!(kubesup.read(&format!("hooks/{hook}")), "");
        }
        package.write("hooks/run", good);
        if hook != "run" {
            std::fs::remove_file(package.path().join("hooks").join(hook)).expect("removed");
        }
        kubesup.wait_readyz("[+]accepted ok");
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
        "the reason",
        || kubesup.readyz(),
        |report| report.contains(r"its first line ends in \r"),
    );
    assert!(report.contains("readyz check failed"), "{report}");
    assert_eq!(kubesup.get("/livez").0, 200);
    package.write("hooks/run", "#!/bin/sh\necho started\nexec sleep 1000\n");
    kubesup.wait_ready();
}
