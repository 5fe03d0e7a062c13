//! Implements a supervised service as a pure state machine.
//!
//! The state machine performs no I/O. The supervisor executes each [`Output`] and reports the result as an [`Input`].
//!
//! # Theory of operation
//!
//! Each [`Service::step`] checks leadership first, because the Lease may have expired while kubesup was suspended. The
//! step then handles its input, runs the timers that are due, and checks leadership again. Timers therefore need no
//! dedicated input, and no order of inputs lets a program remain the leader for too long.
//!
//! ```text
//! Observed ─▶ store ─▶ deletion delay ─▶ debounce ─▶ Revisions ─▶ Applier ─▶ start gate ─▶ Lifecycle ─▶ Run
//!                                                       ▲            ▲                         │ ▲
//!                                                       └─ Verifier ◀│─────────────────────────┘ │
//!                                           leadership begins or ends┴───────────────────────────┘
//! ```
//!
//! `Revisions` selects the inputs, `Applier` renders, checks and writes them, and `Verifier` decides whether the
//! program works with them. Each has private fields, and [`Service`] routes values between them. With
//! `rollout: canary`, `Rollout` stands before `Revisions` and replaces the ConfigMaps that the group has not permitted.

pub mod announce;
mod applier;
mod binds;
mod blocker_log;
mod blockers;
mod control;
mod current;
mod deletion_delay;
mod demotion;
mod disk_updates;
mod error;
pub mod history;
mod inputs;
mod leadership;
mod min_members;
mod offline;
mod paths;
mod planned_restart;
mod policy;
mod recorder;
mod request;
mod revisions;
mod rollback;
mod rollout;
mod secrets;
mod shutdown;
pub mod snapshot;
mod start_gate;
mod startup;
mod startup_log;
pub mod status_body;
mod suitability;
pub mod termination;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
#[cfg(test)]
mod tests;
mod timers;
mod verification;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use applier::{Applier, DiskUpdate};
use blocker_log::BlockerLog;
use control::PendingRequests;
use current::CurrentState;
use deletion_delay::DeletionDelay;
use demotion::Demotion;
use error::ApplyError;
pub use error::DiskError;
use kubesup_election::{self as election, ElectionConfig, Moment, Role};
use kubesup_lifecycle::control::{ControlRequest, ControlResponse};
use kubesup_lifecycle::debounce::Debouncer;
use kubesup_lifecycle::suitability::SuitabilityHook;
use kubesup_lifecycle::{Command, Event, Files, Lifecycle, Now};
use kubesup_render::package::{BasePackage, LocalLayers, UserToml};
use kubesup_render::revision::RenderedConfig;
pub use kubesup_rollout::{ErrorKind as RolloutErrorKind, RolloutError};
pub use kubesup_settings::log_record::{Level, LogRecord};
use kubesup_settings::paths::Paths;
use kubesup_settings::truncate;
use kubesup_settings::{Settings, SignalTarget, TerminationLog};
use kubesup_state::{
    ClusterState, DesiredWatches, ObservedState, PodTermination, Store, WatchUpdate,
};
use leadership::Leadership;
pub use leadership::{ElectionMode, LeaseEvent, LeaseSnapshot};
use offline::Offline;
pub use offline::{CacheUpdate, LoadedCache, UnverifiedRevision};
pub use paths::{paths, user_toml};
use planned_restart::RestartGate;
use policy::policy;
pub use policy::reconfigure_kind;
pub use recorder::MetricUpdate;
use recorder::Recorder;
pub use request::{RenderResult, Request};
use revisions::Revisions;
use rollout::Rollout;
pub use rollout::{RolloutEvent, RolloutRequest, RolloutStatus};
use secrets::RecentSecrets;
use shutdown::ShutdownState;
pub use start_gate::StartGate;
use startup::FirstCheck;
use verification::Verifier;

use crate::history::History;
use crate::snapshot::Snapshot;

/// A reading of both clocks at the same instant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Clocks {
    /// The clock for everything except leader election.
    pub lifecycle: Now,
    /// The clock for leader election, which keeps running during system suspend.
    pub leadership: Moment,
}

