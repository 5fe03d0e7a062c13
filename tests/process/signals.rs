//! Tests signal forwarding and rewriting, as PID 1 or an ordinary process, with and without a terminal.
#![expect(
    clippy::disallowed_methods,
    reason = "unshare and script are children of the test, not of kubesup"
)]

use std::process::{Command, Stdio};

use crate::support::kubesup::{Kubesup, binary};
use crate::support::package::TestDir;
use crate::support::pid1::AsPid1;
use crate::support::{WAIT_TIMEOUT, wait_for, wait_until};

/// Signals that cannot be caught, indicate a fatal error, or are reserved by the C library.
const UNCATCHABLE: [i32; 7] = [4, 8, 9, 11, 19, 32, 33];
/// Signals that kubesup handles: SIGHUP re-renders, SIGTERM, SIGINT and SIGQUIT stop, and SIGCHLD reaps.
const HANDLED: [i32; 5] = [1, 2, 3, 15, 17];
/// Signals that kubesup ignores: SIGPIPE and the terminal job control signals.
const IGNORED: [i32; 4] = [13, 20, 21, 22];

/// Returns every signal that must reach the program.
fn forwarded() -> Vec<i32> {
    (1..=64)
        .filter(|signal| {
            ![
                UNCATCHABLE.as_slice(),
                HANDLED.as_slice(),
                IGNORED.as_slice(),
            ]
            .iter()
            .any(|excluded| excluded.contains(signal))
        })
        .collect()
}

/// A script with two processes in one process group. Both print each signal that they receive.
const LISTENER: &str = r#"
listen() {
  for n in $(seq 1 64); do
    case $n in 9|19|17|32|33) ;; *) trap "echo $1 $n" $n ;; esac
  done
  exec 3<> "$FIFO"
  echo $1 up
  # No child of its own: the signals are all for this process. When the test fails kubesup is killed, and this ends too.
  while kill -0 $PPID; do read -t 0.02 -u 3 ignored; done
}
FIFO=$(mktemp -u); mkfifo "$FIFO"
(listen member) 2>/dev/null &
listen leader 2>/dev/null
"#;

fn send(pid: u32, signal: i32) {
    // rustix has no names for real-time signals, but `/bin/kill` sends any signal.
    let sent = Command::new("/bin/kill")
        .args([format!("-{signal}"), pid.to_string()])
        .status()
        .expect("kill");
    assert!(sent.success(), "kill -{signal}");
}

/// Sends every forwarded signal, waits for each delivery, and returns the program's output.
fn send_all(pid: u32, output: impl Fn() -> String) -> String {
    wait_until("both processes have set their traps", &output, |text| {
        text.contains("leader up") && text.contains("member up")
    });
    for signal in forwarded() {
        send(pid, signal);
        wait_until(&format!("signal {signal} is delivered"), &output, |text| {
            ["leader", "member"]
                .iter()
                .all(|role| text.lines().any(|line| line == format!("{role} {signal}")))
        });
    }
    output()
}

fn assert_once_and_in_order(output: &str) {
    for role in ["leader", "member"] {
        let got: Vec<i32> = output
            .lines()
            .filter_map(|line| line.strip_prefix(role)?.trim().parse().ok())
            .collect();
        assert_eq!(got, forwarded(), "{role}");
    }
}

/// kubesup runs as an ordinary process: not as PID 1, and not under a subreaper that the test starts.
#[test]
#[ignore = "needs bash and procps: run make test"]
fn forwards_signals_to_group_once_and_in_order() {
    let dir = TestDir::new();
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--signal-target", "group")
        .command(&["/bin/bash", "-c", LISTENER])
        .start();
    // These signals must neither reach the program nor terminate kubesup.
    for signal in IGNORED {
        send(kubesup.pid(), signal);
    }
    let output = send_all(kubesup.pid(), || kubesup.output());
    assert_once_and_in_order(&output);
}

