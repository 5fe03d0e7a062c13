//! Handles stop signals and the deletion of this Pod in each state, and maintains the shutdown deadline.

use std::time::Duration;

use super::super::decision::DecisionCause;
use super::super::stop::{self, Signals, Stop};
use super::super::{Command, Hook, Now};
use super::cleanup::After;
use super::{Deletion, Lifecycle, NextStep, RunState, Running, Shutdown};

impl Lifecycle {
    /// Returns the deadline for a shutdown that began at `since`.
    fn stop_deadline(&self, since: Duration) -> Duration {
        let grace = self.policy.grace;
        let least = grace.min(self.policy.probe_grace.unwrap_or(grace));
        stop::deadline(since, self.deletion.map(|it| it.until), least)
    }

    /// Returns when a grace period starts. The kubelet counts from the signal, even if kubesup held the signal.
    fn grace_start(&self, now: Now) -> Duration {
        match self.shutdown {
            Shutdown::NotRequested => now.mono,
            Shutdown::Held(since) | Shutdown::Begun(Stop { since, .. }) => since,
        }
    }

    /// Returns how long a stop signal may be held. Half of the available time is reserved for the program.
    pub fn max_hold(&self, now: Now) -> Duration {
        let deadline = self.stop_deadline(now.mono);
        stop::kill_at(now.mono, deadline, None, self.post_stop()).saturating_sub(now.mono) / 2
    }

    pub(super) fn on_stop(&mut self, signal: i32, now: Now, commands: &mut Vec<Command>) {
        let is_repeat = self.is_stopping();
        let since = self.grace_start(now);
        let stop = match self.shutdown {
            Shutdown::Begun(stop) => stop,
            _ => Stop {
                signal,
                since,
                deadline: self.stop_deadline(since),
                received: Signals::default(),
                hurried: false,
            },
        };
        self.shutdown = Shutdown::Begun(stop);
        self.decide_exit(DecisionCause::Stop { signal }, None, commands);
        match self.state {
            RunState::Waiting { .. } | RunState::BackingOff { .. } => {
                self.cleanup(NextStep::Finish(0), None, After::Follow, now, commands);
            }
            RunState::Initializing => {
                let signal = self.policy.settings.rewrite_signal.for_program(stop.signal);
                self.stop_job(Hook::Init, signal, NextStep::Finish(0), now, commands);
            }
            RunState::Running => {
                self.restart_due = None;
                self.drain(now, commands);
            }
            // The drain of a restart becomes the drain of the shutdown.
            RunState::Draining { .. } if !is_repeat => {
                self.restart_due = None;
                self.tighten_deadlines(now);
            }
            // A second signal skips the rest of the drain.
            RunState::Draining { .. } => {
                self.stop_main(now, commands);
                self.forward_stop_signal(signal, is_repeat, commands);
                self.shorten(is_repeat, now);
            }
            RunState::Stopping(_) => {
                self.state = RunState::Stopping(NextStep::Finish(0));
                self.forward_stop_signal(signal, is_repeat, commands);
                self.shorten(is_repeat, now);
            }
            RunState::CleaningUp(..) => self.stop_during_cleanup(is_repeat, now, commands),
            RunState::PostStop(then) => {
                let then = if matches!(then, NextStep::Finish(_)) {
                    then
                } else {
                    NextStep::Finish(0)
                };
                self.state = RunState::PostStop(then);
                self.tighten_post_stop(stop.deadline, now);
                self.shorten(is_repeat, now);
            }
            RunState::Finished => {}
        }
        if let Shutdown::Begun(stop) = &mut self.shutdown {
            stop.received.insert(signal);
        }
    }

    /// Forwards a further stop signal of a different kind. For example, PostgreSQL has different shutdown modes for
    /// SIGTERM, SIGINT and SIGQUIT.
    fn forward_stop_signal(&mut self, received: i32, is_repeat: bool, commands: &mut Vec<Command>) {
        if matches!(self.shutdown, Shutdown::Begun(stop) if stop.received.has(received)) {
            return;
        }
        let signal = if is_repeat {
            self.policy.settings.rewrite_signal.for_program(received)
        } else {
            self.stop_signal(received)
        };
        for job in [Hook::Init, Hook::Run] {
            if let Some(running) = self.jobs.get_mut(&job)
                && !running.signaled.has(signal)
            {
                self.signal(job, signal, commands);
            }
        }
    }

