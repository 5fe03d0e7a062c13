//! Tests the lifecycle by sending events and checking the resulting commands.

mod changes;
mod demotion;
mod drain;
mod file_updated;
mod health;
mod install;
mod laws;
mod orders;
mod reading;
mod starting;
mod stopping;
mod sweep;

use super::super::decision::{Concluded, Taken};
use super::super::{CheckKind, Death, Drain, Drained, ReconfigureKind};
use super::*;
use kubesup_common::EnvironmentDigest;
use kubesup_common::settings::{OnExit, OnHealthFailure, RewriteSignals, SignalTo};

const S: Duration = Duration::from_secs(1);

fn policy() -> Policy {
    Policy::default()
}

fn files(pairs: &[(&str, &str)]) -> Arc<Files> {
    Arc::new(
        pairs
            .iter()
            .map(|(path, text)| ((*path).to_owned(), (*text).to_owned()))
            .collect(),
    )
}

/// Drives a lifecycle. Jobs start immediately, with increasing PIDs.
struct Life {
    machine: Lifecycle,
    now: Duration,
    pid: i32,
    /// Whether a cleanup finds remaining processes.
    leaves_something: bool,
    /// The logged notices.
    told: Vec<Notice>,
    /// The exit status with which every spawn fails, if set.
    cannot_start: Option<i32>,
    /// Whether the files were restored since the last job started.
    restored: bool,
    /// The jobs that started right after a restore.
    found_all: Vec<Hook>,
    /// The acknowledgment of the last control request.
    taken: Option<Taken>,
    /// The causes of all decisions.
    causes: Vec<String>,
    concluded: Vec<Concluded>,
}

impl Life {
    fn new(policy: Policy) -> Self {
        Life {
            machine: Lifecycle::new(policy),
            now: Duration::ZERO,
            pid: 100,
            leaves_something: false,
            told: Vec::new(),
            cannot_start: None,
            restored: false,
            found_all: Vec::new(),
            taken: None,
            causes: Vec::new(),
            concluded: Vec::new(),
        }
    }

    /// Sends one event and returns the commands as short strings, without notices.
    fn feed(&mut self, event: Event) -> Vec<String> {
        // Mirrors the service.
        if self.machine.has_taken_over() {
            self.machine.end_urgency();
        }
        let now = Now {
            mono: self.now,
            wall: self.now.as_secs(),
        };
        let mut words = Vec::new();
        for command in self.machine.step(event, now) {
            match command {
                Command::Start { job, .. } if self.cannot_start.is_some() => {
                    words.push(format!("start {}", job.name()));
                    let code = self.cannot_start.unwrap_or_default();
                    let output = vec!["cannot run it: no".to_owned()];
                    words.extend(self.end(job, code, output, Death::default()));
                }
                Command::Start { job, .. } => {
                    if std::mem::take(&mut self.restored) {
                        self.found_all.push(job);
                    }
                    words.push(format!("start {}", job.name()));
                    self.pid += 1;
                    words.extend(self.feed(Event::Started { job, pid: self.pid }));
                }
                Command::Signal { job, signal, to } => {
                    let whom = match to {
                        SignalTo::Group => "",
                        SignalTo::Process => " alone",
                    };
                    words.push(format!("signal {} {signal}{whom}", job.name()));
                }
                Command::Kill(job) => words.push(format!("kill {}", job.name())),
                Command::Finish { code } => words.push(format!("finish {code}")),
                Command::Restore => self.restored = true,
                Command::Drain => words.push("drain".to_owned()),
                Command::EndDrain => words.push("end drain".to_owned()),
                Command::Sweep { .. } if !self.leaves_something => {
                    words.extend(self.feed(Event::Swept));
                }
                Command::Sweep {
                    told,
                    signal,
                    scope,
                } => words.push(format!(
                    "sweep {scope:?} {signal}{}",
                    told.map_or("", |_| " but the group")
                )),
                Command::KillRest => words.push("kill rest".to_owned()),
                Command::Tell(notice) => self.told.push(notice),
                Command::Took(taken) => self.taken = Some(taken),
                Command::Decided(decided) => self.causes.push(decided.cause.to_string()),
                Command::Concluded(concluded) => self.concluded.push(concluded),
                Command::Checked => words.push("checked".to_owned()),
            }
        }
        words
    }

    fn rendered(&mut self, pairs: &[(&str, &str)]) -> Vec<String> {
        self.group(pairs, 1)
    }

    fn group(&mut self, pairs: &[(&str, &str)], members: usize) -> Vec<String> {
        self.feed(Event::Rendered {
            files: files(pairs),
            members,
            change: None,
        })
    }

    /// Renders the files in a group of this size, with this value of `LEVEL` in the environment.
    fn with_level(&mut self, level: &str, pairs: &[(&str, &str)], members: usize) -> Vec<String> {
        let mut digest = [0; 32];
        digest[..level.len()].copy_from_slice(level.as_bytes());
        self.machine
            .set_environment(EnvironmentDigest(Some(digest)));
        self.group(pairs, members)
    }

    fn ended(&mut self, job: Hook, code: i32) -> Vec<String> {
        let output = vec!["last".to_owned()];
        self.end(job, code, output, Death::default())
    }

    fn end(&mut self, job: Hook, code: i32, output: Vec<String>, cause: Death) -> Vec<String> {
        self.feed(Event::Ended {
            job,
            code,
            output,
            cause,
        })
    }

    fn stop(&mut self) -> Vec<String> {
        self.feed(Event::Stop { signal: 15 })
    }

    fn after(&mut self, time: Duration) -> Vec<String> {
        self.now += time;
        self.feed(Event::Tick)
    }

    /// Advances the time to the next deadline.
    fn next(&mut self) -> Vec<String> {
        self.now = self
            .machine
            .next_deadline()
            .expect("a deadline")
            .max(self.now);
        self.feed(Event::Tick)
    }
}

const RUN: (&str, &str) = ("hooks/run", "1");
const CONFIG_1: (&str, &str) = ("config/a", "1");
const CONFIG_2: (&str, &str) = ("config/a", "2");
const RECONFIGURE: (&str, &str) = ("hooks/reconfigure", "r");
const INSTALL: (&str, &str) = ("hooks/install", "i");
const FILE_UPDATED: (&str, &str) = ("hooks/file-updated", "f");
