//! Converts job exits and completed disk tasks into service inputs.

use super::Supervisor;
use super::disk::install::install_status;
use super::jobs::JobEnd;
use super::writer::{Done, Task};
use kubesup_common::Hook;
use kubesup_lifecycle::Event;
use kubesup_service::Input;

impl Supervisor {
    /// Handles a completed disk task.
    pub(super) fn disk_has(&mut self, done: Done) {
        match done {
            Done::Written(written) => self.inputs.push_back(Input::Written(written)),
            Done::LaidOut(laid) => self.laid_out(laid),
            Done::Other => {}
        }
        self.start_what_waited();
    }

    pub(super) fn happened(&mut self, event: Option<Event>) {
        self.inputs.extend(event.map(Input::Happened));
    }

    /// Reports the exit of the `suitability` hook and ignores its other events.
    pub(super) fn assessed(&mut self, event: Event, stdout: String) {
        if let Event::Ended { .. } = event {
            let ended = event;
            self.inputs.push_back(Input::Assessed { ended, stdout });
        }
    }

    pub(super) fn on_end(&mut self, job: Hook, ended: JobEnd) {
        let stdout = match &ended {
            JobEnd::Exit(exit) if job == Hook::Suitability => {
                String::from_utf8_lossy(&exit.stdout_tail).into_owned()
            }
            _ => String::new(),
        };
        let event = self.jobs.ended(job, ended, &self.service);
        if job == Hook::Run {
            self.program_ended();
        }
        if job == Hook::Suitability {
            return self.assessed(event, stdout);
        }
        if job == Hook::Check {
            return self.checked(event);
        }
        if let (Event::Ended { code, .. }, Hook::Install, Some(service)) =
            (&event, job, self.service.in_force())
        {
            let status = install_status(*code, &service.package.facts);
            self.writer.ask(Task::NoteInstall(status));
        }
        self.happened(Some(event));
        // The job's remaining processes may have exited with it.
        let left = self.jobs.look_again();
        self.happened(left);
    }

    /// Reaps exited children and orphans.
    pub(super) fn reap(&mut self) {
        self.jobs.reap();
        self.ends
            .readers
            .orphans_reaped(self.jobs.processes.orphans_reaped());
        let left = self.jobs.look_again();
        self.happened(left);
    }
}
