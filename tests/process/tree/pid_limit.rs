//! Tests a container that has reached its process limit.

use std::fs;
use std::time::Duration;

use super::cgroup::Cgroup;
use crate::support::kubesup::{Kubesup, signal_process};
use crate::support::package::{TestDir, demo_package};
use crate::support::{wait_for, wait_until};

#[test]
#[ignore = "needs root and cgroups: run make test-system"]
fn process_limit_is_reported_and_program_recovers() {
    let cgroup = Cgroup::new("pids", "pids");
    let enter = cgroup.enter_script();
    let package = demo_package();
    let user = TestDir::new();
    let user_toml = user.path().join("new/user.toml").display().to_string();
    let mut kubesup = Kubesup::builder()
        .under(&["sh", "-c", &enter, "sh"])
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--service-min-backoff-period", "0s")
        .flag("--service-max-backoff-period", "0s")
        .flag("--restart-budget", "unlimited")
        .flag("--user-toml", &user_toml)
        .start();
    kubesup.wait_ready();
    cgroup.set("pids.max", "1");
    signal_process(i32::try_from(kubesup.main_pid()).expect("a pid"), 9);
    let report = kubesup.wait_readyz("could not be started: cannot run ");
    assert!(report.contains("has reached the process limit"), "{report}");
    let status = kubesup.get("/v1/status").1;
    assert!(status.contains("has reached the process limit"), "{status}");
    // A new directory needs a new watch, whose thread cannot start either.
    user.write("new/user.toml", "greeting = 'at the limit'\n");
    wait_until(
        "the file is read",
        || kubesup.get("/v1/config").1,
        |config| config.contains("at the limit"),
    );
    cgroup.set("pids.max", "max");
    kubesup.wait_ready();
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    // The kernel removes exited processes from the cgroup after a short delay.
    wait_for("the cgroup is empty", Duration::from_secs(5), || {
        let remaining = fs::read_to_string(cgroup.0.join("cgroup.procs")).unwrap_or_default();
        if remaining.is_empty() {
            Ok(())
        } else {
            Err(remaining)
        }
    });
}
