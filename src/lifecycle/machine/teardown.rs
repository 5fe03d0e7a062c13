//! Handles teardown after `init` or the main process exits or is stopped, and selects the next step.

use std::time::Duration;

use kubesup_settings::signal::KILL;
use kubesup_settings::{OnExit, SignalTarget};

use super::super::decision::DecisionCause;
use super::super::restart::SPAWN_RETRY_DELAY;
use super::super::status::{Health, TerminationReason};
use super::super::stop::{self, PostStop};
use super::super::{Command, ExitCause, Hook, Notice, Now};
use super::cleanup::After;
use super::exit::{JobExit, MIN_UPTIME, Requested};
use super::{Lifecycle, NextStep, RunState, Running};

impl Lifecycle {
    pub(super) fn init_ended(
        &mut self,
        ended: &Running,
        end: JobExit,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        match self.state {
            // `init` ran with leader files, but a demotion has begun.
            RunState::Initializing if end.code == 0 && self.awaits_demotion => {
                self.wait_for_files(now);
            }
            RunState::Initializing if end.code == 0 => self.begin_main(now, commands),
            RunState::Stopping(then) => self.tear_down(then, Some(ended), now, commands),
            _ => self.failed(Hook::Init, ended, end, None, now, commands),
        }
    }

    pub(super) fn main_ended(
        &mut self,
        ended: &Running,
        end: JobExit,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        self.pid_since = now.wall;
        self.process = None;
        self.begin_downtime_at_exit(now);
        // The exit is logged already, so do not log the health change.
        self.health = if self.has_check() {
            Health::Unknown
        } else {
            Health::Critical
        };
        self.abandon_hooks(commands);
        match self.state {
            RunState::Stopping(NextStep::Unhealthy) => {
                self.failed(Hook::Run, ended, end, Some(ended), now, commands);
            }
            RunState::Stopping(then) => {
                let reason = self
                    .restart_due
                    .take()
                    .map_or(TerminationReason::RunHookFailed, |(_, reason)| reason);
                let code = end.code;
                self.record_exit(Hook::Run, ended, end, reason, Requested::Yes, now);
                let then = match then {
                    NextStep::Finish(_) if self.policy.settings.on_exit == OnExit::Exit => {
                        NextStep::Finish(code)
                    }
                    then => then,
                };
                self.tear_down(then, Some(ended), now, commands);
            }
            _ => {
                self.end_drain(commands);
                self.failed(Hook::Run, ended, end, None, now, commands);
            }
        }
    }

    /// Handles an unexpected exit of `init` or the main process, or an exit after failed health checks.
    fn failed(
        &mut self,
        job: Hook,
        ended: &Running,
        end: JobExit,
        signaled: Option<&Running>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let reason = if job == Hook::Init {
            TerminationReason::InitHookFailed
        } else {
            TerminationReason::RunHookFailed
        };
        let (code, cause, output) = (end.code, end.cause, end.output.clone());
        let not_started = end.spawn_error(ended);
        let duration = now.mono.saturating_sub(ended.since);
        let wanted = if signaled.is_some() {
            Requested::Yes
        } else {
            Requested::No
        };
        let notice = (wanted == Requested::No).then(|| match not_started.clone() {
            Some(error) => Notice::NotStarted { job, error },
            None if job == Hook::Run && duration < MIN_UPTIME && code != 0 => {
                Notice::FailedToStart {
                    code,
                    cause,
                    duration,
                    output,
                }
            }
            None => Notice::Failed {
                job,
                code,
                cause,
                output,
            },
        });
        commands.extend(notice.clone().map(Command::Notify));
        self.record_exit(job, ended, end, reason, wanted, now);
        let settings = &self.policy.settings;
        let mut is_budget_exhausted = false;
        let is_crash = wanted == Requested::No && self.reports_crash(job, duration);
        let then = if self.is_final(cause) || is_crash {
            NextStep::Finish(code)
        } else if let Some(backoff) = self.restarts.after_failure(
            now.mono,
            duration,
            settings,
            self.verification,
            &mut self.jitter,
        ) {
            let min_backoff = not_started.map_or(Duration::ZERO, |_| SPAWN_RETRY_DELAY);
            NextStep::RestartAfter(backoff.max(min_backoff))
        } else {
            is_budget_exhausted = true;
            NextStep::Finish(code)
        };
        if let Some(notice) = notice {
            self.decide_after(job, notice, reason, then, commands);
        }
        if is_budget_exhausted {
            self.report_budget_exhausted(job, code, commands);
        }
        let is_clean_exit = job == Hook::Run && code == 0 && wanted == Requested::No;
        let restarts_on_exit =
            !self.is_terminating() && self.policy.settings.on_exit != OnExit::Exit;
        self.tear_down(then, signaled, now, commands);
        if is_clean_exit && restarts_on_exit {
            self.suspect_daemon();
        }
    }

