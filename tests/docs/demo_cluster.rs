//! Runs the script of `make demo-cluster`, and the commands that it prints. Also tests the page of its Pods.
#![expect(
    clippy::disallowed_methods,
    reason = "the tests wait for their own child processes"
)]

use std::fs::{self, File};
use std::net::TcpListener;
use std::process::{Child, Command};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::browser::Browser;
use crate::support::kubesup::{binary, http_get};
use crate::support::port::Port;
use crate::support::{repository, wait_for, wait_until};

/// The timeout for each step. Starting a control plane can take minutes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(300);
const NEW_GREETING: &str = "Good morning";

struct Demo {
    process: Child,
    /// The demo's `TMPDIR`, and the `HOME` of the printed commands.
    scratch: TempDir,
    log: tempfile::NamedTempFile,
    port: Port,
    api_port: Port,
}

impl Demo {
    fn start(port: Port) -> Demo {
        let scratch = tempfile::tempdir().expect("a directory");
        let log = tempfile::NamedTempFile::new().expect("a file");
        let output = || File::try_clone(log.as_file()).expect("a file");
        let api_port = Port::reserve();
        let process = Command::new(repository().join("examples/demo-cluster/run.py"))
            .env("KUBESUP", binary())
            .env("TMPDIR", scratch.path())
            .env("DEMO_PORT", port.number().to_string())
            .env("DEMO_API_PORT", api_port.number().to_string())
            .stdout(output())
            .stderr(output())
            .spawn()
            .expect("the demo starts");
        Demo {
            process,
            scratch,
            log,
            port,
            api_port,
        }
    }

    fn output(&self) -> String {
        fs::read_to_string(self.log.path()).expect("the output")
    }

    fn wait(&mut self, description: &str, condition: impl Fn(&Demo) -> bool) {
        wait_for(description, TIMEOUT, || {
            let status = self.process.try_wait().expect("a status");
            assert_eq!(status, None, "{}", self.output());
            condition(self).then_some(()).ok_or_else(|| self.output())
        });
    }

    /// Runs the command under a heading as another terminal would, and returns its output.
    fn run(&self, heading: &str, expected_code: i32) -> String {
        let printed = self.output();
        let (_, rest) = printed.split_once(&format!("# {heading}")).expect(heading);
        let command = rest.lines().nth(1).expect("a command");
        let output = Command::new("/bin/sh")
            .args(["-c", command])
            .env("HOME", self.scratch.path())
            .current_dir(self.scratch.path())
            .output()
            .expect("a shell");
        let code = output.status.code();
        assert_eq!(code, Some(expected_code), "{output:?}\n{}", self.output());
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    /// Returns whether each Pod responds with the greeting, and lists all Pods as its peers.
    fn serves(&self, replicas: usize, greeting: &str) -> bool {
        (0..replicas).all(|ordinal| {
            let address = format!("127.0.0.{}:{}", 10 + ordinal, self.port.number());
            http_get(&address, "/").is_ok_and(|(_, page)| {
                page.starts_with(&format!("{greeting} from demo-{ordinal}\n"))
                    && page.matches("demo-").count() == 1 + replicas
            })
        })
    }

    /// Returns the address of the HTTP API of a Pod.
    fn api_address(&self, pod: &str) -> String {
        let ordinal: u8 = pod.trim_start_matches("demo-").parse().expect("a number");
        format!("127.0.0.{}:{}", 10 + ordinal, self.api_port.number())
    }

    fn status(&self, pod: &str) -> Value {
        let (_, body) = http_get(&self.api_address(pod), "/v1/status").expect("a response");
        serde_json::from_str(&body).expect("JSON")
    }

    /// Returns the command lines that mention the demo's files.
    fn processes(&self) -> Vec<String> {
        let scratch = self.scratch.path().to_str().expect("a path");
        let entries = fs::read_dir("/proc").expect("the processes").flatten();
        entries
            .filter_map(|entry| fs::read_to_string(entry.path().join("cmdline")).ok())
            .filter(|command| command.contains(scratch))
            .collect()
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).expect("the demo exists");
    }

