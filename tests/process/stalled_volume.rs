//! Tests that a volume that stops responding does not block supervision.
#![expect(
    clippy::disallowed_methods,
    reason = "the mount is a child of the test"
)]

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::support::kubesup::{Builder, Kubesup, http_get};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// A FUSE mount whose server never responds. Every access blocks until the value is dropped.
struct StalledMount(Child);

impl StalledMount {
    /// Mounts over `path` in the mount namespace of kubesup.
    fn new(kubesup: &Kubesup, path: &Path) -> StalledMount {
        let script = "exec 9<>/dev/fuse && mount -cin -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0 stalled \"$0\" \
                      && echo mounted && exec cat";
        let mut child = Command::new("nsenter")
            .args(["--mount", "--target", &kubesup.pid().to_string()])
            .args(["sh", "-c", script])
            .arg(path)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("nsenter");
        let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        let mount = StalledMount(child);
        assert_eq!(
            lines.next().and_then(Result::ok).as_deref(),
            Some("mounted")
        );
        mount
    }
}

impl Drop for StalledMount {
    fn drop(&mut self) {
        // Waiting closes stdin, which ends `cat`.
        let _status = self.0.wait();
    }
}

fn builder(package: &TestDir) -> Builder {
    package.write("hooks/health-check", "#!/bin/sh\necho fine\n");
    Kubesup::builder()
        .under(&["unshare", "--mount"])
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--health-check-interval", "1s")
}

/// Waits for two more health checks to end. Each request must succeed within the short timeout of `http_get`.
fn assert_supervises(kubesup: &Kubesup) {
    let checks = || {
        let (_, metrics) = http_get(kubesup.address(), "/metrics").expect("a response");
        let lines = metrics.lines();
        let counts = lines.filter(|line| line.contains("_count") && line.contains("health-check"));
        let counts = counts.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        counts.max().unwrap_or_default()
    };
    let before = checks();
    wait_until("health checks continue", checks, |now| *now >= before + 2);
}

#[test]
#[ignore = "needs root and FUSE: run make test-system"]
fn health_output_is_served_while_logs_are_stalled() {
    let package = demo_package();
    let kubesup = builder(&package).start();
    kubesup.wait_ready();
    let _mount = StalledMount::new(&kubesup, &kubesup.file("logs"));
    assert_supervises(&kubesup);
    let health = http_get(kubesup.address(), "/services/demo/default/health");
    assert!(health.expect("a response").1.contains("fine"));
}

#[test]
#[ignore = "needs root and FUSE: run make test-system"]
fn stalled_hook_directory_only_fails_hook() {
    let package = demo_package();
    let kubesup = builder(&package)
        .flag("--health-check-timeout", "1s")
        .start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    let _mount = StalledMount::new(&kubesup, &kubesup.file("hooks"));
    assert_supervises(&kubesup);
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
#[ignore = "needs root and FUSE: run make test-system"]
fn stalled_watched_directories_do_not_block_supervision() {
    let (package, user) = (demo_package(), TestDir::new());
    let kubesup = builder(&package)
        .flag(
            "--user-toml",
            &user.path().join("user.toml").display().to_string(),
        )
        .start();
    kubesup.wait_ready();
    let _mounts = [&package, &user].map(|dir| StalledMount::new(&kubesup, dir.path()));
    // The test still sees the original directories, so these writes trigger the watches.
    package.write("default.toml", "");
    user.write("user.toml", "");
    assert_supervises(&kubesup);
}

#[test]
#[ignore = "needs root and FUSE: run make test-system"]
fn stalled_termination_log_does_not_block_exit() {
    let (package, volume) = (demo_package(), TestDir::new());
    let mut kubesup = builder(&package)
        .flag(
            "--termination-log",
            &volume.path().join("log").display().to_string(),
        )
        .flag("--on-exit", "exit")
        .start();
    kubesup.wait_ready();
    let _mount = StalledMount::new(&kubesup, volume.path());
    let pid = i32::try_from(kubesup.main_pid()).expect("a PID");
    crate::support::kubesup::signal_process(pid, 9);
    assert_eq!(kubesup.wait_exit(), 137);
}
