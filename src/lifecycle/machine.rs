//! Owns the state of the service and [`Lifecycle::step`]. Never looks at the content of a rendering: `reaction` compares.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::health::HealthChecks;
use super::reconfigure::Reconfigure;
use super::restart::{Jitter, Restarts};
use super::status::{Ended, Health, LastProcess, Phase, Status, TerminationReason};
use super::stop::{Signals, Stop};
use super::{Command, Event, Files, Hook, Notice, Now, Policy};
use crate::reaction::{self, Applied};
use deciding::Decisions;
use ended::End;
use install::Install;
use kubesup_common::EnvironmentDigest;
use kubesup_common::settings::SignalTo;
use sweep::Sweep;

/// The service's life. See the module's theory of operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lifecycle {
    policy: Policy,
    stage: Stage,
    jitter: Jitter,
    /// The newest rendering on disk.
    rendered: Option<Arc<Files>>,
    /// What the next start has.
    environment: EnvironmentDigest,
    /// The same at the last rendering.
    rendered_in: EnvironmentDigest,
    /// The one that the program runs with, as far as is known.
    applied: Applied,
    members: usize,
    /// What the files ask for is done at once, and though a stop has begun: from [`Event::Demote`] until [`Lifecycle::end_urgency`].
    is_urgent: bool,
    stray: Stray,
    awaits: Awaits,
    rest: Rest,
    /// Jobs that run, with when they are killed.
    jobs: BTreeMap<Hook, Running>,
    restarts: Restarts,
    restart_due: Option<(Duration, TerminationReason)>,
    reconfigure: Reconfigure,
    /// Service files changed, and the `file-updated` hook has not been started for it.
    files_changed: bool,
    decisions: Decisions,
    install: Install,
    checks: HealthChecks,
    post_run_at: Option<Duration>,
    post_run_tries: u32,
    health: Health,
    health_reason: Option<Arc<str>>,
    stop: Option<Stop>,
    /// The grace period's end, from the first sight of the deletion or of the stop; also says that nothing is restarted any more.
    deleted: Option<Duration>,
    /// When the deletion was seen first.
    deleted_since: Option<Duration>,
    /// When a stop signal came that was held.
    held_since: Option<Duration>,
    pid_since: u64,
    last_process: Option<LastProcess>,
    last_end: Option<Arc<Ended>>,
}

/// What has come to disk and is not the newest rendering that is known, and what may have come of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Stray {
    /// A write of another configuration has failed half-way, and none has succeeded since.
    torn: bool,
    /// Somebody may have read the files since then, or while they were being written.
    read: bool,
    /// See [`Lifecycle::note_stray_lead`].
    lead: Option<reaction::Doubt>,
}

/// Files that are being made: with those that are there nothing is started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Awaits {
    /// The rendering without the lead.
    demotion: bool,
    /// What the program had taken over before it failed.
    fallback: bool,
    /// Those that are being brought to disk.
    write: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Running {
    pid: Option<i32>,
    since: Duration,
    kill_at: Option<Duration>,
    killed: bool,
    /// Signals that it has been sent.
    told: Signals,
    /// All of its group got them.
    group_told: bool,
    /// It belongs to a run of the main process that is over: its result means nothing any more.
    abandoned: bool,
}

/// What a shell ends with for a program that cannot be run, or is not there.
const NOT_RUN: [i32; 2] = [126, 127];

impl Running {
    /// It could not be started at all. (A check that is no process has no pid either, and other codes.)
    fn never_started(&self, code: i32) -> bool {
        self.pid.is_none() && NOT_RUN.contains(&code)
    }
}

/// Where the service is, with what belongs to that place alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Waiting,
    Initializing,
    /// The main process is being started or runs.
    Running,
    /// A stop has begun; the program serves on until this time at the latest.
    Draining {
        until: Duration,
        /// What became of the endpoints is known.
        seen: bool,
    },
    /// What runs (`init` or the main process) was told to stop.
    Stopping(Then),
    /// It has ended; the rest of it is waited for.
    Sweeping(Then, Sweep),
    PostStop(Then),
    BackingOff {
        until: Duration,
        wall: u64,
    },
    Finished,
}

/// How what is left of the program is treated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rest {
    /// It is told, and waited for.
    HasTime,
    /// The program was killed because it did not give up the lead, or at the end of its last stop: so is the rest, at once.
    HasNone,
}

/// What follows a way down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Then {
    Restart,
    RestartAfter(Duration),
    /// A restart that counts as a failure: the health asked for it.
    Unhealthy,
    Finish(i32),
}