/// An event that the service handles.
#[derive(Debug)]
pub enum Input {
    /// Watch updates, in the order in which they arrived.
    Observed(Vec<WatchUpdate>),
    /// An event that concerns the group's Lease.
    Lease(LeaseEvent),
    /// An event that concerns the group's rollout state.
    Rollout(RolloutEvent),
    /// The cache of a previous start was loaded. See [`Service::await_cache`].
    CacheLoaded(Box<LoadedCache>),
    /// The contents of the package directory, or the errors from reading it.
    Package(BasePackage),
    /// `user.toml` changed.
    UserToml(UserToml),
    /// The digests of the watched files, in response to [`Output::WatchFiles`] and after each change. The first render
    /// waits for this input.
    WatchedFiles(Arc<Files>),
    /// The response to [`Output::Rescan`].
    Rescanned(UserToml),
    /// The stored history, in response to [`Output::PersistHistory`]. The first render waits for this input.
    HistoryLoaded(Vec<u8>),
    /// The response to [`Output::Render`].
    Rendered(RenderResult),
    /// The response to [`Output::Check`]: the hook's exit event, or the errors from staging its files.
    Checked(Result<Event, Vec<DiskError>>),
    /// The response to [`Output::Write`].
    WriteReport(Result<WriteReport, WriteError>),
    /// The result of an [`Output::Run`] or an [`Output::Drain`].
    Lifecycle(Event),
    /// The `suitability` hook exited.
    SuitabilityResult {
        /// The exit event.
        ended: Event,
        /// The tail of the hook's stdout.
        stdout: String,
    },
    /// kubesup received a signal.
    Signal(Signal),
    /// A control request. The service sends exactly one [`Output::ControlResponse`] for it.
    Control {
        /// The ID that the response carries.
        number: u64,
        /// The request.
        request: ControlRequest,
    },
    /// Another component failed. The service shuts down as if it had received its stop signal.
    Shutdown,
    /// A timer may be due. See [`Service::due`].
    Tick,
}

/// The meaning of a signal that kubesup received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// Render the configuration again.
    Hangup,
    /// Shut down.
    Stop(i32),
    /// Forward the signal to the main process.
    Forward(i32),
}

/// The result of a successful write.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WriteReport {
    /// Whether the `install` hook has already succeeded for this package.
    pub installed: bool,
    /// Files that another process changed or removed. The next start restores them.
    pub drifted: Vec<String>,
}

/// A failure to write a rendered configuration to disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteError {
    /// All errors.
    pub errors: Vec<DiskError>,
    /// Whether the write failed after it had begun to replace files.
    pub partial: bool,
}

/// An action for the supervisor. The supervisor executes outputs in order.
#[derive(Debug)]
pub enum Output {
    /// Render on a separate thread and respond with [`Input::Rendered`]. Only one render runs at a time.
    Render(Box<Request>),
    /// Cancel the running render. The render may stop early, but must still respond.
    CancelRender,
    /// Stage the files in a separate directory, run the `check` hook there, and respond with [`Input::Checked`]. Only
    /// one check runs at a time.
    Check(Write),
    /// Write the files that differ and respond with [`Input::WriteReport`]. Only one write runs at a time, and the
    /// program does not start during a write.
    Write(Write),
    /// Execute a process command.
    Run(Command),
    /// Forward a signal to the main process.
    Forward {
        /// The signal number.
        signal: i32,
        /// Whether to signal the process or its process group.
        to: SignalTarget,
    },
    /// Watch the endpoints of the Pod with this UID and respond with `Event::Drained`.
    Drain(String),
    /// Watch `user.toml` at this path.
    WatchUserToml(PathBuf),
    /// Watch these files and directories, and respond with [`Input::WatchedFiles`].
    WatchFiles(Vec<PathBuf>),
    /// Persist the history in this service directory and respond with [`Input::HistoryLoaded`].
    PersistHistory(PathBuf),
    /// Read `user.toml` again, and compare the next write with the files on disk, which may have drifted.
    Rescan,
    /// Stop all file watches.
    StopWatchingFiles,
    /// Also treat these signals as stop signals.
    SetStopSignals(Vec<i32>),
    /// Perform an operation on the group's Lease.
    Lease(LeaseRequest),
    /// Perform an operation on the group's rollout state.
    Rollout(RolloutRequest),
    /// Update a metric.
    Metric(MetricUpdate),
    /// Write a log record.
    Log(LogRecord),
    /// Respond to the control request with this ID.
    ControlResponse(u64, ControlResponse),
    /// Write the container's termination message.
    TerminationMessage(TerminationLog, String),
    /// Exit kubesup with this status.
    Exit(i32),
}

