//! Makes the running program load changed files, through the `file-updated` hook, or the `reconfigure` hook or setting.
//!
//! One reload runs at a time. Both hooks share the retries, the status and the decisions.

use std::sync::Arc;
use std::time::Duration;

use super::delivery::READ_WINDOW;
use super::exit::JobExit;
use super::{Lifecycle, RunState, Running};
use crate::action::{self, RELOAD_HOOKS};
use crate::decision::DecisionState;
use crate::exit::RESTART_EXIT_CODE;
use crate::reconfigure::{ReloadError, ReloadFailure, ReloadState, ReloadStep, RunningReload};
use crate::status::TerminationReason;
use crate::{Command, Files, Hook, Notice, Now, ReconfigureKind};

/// The maximum time after startup for which a reload signal waits for the first successful health check.
///
/// A signal can terminate a program that is still starting, but the change may be what the program needs to
/// become healthy.
const MAX_SIGNAL_HOLD: Duration = Duration::from_secs(60);

/// The time after startup for which a reload signal is held if the program has no health check.
///
/// Most programs install their signal handlers within this time.
const SIGNAL_HOLD_WITHOUT_CHECK: Duration = Duration::from_secs(5);

/// The time after a reload signal during which the program may discard another signal.
///
/// Some programs, such as `HAProxy`, ignore signals while they reload, which rarely takes longer.
pub(super) const SIGNAL_BURST: Duration = Duration::from_secs(5);

impl Lifecycle {
    /// Returns whether a reload may begin. A draining Pod serves requests until `pre-stop` or the stop signal, but
    /// must not reload files that are meant for the next process.
    pub fn may_reload(&self) -> bool {
        match self.state {
            RunState::Running => true,
            RunState::Draining { .. } => self.restart_due.is_none() && !self.runs(Hook::PreStop),
            _ => false,
        }
    }

    /// Starts the next reload for the pending decision, unless a reload is running or the signal is held.
    pub(super) fn begin_reload(
        &mut self,
        files: Arc<Files>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        // The comparison is repeated when the running hook exits, or the rollback is on disk.
        if self.is_reloading() || self.reload_awaits_rollback() {
            return;
        }
        let mut due = self.due_hooks(&files);
        // `reconfigure` also reloads the cluster state, so a failing `file-updated` hook must not block it.
        if self.is_urgent || self.reconfigure.has_failed(Hook::FileUpdated) {
            due.reverse();
        }
        let Some(&hook) = due.first() else { return };
        self.reconfigure.retry_at = self.held_until(hook, now);
        if self.reconfigure.retry_at.is_some() {
            return;
        }
        if self.is_harmed_by_reload() {
            // The program has not refused the previous files, so it must confirm these.
            self.reconfigure.incomplete = None;
            self.reconfigure.quiet_until = None;
        }
        if let Some(process) = &mut self.process {
            process.checks.after_reload.prepare();
        }
        self.reconfigure.running = Some(RunningReload {
            changed: self.loaded.changed_for(hook, &files),
            overwritten: action::PathSet::new(),
            hook,
            files,
            since: now.mono,
            step: ReloadStep::Notifying,
        });
        self.hook_begins();
        let timeout = self.policy.settings.reconfigure_timeout;
        self.begin(hook, Some(now.mono + timeout), now, commands);
    }

    /// Returns whether the files on disk have an edit that the program has refused, and a rollback is about to replace
    /// them. Another reload of that edit would delay the rollback by `reconfigure-timeout`.
    pub(super) fn reload_awaits_rollback(&self) -> bool {
        self.verification.is_rolling_back && self.reconfigure.was_refused() && !self.is_urgent
    }

    /// Returns the files of the running reload, by path relative to the service directory.
    pub fn changed_files(&self) -> impl Iterator<Item = &str> {
        let reload = self.reconfigure.running.iter();
        reload.flat_map(|reload| reload.changed.iter().map(String::as_str))
    }

    /// Returns whether a changed file has not been reloaded. Without a reload, a service file stays so until a restart.
    pub fn has_unloaded_files(&self) -> bool {
        self.delivered
            .as_ref()
            .is_some_and(|files| !self.loaded.changed_for(Hook::Reconfigure, files).is_empty())
    }

