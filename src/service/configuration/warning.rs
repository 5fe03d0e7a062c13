//! Tracks a WARNING from the `health-check` hook that an edit may have caused.
//!
//! Many commands exit with status 1 when they fail, so such a WARNING can be a complete outage.

use std::time::Duration;

use kubesup_lifecycle::Lifecycle;
use kubesup_lifecycle::status::{Condition, Health};

/// The results of the health check before and during the member's current attempt.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct NewWarning {
    /// Whether the program has reported OK since its last WARNING without an edit.
    was_ok: bool,
    has_restarted: bool,
    /// When the attempt had its first WARNING. A WARNING that keeps returning must not prevent a verdict.
    first_at: Option<Duration>,
    /// When the WARNING fails the edit, or `None` if the program reports no new WARNING.
    pub(super) deadline: Option<Duration>,
}

impl NewWarning {
    /// Begins another attempt. The WARNING of one unverified edit does not excuse the next edit.
    pub(super) fn next_attempt(self) -> NewWarning {
        NewWarning {
            was_ok: self.was_ok,
            ..NewWarning::default()
        }
    }

    /// Records the health. `has_edit` is whether the program's revision can still be rolled back.
    ///
    /// The WARNING can last for `window` after a reload, and for `timeout` after a restart, when a replica may be
    /// catching up.
    pub(super) fn observe(
        &mut self,
        program: &Lifecycle,
        has_edit: bool,
        window: Duration,
        timeout: Duration,
        now: Duration,
    ) {
        match program.condition() {
            Condition::Starting => (self.has_restarted, self.deadline) = (true, None),
            Condition::Failing(_) => {}
            Condition::Healthy if program.status().health != Health::Warning => {
                (self.was_ok, self.deadline) = (true, None);
            }
            Condition::Healthy if has_edit && self.was_ok => {
                let limit = if self.has_restarted { timeout } else { window };
                let first_at = *self.first_at.get_or_insert(now);
                self.deadline
                    .get_or_insert((now + limit).min(first_at + timeout));
            }
            Condition::Healthy => (self.was_ok, self.deadline) = (false, None),
        }
    }
}
