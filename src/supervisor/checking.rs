//! Owns the way of a revision through its `check` hook: it is laid out, the hook runs, it is taken away. Never decides what that
//! means.

use super::Supervisor;
use super::jobs::{KILLED, not_started};
use super::writer::Task;
use kubesup_common::Hook;
use kubesup_lifecycle::Event;
use kubesup_service::{Input, Write};

/// What is being laid out for the hook.
#[derive(Debug)]
pub(super) struct LayingOut {
    write: Write,
    /// Nobody wants to know any more what the hook would say.
    is_killed: bool,
}

impl Supervisor {
    /// Lays out a revision, to start its hook then.
    pub(super) fn check(&mut self, write: Write) {
        self.laying_out = Some(LayingOut {
            write: write.clone(),
            is_killed: false,
        });
        self.writer.ask(Task::LayOut(write));
    }

    /// A revision is laid out, or why it cannot be.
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
        // Only its end says something.
        if let ended @ Event::Ended { .. } = started {
            self.checked(ended);
        }
    }

    /// The hook is to be killed. Whether it has not begun: then it never does.
    pub(super) fn ends_before_its_check(&mut self) -> bool {
        let laying_out = self.laying_out.as_mut();
        laying_out.is_some_and(|laying_out| {
            laying_out.is_killed = true;
            true
        })
    }

    /// The hook has ended.
    pub(super) fn checked(&mut self, ended: Event) {
        self.writer.ask(Task::TakeAway);
        self.inputs.push_back(Input::Checked(Ok(ended)));
    }
}
