//! Delays job starts until their files are on disk. A job that is signaled while waiting never starts.

use super::Supervisor;
use super::writer::{Task, Ticket, Writer};
use kubesup_common::Hook;
use kubesup_lifecycle::{Death, Event};

/// The starts that wait for the disk.
#[derive(Debug, Default)]
pub(super) struct Starts {
    /// The waiting jobs, each with the ticket of the last disk task that it requires.
    waiting: Vec<(Hook, Ticket)>,
    /// The start event of the main process, delayed until the PID file is written.
    begun: Option<(Ticket, Event)>,
}

impl Starts {
    /// Removes and returns the next job that is ready to start.
    fn take(&mut self, writer: &Writer) -> Option<Hook> {
        let mut waiting = self.waiting.iter();
        let at = waiting.position(|(_, ticket)| writer.is_done(*ticket))?;
        Some(self.waiting.remove(at).0)
    }

    /// Cancels a pending start. Returns whether the job was waiting.
    fn give_up(&mut self, job: Hook) -> bool {
        let before = self.waiting.len();
        self.waiting.retain(|(waiting, _)| *waiting != job);
        self.waiting.len() != before
    }

    /// Returns the start event of the main process after its PID file is written.
    fn begun(&mut self, writer: &Writer) -> Option<Event> {
        let begun = self.begun.take_if(|(ticket, _)| writer.is_done(*ticket));
        begun.map(|(_, event)| event)
    }
}

impl Supervisor {
    /// Starts a job as soon as its files are on disk.
    pub(super) fn start(&mut self, job: Hook) {
        let ticket = match job {
            _ if self.writer.is_fresh() => Ticket::default(),
            Hook::Run => self.writer.ask(Task::CopyRun),
            _ => self.writer.before_hooks(),
        };
        self.starts.waiting.push((job, ticket));
        self.start_what_waited();
    }

    /// Starts the jobs whose disk tasks have completed.
    pub(super) fn start_what_waited(&mut self) {
        let begun = self.starts.begun(&self.writer);
        self.happened(begun);
        while let Some(job) = self.starts.take(&self.writer) {
            let place = self.writer.place();
            let event = self.jobs.start(job, &self.service, place);
            match event {
                Some(Event::Started {
                    job: Hook::Run,
                    pid,
                }) => {
                    let ticket = self.writer.ask(Task::NotePid(Some(pid)));
                    self.starts.begun = event.map(|event| (ticket, event));
                }
                event => self.told_of(job, event),
            }
        }
    }

    /// Handles the exit of the main process. Any delayed start event is reported first.
    pub(super) fn program_ended(&mut self) {
        let begun = self.starts.begun.take();
        self.happened(begun.map(|(_, event)| event));
        self.writer.ask(Task::NotePid(None));
    }

    /// Cancels a pending start and reports the job as terminated by the signal. Returns whether the job was waiting.
    pub(super) fn ends_before_it_begins(&mut self, job: Hook, signal: i32) -> bool {
        let waited = self.starts.give_up(job);
        if waited {
            let ended = Event::Ended {
                job,
                code: 128 + signal,
                output: Vec::new(),
                cause: Death {
                    signal: Some(signal),
                    ..Death::default()
                },
            };
            self.told_of(job, Some(ended));
        }
        waited
    }

    /// Reports the result of a start.
    fn told_of(&mut self, job: Hook, event: Option<Event>) {
        match event {
            Some(event) if job == Hook::Suitability => self.assessed(event, String::new()),
            event => self.happened(event),
        }
    }
}
