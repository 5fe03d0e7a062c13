//! The launcher: a separate kubesup process that switches to the service user and then executes the program.
//!
//! The service user can signal, stop or limit any process that runs as that user. The switch therefore happens in a
//! disposable, single-threaded process and never in the supervisor.

use std::ffi::{CString, NulError, OsStr, OsString};
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, Mode, OFlags, fstat};
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal as Listener, SignalKind, signal};

use super::users::{self, Ids};
use crate::clock;

/// The hidden subcommand.
const NAME: &str = "__launch";
/// The running kubesup binary, even if its file was replaced or removed.
const SELF: &str = "/proc/self/exe";
/// `EX_USAGE` from `sysexits.h`. Only kubesup is expected to call the launcher.
const EX_USAGE: i32 = 64;

/// How long a spawn waits for the launcher to execute the program or report an error.
///
/// About 100 times the usual duration. The service user can stop the launcher, which must not block kubesup.
/// After the timeout, a failure appears as exit status 126 or 127.
const LAUNCH_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns the launcher command that runs `program` as the given user, and the launcher's error pipe.
pub(super) fn command(
    ids: &Ids,
    program: &OsStr,
    args: &[OsString],
) -> io::Result<(Command, ErrorPipe)> {
    let (reader, writer) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK)?;
    let groups: Vec<String> = ids.groups.iter().map(u32::to_string).collect();
    let mut command = Command::new(SELF);
    command
        .arg(NAME)
        .arg(writer.as_raw_fd().to_string())
        .arg(ids.uid.to_string())
        .arg(ids.gid.to_string())
        .arg(groups.join(","))
        .arg(program)
        .args(args);
    // Clear `CLOEXEC` so that the launcher inherits the pipe. No other child is spawned in the meantime.
    fcntl_setfd(&writer, FdFlags::empty())?;
    Ok((command, ErrorPipe { reader, writer }))
}

/// The pipe on which the launcher reports an error. A successful `execve` closes the pipe.
pub(super) struct ErrorPipe {
    reader: OwnedFd,
    writer: OwnedFd,
}

impl ErrorPipe {
    /// Waits until the program runs or the launcher reports an error.
    pub(super) fn wait(self) -> io::Result<()> {
        let ErrorPipe { reader, writer } = self;
        drop(writer);
        let mut ends = [PollFd::new(&reader, PollFlags::IN)];
        wait_with_deadline(LAUNCH_TIMEOUT, |remaining| {
            poll(
                &mut ends,
                Some(&Timespec::try_from(remaining).unwrap_or_default()),
            )
        });
        let mut code = [0; 4];
        match rustix::io::read(&reader, &mut code) {
            Ok(4) => Err(io::Error::from_raw_os_error(i32::from_ne_bytes(code))),
            _ => Ok(()),
        }
    }
}

/// Retries `wait` after `EINTR` without extending the total timeout, because the program can send signals.
fn wait_with_deadline(time: Duration, mut wait: impl FnMut(Duration) -> Result<usize, Errno>) {
    let until = clock::boot() + time;
    while let Some(remaining) = until.checked_sub(clock::boot())
        && wait(remaining) == Err(Errno::INTR)
    {}
}

/// Runs the launcher if the arguments request it, and otherwise returns `None`. Call this function first in `main`.
///
/// The launcher returns only on failure, with its exit status.
pub fn launch(arguments: &[OsString]) -> Option<i32> {
    if arguments.get(1)? != NAME {
        return None;
    }
    let Some(launch) = Launch::read(arguments.get(2..)?) else {
        return Some(EX_USAGE);
    };
    let error = launch.become_program();
    let code = error.raw_os_error().unwrap_or(Errno::IO.raw_os_error());
    let _ = rustix::io::write(&launch.error_pipe, &code.to_ne_bytes());
    Some(match error.kind() {
        io::ErrorKind::NotFound => 127,
        _ => 126,
    })
}

#[derive(Debug)]
struct Launch {
    error_pipe: OwnedFd,
    ids: Ids,
    program: OsString,
    args: Vec<OsString>,
}