impl Lifecycle {
    /// Nothing has been rendered yet.
    pub fn new(policy: Policy) -> Self {
        Lifecycle {
            stage: Stage::Waiting,
            jitter: Jitter::new(policy.seed),
            policy,
            rendered: None,
            environment: EnvironmentDigest::default(),
            rendered_in: EnvironmentDigest::default(),
            applied: Applied::default(),
            members: 1,
            is_urgent: false,
            stray: Stray::default(),
            awaits: Awaits::default(),
            rest: Rest::HasTime,
            jobs: BTreeMap::new(),
            restarts: Restarts::default(),
            restart_due: None,
            reconfigure: Reconfigure::default(),
            files_changed: false,
            decisions: Decisions::default(),
            install: Install::default(),
            checks: HealthChecks::default(),
            post_run_at: None,
            post_run_tries: 0,
            health: Health::Unknown,
            health_reason: None,
            stop: None,
            deleted: None,
            deleted_since: None,
            held_since: None,
            pid_since: 0,
            last_process: None,
            last_end: None,
        }
    }

    /// Another policy from now on: the first one comes before the settings of the own Pod are known.
    pub fn set_policy(&mut self, policy: Policy) {
        // An unchanged seed must not restart the sequence.
        if policy.seed != self.policy.seed {
            self.jitter = Jitter::new(policy.seed);
        }
        self.policy = policy;
    }

    /// The environment that comes with the next rendering that it is told of.
    pub fn set_environment(&mut self, environment: EnvironmentDigest) {
        self.environment = environment;
    }

    /// What is shown of it.
    pub fn status(&self) -> Status {
        let main = self.jobs.get(&Hook::Run);
        Status {
            phase: match self.stage {
                Stage::Waiting => Phase::Waiting,
                Stage::Initializing => Phase::Initializing,
                Stage::Running => Phase::Running,
                Stage::Draining { .. } => Phase::Draining,
                Stage::Stopping(_) | Stage::Sweeping(..) => Phase::Stopping,
                Stage::PostStop(_) => Phase::PostStop,
                Stage::BackingOff { .. } => Phase::BackingOff,
                Stage::Finished => Phase::Finished,
            },
            pid: main.and_then(|main| main.pid),
            process_state_entered: self.pid_since,
            initialized: main.is_some_and(|main| main.pid.is_some()),
            health: self.health,
            health_reason: self.health_reason.clone(),
            restart_count: self.restarts.count,
            next_restart_at: match self.stage {
                Stage::BackingOff { wall, .. } => Some(wall),
                _ => None,
            },
            stopping: self.is_stopping(),
            last_process: self.last_process,
            last_end: self.last_end.clone(),
            reconfigure_failure: self.reconfigure.failure(),
        }
    }

    /// Takes in one event and says what to do.
    pub fn step(&mut self, event: Event, now: Now) -> Vec<Command> {
        let mut commands = Vec::new();
        if self.stage == Stage::Finished {
            return commands;
        }
        match event {
            Event::Rendered {
                files,
                members,
                change,
            } => {
                self.members = members.max(1);
                self.on_rendered(files, change, now, &mut commands);
            }
            Event::DemotionBegun => self.awaits.demotion = true,
            Event::Demote { files, change } => self.on_demote(files, change, now, &mut commands),
            Event::KillProgram => self.on_kill(now, &mut commands),
            Event::FilesUpdated => self.on_files_updated(now, &mut commands),
            Event::Started { job, pid } => self.on_started(job, pid, now, &mut commands),
            Event::Ended {
                job,
                code,
                output,
                cause,
            } => {
                let end = End {
                    code,
                    output,
                    cause,
                };
                self.on_ended(job, end, now, &mut commands);
            }
            Event::Drained(drained) => self.on_drained(drained, now, &mut commands),
            Event::Left(left) => self.on_left(left, now, &mut commands),
            Event::Swept => self.on_swept(now, &mut commands),
            Event::Stop { signal } => self.on_stop(signal, now, &mut commands),
            Event::Deleted { grace } => self.on_deleted(grace, now, &mut commands),
            Event::Ordered(order) => self.on_order(order, now, &mut commands),
            Event::StopHeld => drop(self.held_since.get_or_insert(now.mono)),
            Event::Tick => {}
        }
        self.on_time(now, &mut commands);
        commands
    }

    /// Begins a start: `init` first.
    fn start(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.awaits != Awaits::default() {
            return self.wait_for_files(now);
        }
        self.settle_rendering(commands);
        if let Some(rendered) = &self.rendered {
            self.applied.started(rendered, self.environment);
        }
        self.reconfigure = Reconfigure::default();
        self.restart_due = None;
        self.rest = Rest::HasTime;
        // The disk that has failed may not let the files be restored either.
        self.stray.read |= self.stray.torn;
        // Whatever starts now finds the newest service files.
        self.files_changed = false;
        commands.push(Command::Restore);
        if self.has_hook(Hook::Init) {
            self.stage = Stage::Initializing;
            let kill_at = self
                .policy
                .settings
                .init_timeout
                .map(|time| now.mono + time);
            self.begin(Hook::Init, kill_at, now, commands);
        } else {
            self.stage = Stage::Running;
            self.begin(Hook::Run, None, now, commands);
        }
    }

