//! Tracks new files on disk, and whether a process may have read them during the write.

use std::sync::Arc;
use std::time::Duration;

use super::{Command, Files, Hook, Lifecycle, Now, RunState, Running};
use crate::action::{self, PathSet};
use crate::{Delivery, DeliveryKind};

/// How long kubesup assumes that a newly started program is still reading its files.
///
/// Few programs take longer to start, and an edit within this time can cost an extra reload or restart.
pub(super) const READ_WINDOW: Duration = Duration::from_secs(30);

impl Lifecycle {
    pub(super) fn on_write_begun(&mut self, files: Arc<Files>, now: Now) {
        self.stray.read &= self.stray.is_torn();
        // A program that watches its files can confirm them from now on.
        if !self.differing_data(&files).is_empty() {
            self.changed_at = now.mono;
        }
        self.writing = Some(files);
    }

    pub(super) fn on_write_ended(&mut self, is_torn: bool, is_stray_promotion: bool, now: Now) {
        let (Some(files), Some(known)) = (self.writing.take(), &self.delivered) else {
            return;
        };
        if is_stray_promotion {
            let possibly_loaded = action::possibly_loaded(known, &files);
            self.stray.leadership.extend(possibly_loaded);
        }
        if is_torn {
            // A program that may have read these files must apply the next render, even an unchanged one.
            self.stray.torn.extend(self.differing_data(&files));
            self.stray.read |= self.stray.is_torn() && self.may_be_reading(now);
        }
    }

    /// Treats the files like those of a torn write that the program has read.
    pub(super) fn on_restored(&mut self, paths: Vec<String>) {
        let data = paths.into_iter().filter(|path| action::is_data(path));
        self.stray.torn.extend(data);
        self.stray.read |= self.stray.is_torn();
    }

    pub(super) fn on_delivered(
        &mut self,
        delivery: Delivery,
        change: Option<u64>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        let is_unchanged = self.environment == delivery.environment
            && self.delivered.as_ref() == Some(&delivery.files)
            && !self.stray.is_torn();
        self.environment = delivery.environment;
        // A starting program may have read either version, so a revert does not cancel its restart.
        if self.startup_lines != delivery.startup_lines && self.may_be_reading(now) {
            self.loaded.restart_requested();
        }
        self.startup_lines = delivery.startup_lines;
        self.prefers_restart = delivery.prefers_restart;
        self.first_check.is_awaited = delivery.awaits_check;
        match delivery.kind {
            DeliveryKind::Demotion => self.begin_urgency(),
            // A program that watches its own files cannot confirm a promotion.
            DeliveryKind::Promotion
                if self.watches_files() && !self.differing_data(&delivery.files).is_empty() =>
            {
                self.loaded.restart_requested();
            }
            // A reload can succeed without undoing the setting that keeps a new process from working.
            DeliveryKind::Return
                if self.has_check()
                    && !self.reconfigure.was_healthy
                    && !self.differing_data(&delivery.files).is_empty() =>
            {
                self.loaded.restart_requested();
            }
            DeliveryKind::Promotion | DeliveryKind::Return | DeliveryKind::Change => {}
        }
        if is_unchanged {
            self.record_unchanged_render(change, commands);
        } else {
            self.set_delivered(delivery.files, change, now, commands);
        }
        match (delivery.kind, self.state) {
            (DeliveryKind::Demotion, _) if self.serves() => self.reconcile(now, commands),
            (DeliveryKind::Demotion, _) => {}
            _ if is_unchanged => return,
            (_, RunState::Waiting { .. }) => {
                self.install_or_start(delivery.is_installed, now, commands);
            }
            (_, RunState::Running | RunState::Draining { .. }) => self.reconcile(now, commands),
            _ => {}
        }
        self.defer_until_startup(commands);
    }

    /// Records the delivered files. A process that is reading the files may have seen either version.
    fn set_delivered(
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
            self.loaded.mark_unknown(written);
        }
        self.delivered = Some(files);
        self.reconfigure.reset_backoff();
    }

    /// Returns the configuration and service files that differ from the delivered files.
    fn differing_data(&self, files: &Files) -> PathSet {
        let known = self.delivered.as_ref();
        known.map_or_else(PathSet::new, |known| action::differing_data(known, files))
    }

    /// Marks the render as render-only if the program is stopped or stopping. The next process reads the files.
    fn defer_until_startup(&mut self, commands: &mut Vec<Command>) {
        let is_active = matches!(self.state, RunState::Initializing | RunState::Running);
        if !is_active || (self.is_terminating() && !self.is_urgent) {
            self.decide_render_only(commands);
        }
    }

    /// Returns whether `init` or a recently started main process may be reading the files.
    fn may_be_reading(&self, now: Now) -> bool {
        let is_recent = |main: &Running| now.mono.saturating_sub(main.since) < READ_WINDOW;
        match self.state {
            RunState::Initializing => true,
            RunState::Running | RunState::Draining { .. } => {
                self.jobs.get(&Hook::Run).is_some_and(is_recent)
            }
            _ => false,
        }
    }
}
