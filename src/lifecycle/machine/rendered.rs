//! Tracks new files on disk, and whether a process may have read them during the write.

use std::sync::Arc;
use std::time::Duration;

use super::{Command, Files, Hook, Lifecycle, Now, Running, Stage};
use crate::reaction;

/// How long kubesup assumes that a newly started program is still reading its files.
///
/// Rationale: few programs take longer to start, and an edit within this time can cost an extra reload or restart.
/// At the limit: kubesup assumes that the program has finished reading its files.
pub(super) const READS: Duration = Duration::from_secs(30);

impl Lifecycle {
    pub(super) fn on_rendered(
        &mut self,
        files: Arc<Files>,
        change: Option<u64>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        if self.is_on_disk(&files) {
            return self.note_sameness(change, commands);
        }
        self.take(files, change, now, commands);
        match self.stage {
            Stage::Waiting => self.install_or_start(now, commands),
            Stage::Running => self.react(now, commands),
            _ => {}
        }
        self.leave_to_the_next_start(commands);
    }

    /// Returns whether both the files and the environment are unchanged.
    pub(super) fn is_on_disk(&mut self, files: &Arc<Files>) -> bool {
        let before = std::mem::replace(&mut self.rendered_in, self.environment);
        before == self.environment && self.rendered.as_ref() == Some(files) && !self.stray.torn
    }

    /// Records new files on disk. A process that is reading the files may have seen either version.
    pub(super) fn take(
        &mut self,
        files: Arc<Files>,
        change: Option<u64>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        self.note_rendering(change, commands);
        if std::mem::take(&mut self.stray.torn) || self.is_other_config(&files) {
            if self.stray.read || self.is_read(now) {
                self.applied.overwritten();
            }
            self.reconfigure.overwritten();
        }
        self.rendered = Some(files);
        self.reconfigure.renewed();
    }

    pub(super) fn is_other_config(&self, files: &Files) -> bool {
        let known = self.rendered.as_ref();
        known.is_some_and(|known| reaction::is_other_config(known, files))
    }

    /// Marks the render as render-only if the program is stopped or stopping. The next process reads the files.
    pub(super) fn leave_to_the_next_start(&mut self, commands: &mut Vec<Command>) {
        let comes_up = matches!(self.stage, Stage::Initializing | Stage::Running);
        if !comes_up || (self.is_ending() && !self.is_urgent) {
            self.settle_rendering(commands);
        }
    }

    /// Returns whether `init` or a recently started main process may be reading the files.
    pub(super) fn is_read(&self, now: Now) -> bool {
        let is_young = |main: &Running| now.mono.saturating_sub(main.since) < READS;
        match self.stage {
            Stage::Initializing => true,
            Stage::Running | Stage::Draining { .. } => {
                self.jobs.get(&Hook::Run).is_some_and(is_young)
            }
            _ => false,
        }
    }
}
