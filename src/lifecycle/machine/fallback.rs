//! Owns what a start waits for: files that are being written, and others than those that the program has failed with. Never
//! decides which files these are.

use super::super::{Files, Now};
use super::{Lifecycle, Stage};
use crate::reaction::Reaction;
use kubesup_common::Hook;

impl Lifecycle {
    /// The next start waits for other files.
    pub fn await_files(&mut self) {
        self.awaits.fallback = true;
    }

    /// They are on disk, or will not come: what waits for them goes on at the next event.
    pub fn files_came(&mut self) {
        self.awaits.fallback = false;
    }

    /// Files are being brought to disk: nothing is started with a part of them.
    pub fn await_write(&mut self) {
        self.awaits.write = true;
        self.stray.read &= self.stray.torn;
    }

    /// They are there, or could not be brought there: what waits for them goes on at the next event.
    pub fn write_ended(&mut self) {
        self.awaits.write = false;
    }

    /// Some of these files have replaced theirs before the write failed. Whoever reads until the next rendering is on disk is told of that
    /// one, though it be the one of before.
    pub fn note_torn_write(&mut self, files: &Files, now: Now) {
        self.stray.torn |= self.is_other_config(files);
        self.stray.read |= self.stray.torn && self.is_read(now);
    }

    /// Nothing of the program runs, nor begins to.
    pub fn is_down(&self) -> bool {
        matches!(self.stage, Stage::BackingOff { .. } | Stage::Finished)
    }

    /// `init` or the main process is to be started, and has not been yet: its files are being compared.
    pub fn is_to_begin(&self) -> bool {
        let jobs = [Hook::Init, Hook::Run];
        let mut jobs = jobs.iter().filter_map(|job| self.jobs.get(job));
        jobs.any(|job| job.pid.is_none())
    }

    /// Whether a restart that is due may begin. While files are being written the program would only be stopped for it.
    pub(super) fn may_restart(&self) -> bool {
        (!self.is_ending() && !self.awaits.write) || self.is_urgent
    }

    /// Whether the program was to take over what it has been given last while it runs, and has not.
    pub fn is_to_reconfigure(&self) -> bool {
        let rendered = self.rendered.as_ref();
        rendered.is_some_and(|rendered| self.reaction_to(rendered) == Reaction::Reconfigure)
    }

    /// Whether the next failure ends kubesup.
    pub fn is_last_chance(&self, now: Now) -> bool {
        self.restarts
            .is_last_chance(now.mono, self.policy.settings.restart_budget)
    }
}
