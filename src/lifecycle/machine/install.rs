//! Owns the `install` hook: it runs once for a package, before the first start, and until it has succeeded nothing starts.
//! Never knows where it is noted that it has (that is the supervisor's).

use std::time::Duration;

use super::super::restart::NEVER_STARTED;
use super::super::status::TerminationReason;
use super::ended::{End, Wanted};
use super::sweep::After;
use super::{Command, Hook, Lifecycle, Notice, Now, Running, Stage, Then};
use kubesup_common::settings::OnExit;

/// What is known of the hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Install {
    /// It has succeeded for this package.
    done: bool,
    /// When a failed one is tried again.
    pub(super) again_at: Option<Duration>,
}

impl Lifecycle {
    /// The hook has succeeded for this package before.
    pub fn set_installed(&mut self) {
        self.install.done = true;
    }

    /// Begins the first start, or what has to come before it. A failed hook is tried again at once with a new rendering.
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

    /// A failure counts like one of `init`.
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
            // A stop has begun, and sees to the rest.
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
