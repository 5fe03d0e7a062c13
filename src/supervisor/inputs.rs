//! Converts job exits and completed disk tasks into service inputs.

use kubesup_lifecycle::Event;
use kubesup_service::Input;
use kubesup_settings::Hook;

use super::Supervisor;
use super::disk::install::install_status;
use super::jobs::JobEnd;
use super::writer::{Done, Task, Ticket};

impl Supervisor {
    /// Handles a completed disk task.
    pub(super) fn on_disk_done(&mut self, done: Done) {
        match done {
            Done::Written(written) => self.inputs.push_back(Input::Written(written)),
            Done::Staged(Ok(())) => self.starts.add(Hook::Check, Ticket::default()),
            Done::Staged(result) => self.on_staged(result),
            Done::Linked(result) => self.starts.link_error = result.err(),
            Done::Scanned(paths) => self.inputs.push_back(Input::Drifted(paths)),
            Done::Other => {}
        }
        self.start_ready_jobs();
    }

    pub(super) fn push_event(&mut self, event: Option<Event>) {
        self.inputs.extend(event.map(Input::Lifecycle));
    }

    /// Reports the exit of the `suitability` hook and ignores its other events.
    pub(super) fn on_suitability_event(&mut self, event: Event, stdout: String) {
        if let Event::Ended { .. } = event {
            let ended = event;
            self.inputs
                .push_back(Input::SuitabilityResult { ended, stdout });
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
            self.program_exited();
        }
        if job == Hook::Suitability {
            return self.on_suitability_event(event, stdout);
        }
        if job == Hook::Check {
            return self.checked(event);
        }
        if let (Event::Ended { code, .. }, Hook::Install, Some(service)) =
            (&event, job, self.service.current())
        {
            let status = install_status(*code, &service.package.metadata);
            self.writer.submit(Task::RecordInstall(status));
        }
        self.push_event(Some(event));
        // The job's remaining processes may have exited with it.
        let cleanup_event = self.jobs.rescan();
        self.push_event(cleanup_event);
    }

    /// Reaps exited children and orphans.
    pub(super) fn reap(&mut self) {
        self.jobs.reap();
        self.channels
            .publisher
            .orphans_reaped(self.jobs.processes.orphans_reaped());
        let cleanup_event = self.jobs.rescan();
        self.push_event(cleanup_event);
    }
}