/// kubesup runs as a subreaper under another kubesup, which is also a subreaper.
#[test]
#[ignore = "needs bash, util-linux and procps: run make test"]
fn nested_subreaper_forwards_signals_and_adopts_orphans() {
    let dir = TestDir::new();
    let manifests = dir.path().join("manifests");
    std::fs::create_dir(&manifests).expect("a directory");
    let orphan = dir.path().join("orphan");
    let program = format!(
        "(setsid sleep 1000 & echo $! > {})\n{LISTENER}",
        orphan.display()
    );
    let text = |path: &std::path::Path| path.display().to_string();
    let mut proxy = Kubesup::builder()
        .manifests(&manifests)
        .flag("--name", "demo")
        .flag("--on-exit", "exit")
        .command(&[
            &text(&binary()),
            "run",
            "--signal-target",
            "group",
            "--listen-http",
            "none",
            "--root",
            &text(&dir.path().join("inner")),
            "-f",
            &text(&manifests),
            "--",
            "/bin/bash",
            "-c",
            &program,
        ])
        .start();
    let inner = u32::try_from(proxy.main_pid()).expect("a pid");
    let output = send_all(inner, || proxy.output());
    assert_once_and_in_order(&output);
    let orphan = std::fs::read_to_string(&orphan).expect("a pid");
    assert_eq!(parent_of(orphan.trim()), inner);
    // The listener traps SIGTERM and keeps running. A second signal shortens the grace period.
    for count in 1..=2 {
        send(inner, 15);
        wait_until(
            "kubesup receives SIGTERM",
            || proxy.log(),
            |log| log.matches("received SIGTERM, shutting down").count() >= count,
        );
    }
    assert_eq!(proxy.wait_exit(), 0, "{}", proxy.log());
    let orphan = std::path::PathBuf::from(format!("/proc/{}", orphan.trim()));
    assert!(
        !orphan.exists(),
        "the orphan must be stopped with the program"
    );
}

fn parent_of(pid: &str) -> u32 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("a process");
    let line = status.lines().find_map(|line| line.strip_prefix("PPid:"));
    line.and_then(|parent| parent.trim().parse().ok())
        .expect("a parent PID")
}

#[test]
#[ignore = "needs root: run make test-system"]
fn pid_1_forwards_signals_and_stops_on_sigterm() {
    let mut kubesup = AsPid1::start(&["--signal-target", "group"], LISTENER);
    let pid = kubesup.pid();
    let output = send_all(pid, || kubesup.read("out"));
    assert_once_and_in_order(&output);
    // The listener traps SIGTERM and keeps running. A second signal shortens the grace period.
    send(pid, 15);
    wait_until(
        "SIGTERM is delivered",
        || kubesup.read("out"),
        |text| text.contains("leader 15") && text.contains("member 15"),
    );
    send(pid, 15);
    assert_eq!(kubesup.wait_exit(), 0, "{}", kubesup.read("err"));
}

/// Simulates a worker pool. On SIGTERM, the parent waits for its task, but a task that receives SIGTERM is lost.
const POOL: &str = r"
trap 'echo told; wait $task; exit 0' TERM
(trap 'echo lost; exit' TERM; echo up; for i in $(seq 1 20); do sleep 0.05; done; echo finished) & task=$!
wait $task
wait $task
";

fn stopped(kubesup: &mut Kubesup) -> String {
    kubesup.wait_printed("up\n");
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0, "{}", kubesup.log());
    kubesup.output()
}

#[test]
#[ignore = "needs bash: run make test"]
fn command_stop_signal_targets_only_main_process() {
    let dir = TestDir::new();
    let pool = || {
        Kubesup::builder()
            .manifests(dir.path())
            .command(&["/bin/bash", "-c", POOL])
    };
    assert_eq!(stopped(&mut pool().start()), "up\ntold\nfinished\n");
    let output = stopped(&mut pool().flag("--signal-target", "group").start());
    assert!(
        output.contains("lost") && !output.contains("finished"),
        "{output}"
    );
}

#[test]
#[ignore = "needs bash: run make test"]
fn run_hook_stop_signal_targets_group_by_default() {
    let dir = TestDir::new();
    dir.write("hooks/run", &format!("#!/bin/bash\n{POOL}"));
    let pool = || {
        Kubesup::builder()
            .manifests(dir.path())
            .flag("--name", "demo")
    };
    let output = stopped(&mut pool().start());
    assert!(
        output.contains("lost") && !output.contains("finished"),
        "{output}"
    );
    let mut process_only = pool().flag("--signal-target", "process").start();
    assert_eq!(stopped(&mut process_only), "up\ntold\nfinished\n");
}

#[test]
#[ignore = "needs bash: run make test"]
fn different_second_stop_signal_reaches_program() {
    let dir = TestDir::new();
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .command(&[
            "/bin/bash",
            "-c",
            "trap 'echo smart' TERM; trap 'echo fast; exit 0' INT; echo up; while :; do sleep 0.02; done",
        ])
        .start();
    kubesup.wait_printed("up\n");
    kubesup.signal(15);
    kubesup.wait_printed("up\nsmart\n");
    kubesup.signal(2);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.output(), "up\nsmart\nfast\n");
}

#[test]
#[ignore = "needs procps: run make test"]
fn signals_during_backoff_are_harmless() {
    let dir = TestDir::new();
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--service-min-backoff-period", "1h")
        .flag("--service-max-backoff-period", "1h")
        .command(&["/bin/sh", "-c", "exit 3"])
        .start();
    wait_until(
        "kubesup is in backoff",
        || kubesup.log(),
        |log| log.contains("backing off for"),
    );
    for signal in forwarded() {
        send(kubesup.pid(), signal);
    }
    // SIGHUP is sent last and is logged, which shows that kubesup survived the other signals.
    kubesup.signal(1);
    wait_until(
        "kubesup receives SIGHUP",
        || kubesup.log(),
        |log| log.contains("received SIGHUP, re-rendering"),
    );
    assert_eq!(kubesup.get("/livez").0, 200);
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
}