/// An operation on the group's Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseRequest {
    /// Watch the Lease and report updates as [`Input::Lease`].
    Watch(ElectionConfig),
    /// Write the Lease and respond with [`LeaseEvent::Written`] within the retry period. Only one write runs at a time.
    Write {
        /// The write to send.
        write: election::Write,
        /// The term and acquire version that a renewal records.
        fencing_token: Option<(u64, String)>,
    },
    /// Read the Lease from etcd, bypassing the API server's cache, and respond with [`LeaseEvent::Read`] within the
    /// retry period.
    Read(u64),
}

/// A rendered configuration to write to disk.
#[derive(Debug, Clone)]
pub struct Write {
    /// The rendered files and their package.
    pub revision: Arc<RenderedConfig>,
    /// The cluster state, which contains the service files.
    pub cluster_state: Arc<ClusterState>,
    /// The settings, which name the user that runs the service.
    pub settings: Arc<Settings>,
    /// The service's paths.
    pub paths: Paths,
}

/// The parameters of [`Service::new`].
#[derive(Debug)]
pub struct ServiceParams {
    /// The store for watch updates.
    pub store: Store,
    /// The settings to use until this Pod has been read.
    pub settings: Settings,
    /// The package directory.
    pub base: BasePackage,
    /// The environment of kubesup, which may contain configuration layers.
    pub variables: BTreeMap<String, String>,
    /// The address of the HTTP server.
    pub http: Option<SocketAddr>,
    /// Whether there are endpoints to drain.
    pub drains: DrainMode,
    /// Whether other members take part in the election.
    pub election_mode: ElectionMode,
}

/// Whether shutdown waits for endpoints to drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrainMode {
    /// kubesup runs in a cluster.
    Yes,
    /// kubesup runs without a cluster.
    No,
}

/// The state machine of one service. See the module documentation.
#[derive(Debug)]
pub struct Service {
    store: Store,
    observed: Arc<ObservedState>,
    deletion_delay: DeletionDelay,
    /// The cluster state warnings that were already logged.
    warned: BTreeSet<String>,
    base: BasePackage,
    local_layers: LocalLayers,
    /// The digests of the watched files. `None` while the first scan is running.
    watched: Option<Arc<Files>>,
    debouncer: Debouncer,
    /// The observed cluster state at the end of the last debounce period.
    debounced: Option<Arc<ClusterState>>,
    gate: StartGate,
    /// Why `min-members` delays the first start.
    missing_members: Option<String>,
    ready_wait: binds::ReadyWait,
    first_check: FirstCheck,
    revisions: Revisions,
    applier: Applier,
    verifier: Verifier,
    /// `None` unless the members of the group take turns to apply an edit.
    rollout: Option<Box<Rollout>>,
    demotion: Demotion,
    current: CurrentState,
    /// When each revision reached its stage, for the status.
    stages: snapshot::RevisionStages,
    /// The last update whose files were sent to the lifecycle.
    last_sent: Option<DiskUpdate>,
    /// The cluster state that the program last loaded.
    applied: Option<Arc<ClusterState>>,
    /// The log messages about the current rejections and rollbacks.
    logged_rejections: Vec<String>,
    /// The configuration that the main process started with. The process still knows those values.
    started_with: Option<Arc<snapshot::CurrentConfig>>,
    recent_secrets: RecentSecrets,
    offline: Offline,
    lifecycle: Lifecycle,
    restart_gate: RestartGate,
    leadership: Leadership,
    election_mode: ElectionMode,
    suitability: SuitabilityHook,
    pod_termination: Option<PodTermination>,
    shutdown_state: ShutdownState,
    drains: DrainMode,
    recorder: Recorder,
    /// Pending control requests.
    control: PendingRequests,
    /// The log state of the conditions that block progress.
    blocker_log: BlockerLog,
    /// Whether the file watches are still active.
    watches_files: bool,
    /// The additional stop signals that were last sent to the supervisor.
    stop_signals: Vec<i32>,
    outputs: Vec<Output>,
    due: Option<Duration>,
}

