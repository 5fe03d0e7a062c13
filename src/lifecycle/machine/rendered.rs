//! Owns what it means that other files are on disk: whether they are new, and who may have read them half-way. Never reacts to them:
//! `running` does.

use std::sync::Arc;
use std::time::Duration;

use super::{Command, Files, Hook, Lifecycle, Now, Running, Stage};
use crate::reaction;

/// How long after its start a program is taken to read its files still.
///
/// Limit: what takes longer than that to come up is rare, and each edit within it costs a `reconfigure` or a restart more.
/// At it: the program is taken to run with what was there when it was started.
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

    /// Whether nothing is new, neither a file nor the environment.
    pub(super) fn is_on_disk(&mut self, files: &Arc<Files>) -> bool {
        let before = std::mem::replace(&mut self.rendered_in, self.environment);
        before == self.environment && self.rendered.as_ref() == Some(files) && !self.stray.torn
    }

    /// Another rendering is on disk. Whoever is reading the files may have read either.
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

    /// A rendering about which nothing will be decided while the program goes down, is down, or ends, is a matter of files: the next
    /// start finds them.
    pub(super) fn leave_to_the_next_start(&mut self, commands: &mut Vec<Command>) {
        let comes_up = matches!(self.stage, Stage::Initializing | Stage::Running);
        if !comes_up || (self.is_ending() && !self.is_urgent) {
            self.settle_rendering(commands);
        }
    }

    /// Something that reads the files when it likes is doing so: `init`, or the main process shortly after its start.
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
