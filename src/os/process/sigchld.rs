//! Receives `SIGCHLD` through a `signalfd`.
//!
//! A caught signal costs an interrupted sleep, a handler call, and a write and a read on the runtime's pipe. A blocked
//! signal costs a single read, and further signals coalesce until that read. [`super::prepare`] blocks `SIGCHLD`.
//! Children inherit the signal mask, so the signal is unblocked during a spawn, and a regular handler covers that
//! interval.

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd, siginfo};
use tokio::io::{AsyncRead as _, ReadBuf};
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::Signal as Listener;

/// A stream of `SIGCHLD` notifications from the `signalfd` and the signal handler.
#[derive(Debug)]
pub(super) struct SigchldStream {
    /// The `signalfd`, wrapped as a pipe receiver so that the runtime can poll it.
    descriptor: Receiver,
    handler: Listener,
}

impl SigchldStream {
    /// Opens the `signalfd`. `handler` is the installed `SIGCHLD` handler.
    pub(super) fn open(handler: Listener) -> io::Result<SigchldStream> {
        let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
        let descriptor = SignalFd::with_flags(&sigchld_set(), flags)?;
        Ok(SigchldStream {
            descriptor: Receiver::from_owned_fd_unchecked(descriptor.into())?,
            handler,
        })
    }

    /// Returns `Ready` if a process has exited since the last notification.
    pub(super) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.read(context).is_ready() {
            return Poll::Ready(());
        }
        self.handler.poll_recv(context).map(drop)
    }

    fn read(&mut self, context: &mut Context<'_>) -> Poll<()> {
        // The buffer is twice the maximum size. The short read shows that the descriptor is empty, which saves a second
        // read.
        let mut buffer = [MaybeUninit::uninit(); 2 * size_of::<siginfo>()];
        let mut buffer = ReadBuf::uninit(&mut buffer);
        let read = ready!(Pin::new(&mut self.descriptor).poll_read(context, &mut buffer));
        if read.is_ok() && !buffer.filled().is_empty() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }
}

/// Returns a signal set that contains only `SIGCHLD`.
pub(super) fn sigchld_set() -> SigSet {
    SigSet::from_iter([Signal::SIGCHLD])
}
