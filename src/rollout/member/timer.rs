//! Provides the two operations of a timer.
//!
//! Each timer is a function that returns the time at which a condition changes, and whose name ends in `_at`. It is
//! defined next to that condition. The condition passes it to [`is_due`], and the module's list of deadlines passes it
//! to [`Member::next_deadline`](super::Member::next_deadline), so the two cannot disagree.

use std::time::Duration;

/// Records when a condition began, or that it has ended.
pub fn track(since: &mut Option<Duration>, holds: bool, now: Duration) {
    *since = holds.then(|| since.unwrap_or(now));
}

/// Returns whether the timer is running and has expired.
pub fn is_due(at: Option<Duration>, now: Duration) -> bool {
    at.is_some_and(|at| at <= now)
}
