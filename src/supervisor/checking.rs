//! Runs the `check` hook for a revision: stages the files, starts the hook, and removes the files.

use super::Supervisor;
use super::jobs::{KILLED, not_started};
use super::writer::Task;
use kubesup_common::Hook;
use kubesup_lifecycle::Event;
use kubesup_service::{Input, Write};

/// A check whose files are being staged.
#[derive(Debug)]
pub(super) struct LayingOut {
    write: Write,
    /// Whether the check was canceled.
    is_killed: bool,
}

impl Supervisor {
    /// Stages a revision, after which its `check` hook starts.
    pub(super) fn check(&mut self, write: Write) {
        self.laying_out = Some(LayingOut {
            write: write.clone(),
            is_killed: false,
        });
        self.writer.ask(Task::LayOut(write));
    }

    /// Handles the result of staging.
    pub(super) fn laid_out(&mut self, laid: Result<(), Vec<String>>) {
        let Some(LayingOut { write, is_killed }) = self.laying_out.take() else {
            return;
        };
        if let Err(problems) = laid {
            return self.inputs.push_back(Input::Checked(Err(problems)));
        }
        if is_killed {
            return self.checked(not_started(Hook::Check, KILLED, Vec::new()));
        }
        let started = self.jobs.start_check(&write, self.writer.place());
        // Only the exit of the hook is reported.
        if let ended @ Event::Ended { .. } = started {
            self.checked(ended);
        }
    }

    /// Cancels a check that is still being staged. Returns `true` if the hook had not started and now never starts.
    pub(super) fn ends_before_its_check(&mut self) -> bool {
        let laying_out = self.laying_out.as_mut();
        laying_out.is_some_and(|laying_out| {
            laying_out.is_killed = true;
            true
        })
    }

    /// Handles the exit of the hook.
    pub(super) fn checked(&mut self, ended: Event) {
        self.writer.ask(Task::TakeAway);
        self.inputs.push_back(Input::Checked(Ok(ended)));
    }
}
