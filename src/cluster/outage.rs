//! Decides when a failed watch retries, so that reconnecting Pods let a restarting API server become ready.
//!
//! An *outage* begins if the server fails an attempt while no watch of the connection is established. It ends when a
//! watch is established, and all watches then retry immediately. Until then, the watches take turns, and the delay
//! between two attempts is proportional to the duration of the outage. A short outage therefore ends soon for every
//! Pod, and the Pods return gradually after a long one.
//!
//! Refused connections lengthen the delay too, because rejections begin too late to protect the server. A starting
//! server accepts connections more than a second before it responds, and then serves requests before it is ready.
//!
//! The delay grows to 30 seconds. Only the watch of the group's Lease keeps its own timing.

#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use kubesup_rollout::RECONNECT_DELAY_FACTOR;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep_until};

use super::backoff::Backoff;
use super::timeouts::MAX_RETRY_AFTER;

/// The part of the system that a failure concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The server is unreachable or rejects requests, so another watch would probably fail too.
    Server {
        /// The delay that the server requested, or zero.
        retry_after: Duration,
    },
    /// Another watch may succeed. For example, this one lacks a permission, or was interrupted.
    Watch,
}

impl Cause {
    fn retry_after(self) -> Duration {
        match self {
            Cause::Server { retry_after } => retry_after.min(MAX_RETRY_AFTER),
            Cause::Watch => Duration::ZERO,
        }
    }
}

/// The state of all watches on one connection. Performs no I/O: the caller supplies the time, and `random` (0 to 1).
#[derive(Debug)]
struct Schedule {
    /// The initial and maximum delay.
    bounds: RangeInclusive<Duration>,
    established: usize,
    outage: Option<Outage>,
}

#[derive(Debug)]
struct Outage {
    since: Instant,
    next_attempt: Instant,
}

impl Schedule {
    /// Returns the delay if the server has been unavailable for `duration`. Half of the delay is jitter.
    fn delay(&self, duration: Duration, retry_after: Duration, random: f64) -> Duration {
        let longest = duration.mul_f64(RECONNECT_DELAY_FACTOR);
        let half = longest.clamp(*self.bounds.start(), *self.bounds.end()) / 2;
        half.max(retry_after) + half.mul_f64(random)
    }

    fn establish(&mut self) {
        self.established += 1;
        self.outage = None;
    }

    /// Records a failure. During an outage, returns when the failed watch can take another turn.
    fn fail(&mut self, cause: Cause, now: Instant, random: f64) -> Option<Instant> {
        let since = match &self.outage {
            Some(outage) => outage.since,
            None if cause != Cause::Watch && self.established == 0 => now,
            None => return None,
        };
        let retry = now + self.delay(now - since, cause.retry_after(), random);
        let next_attempt = match cause {
            Cause::Server { .. } => retry,
            // A server that has not loaded the Roles also responds with 403, so the outage continues. However, this
            // watch may really lack a permission, so the next one tries immediately.
            Cause::Watch => now,
        };
        self.outage = Some(Outage {
            since,
            next_attempt,
        });
        Some(retry)
    }

    /// Allows an attempt now, or returns when the next one is due. An attempt without a response delays the next one
    /// only as long as a failure would.
    fn take_turn(&mut self, now: Instant, random: f64) -> Result<(), Instant> {
        match self.outage {
            Some(Outage { next_attempt, .. }) if now < next_attempt => Err(next_attempt),
            Some(_) => {
                let retry_after = Duration::ZERO;
                self.fail(Cause::Server { retry_after }, now, random);
                Ok(())
            }
            None => Ok(()),
        }
    }
}

/// Coordinates the retries of all watches on one connection.
#[derive(Debug)]
pub(super) struct Coordinator {
    schedule: watch::Sender<Schedule>,
    /// Orders the turns, so that a watch that always fails cannot take all of them.
    queue: Mutex<()>,
}

/// Counts a watch as established until this value is dropped.
pub(super) struct Established(Arc<Coordinator>);

impl Drop for Established {
    fn drop(&mut self) {
        self.0.update(|schedule| schedule.established -= 1);
    }
}

impl Coordinator {
    /// Creates a coordinator. `bounds` holds the initial and maximum delay.
    pub(super) fn new(bounds: RangeInclusive<Duration>) -> Arc<Coordinator> {
        let schedule = Schedule {
            bounds,
            established: 0,
            outage: None,
        };
        Arc::new(Coordinator {
            schedule: watch::Sender::new(schedule),
            queue: Mutex::new(()),
        })
    }

    /// Records that the server has accepted a watch, which ends any outage.
    pub(super) fn establish(self: &Arc<Self>) -> Established {
        self.update(Schedule::establish);
        Established(Arc::clone(self))
    }

    /// Changes the schedule, and wakes the waiting watches.
    fn update(&self, change: impl FnOnce(&mut Schedule)) {
        self.schedule.send_modify(change);
    }

    /// Waits until `due`, and then until this watch may retry. Returns early if there is no outage.
    async fn wait(&self, due: Instant) {
        let mut changes = self.schedule.subscribe();
        tokio::select! {
            _ = changes.wait_for(|schedule| schedule.outage.is_none()) => {}
            () = self.wait_for_turn(due) => {}
        }
    }

    async fn wait_for_turn(&self, due: Instant) {
        sleep_until(due).await;
        let _first = self.queue.lock().await;
        loop {
            let mut turn = Ok(());
            self.update(|schedule| turn = schedule.take_turn(Instant::now(), fastrand::f64()));
            let Err(next_attempt) = turn else {
                return;
            };
            let mut changes = self.schedule.subscribe();
            tokio::select! {
                _ = changes.changed() => {}
                () = sleep_until(next_attempt) => {}
            }
        }
    }
}

/// The retries of one watch.
pub(super) struct Retries {
    coordinator: Arc<Coordinator>,
    /// The time of the first failure in a sequence of failures with [`Cause::Server`].
    rejected_since: Option<Instant>,
}

impl Retries {
    pub(super) fn new(coordinator: Arc<Coordinator>) -> Retries {
        Retries {
            coordinator,
            rejected_since: None,
        }
    }

    /// Records a failure immediately, and returns a future that waits for the next attempt.
    ///
    /// Unless there is an outage, the watch waits alone: for `backoff`, or longer while the server rejects it.
    pub(super) fn after_failure(
        &mut self,
        cause: Cause,
        backoff: &mut Backoff,
    ) -> impl Future<Output = ()> + use<> {
        let (now, random) = (Instant::now(), fastrand::f64());
        let coordinator = Arc::clone(&self.coordinator);
        self.rejected_since = match cause {
            Cause::Server { .. } => self.rejected_since.or(Some(now)),
            Cause::Watch => None,
        };
        let mut due = None;
        coordinator.update(|schedule| due = schedule.fail(cause, now, random));
        let least = match (due, self.rejected_since) {
            (Some(_), _) => cause.retry_after(),
            (None, Some(since)) => {
                let schedule = coordinator.schedule.borrow();
                schedule.delay(now - since, cause.retry_after(), random)
            }
            (None, None) => backoff.next(random),
        };
        async move {
            sleep_until(now + least).await;
            coordinator.wait(due.unwrap_or(now)).await;
        }
    }
}
