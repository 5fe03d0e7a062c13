//! Tracks new files on disk, and whether a process may have read them during the write.

use std::sync::Arc;
use std::time::Duration;

use super::{Command, Files, Hook, Lifecycle, Now, Running, Stage};
use crate::action;

/// How long kubesup assumes that a newly started program is still reading its files.
///
/// Rationale: few programs take longer to start, and an edit within this time can cost an extra reload or restart.
/// At the limit: kubesup assumes that the program has finished reading its files.
pub(super) const READ_WINDOW: Duration = Duration::from_secs(30);

impl Lifecycle {
    pub(super) fn on_rendered(
        &mut self,
        files: Arc<Files>,
        change: Option<u64>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        if self.is_on_disk(&files) {
            return self.record_unchanged_render(change, commands);
        }
        self.set_rendered(files, change, now, commands);
        match self.stage {
            Stage::Waiting => self.install_or_start(now, commands),
            Stage::Running => self.reconcile(now, commands),
            _ => {}
        }
        self.defer_until_startup(commands);
    }

    /// Returns whether both the files and the environment are unchanged.
    pub(super) fn is_on_disk(&mut self, files: &Arc<Files>) -> bool {
        let before = std::mem::replace(&mut self.rendered_in, self.environment);
        before == self.environment && self.rendered.as_ref() == Some(files) && !self.stray.torn
    }

    /// Records new files on disk. A process that is reading the files may have seen either version.
    pub(super) fn set_rendered(
        &mut self,
        files: Arc<Files>,
        change: Option<u64>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        self.record_render(change, commands);
        if std::mem::take(&mut self.stray.torn) || self.config_differs(&files) {
            if self.stray.read || self.may_be_reading(now) {
                self.applied.overwritten();
            }
            self.reconfigure.overwritten();
        }
        self.rendered = Some(files);
        self.reconfigure.reset_backoff();
    }

    pub(super) fn config_differs(&self, files: &Files) -> bool {
        let known = self.rendered.as_ref();
        known.is_some_and(|known| action::config_differs(known, files))
    }

    /// Marks the render as render-only if the program is stopped or stopping. The next process reads the files.
    pub(super) fn defer_until_startup(&mut self, commands: &mut Vec<Command>) {
        let is_active = matches!(self.stage, Stage::Initializing | Stage::Running);
        if !is_active || (self.is_terminating() && !self.is_urgent) {
            self.decide_render_only(commands);
        }
    }

    /// Returns whether `init` or a recently started main process may be reading the files.
    pub(super) fn may_be_reading(&self, now: Now) -> bool {
        let is_recent = |main: &Running| now.mono.saturating_sub(main.since) < READ_WINDOW;
        match self.stage {
            Stage::Initializing => true,
            Stage::Running | Stage::Draining { .. } => {
                self.jobs.get(&Hook::Run).is_some_and(is_recent)
            }
            _ => false,
        }
    }
}
