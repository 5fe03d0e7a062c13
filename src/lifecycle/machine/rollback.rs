//! Delays starting the program while a write or a rollback is in progress.

use kubesup_common::Hook;

use super::super::{Files, Now};
use super::{Lifecycle, Stage};
use crate::action::Action;

impl Lifecycle {
    /// Delays starting the program until the rollback files are ready.
    pub fn await_files(&mut self) {
        self.awaits.rollback = true;
    }

    /// Records that the rollback files were written or failed. A delayed startup resumes at the next event.
    pub fn files_ready(&mut self) {
        self.awaits.rollback = false;
    }

    /// Records that a write has begun, so that the program does not start with partial files.
    pub fn await_write(&mut self) {
        self.awaits.write = true;
        self.stray.read &= self.stray.is_torn();
    }

    /// Records that the write finished or failed. A delayed startup resumes at the next event.
    pub fn write_ended(&mut self) {
        self.awaits.write = false;
    }

    /// Records a write that failed after replacing some files.
    ///
    /// A program that may have read those files must apply the next render, even if that render equals the previous
    /// render.
    pub fn record_torn_write(&mut self, files: &Files, now: Now) {
        let written = self.differing_data(files);
        self.stray.torn.extend(written);
        self.stray.read |= self.stray.is_torn() && self.may_be_reading(now);
    }

    /// Returns whether the program is neither running nor starting.
    pub fn is_down(&self) -> bool {
        matches!(self.stage, Stage::BackingOff { .. } | Stage::Finished)
    }

    /// Returns whether `init` or the main process is waiting to be spawned while its files are compared.
    pub fn is_spawning(&self) -> bool {
        let jobs = [Hook::Init, Hook::Run];
        let mut jobs = jobs.iter().filter_map(|job| self.jobs.get(job));
        jobs.any(|job| job.pid.is_none())
    }

    /// Returns whether a due restart may begin. During a write, the program could stop but not start again.
    pub(super) fn may_restart(&self) -> bool {
        (!self.is_terminating() && !self.awaits.write) || self.is_urgent
    }

    /// Returns whether the program has yet to reload the latest files.
    pub fn needs_reconfigure(&self) -> bool {
        let rendered = self.rendered.as_ref();
        rendered.is_some_and(|rendered| self.action_for(rendered) == Action::Reconfigure)
    }

    /// Returns the error of the last reload attempt while the reload is failing.
    pub fn reconfigure_error(&self) -> Option<&str> {
        self.reconfigure.error()
    }

    /// Returns whether the next failure exhausts the restart budget.
    pub fn is_last_chance(&self, now: Now) -> bool {
        self.restarts
            .is_last_chance(now.mono, self.policy.settings.restart_budget)
    }
}
