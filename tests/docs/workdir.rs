//! Provides the working directory for documented commands.
//!
//! The directory acts both as a checkout with an editable `examples/demo` and as a user's project with a package and
//! `manifests/`.
#![expect(
    clippy::disallowed_methods,
    reason = "the commands are children of the test and use the test's PATH"
)]

use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

use crate::support::kubesup::binary;
use crate::support::{repository, wait_for};

/// The timeout for a command, in seconds.
const TIMEOUT_SECONDS: &str = "45";

/// The script that populates the directory. `$1` is the checkout and `$2` is the kubesup binary.
const LAYOUT: &str = r#"
mkdir examples manifests bin home
cp -r "$1/examples/demo" examples/demo
cp -r "$1"/examples/demo/{default.toml,hooks,config} .
ln -s "$1"/{Makefile,Cargo.toml,release,src} .
cp -r "$1"/examples/{nginx,haproxy,redis,etcd} examples
# The reader's manifests are the demo's, without the Service whose port there is once in a cluster.
ln -s "$1"/manifests/* manifests
cp "$1"/examples/demo/{config-map,rbac,rollout-state,stateful-set}.yaml manifests
sed '/^---$/,$d' "$1/examples/demo/services.yaml" >manifests/services.yaml
printf 'greeting = {{cfg.greeting}}\n' >config/app.conf
printf 'greeting = "from the user"\n' >user.toml
printf '{"sys": {"hostname": "mocked"}}\n' >mock.json
# An answer that is no success is a failure, as it is for who reads it.
printf 'fail\nsilent\nshow-error\nmax-time = 10\n' >home/.curlrc
ln -s "$2" bin/kubesup
# What `cargo run` would build is built.
printf '#!/bin/sh\n[ "$1 $2" = "run --" ] || exit 64\nshift 2\nexec kubesup "$@"\n' >bin/cargo
chmod +x bin/cargo
"#;

/// A temporary working directory that is deleted on drop.
pub struct Workdir {
    dir: TempDir,
}

impl Workdir {
    pub fn new() -> Workdir {
        let dir = tempfile::tempdir().expect("a directory");
        let output = Command::new("bash")
            .args(["-euc", LAYOUT, "bash"])
            .arg(repository())
            .arg(binary())
            .current_dir(dir.path())
            .output()
            .expect("bash");
        assert!(output.status.success(), "{output:?}");
        Workdir { dir }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Adds a program to the `PATH` of the commands.
    pub fn program(&self, name: &str, path: &Path) {
        std::os::unix::fs::symlink(path, self.path("bin").join(name)).expect("a link");
    }

    /// Builds a shell command. `failglob` rejects unmatched patterns, as zsh does by default.
    fn shell(&self, wrapper: &[&str], text: &str) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let words = [
            wrapper,
            &["bash", "-O", "failglob", "-o", "pipefail", "-ec", text],
        ]
        .concat();
        let (program, arguments) = words.split_first().expect("a shell");
        let mut command = Command::new(program);
        command
            .args(arguments)
            .current_dir(self.dir.path())
            .env("PATH", format!("{}:{path}", self.path("bin").display()))
            .env("CURL_HOME", self.path("home"))
            .env("KUBECONFIG", self.path("home/.kube/config"))
            .env_remove("XDG_RUNTIME_DIR")
            .stdin(Stdio::null());
        command
    }

    /// Runs a command to completion. Returns its stdout, or its exit status and output if it fails.
    pub fn run(&self, text: &str, environment: &[(&str, &str)]) -> Result<String, String> {
        let timeout = ["timeout", "--kill-after=1", TIMEOUT_SECONDS];
        let output = self
            .shell(&timeout, text)
            .envs(environment.iter().copied())
            .output()
            .expect("timeout from coreutils");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            let (status, errors) = (output.status, text(&output.stderr));
            Err(format!("{status}\n{}{errors}", text(&output.stdout)))
        }
    }

    /// Splits a command into words, as a shell does.
    pub fn words(&self, text: &str) -> Vec<String> {
        let printed = self.run(&format!("printf '%s\\n' {text}"), &[]);
        let printed = printed.expect("words");
        printed.lines().map(str::to_owned).collect()
    }

    /// Starts a long-running command.
    pub fn start(&self, text: &str, environment: &[(&str, &str)]) -> RunningCommand {
        let log = self.path("log");
        let file = File::create(&log).expect("a file");
        let child = self
            .shell(&[], text)
            .envs(environment.iter().copied())
            .stdout(file.try_clone().expect("a file"))
            .stderr(file)
            .process_group(0)
            .spawn()
            .expect("bash");
        RunningCommand { child, log }
    }
}

/// A long-running command that is stopped on drop.
pub struct RunningCommand {
    child: Child,
    log: PathBuf,
}

impl RunningCommand {
    /// Returns the output so far.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Sends `SIGINT`, waits for the command to exit, and returns its exit status.
    pub fn interrupt(&mut self) -> Option<i32> {
        self.signal(Signal::INT);
        let child = &mut self.child;
        let time = std::time::Duration::from_secs(20);
        let status = wait_for("the command exits", time, || {
            child.try_wait().expect("a child").ok_or("")
        });
        status.code()
    }

    fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        let _ = kill_process_group(pid.expect("a pid"), signal);
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            // The test failed. Send `SIGTERM` first so that kubesup stops its child processes.
            self.signal(Signal::TERM);
            std::thread::sleep(std::time::Duration::from_secs(1));
            self.signal(Signal::KILL);
            let _ = self.child.wait();
        }
    }
}