    /// Returns the latest time at which a start or a reload that has begun is expected to read the files.
    pub fn reads_files_until(&self) -> Option<Duration> {
        let jobs = self.jobs.iter().filter_map(|(job, running)| match job {
            Hook::Reconfigure | Hook::FileUpdated => running.kill_at,
            Hook::Run if self.reconfigure.was_healthy => None,
            Hook::Run if !self.has_check() => Some(running.since + SIGNAL_HOLD_WITHOUT_CHECK),
            Hook::Run | Hook::Init => Some(running.since + READ_WINDOW),
            _ => None,
        });
        // A reload command can return before the program has read the files, as a signal does.
        let reload = self.reconfigure.unconfirmed_at.map(|at| at + SIGNAL_BURST);
        jobs.chain(reload).max()
    }

    /// Returns whether a reload is running, possibly for a previous main process.
    pub fn is_reloading(&self) -> bool {
        RELOAD_HOOKS.iter().any(|hook| self.jobs.contains_key(hook)) || self.is_confirming()
    }

    fn due_hooks(&self, files: &Files) -> Vec<Hook> {
        action::due_hooks(&self.loaded, files, self.reconfigures_by())
    }

    fn is_signal(&self, hook: Hook) -> bool {
        hook == Hook::Reconfigure && self.policy.reconfigure == ReconfigureKind::Signal
    }

    /// Returns whether this hook waits for the program to finish its startup or a previous reload.
    ///
    /// A starting program may not handle a signal yet, and its first workers and output would confirm any reload.
    fn can_be_held(&self, hook: Hook) -> bool {
        let notifies = self.policy.reconfigure != ReconfigureKind::None;
        self.is_signal(hook) || (self.is_observed(hook) && notifies && !self.is_urgent)
    }

    /// Returns the end of the hold, if this hook must not run yet.
    pub(super) fn held_until(&self, hook: Hook, now: Now) -> Option<Duration> {
        let main = self.jobs.get(&Hook::Run)?;
        let hold = if self.has_check() && !self.reconfigure.has_started {
            MAX_SIGNAL_HOLD
        } else {
            SIGNAL_HOLD_WITHOUT_CHECK
        };
        let startup = (!self.reconfigure.was_healthy).then_some(main.since + hold);
        // A program that keeps responding with the errors of its last reload has finished that reload.
        let quiet_until = if self.is_harmed_by_reload() {
            None
        } else {
            self.reconfigure.quiet_until
        };
        let until = startup.max(quiet_until)?;
        (self.can_be_held(hook) && now.mono < until).then_some(until)
    }

    /// Returns the time from which other evidence of the startup counts, if a reload waits for the first healthy check.
    /// A proxy without backends cannot pass that check before it has reloaded.
    pub fn awaited_startup(&self) -> Option<Duration> {
        let since = self.jobs.get(&Hook::Run)?.since;
        if !self.has_check() || self.reconfigure.retry_at != Some(since + MAX_SIGNAL_HOLD) {
            None
        } else if self.is_signal(Hook::Reconfigure) {
            // Earlier, a wrapper can have its handler but not its child.
            Some(since + SIGNAL_HOLD_WITHOUT_CHECK)
        } else {
            Some(since)
        }
    }

    pub(super) fn on_startup_observed(&mut self, now: Now) {
        if self.awaited_startup().is_some() {
            self.reconfigure.has_started = true;
            self.reconfigure.retry_at = Some(now.mono);
        }
    }

    /// Records a successful health check. The first one releases a held reload.
    pub(super) fn release_signal(&mut self, now: Now) {
        let was_healthy = std::mem::replace(&mut self.reconfigure.was_healthy, true);
        if !was_healthy && self.can_be_held(Hook::Reconfigure) {
            self.reconfigure.retry_at = self.reconfigure.retry_at.map(|_| now.mono);
        }
    }

    /// Sends one more signal after a burst, because the program may have discarded the last one.
    pub(super) fn repeat_signal(&mut self, now: Now, commands: &mut Vec<Command>) {
        self.reconfigure.repeat_at = None;
        self.loaded.require_reconfigure();
        self.reconcile(now, commands);
    }

    pub(super) fn retry_reconfigure(&mut self, now: Now, commands: &mut Vec<Command>) {
        self.reconfigure.retry_at = None;
        self.reconcile(now, commands);
    }

