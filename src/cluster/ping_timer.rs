//! A `timerfd` timer for HTTP/2 pings, the only wakeups of an idle supervisor.
//!
//! Tokio's hierarchical timer wheel wakes its thread once for each level that a deadline passes through: three times
//! for a deadline that is seconds away. A kernel timer wakes the thread once.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::rt::{Sleep, Timer};
use hyper_util::rt::TokioTimer;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::net::unix::pipe::Receiver;

/// Creates kernel timers, or Tokio timers if no file descriptor is available.
#[derive(Debug, Clone, Copy)]
pub(super) struct PingTimer;

/// A `timerfd`, polled as a pipe. The descriptor becomes readable at the deadline.
struct TimerFd(Receiver);

impl Timer for PingTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        match TimerFd::after(duration) {
            Ok(timer_fd) => Box::pin(timer_fd),
            Err(_no_descriptor) => TokioTimer::new().sleep(duration),
        }
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }
}

impl TimerFd {
    fn after(duration: Duration) -> io::Result<TimerFd> {
        // A zero value would disarm the timer.
        let duration = duration.max(Duration::from_nanos(1));
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: duration.try_into().map_err(io::Error::other)?,
        };
        let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        timerfd_settime(&timer, TimerfdTimerFlags::empty(), &once)?;
        Receiver::from_owned_fd_unchecked(timer).map(TimerFd)
    }
}

impl Future for TimerFd {
    type Output = ();

    /// The descriptor is never read, so the future stays ready, as hyper expects.
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.poll_read_ready(context).map(drop)
    }
}

impl Sleep for TimerFd {}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn fires_at_deadline_and_stays_ready() {
        let due = PingTimer.now() + Duration::from_millis(30);
        let all = async {
            let mut timer_fd = PingTimer.sleep_until(due);
            timer_fd.as_mut().await;
            assert!(PingTimer.now() >= due);
            timer_fd.await;
            PingTimer.sleep_until(due).await;
        };
        let fired = tokio::time::timeout(Duration::from_secs(60), all).await;
        fired.expect("the timer fires");
    }
}
