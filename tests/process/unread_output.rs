//! Tests that kubesup buffers or drops output and keeps working when its stdout and stderr are not being read.
#![expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]

use std::io::Read as _;
use std::net::Shutdown;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::support::kubesup::{binary_for_any_user, http_get};
use crate::support::package::{TestDir, demo_package};
use crate::support::port::Port;
use crate::support::{WAIT_TIMEOUT, wait_for};

/// The destination of kubesup's stdout and stderr.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Destination {
    /// A separate pipe for each stream.
    Pipes,
    /// `2>&1`.
    OnePipe,
    /// A socket for each stream. kubesup cannot reopen a socket.
    Sockets,
    /// A pipe for each stream that another user owns, so kubesup cannot reopen the pipe.
    ForeignPipes,
}

/// A kubesup process whose output streams are open but not read.
struct BlockedKubesup {
    child: Child,
    /// The read ends.
    readers: Vec<OwnedFd>,
    /// The write ends, used to check whether the streams are full.
    writers: Vec<OwnedFd>,
    port: Port,
    dir: TestDir,
}

/// A program that prints more than all buffers can hold.
const PROGRAM: &str = "#!/bin/sh\nfor stream in 1 2; do yes 'a line of the program' | head -c 5000000 >&$stream & done\nexec sleep 1000\n";
/// A hook that prints more than a pipe can hold to both streams.
const RECONFIGURE: &str = "#!/bin/sh\nhead -c 200000 /dev/zero | tr '\\0' h\nhead -c 200000 /dev/zero | tr '\\0' h >&2\necho end >> {{pkg.svc_var_path}}/reconfigured\n";
/// The longest acceptable delay on a busy machine.
const DEADLINE: Duration = Duration::from_secs(8);

fn ends(destination: Destination) -> (Vec<OwnedFd>, Vec<OwnedFd>) {
    let pair = || match destination {
        Destination::Sockets => {
            let (reader, writer) = UnixStream::pair().expect("sockets");
            reader.shutdown(Shutdown::Write).expect("a socket");
            (OwnedFd::from(reader), OwnedFd::from(writer))
        }
        _ => rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC).expect("a pipe"),
    };
    let count = if destination == Destination::OnePipe {
        1
    } else {
        2
    };
    (0..count).map(|_| pair()).unzip()
}

fn edit(dir: &TestDir, greeting: &str) {
    let text = format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: demo-config}}\ndata: {{greeting: {greeting}}}\n---\n\
         apiVersion: v1\nkind: Pod\nmetadata: {{name: demo, annotations: {{kubesup.dev/config: demo-config}}}}\n\
         spec: {{terminationGracePeriodSeconds: 6, containers: [{{name: demo}}]}}\n"
    );
    dir.write("demo.yaml", &text);
}

impl BlockedKubesup {
    fn start(destination: Destination, flags: &[&str]) -> BlockedKubesup {
        let dir = demo_package();
        dir.write("hooks/run", PROGRAM);
        dir.write("hooks/reconfigure", RECONFIGURE);
        edit(&dir, "hi");
        let root = dir.path().join("root");
        std::fs::create_dir(&root).expect("a root directory");
        let port = Port::reserve();
        let (readers, writers) = ends(destination);
        let mut command = Command::new(binary_for_any_user());
        if destination == Destination::ForeignPipes {
            command.uid(65534).gid(65534);
            for path in [dir.path(), root.as_path()] {
                std::os::unix::fs::chown(path, Some(65534), Some(65534)).expect("root");
            }
        }
        let end = |index: usize| {
            let writer = writers.get(index).or(writers.first()).expect("a write end");
            Stdio::from(writer.try_clone().expect("a descriptor"))
        };
        command
            .args([
                "run",
                "--listen-http",
                &port.address(),
                "--termination-log",
                "none",
            ])
            .args(["--debounce", "0s", "--name", "demo"])
            .args(flags)
            .arg("--root")
            .arg(&root)
            .arg("-f")
            .arg(dir.path())
            .stdin(Stdio::null())
            .stdout(end(0))
            .stderr(end(1))
            .process_group(0);
        let child = command.spawn().expect("kubesup");
        BlockedKubesup {
            child,
            readers,
            writers,
            port,
            dir,
        }
    }

