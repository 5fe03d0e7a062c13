//! Owns the launcher: kubesup once more, as a process of its own, that becomes the user of the service and then the program. Never
//! does anything else, and never with another thread of kubesup beside it: whoever is that user may signal, stop or limit
//! what runs as it, and until the program runs that is a process that nobody needs.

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
/// kubesup itself, though its file may have been replaced or removed.
const SELF: &str = "/proc/self/exe";
/// `EX_USAGE` of sysexits: nobody but kubesup calls this.
const REFUSED: i32 = 64;

/// How long a start waits for news of the launcher.
///
/// Limit: a hundred times what it takes; its user may stop it in its last moment, and must not stop us with it.
/// At it: the program counts as started, and the launcher ends as a shell would if it cannot become it.
const NEWS: Duration = Duration::from_millis(500);

/// The command that becomes `program` as this user, and where news of it come from.
pub(super) fn command(
    ids: &Ids,
    program: &OsStr,
    args: &[OsString],
) -> io::Result<(Command, News)> {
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
    // The launcher's to inherit, until it is started: nobody else starts anything meanwhile.
    fcntl_setfd(&writer, FdFlags::empty())?;
    Ok((command, News { reader, writer }))
}

/// The pipe on which a launcher that fails says why; it closes when the program runs.
pub(super) struct News {
    reader: OwnedFd,
    writer: OwnedFd,
}

impl News {
    /// Waits until the program runs, or the launcher says why it does not.
    pub(super) fn wait(self) -> io::Result<()> {
        let News { reader, writer } = self;
        drop(writer);
        let mut ends = [PollFd::new(&reader, PollFlags::IN)];
        through_signals(NEWS, |left| {
            poll(
                &mut ends,
                Some(&Timespec::try_from(left).unwrap_or_default()),
            )
        });
        let mut code = [0; 4];
        match rustix::io::read(&reader, &mut code) {
            Ok(4) => Err(io::Error::from_raw_os_error(i32::from_ne_bytes(code))),
            _ => Ok(()),
        }
    }
}

/// Waits so long in all, however many signals come in between: the program can send them.
fn through_signals(time: Duration, mut wait: impl FnMut(Duration) -> Result<usize, Errno>) {
    let until = clock::boot() + time;
    while let Some(left) = until.checked_sub(clock::boot())
        && wait(left) == Err(Errno::INTR)
    {}
}

/// For the first line of `main`: whether this is a launcher. It comes back only when it has failed, with its code.
pub fn launch(arguments: &[OsString]) -> Option<i32> {
    if arguments.get(1)? != NAME {
        return None;
    }
    let Some(launch) = Launch::read(arguments.get(2..)?) else {
        return Some(REFUSED);
    };
    let error = launch.become_program();
    let code = error.raw_os_error().unwrap_or(Errno::IO.raw_os_error());
    let _ = rustix::io::write(&launch.news, &code.to_ne_bytes());
    Some(match error.kind() {
        io::ErrorKind::NotFound => 127,
        _ => 126,
    })
}

#[derive(Debug)]
struct Launch {
    news: OwnedFd,
    ids: Ids,
    program: OsString,
    args: Vec<OsString>,
}

