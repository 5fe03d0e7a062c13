//! Owns the starts that wait for the disk: what is started finds its files as they are to be. One that is told to end before it has begun
//! never begins. Never decides when something starts.

use super::Supervisor;
use super::writer::{Task, Ticket, Writer};
use kubesup_common::Hook;
use kubesup_lifecycle::{Death, Event};

/// What waits for the disk.
#[derive(Debug, Default)]
pub(super) struct Starts {
    /// Jobs whose files are still being looked at, each with what has to be done before.
    waiting: Vec<(Hook, Ticket)>,
    /// The main process runs. Whoever is told of it finds its pid file.
    begun: Option<(Ticket, Event)>,
}

impl Starts {
    /// The next one that waits for nothing any more.
    fn take(&mut self, writer: &Writer) -> Option<Hook> {
        let mut waiting = self.waiting.iter();
        let at = waiting.position(|(_, ticket)| writer.is_done(*ticket))?;
        Some(self.waiting.remove(at).0)
    }

    /// This one does not begin. Whether it would have.
    fn give_up(&mut self, job: Hook) -> bool {
        let before = self.waiting.len();
        self.waiting.retain(|(waiting, _)| *waiting != job);
        self.waiting.len() != before
    }

    /// What there is to tell of the main process, when its pid file is there.
    fn begun(&mut self, writer: &Writer) -> Option<Event> {
        let begun = self.begun.take_if(|(ticket, _)| writer.is_done(*ticket));
        begun.map(|(_, event)| event)
    }
}

impl Supervisor {
    /// Starts a job as soon as its files are there.
    pub(super) fn start(&mut self, job: Hook) {
        let ticket = match job {
            _ if self.writer.is_fresh() => Ticket::default(),
            Hook::Run => self.writer.ask(Task::CopyRun),
            _ => self.writer.before_hooks(),
        };
        self.starts.waiting.push((job, ticket));
        self.start_what_waited();
    }

    /// The disk has done something.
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

    /// The main process has ended: that it was started comes before that.
    pub(super) fn program_ended(&mut self) {
        let begun = self.starts.begun.take();
        self.happened(begun.map(|(_, event)| event));
        self.writer.ask(Task::NotePid(None));
    }

    /// Whether a job that this signal is for has not begun. Then it never does, and has ended by it.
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

    /// What became of a start.
    fn told_of(&mut self, job: Hook, event: Option<Event>) {
        match event {
            Some(event) if job == Hook::Suitability => self.assessed(event, String::new()),
            event => self.happened(event),
        }
    }
}