    fn are_full(&self) -> bool {
        self.writers.iter().all(|writer| {
            let mut ends = [PollFd::new(writer, PollFlags::OUT)];
            let now = Timespec {
                tv_sec: 0,
                tv_nsec: 0,
            };
            poll(&mut ends, Some(&now)).expect("poll succeeds") == 0
        })
    }

    fn wait_livez(&self) {
        wait_for("/livez responds", DEADLINE, || {
            match http_get(&self.port.address(), "/livez") {
                Ok((200, _)) => Ok(()),
                other => Err(other.map(|response| response.0).map_err(|e| e.kind())),
            }
        });
    }

    fn read(&self, path: &str) -> String {
        let path = self.dir.path().join("root/svc/demo").join(path);
        std::fs::read_to_string(path).unwrap_or_default()
    }

    fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, signal).expect("kubesup is running");
    }

    fn wait_exit(&mut self) {
        let child = &mut self.child;
        let status = wait_for("kubesup exits in time", DEADLINE, || {
            child.try_wait().expect("a child").ok_or("still running")
        });
        assert!(status.signal().is_none(), "{status:?}");
    }

    /// Reads each stream to EOF.
    fn drain(&mut self) -> Vec<String> {
        self.writers.clear();
        let texts = self.readers.drain(..).map(|reader| {
            let mut bytes = Vec::new();
            std::fs::File::from(reader)
                .read_to_end(&mut bytes)
                .expect("output");
            String::from_utf8_lossy(&bytes).into_owned()
        });
        texts.collect()
    }
}

impl Drop for BlockedKubesup {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        // Kill the processes that a hanging kubesup leaves behind.
        let pid = rustix::process::Pid::from_child(&self.child);
        let _ = rustix::process::kill_process_group(pid, rustix::process::Signal::KILL);
        for pid in descendants(self.dir.path()) {
            if let Some(pid) = rustix::process::Pid::from_raw(pid) {
                let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
            }
        }
    }
}

/// Returns the processes whose command line contains `dir`.
fn descendants(dir: &Path) -> Vec<i32> {
    let name = dir.display().to_string();
    let entries = std::fs::read_dir("/proc").expect("/proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| {
        let text = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&text).contains(&name)
    })
    .collect()
}

/// Fills both streams, then makes kubesup log, apply edits and stop.
fn run_scenario(destination: Destination, flags: &[&str]) {
    let label = format!("{destination:?} {flags:?}");
    let mut blocked = BlockedKubesup::start(destination, flags);
    wait_for(
        &format!("{label}: the streams are full"),
        WAIT_TIMEOUT,
        || {
            if blocked.are_full() { Ok(()) } else { Err(()) }
        },
    );
    // Make kubesup log several times.
    for round in 0..3 {
        blocked.signal(rustix::process::Signal::HUP);
        edit(&blocked.dir, &format!("hey{round}"));
        wait_for(&format!("{label}: the edit is rendered"), DEADLINE, || {
            let text = blocked.read("config/app.conf");
            if text.contains(&format!("hey{round}")) {
                Ok(())
            } else {
                Err(text)
            }
        });
        blocked.wait_livez();
    }
    wait_for(&format!("{label}: the hook has run"), DEADLINE, || {
        let text = blocked.read("var/reconfigured");
        if text.ends_with("end\n") {
            Ok(())
        } else {
            Err(text)
        }
    });
    blocked.signal(rustix::process::Signal::TERM);
    blocked.wait_exit();
}

#[test]
fn full_pipes_do_not_block_probes_edits_shutdown() {
    for format in ["plain", "habitat", "json"] {
        run_scenario(Destination::Pipes, &["--log-format", format]);
        run_scenario(Destination::OnePipe, &["--log-format", format]);
    }
}

#[test]
fn full_inherited_pipe_does_not_block_kubesup() {
    run_scenario(Destination::Pipes, &["--output", "inherit"]);
    run_scenario(Destination::OnePipe, &["--output", "inherit"]);
}

