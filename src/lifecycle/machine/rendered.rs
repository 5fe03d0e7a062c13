//! Tracks new files on disk, and whether a process may have read them during the write.

use std::sync::Arc;
use std::time::Duration;

use super::{Command, Files, Hook, Lifecycle, Now, Running, Stage};
use crate::ReconfigureKind;
use crate::action::{self, Paths};

/// How long kubesup assumes that a newly started program is still reading its files.
///
/// Few programs take longer to start, and an edit within this time can cost an extra reload or restart.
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
        before == self.environment && self.rendered.as_ref() == Some(files) && !self.stray.is_torn()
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
        let mut written = std::mem::take(&mut self.stray.torn);
        written.extend(self.differing_data(&files));
        self.reconfigure.overwritten(&written);
        if self.stray.read || self.may_be_reading(now) {
            self.applied.mark_unknown(written);
        }
        self.rendered = Some(files);
        self.reconfigure.reset_backoff();
    }

    /// Returns the configuration and service files that differ from the last render.
    pub(super) fn differing_data(&self, files: &Files) -> Paths {
        let known = self.rendered.as_ref();
        known.map_or_else(Paths::new, |known| action::differing_data(known, files))
    }

    /// Records that the next render event, which has these files, promotes the program. A program that watches its own
    /// files cannot confirm the promotion, so it restarts.
    pub fn record_promotion(&mut self, files: &Files) {
        if self.policy.reconfigure == ReconfigureKind::None
            && !self.differing_data(files).is_empty()
        {
            self.applied.restart_requested();
        }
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
