//! Compares kubesup with minimal init programs by running the same workloads under kubesup, tini and dumb-init.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::measure::{Budget, FifoNotifier, Row, cpu_time, median, millis, resident};
use crate::support::kubesup::binary;
use crate::support::wait_for;

const ROUNDS: u32 = 20;
const BURST_ROUNDS: u32 = 3;
const ORPHANS: u32 = 2_000;

/// An init program that wraps a command.
#[derive(Clone, Copy)]
enum Init {
    Kubesup,
    Tini,
    Dumb,
}

impl Init {
    /// Returns a command that runs `sh -c SCRIPT` under the init, optionally as PID 1 of a new namespace.
    fn command(self, dir: &Path, script: &str, namespace: Namespace) -> Command {
        let mut args: Vec<String> = match namespace {
            Namespace::New => vec!["unshare", "-pf", "--mount-proc", "--kill-child"],
            Namespace::Inherited => vec![],
        }
        .into_iter()
        .map(str::to_owned)
        .collect();
        let text = |path: &Path| path.display().to_string();
        args.extend(match self {
            Init::Kubesup => {
                let args = [
                    text(&binary()),
                    "run".into(),
                    "-f".into(),
                    text(&dir.join("none")),
                ];
                let flags = [
                    "--name",
                    "bench",
                    "--once",
                    "--listen-http",
                    "none",
                    "--root",
                ];
                let flags = flags.map(str::to_owned);
                args.into_iter()
                    .chain(flags)
                    .chain([text(&dir.join("root")), "--".into()])
                    .collect::<Vec<_>>()
            }
            Init::Tini => vec!["tini".to_owned(), "-s".to_owned(), "--".to_owned()],
            Init::Dumb => vec!["dumb-init".to_owned()],
        });
        args.extend(["sh".to_owned(), "-c".to_owned(), script.to_owned()]);
        let mut command = Command::new(&args[0]);
        command
            .args(&args[1..])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        command
    }

    fn name(self) -> &'static str {
        match self {
            Init::Kubesup => "kubesup",
            Init::Tini => "tini",
            Init::Dumb => "dumb-init",
        }
    }
}

#[derive(Clone, Copy)]
enum Namespace {
    New,
    Inherited,
}

pub fn measure() -> Vec<Row> {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(dir.path().join("none")).expect("a directory");
    let notifier = FifoNotifier::new(dir.path(), "bell");
    let others: Vec<Init> = [Init::Tini, Init::Dumb]
        .into_iter()
        .filter(|init| is_installed(*init))
        .collect();
    let mut rows = Vec::new();
    for other in others {
        let (ours, theirs) = measure_interleaved(&dir, &notifier, other);
        let row = |what, unit, measured, compared| Row {
            label: what,
            measured,
            unit,
            compared: Some((compared, other.name())),
            budget: Budget::None,
        };
        rows.extend([
            row(
                "start → exec of the program",
                "ms",
                ours.start,
                theirs.start,
            ),
            row("program exit → init exit", "ms", ours.end, theirs.end),
            row(
                "resident memory with a sleeping program",
                "MiB",
                ours.memory,
                theirs.memory,
            ),
            row(
                "PID 1: CPU time to reap 2,000 orphans",
                "ms",
                ours.reaping,
                theirs.reaping,
            ),
        ]);
    }
    rows
}

fn is_installed(init: Init) -> bool {
    let found = Command::new(init.name()).arg("--version").output().is_ok();
    if !found {
        println!(
            "{} is not installed, skipping the comparison (Debian: apt-get install {})",
            init.name(),
            init.name()
        );
    }
    found
}

struct Measurements {
    start: f64,
    end: f64,
    memory: f64,
    reaping: f64,
}

/// Measures both inits alternately so that background load affects them equally.
fn measure_interleaved(
    dir: &TempDir,
    notifier: &FifoNotifier,
    other: Init,
) -> (Measurements, Measurements) {
    let mut all = [Init::Kubesup, other].map(|init| (init, [vec![], vec![], vec![], vec![]]));
    for round in 0..ROUNDS {
        for (init, samples) in &mut all {
            let (start, end) = run(*init, dir.path(), notifier);
            samples[0].push(start);
            samples[1].push(end);
            if round < BURST_ROUNDS {
                samples[2].push(memory(*init, dir.path(), notifier));
                samples[3].push(reaping(*init, dir.path(), notifier));
            }
        }
    }
    let [ours, theirs] = all.map(|(_, [start, end, memory, reaping])| Measurements {
        start: median(start),
        end: median(end),
        memory: median(memory),
        reaping: median(reaping),
    });
    (ours, theirs)
}

/// Returns the milliseconds until the program runs, and from the program's last write until the init exits.
fn run(init: Init, dir: &Path, notifier: &FifoNotifier) -> (f64, f64) {
    let started_at = Instant::now();
    let mut child = init
        .command(dir, &notifier.notify(), Namespace::Inherited)
        .spawn()
        .expect("an init");
    let notified_at = notifier.wait();
    let status = child.wait().expect("a child");
    let ended = Instant::now();
    assert!(status.success(), "{}: {status}", init.name());
    (
        millis(notified_at - started_at),
        millis(ended - notified_at),
    )
}

fn memory(init: Init, dir: &Path, notifier: &FifoNotifier) -> f64 {
    let script = format!("{}; exec sleep 1000", notifier.notify());
    let child = init.command(dir, &script, Namespace::Inherited).spawn();
    let running = Running(child.expect("an init"));
    notifier.wait();
    resident(running.0.id())
}

/// Returns the CPU time that PID 1 uses to reap the orphans.
fn reaping(init: Init, dir: &Path, notifier: &FifoNotifier) -> f64 {
    let notify = notifier.notify();
    // Each subshell exits immediately, so PID 1 adopts its `sleep`.
    let script = format!(
        "{notify}; sleep 0.3; i=0; while [ $i -lt {ORPHANS} ]; do (sleep 0.01 &); i=$((i+1)); done; sleep 0.3; {notify}; exec sleep 1000"
    );
    let child = init.command(dir, &script, Namespace::New).spawn();
    let running = Running(child.expect("an init"));
    notifier.wait();
    let first = child_of(running.0.id());
    let before = cpu_time(first);
    notifier.wait();
    millis(cpu_time(first).saturating_sub(before))
}

/// Returns the only child of `unshare`, which is PID 1 in the namespace.
fn child_of(pid: u32) -> u32 {
    wait_for("PID 1 of the namespace", Duration::from_secs(5), || {
        let path = format!("/proc/{pid}/task/{pid}/children");
        let text = std::fs::read_to_string(path).unwrap_or_default();
        text.split_whitespace()
            .next()
            .and_then(|pid| pid.parse().ok())
            .ok_or(text)
    })
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // On SIGTERM, tini, dumb-init and kubesup stop the program. `unshare` relies on `--kill-child`.
        let pid = rustix::process::Pid::from_raw(i32::try_from(self.0.id()).expect("a pid"));
        let _ = rustix::process::kill_process(pid.expect("a pid"), rustix::process::Signal::TERM);
        for _ in 0..100 {
            if matches!(self.0.try_wait(), Ok(Some(_))) {
                return;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
