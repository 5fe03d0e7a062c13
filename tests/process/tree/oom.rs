//! Tests that kubesup reports an OOM kill of the program or of a check.
//!
//! Requires a memory cgroup. If the cgroup cannot be created, the test fails in CI and is skipped elsewhere.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::support::files_pod::FilesPod;
use crate::support::kubesup::Kubesup;
use crate::support::package::demo_package;
use crate::support::wait_until;

/// A temporary cgroup with a memory limit of 64 MiB.
struct Cgroup(PathBuf);

impl Cgroup {
    /// Creates a child of the current cgroup (v1 or v2).
    fn new(name: &str) -> Result<Cgroup, String> {
        let own = fs::read_to_string("/proc/self/cgroup").map_err(|error| error.to_string())?;
        let old = own.lines().find_map(|line| line.split_once(":memory:"));
        let new = own.lines().find_map(|line| line.strip_prefix("0::"));
        let (parent, limit) = match (old, new) {
            (Some((_, path)), _) => (
                format!("/sys/fs/cgroup/memory{path}"),
                "memory.limit_in_bytes",
            ),
            (None, Some(path)) => (format!("/sys/fs/cgroup{path}"), "memory.max"),
            (None, None) => return Err("cgroups are not available".to_owned()),
        };
        let dir = Path::new(&parent).join(format!("test-{name}-{}", std::process::id()));
        fs::create_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let cgroup = Cgroup(dir);
        fs::write(cgroup.0.join(limit), "67108864").map_err(|error| format!("{limit}: {error}"))?;
        Ok(cgroup)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

#[test]
#[ignore = "needs root and cgroups: run make test-system"]
fn oom_kill_is_reported_in_all_outputs() {
    let cgroup = Cgroup::new("program").expect("a cgroup with a memory limit");
    let package = demo_package();
    // Both runs exceed the limit. The second run waits until the test has checked the first.
    package.write(
        "hooks/run",
        "#!/bin/bash\ncd {{pkg.svc_var_path}}\necho up\n[ ! -e ran ] || until [ -e go ]; do sleep 0.05; done\ntouch ran\n\
         x=$(head -c 400M /dev/zero | tr '\\0' x)\n",
    );
    let termination_log = package.path().join("said");
    let enter = format!("echo $$ > {}/cgroup.procs; exec \"$@\"", cgroup.0.display());
    let mut kubesup = Kubesup::builder()
        .under(&["sh", "-c", &enter, "sh"])
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--service-min-backoff-period", "2s")
        .flag("--service-max-backoff-period", "2s")
        .flag("--restart-budget", "2/1m")
        .flag("--termination-log", &termination_log.display().to_string())
        .start();
    let reason = "was killed by an external SIGKILL: out of memory (limit 64Mi)";
    kubesup.wait_readyz(&format!("the program {reason}"));
    let with_status = "was killed by an external SIGKILL (status 137): out of memory (limit 64Mi)";
    assert!(
        kubesup
            .log()
            .contains(&format!("the program {with_status}")),
        "{}",
        kubesup.log()
    );
    let history = kubesup.get("/v1/history").1;
    assert!(history.contains(with_status), "{history}");
    let metrics = kubesup.get("/metrics").1;
    assert!(metrics.contains("kubesup_oom_kills_total 1"), "{metrics}");
    wait_until(
        "the program has restarted",
        || kubesup.output(),
        |output| output == "up\nup\n",
    );
    fs::write(kubesup.file("var/go"), "").expect("a file");
    assert_eq!(kubesup.wait_exit(), 137);
    let termination_log = fs::read_to_string(termination_log).expect("a termination log");
    assert!(
        termination_log.starts_with(&format!("the program {reason}")),
        "{termination_log}"
    );
    drop(kubesup);
}

#[test]
#[ignore = "needs root and cgroups: run make test-system"]
fn oom_kill_of_check_names_memory_limit() {
    let cgroup = Cgroup::new("check").expect("a cgroup with a memory limit");
    let enter = format!("echo $$ > {}/cgroup.procs; exec \"$@\"", cgroup.0.display());
    // `tail` keeps an endless line in memory. The check itself, or only its child, is killed.
    for command in ["exec tail /dev/zero", "tail /dev/zero || exit 1"] {
        let check = format!("sh -c 'grep -q small $DIR/app || {command}'");
        let pod = FilesPod::new("small", json!({"kubesup.dev/check": check}));
        let kubesup = pod
            .kubesup()
            .under(&["sh", "-c", &enter, "sh"])
            .command(&["sleep", "600"])
            .start();
        let pid = kubesup.main_pid();
        pod.edit("large");
        let report = kubesup.wait_readyz("the check command");
        let reason = "out of memory (limit 64Mi); raise the container's memory limit";
        assert!(report.contains(reason), "{report}");
        assert_eq!(kubesup.main_pid(), pid);
    }
}
