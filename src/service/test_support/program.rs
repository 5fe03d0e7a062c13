//! What the program may believe of the lead, at worst, by all that goes into the service and comes out of it. Nothing of this is taken from
//! the service's own account.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use crate::{Input, LeaseNews, LeaseRequest, Output};
use kubesup_common::Hook;
use kubesup_election::{Purpose, Record, Write, WriteOutcome};
use kubesup_lifecycle::{Command, Event};

/// `renew-deadline` and `demotion-timeout`, by default.
const GRANTED: Duration = Duration::from_secs(13);

/// How a program learns whether it leads.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum ToldBy {
    /// From its configuration, which a `reconfigure` hook has it read.
    #[default]
    Hook,
    /// The same by a signal, which it may obey late or never.
    Signal,
    /// From its configuration, at its start.
    Restart,
    /// From its command line.
    RunHook,
}

#[derive(Debug, Default)]
pub struct Program {
    pub told_by: ToldBy,
    pub running: BTreeSet<Hook>,
    /// Those of them that may have read that they lead.
    leading: BTreeSet<Hook>,
    /// Whether the files say so, and each of those that are being written.
    on_disk: bool,
    writing: VecDeque<bool>,
    /// The last write of the Lease, and when it was sent.
    sent: Option<(Write, Duration)>,
    /// The Lease after the last one that was answered.
    pub lease: Record,
    /// From then on another may lead.
    granted_until: Duration,
    /// When it led first though another might.
    pub overstayed: Option<Duration>,
}

impl Program {
    pub fn hears(&mut self, input: &Input) {
        match input {
            Input::Written(_) => self.on_disk = self.writing.pop_front().unwrap_or_default(),
            Input::Happened(Event::Ended { job, code, .. }) => {
                self.running.remove(job);
                let has_led = self.leading.remove(job);
                if (*job, *code, has_led) == (Hook::Reconfigure, 0, false)
                    && self.told_by == ToldBy::Hook
                {
                    self.leading.remove(&Hook::Run);
                }
            }
            Input::Lease(LeaseNews::Written(id, WriteOutcome::Ok(version))) => {
                if let Some((write, at)) = self.sent.take_if(|(write, _)| write.id == *id) {
                    if !write.record.holder.is_empty() {
                        self.granted_until = at + GRANTED;
                    }
                    self.lease = write.record;
                    self.lease.version.clone_from(version);
                }
            }
            _ => {}
        }
    }

    pub fn follows(&mut self, output: &Output, now: Duration) {
        match output {
            Output::Run(Command::Start { job, .. }) => {
                self.running.insert(*job);
                self.reads(*job);
            }
            Output::Lease(LeaseRequest::Write { write, .. }) => {
                if write.purpose == Purpose::Release {
                    self.granted_until = Duration::ZERO;
                }
                self.sent = Some((write.clone(), now));
            }
            _ => {}
        }
        self.reload(now);
    }

    /// A write begins, after which the files say this.
    pub fn is_written(&mut self, leads: bool, now: Duration) {
        self.writing.push_back(leads);
        self.reload(now);
    }

    /// The hook reads the files whenever it likes, and has the program read them.
    fn reload(&mut self, now: Duration) {
        if self.running.contains(&Hook::Reconfigure) && self.told_by != ToldBy::RunHook {
            self.reads(Hook::Reconfigure);
            self.reads(Hook::Run);
        }
        self.look(now);
    }

    fn reads(&mut self, job: Hook) {
        if self.running.contains(&job) && (self.on_disk || self.writing.contains(&true)) {
            self.leading.insert(job);
        }
    }

    /// It is so late.
    pub fn look(&mut self, now: Duration) {
        if self.leading.contains(&Hook::Run) && now > self.granted_until {
            self.overstayed.get_or_insert(now);
        }
    }
}
