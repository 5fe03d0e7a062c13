//! Delays job starts until their files are on disk. A job that is signaled while waiting never starts.
//!
//! A spawn blocks until the kernel has opened the program. Another thread therefore reads the program first, so that a
//! stalled volume delays only that job.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::select_all;
use kubesup_lifecycle::exit::CANNOT_START;
use kubesup_lifecycle::{Event, ExitCause};
use kubesup_os::blocking::Blocking;
use kubesup_service::DiskError;
use kubesup_settings::{Hook, Settings};

use super::Supervisor;
use super::writer::{Task, Ticket, Writer};

/// The starts that wait for the disk.
#[derive(Debug, Default)]
pub(super) struct PendingStarts {
    /// The waiting jobs, each with the ticket of the last disk task that it requires.
    waiting: Vec<(Hook, Ticket)>,
    /// The jobs that start when their prefetch completes.
    prefetching: BTreeSet<Hook>,
    /// The running prefetches. A prefetch outlives a canceled start, so that each job blocks at most one thread.
    prefetches: BTreeMap<Hook, Blocking<bool>>,
    /// The start event of the main process, delayed until the PID file is written.
    started: Option<(Ticket, Event)>,
    /// The error from the last attempt to restore the links.
    pub(super) link_error: Option<DiskError>,
}

/// Returns whether the job starts or reloads the program, which then reads its files through the links.
fn needs_links(job: Hook) -> bool {
    matches!(
        job,
        Hook::Install | Hook::Init | Hook::Run | Hook::Reconfigure | Hook::FileUpdated
    )
}

impl PendingStarts {
    /// Adds a job that starts after the ticket's tasks.
    pub(super) fn add(&mut self, job: Hook, ticket: Ticket) {
        self.waiting.push((job, ticket));
    }

    /// Waits for the next prefetch, and returns its job and whether the working directory exists. Cancel-safe.
    pub(super) async fn prefetched(&mut self) -> (Hook, bool) {
        if self.prefetches.is_empty() {
            return std::future::pending().await;
        }
        let all = self
            .prefetches
            .iter_mut()
            .map(|(job, prefetch)| Box::pin(async { (*job, prefetch.wait().await) }));
        let (job, has_directory) = select_all(all).await.0;
        self.prefetches.remove(&job);
        (job, has_directory != Some(Ok(false)))
    }

    /// Removes and returns the next job that is ready to start.
    fn take(&mut self, writer: &Writer, settings: &Settings) -> Option<Hook> {
        let is_checking = settings.check.is_some() && writer.may_have_unchecked_files();
        let is_held = |job: &Hook| {
            is_checking
                && matches!(
                    job,
                    Hook::Init | Hook::Run | Hook::Reconfigure | Hook::FileUpdated
                )
        };
        let at = self
            .waiting
            .iter()
            .position(|(job, ticket)| writer.is_done(*ticket) && !is_held(job))?;
        Some(self.waiting.remove(at).0)
    }

    /// Cancels a pending start. Returns whether the job was waiting.
    pub(super) fn cancel(&mut self, job: Hook) -> bool {
        let before = self.waiting.len();
        self.waiting.retain(|(waiting, _)| *waiting != job);
        let was_prefetching = self.prefetching.remove(&job);
        was_prefetching || self.waiting.len() != before
    }

    /// Returns the start event of the main process after its PID file is written.
    fn started(&mut self, writer: &Writer) -> Option<Event> {
        let started = self.started.take_if(|(ticket, _)| writer.is_done(*ticket));
        started.map(|(_, event)| event)
    }
}

impl Supervisor {
    /// Starts a job as soon as its files are on disk.
    pub(super) fn start(&mut self, job: Hook) {
        let is_fresh = self.writer.is_fresh();
        let mut ticket = match job {
            _ if is_fresh => Ticket::default(),
            Hook::Run => self.writer.submit(Task::CopyRun),
            _ => self.writer.before_hooks(),
        };
        if needs_links(job) && !is_fresh && !self.service.settings().links.is_empty() {
            ticket = self.writer.submit(Task::RestoreLinks);
        }
        self.starts.add(job, ticket);
        self.start_ready_jobs();
    }

    /// Starts the jobs whose disk tasks have completed.
    pub(super) fn start_ready_jobs(&mut self) {
        let started = self.starts.started(&self.writer);
        self.push_event(started);
        while let Some(job) = self.starts.take(&self.writer, self.service.settings()) {
            if let Some(error) = &self.starts.link_error
                && needs_links(job)
            {
                let refused = Event::Ended {
                    job,
                    code: CANNOT_START,
                    output: vec![error.to_string()],
                    cause: ExitCause {
                        needs_new_container: true,
                        ..ExitCause::default()
                    },
                };
                self.report_start(job, Some(refused));
                continue;
            }
            let context = self.writer.spawn_context();
            let Some(prefetch) = self.jobs.prefetch(job, &self.service, context) else {
                self.start_now(job);
                continue;
            };
            self.starts.prefetching.insert(job);
            let running = self.starts.prefetches.entry(job);
            running.or_insert_with(|| Blocking::spawn_or_run("prefetch", prefetch));
        }
    }

    /// Starts a job whose files were read, unless the start was canceled.
    pub(super) fn on_prefetched(&mut self, job: Hook, has_directory: bool) {
        self.jobs.has_directory = has_directory;
        if self.starts.prefetching.remove(&job) {
            self.start_now(job);
        }
    }

    fn start_now(&mut self, job: Hook) {
        if job == Hook::Check {
            return self.on_staged(Ok(()));
        }
        let context = self.writer.spawn_context();
        let event = self.jobs.start(job, &self.service, context);
        match event {
            Some(Event::Started {
                job: Hook::Run,
                pid,
            }) => {
                if self.service.has_group() {
                    self.drift_timer.restart();
                }
                let ticket = self.writer.submit(Task::UpdatePidFile(Some(pid)));
                self.starts.started = event.map(|event| (ticket, event));
            }
            event => self.report_start(job, event),
        }
    }

    /// Handles the exit of the main process. Any delayed start event is reported first.
    pub(super) fn program_exited(&mut self) {
        let started = self.starts.started.take();
        self.push_event(started.map(|(_, event)| event));
        self.writer.submit(Task::UpdatePidFile(None));
    }

    /// Cancels a pending start and reports the job as terminated by the signal. Returns whether the job was waiting.
    pub(super) fn cancel_pending_start(&mut self, job: Hook, signal: i32) -> bool {
        let waited = self.starts.cancel(job);
        if waited {
            let ended = Event::Ended {
                job,
                code: 128 + signal,
                output: Vec::new(),
                cause: ExitCause {
                    signal: Some(signal),
                    ..ExitCause::default()
                },
            };
            self.report_start(job, Some(ended));
        }
        waited
    }

    /// Reports the result of a start.
    fn report_start(&mut self, job: Hook, event: Option<Event>) {
        if let (Hook::HealthCheck, Some(Event::Ended { .. })) = (job, &event) {
            self.jobs.health_output = None;
        }
        match event {
            Some(event) if job == Hook::Suitability => {
                self.on_suitability_event(event, String::new());
            }
            event => self.push_event(event),
        }
    }
}
