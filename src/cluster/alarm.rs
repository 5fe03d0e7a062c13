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
pub(super) struct Alarms;

/// A `timerfd`, polled as a pipe. The descriptor becomes readable at the deadline.
struct Alarm(Receiver);

impl Timer for Alarms {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        match Alarm::after(duration) {
            Ok(alarm) => Box::pin(alarm),
            Err(_no_descriptor) => TokioTimer::new().sleep(duration),
        }
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }
}

impl Alarm {
    fn after(duration: Duration) -> io::Result<Alarm> {
        // A zero value would disarm the timer.
        let duration = duration.max(Duration::from_nanos(1));
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: duration.try_into().map_err(io::Error::other)?,
        };
        let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        timerfd_settime(&timer, TimerfdTimerFlags::empty(), &once)?;
        Receiver::from_owned_fd_unchecked(timer).map(Alarm)
    }
}

impl Future for Alarm {
    type Output = ();

    /// The descriptor is never read, so the future stays ready, as hyper expects.
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.poll_read_ready(context).map(drop)
    }
}

impl Sleep for Alarm {}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn fires_at_deadline_and_stays_ready() {
        let due = Alarms.now() + Duration::from_millis(30);
        let all = async {
            let mut alarm = Alarms.sleep_until(due);
            alarm.as_mut().await;
            assert!(Alarms.now() >= due);
            alarm.await;
            Alarms.sleep_until(due).await;
        };
        let rung = tokio::time::timeout(Duration::from_secs(60), all).await;
        rung.expect("the timer fires");
    }
}
