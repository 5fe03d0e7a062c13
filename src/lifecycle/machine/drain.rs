//! Drains the Pod during shutdown.
//!
//! The program keeps serving until its endpoints are removed and the drain delay has passed. kubesup then sends the
//! stop signal.

use super::super::stop;
use super::super::{Command, Drained, Hook, Notice, Now};
use super::{Lifecycle, Stage};

impl Lifecycle {
    /// Starts draining, or sends the stop signal immediately if a drain is unnecessary or no time remains.
    pub(super) fn drain(&mut self, now: Now, commands: &mut Vec<Command>) {
        let is_up = self
            .jobs
            .get(&Hook::Run)
            .is_some_and(|main| main.pid.is_some());
        let timeout = match (self.policy.drain, self.stop) {
            (Some(drain), Some(stop)) if is_up => stop::drain_time(
                now.mono,
                stop.deadline,
                drain.max,
                self.policy.shutdown_timeout,
                self.post_stop(),
            ),
            _ => return self.stop_main(now, commands),
        };
        if timeout.is_zero() {
            return self.stop_main(now, commands);
        }
        self.restart_due = None;
        self.stage = Stage::Draining {
            until: now.mono + timeout,
            seen: false,
        };
        commands.push(Command::Notify(Notice::Draining { timeout }));
        commands.push(Command::Drain);
    }

    /// Handles the drain result.
    pub(super) fn on_drained(&mut self, drained: Drained, now: Now, commands: &mut Vec<Command>) {
        let Stage::Draining { until, .. } = self.stage else {
            return;
        };
        let linger = self
            .policy
            .drain
            .map(|drain| drain.linger)
            .unwrap_or_default();
        commands.push(Command::Notify(Notice::Drained(drained)));
        if drained == Drained::InNoService || linger.is_zero() {
            self.stage = Stage::Draining { until, seen: true };
            self.stop_main(now, commands);
            return;
        }
        self.stage = Stage::Draining {
            until: until.min(now.mono + linger),
            seen: true,
        };
    }

    /// Stops the endpoint watch if it is still active.
    pub(super) fn end_drain(&self, commands: &mut Vec<Command>) {
        if matches!(self.stage, Stage::Draining { seen: false, .. }) {
            commands.push(Command::EndDrain);
        }
    }
}
