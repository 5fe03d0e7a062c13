//! Removes all processes and files of a benchmark run, even if the run fails or is interrupted.

use std::fs;
use std::process::exit;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, kill_process, set_child_subreaper};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use crate::support::block_on;

/// The environment variable that marks the measuring child process.
const CHILD_MARKER: &str = "FLEET_IS_KEPT";
/// The exit status of a Rust program after a panic.
const PANIC_STATUS: i32 = 101;

/// Runs `measure` in a child process with a dedicated temporary directory. This process acts as a subreaper and kills
/// all remaining descendants afterward. Only then does it remove the directory.
pub fn run_with_cleanup(measure: impl FnOnce()) {
    if std::env::var_os(CHILD_MARKER).is_some() {
        // Exit without unwinding, so that no destructor removes files that the supervisors still use.
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            report(panic);
            exit(PANIC_STATUS);
        }));
        return measure();
    }
    set_child_subreaper(Some(getpid())).expect("the process becomes a subreaper");
    let dir = tempfile::tempdir().expect("a directory");
    let code = block_on(async {
        let program = std::env::current_exe().expect("the current executable");
        // Install the handlers before spawning the child.
        let mut interrupts = [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
        ]
        .map(|kind| signal(kind).expect("a signal handler"));
        let [interrupt, terminate, hang_up] = &mut interrupts;
        let mut measuring = Command::new(program)
            .args(std::env::args_os().skip(1))
            .env(CHILD_MARKER, "")
            .env("TMPDIR", dir.path())
            .spawn()
            .expect("a process");
        tokio::select! {
            status = measuring.wait() => status.ok().and_then(|status| status.code()).unwrap_or(1),
            _ = interrupt.recv() => 130,
            _ = terminate.recv() => 143,
            _ = hang_up.recv() => 129,
        }
    });
    // Killing a process reparents its children to this process, so repeat until no child remains.
    loop {
        let remaining = children();
        if remaining.is_empty() {
            break;
        }
        for pid in remaining {
            // The process can already have exited.
            let _ = kill_process(pid, Signal::KILL);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    // `exit` does not run destructors.
    drop(dir);
    exit(code);
}

/// Returns the live children of this process, including adopted orphans.
fn children() -> Vec<Pid> {
    let own_pid = getpid().to_string();
    let processes = fs::read_dir("/proc").expect("/proc").flatten();
    let children = processes.filter_map(|process| {
        let pid = process.file_name().to_str()?.parse().ok()?;
        let stat = fs::read_to_string(process.path().join("stat")).ok()?;
        // The command name is in parentheses and can itself contain parentheses.
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        let is_dead = fields.next()? == "Z";
        (!is_dead && fields.next()? == own_pid).then(|| Pid::from_raw(pid))?
    });
    children.collect()
}
