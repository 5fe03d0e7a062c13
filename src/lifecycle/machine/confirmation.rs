//! Waits for the evidence in `reconfigure-confirm` and `reconfigure-error` before a reload counts as successful.
//!
//! The evidence does not name the files that the program loaded. These rules attribute it to the right reload:
//!
//! - Only evidence that is newer than the change counts.
//! - The next edit waits while the program may still confirm. See [`Lifecycle::may_confirm_until`].
//! - If other files are written anyway, such as those of a rollback, the reload has no result and is repeated.

use std::path::Path;
use std::time::Duration;

use kubesup_settings::{Confirmation, Settings};

use super::Lifecycle;
use super::reload::SIGNAL_BURST;
use crate::reconfigure::{ReloadFailure, ReloadStep, RunningReload};
use crate::{Command, Files, Hook, Now, ReconfigureKind};

/// The time between a confirmation by output and the next reload.
///
/// A program can report success shortly before it handles signals again, and can report it more than once.
const RELOAD_GAP: Duration = Duration::from_secs(1);

/// The time after a successful reload during which the line in `reconfigure-error` still fails it.
///
/// Rationale: a program that announces a reload before it reads its files reports an error within milliseconds.
/// At the limit: the reload succeeds, and only the health check can fail the edit.
const ERROR_WINDOW: Duration = Duration::from_secs(1);

impl Lifecycle {
    /// Returns whether the program's output or its workers decide on the result of this hook.
    pub(super) fn is_observed(&self, hook: Hook) -> bool {
        self.confirmation(hook).is_some() || self.has_error_line(hook)
    }

    /// Returns whether `reconfigure-error` applies to this hook.
    pub(super) fn has_error_line(&self, hook: Hook) -> bool {
        hook == Hook::Reconfigure && self.policy.settings.reconfigure_error.is_some()
    }

    /// Returns the evidence that must follow the success of this hook.
    pub(super) fn confirmation(&self, hook: Hook) -> Option<&Confirmation> {
        let expected = self.policy.settings.reconfigure_confirm.as_ref();
        expected.filter(|_| hook == Hook::Reconfigure)
    }

    /// Returns whether the program can confirm that it has loaded these files.
    ///
    /// A program that watches its own files can load a path of the `watch` setting before kubesup notices the change.
    pub(super) fn can_confirm(&self, files: &Files) -> bool {
        let settings = &self.policy.settings;
        let has_written_change = || {
            let changed = self.loaded.changed_for(Hook::Reconfigure, files);
            changed.iter().any(|path| !is_watched(settings, path))
        };
        settings.reconfigure_confirm.is_some() && (!self.watches_files() || has_written_change())
    }

    pub(super) fn watches_files(&self) -> bool {
        self.policy.reconfigure == ReconfigureKind::None
    }

    /// Returns the reload that waits for its confirmation or an error, and the end of the wait.
    fn confirming(&self) -> Option<(&RunningReload, Duration)> {
        let reload = self.reconfigure.running.as_ref()?;
        match reload.step {
            ReloadStep::Confirming { until } | ReloadStep::AwaitingError { until, .. } => {
                Some((reload, until))
            }
            ReloadStep::Notifying => None,
        }
    }

    pub(super) fn is_confirming(&self) -> bool {
        self.confirming().is_some()
    }

    /// Returns the time from which evidence counts, if a reload waits for [`Event::Confirmed`](crate::Event::Confirmed).
    pub fn awaited_confirmation(&self) -> Option<Duration> {
        let (reload, _) = self.confirming()?;
        let is_awaited = matches!(reload.step, ReloadStep::Confirming { .. });
        self.evidence_since(reload).filter(|_| is_awaited)
    }

    /// Returns the time from which output counts, if [`Event::Refused`](crate::Event::Refused) would fail a reload.
    pub fn awaited_refusal(&self) -> Option<Duration> {
        self.policy.settings.reconfigure_error.as_ref()?;
        let (reload, _) = self.confirming()?;
        Some(self.evidence_since(reload).unwrap_or(reload.since))
    }

    fn evidence_since(&self, reload: &RunningReload) -> Option<Duration> {
        if self.writing.is_some() || self.stray.is_torn() {
            // The evidence could be for the files of that write.
            None
        } else if self.watches_files() {
            Some(self.changed_at)
        } else {
            Some(reload.since)
        }
    }

    /// Returns the time until which the program is expected to confirm files that it already has. The program is
    /// unlikely to confirm a retry, which therefore does not delay a fix for the whole timeout.
    pub fn may_confirm_until(&self) -> Option<Duration> {
        let settings = &self.policy.settings;
        if !self.is_observed(Hook::Reconfigure) {
            return None;
        }
        let running = self.reconfigure.running.as_ref().map(|reload| {
            if self.is_retry(reload) {
                reload.since + SIGNAL_BURST.min(settings.reconfigure_timeout)
            } else {
                reload.since + settings.reconfigure_timeout
            }
        });
        // kubesup cannot hold the reload of such a program during its startup, so it holds the files.
        let reading = if self.watches_files() {
            self.reads_files_until()
        } else {
            None
        };
        running.max(reading).max(self.reconfigure.quiet_until)
    }

    fn is_retry(&self, reload: &RunningReload) -> bool {
        self.reconfigure.incomplete.as_ref() == Some(&reload.files)
    }

