//! Runs the `check` hook for a revision: stages the files, starts the hook, and removes the files.

use kubesup_lifecycle::Event;
use kubesup_service::{DiskError, Input, Write};
use kubesup_settings::Hook;

use super::Supervisor;
use super::jobs::{KILLED, not_started};
use super::writer::Task;

/// A check whose files are being staged.
#[derive(Debug)]
pub(super) struct PendingCheck {
    write: Write,
    /// Whether the check was canceled.
    is_killed: bool,
}

impl Supervisor {
    /// Stages a revision, after which its `check` hook starts.
    pub(super) fn check(&mut self, write: Write) {
        if let Some(error) = self.jobs.check_limit_error() {
            return self.inputs.push_back(Input::Checked(Err(vec![error])));
        }
        self.pending_check = Some(PendingCheck {
            write: write.clone(),
            is_killed: false,
        });
        self.writer.submit(Task::Stage(write));
    }

    /// Handles the result of staging.
    pub(super) fn on_staged(&mut self, result: Result<(), Vec<DiskError>>) {
        let Some(PendingCheck { write, is_killed }) = self.pending_check.take() else {
            return;
        };
        if let Err(errors) = result {
            return self.inputs.push_back(Input::Checked(Err(errors)));
        }
        if is_killed {
            return self.checked(not_started(Hook::Check, KILLED, Vec::new()));
        }
        let started = self.jobs.start_check(&write, self.writer.spawn_context());
        // Only the exit of the hook is reported.
        if let ended @ Event::Ended { .. } = started {
            self.checked(ended);
        }
    }

    /// Cancels a check that is still being staged, so that its hook never starts.
    pub(super) fn cancel_pending_check(&mut self) {
        let Some(pending_check) = &mut self.pending_check else {
            return;
        };
        pending_check.is_killed = true;
        // Report the canceled check without waiting for its prefetch.
        let was_waiting = self.starts.cancel(Hook::Check);
        if was_waiting {
            self.on_staged(Ok(()));
        }
    }

    /// Handles the exit of the hook.
    pub(super) fn checked(&mut self, ended: Event) {
        self.writer.submit(Task::Unstage);
        self.inputs.push_back(Input::Checked(Ok(ended)));
    }
}
