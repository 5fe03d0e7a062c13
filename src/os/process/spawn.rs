//! Owns the start of one child: its process group, its environment, its pipes. Never waits for it.

use std::ffi::OsString;
use std::future::Future;
use std::io::{self, IsTerminal as _};
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::{ExitStatus, Stdio};
use std::task::{Context, Poll};
use std::time::Duration;

use nix::sys::signal::{SigSet, SigmaskHow};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use tokio::net::unix::pipe::Receiver;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::format::Format;
use super::output::{self, Copy, OutputMode};
use super::reaper::{Leaves, Processes};
use super::tail::Tails;
use super::terminal;
use super::users::Ids;
use super::{interpreter, launch, machine};

/// What to start, and how.
#[derive(Debug, Clone)]
pub struct ProcessSpec {
    /// A path, or a name that is looked up in `PATH`.
    pub program: PathBuf,
    /// Arguments, without the program.
    pub args: Vec<OsString>,
    /// Laid over the inherited environment.
    pub env: Vec<(OsString, OsString)>,
    /// Taken out of it.
    pub env_remove: Vec<OsString>,
    /// The working directory; the inherited one without it.
    pub current_dir: Option<PathBuf>,
    /// What it reads.
    pub stdin: Stdin,
    /// Where its output goes.
    pub output: OutputMode,
    /// How its output is shown.
    pub format: Format,
    /// Who it runs as; without it as we do.
    pub user: Option<Ids>,
    /// What the rest of its group is when it has ended.
    pub leaves: Leaves,
}

/// What a child reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Stdin {
    /// Nothing.
    #[default]
    Null,
    /// Our stdin, unless that is a terminal: in the background nobody may read one ([`OutputMode::Terminal`] is for that).
    Inherit,
}

/// Why a child was not started.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    /// There is no such program.
    #[error("cannot run {}: not found (or the interpreter in its first line is not); check the path and the image", program.display())]
    NotFound {
        /// The program.
        program: PathBuf,
    },
    /// It is no program.
    #[error("cannot run {}: {source}; is it a program, or a script with #! in its first line, with the run bit set", program.display())]
    NotExecutable {
        /// The program.
        program: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// It is one for another machine.
    #[error(
        "cannot run {}: it is built for {built_for}, and this node is {node}; use an image for {node}, or nodes with the label \
         kubernetes.io/arch={built_for}",
        program.display()
    )]
    Foreign {
        /// The program.
        program: PathBuf,
        /// Its kind of machine.
        built_for: &'static str,
        /// Ours.
        node: &'static str,
    },
    /// The system refuses.
    #[error("cannot run {}: {source}{}", program.display(), remedy(source))]
    System {
        /// The program.
        program: PathBuf,
        /// Why.
        source: io::Error,
    },
}

/// What to do about a refusal that has one usual cause.
fn remedy(source: &io::Error) -> &'static str {
    match source.kind() {
        io::ErrorKind::WouldBlock => {
            "; the container has as many processes as it may (the kubelet's podPidsLimit), or its user has"
        }
        _ => "",
    }
}

impl SpawnError {
    /// What a shell would end with: 127 for what is not there, 126 for what cannot be run.
    pub fn exit_code(&self) -> i32 {
        match self {
            SpawnError::NotFound { .. } => 127,
            SpawnError::NotExecutable { .. }
            | SpawnError::Foreign { .. }
            | SpawnError::System { .. } => 126,
        }
    }
}

/// How a child ended, with the last of its output.
#[derive(Debug)]
pub struct Exit {
    /// The status that the kernel gave.
    pub status: ExitStatus,
    /// The last bytes of stdout, at most 8 KiB.
    pub stdout_tail: Vec<u8>,
    /// The last bytes of both as they came, at most 8 KiB.
    pub tail: Vec<u8>,
    /// Output that still flows: somebody in the background holds the pipe, or our reader is slow. Whoever drops it closes
    /// the pipe.
    pub rest: Option<Copying>,
}

/// Output on its way.
pub struct Copying(Pin<Box<dyn Future<Output = ()>>>);

impl Future for Copying {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}

impl std::fmt::Debug for Copying {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Copying")
    }
}

impl Exit {
    /// The exit code; 128+n for signal n.
    pub fn code(&self) -> i32 {
        self.status
            .code()
            .or_else(|| self.status.signal().map(|signal| 128 + signal))
            .unwrap_or(255)
    }

    /// The last lines of its output, at most 20. They are not shortened: a part of a secret would not be known for one.
    pub fn last_lines(&self) -> Vec<String> {
        let text = String::from_utf8_lossy(&self.tail);
        let lines: Vec<&str> = text.lines().collect();
        let first = lines.len().saturating_sub(LAST_LINES);
        let last = lines.into_iter().skip(first);
        last.map(str::to_owned).collect()
    }
}

