//! Defines the lifecycle state and [`Lifecycle::step`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cleanup::Cleanup;
use decisions::Decisions;
use exit::JobExit;
use kubesup_election::Progress;
use kubesup_settings::{EnvironmentDigest, SignalTarget, StartupLines};

use super::health::HealthChecks;
use super::reconfigure::ReloadState;
use super::restart::{Jitter, Restarts};
use super::status::{Ended, Health, LastProcess, Phase, Status, TerminationReason};
use super::stop::{Signals, Stop};
use super::{Command, Event, Files, Hook, Notice, Now, Policy, RestartPermit, Verification};
use crate::action::{LoadedFiles, PathSet};

/// The lifecycle state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lifecycle {
    policy: Policy,
    state: RunState,
    jitter: Jitter,
    /// The files of the last delivery, which are on disk.
    delivered: Option<Arc<Files>>,
    /// When kubesup last began to write different files.
    changed_at: Duration,
    /// The environment for the next process.
    environment: EnvironmentDigest,
    /// The parts of the delivered files that only a new process reads.
    startup_lines: StartupLines,
    /// The files that the program has loaded.
    loaded: LoadedFiles,
    /// Whether actions run immediately, even during shutdown. Set from the delivery of the demoted files until
    /// [`Event::DemotionEnded`].
    is_urgent: bool,
    /// See [`Delivery::prefers_restart`](crate::Delivery::prefers_restart).
    prefers_restart: bool,
    stray: Stray,
    /// The files of the write in progress.
    writing: Option<Arc<Files>>,
    /// Whether a demotion has begun whose files are not on disk yet.
    awaits_demotion: bool,
    verification: Verification,
    election: Progress,
    first_check: FirstCheckWait,
    cleanup_mode: CleanupMode,
    /// The running jobs and their deadlines.
    jobs: BTreeMap<Hook, Running>,
    restarts: Restarts,
    /// The number of times that the main process started.
    starts: u64,
    /// The planned restart, with its permit once it may begin.
    restart_due: Option<(Option<RestartPermit>, TerminationReason)>,
    /// When the planned downtime ends at the latest.
    downtime_until: Option<Duration>,
    reconfigure: ReloadState,
    decisions: Decisions,
    /// The main process, from its spawn to its exit. It outlives [`RunState::Running`] during a drain and a stop.
    process: Option<Process>,
    health: Health,
    shutdown: Shutdown,
    /// The deletion of this Pod, which disables restarts.
    deletion: Option<Deletion>,
    pid_since: u64,
    last_process: Option<LastProcess>,
    last_end: Option<Arc<Ended>>,
}

/// The state that ends with the main process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Process {
    checks: HealthChecks,
    health_reason: Option<Arc<str>>,
    post_run_at: Option<Duration>,
    post_run_attempts: u32,
}

/// The progress of the first stop signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shutdown {
    NotRequested,
    /// The signal arrived at this time, and is held until this member steps down.
    Held(Duration),
    Begun(Stop),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Deletion {
    /// The start of the grace period: the deletion or the stop signal, whichever kubesup observed first.
    since: Duration,
    /// The end of the grace period.
    until: Duration,
}

/// Tracks files that reached the disk without a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Stray {
    /// The files that a partly failed write may have changed, with no successful write since.
    torn: PathSet,
    /// Whether a process may have read the files during or after that write.
    read: bool,
    /// The leader files whose possible effects the next demotion reverts, even if its files equal the previous render.
    leadership: PathSet,
}

impl Stray {
    fn is_torn(&self) -> bool {
        !self.torn.is_empty()
    }
}

/// Delays the first main process until the `check` hook has passed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct FirstCheckWait {
    is_awaited: bool,
    /// The files with which `init` has already run for this start.
    initialized: Option<Arc<Files>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Running {
    pid: Option<i32>,
    since: Duration,
    kill_at: Option<Duration>,
    killed: bool,
    /// The signals that the job was sent.
    signaled: Signals,
    /// Whether the whole process group was signaled.
    group_signaled: bool,
    /// Whether the job belongs to an earlier run of the main process, so that its result is ignored.
    abandoned: bool,
}

