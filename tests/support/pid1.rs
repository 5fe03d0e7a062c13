//! Runs kubesup or another init as PID 1 of a new PID namespace.
#![expect(
    clippy::disallowed_methods,
    reason = "unshare is a child of the test, not of kubesup"
)]

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::kubesup::binary;
use super::package::TestDir;
use super::{WAIT_TIMEOUT, wait_for};

/// An init and its program. Dropping the value kills every process in the namespace.
pub struct AsPid1 {
    unshare: Child,
    dir: TestDir,
}

impl AsPid1 {
    /// Starts kubesup without HTTP and with a bash script as the program.
    pub fn start(arguments: &[&str], script: &str) -> AsPid1 {
        Self::start_with(&[], arguments, script)
    }

    /// Like `start`, with additional environment variables.
    pub fn start_with(environment: &[(&str, &str)], arguments: &[&str], script: &str) -> AsPid1 {
        let dir = TestDir::new();
        let text = |name: &str| dir.path().join(name).display().to_string();
        let (program, manifests, root) = (
            binary().display().to_string(),
            text("manifests"),
            text("root"),
        );
        std::fs::create_dir(&manifests).expect("a directory");
        let mut args = vec![
            program.as_str(),
            "run",
            "--listen-http",
            "none",
            "-f",
            &manifests,
            "--root",
            &root,
        ];
        args.extend(arguments);
        args.push("--");
        let unshare = unshare(&dir, environment, &args, script);
        AsPid1 { unshare, dir }
    }

    /// Returns the path of a file in the working directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Reads a file in the working directory. The files `out` and `err` contain stdout and stderr.
    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// Returns the PID of the init outside the namespace.
    pub fn pid(&self) -> u32 {
        let children = format!("/proc/{0}/task/{0}/children", self.unshare.id());
        wait_for("unshare has forked", WAIT_TIMEOUT, || {
            let text = std::fs::read_to_string(&children).unwrap_or_default();
            text.trim().parse().map_err(|_| text)
        })
    }

    /// Sends a signal to the init.
    pub fn signal(&self, signal: i32) {
        let pid = i32::try_from(self.pid()).ok();
        let pid = pid.and_then(rustix::process::Pid::from_raw).expect("a pid");
        let signal = rustix::process::Signal::from_named_raw(signal).expect("a signal");
        rustix::process::kill_process(pid, signal).expect("the init is running");
    }

    /// Waits up to `time` for the init to exit and returns its exit status.
    pub fn wait_exit_within(&mut self, time: Duration) -> i32 {
        let unshare = &mut self.unshare;
        let status = wait_for("the init exits", time, || {
            unshare.try_wait().expect("a child").ok_or("still running")
        });
        status.code().expect("an exit status")
    }

    /// Waits for the init to exit and returns its exit status.
    pub fn wait_exit(&mut self) -> i32 {
        self.wait_exit_within(WAIT_TIMEOUT)
    }
}

fn unshare(dir: &TestDir, environment: &[(&str, &str)], init: &[&str], script: &str) -> Child {
    let file = |name: &str| std::fs::File::create(dir.path().join(name)).expect("a file");
    Command::new("unshare")
        .args(["--pid", "--fork", "--mount-proc", "--kill-child"])
        .args(init)
        .args(["/bin/bash", "-c", script])
        .envs(environment.iter().copied())
        .current_dir(dir.path())
        .stdin(Stdio::null())
        .stdout(file("out"))
        .stderr(file("err"))
        .spawn()
        .expect("unshare; these tests need root")
}

impl Drop for AsPid1 {
    fn drop(&mut self) {
        let _ = self.unshare.kill();
        let _ = self.unshare.wait();
    }
}
