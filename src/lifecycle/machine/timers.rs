//! Defines all lifecycle timers in one table.
//!
//! Each entry pairs a deadline with its action. A deadline without an action would spin, and an action without a
//! deadline would hang.

use std::time::Duration;

use super::{Command, Hook, Lifecycle, Notice, Now, Stage, Then};

/// Returns a deadline, or `None` if the timer is inactive.
type Due = fn(&Lifecycle) -> Option<Duration>;

type Act = fn(&mut Lifecycle, Now, &mut Vec<Command>);

/// The timers in execution order. Each timer sees the effects of the earlier timers.
#[rustfmt::skip]
const TIMERS: [(Due, Act); 10] = [
    (|it| it.kills().map(|(_, at)| at).min(), Lifecycle::kill_what_is_late),
    (Lifecycle::restart_at,                   Lifecycle::begin_restart),
    (Lifecycle::retry_at,                     Lifecycle::retry_reconfigure),
    (Lifecycle::drained_at,                   Lifecycle::stop_main),
    (Lifecycle::other_check_at,               Lifecycle::follow_the_check),
    (Lifecycle::health_check_at,              Lifecycle::begin_health_check),
    (Lifecycle::post_run_at,                  Lifecycle::begin_post_run),
    (Lifecycle::backed_off_at,                Lifecycle::leave_backoff),
    (Lifecycle::install_at,                   Lifecycle::install_or_start),
    (Lifecycle::swept_at,                     Lifecycle::sweep_is_late),
];

impl Lifecycle {
    /// Returns when the next `Tick` is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        TIMERS.iter().filter_map(|(due, _)| due(self)).min()
    }

    /// Runs the timers that are due.
    pub(super) fn on_time(&mut self, now: Now, commands: &mut Vec<Command>) {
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

    fn restart_at(&self) -> Option<Duration> {
        let (at, _) = self.restart_due?;
        (self.stage == Stage::Running && self.may_restart()).then_some(at)
    }

    fn retry_at(&self) -> Option<Duration> {
        let at = self.reconfigure.retry_at?;
        (self.stage == Stage::Running).then_some(at)
    }

    fn drained_at(&self) -> Option<Duration> {
        match self.stage {
            Stage::Draining { until, .. } => Some(until),
            _ => None,
        }
    }

    /// Due immediately if a health check was added or removed.
    fn other_check_at(&self) -> Option<Duration> {
        let is_between = self.serves() && self.is_up() && !self.runs(Hook::HealthCheck);
        (is_between && self.has_check() != self.checks.next.is_some()).then_some(Duration::ZERO)
    }

    fn health_check_at(&self) -> Option<Duration> {
        let at = self.checks.next?;
        (self.serves() && self.may_begin(Hook::HealthCheck)).then_some(at)
    }

    /// `post-run` does not start while a restart is pending.
    fn post_run_at(&self) -> Option<Duration> {
        let at = self.post_run_at?;
        let goes_on = self.stage == Stage::Running && self.restart_due.is_none();
        (goes_on && self.may_begin(Hook::PostRun)).then_some(at)
    }

    fn backed_off_at(&self) -> Option<Duration> {
        match self.stage {
            Stage::BackingOff { until, .. } if self.may_leave_backoff() => Some(until),
            _ => None,
        }
    }

    fn install_at(&self) -> Option<Duration> {
        let at = self.install.again_at?;
        (self.stage == Stage::Waiting && !self.is_ending()).then_some(at)
    }

    fn swept_at(&self) -> Option<Duration> {
        match self.stage {
            Stage::Sweeping(_, sweep) => Some(sweep.until),
            _ => None,
        }
    }

    /// Returns whether the program is serving, which includes draining.
    fn serves(&self) -> bool {
        matches!(self.stage, Stage::Running | Stage::Draining { .. })
    }

    fn runs(&self, job: Hook) -> bool {
        self.jobs.contains_key(&job)
    }

    /// Returns whether a job may start. A job that waits for its previous run or for a demotion needs no timer.
    fn may_begin(&self, job: Hook) -> bool {
        !self.runs(job) && !self.is_held_by_demotion()
    }

    fn leave_backoff(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.is_ending() {
            self.finish(0, commands);
        } else {
            self.start(now, commands);
        }
    }

    fn kill_what_is_late(&mut self, now: Now, commands: &mut Vec<Command>) {
        let late = self.kills().filter(|(_, at)| *at <= now.mono);
        for (job, _) in late.collect::<Vec<_>>() {
            let notice = match (job, self.stage) {
                (Hook::Init | Hook::Run, Stage::Stopping(_)) => Notice::Killed(job),
                _ => Notice::TimedOut(job),
            };
            self.trouble(job, &notice, commands);
            commands.push(Command::Tell(notice));
            self.kill(job, commands);
            if self.is_last(job) {
                self.kill_all(commands);
            }
        }
    }

    /// Returns whether kubesup exits after this job.
    fn is_last(&self, job: Hook) -> bool {
        match (job, self.stage) {
            (Hook::Init | Hook::Run, Stage::Stopping(then))
            | (Hook::PostStop, Stage::PostStop(then)) => {
                matches!(then, Then::Finish(_)) || self.is_ending()
            }
            _ => false,
        }
    }
}