impl Launch {
    /// Parses `FD UID GID GROUPS PROGRAM [ARG…]`, as written by [`command`]. Returns `None` for invalid arguments.
    fn read(strings: &[OsString]) -> Option<Launch> {
        let [descriptor, uid, gid, groups, program, args @ ..] = strings else {
            return None;
        };
        let id = |word: &OsStr| -> Option<u32> {
            word.to_str()?.parse().ok().filter(|id| *id != u32::MAX)
        };
        let groups = groups
            .to_str()?
            .split(',')
            .filter(|group| !group.is_empty());
        let groups: Option<Vec<u32>> = groups.map(|group| id(OsStr::new(group))).collect();
        let ids = Ids {
            uid: id(uid)?,
            gid: id(gid)?,
            groups: groups?,
        };
        let number: i32 = descriptor.to_str()?.parse().ok().filter(|fd| *fd > 2)?;
        // Reopen the descriptor to get an `OwnedFd` that closes on `execve`.
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let error_pipe =
            rustix::fs::open(format!("/proc/self/fd/{number}"), flags, Mode::empty()).ok()?;
        let is_pipe = fstat(error_pipe.as_fd())
            .is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_fifo());
        if !is_pipe {
            return None;
        }
        nix::unistd::close(number).ok()?;
        Some(Launch {
            error_pipe,
            ids,
            program: program.clone(),
            args: args.to_vec(),
        })
    }

    /// Switches the user and executes the program. Returns only on error.
    fn become_program(&self) -> io::Error {
        match self.prepare() {
            Err(error) => error,
            // Keep the handler alive until `execve` resets it.
            Ok(_handler) => retry_if_busy(|| Err::<(), _>(self.execute()))
                .err()
                .unwrap_or_else(|| Errno::IO.into()),
        }
    }

    /// Switches the user and returns a `SIGPIPE` handler.
    ///
    /// Rust ignores `SIGPIPE`, and the program would inherit that setting. `execve` resets a caught signal to its
    /// default action.
    fn prepare(&self) -> io::Result<(Runtime, Listener)> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()?;
        let entered = runtime.enter();
        let handler = signal(SignalKind::pipe())?;
        drop(entered);
        // Prevent inspection of this process before and after the user switch. `execve` makes the program dumpable
        // again.
        let hide = || set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(io::Error::from);
        hide()?;
        users::become_user(&self.ids)?;
        hide()?;
        Ok((runtime, handler))
    }

    /// Executes the program and returns only on error. Unlike `execvp`, does not fall back to a shell for unknown
    /// formats.
    fn execute(&self) -> io::Error {
        let strings =
            |strings: &mut dyn Iterator<Item = OsString>| -> Result<Vec<CString>, NulError> {
                strings.map(|word| CString::new(word.into_vec())).collect()
            };
        let mut args = [&self.program].into_iter().chain(&self.args).cloned();
        let mut variables = std::env::vars_os().map(|(mut name, value)| {
            name.push("=");
            name.push(value);
            name
        });
        let (Ok(args), Ok(variables)) = (strings(&mut args), strings(&mut variables)) else {
            return Errno::INVAL.into();
        };
        let mut last = io::Error::from(Errno::NOENT);
        for path in candidates(&self.program, std::env::var_os("PATH").as_deref()) {
            let Ok(path) = CString::new(path.into_os_string().into_vec()) else {
                return Errno::INVAL.into();
            };
            let Err(error) = nix::unistd::execve(&path, &args, &variables);
            let error = io::Error::from(error);
            match error.kind() {
                // Try the next directory.
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {}
                io::ErrorKind::PermissionDenied => last = error,
                _ => return error,
            }
        }
        last
    }
}

/// Returns the paths to try for a program. A name without a slash is searched in `path`, as `execvp` does.
fn candidates(program: &OsStr, path: Option<&OsStr>) -> Vec<PathBuf> {
    if program.as_encoded_bytes().contains(&b'/') {
        return vec![program.into()];
    }
    std::env::split_paths(path.unwrap_or(OsStr::new("/bin:/usr/bin")))
        .map(|directory| {
            if directory.as_os_str().is_empty() {
                Path::new(".").join(program)
            } else {
                directory.join(program)
            }
        })
        .collect()
}

/// Retry delays for `ETXTBSY`, in milliseconds. A child that another thread is spawning may still hold a new script
/// open for writing.
const BUSY_RETRY_DELAYS: [u64; 4] = [1, 2, 4, 8];

pub(super) fn retry_if_busy<T>(mut start: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for delay in BUSY_RETRY_DELAYS {
        match start() {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                std::thread::sleep(Duration::from_millis(delay));
            }
            other => return other,
        }
    }
    start()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn strings(text: &str) -> Vec<OsString> {
        text.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn signals_do_not_extend_launcher_timeout() {
        let (between, mut signals) = (Duration::from_millis(1), 0);
        wait_with_deadline(10 * between, |_| {
            signals += 1;
            assert!(signals <= 10, "the timeout has expired");
            std::thread::sleep(between);
            Err(Errno::INTR)
        });
    }

    #[test]
    fn searches_path_only_for_bare_names() {
        let found =
            |program: &str, path: Option<&str>| candidates(program.as_ref(), path.map(OsStr::new));
        let paths = |paths: &[&str]| paths.iter().map(PathBuf::from).collect::<Vec<_>>();
        assert_eq!(found("x", Some("/a::b")), paths(&["/a/x", "./x", "b/x"]));
        assert_eq!(found("x", None), paths(&["/bin/x", "/usr/bin/x"]));
        assert_eq!(found("./x", Some("/a")), paths(&["./x"]));
        assert_eq!(found("/x", None), paths(&["/x"]));
    }

    #[test]
    fn rejects_malformed_launcher_arguments() {
        let (_reader, writer) = pipe_with(PipeFlags::CLOEXEC).expect("a pipe");
        let fd = rustix::io::dup(&writer).expect("a descriptor");
        let file = std::fs::File::open("/proc/self/stat").expect("a file");
        let (fd, file) = (fd.as_raw_fd(), file.as_raw_fd());
        for invalid in [
            String::new(),
            format!("{fd} 1 2 3"),
            format!("{fd} nobody 2 3 true"),
            format!("{fd} 4294967295 2 3 true"),
            format!("{fd} 1 4294967295 3 true"),
            format!("{fd} 1 2 3,x true"),
            "2 1 2 3 true".to_owned(),
            "-1 1 2 3 true".to_owned(),
            format!("{file} 1 2 3 true"),
        ] {
            assert!(Launch::read(&strings(&invalid)).is_none(), "{invalid}");
        }
        assert_eq!(launch(&strings("kubesup run")), None);
        assert_eq!(launch(&strings("kubesup")), None);
        assert_eq!(
            launch(&strings("kubesup __launch 1 2 3 4 true")),
            Some(EX_USAGE)
        );
    }
}