/// The exit statuses for a program that is not executable or does not exist.
const NOT_RUN: [i32; 2] = [126, 127];

impl Running {
    /// Returns whether the job could not be executed. A built-in check also has no PID, but uses other statuses.
    fn never_started(&self, code: i32) -> bool {
        self.pid.is_none() && NOT_RUN.contains(&code)
    }
}

/// The current state and its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RunState {
    /// The first start waits for files or for the `install` hook.
    Waiting {
        /// When to retry a failed `install` hook.
        retry_at: Option<Duration>,
    },
    Initializing,
    /// The main process is starting or running.
    Running,
    /// A shutdown or a planned restart has begun. The program keeps serving during the drain and then during
    /// `pre-stop`, until the deadline of that step at the latest.
    Draining {
        until: Duration,
        /// Whether the drain result has arrived.
        seen: bool,
    },
    /// `init` or the main process was sent the stop signal.
    Stopping(NextStep),
    /// The process exited, and kubesup is waiting for the remaining processes.
    CleaningUp(NextStep, Cleanup),
    PostStop(NextStep),
    BackingOff {
        until: Duration,
        wall: u64,
    },
    Finished,
}

/// How to stop the remaining processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CleanupMode {
    /// Signal the processes and wait.
    Graceful,
    /// Kill the processes immediately, because the program was killed after a demotion or shutdown timeout.
    Immediate,
}

/// The step that follows teardown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NextStep {
    Restart,
    RestartAfter(Duration),
    /// A restart after failed health checks, which counts as a failure.
    Unhealthy,
    Finish(i32),
}

impl Lifecycle {
    /// Creates a lifecycle that waits for the first render.
    pub fn new(policy: Policy) -> Self {
        Lifecycle {
            state: RunState::Waiting { retry_at: None },
            jitter: Jitter::new(policy.seed),
            policy,
            delivered: None,
            changed_at: Duration::ZERO,
            environment: EnvironmentDigest::default(),
            startup_lines: StartupLines::default(),
            loaded: LoadedFiles::default(),
            is_urgent: false,
            prefers_restart: false,
            stray: Stray::default(),
            writing: None,
            awaits_demotion: false,
            verification: Verification::default(),
            election: Progress::None,
            first_check: FirstCheckWait::default(),
            cleanup_mode: CleanupMode::Graceful,
            jobs: BTreeMap::new(),
            restarts: Restarts::default(),
            starts: 0,
            restart_due: None,
            downtime_until: None,
            reconfigure: ReloadState::default(),
            decisions: Decisions::default(),
            process: None,
            health: Health::Unknown,
            shutdown: Shutdown::NotRequested,
            deletion: None,
            pid_since: 0,
            last_process: None,
            last_end: None,
        }
    }

    /// Returns the externally visible status.
    pub fn status(&self) -> Status {
        let process = self.process.as_ref();
        let threshold = self.policy.settings.health_check_threshold;
        Status {
            phase: match self.state {
                RunState::Waiting { .. } => Phase::Waiting,
                RunState::Initializing => Phase::Initializing,
                RunState::Running => Phase::Running,
                RunState::Draining { .. } => Phase::Draining,
                RunState::Stopping(_) | RunState::CleaningUp(..) => Phase::Stopping,
                RunState::PostStop(_) => Phase::PostStop,
                RunState::BackingOff { .. } => Phase::BackingOff,
                RunState::Finished => Phase::Finished,
            },
            pid: self.jobs.get(&Hook::Run).and_then(|main| main.pid),
            process_state_entered: self.pid_since,
            initialized: self.is_up(),
            health: self.health,
            health_reason: process.and_then(|it| it.health_reason.clone()),
            starting: match process {
                Some(process) if self.has_check() => process.checks.starting(threshold),
                _ => None,
            },
            restart_count: self.restarts.count,
            total_restarts: self.starts.saturating_sub(1),
            next_restart_at: match self.state {
                RunState::BackingOff { wall, .. } => Some(wall),
                _ => None,
            },
            stopping: self.is_stopping(),
            last_process: self.last_process,
            last_end: self.last_end.clone(),
            reconfigure_failure: self.reconfigure.failure(),
            signaled: self.reconfigure.signaled_at.is_some(),
        }
    }

