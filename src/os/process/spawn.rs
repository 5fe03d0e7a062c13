//! Spawns a child process with its process group, environment and pipes.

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

use kubesup_settings::{private, truncate};
use nix::sys::signal::{SigSet, SigmaskHow};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use tokio::net::unix::pipe::Receiver;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::format::Format;
use super::output::{self, OutputMode, StreamCopier};
use super::reaper::{GroupRole, Processes};
use super::tail::Tails;
use super::terminal;
use super::text_watch::TextWatch;
use super::users::Ids;
use super::{arch, interpreter, launch};

/// The specification of a child process.
#[derive(Debug, Clone)]
pub struct ProcessSpec {
    /// A path, or a name that is looked up in `PATH`.
    pub program: PathBuf,
    /// Arguments, without the program.
    pub args: Vec<OsString>,
    /// Variables that override the inherited environment.
    pub env: Vec<(OsString, OsString)>,
    /// Variables to remove from the environment.
    pub env_remove: Vec<OsString>,
    /// The working directory. `None` inherits kubesup's directory.
    pub current_dir: Option<PathBuf>,
    /// The source of standard input.
    pub stdin: Stdin,
    /// The destination of the output.
    pub output: OutputMode,
    /// The format of the output.
    pub format: Format,
    /// A text to find in the output. Has no effect on inherited output.
    pub text_watches: Vec<TextWatch>,
    /// The user to run as. `None` uses kubesup's user.
    pub user: Option<Ids>,
    /// The role of the processes that remain in the group after the child exits.
    pub group_role: GroupRole,
}

impl ProcessSpec {
    /// Reads the start of the program and of its interpreters, which [`Processes::spawn`] would otherwise wait for.
    /// Blocks while their volume is stalled, so call this method on another thread.
    pub fn prefetch(&self) {
        let program = if self.program.components().count() > 1 {
            let directory = self.current_dir.as_deref().unwrap_or(Path::new("/"));
            Some(directory.join(&self.program))
        } else {
            let path = self.env.iter().rfind(|(name, _)| name == "PATH");
            let path = path.map(|(_, path)| path.clone());
            let path = path.or_else(|| std::env::var_os("PATH"));
            let name = self.program.to_string_lossy();
            interpreter::find(&name, path.as_deref(), None)
        };
        // The spawn reports any error.
        let _error = program.and_then(|program| interpreter::exec_error(&program, None));
    }
}

/// The standard input of a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Stdin {
    /// `/dev/null`.
    #[default]
    Null,
    /// kubesup's stdin, unless it is a terminal, which a background process cannot read. See [`OutputMode::Terminal`].
    Inherit,
}

/// An error from spawning a child. The message marks the program as private.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    /// The program or its interpreter does not exist.
    #[error(
        "cannot run {}: not found (or its #! interpreter is missing); check the path and the image",
        marked(program)
    )]
    NotFound {
        /// The program.
        program: PathBuf,
    },
    /// The file is not executable.
    #[error(
        "cannot run {}: {source}; check that the file has execute permission and is a binary or a script that starts \
         with #!, and that its volume is not mounted with noexec",
        marked(program)
    )]
    NotExecutable {
        /// The program.
        program: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The program was built for another architecture.
    #[error(
        "cannot run {}: it is built for {built_for}, but this node is {node}; use an image for {node}, or select \
         nodes with the label kubernetes.io/arch={built_for}",
        marked(program)
    )]
    WrongArchitecture {
        /// The program.
        program: PathBuf,
        /// The architecture of the program.
        built_for: &'static str,
        /// The architecture of this node.
        node: &'static str,
    },
    /// Any other operating system error.
    #[error("cannot run {}: {source}{}", marked(program), suggestion(source))]
    System {
        /// The program.
        program: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// Marks the program as private, because a command line with a quoting mistake puts its arguments there.
fn marked(program: &Path) -> String {
    private::mark(&program.to_string_lossy())
}

/// Returns a suggested fix for an error that has a common cause.
fn suggestion(source: &io::Error) -> &'static str {
    match source.kind() {
        io::ErrorKind::WouldBlock => {
            "; the container (kubelet podPidsLimit) or its user has reached the process limit"
        }
        _ => "",
    }
}