impl Service {
    /// Creates a service that has not received any input.
    pub fn new(beginning: ServiceParams) -> Service {
        let ServiceParams {
            store,
            settings,
            base,
            variables,
            http,
            drains,
            election_mode,
        } = beginning;
        let mut debouncer = Debouncer::default();
        debouncer.changed(Duration::ZERO);
        Service {
            store,
            observed: Arc::default(),
            deletion_delay: DeletionDelay::default(),
            warned: BTreeSet::new(),
            base,
            local_layers: LocalLayers::new(variables),
            watched: Some(Arc::default()),
            debouncer,
            gate: StartGate::default(),
            missing_members: None,
            ready_wait: binds::ReadyWait::default(),
            debounced: None,
            first_check: FirstCheck::default(),
            applier: Applier::default(),
            verifier: Verifier::default(),
            rollout: None,
            demotion: Demotion::default(),
            stages: snapshot::RevisionStages::default(),
            applied: None,
            logged_rejections: Vec::new(),
            lifecycle: Lifecycle::new(policy(&Arc::new(settings.clone()), None, None)),
            current: CurrentState::new(settings, http),
            revisions: Revisions::default(),
            last_sent: None,
            started_with: None,
            recent_secrets: RecentSecrets::default(),
            offline: Offline::default(),
            restart_gate: RestartGate::default(),
            leadership: Leadership::new(),
            election_mode,
            suitability: SuitabilityHook::default(),
            pod_termination: None,
            shutdown_state: ShutdownState::default(),
            drains,
            recorder: Recorder::default(),
            control: PendingRequests::default(),
            blocker_log: BlockerLog::default(),
            watches_files: true,
            stop_signals: Vec::new(),
            outputs: Vec::new(),
            due: Some(Duration::ZERO),
        }
    }

    /// Handles one input and returns the actions to execute.
    pub fn step(&mut self, input: Input, clocks: Clocks) -> Vec<Output> {
        // Check leadership first: the Lease may have expired while kubesup was suspended.
        self.apply_election(clocks);
        self.handle_input(input, clocks);
        self.run_timers(clocks);
        self.stop_watching_files();
        self.recorder.publish();
        self.due = self.next_deadline(clocks);
        std::mem::take(&mut self.outputs)
    }

    fn handle_input(&mut self, input: Input, clocks: Clocks) {
        match input {
            Input::Observed(updates) => self.observe(updates, clocks),
            Input::Lease(lease_event) => self.on_lease_event(lease_event, clocks),
            Input::Rollout(event) => self.on_rollout_event(event, clocks),
            Input::CacheLoaded(cache) => self.on_cache_loaded(*cache),
            Input::Package(base) => {
                self.base = base;
                self.debouncer.changed(clocks.lifecycle.mono);
            }
            Input::UserToml(text) => {
                self.local_layers.user = Some(text);
                self.debouncer.changed(clocks.lifecycle.mono);
            }
            Input::WatchedFiles(digests) => {
                self.watched = Some(digests);
                self.debouncer.changed(clocks.lifecycle.mono);
            }
            Input::Rescanned(text) => {
                self.local_layers.user = Some(text);
                self.revisions.retry_all();
                self.applier.invalidate();
                self.debouncer.changed(clocks.lifecycle.mono);
                if self.may_load_changes() {
                    self.load_changes(clocks);
                }
            }
            Input::HistoryLoaded(record) => self.recorder.restore(&record),
            Input::Rendered(result) => self.on_render_result(result, clocks),
            Input::Checked(ended) => self.on_checked(ended, clocks),
            Input::WriteReport(written) => self.on_written(written, clocks),
            Input::Lifecycle(event) => self.on_lifecycle_event(event, clocks),
            Input::SuitabilityResult { ended, stdout } => {
                self.on_suitability_result(&ended, &stdout, clocks);
            }
            Input::Signal(signal) => self.on_signal(signal, clocks),
            Input::Control { number, request } => self.on_control_request(number, request, clocks),
            Input::Shutdown => self.shut_down(clocks),
            Input::Tick => {}
        }
    }