    pub(super) fn reload_ended(
        &mut self,
        ended: &Running,
        end: &JobExit,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        self.stray.read |= self.writing.is_some() || self.stray.is_torn();
        let Some(reload) = self.reconfigure.running.take() else {
            return;
        };
        match end.code {
            0 if self.is_observed(reload.hook) => self.await_confirmation(reload, now, commands),
            0 => self.reloaded(reload, now, commands),
            RESTART_EXIT_CODE => self.restart_for_hook(reload.hook, commands),
            code => {
                let failure = match end.error_without_process(ended, now) {
                    Some(cause) => ReloadFailure::NoProcess(cause),
                    None if self.has_error_line(reload.hook) && !self.is_urgent => {
                        return self.await_error(reload, code, now);
                    }
                    None => ReloadFailure::Status(code),
                };
                self.reload_failed(reload, failure, now, commands);
            }
        }
    }

    pub(super) fn reloaded(
        &mut self,
        reload: RunningReload,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let signaled = self.is_signal(reload.hook) && self.confirmation(reload.hook).is_none();
        commands.push(Command::Notify(Notice::Reconfigured { signaled }));
        self.reconfigure.succeeded(reload.hook);
        if self.confirmation(reload.hook).is_none() || self.watches_files() {
            self.reconfigure.unconfirmed_at = Some(now.mono);
        }
        if reload.hook == Hook::Reconfigure {
            self.reconfigure.incomplete = None;
        }
        if signaled {
            let previous = self.reconfigure.signaled_at.replace(now.mono);
            let is_burst = previous.is_some_and(|at| now.mono < at + SIGNAL_BURST);
            self.reconfigure.repeat_at = is_burst.then_some(now.mono + SIGNAL_BURST);
        }
        self.loaded.reloaded(reload.hook, &reload.files);
        if !self.due_hooks(&reload.files).is_empty() {
            self.hook_continues(commands);
        } else if signaled {
            self.hook_exited(DecisionState::Signaled, None, commands);
        } else {
            self.hook_exited(DecisionState::Done, None, commands);
        }
        // The hook may have read either version of the files that were written while it ran.
        self.loaded.mark_unknown(reload.overwritten);
        // As in Habitat, check the health immediately after a change.
        self.check_after_change(now);
        if !signaled {
            self.check_reload(now);
        }
        self.reconcile(now, commands);
    }

    /// Restarts at the request of a reload hook.
    fn restart_for_hook(&mut self, hook: Hook, commands: &mut Vec<Command>) {
        self.loaded.restart_requested();
        self.reconfigure = ReloadState::default();
        if self.is_terminating() && !self.is_urgent {
            // Restarts are disabled.
            self.supersede_hooks(commands);
        } else {
            commands.push(Command::Notify(Notice::RestartRequested(hook)));
            self.hook_requested_restart(hook, commands);
            self.schedule_restart(TerminationReason::AppConfigUpdated, commands);
        }
    }

    pub(super) fn reload_failed(
        &mut self,
        reload: RunningReload,
        failure: ReloadFailure,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let hook = reload.hook;
        let has_newer_files = self.delivered.as_ref() != Some(&reload.files);
        self.record_incomplete(reload);
        let error = ReloadError { hook, failure };
        // A rollback usually follows a refusal, and must not wait behind another attempt with the same edit.
        let skips_backoff = has_newer_files && !error.is_refusal();
        let retry = self
            .reconfigure
            .failed(error.clone(), now.mono, &mut self.jitter);
        self.hook_exited(DecisionState::Failed, Some(error.to_string()), commands);
        commands.push(Command::Notify(Notice::ReconfigureFailed { error, retry }));
        if skips_backoff {
            self.reconcile(now, commands);
        }
    }

    /// Records a reload that failed or was killed. The program may have loaded any part of the change.
    pub(super) fn record_incomplete(&mut self, reload: RunningReload) {
        self.loaded.mark_unknown(reload.changed);
        self.loaded.mark_unknown(reload.overwritten);
        if reload.hook == Hook::Reconfigure {
            self.loaded.require_reconfigure();
            self.reconfigure.incomplete = Some(reload.files);
        }
    }
}
