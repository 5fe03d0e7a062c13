//! Tests the lifecycle by sending events and checking the resulting commands.

mod changes;
mod cleanup;
mod confirmation;
mod control;
mod crashes;
mod demotion;
mod downtime;
mod drain;
mod health;
mod install;
mod planned_restart;
mod properties;
mod reading;
mod reload;
mod reload_checks;
mod shutdown;
mod starting;

use kubesup_settings::EnvironmentDigest;
use kubesup_settings::{OnExit, OnHealthFailure, RewriteSignals, SignalTarget};

use super::super::decision::{ControlAck, DecisionUpdate};
use super::super::{CheckKind, Delivery, DeliveryKind, Drain, Drained, ExitCause, ReconfigureKind};
use super::*;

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
struct Harness {
    machine: Lifecycle,
    now: Duration,
    pid: i32,
    /// The other values of each delivery, in addition to its kind and its files.
    delivery: Delivery,
    /// The size of the group. Planned restarts of a single member are permitted immediately.
    members: usize,
    /// Whether a cleanup finds remaining processes.
    has_remaining: bool,
    /// The logged notices.
    notified: Vec<Notice>,
    /// The exit status with which every spawn fails, if set.
    cannot_start: Option<i32>,
    /// Whether the files were restored since the last job started.
    restored: bool,
    /// The jobs that started right after a restore.
    started_after_restore: Vec<Hook>,
    /// The acknowledgment of the last control request.
    ack: Option<ControlAck>,
    /// The causes of all decisions.
    causes: Vec<String>,
    concluded: Vec<DecisionUpdate>,
}

impl Harness {
    fn new(policy: Policy) -> Self {
        Harness {
            machine: Lifecycle::new(policy),
            now: Duration::ZERO,
            pid: 100,
            delivery: Delivery::default(),
            members: 1,
            has_remaining: false,
            notified: Vec::new(),
            cannot_start: None,
            restored: false,
            started_after_restore: Vec::new(),
            ack: None,
            causes: Vec::new(),
            concluded: Vec::new(),
        }
    }

    /// Sends one event and returns the commands as short strings, without notices.
    fn feed(&mut self, event: Event) -> Vec<String> {
        let now = Now {
            mono: self.now,
            wall: self.now.as_secs(),
        };
        // Mirrors the service.
        if self.machine.has_loaded() {
            self.machine.step(Event::DemotionEnded, now);
        }
        let mut commands = Vec::new();
        for command in self.machine.step(event, now) {
            match command {
                Command::Start { job, .. } if self.cannot_start.is_some() => {
                    commands.push(format!("start {}", job.name()));
                    let code = self.cannot_start.unwrap_or_default();
                    let output = vec!["cannot run it: no".to_owned()];
                    commands.extend(self.end(job, code, output, ExitCause::default()));
                }
                Command::Start { job, .. } => {
                    if std::mem::take(&mut self.restored) {
                        self.started_after_restore.push(job);
                    }
                    commands.push(format!("start {}", job.name()));
                    self.pid += 1;
                    commands.extend(self.feed(Event::Started { job, pid: self.pid }));
                }
                Command::Signal { job, signal, to } => {
                    let target = match to {
                        SignalTarget::Group => "",
                        SignalTarget::Process => " alone",
                    };
                    commands.push(format!("signal {} {signal}{target}", job.name()));
                }
                Command::Kill(job) => commands.push(format!("kill {}", job.name())),
                Command::Finish { code } => commands.push(format!("finish {code}")),
                Command::Restore => self.restored = true,
                Command::Drain => commands.push("drain".to_owned()),
                Command::EndDrain => commands.push("end drain".to_owned()),
                Command::Cleanup { .. } if !self.has_remaining => {
                    commands.extend(self.feed(Event::CleanedUp));
                }
                Command::Cleanup {
                    signaled: notified,
                    signal,
                    scope,
                } => commands.push(format!(
                    "sweep {scope:?} {signal}{}",
                    notified.map_or("", |_| " but the group")
                )),
                Command::KillRemaining => commands.push("kill rest".to_owned()),
                Command::Notify(notice) => self.notified.push(notice),
                Command::Ack(ack) => self.ack = Some(ack),
                Command::Decided(decided) => self.causes.push(decided.cause.to_string()),
                Command::Concluded(concluded) => self.concluded.push(concluded),
            }
        }
        if self.members == 1 && self.machine.wants_restart() {
            commands.extend(self.permit());
        }
        commands
    }

    fn permit(&mut self) -> Vec<String> {
        self.feed(Event::RestartPermitted(RestartPermit::Immediate))
    }

    fn delivered(&mut self, pairs: &[(&str, &str)]) -> Vec<String> {
        self.group(pairs, 1)
    }

    fn group(&mut self, pairs: &[(&str, &str)], members: usize) -> Vec<String> {
        self.members = members;
        self.deliver(DeliveryKind::Change, pairs)
    }

    fn deliver(&mut self, kind: DeliveryKind, pairs: &[(&str, &str)]) -> Vec<String> {
        let delivery = Delivery {
            kind,
            files: files(pairs),
            ..self.delivery.clone()
        };
        let change = None;
        self.feed(Event::Delivered { delivery, change })
    }

    /// Renders the previous files with a new version of one service file.
    fn change_service_file(&mut self) -> Vec<String> {
        let Some(mut files) = self.machine.delivered.clone() else {
            return Vec::new();
        };
        let digest = Arc::make_mut(&mut files).entry("files/a".to_owned());
        digest.or_default().push('x');
        let pairs: Vec<_> = files
            .iter()
            .map(|(path, text)| (&**path, &**text))
            .collect();
        self.delivered(&pairs)
    }

    /// Renders the files in a group of this size, with this value of `LEVEL` in the environment.
    fn with_level(&mut self, level: &str, pairs: &[(&str, &str)], members: usize) -> Vec<String> {
        let mut digest = [0; 32];
        digest[..level.len()].copy_from_slice(level.as_bytes());
        self.delivery.environment = EnvironmentDigest(Some(digest));
        self.group(pairs, members)
    }

    fn ended(&mut self, job: Hook, code: i32) -> Vec<String> {
        let output = vec!["last".to_owned()];
        self.end(job, code, output, ExitCause::default())
    }

    fn end(&mut self, job: Hook, code: i32, output: Vec<String>, cause: ExitCause) -> Vec<String> {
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

const WRITTEN: Event = Event::WriteEnded {
    is_torn: false,
    is_stray_promotion: false,
};
const RUN: (&str, &str) = ("hooks/run", "1");
const CONFIG_1: (&str, &str) = ("config/a", "1");
const CONFIG_2: (&str, &str) = ("config/a", "2");
const RECONFIGURE: (&str, &str) = ("hooks/reconfigure", "r");
const INSTALL: (&str, &str) = ("hooks/install", "i");
const FILE_UPDATED: (&str, &str) = ("hooks/file-updated", "f");