/// Lines of a child's last output that reports have.
///
/// Limit: enough to see why something ended.
/// At it: the older ones are left out.
const LAST_LINES: usize = 20;

/// A child that runs. Its output flows while [`Child::finished`] is polled.
pub struct Child {
    /// Its pid, and its process group's id.
    pub pid: i32,
    exit: oneshot::Receiver<ExitStatus>,
    copying: Copying,
    tails: Tails,
    /// To be cancelled when it gets KILL, with its group: then its end does not wait long for its pipes.
    pub killed: CancellationToken,
    /// Its output need not wait for a reader of ours any more.
    late: CancellationToken,
    /// Tells its end though CHLD is looked at only now and then when much ends, orphans or hooks; `None` where the kernel has no
    /// such descriptor or a sandbox refuses it.
    end: Option<Receiver>,
    processes: Processes,
}

/// After the exit the pipes are read for at most this long: what the child wrote has arrived by then, and something in the
/// background that holds them open must not keep the child "running".
///
/// Limit: what the child wrote has arrived by then.
/// At it: the job counts as ended, and the rest of its output is passed on beside it.
const DRAIN: Duration = Duration::from_millis(500);
/// The same after a KILL: who still holds the pipes has left the group, and a stop has its time to keep.
///
/// Limit: what was killed writes nothing more, and what it wrote is in the pipe.
/// At it: as without a KILL.
const DRAIN_KILLED: Duration = Duration::from_millis(100);

impl Child {
    /// Passes output on until the child has ended and its pipes are empty.
    pub async fn finished(self) -> Exit {
        let Child {
            pid,
            mut exit,
            mut copying,
            tails,
            killed,
            late,
            end,
            processes,
        } = self;
        let ended = async move {
            match end {
                Some(end) => drop(end.readable().await),
                None => std::future::pending().await,
            }
        };
        tokio::pin!(ended);
        let mut reaped = false;
        let mut copied = false;
        let status = loop {
            tokio::select! {
                status = &mut exit => break status,
                () = &mut copying, if !copied => copied = true,
                () = &mut ended, if !reaped => {
                    reaped = true;
                    processes.reap_child(pid);
                }
            }
        };
        let enough = async {
            let killed = async {
                killed.cancelled().await;
                tokio::time::sleep(DRAIN_KILLED).await;
            };
            let _either = tokio::time::timeout(DRAIN, killed).await;
        };
        // Either all has been read soon, or somebody else holds the pipe.
        let all = copied
            || tokio::select! {
                biased;
                () = &mut copying => true,
                () = enough => false,
            };
        let rest = if all {
            None
        } else {
            // What nobody reads would stay for good, and with it two pipes of each child that has ended.
            late.cancel();
            Some(copying)
        };
        Exit {
            // The reaper is gone only when the program ends.
            status: status.unwrap_or_else(|_| ExitStatus::from_raw(0xff00)),
            stdout_tail: tails.stdout.take(),
            tail: tails.both.take(),
            rest,
        }
    }
}

/// A child that was started and is not in the table yet.
pub(super) struct Spawned {
    pub(super) pid: i32,
    copying: Copying,
    tails: Tails,
    /// Its output need not wait for a reader of ours any more.
    late: CancellationToken,
    end: Option<Receiver>,
}

impl Spawned {
    pub(super) fn into_child(
        self,
        exit: oneshot::Receiver<ExitStatus>,
        processes: Processes,
    ) -> Child {
        let Spawned {
            pid,
            copying,
            tails,
            late,
            end,
        } = self;
        Child {
            pid,
            exit,
            copying,
            tails,
            killed: CancellationToken::new(),
            late,
            end,
            processes,
        }
    }
}

impl Processes {
    /// Starts a child. It is in the table before anything else can run.
    pub fn spawn(&self, command: &ProcessSpec) -> Result<Child, SpawnError> {
        let spawned = spawn(command)?;
        let exit = self.adopt(spawned.pid, command.leaves);
        Ok(spawned.into_child(exit, self.clone()))
    }
}