    /// Handles one event and returns the commands to execute.
    ///
    /// An event that only reports a fact, such as the end of a write, returns no commands and runs no timers. Otherwise,
    /// the program could start between a write and its delivery. [`Lifecycle::next_deadline`] covers any work that such
    /// an event makes due.
    pub fn step(&mut self, event: Event, now: Now) -> Vec<Command> {
        let mut commands = Vec::new();
        if self.state == RunState::Finished {
            return commands;
        }
        let is_report = matches!(
            event,
            Event::PolicyChanged(_)
                | Event::WriteBegun(_)
                | Event::WriteEnded { .. }
                | Event::Restored(_)
                | Event::Verification(_)
                | Event::Election(_)
                | Event::CheckHealth
                | Event::DemotionEnded
        );
        match event {
            Event::PolicyChanged(policy) => {
                // An unchanged seed must not restart the sequence.
                if policy.seed != self.policy.seed {
                    self.jitter = Jitter::new(policy.seed);
                }
                self.policy = policy;
            }
            Event::WriteBegun(files) => self.on_write_begun(files, now),
            Event::WriteEnded {
                is_torn,
                is_stray_promotion,
            } => self.on_write_ended(is_torn, is_stray_promotion, now),
            Event::Restored(paths) => self.on_restored(paths),
            Event::Verification(verification) => {
                self.on_verification(verification, now, &mut commands);
            }
            Event::Election(progress) => self.election = progress,
            Event::CheckHealth => self.check_health(now),
            Event::Delivered { delivery, change } => {
                self.on_delivered(delivery, change, now, &mut commands);
            }
            Event::RestartPermitted(_) if self.may_drain_early() => self.drain(now, &mut commands),
            Event::RestartPermitted(permit) => self.permit_restart(permit),
            Event::DemotionBegun => self.awaits_demotion = true,
            Event::DemotionEnded => self.on_demotion_ended(),
            Event::KillProgram => self.on_kill(now, &mut commands),
            Event::Started { job, pid } => self.on_started(job, pid, now, &mut commands),
            Event::Ended {
                job,
                code,
                output,
                cause,
            } => {
                let end = JobExit {
                    code,
                    output,
                    cause,
                };
                self.on_ended(job, end, now, &mut commands);
            }
            Event::Confirmed { since } => self.on_confirmed(since, now, &mut commands),
            Event::Refused { since, line } => self.on_refused(since, line, now, &mut commands),
            Event::StartupObserved => self.on_startup_observed(now),
            Event::Drained(drained) => self.on_drained(drained, now, &mut commands),
            Event::Remaining(remaining) => self.on_remaining(remaining, now, &mut commands),
            Event::CleanedUp => self.on_cleaned_up(now, &mut commands),
            Event::Stop { signal } => self.on_stop(signal, now, &mut commands),
            Event::Deleted { grace } => self.on_deleted(grace, now, &mut commands),
            Event::Control(request) => self.on_control_request(request, now, &mut commands),
            Event::StopHeld if self.shutdown == Shutdown::NotRequested => {
                self.shutdown = Shutdown::Held(now.mono);
            }
            Event::StopHeld | Event::Tick => {}
        }
        if !is_report {
            self.run_timers(now, &mut commands);
        }
        commands
    }

