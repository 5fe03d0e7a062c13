//! Counts and times the starts of the program in this Pod.

use std::time::Duration;

use crate::{ConfigMapRevisionId, Handover, Local};

/// The start during which the previous container has exited.
#[derive(Debug, Clone, Copy)]
pub struct InheritedStart {
    /// The revision that the previous member had chosen. The exit does not count against any other revision.
    pub attempted: ConfigMapRevisionId,
    /// The revision with which the program could not start. In a replay, it is an older one.
    pub failed: ConfigMapRevisionId,
}

impl InheritedStart {
    pub fn of(handover: Handover) -> Option<InheritedStart> {
        let failed = handover.unproven_start?;
        let attempted = handover.replayed.unwrap_or(failed);
        Some(InheritedStart { attempted, failed })
    }
}

/// What the service's reports have shown about the program's starts.
#[derive(Debug, Default)]
pub struct OwnStarts {
    count: u32,
    /// When the last start began.
    began: Duration,
    duration: Option<Duration>,
}

impl OwnStarts {
    /// Compares two consecutive reports.
    pub fn observe(&mut self, previous: &Local, next: &Local, now: Duration) {
        if next.started_with.is_none() {
            return;
        }
        let (was_done, is_done) = (previous.start_result.is_some(), next.start_result.is_some());
        if next.started_with != previous.started_with || (was_done && !is_done) {
            (self.count, self.began) = (self.count.saturating_add(1), now);
        } else if is_done && !was_done {
            self.duration = Some(now.saturating_sub(self.began));
        }
    }

    /// Returns whether another program has run before the last one.
    pub fn is_repeated(&self) -> bool {
        self.count > 1
    }

    /// Returns how long the last successful start took.
    pub fn duration(&self) -> Option<Duration> {
        self.duration
    }

    /// Returns when the last start has taken twice the `usual` time, and this margin.
    pub fn overdue_at(&self, usual: Duration, margin: Duration) -> Option<Duration> {
        let allowed = usual.saturating_mul(2).saturating_add(margin);
        self.began.checked_add(allowed)
    }
}