    /// Returns when the next [`Input::Tick`] is due on the lifecycle clock, or `None` if no timer is set.
    pub fn due(&self) -> Option<Duration> {
        self.due
    }

    /// Sends an event to the lifecycle and handles the resulting commands.
    fn feed(&mut self, event: Event, clocks: Clocks) {
        let mut next = Some(event);
        while let Some(event) = next.take() {
            let commands = self.lifecycle.step(event.clone(), clocks.lifecycle);
            self.recorder
                .record_step(&event, &commands, clocks.lifecycle, &mut self.outputs);
            self.respond_to_requests(&event, &commands);
            for command in commands {
                self.observe_command(&command);
                match command {
                    Command::Notify(notice) => self.log_notice(&notice),
                    Command::Decided(_)
                    | Command::Concluded(_)
                    | Command::Ack(_)
                    | Command::Checked => {}
                    Command::Finish { code } => self.finish(code, clocks),
                    Command::Drain => next = self.begin_drain(),
                    Command::Restore => {
                        self.current.restored();
                        self.outputs.push(Output::Run(command));
                    }
                    Command::Cleanup { scope, .. } => {
                        self.before_cleanup(scope, clocks);
                        self.outputs.push(Output::Run(command));
                    }
                    command => self.outputs.push(Output::Run(command)),
                }
            }
        }
    }

    /// Returns the reasons why the latest revision is not current, one line each.
    fn rejections(&self) -> Vec<String> {
        let rollbacks = self.revisions.rollbacks().map(ToString::to_string);
        rollbacks.chain(self.error_lines()).collect()
    }

    /// Returns the distinct errors that keep the latest revision from the disk, one line each.
    fn error_lines(&self) -> Vec<String> {
        let errors = self.revisions.errors().chain(self.applier.error());
        let rollout = self.rollout.as_ref().and_then(|it| it.rejection());
        let mut lines = Vec::new();
        for line in errors.flat_map(ApplyError::lines).chain(rollout.cloned()) {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
        lines
    }

    fn log(&mut self, line: LogRecord) {
        self.outputs.push(Output::Log(line));
    }

    /// Returns a snapshot of the service's state.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            observed: Arc::clone(&self.observed),
            service: self.current.service().cloned(),
            recent_secrets: Arc::clone(self.recent_secrets.all()),
            health_output: None,
            status: self.lifecycle.status(),
            history: self.recorder.published(),
            role: self.role(),
            rollout: self.rollout.as_ref().map(|it| Arc::clone(it.status())),
            revisions: self.stages.clone(),
            binds: self.current.binds().to_vec(),
            waiting_for_binds: self.gate == StartGate::WaitsForBinds,
            missing_members: self.missing_members.clone(),
            checking: self.applier.checking().is_some(),
            rejections: self.rejections(),
            drifted: truncate::lines(self.current.drifted()),
            pending: truncate::lines(&self.current.pending(&self.observed)),
            waiting: self.blocker_log.lasting().map(str::to_owned).collect(),
        }
    }

    /// Returns the history.
    pub fn history(&self) -> &History {
        self.recorder.history()
    }

    /// Returns the watches that the service needs.
    pub fn desired_watches(&self) -> &DesiredWatches {
        self.store.watches()
    }

    /// Returns the value for this Pod's role label, or `None` if kubesup does not manage the label.
    pub fn role(&self) -> Option<Role> {
        self.leadership.role(self.applied_leader())
    }

    /// Returns the settings in effect.
    pub fn settings(&self) -> &Arc<Settings> {
        self.current.settings()
    }

    /// Returns the current configuration, which new processes start with.
    pub fn current(&self) -> Option<&Arc<snapshot::CurrentConfig>> {
        self.current.service()
    }

    /// Returns the files that the running reload hook delivers, by path relative to the service directory.
    pub fn changed_files(&self) -> impl Iterator<Item = &str> {
        self.lifecycle.changed_files()
    }

    /// Returns whether shutdown has begun or is waiting for this member to step down.
    pub fn is_stopping(&self) -> bool {
        self.lifecycle.is_stopping() || self.shutdown_state != ShutdownState::No
    }
}
