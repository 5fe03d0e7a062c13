//! Drains the Pod before a shutdown or a planned restart.
//!
//! The program keeps serving until its endpoints are removed, the drain delay has passed and `pre-stop` has exited.
//! kubesup then sends the stop signal.

use std::time::Duration;

use super::super::stop;
use super::super::{Command, Drained, Hook, Notice, Now};
use super::{Lifecycle, RunState};

impl Lifecycle {
    /// Starts draining, unless a drain is unnecessary or no time remains.
    pub(super) fn drain(&mut self, now: Now, commands: &mut Vec<Command>) {
        let drain = self.policy.drain.filter(|_| self.is_up());
        let timeout = drain.map_or(Duration::ZERO, |drain| {
            let timeout = drain.max.min(self.time_before_signal(now));
            // No grace period limits a restart.
            if self.is_stopping() || drain.probe_delay.is_zero() {
                timeout
            } else {
                timeout.max(drain.probe_delay + drain.linger)
            }
        });
        if timeout.is_zero() && self.is_stop_due() {
            return self.finish_drain(now, commands);
        }
        self.state = RunState::Draining {
            until: now.mono + timeout,
            seen: false,
        };
        commands.push(Command::Notify(Notice::Draining { timeout }));
        commands.push(Command::Drain);
    }

    /// Returns how long the drain or `pre-stop` may delay the stop signal.
    pub(super) fn time_before_signal(&self, now: Now) -> Duration {
        let deadline = self
            .final_deadline()
            .unwrap_or(now.mono + self.policy.grace);
        let own_timeout = self.policy.shutdown_timeout;
        stop::drain_time(
            now.mono,
            deadline,
            Duration::MAX,
            own_timeout,
            self.post_stop(),
        )
    }

    /// Runs `pre-stop`. Sends the stop signal instead if the hook does not exist, has timed out or would delay a
    /// demotion. Keeps the program running after an early drain whose edit was reverted or rejected.
    pub(super) fn finish_drain(&mut self, now: Now, commands: &mut Vec<Command>) {
        let job = Hook::PreStop;
        let timeout = self.time_before_signal(now);
        match self.jobs.get(&job) {
            _ if !self.is_stop_due() => return self.cancel_restart(commands),
            _ if self.is_urgent => {}
            Some(hook) if !hook.abandoned => {
                let notice = Notice::TimedOut(job);
                self.record_error(job, &notice, commands);
                commands.push(Command::Notify(notice));
            }
            None if self.has_hook(job) && self.is_up() && !timeout.is_zero() => {
                self.end_drain(commands);
                self.state = RunState::Draining {
                    until: now.mono + timeout,
                    seen: true,
                };
                return self.begin(job, None, now, commands);
            }
            _ => {}
        }
        self.stop_main(now, commands);
    }

    pub(super) fn pre_stop_ended(&mut self, code: i32, now: Now, commands: &mut Vec<Command>) {
        if code != 0 {
            let job = Hook::PreStop;
            commands.push(Command::Notify(Notice::HookFailed { job, code }));
        }
        self.stop_main(now, commands);
    }

    /// Handles the drain result.
    pub(super) fn on_drained(&mut self, drained: Drained, now: Now, commands: &mut Vec<Command>) {
        let RunState::Draining { until, seen: false } = self.state else {
            return;
        };
        let linger = match self.policy.drain {
            Some(drain) if drained != Drained::InNoService => drain.linger,
            _ => Duration::ZERO,
        };
        commands.push(Command::Notify(Notice::Drained(drained)));
        self.state = RunState::Draining {
            until: until.min(now.mono + linger),
            seen: true,
        };
    }

    /// Stops the endpoint watch if it is still active.
    pub(super) fn end_drain(&self, commands: &mut Vec<Command>) {
        if matches!(self.state, RunState::Draining { seen: false, .. }) {
            commands.push(Command::EndDrain);
        }
    }
}