    /// Returns whether kubesup exits after this failure, regardless of the restart budget.
    pub(super) fn is_final(&self, cause: ExitCause) -> bool {
        self.is_terminating()
            || self.policy.settings.on_exit == OnExit::Exit
            || cause.needs_new_container
    }

    /// Returns whether kubesup exits so that Kubernetes counts this failure, because the program has been healthy and no
    /// rollback depends on a restart in this container.
    fn reports_crash(&self, job: Hook, uptime: Duration) -> bool {
        let has_been_healthy = if self.has_check() {
            self.reconfigure.was_healthy
        } else {
            uptime >= MIN_UPTIME
        };
        self.policy.settings.on_exit == OnExit::RestartUntilHealthy
            && job == Hook::Run
            && has_been_healthy
            && !self.verification.has_fallback
            && !self.awaits_files()
    }

    /// Fails any startup in progress after an unexpected exit, and records the next step as a new decision.
    pub(super) fn decide_after(
        &mut self,
        job: Hook,
        notice: Notice,
        reason: TerminationReason,
        then: NextStep,
        commands: &mut Vec<Command>,
    ) {
        self.start_failed(&notice, commands);
        let notice = Box::new(notice);
        let cause = DecisionCause::Ended { job, notice };
        match then {
            NextStep::Finish(_) => self.decide_exit(cause, Some(reason), commands),
            _ => self.decide_restart(cause, reason, commands),
        }
    }

    /// Reports that the restart budget is exhausted.
    pub(super) fn report_budget_exhausted(
        &mut self,
        job: Hook,
        code: i32,
        commands: &mut Vec<Command>,
    ) {
        let notice = Notice::BudgetExhausted { code };
        self.record_error(job, &notice, commands);
        commands.push(Command::Notify(notice));
    }

    /// Starts the process cleanup after an exit. `signaled` is the job that received the stop signal.
    fn tear_down(
        &mut self,
        then: NextStep,
        signaled: Option<&Running>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let then = match then {
            NextStep::Finish(code) => NextStep::Finish(code),
            _ if self.is_terminating() => NextStep::Finish(0),
            then => then,
        };
        self.cleanup(then, signaled, After::PostStop, now, commands);
    }

    /// Runs `post-stop`, if present, after all of the program's processes have exited.
    pub(super) fn after_program(&mut self, then: NextStep, now: Now, commands: &mut Vec<Command>) {
        if self.has_hook(Hook::PostStop) {
            self.state = RunState::PostStop(then);
            let until = stop::post_stop_until(
                now.mono,
                self.final_deadline(),
                self.policy.settings.post_stop_timeout,
            );
            self.begin(Hook::PostStop, Some(until), now, commands);
        } else {
            self.run_next_step(then, now, commands);
        }
    }

    pub(super) fn post_stop_ended(&mut self, code: i32, now: Now, commands: &mut Vec<Command>) {
        if code != 0 {
            commands.push(Command::Notify(Notice::HookFailed {
                job: Hook::PostStop,
                code,
            }));
        }
        if let RunState::PostStop(then) = self.state {
            self.run_next_step(then, now, commands);
        }
    }

