//! Compares kubesup with minimal init programs by running the same workloads under kubesup, tini and dumb-init.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::measure::{Budget, FifoNotifier, Row, median, millis, resident};
use crate::support::kubesup::binary;

const ROUNDS: u32 = 20;
const MEMORY_ROUNDS: u32 = 3;

/// An init program that wraps a command.
#[derive(Clone, Copy)]
enum Init {
    Kubesup,
    Tini,
    Dumb,
}

impl Init {
    /// Returns a command that runs `sh -c SCRIPT` under the init.
    fn command(self, dir: &Path, script: &str) -> Command {
        let text = |path: &Path| path.display().to_string();
        let mut args = match self {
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
        };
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
}

/// Measures both inits alternately so that background load affects them equally.
fn measure_interleaved(
    dir: &TempDir,
    notifier: &FifoNotifier,
    other: Init,
) -> (Measurements, Measurements) {
    let mut all = [Init::Kubesup, other].map(|init| (init, [vec![], vec![], vec![]]));
    for round in 0..ROUNDS {
        for (init, samples) in &mut all {
            let (start, end) = run(*init, dir.path(), notifier);
            samples[0].push(start);
            samples[1].push(end);
            if round < MEMORY_ROUNDS {
                samples[2].push(memory(*init, dir.path(), notifier));
            }
        }
    }
    let [ours, theirs] = all.map(|(_, [start, end, memory])| Measurements {
        start: median(start),
        end: median(end),
        memory: median(memory),
    });
    (ours, theirs)
}

/// Returns the milliseconds until the program runs, and from the program's last write until the init exits.
fn run(init: Init, dir: &Path, notifier: &FifoNotifier) -> (f64, f64) {
    let started_at = Instant::now();
    let mut child = init
        .command(dir, &notifier.notify())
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
    let child = init.command(dir, &script).spawn();
    let running = Running(child.expect("an init"));
    notifier.wait();
    resident(running.0.id())
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // On SIGTERM, tini, dumb-init and kubesup stop the program.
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
