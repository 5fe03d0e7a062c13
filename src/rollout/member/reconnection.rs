//! Estimates when every member has reconnected after an outage of the API server.
//!
//! A member cannot report a failure until its watch works again, and the members reconnect at different times. Until
//! the last of them has had its chance, the lack of a failure proves nothing.

use std::time::Duration;

/// The longest delay before a member reconnects, as a multiple of the time for which the server has been unavailable.
///
/// An outage of 5 s ends for every Pod within 8 s, and an outage of 20 s reaches [`MAX_RECONNECT_DELAY`].
pub const RECONNECT_DELAY_FACTOR: f64 = 1.5;

/// The longest delay before a member reconnects, however long the outage was.
pub const MAX_RECONNECT_DELAY: Duration = Duration::from_secs(30);

/// The outages that one member has observed. It assumes that they have also affected the other members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reconnection {
    /// When the current outage began.
    outage_since: Option<Duration>,
    /// When every member has reconnected after the previous outages.
    ends_at: Duration,
}

impl Reconnection {
    /// Records whether this member can read the state of its group.
    pub fn track(&mut self, is_connected: bool, now: Duration) {
        if !is_connected {
            self.outage_since.get_or_insert(now);
        } else if let Some(since) = self.outage_since.take() {
            let delay = now.saturating_sub(since).mul_f64(RECONNECT_DELAY_FACTOR);
            self.ends_at = self.ends_at.max(now + delay.min(MAX_RECONNECT_DELAY));
        }
    }

    /// Records that an outage of any length may have just ended.
    pub fn assume_outage(&mut self, now: Duration) {
        self.ends_at = now + MAX_RECONNECT_DELAY;
    }

    /// Returns when every member has had time to reconnect, or `None` during an outage.
    pub fn ends_at(&self) -> Option<Duration> {
        self.outage_since.is_none().then_some(self.ends_at)
    }
}
