//! Runs the `install` hook once for each package. The program does not start until the hook succeeds.

use std::time::Duration;

use super::super::restart::NEVER_STARTED;
use super::super::status::TerminationReason;
use super::ended::{End, Wanted};
use super::sweep::After;
use super::{Command, Hook, Lifecycle, Notice, Now, Running, Stage, Then};
use kubesup_common::settings::OnExit;

/// The state of the `install` hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Install {
    /// Whether the hook has succeeded for this package.
    done: bool,
    /// When to retry after a failure.
    pub(super) again_at: Option<Duration>,
}

impl Lifecycle {
    /// Records that the hook has already succeeded for this package.
    pub fn set_installed(&mut self) {
        self.install.done = true;
    }

    /// Runs the `install` hook if necessary, or otherwise starts the program. A new render retries a failed hook
    /// immediately.
    pub(super) fn install_or_start(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.is_ending() || self.jobs.contains_key(&Hook::Install) {
            return;
        }
        self.install.again_at = None;
        self.decide_start(commands);
        if self.has_hook(Hook::Install) && !self.install.done {
            let kill_at = self
                .policy
                .settings
                .init_timeout
                .map(|time| now.mono + time);
            commands.push(Command::Restore);
            self.begin(Hook::Install, kill_at, now, commands);
        } else {
            self.start(now, commands);
        }
    }

    /// Handles the hook's exit. A failure counts like a failure of `init`.
    pub(super) fn install_ended(
        &mut self,
        ended: &Running,
        end: End,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let code = end.code;
        self.install.done = code == 0;
        if self.stage != Stage::Waiting {
            // Shutdown has begun and handles the cleanup.
            return;
        }
        if code == 0 {
            self.install_or_start(now, commands);
            return;
        }
        let job = Hook::Install;
        let not_started = end.why_not_started(ended);
        let notice = match not_started.clone() {
            Some(why) => Notice::NotStarted { job, why },
            None => Notice::Failed {
                job,
                code,
                cause: end.cause,
                output: end.output.clone(),
            },
        };
        commands.push(Command::Tell(notice.clone()));
        let reason = TerminationReason::InitHookFailed;
        self.note_last_end(job, ended, end, Wanted::No, now);
        let ran = now.mono.saturating_sub(ended.since);
        let settings = &self.policy.settings;
        if self.is_ending() || settings.on_exit == OnExit::Exit {
            self.decide_after(job, notice, reason, Then::Finish(code), commands);
            self.sweep(Then::Finish(code), None, After::Follow, now, commands);
        } else if let Some(pause) =
            self.restarts
                .after_failure(now.mono, ran, settings, &mut self.jitter)
        {
            let least = not_started.map_or(Duration::ZERO, |_| NEVER_STARTED);
            let pause = pause.max(least);
            let then = Then::RestartAfter(pause);
            self.decide_after(job, notice, reason, then, commands);
            commands.push(Command::Tell(Notice::BackingOff(pause)));
            self.install.again_at = Some(now.mono + pause);
        } else {
            self.decide_after(job, notice, reason, Then::Finish(code), commands);
            self.spend_budget(job, code, commands);
            self.sweep(Then::Finish(code), None, After::Follow, now, commands);
        }
    }
}