    fn begin(
        &mut self,
        job: Hook,
        kill_at: Option<Duration>,
        now: Now,
        commands: &mut Vec<Command>,
    ) {
        self.jobs.insert(
            job,
            Running {
                pid: None,
                since: now.mono,
                kill_at,
                killed: false,
                told: Signals::default(),
                group_told: false,
                abandoned: false,
            },
        );
        let decision = self.decision_of(job);
        commands.push(Command::Start { job, decision });
    }

    fn on_started(&mut self, job: Hook, pid: i32, now: Now, commands: &mut Vec<Command>) {
        let Some(running) = self.jobs.get_mut(&job) else {
            return;
        };
        running.pid = Some(pid);
        if job != Hook::Run {
            return;
        }
        self.pid_since = now.wall;
        commands.push(Command::Tell(Notice::Started { pid }));
        self.started(commands);
        if self.stage != Stage::Running {
            return;
        }
        // The `run` hook's newest text is what was just started.
        if let Some(rendered) = &self.rendered {
            self.applied.main_started(rendered);
        }
        if self.has_check() {
            self.checks =
                HealthChecks::begin(now.mono + self.policy.settings.health_check_start_delay);
        } else {
            self.health = Health::Ok;
        }
        self.post_run_at = self.has_hook(Hook::PostRun).then_some(now.mono);
        // What changed while `init` ran has not been seen by anybody yet.
        self.react(now, commands);
        self.run_file_updated(now, commands);
    }

    fn on_ended(&mut self, job: Hook, end: End, now: Now, commands: &mut Vec<Command>) {
        let code = end.code;
        let Some(ended) = self.jobs.remove(&job) else {
            return;
        };
        if ended.abandoned {
            // A change may have waited for its end, or what follows the program's.
            match self.stage {
                Stage::Running => {
                    self.react(now, commands);
                    self.run_file_updated(now, commands);
                }
                Stage::Sweeping(then, sweep) => self.ask(sweep, then, commands),
                _ => {}
            }
            return;
        }
        match job {
            Hook::Install => self.install_ended(&ended, end, now, commands),
            Hook::Init => self.init_ended(&ended, end, now, commands),
            Hook::Run => self.main_ended(&ended, end, now, commands),
            Hook::PostStop => self.post_stop_ended(code, now, commands),
            Hook::HealthCheck if matches!(self.stage, Stage::Running | Stage::Draining { .. }) => {
                self.health_check_ended(&ended, &end, now, commands);
            }
            Hook::Reconfigure if matches!(self.stage, Stage::Running | Stage::Draining { .. }) => {
                self.reconfigure_ended(&ended, &end, now, commands);
            }
            Hook::FileUpdated if self.stage == Stage::Running => {
                self.file_updated_ended(code, now, commands);
            }
            Hook::PostRun if self.stage == Stage::Running => {
                self.post_run_ended(code, now, commands);
            }
            Hook::HealthCheck
            | Hook::Reconfigure
            | Hook::FileUpdated
            | Hook::PostRun
            | Hook::Suitability
            | Hook::Check => {}
        }
    }

    fn has_hook(&self, job: Hook) -> bool {
        self.rendered
            .as_ref()
            .is_some_and(|files| files.contains_key(job.path()))
    }

    /// A stop of kubesup has begun.
    pub fn is_stopping(&self) -> bool {
        self.stop.is_some()
    }

    /// Who gets the signals for the program.
    pub fn signal_to(&self) -> SignalTo {
        self.policy.signal_to
    }

    /// The Pod's whole grace period.
    pub fn grace(&self) -> Duration {
        self.policy.grace
    }

    /// Nothing is restarted any more: a stop has begun, or the own Pod is being deleted.
    pub fn is_ending(&self) -> bool {
        self.stop.is_some() || self.deleted.is_some()
    }

    /// When all is to be over, kubesup's own end included.
    pub fn final_deadline(&self) -> Option<Duration> {
        self.stop.map(|stop| stop.deadline).or(self.deleted)
    }
}

mod deciding;
mod down;
mod drain;
mod ended;
mod fallback;
mod file_updated;
mod install;
mod lead;
mod orders;
mod rendered;
mod running;
mod stopping;
mod sweep;
#[cfg(test)]
mod tests;
mod timers;
