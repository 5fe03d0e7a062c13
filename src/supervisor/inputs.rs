//! Owns how the ends of processes and of the disk's tasks become inputs of the service. Never waits, and decides nothing.

use super::Supervisor;
use super::disk::install::install_status;
use super::jobs::JobEnd;
use super::writer::{Done, Task};
use kubesup_common::Hook;
use kubesup_lifecycle::Event;
use kubesup_service::Input;

impl Supervisor {
    /// The disk has done the next thing that it was asked.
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

    /// Only its end says how well the member is suited.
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
        // What it has left may have ended with it.
        let left = self.jobs.look_again();
        self.happened(left);
    }

    /// Reaps what has ended, ours and orphans.
    pub(super) fn reap(&mut self) {
        self.jobs.reap();
        self.ends
            .readers
            .orphans_reaped(self.jobs.processes.orphans_reaped());
        let left = self.jobs.look_again();
        self.happened(left);
    }
}