impl SpawnError {
    /// Returns the exit status that a shell would use: 127 if the program is missing, otherwise 126.
    pub fn exit_code(&self) -> i32 {
        match self {
            SpawnError::NotFound { .. } => 127,
            SpawnError::NotExecutable { .. }
            | SpawnError::WrongArchitecture { .. }
            | SpawnError::System { .. } => 126,
        }
    }
}

/// The exit status and the last output of a child.
#[derive(Debug)]
pub struct Exit {
    /// The status reported by the kernel.
    pub status: ExitStatus,
    /// The last bytes of a hook's stdout, at most 64 KiB.
    pub stdout_tail: Vec<u8>,
    /// The last bytes of a hook's stderr, at most 64 KiB.
    pub stderr_tail: Vec<u8>,
    /// The last bytes of stdout and stderr in arrival order, at most 8 KiB.
    pub tail: Vec<u8>,
    /// Output that is still being copied, because a background process holds the pipe or the reader is slow. Dropping
    /// the future closes the pipe.
    pub rest: Option<Copying>,
}

/// A future that copies the output of a child.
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
    /// Returns the exit code, or 128+n if signal n terminated the child.
    pub fn code(&self) -> i32 {
        self.status
            .code()
            .or_else(|| self.status.signal().map(|signal| 128 + signal))
            .unwrap_or(255)
    }

    /// Returns the last 20 lines of output, after a line that marks any cut. Lines are not truncated, because redaction
    /// would not recognize a partial secret.
    pub fn last_lines(&self) -> Vec<String> {
        let text = String::from_utf8_lossy(&self.tail);
        truncate::last_lines(text.lines().map(str::to_owned).collect(), LAST_LINES)
    }
}

/// Maximum number of output lines in a report about an exited hook or program.
const LAST_LINES: usize = 20;

/// A running child. Its output is copied while [`Child::finished`] is polled.
pub struct Child {
    /// The PID, which is also the process group ID.
    pub pid: i32,
    exit: oneshot::Receiver<ExitStatus>,
    copying: Copying,
    tails: Tails,
    /// Cancel this token after sending `SIGKILL` to the child's group, to shorten the wait for its pipes.
    pub killed: CancellationToken,
    /// Canceled when the output must stop waiting for a slow reader.
    late: CancellationToken,
    /// A pidfd that reports the exit even if no task polls `SIGCHLD`. `None` if the kernel or a sandbox does not allow
    /// pidfds.
    end: Option<Receiver>,
    processes: Processes,
}

/// How long kubesup waits for the pipes of an exited child to close. Later output is forwarded in the background.
///
/// The child's output arrives within this time, and a background process that holds the pipes must not delay
/// the exit.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long kubesup waits for the pipes to close after `SIGKILL`.
///
/// Killed processes write no more output. Any process that still holds the pipes has left the group and must
/// not delay shutdown.
const DRAIN_TIMEOUT_AFTER_KILL: Duration = Duration::from_millis(100);

impl Child {
    /// Forwards output until the child has exited and its pipes are drained.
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
        let drain_timeout = async {
            let killed = async {
                killed.cancelled().await;
                tokio::time::sleep(DRAIN_TIMEOUT_AFTER_KILL).await;
            };
            let _either = tokio::time::timeout(DRAIN_TIMEOUT, killed).await;
        };
        // The pipes close quickly unless another process holds them open.
        let all = copied
            || tokio::select! {
                biased;
                () = &mut copying => true,
                () = drain_timeout => false,
            };
        let rest = if all {
            None
        } else {
            // Otherwise, unread output would leak two pipes for each exited child.
            late.cancel();
            Some(copying)
        };
        Exit {
            // The reaper is dropped only when kubesup exits.
            status: status.unwrap_or_else(|_| ExitStatus::from_raw(0xff00)),
            stdout_tail: tails.stdout.take(),
            stderr_tail: tails.stderr.take(),
            tail: tails.both.take(),
            rest,
        }
    }
}

impl Processes {
    /// Spawns a child and registers it in the table without yielding.
    pub fn spawn(&self, command: &ProcessSpec) -> Result<Child, SpawnError> {
        spawn(command, self)
    }
}

