//! Runs the `install` hook once for each package. The program does not start until the hook succeeds.

use std::time::Duration;

use super::super::restart::SPAWN_RETRY_DELAY;
use super::super::status::TerminationReason;
use super::cleanup::After;
use super::exit::{JobExit, Requested};
use super::{Command, Hook, Lifecycle, NextStep, Notice, Now, RunState, Running};

impl Lifecycle {
    /// Runs the `install` hook if necessary, or otherwise starts the program. A new render retries a failed hook
    /// immediately.
    pub(super) fn install_or_start(
        &mut self,
        is_installed: bool,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        if self.is_terminating() || self.jobs.contains_key(&Hook::Install) {
            return;
        }
        self.state = RunState::Waiting { retry_at: None };
        self.decide_start(commands);
        if self.has_hook(Hook::Install) && !is_installed {
            commands.push(Command::Restore);
            self.begin(Hook::Install, None, now, commands);
        } else {
            self.start(now, commands);
        }
    }

    /// Handles the hook's exit. A failure counts like a failure of `init`.
    pub(super) fn install_ended(
        &mut self,
        ended: &Running,
        end: JobExit,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let (code, is_final) = (end.code, self.is_final(end.cause));
        if !matches!(self.state, RunState::Waiting { .. }) {
            // Shutdown has begun and handles the cleanup.
            return;
        }
        if code == 0 {
            self.install_or_start(true, now, commands);
            return;
        }
        let job = Hook::Install;
        let not_started = end.spawn_error(ended);
        let notice = match not_started.clone() {
            Some(error) => Notice::NotStarted { job, error },
            None => Notice::Failed {
                job,
                code,
                cause: end.cause,
                output: end.output.clone(),
            },
        };
        commands.push(Command::Notify(notice.clone()));
        let reason = TerminationReason::InitHookFailed;
        self.record_last_exit(job, ended, end, Requested::No, now);
        let duration = now.mono.saturating_sub(ended.since);
        let settings = &self.policy.settings;
        if is_final {
            self.decide_after(job, notice, reason, NextStep::Finish(code), commands);
            self.cleanup(NextStep::Finish(code), None, After::Follow, now, commands);
        } else if let Some(backoff) = self.restarts.after_failure(
            now.mono,
            duration,
            settings,
            self.verification,
            &mut self.jitter,
        ) {
            let min_backoff = not_started.map_or(Duration::ZERO, |_| SPAWN_RETRY_DELAY);
            let backoff = backoff.max(min_backoff);
            let then = NextStep::RestartAfter(backoff);
            self.decide_after(job, notice, reason, then, commands);
            commands.push(Command::Notify(Notice::BackingOff(backoff)));
            let retry_at = Some(now.mono + backoff);
            self.state = RunState::Waiting { retry_at };
        } else {
            self.decide_after(job, notice, reason, NextStep::Finish(code), commands);
            self.report_budget_exhausted(job, code, commands);
            self.cleanup(NextStep::Finish(code), None, After::Follow, now, commands);
        }
    }
}