    /// Continues a reload whose hook or method has succeeded.
    pub(super) fn await_confirmation(
        &mut self,
        mut reload: RunningReload,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        // A program that has refused the previous reload still has these files, and may report nothing.
        if self.reconfigure.incomplete.is_some() && self.loaded.is_restored_by(&reload.files) {
            self.reconfigure.quiet_until = Some(now.mono + SIGNAL_BURST);
            return self.reloaded(reload, now, commands);
        }
        if self.confirmation(reload.hook).is_none() {
            return self.await_error(reload, 0, now);
        }
        // A new worker serves requests for a second before it counts as evidence.
        if self.confirmation(reload.hook) == Some(&Confirmation::Workers) {
            self.check_reload(now);
        }
        let until = reload.since + self.policy.settings.reconfigure_timeout;
        reload.step = ReloadStep::Confirming { until };
        self.reconfigure.running = Some(reload);
    }

    pub(super) fn on_confirmed(&mut self, since: Duration, now: Now, commands: &mut Vec<Command>) {
        if self.awaited_confirmation() != Some(since) {
            return;
        }
        let Some(reload) = self.reconfigure.running.take() else {
            return;
        };
        if let Some(Confirmation::Output(_) | Confirmation::Line(_)) =
            self.confirmation(reload.hook)
        {
            self.reconfigure.quiet_until = Some(now.mono + RELOAD_GAP);
        }
        if !reload.overwritten.is_empty() {
            return self.repeat_with_newer_files(reload, now, commands);
        }
        self.reconfigure.signaled_at = None;
        if self.has_error_line(reload.hook) {
            self.check_reload(now);
            self.await_error(reload, 0, now);
        } else {
            self.reloaded(reload, now, commands);
        }
    }

    /// Continues a reload whose hook or method has ended with this status. The program's line explains a failure best.
    pub(super) fn await_error(&mut self, mut reload: RunningReload, code: i32, now: Now) {
        let until = now.mono + ERROR_WINDOW;
        reload.step = ReloadStep::AwaitingError { until, code };
        self.reconfigure.running = Some(reload);
    }

    pub(super) fn on_refused(
        &mut self,
        since: Duration,
        line: String,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        if self.awaited_refusal() != Some(since) {
            return;
        }
        let Some(reload) = self.reconfigure.running.take() else {
            return;
        };
        // The rest of the program's message must not fail the next reload.
        self.reconfigure.quiet_until = Some(now.mono + RELOAD_GAP);
        if self.is_superseded(&reload) {
            self.repeat_with_newer_files(reload, now, commands);
        } else {
            self.reload_failed(reload, ReloadFailure::Refused(line), now, commands);
        }
    }

    /// Due at the timeout, or as soon as the program can reload newer files that must not wait for it.
    pub(super) fn confirmation_deadline(&self) -> Option<Duration> {
        let (reload, until) = self.confirming()?;
        Some(if !self.is_superseded(reload) {
            until
        } else if self.is_urgent || self.watches_files() || self.is_harmed_by_reload() {
            Duration::ZERO
        } else {
            // The next reload is held until then, unless the confirmation arrives first.
            until.min(reload.since + SIGNAL_BURST)
        })
    }

    /// Returns whether newer files end the wait. A first attempt normally keeps waiting, so that frequent changes of the
    /// cluster state cannot hide a refusal.
    fn is_superseded(&self, reload: &RunningReload) -> bool {
        let is_rollback = || {
            let delivered = self.delivered.as_ref();
            delivered.is_some_and(|files| self.loaded.is_restored_by(files))
        };
        !reload.overwritten.is_empty()
            && (self.is_retry(reload) || self.is_urgent || self.watches_files() || is_rollback())
    }

    /// Ends a reload for which the program has printed neither the awaited confirmation nor an error.
    pub(super) fn end_confirmation(&mut self, now: Now, commands: &mut Vec<Command>) {
        let Some(reload) = self.reconfigure.running.take() else {
            return;
        };
        match (reload.step, self.confirmation(reload.hook)) {
            (ReloadStep::AwaitingError { code, .. }, _) if code != 0 => {
                self.reload_failed(reload, ReloadFailure::Status(code), now, commands);
            }
            (ReloadStep::AwaitingError { until, .. }, _) if until <= now.mono => {
                self.reloaded(reload, now, commands);
            }
            (ReloadStep::Confirming { .. }, Some(expected)) if !self.is_superseded(&reload) => {
                let failure = ReloadFailure::ConfirmationTimeout {
                    expected: expected.clone(),
                    timeout: self.policy.settings.reconfigure_timeout,
                };
                self.reload_failed(reload, failure, now, commands);
            }
            _ => {
                self.reconfigure.quiet_until = Some(reload.since + SIGNAL_BURST);
                self.repeat_with_newer_files(reload, now, commands);
            }
        }
    }

    fn repeat_with_newer_files(
        &mut self,
        reload: RunningReload,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        self.record_incomplete(reload);
        self.hook_continues(commands);
        self.reconcile(now, commands);
    }
}

/// Returns whether a file belongs to the `watch` setting.
fn is_watched(settings: &Settings, path: &str) -> bool {
    settings
        .watch
        .iter()
        .any(|watched| Path::new(path).starts_with(watched))
}
