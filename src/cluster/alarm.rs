//! Owns the timer of the connection's pings, which is all that a supervisor at rest wakes up for. Never decides when one is due.
//!
//! tokio's timer is a wheel of wheels, and wakes its thread once for each that a deadline passes through: three times for one that
//! is seconds away. A timer of the kernel wakes it once.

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

/// Timers of the kernel; where no descriptor can be had, tokio's.
#[derive(Debug, Clone, Copy)]
pub(super) struct Alarms;

/// No pipe, but waited for as one: readable when its time has come.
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
        // To the kernel zero is never.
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

    /// It is never read, and so stays ready, as hyper expects.
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.poll_read_ready(context).map(drop)
    }
}

impl Sleep for Alarm {}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_rings_when_it_is_due_or_past_and_goes_on_ringing() {
        let due = Alarms.now() + Duration::from_millis(30);
        let all = async {
            let mut alarm = Alarms.sleep_until(due);
            alarm.as_mut().await;
            assert!(Alarms.now() >= due);
            alarm.await;
            Alarms.sleep_until(due).await;
        };
        let rung = tokio::time::timeout(Duration::from_secs(60), all).await;
        rung.expect("it has rung");
    }
}