    fn assert_clean_exit(&mut self, code: i32) {
        let status = wait_for("the demo exits", TIMEOUT, || {
            let status = self.process.try_wait().expect("a status");
            status.ok_or_else(|| self.output())
        });
        let output = self.output();
        assert_eq!(status.code(), Some(code), "{output}");
        assert!(!output.contains("Traceback"), "{output}");
        assert_eq!(self.processes(), Vec::<String>::new());
        let file = fs::read_dir(&self.scratch).expect("a directory").next();
        assert!(file.is_none(), "{file:?}");
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        if let Ok(None) = self.process.try_wait() {
            self.signal(Signal::TERM);
            let _ = self.process.wait();
        }
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn printed_commands_have_described_effects() {
    let mut demo = Demo::start(Port::reserve());
    demo.wait("the demo is ready", |demo| {
        demo.output().contains("Press Ctrl-C")
    });
    demo.wait("three Pods serve", |demo| {
        demo.serves(3, "Hello from a ConfigMap")
    });
    assert!(demo.run("Query", 0).contains(r#""topology":"leader""#));

    demo.run("Make a good edit", 0);
    demo.run("Wait for the result", 0);
    demo.wait("all Pods have the edit", |demo| {
        demo.serves(3, NEW_GREETING) && demo.output().contains("Good morning from demo-2")
    });

    demo.run("Make a bad edit", 0);
    let result = demo.run("Wait for the rollback", 1);
    assert!(result.contains("failed on demo-"), "{result}");
    demo.wait("the canary recovers", |demo| demo.serves(3, NEW_GREETING));
    let log = demo.run("Show the logs", 0);
    let failed = log
        .split("==> ")
        .filter(|pod| pod.contains("cannot listen"));
    assert_eq!(failed.count(), 1, "only the canary tries the edit: {log}");

    demo.run("Scale up", 0);
    demo.wait("new Pods avoid the bad edit", |demo| {
        demo.serves(5, NEW_GREETING)
    });

    let (before, deleted) = wait_for("a leader is deleted", TIMEOUT, || {
        let before = demo.output().len();
        let output = demo.run("Delete the leader", 0);
        let name = output.split('"').nth(1).map(str::to_owned);
        name.map(|name| (before, name)).ok_or(output)
    });
    demo.wait("another Pod is the leader", |demo| {
        let changes = demo.output().split_off(before);
        let is_successor = |row: &str| row.contains("  leader  ") && !row.contains(&deleted);
        changes.lines().any(is_successor) && demo.serves(5, NEW_GREETING)
    });

    demo.run("Revert the bad edit", 0);
    demo.run("Wait for the result", 0);

    demo.signal(Signal::INT);
    demo.assert_clean_exit(0);
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

/// Waits until the row of a Pod in this section has all parts.
fn wait_row(browser: &Browser, section: &str, pod: &str, parts: &[&str]) {
    wait_until(
        &format!("the row of {pod} in {section} has {parts:?}"),
        || browser.text(section),
        |text| {
            let mut rows = text.lines().filter(|row| row.starts_with(pod));
            rows.any(|row| parts.iter().all(|part| row.contains(part)))
        },
    );
}

#[test]
#[ignore = "needs an API server and a browser: run make test-system"]
fn page_shows_canary_failure_members_and_leader() {
    let mut demo = Demo::start(Port::reserve());
    demo.wait("the demo is ready", |demo| {
        demo.output().contains("Press Ctrl-C")
    });
    let status = demo.status("demo-0");
    let stable = text(&status["rollout"]["stable"]);
    let leader = text(&status["leader"]["pod"]);
    let browser = Browser::at(&demo.api_address(&leader));
    browser.wait_text("#metadata", "Leader\nthis Pod");
    browser.wait_text("#members", "3 ready");
    wait_row(&browser, "#members", &leader, &["this Pod", "leader"]);

    // The leader is never the canary.
    demo.run("Make a good edit", 0);
    let rollout = browser.wait_text("#rollout", "waiting for the canary ");
    let (_, canary) = rollout.split_once("the canary ").expect("a canary");
    let canary = canary.split(' ').next().expect("a name");
    let target = text(&demo.status(&leader)["rollout"]["target"]);
    wait_row(&browser, "#rollout", canary, &[&target]);
    wait_row(&browser, "#rollout", &leader, &[&stable, "stable"]);
    browser.wait_text("#reasons", &format!("running with revision {stable}"));
    browser.wait_text(
        "#reasons",
        &format!("not have the latest revision {target}"),
    );
    browser.visit(&demo.api_address(canary));
    browser.wait_text("#reasons", &format!("running with revision {target}"));
    browser.wait_text("#changes .added", NEW_GREETING);
    browser.wait_text("#metadata", &format!("Leader\n{leader}"));

    demo.run("Make a bad edit", 0);
    browser.wait_text("#failure", "The edit failed on ");
    let status = demo.status(canary);
    let failed_pod = text(&status["configuration"]["failures"][0]["pod"]);
    // On a slow machine, the good edit has become stable in the meantime.
    let stable = text(&status["rollout"]["stable"]);
    let recovery = format!(
        "This Pod runs revision {stable}. Pods that serve with the stable revision: 3 of 3."
    );
    browser.visit(&demo.api_address(&failed_pod));
    browser.wait_text("#failure", &recovery);
    browser.wait_text("#failure .output", "cannot listen");
    browser.wait_text("#failure .edit", &demo.api_port.number().to_string());
    browser.wait_text("#changes", &format!("Rollback to revision {stable}"));
    assert_eq!(browser.accessibility_violations(), json!([]));

    // A new Pod has neither the edit nor the output.
    demo.run("Scale up", 0);
    browser.wait_text("#members", "5 ready");
    browser.visit(&demo.api_address("demo-4"));
    browser.wait_text("#changes", &format!("Stored copy of revision {stable}"));
    let failure = browser.wait_text("#failure", "5 of 5");
    let failed = text(&status["rollout"]["target"]);
    for part in [
        format!("kubectl logs -n default {failed_pod}"),
        format!("kubesup rollout history -n default statefulset/demo --revision {failed}"),
        "kubesup rollout undo -n default statefulset/demo".to_owned(),
        "Fix or revert ConfigMap default/demo-config.".to_owned(),
    ] {
        assert!(failure.contains(&part), "{part}: {failure}");
    }

    let leader = text(&demo.status("demo-4")["leader"]["pod"]);
    demo.run("Delete the leader", 0);
    let successor = wait_for("another Pod is the leader", TIMEOUT, || {
        let observed = demo.status("demo-4")["leader"].take();
        let pod = observed["pod"].as_str().map(str::to_owned);
        pod.filter(|pod| *pod != leader).ok_or(observed)
    });
    wait_row(&browser, "#members", &successor, &["leader"]);
    assert!(browser.fits_phone());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn signals_during_startup_leave_nothing_behind() {
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let mut demo = Demo::start(Port::reserve());
        demo.wait("the API server is starting", |demo| {
            demo.processes().concat().contains("--etcd-servers")
        });
        demo.signal(signal);
        demo.signal(Signal::INT);
        demo.assert_clean_exit(0);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn port_in_use_gets_one_message_with_fix() {
    let port = Port::reserve();
    let _listener = TcpListener::bind(("127.0.0.11", port.number())).expect("a listener");
    let mut demo = Demo::start(port);
    demo.assert_clean_exit(1);
    let output = demo.output();
    assert_eq!(output.lines().count(), 1, "{output}");
    assert!(output.contains("make demo-cluster DEMO_PORT="), "{output}");
}
