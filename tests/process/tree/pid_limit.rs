//! Tests a container that has reached its process limit.
//!
//! Requires a `pids` cgroup. If the cgroup cannot be created, the test fails in CI and is skipped elsewhere.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::support::kubesup::{Kubesup, signal_process};
use crate::support::package::{TestDir, demo_package};
use crate::support::{wait_for, wait_until};

/// A temporary `pids` cgroup.
struct Cgroup(PathBuf);

impl Cgroup {
    fn new() -> Result<Cgroup, String> {
        let own = fs::read_to_string("/proc/self/cgroup").map_err(|error| error.to_string())?;
        let old = own.lines().find_map(|line| line.split_once(":pids:"));
        let new = own.lines().find_map(|line| line.strip_prefix("0::"));
        let parent = match (old, new) {
            (Some((_, path)), _) => format!("/sys/fs/cgroup/pids{path}"),
            (None, Some(path)) => format!("/sys/fs/cgroup{path}"),
            (None, None) => return Err("cgroups are not available".to_owned()),
        };
        let dir = Path::new(&parent).join(format!("test-pids-{}", std::process::id()));
        fs::create_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let cgroup = Cgroup(dir);
        cgroup.limit("max").map(|()| cgroup)
    }

    fn limit(&self, limit: &str) -> Result<(), String> {
        fs::write(self.0.join("pids.max"), limit).map_err(|error| error.to_string())
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

#[test]
#[ignore = "needs root and cgroups: run make test-system"]
fn process_limit_is_reported_and_program_recovers() {
    let cgroup = Cgroup::new().expect("a cgroup with a process limit");
    let enter = format!("echo $$ > {}/cgroup.procs; exec \"$@\"", cgroup.0.display());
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
    cgroup.limit("1").expect("a limit");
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
    cgroup.limit("max").expect("no limit");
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