    /// Handles the deletion of this Pod, which may be observed after the stop signal. A repeated deletion can shorten
    /// the grace period but never extend it.
    pub(super) fn on_deleted(&mut self, grace: Duration, now: Now, commands: &mut Vec<Command>) {
        self.record_deletion(commands);
        self.cancel_restart(commands);
        let (known, is_first) = (self.deletion, self.deletion.is_none());
        let since = known.map_or(self.grace_start(now), |known| known.since);
        let until = known.map_or(since + grace, |known| known.until.min(since + grace));
        self.deletion = Some(Deletion { since, until });
        if let Shutdown::Begun(stop) = &mut self.shutdown {
            let deadline = stop::deadline(now.mono, Some(until), grace);
            if is_first && self.policy.probe_grace.is_some() && deadline > stop.deadline {
                // The deletion caused the shutdown, so the probe's grace period does not apply.
                stop.deadline = deadline;
                self.extend_deadlines(now);
            } else {
                stop.deadline = stop.deadline.min(deadline);
                self.tighten_deadlines(now);
            }
        }
    }

    /// Extends the timers to a later deadline, unless a second signal shortened the shutdown.
    fn extend_deadlines(&mut self, now: Now) {
        let Shutdown::Begun(stop @ Stop { hurried: false, .. }) = self.shutdown else {
            return;
        };
        let post_stop = self.post_stop();
        let own = self.policy.shutdown_timeout;
        let latest = stop::kill_at(now.mono, stop.deadline, None, post_stop);
        let latest = own.map_or(latest, |own| latest.min(stop.since + own));
        for job in [Hook::Init, Hook::Run] {
            if let Some(Running {
                kill_at: Some(at),
                killed: false,
                ..
            }) = self.jobs.get_mut(&job)
            {
                *at = (*at).max(latest);
            }
        }
        if let (RunState::Draining { until, seen: false }, Some(drain)) =
            (&mut self.state, self.policy.drain)
        {
            let timeout = stop::drain_time(stop.since, stop.deadline, drain.max, own, post_stop);
            *until = (*until).max(stop.since + timeout);
        }
    }

    /// Shortens the running timers to meet a new deadline.
    fn tighten_deadlines(&mut self, now: Now) {
        self.shorten(false, now);
        let Shutdown::Begun(stop) = self.shutdown else {
            return;
        };
        let latest = now.mono + self.time_before_signal(now);
        match &mut self.state {
            RunState::Draining { until, .. } => *until = (*until).min(latest),
            RunState::CleaningUp(..) => self.tighten_cleanup(now),
            RunState::PostStop(_) => self.tighten_post_stop(stop.deadline, now),
            _ => {}
        }
    }

    fn tighten_post_stop(&mut self, deadline: Duration, now: Now) {
        if let Some(hook) = self.jobs.get_mut(&Hook::PostStop) {
            let until = stop::post_stop_until(
                now.mono,
                Some(deadline),
                self.policy.settings.post_stop_timeout,
            );
            hook.kill_at = hook.kill_at.map(|at| at.min(until));
        }
    }

    /// Sends the stop signal to the main process after any drain, for a shutdown or a planned restart.
    pub(super) fn stop_main(&mut self, now: Now, commands: &mut Vec<Command>) {
        self.end_drain(commands);
        let signal = self.stop_signal(self.initiating_signal());
        let then = if self.is_stopping() {
            NextStep::Finish(0)
        } else {
            self.pending_restart_begins(commands);
            NextStep::Restart
        };
        self.stop_job(Hook::Run, signal, then, now, commands);
    }

    /// Applies the shutdown deadline to the stopping jobs. A second signal shortens the deadline further.
    fn shorten(&mut self, is_repeat: bool, now: Now) {
        let post_stop = self.post_stop();
        let Shutdown::Begun(stop) = self.shutdown else {
            return;
        };
        for job in [Hook::Init, Hook::Run] {
            if let Some(Running {
                kill_at: Some(at), ..
            }) = self.jobs.get_mut(&job)
            {
                *at = (*at).min(stop::kill_at(
                    now.mono,
                    stop.deadline,
                    self.policy.shutdown_timeout,
                    post_stop,
                ));
            }
        }
        if is_repeat {
            if let Shutdown::Begun(stop) = &mut self.shutdown {
                stop.hurried = true;
            }
            for Running { kill_at, .. } in self.jobs.values_mut() {
                *kill_at = kill_at.map(|at| stop::kill_at_sooner(now.mono, at));
            }
        }
    }
}
