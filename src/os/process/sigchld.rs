//! Receives `SIGCHLD` through a `signalfd` and throttles notifications during a burst of exits.
//!
//! A caught signal costs an interrupted sleep, a handler call, and a write and a read on the runtime's pipe. A blocked
//! signal costs a single read, and further signals coalesce until that read. [`super::prepare`] blocks `SIGCHLD`.
//! Children inherit the signal mask, so the signal is unblocked during a spawn, and a regular handler covers that
//! interval.

use std::future::Future as _;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd, siginfo};
use tokio::io::{AsyncRead as _, ReadBuf};
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::Signal as Listener;
use tokio::time::{Instant, Sleep};

/// A stream of `SIGCHLD` notifications from the `signalfd` and the signal handler.
#[derive(Debug)]
pub(super) struct SigchldStream {
    /// The `signalfd`, wrapped as a pipe receiver so that the runtime can poll it.
    descriptor: Receiver,
    handler: Listener,
    throttle: Throttle,
    delay: Option<Pin<Box<Sleep>>>,
}

impl SigchldStream {
    /// Opens the `signalfd`. `handler` is the installed `SIGCHLD` handler.
    pub(super) fn open(handler: Listener) -> io::Result<SigchldStream> {
        let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
        let descriptor = SignalFd::with_flags(&sigchld_set(), flags)?;
        Ok(SigchldStream {
            descriptor: Receiver::from_owned_fd_unchecked(descriptor.into())?,
            handler,
            throttle: Throttle::default(),
            delay: None,
        })
    }

    /// Returns `Ready` if a process has exited since the last notification.
    pub(super) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(delay) = &mut self.delay {
            if delay.as_mut().poll(context).is_pending() {
                // The signal stays pending in the `signalfd`, and later signals coalesce with it.
                return self.handler.poll_recv(context).map(drop);
            }
            self.delay = None;
        }
        if self.read(context).is_pending() && self.handler.poll_recv(context).is_pending() {
            return Poll::Pending;
        }
        let now = Instant::now();
        if let Some(delay) = self.throttle.delay_after(now.into_std()) {
            self.delay = Some(Box::pin(tokio::time::sleep_until(now + delay)));
        }
        Poll::Ready(())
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

/// Detects bursts of notifications.
#[derive(Debug, Default)]
struct Throttle {
    last: Option<std::time::Instant>,
    /// The delay after the last notification.
    delay: Duration,
    burst_length: u32,
}

/// Maximum gap between two notifications of a burst, not counting the throttling delay.
///
/// Isolated exits are handled immediately.
const BURST_GAP: Duration = Duration::from_millis(20);
/// Number of consecutive closely spaced notifications that starts throttling.
///
/// A typical shell pipeline has fewer processes.
const BURST_THRESHOLD: u32 = 8;
/// Initial throttling delay, which doubles while the burst continues.
///
/// The delay is too short to notice.
const MIN_DELAY: Duration = Duration::from_millis(5);
/// Maximum throttling delay. Exits of direct children arrive through a pidfd and are not delayed.
///
/// A longer delay batches more exits, but zombies occupy the process table until they are reaped.
const MAX_DELAY: Duration = Duration::from_millis(80);

impl Throttle {
    /// Returns the delay before the next poll after a notification at `now`, or `None` outside a burst.
    fn delay_after(&mut self, now: std::time::Instant) -> Option<Duration> {
        let is_in_burst = self
            .last
            .is_some_and(|last| now.saturating_duration_since(last) < self.delay + BURST_GAP);
        self.last = Some(now);
        if is_in_burst {
            self.burst_length = self.burst_length.saturating_add(1);
        } else {
            (self.burst_length, self.delay) = (0, Duration::ZERO);
        }
        if self.burst_length < BURST_THRESHOLD {
            return None;
        }
        self.delay = (self.delay * 2).clamp(MIN_DELAY, MAX_DELAY);
        Some(self.delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(
        clippy::disallowed_methods,
        reason = "the test needs an arbitrary reference instant"
    )]
    fn throttles_only_during_burst() {
        let start = std::time::Instant::now();
        let mut throttle = Throttle::default();
        let mut at = |millis| throttle.delay_after(start + Duration::from_millis(millis));
        for millis in 0..8 {
            assert_eq!(at(millis), None, "{millis}");
        }
        let delay = |millis| Some(Duration::from_millis(millis));
        assert_eq!(at(8), delay(5));
        assert_eq!(at(14), delay(10));
        assert_eq!(at(25), delay(20));
        assert_eq!(at(46), delay(40));
        assert_eq!(at(87), delay(80));
        assert_eq!(at(168), delay(80));
        assert_eq!(
            at(267),
            delay(80),
            "the gap is shorter than the delay plus 20 ms"
        );
        assert_eq!(at(367), None);
        assert_eq!(at(368), None);
    }
}
