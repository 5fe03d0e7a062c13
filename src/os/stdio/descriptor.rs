//! Blocking and non-blocking writes to stdout or stderr, without changing the flags of the inherited descriptors.

use std::os::fd::{BorrowedFd, OwnedFd};

use nix::sys::signal::SigSet;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{Dev, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;
use rustix::net::SendFlags;

/// An inherited output stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

impl Stream {
    pub(super) fn name(self) -> &'static str {
        match self {
            Stream::Stdout => "stdout",
            Stream::Stderr => "stderr",
        }
    }

    fn path(self) -> &'static str {
        match self {
            Stream::Stdout => "/proc/self/fd/1",
            Stream::Stderr => "/proc/self/fd/2",
        }
    }

    fn fd(self) -> BorrowedFd<'static> {
        match self {
            Stream::Stdout => rustix::stdio::stdout(),
            Stream::Stderr => rustix::stdio::stderr(),
        }
    }
}

/// An output descriptor and its write strategy.
#[derive(Debug)]
pub(super) struct Descriptor {
    stream: Stream,
    /// The device and inode, used to detect a shared destination.
    file_id: Option<(Dev, u64)>,
    strategy: WriteStrategy,
}

#[derive(Debug)]
enum WriteStrategy {
    /// A pipe, reopened so that only kubesup's descriptor is non-blocking.
    Pipe(OwnedFd),
    /// A socket, which cannot be reopened but supports `MSG_DONTWAIT`.
    Socket,
    /// A terminal, a file or a pipe that cannot be reopened. Writes can block, so they require the thread.
    Blocking,
    /// `/dev/null` or a closed descriptor.
    Discard,
}

/// The device number of `/dev/null`.
const NULL: (u32, u32) = (1, 3);

impl Descriptor {
    pub(super) fn of(stream: Stream) -> Descriptor {
        let stat = rustix::fs::fstat(stream.fd()).ok();
        let kind = stat
            .as_ref()
            .map(|stat| FileType::from_raw_mode(stat.st_mode));
        let is_shareable = matches!(
            kind,
            Some(FileType::Fifo | FileType::Socket | FileType::CharacterDevice)
        );
        Descriptor {
            stream,
            file_id: match stat {
                Some(stat) if is_shareable => Some((stat.st_dev, stat.st_ino)),
                _ => None,
            },
            strategy: match (kind, stat) {
                (None, _) | (_, None) => WriteStrategy::Discard,
                (Some(FileType::Fifo), _) => {
                    reopened(stream).map_or(WriteStrategy::Blocking, WriteStrategy::Pipe)
                }
                (Some(FileType::Socket), _) => WriteStrategy::Socket,
                (Some(FileType::CharacterDevice), Some(stat)) if is_null(&stat) => {
                    WriteStrategy::Discard
                }
                _ => WriteStrategy::Blocking,
            },
        }
    }

    /// Returns a descriptor that discards all output.
    #[cfg(test)]
    pub(super) fn discard() -> Descriptor {
        Descriptor {
            stream: Stream::Stdout,
            file_id: None,
            strategy: WriteStrategy::Discard,
        }
    }

    pub(super) fn stream(&self) -> Stream {
        self.stream
    }

    /// Returns whether both descriptors have the same destination.
    pub(super) fn has_same_destination(&self, other: &Descriptor) -> bool {
        self.file_id.is_some() && self.file_id == other.file_id
    }

    /// Writes without blocking and returns the number of bytes written. Discards the data if the reader has closed.
    pub(super) fn write_now(&self, bytes: &[u8]) -> usize {
        let written = loop {
            let written = match &self.strategy {
                WriteStrategy::Pipe(pipe) => rustix::io::write(pipe, bytes),
                // kubesup discards `SIGPIPE`, so a closed socket is an error, as a closed pipe is.
                WriteStrategy::Socket => {
                    rustix::net::send(self.stream.fd(), bytes, SendFlags::DONTWAIT)
                }
                WriteStrategy::Blocking => Err(Errno::AGAIN),
                WriteStrategy::Discard => Ok(bytes.len()),
            };
            if written != Err(Errno::INTR) {
                break written;
            }
        };
        match written {
            Ok(written) => written,
            Err(Errno::AGAIN) => 0,
            Err(_) => bytes.len(),
        }
    }

    /// Writes all bytes, blocking if necessary. Discards the data if the reader has closed.
    pub(super) fn write_all(&self, mut bytes: &[u8]) {
        while !bytes.is_empty() && !matches!(self.strategy, WriteStrategy::Discard) {
            match rustix::io::write(self.stream.fd(), bytes) {
                Ok(written) => bytes = bytes.get(written..).unwrap_or_default(),
                Err(Errno::INTR) => {}
                // Another process that shares the descriptor made it non-blocking.
                Err(Errno::AGAIN) => {
                    let fd = self.stream.fd();
                    let _ = poll(&mut [PollFd::from_borrowed_fd(fd, PollFlags::OUT)], None);
                }
                Err(_) => return,
            }
        }
    }
}

fn reopened(stream: Stream) -> Option<OwnedFd> {
    let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC | OFlags::NOCTTY;
    rustix::fs::open(stream.path(), flags, Mode::empty()).ok()
}

fn is_null(stat: &Stat) -> bool {
    (
        rustix::fs::major(stat.st_rdev),
        rustix::fs::minor(stat.st_rdev),
    ) == NULL
}

/// Blocks all signals on the writer thread. The supervisor thread handles signals, and background writes to a terminal
/// require a blocked `SIGTTOU`.
pub(super) fn block_signals() {
    let _ = SigSet::all().thread_set_mask();
}