#[test]
fn concurrent_sighups_do_not_restart_program() {
    let dir = TestDir::new();
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
        .command(&["/bin/sh", "-c", "echo up; exec sleep 1000"])
        .start();
    kubesup.wait_printed("up\n");
    let pid = kubesup.main_pid();
    std::thread::scope(|scope| {
        for _ in 0..100 {
            scope.spawn(|| kubesup.signal(1));
        }
    });
    wait_until(
        "kubesup receives SIGHUP",
        || kubesup.log(),
        |log| log.contains("received SIGHUP, re-rendering"),
    );
    assert_eq!(kubesup.get("/livez").0, 200);
    assert_eq!(kubesup.main_pid(), pid);
    assert_eq!(kubesup.output(), "up\n");
}

#[test]
#[ignore = "needs bash: run make test"]
fn signals_are_rewritten_swapped_and_dropped() {
    let dir = TestDir::new();
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--rewrite-signal", "TERM=USR1,USR1=USR2,WINCH=none,HUP=CONT,INT=none")
        .command(&[
            "/bin/bash",
            "-c",
            "for n in 1 2 10 12 15 18 28; do trap \"echo $n\" $n; done; trap 'echo stop; exit 0' USR1; echo up; while :; do sleep 0.02; done",
        ])
        .start();
    wait_until("up", || kubesup.output(), |text| text == "up\n");
    for (signal, text) in [(10, "up\n12\n"), (1, "up\n12\n18\n")] {
        kubesup.signal(signal);
        wait_until(
            "the rewritten signal is delivered",
            || kubesup.output(),
            |output| output == text,
        );
    }
    // These signals are dropped, so neither the program nor kubesup reacts.
    kubesup.signal(28);
    kubesup.signal(2);
    wait_until(
        "SIGINT is dropped",
        || kubesup.log(),
        |log| log.contains("ignoring SIGINT because of rewrite-signal"),
    );
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.output(), "up\n12\n18\nstop\n");
}

/// Runs kubesup in a terminal and types `keys` once the program is up. Returns the terminal output and the exit status.
fn with_terminal(program: &str, keys: &str) -> (String, i32) {
    use std::io::Write as _;
    let dir = TestDir::new();
    let transcript = dir.path().join("shown");
    let command = format!(
        "{} run --tty --on-exit exit --listen-http none --root {}/root -f {}/manifests -- /bin/bash -c '{program}'",
        binary().display(),
        dir.path().display(),
        dir.path().display()
    );
    std::fs::create_dir(dir.path().join("manifests")).expect("a directory");
    let mut script = Command::new("script")
        .args(["-q", "-e", "-f", "-c", &format!("exec {command}")])
        .arg(&transcript)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("script, of util-linux");
    // Skip the header that `script` writes, which contains the whole command.
    let read = || {
        let text = std::fs::read(&transcript).unwrap_or_default();
        let text = String::from_utf8_lossy(&text).into_owned();
        let transcript = text
            .split_once('\n')
            .map(|(_, transcript)| transcript.to_owned());
        transcript.unwrap_or_default()
    };
    wait_until("the program is up", read, |text| {
        text.lines().any(|line| line.trim_end() == "up")
    });
    let mut stdin = script.stdin.take().expect("a pipe");
    stdin.write_all(keys.as_bytes()).expect("typed");
    let status = wait_for("kubesup exits", WAIT_TIMEOUT, || {
        script.try_wait().expect("a child").ok_or_else(&read)
    });
    (read(), status.code().expect("an exit status"))
}

#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn program_reads_terminal_in_foreground() {
    let program = r#"tty -s && echo is-a-tty; read -r _ _ _ _ pgrp _ _ tpgid _ < /proc/self/stat; [ "$pgrp" = "$tpgid" ] && echo foreground; echo up; read line; echo "got $line"; exit 7"#;
    let (transcript, code) = with_terminal(program, "hello\n");
    assert!(
        transcript.contains("is-a-tty")
            && transcript.contains("foreground")
            && transcript.contains("got hello"),
        "{transcript}"
    );
    assert_eq!(code, 7, "{transcript}");
}

#[test]
#[ignore = "needs bash and util-linux: run make test"]
fn ctrl_c_terminates_program_and_kubesup() {
    let (transcript, code) = with_terminal("echo up; exec sleep 1000", "\u{3}");
    assert_eq!(code, 130, "{transcript}");
}
