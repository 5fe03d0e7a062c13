//! Closes HTTP connections if the client is too slow to read the response.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::coop;
use tokio::time::{Instant, Sleep, sleep_until};
use tokio_util::either::Either;

use super::connection_limit::Slot;

/// A connection to the HTTP port or to the control socket.
pub(super) type Stream = Either<TcpStream, UnixStream>;

/// Time limit for an HTTP client to read a response. For a stream, the limit applies to each stall.
///
/// Enough for 8 MB (10,000 members) at about 2 Mbit/s. The response stays in memory until it is read.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection with a write timeout.
pub(super) struct WriteTimeout {
    stream: Stream,
    slot: Arc<Slot>,
    /// The timer that runs while a write is blocked.
    wait: Option<Pin<Box<Sleep>>>,
}

impl WriteTimeout {
    pub(super) fn new(stream: Stream, slot: Arc<Slot>) -> WriteTimeout {
        WriteTimeout {
            stream,
            slot,
            wait: None,
        }
    }

    fn deadline(&self) -> Instant {
        let no_progress = Instant::now() + WRITE_TIMEOUT;
        let overall = self
            .slot
            .requested_at()
            .map(|request_time| request_time + WRITE_TIMEOUT);
        overall.map_or(no_progress, |overall| overall.min(no_progress))
    }

    fn wait<T>(
        &mut self,
        written: Poll<io::Result<T>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.wait = None;
            return written;
        }
        let deadline = self.deadline();
        let wait = self
            .wait
            .get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        wait.as_mut().poll(context).map(|()| {
            let problem = "timed out waiting for the client to read the response";
            Err(io::Error::new(io::ErrorKind::TimedOut, problem))
        })
    }
}

impl AsyncRead for WriteTimeout {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        // If Tokio's cooperative budget is exhausted, the socket was not actually polled.
        if read.is_pending() && coop::has_budget_remaining() {
            self.slot.mark_idle();
        }
        read
    }
}

impl AsyncWrite for WriteTimeout {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.wait(written, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.wait(written, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