/// Spawns and registers the child, and creates the futures that copy its output.
fn spawn(command: &ProcessSpec, processes: &Processes) -> Result<Child, SpawnError> {
    let system = |source: io::Error| SpawnError::System {
        program: command.program.clone(),
        source,
    };
    let (mut prepared, error_pipe) = match &command.user {
        None => {
            let mut prepared = std::process::Command::new(&command.program);
            prepared.args(&command.args);
            (prepared, None)
        }
        Some(ids) => {
            let program = command.program.as_os_str();
            let (prepared, error_pipe) =
                launch::command(ids, program, &command.args).map_err(system)?;
            (prepared, Some(error_pipe))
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
    let mut copies: Vec<StreamCopier> = Vec::new();
    if !matches!(command.output, OutputMode::Inherit | OutputMode::Terminal) {
        let (stdout, child_stdout) = pipe().map_err(system)?;
        let (stderr, child_stderr) = pipe().map_err(system)?;
        if let Some(Ids { uid, gid, .. }) = &command.user {
            // Otherwise, the child could not reopen `/dev/stdout`.
            for end in [&child_stdout, &child_stderr] {
                chown(end, *uid, *gid).map_err(system)?;
            }
        }
        prepared
            .stdout(Stdio::from(child_stdout))
            .stderr(Stdio::from(child_stderr));
        copies.extend(output::copiers(
            &command.output,
            [stdout, stderr],
            &tails,
            &command.format,
            &command.text_watches,
            &late,
        ));
    }
    let child = match error_pipe {
        None => launch::retry_if_busy(|| start_unmasked(&mut prepared)),
        Some(error_pipe) => start_as(prepared, error_pipe),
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
    Ok(Child {
        pid,
        exit: processes.adopt(pid, command.group_role),
        copying: Copying(Box::pin(copying)),
        tails,
        killed: CancellationToken::new(),
        late,
        end: open_pidfd(pid),
        processes: processes.clone(),
    })
}

fn inherits(stdin: Stdin) -> bool {
    stdin == Stdin::Inherit && !io::stdin().is_terminal()
}

/// Returns a pidfd, wrapped as a pipe receiver, that becomes readable when the child exits. The child is not yet
/// reaped, so its PID is valid.
fn open_pidfd(pid: i32) -> Option<Receiver> {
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

/// Spawns the launcher and waits until it executes the program or reports an error.
fn start_as(
    mut prepared: std::process::Command,
    error_pipe: launch::ErrorPipe,
) -> io::Result<std::process::Child> {
    let named = |error: io::Error| io::Error::other(format!("cannot start the launcher: {error}"));
    let child = start_unmasked(&mut prepared).map_err(named)?;
    error_pipe.wait()?;
    Ok(child)
}

/// Spawns with an empty signal mask, because the child inherits the mask. A handler receives any `SIGCHLD` in the
/// meantime.
fn start_unmasked(command: &mut std::process::Command) -> io::Result<std::process::Child> {
    let before = SigSet::empty().thread_swap_mask(SigmaskHow::SIG_SETMASK)?;
    let started = command.spawn();
    before.thread_set_mask()?;
    started
}

/// `ENOEXEC`: a script without `#!`, or a binary for another architecture.
const ENOEXEC: i32 = 8;

fn classify(command: &ProcessSpec, source: io::Error) -> SpawnError {
    let program = command.program.clone();
    match source.kind() {
        io::ErrorKind::NotFound => SpawnError::NotFound { program },
        io::ErrorKind::PermissionDenied => SpawnError::NotExecutable { program, source },
        _ if source.raw_os_error() == Some(ENOEXEC) => match architecture_mismatch(&program) {
            Some((built_for, node)) => SpawnError::WrongArchitecture {
                program,
                built_for,
                node,
            },
            None => SpawnError::NotExecutable { program, source },
        },
        _ => SpawnError::System { program, source },
    }
}

/// Returns the architectures of the program and the node if they differ.
fn architecture_mismatch(program: &Path) -> Option<(&'static str, &'static str)> {
    let node = arch::host();
    let built_for = if program.components().count() > 1 {
        arch::of(program)
    } else {
        let path = std::env::var_os("PATH");
        let found = interpreter::find(program.to_str()?, path.as_deref(), None)?;
        arch::of(&found)
    }?;
    (built_for != node).then_some((built_for, node))
}

/// Creates a pipe with an asynchronous read end for kubesup and a blocking write end for the child.
fn pipe() -> io::Result<(Receiver, OwnedFd)> {
    let (reader, writer) = pipe_with(PipeFlags::CLOEXEC)?;
    Ok((Receiver::from_owned_fd(reader)?, writer))
}
