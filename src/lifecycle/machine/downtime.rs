//! Tracks *planned downtime*, during which a liveness probe that runs `kubesup probe CHECK` passes.
//!
//! The kubelet applies a startup probe only to a container's first start. Without this exception, it would kill the
//! container during a slow restart.

use std::time::Duration;

use super::{Lifecycle, NextStep, Now, RunState};

impl Lifecycle {
    /// Returns whether kubesup has stopped the program for a restart or is rolling it back, and the new program still
    /// has time to pass its first health check.
    pub fn has_planned_downtime(&self) -> bool {
        self.downtime_until.is_some()
    }

    /// Begins the downtime if the stop signal belongs to a restart. The program exits by `kill_at`.
    pub(super) fn begin_downtime_at_stop(&mut self, kill_at: Duration) {
        if self.is_stopping_to_start() {
            self.downtime_until = Some(kill_at + self.policy.restart_timeout);
        }
    }

    /// Gives the next program its time to start, unless the exit is a crash that no rollback follows.
    pub(super) fn begin_downtime_at_exit(&mut self, now: Now) {
        let may_roll_back = self.verification.has_fallback || self.verification.is_rolling_back;
        if self.is_stopping_to_start() || may_roll_back {
            self.downtime_until = Some(now.mono + self.policy.restart_timeout);
        }
    }

    pub(super) fn end_downtime(&mut self) {
        self.downtime_until = None;
    }

    fn is_stopping_to_start(&self) -> bool {
        matches!(
            self.state,
            RunState::Stopping(NextStep::Restart | NextStep::Unhealthy)
        )
    }
}
