//! Models whether the program could believe that it is the leader, in the worst case.
//!
//! The model uses only the service's inputs and outputs, never its internal state.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use kubesup_election::{Purpose, Record, Write, WriteOutcome};
use kubesup_lifecycle::{Command, Event};
use kubesup_settings::Hook;

use crate::{Input, LeaseEvent, LeaseRequest, Output};

/// The sum of the default renew deadline and `demotion-timeout`.
const GRANTED: Duration = Duration::from_secs(13);

/// How a program learns whether it is the leader.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum ReloadMethod {
    /// A `reconfigure` hook reloads the configuration.
    #[default]
    Hook,
    /// A signal reloads the configuration, possibly late or never.
    Signal,
    /// The program watches its own files.
    Watch,
    /// The program reads its configuration at startup.
    Restart,
    /// The command line contains the role.
    RunHook,
}

#[derive(Debug, Default)]
pub struct Program {
    pub reload_method: ReloadMethod,
    pub running: BTreeSet<Hook>,
    /// The running jobs that may have read leader files.
    leading: BTreeSet<Hook>,
    /// Whether the files on disk, and each pending write, make the program the leader.
    on_disk: bool,
    writing: VecDeque<bool>,
    /// The last Lease write and the time when it was sent.
    sent: Option<(Write, Duration)>,
    /// The Lease after the last successful write.
    pub lease: Record,
    /// The time after which another member may be the leader.
    granted_until: Duration,
    /// When the program first acted as the leader without a valid Lease.
    pub overstayed: Option<Duration>,
}

impl Program {
    pub fn on_input(&mut self, input: &Input) {
        match input {
            Input::Written(_) => self.on_disk = self.writing.pop_front().unwrap_or_default(),
            Input::Lifecycle(Event::Ended { job, code, .. }) => {
                self.running.remove(job);
                let has_led = self.leading.remove(job);
                if (*job, *code, has_led) == (Hook::Reconfigure, 0, false)
                    && self.reload_method == ReloadMethod::Hook
                {
                    self.leading.remove(&Hook::Run);
                }
            }
            Input::Lease(LeaseEvent::Written(id, WriteOutcome::Ok(version))) => {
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

    pub fn on_output(&mut self, output: &Output, now: Duration) {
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

    /// Records the start of a write.
    pub fn on_write(&mut self, leads: bool, now: Duration) {
        self.writing.push_back(leads);
        self.reload(now);
    }

    /// A running hook can read the files and reload the program at any time.
    fn reload(&mut self, now: Duration) {
        if self.running.contains(&Hook::Reconfigure) && self.reload_method != ReloadMethod::RunHook
        {
            self.reads(Hook::Reconfigure);
            self.reads(Hook::Run);
        }
        self.check(now);
    }

    fn reads(&mut self, job: Hook) {
        if self.running.contains(&job) && (self.on_disk || self.writing.contains(&true)) {
            self.leading.insert(job);
        }
    }

    /// Checks for a violation at this time.
    pub fn check(&mut self, now: Duration) {
        if self.leading.contains(&Hook::Run) && now > self.granted_until {
            self.overstayed.get_or_insert(now);
        }
    }
}