impl Launch {
    /// `FD UID GID GROUPS PROGRAM [ARG…]`, as [`command`] writes it. `None` for anything else.
    fn read(words: &[OsString]) -> Option<Launch> {
        let [descriptor, uid, gid, groups, program, args @ ..] = words else {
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
        // Opened anew, since a number alone owns nothing; it closes when the program runs.
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let news =
            rustix::fs::open(format!("/proc/self/fd/{number}"), flags, Mode::empty()).ok()?;
        let is_pipe =
            fstat(news.as_fd()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_fifo());
        if !is_pipe {
            return None;
        }
        nix::unistd::close(number).ok()?;
        Some(Launch {
            news,
            ids,
            program: program.clone(),
            args: args.to_vec(),
        })
    }

    /// Why it did not.
    fn become_program(&self) -> io::Error {
        match self.prepare() {
            Err(error) => error,
            // Held until the program runs: with it the handler goes.
            Ok(_handler) => when_not_busy(|| Err::<(), _>(self.execute()))
                .err()
                .unwrap_or_else(|| Errno::IO.into()),
        }
    }

    /// Becomes the user. What is returned catches PIPE, which Rust has begun to ignore: a caught signal is as ever in the program.
    fn prepare(&self) -> io::Result<(Runtime, Listener)> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()?;
        let entered = runtime.enter();
        let handler = signal(SignalKind::pipe())?;
        drop(entered);
        // Nobody looks into this process, neither before nor after it has become the user; the program may be looked into again.
        let hide = || set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(io::Error::from);
        hide()?;
        users::become_user(&self.ids)?;
        hide()?;
        Ok((runtime, handler))
    }

    /// Not as C's `execvp`, which gives to a shell what is no program. Why it did not.
    fn execute(&self) -> io::Error {
        let words = |words: &mut dyn Iterator<Item = OsString>| -> Result<Vec<CString>, NulError> {
            words.map(|word| CString::new(word.into_vec())).collect()
        };
        let mut args = [&self.program].into_iter().chain(&self.args).cloned();
        let mut variables = std::env::vars_os().map(|(mut name, value)| {
            name.push("=");
            name.push(value);
            name
        });
        let (Ok(args), Ok(variables)) = (words(&mut args), words(&mut variables)) else {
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
                // Perhaps in the next directory.
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {}
                io::ErrorKind::PermissionDenied => last = error,
                _ => return error,
            }
        }
        last
    }
}

/// Where a program may be: a path is one, a name is looked up as C does it.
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

/// A script that was written a moment ago may still be open for writing in a child that another thread is starting.
const BUSY_PAUSES: [u64; 4] = [1, 2, 4, 8];

pub(super) fn when_not_busy<T>(mut start: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for pause in BUSY_PAUSES {
        match start() {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                std::thread::sleep(Duration::from_millis(pause));
            }
            other => return other,
        }
    }
    start()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<OsString> {
        text.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn signals_do_not_prolong_the_wait_for_a_launcher_that_was_stopped() {
        let (between, mut signals) = (Duration::from_millis(1), 0);
        through_signals(10 * between, |_| {
            signals += 1;
            assert!(signals <= 10, "the time is over");
            std::thread::sleep(between);
            Err(Errno::INTR)
        });
    }

    #[test]
    fn a_name_is_looked_up_and_a_path_is_not() {
        let found =
            |program: &str, path: Option<&str>| candidates(program.as_ref(), path.map(OsStr::new));
        let paths = |paths: &[&str]| paths.iter().map(PathBuf::from).collect::<Vec<_>>();
        assert_eq!(found("x", Some("/a::b")), paths(&["/a/x", "./x", "b/x"]));
        assert_eq!(found("x", None), paths(&["/bin/x", "/usr/bin/x"]));
        assert_eq!(found("./x", Some("/a")), paths(&["./x"]));
        assert_eq!(found("/x", None), paths(&["/x"]));
    }

    #[test]
    fn only_what_kubesup_itself_writes_is_a_launch() {
        let (_reader, writer) = pipe_with(PipeFlags::CLOEXEC).expect("a pipe");
        let fd = rustix::io::dup(&writer).expect("a descriptor");
        let file = std::fs::File::open("/proc/self/stat").expect("a file");
        let (fd, file) = (fd.as_raw_fd(), file.as_raw_fd());
        for refused in [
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
            assert!(Launch::read(&words(&refused)).is_none(), "{refused}");
        }
        assert_eq!(launch(&words("kubesup run")), None);
        assert_eq!(launch(&words("kubesup")), None);
        assert_eq!(
            launch(&words("kubesup __launch 1 2 3 4 true")),
            Some(REFUSED)
        );
    }
}
