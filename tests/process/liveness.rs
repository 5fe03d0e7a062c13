//! Tests `kubesup probe CHECK`, which replaces a liveness probe of the program.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread;

use crate::support::kubesup::{Builder, Kubesup, Outcome, command};
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::wait_until;

const CONT: i32 = 18;
const STOP: i32 = 19;
const RESTARTING: &str = "kubesup is restarting the program";

/// A program that starts only if the file `start` exists, and stops only if `stop` exists. Meanwhile, `up` exists.
const PROGRAM: &str = r#"cd "$0"
await() { until test -e $1; do sleep 0.05; done; rm $1; }
trap 'rm -f up; echo stopping; await stop; exit' TERM
echo "starting $(cat next)"; await start; touch up
while :; do sleep 0.05; done"#;

struct Container {
    kubesup: Kubesup,
    files: TestDir,
    /// The health check, which passes if the program is up.
    check: String,
}

impl Container {
    /// Returns a container whose program has not finished its first start.
    fn starting(configure: impl FnOnce(Builder) -> Builder) -> Container {
        let files = TestDir::new();
        files.write("next", "first");
        let directory = files.path().display().to_string();
        let check = format!("exec:/bin/sh -c 'test -e {directory}/up'");
        let builder = Kubesup::builder()
            .args(&["--no-cluster", "--name=demo", "--health-check-interval=1s"])
            .env("POD_IP", "127.0.0.1")
            .flag("--health-check", &check)
            .command(&["/bin/sh", "-c", PROGRAM, &directory]);
        let kubesup = configure(builder).start();
        kubesup.wait_printed("starting first\n");
        files.write("next", "again");
        Container {
            kubesup,
            files,
            check,
        }
    }

    fn ready(configure: impl FnOnce(Builder) -> Builder) -> Container {
        let container = Container::starting(configure);
        container.files.write("start", "");
        container.kubesup.wait_ready();
        container
    }

    fn probe(&self) -> Outcome {
        self.probe_with(&self.check)
    }

    fn probe_with(&self, check: &str) -> Outcome {
        self.kubesup
            .run_subcommand(&["probe", "--timeout=1m", check])
    }

    fn begin_restart(&self) {
        self.kubesup.run_subcommand(&["restart", "--timeout=1s"]);
        self.kubesup.wait_printed("starting first\nstopping\n");
    }

    fn finish_stop(&self) {
        self.files.write("stop", "");
        self.kubesup
            .wait_printed("starting first\nstopping\nstarting again\n");
    }

    /// Probes a port, and calls `serve` with the connection.
    fn probe_server(&self, serve: impl FnOnce(TcpStream)) -> Outcome {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let root = self.kubesup.root_path().display().to_string();
        let check = format!("http://pod-ip:{port}/live");
        let probe = thread::spawn(move || {
            command(&["probe", "--root", &root, "--timeout=1m", &check], &[])
        });
        let (mut stream, _) = listener.accept().expect("a connection");
        let mut request = [0; 1024];
        let length = stream.read(&mut request).expect("a request");
        assert!(request[..length].starts_with(b"GET /live "));
        serve(stream);
        probe.join().expect("an outcome")
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        self.files.write("stop", "");
    }
}

#[track_caller]
fn assert_line(outcome: &Outcome, code: i32, text: &str) {
    let output = format!("{}{}", outcome.stdout, outcome.log);
    assert!(
        outcome.code == Some(code) && output.contains(text) && output.lines().count() == 1,
        "{text}: {outcome:?}"
    );
}

#[test]
fn probe_passes_through_slow_restart_but_not_first_start() {
    let container = Container::starting(|it| it);
    assert_line(&container.probe(), 1, "/bin/sh failed with exit status: 1");
    container.files.write("start", "");
    container.kubesup.wait_ready();
    assert_eq!(container.probe().stdout, "ok\n");

    container.begin_restart();
    assert_line(&container.probe(), 0, RESTARTING);
    container.finish_stop();
    assert_line(&container.probe(), 0, RESTARTING);
    container.files.write("start", "");
    container.kubesup.wait_ready();
    assert_eq!(container.probe().stdout, "ok\n");

    std::fs::remove_file(container.files.path().join("up")).expect("a file");
    assert_line(&container.probe(), 1, "failed");
}

