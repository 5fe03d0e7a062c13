//! Defines all lifecycle timers in one table.
//!
//! Each entry pairs a deadline with its action. A deadline without an action would spin, and an action without a
//! deadline would hang.

use std::time::Duration;

use super::{Command, Hook, Lifecycle, NextStep, Notice, Now, RunState};

/// Returns a deadline, or `None` if the timer is inactive.
type Due = fn(&Lifecycle) -> Option<Duration>;

type Act = fn(&mut Lifecycle, Now, &mut Vec<Command>);

/// The timers in execution order. Each timer sees the effects of the earlier timers.
#[rustfmt::skip]
const TIMERS: [(Due, Act); 13] = [
    (|it| it.kills().map(|(_, at)| at).min(), Lifecycle::kill_overdue),
    (Lifecycle::restart_at,                   Lifecycle::begin_restart),
    (Lifecycle::confirmation_deadline,        Lifecycle::end_confirmation),
    (Lifecycle::retry_at,                     Lifecycle::retry_reconfigure),
    (Lifecycle::repeat_at,                    Lifecycle::repeat_signal),
    (Lifecycle::drained_at,                   Lifecycle::finish_drain),
    (Lifecycle::check_changed_at,               Lifecycle::sync_health_check),
    (Lifecycle::health_check_at,              Lifecycle::begin_health_check),
    (Lifecycle::post_run_at,                  Lifecycle::begin_post_run),
    (Lifecycle::backed_off_at,                Lifecycle::leave_backoff),
    (Lifecycle::install_at,                   |it, now, commands| it.install_or_start(false, now, commands)),
    (Lifecycle::cleanup_deadline,                     Lifecycle::on_cleanup_timeout),
    (|it| it.downtime_until,                  |it, _, _| it.end_downtime()),
];

impl Lifecycle {
    /// Returns when the next `Tick` is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        TIMERS.iter().filter_map(|(due, _)| due(self)).min()
    }

    /// Runs the timers that are due.
    pub(super) fn run_timers(&mut self, now: Now, commands: &mut Vec<Command>) {
        for (due, act) in TIMERS {
            if due(self).is_some_and(|at| at <= now.mono) {
                act(self, now, commands);
            }
        }
    }

    /// Returns the jobs that have a timeout, with their deadlines.
    fn kills(&self) -> impl Iterator<Item = (Hook, Duration)> {
        let alive = self.jobs.iter().filter(|(_, job)| !job.killed);
        alive.filter_map(|(hook, job)| Some((*hook, job.kill_at?)))
    }

    fn retry_at(&self) -> Option<Duration> {
        let at = self.reconfigure.retry_at?;
        self.may_reload().then_some(at)
    }

    fn repeat_at(&self) -> Option<Duration> {
        let at = self.reconfigure.repeat_at?;
        (self.may_reload() && !self.is_urgent).then_some(at)
    }

    fn drained_at(&self) -> Option<Duration> {
        let may_end = self.is_stop_due() || !self.verification.awaits_edit;
        match self.state {
            RunState::Draining { until, .. } if may_end => Some(until),
            _ => None,
        }
    }

    /// Due immediately if a health check was added or removed.
    fn check_changed_at(&self) -> Option<Duration> {
        let is_scheduled = self.process.as_ref()?.checks.next.is_some();
        let is_between = self.serves() && !self.runs(Hook::HealthCheck);
        (is_between && self.has_check() != is_scheduled).then_some(Duration::ZERO)
    }

    fn health_check_at(&self) -> Option<Duration> {
        let at = self.process.as_ref()?.checks.next?;
        (self.serves() && self.may_begin(Hook::HealthCheck)).then_some(at)
    }

    /// `post-run` does not start while a restart is pending.
    fn post_run_at(&self) -> Option<Duration> {
        let at = self.process.as_ref()?.post_run_at?;
        let keeps_running = self.state == RunState::Running && self.restart_due.is_none();
        (keeps_running && self.may_begin(Hook::PostRun)).then_some(at)
    }

    fn backed_off_at(&self) -> Option<Duration> {
        match self.state {
            RunState::BackingOff { until, .. } if self.may_leave_backoff() => Some(until),
            _ => None,
        }
    }

    fn install_at(&self) -> Option<Duration> {
        match self.state {
            RunState::Waiting { retry_at } if !self.is_terminating() => retry_at,
            _ => None,
        }
    }

    fn cleanup_deadline(&self) -> Option<Duration> {
        match self.state {
            RunState::CleaningUp(_, sweep) => Some(sweep.until),
            _ => None,
        }
    }

    /// Returns whether the program is serving, which includes draining.
    pub(super) fn serves(&self) -> bool {
        matches!(self.state, RunState::Running | RunState::Draining { .. })
    }

    pub(super) fn runs(&self, job: Hook) -> bool {
        self.jobs.contains_key(&job)
    }

    /// Returns whether a job may start. A job that waits for its previous run or for a demotion needs no timer.
    fn may_begin(&self, job: Hook) -> bool {
        !self.runs(job) && !self.is_held_by_demotion()
    }

    fn leave_backoff(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.is_terminating() {
            self.finish(0, commands);
        } else {
            self.start(now, commands);
        }
    }

    fn kill_overdue(&mut self, now: Now, commands: &mut Vec<Command>) {
        let late = self.kills().filter(|(_, at)| *at <= now.mono);
        for (job, _) in late.collect::<Vec<_>>() {
            let notice = match (job, self.state) {
                (Hook::Init | Hook::Run, RunState::Stopping(_)) => Notice::Killed(job),
                _ => Notice::TimedOut(job),
            };
            self.record_error(job, &notice, commands);
            commands.push(Command::Notify(notice));
            self.kill(job, commands);
            if self.is_last(job) {
                self.kill_all(commands);
            }
        }
    }

    /// Returns whether kubesup exits after this job.
    fn is_last(&self, job: Hook) -> bool {
        match (job, self.state) {
            (Hook::Init | Hook::Run, RunState::Stopping(then))
            | (Hook::PostStop, RunState::PostStop(then)) => {
                matches!(then, NextStep::Finish(_)) || self.is_terminating()
            }
            _ => false,
        }
    }
}
