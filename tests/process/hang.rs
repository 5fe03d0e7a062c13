//! Tests `on-health-failure: restart` in real time, with an HTTP check and the default timing.
//!
//! To run only the long tests, use `cargo test hang::soak -- --ignored --test-threads=4`.
#![expect(clippy::disallowed_methods, reason = "curl is a child of the test")]

use std::time::Duration;

use crate::support::kubesup::{Kubesup, signal_process};
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::{SETUP_TIMEOUT, wait_for};

const STOP: i32 = 19;

/// A web server whose health check depends on a file.
struct Server {
    kubesup: Kubesup,
    files: TestDir,
    port: Port,
}

impl Server {
    /// Starts a server that listens after a delay, and waits until its first stability window has ended.
    fn start(delay_seconds: u64) -> Server {
        let (files, port) = (TestDir::new(), Port::reserve());
        files.write("dependency", "");
        let address = port.address();
        let script = format!(
            "echo starting; sleep {delay_seconds}; exec python3 -m http.server --directory {} --bind {}",
            files.path().display(),
            address.replace(':', " ")
        );
        let kubesup = Kubesup::builder()
            .manifests(files.path())
            .flag("--name", "demo")
            .flag("--health-check", &format!("http://{address}/dependency"))
            .flag("--on-health-failure", "restart")
            .command(&["sh", "-c", &script])
            .start();
        let server = Server {
            kubesup,
            files,
            port,
        };
        server.wait_serving(Duration::from_secs(delay_seconds) + SETUP_TIMEOUT);
        server.observe();
        server
    }

    fn wait_serving(&self, timeout: Duration) {
        let url = format!("http://{}/dependency", self.port.address());
        wait_for("the program serves, and is ready", timeout, || {
            let curl = std::process::Command::new("curl")
                .args([
                    "--fail",
                    "--silent",
                    "--noproxy",
                    "*",
                    "--max-time",
                    "1",
                    &url,
                ])
                .status();
            if curl.expect("curl").success() && self.kubesup.get("/readyz").0 == 200 {
                Ok(())
            } else {
                Err(self.kubesup.log())
            }
        });
    }

    /// Lets enough time pass for a stability window, or for a late restart.
    fn observe(&self) {
        std::thread::sleep(Duration::from_secs(45));
        self.wait_serving(SETUP_TIMEOUT);
    }

    fn interrupt_dependency(&self, seconds: u64) {
        std::fs::remove_file(self.files.path().join("dependency")).expect("a file");
        std::thread::sleep(Duration::from_secs(seconds));
        self.files.write("dependency", "");
        self.observe();
    }

    fn restarts(&self) -> usize {
        self.kubesup.output().matches("starting\n").count() - 1
    }
}

#[test]
#[ignore = "needs Python, curl and two minutes: run make soak"]
fn soak_frozen_program_serves_within_90s() {
    let server = Server::start(0);
    let pid = server.kubesup.main_pid().try_into().expect("a PID");
    signal_process(pid, STOP);
    server.wait_serving(Duration::from_secs(90));
    assert_eq!(server.restarts(), 1);
}

#[test]
#[ignore = "needs Python, curl and three minutes: run make soak"]
fn soak_two_minute_start_is_not_restarted() {
    assert_eq!(Server::start(120).restarts(), 0);
}

#[test]
#[ignore = "needs Python, curl and four minutes: run make soak"]
fn soak_15s_outages_restart_nothing() {
    let server = Server::start(0);
    for _ in 0..3 {
        server.interrupt_dependency(15);
    }
    assert_eq!(server.restarts(), 0);
}

#[test]
#[ignore = "needs Python, curl and seven minutes: run make soak"]
fn soak_five_minute_outage_restarts_once() {
    let server = Server::start(0);
    server.interrupt_dependency(300);
    assert_eq!(server.restarts(), 1);
}