    /// Starts the program, beginning with `init`.
    fn start(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.awaits_files() {
            return self.wait_for_files(now);
        }
        self.decide_render_only(commands);
        if let Some(delivered) = &self.delivered {
            self.loaded
                .started(delivered, self.environment, &self.startup_lines);
        }
        self.reconfigure = ReloadState::default();
        self.restart_due = None;
        self.prefers_restart = false;
        self.verification.needs_restart = false;
        self.cleanup_mode = CleanupMode::Graceful;
        // After a failed write, restoring the files may fail too.
        self.stray.read |= self.stray.is_torn();
        commands.push(Command::Restore);
        if self.has_hook(Hook::Init) && !self.is_initialized() {
            self.state = RunState::Initializing;
            self.begin(Hook::Init, None, now, commands);
        } else {
            self.begin_main(now, commands);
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
                signaled: Signals::default(),
                group_signaled: false,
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
        self.starts += 1;
        commands.push(Command::Notify(Notice::Started { pid }));
        self.started(commands);
        let (has_check, has_post_run) = (self.has_check(), self.has_hook(Hook::PostRun));
        let process = self.process.insert(Process::default());
        if self.state != RunState::Running {
            return;
        }
        // The process started from the latest `run` hook.
        if let Some(delivered) = &self.delivered {
            self.loaded.main_started(delivered);
        }
        if has_check {
            process.checks =
                HealthChecks::begin(now.mono + self.policy.settings.health_check_start_delay);
        } else {
            (self.health, self.downtime_until) = (Health::Ok, None);
        }
        process.post_run_at = has_post_run.then_some(now.mono);
        // Handle the changes that arrived while `init` was running.
        self.reconcile(now, commands);
    }

    fn on_ended(&mut self, job: Hook, end: JobExit, now: Now, commands: &mut Vec<Command>) {
        let code = end.code;
        let Some(ended) = self.jobs.remove(&job) else {
            return;
        };
        if ended.abandoned {
            // A change or the cleanup may have been waiting for this exit.
            match self.state {
                RunState::Running | RunState::Draining { .. } => self.reconcile(now, commands),
                RunState::CleaningUp(then, sweep) => self.request_cleanup(sweep, then, commands),
                _ => {}
            }
            return;
        }
        match job {
            Hook::Install => self.install_ended(&ended, end, now, commands),
            Hook::Init => self.init_ended(&ended, end, now, commands),
            Hook::Run => self.main_ended(&ended, end, now, commands),
            Hook::PreStop => self.pre_stop_ended(code, now, commands),
            Hook::PostStop => self.post_stop_ended(code, now, commands),
            Hook::HealthCheck if self.serves() => {
                self.health_check_exited(&ended, &end, now, commands);
            }
            Hook::Reconfigure | Hook::FileUpdated if self.serves() => {
                self.reload_ended(&ended, &end, now, commands);
            }
            Hook::PostRun if self.state == RunState::Running => {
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
        self.delivered
            .as_ref()
            .is_some_and(|files| files.contains_key(job.path()))
    }

    /// Returns whether shutdown has begun.
    pub fn is_stopping(&self) -> bool {
        matches!(self.shutdown, Shutdown::Begun(_))
    }

    /// Returns the signal that stands for the current stop: the first stop signal that kubesup received, or the
    /// declared signal if kubesup initiates the stop.
    pub fn initiating_signal(&self) -> i32 {
        match self.shutdown {
            Shutdown::Begun(stop) => stop.signal,
            _ => self.policy.declared_stop_signal,
        }
    }

    /// Returns whether signals go to the main process or its process group.
    pub fn signal_target(&self) -> SignalTarget {
        self.policy.signal_target
    }

    /// Returns the Pod's full grace period.
    pub fn grace(&self) -> Duration {
        self.policy.grace
    }

    /// Returns whether restarts are disabled because shutdown has begun or this Pod is terminating.
    pub fn is_terminating(&self) -> bool {
        self.is_stopping() || self.deletion.is_some()
    }

    /// Returns the deadline for the exit of kubesup.
    pub fn final_deadline(&self) -> Option<Duration> {
        match self.shutdown {
            Shutdown::Begun(stop) => Some(stop.deadline),
            _ => self.deletion.map(|deletion| deletion.until),
        }
    }
}

mod cleanup;
mod confirmation;
mod control;
mod decisions;
mod delivery;
mod demotion;
mod downtime;
mod drain;
mod exit;
mod install;
mod planned_restart;
mod reload;
mod running;
mod shutdown;
mod start;
mod teardown;
#[cfg(test)]
mod tests;
mod timers;
mod verification;