#[test]
#[ignore = "needs root: run make test-system"]
fn full_sockets_and_foreign_pipes_do_not_block() {
    run_scenario(Destination::Sockets, &[]);
    run_scenario(Destination::ForeignPipes, &[]);
    run_scenario(Destination::ForeignPipes, &["--output", "inherit"]);
}

#[test]
fn lost_lines_are_reported_when_output_resumes() {
    let mut blocked = BlockedKubesup::start(Destination::OnePipe, &["--output", "inherit"]);
    wait_for("the streams are full", WAIT_TIMEOUT, || {
        if blocked.are_full() { Ok(()) } else { Err(()) }
    });
    // Overflow the buffer: each edit logs at least one line, and each hook run prints 400 kB.
    for round in 0..4 {
        edit(&blocked.dir, &format!("hey{round}"));
        wait_for("the hook has run", DEADLINE, || {
            let runs = blocked.read("var/reconfigured").lines().count();
            if runs > round { Ok(()) } else { Err(runs) }
        });
    }
    let reader = blocked
        .readers
        .first()
        .expect("a pipe")
        .try_clone()
        .expect("a pipe");
    let reader_thread = std::thread::spawn(move || {
        let mut bytes = Vec::new();
        std::fs::File::from(reader)
            .read_to_end(&mut bytes)
            .expect("output");
        String::from_utf8_lossy(&bytes).into_owned()
    });
    wait_for("output resumes", WAIT_TIMEOUT, || {
        if blocked.are_full() { Err(()) } else { Ok(()) }
    });
    edit(&blocked.dir, "last");
    wait_for("the hook has run for the last edit", DEADLINE, || {
        let runs = blocked.read("var/reconfigured").lines().count();
        if runs > 4 { Ok(()) } else { Err(runs) }
    });
    blocked.signal(rustix::process::Signal::TERM);
    blocked.wait_exit();
    blocked.drain();
    let text = reader_thread.join().expect("the output");
    let lost = text.lines().find(|line| line.contains(" lines lost"));
    assert!(
        lost.is_some(),
        "{}",
        text.replace("a line of the program\n", "").replace('h', "")
    );
}

#[test]
#[ignore = "needs root: run make test-system"]
fn startup_error_exits_when_stderr_is_full() {
    for destination in [
        Destination::OnePipe,
        Destination::Sockets,
        Destination::ForeignPipes,
    ] {
        let (_readers, writers) = ends(destination);
        let writer = writers.last().expect("a write end");
        fill(writer);
        let mut command = Command::new(binary_for_any_user());
        if destination == Destination::ForeignPipes {
            command.uid(65534).gid(65534);
        }
        let mut child = command
            .args(["run", "--no-such-flag"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(writer.try_clone().expect("a descriptor"))
            .spawn()
            .expect("kubesup");
        let status = wait_for(&format!("{destination:?}: kubesup exits"), DEADLINE, || {
            child.try_wait().expect("a child").ok_or("still running")
        });
        assert_eq!(status.code(), Some(64), "{destination:?}");
    }
}

/// Writes until the stream is full, then restores the descriptor flags.
fn fill(writer: &OwnedFd) {
    let flags = rustix::fs::fcntl_getfl(writer).expect("flags");
    rustix::fs::fcntl_setfl(writer, flags | rustix::fs::OFlags::NONBLOCK).expect("flags");
    while rustix::io::write(writer.as_fd(), &[b'x'; 1000]).is_ok() {}
    while rustix::io::write(writer.as_fd(), b"x").is_ok() {}
    rustix::fs::fcntl_setfl(writer, flags).expect("flags");
}

#[test]
fn shared_descriptors_stay_blocking() {
    let mut blocked = BlockedKubesup::start(Destination::OnePipe, &["--output", "inherit"]);
    wait_for("the streams are full", WAIT_TIMEOUT, || {
        if blocked.are_full() { Ok(()) } else { Err(()) }
    });
    let flags =
        rustix::fs::fcntl_getfl(blocked.writers.first().expect("a write end")).expect("flags");
    assert!(!flags.contains(rustix::fs::OFlags::NONBLOCK), "{flags:?}");
    blocked.signal(rustix::process::Signal::TERM);
    blocked.wait_exit();
}