/// Starts the child and the futures that carry its output.
fn spawn(command: &ProcessSpec) -> Result<Spawned, SpawnError> {
    let system = |source: io::Error| SpawnError::System {
        program: command.program.clone(),
        source,
    };
    let (mut prepared, news) = match &command.user {
        None => {
            let mut prepared = std::process::Command::new(&command.program);
            prepared.args(&command.args);
            (prepared, None)
        }
        Some(ids) => {
            let program = command.program.as_os_str();
            let (prepared, news) = launch::command(ids, program, &command.args).map_err(system)?;
            (prepared, Some(news))
        }
    };
    prepared.process_group(0);
    if command.output != OutputMode::Terminal && !inherits(command.stdin) {
        prepared.stdin(Stdio::null());
    }
    prepared.envs(command.env.iter().map(|(name, value)| (name, value)));
    for name in &command.env_remove {
        prepared.env_remove(name);
    }
    if let Some(directory) = &command.current_dir {
        prepared.current_dir(directory);
    }
    let tails = Tails::default();
    let late = CancellationToken::new();
    let mut copies: Vec<Copy> = Vec::new();
    if !matches!(command.output, OutputMode::Inherit | OutputMode::Terminal) {
        let (stdout, child_stdout) = pipe().map_err(system)?;
        let (stderr, child_stderr) = pipe().map_err(system)?;
        if let Some(Ids { uid, gid, .. }) = &command.user {
            // Else the child could not open /dev/stdout anew.
            for end in [&child_stdout, &child_stderr] {
                chown(end, *uid, *gid).map_err(system)?;
            }
        }
        prepared
            .stdout(Stdio::from(child_stdout))
            .stderr(Stdio::from(child_stderr));
        copies.extend(output::copies(
            &command.output,
            [stdout, stderr],
            &tails,
            &command.format,
            &late,
        ));
    }
    let child = match news {
        None => launch::when_not_busy(|| start_unmasked(&mut prepared)),
        Some(news) => start_as(prepared, news),
    };
    let child = child.map_err(|source| classify(command, source))?;
    // `std::process::Child` neither waits nor kills when it is dropped.
    let pid = i32::try_from(child.id()).unwrap_or(i32::MAX);
    let copying = async move {
        futures::future::join_all(copies.into_iter().map(|copy| copy.run(pid))).await;
    };
    if command.output == OutputMode::Terminal {
        terminal::hand_over(pid);
    }
    Ok(Spawned {
        pid,
        copying: Copying(Box::pin(copying)),
        tails,
        late,
        end: end_of(pid),
    })
}

fn inherits(stdin: Stdin) -> bool {
    stdin == Stdin::Inherit && !io::stdin().is_terminal()
}

/// No pipe, but waited for as one: readable when the child has ended. It is not reaped yet, so that the number is its own.
fn end_of(pid: i32) -> Option<Receiver> {
    let pid = Pid::from_raw(pid)?;
    let descriptor = pidfd_open(pid, PidfdFlags::NONBLOCK).ok()?;
    Receiver::from_owned_fd_unchecked(descriptor).ok()
}

fn chown(end: &OwnedFd, uid: u32, gid: u32) -> io::Result<()> {
    let (uid, gid) = (
        rustix::fs::Uid::from_raw(uid),
        rustix::fs::Gid::from_raw(gid),
    );
    Ok(rustix::fs::fchown(end, Some(uid), Some(gid))?)
}

/// Starts the launcher, which becomes the user and then the program, and waits until it has or says why not.
fn start_as(
    mut prepared: std::process::Command,
    news: launch::News,
) -> io::Result<std::process::Child> {
    let named = |error: io::Error| io::Error::other(format!("the launcher: {error}"));
    let child = start_unmasked(&mut prepared).map_err(named)?;
    news.wait()?;
    Ok(child)
}

/// Without the mask of this thread, which the child would inherit. CHLD that comes meanwhile has a handler (`deaths`).
fn start_unmasked(command: &mut std::process::Command) -> io::Result<std::process::Child> {
    let before = SigSet::empty().thread_swap_mask(SigmaskHow::SIG_SETMASK)?;
    let started = command.spawn();
    before.thread_set_mask()?;
    started
}

/// The kernel's ENOEXEC: a script without `#!`, or a program for another machine.
const ENOEXEC: i32 = 8;

fn classify(command: &ProcessSpec, source: io::Error) -> SpawnError {
    let program = command.program.clone();
    match source.kind() {
        io::ErrorKind::NotFound => SpawnError::NotFound { program },
        io::ErrorKind::PermissionDenied => SpawnError::NotExecutable { program, source },
        _ if source.raw_os_error() == Some(ENOEXEC) => match foreign(&program) {
            Some((built_for, node)) => SpawnError::Foreign {
                program,
                built_for,
                node,
            },
            None => SpawnError::NotExecutable { program, source },
        },
        _ => SpawnError::System { program, source },
    }
}

/// For which kind of machine it is built, and which this is, when these are two.
fn foreign(program: &Path) -> Option<(&'static str, &'static str)> {
    let node = machine::own();
    let built_for = if program.components().count() > 1 {
        machine::of(program)
    } else {
        let path = std::env::var_os("PATH");
        let found = interpreter::find(program.to_str()?, path.as_deref(), None)?;
        machine::of(&found)
    }?;
    (built_for != node).then_some((built_for, node))
}

/// A pipe: our end for the runtime, the child's end as it expects it (blocking).
fn pipe() -> io::Result<(Receiver, OwnedFd)> {
    let (ours, childs) = pipe_with(PipeFlags::CLOEXEC)?;
    Ok((Receiver::from_owned_fd(ours)?, childs))
}