#[test]
fn probe_fails_if_restarted_program_never_becomes_healthy() {
    let container = Container::ready(|it| it.flag("--rollout-timeout", "2s"));
    container.begin_restart();
    assert_line(&container.probe(), 0, RESTARTING);
    container.finish_stop();
    wait_until(
        "the probe fails",
        || container.probe(),
        |it| it.code == Some(1),
    );
}

#[test]
fn request_that_restart_interrupts_does_not_count() {
    let container = Container::ready(|it| it);
    let stopping = container.probe_server(|_stream| container.begin_restart());
    assert_line(&stopping, 0, RESTARTING);

    let container = Container::ready(|it| it);
    let restarted = container.probe_server(|_stream| {
        container.begin_restart();
        container.finish_stop();
        container.files.write("start", "");
        container.kubesup.wait_ready();
    });
    assert_line(&restarted, 0, RESTARTING);
}

#[test]
fn request_goes_to_pod_address_and_reports_cause() {
    let container = Container::ready(|it| it);
    for (status, code, text) in [(200, 0, "ok"), (503, 1, "of 127.0.0.1: status 503")] {
        let outcome = container.probe_server(|mut stream| {
            write!(stream, "HTTP/1.1 {status} -\r\n\r\n").expect("a response");
        });
        assert_line(&outcome, code, text);
    }
    let port = Port::reserve();
    let tcp = format!("tcp://pod-ip:{}", port.number());
    assert_line(&container.probe_with(&tcp), 1, "Connection refused");

    // The kernel accepts the connections of a program that hangs.
    let _listener = TcpListener::bind(port.address()).expect("our port");
    assert_line(&container.probe_with(&tcp), 0, "ok");
    let http = tcp.replace("tcp", "http");
    let hung = container.kubesup.run_subcommand(&["probe", &http]);
    assert_line(&hung, 1, "the program did not respond within 1s");
}

#[test]
fn command_gets_environment_and_is_killed_with_its_children() {
    let container = Container::ready(|it| it);
    let root = container.kubesup.root_path().display().to_string();
    let probe = |timeout, check| {
        let environment = [("MODE", "replica"), ("PATH", "/usr/bin:/bin")];
        command(
            &["probe", "--root", &root, "--timeout", timeout, check],
            &environment,
        )
    };
    let failed = probe("1m", "exec:sh -c 'echo $MODE; exit 3'");
    assert_eq!(
        (failed.code, &*failed.stdout),
        (Some(1), "replica\n"),
        "{failed:?}"
    );
    assert_line(&probe("1m", "exec:missing"), 1, "cannot run missing: ");
    // The output ends only when `sleep` has exited too.
    let hung = probe("200ms", "exec:sh -c 'sleep 30 && echo survived & wait'");
    assert_line(&hung, 1, "sh did not exit within 200ms");
}

#[test]
fn probe_fails_without_responsive_supervisor() {
    let mut container = Container::ready(|it| it);
    container.kubesup.signal(STOP);
    assert_line(
        &container.probe(),
        2,
        "timed out waiting for the supervisor",
    );
    container.kubesup.signal(CONT);
    assert_line(&container.probe(), 0, "ok");
    container.kubesup.kill_all();
    wait_until(
        "the supervisor is gone",
        || container.probe(),
        |it| it.code == Some(2) && it.log.contains("cannot find a running supervisor"),
    );
}

#[test]
fn invalid_arguments_are_usage_errors() {
    for (arguments, text) in [
        (&["/healthz"][..], "expected /readyz or /livez"),
        (&["grpc://:1"], "invalid health check"),
        (&["--timeout=0s", "tcp://:1"], "longer than 0s"),
        (
            &["--timeout=1s", "/livez"],
            "only to a check of the program",
        ),
    ] {
        let outcome = command(&[&["probe"], arguments].concat(), &[]);
        assert!(
            outcome.code == Some(64) && outcome.log.contains(text),
            "{outcome:?}"
        );
    }
}