    pub(super) fn run_next_step(&mut self, then: NextStep, now: Now, commands: &mut Vec<Command>) {
        match then {
            NextStep::Finish(code) => self.finish(code, commands),
            _ if self.is_terminating() => self.finish(0, commands),
            NextStep::Restart | NextStep::Unhealthy => {
                self.restarts.intentional();
                self.start(now, commands);
            }
            NextStep::RestartAfter(backoff) if backoff.is_zero() => self.start(now, commands),
            NextStep::RestartAfter(backoff) => {
                commands.push(Command::Notify(Notice::BackingOff(backoff)));
                self.state = RunState::BackingOff {
                    until: now.mono + backoff,
                    wall: now.wall + backoff.as_secs(),
                };
            }
        }
    }

    pub(super) fn finish(&mut self, code: i32, commands: &mut Vec<Command>) {
        let remaining: Vec<Hook> = self.jobs.keys().copied().collect();
        for job in remaining {
            self.kill(job, commands);
        }
        self.state = RunState::Finished;
        self.end_downtime();
        self.close_all_decisions(code, commands);
        commands.push(Command::Finish { code });
    }

    /// Sends a signal to a job's process or process group.
    pub(super) fn signal(&mut self, job: Hook, signal: i32, commands: &mut Vec<Command>) {
        let to = match (job, signal) {
            // SIGKILL always goes to the whole group.
            (Hook::Run, signal) if signal != KILL => self.policy.signal_target,
            _ => SignalTarget::Group,
        };
        if let Some(running) = self.jobs.get_mut(&job) {
            running.signaled.insert(signal);
            running.group_signaled |= to == SignalTarget::Group;
            commands.push(Command::Signal { job, signal, to });
        }
    }

    /// Returns the package's stop signal, or otherwise the received signal after applying `rewrite-signal`.
    pub(super) fn stop_signal(&self, received: i32) -> i32 {
        self.policy
            .stop_signal
            .unwrap_or_else(|| self.policy.settings.rewrite_signal.for_program(received))
    }

    pub(super) fn stop_job(
        &mut self,
        job: Hook,
        signal: i32,
        then: NextStep,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        self.state = RunState::Stopping(then);
        let kill_at = self.kill_at(now);
        if job == Hook::Run {
            self.begin_downtime_at_stop(kill_at);
        }
        if let Some(running) = self.jobs.get_mut(&job) {
            running.kill_at = Some(running.kill_at.map_or(kill_at, |at| at.min(kill_at)));
            commands.push(Command::Notify(Notice::Stopping {
                signal,
                grace: kill_at.saturating_sub(now.mono),
                is_demotion: self.is_urgent,
            }));
            self.signal(job, signal, commands);
        }
        self.abandon_hooks(commands);
    }

    /// Returns when to kill a process that is sent the stop signal now.
    pub(super) fn kill_at(&self, now: Now) -> Duration {
        let deadline = self
            .final_deadline()
            .unwrap_or(now.mono + self.policy.grace);
        stop::kill_at(
            now.mono,
            deadline,
            self.policy.shutdown_timeout,
            self.post_stop(),
        )
    }

    pub(super) fn post_stop(&self) -> PostStop {
        if self.has_hook(Hook::PostStop) {
            PostStop::Present
        } else {
            PostStop::Absent
        }
    }

    /// Kills the hooks that belong to this run of the main process.
    pub(super) fn abandon_hooks(&mut self, commands: &mut Vec<Command>) {
        self.supersede_hooks(commands);
        if let Some(attempt) = self.reconfigure.running.take() {
            // The hook's progress is unknown, so the program may be the leader until it exits.
            self.record_incomplete(attempt);
        }
        for job in [
            Hook::HealthCheck,
            Hook::Reconfigure,
            Hook::FileUpdated,
            Hook::PostRun,
            Hook::PreStop,
        ] {
            self.abandon(job, commands);
        }
    }

    /// Kills a hook and ignores its result.
    pub(super) fn abandon(&mut self, job: Hook, commands: &mut Vec<Command>) {
        self.kill(job, commands);
        if let Some(running) = self.jobs.get_mut(&job) {
            running.abandoned = true;
        }
    }

    pub(super) fn kill(&mut self, job: Hook, commands: &mut Vec<Command>) {
        if let Some(running) = self.jobs.get_mut(&job)
            && !running.killed
        {
            running.killed = true;
            commands.push(Command::Kill(job));
        }
    }
}
