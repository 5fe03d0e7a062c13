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
//! Observed ─▶ store ─▶ debounce ─▶ Render ─▶ (Check) ─▶ Write ─▶ start gate ─▶ lifecycle ─▶ Run
//!                                    ▲                                             ▲
//!                           leadership begins or ends ─────────────────────────────┘ demotion, kill
//! ```

pub mod announce;
mod beginning;
mod binds;
mod demotion;
mod edits;
mod ending;
mod fallback;
mod gate;
pub mod history;
mod in_force;
mod inputs;
mod leadership;
mod offline;
mod orders;
mod paths;
mod policy;
mod reasons;
mod rendering;
mod request;
mod secrets;
pub mod snapshot;
pub mod status_body;
mod story;
mod suitability;
pub mod termination;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
#[cfg(test)]
mod tests;
mod timers;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::history::History;
use crate::snapshot::{Known, Revisions, Snapshot};
use edits::Edits;
use ending::End;
use fallback::Fallback;
pub use fallback::Suspect;
pub use gate::StartGate;
use in_force::InForce;
use kubesup_common::excerpt;
pub use kubesup_common::line::{Level, Line};
use kubesup_common::paths::Paths;
use kubesup_common::settings::{Settings, SignalTo, TerminationLog};
use kubesup_election::{self as election, Moment, Role, Stand};
use kubesup_lifecycle::order::{Answer, Order};
use kubesup_lifecycle::settle::Settle;
use kubesup_lifecycle::suitability::SuitabilityHook;
use kubesup_lifecycle::{Command, Event, Lifecycle, Now};
use kubesup_render::package::{Base, OwnLayers, UserToml};
use kubesup_render::revision::Revision;
use kubesup_state::{Departing, Fold, Observation, View, Wanted, World};
use leadership::Leadership;
pub use leadership::{Electorate, LeaseNews, Sight};
use offline::Offline;
pub use offline::{Keepsake, OnTrial, Remembered};
use orders::Orders;
pub use paths::{paths, user_toml};
use policy::policy;
use rendering::Rendering;
pub use request::{Made, Request};
use secrets::RecentSecrets;
pub use story::Measure;
use story::Story;
use waiting::Waiting;

/// A reading of both clocks at the same instant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Clocks {
    /// The clock for everything except leader election.
    pub life: Now,
    /// The clock for leader election, which keeps running during system suspend.
    pub lead: Moment,
}

/// An event that the service handles.
#[derive(Debug)]
pub enum Input {
    /// Watch updates, in the order in which they arrived.
    Observed(Vec<Observation>),
    /// An event that concerns the group's Lease.
    Lease(LeaseNews),
    /// The cache of a previous start was loaded. See [`Service::await_cache`].
    Remembered(Box<Remembered>),
    /// The contents of the package directory, or the errors from reading it.
    Package(Base),
    /// `user.toml` changed.
    UserToml(UserToml),
    /// The response to [`Output::Rescan`].
    LookedAgain(UserToml),
    /// The stored history, in response to [`Output::PersistHistory`]. Render results wait for this input.
    Recalled(Vec<u8>),
    /// The response to [`Output::Render`].
    Made(Made),
    /// The response to [`Output::Check`]: the hook's exit event, or the errors from staging its files.
    Checked(Result<Event, Vec<String>>),
    /// The response to [`Output::Write`].
    Written(Result<Written, Unwritten>),
    /// The result of an [`Output::Run`] or an [`Output::Drain`].
    Happened(Event),
    /// The `suitability` hook exited.
    Assessed {
        /// The exit event.
        ended: Event,
        /// The tail of the hook's stdout.
        stdout: String,
    },
    /// kubesup received a signal.
    Signal(Signal),
    /// A control request. The service sends exactly one [`Output::ControlResponse`] for it.
    Ordered {
        /// The ID that the response carries.
        number: u64,
        /// The request.
        order: Order,
    },
    /// Another component failed. The service shuts down as if it had received SIGTERM.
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
pub struct Written {
    /// Whether the service files changed.
    pub service_files: bool,
    /// Whether the `install` hook has already succeeded for this package.
    pub installed: bool,
    /// Files that another process changed or removed. The next start restores them.
    pub drifted: Vec<String>,
}

/// A failure to write a rendered configuration to disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unwritten {
    /// The error messages, one line each.
    pub problems: Vec<String>,
    /// Whether the write failed after it had begun to replace files.
    pub in_part: bool,
}

/// An action for the supervisor. The supervisor executes outputs in order.
#[derive(Debug)]
pub enum Output {
    /// Render on a separate thread and respond with [`Input::Rendered`]. Only one render runs at a time.
    Render(Box<Request>),
    /// Cancel the running render. The render may stop early, but must still respond.
    GiveUpRendering,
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
        to: SignalTo,
    },
    /// Watch the endpoints of the Pod with this UID and respond with `Event::Drained`.
    Drain(String),
    /// Watch `user.toml` at this path.
    FollowUserToml(PathBuf),
    /// Persist the history in this service directory and respond with [`Input::HistoryLoaded`].
    KeepHistory(PathBuf),
    /// Read `user.toml` again, and compare the next write with the files on disk, which may have drifted.
    LookAgain,
    /// Stop all file watches.
    StopWatchingFiles,
    /// Also treat these signals as stop signals.
    StopAt(Vec<i32>),
    /// Perform an operation on the group's Lease.
    Lease(LeaseRequest),
    /// Update a metric.
    Measure(Measure),
    /// Write a log record.
    Say(Line),
    /// Respond to the control request with this ID.
    Answer(u64, Answer),
    /// Write the container's termination message.
    TerminationMessage(TerminationLog, String),
    /// Exit kubesup with this status.
    Exit(i32),
}

/// An operation on the group's Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseRequest {
    /// Watch the Lease and report updates as [`Input::Lease`].
    Follow(Stand),
    /// Write the Lease and respond with [`LeaseEvent::Written`] within the retry period. Only one write runs at a time.
    Write {
        /// The write to send.
        write: election::Write,
        /// The term and acquire version that a renewal records.
        fence: Option<(u64, String)>,
    },
    /// Read the Lease from etcd, bypassing the API server's cache, and respond with [`LeaseEvent::Read`] within the
    /// retry period.
    Read(u64),
}

/// A rendered configuration to write to disk.
#[derive(Debug, Clone)]
pub struct Write {
    /// The rendered files and their package.
    pub revision: Arc<Revision>,
    /// The cluster state, which contains the service files.
    pub world: Arc<World>,
    /// The settings, which name the user that runs the service.
    pub settings: Arc<Settings>,
    /// The service's paths.
    pub paths: Paths,
}

/// The parameters of [`Service::new`].
#[derive(Debug)]
pub struct Beginning {
    /// The store for watch updates.
    pub fold: Fold,
    /// The settings to use until this Pod has been read.
    pub settings: Settings,
    /// The package directory.
    pub base: Base,
    /// The environment of kubesup, which may contain configuration layers.
    pub variables: BTreeMap<String, String>,
    /// The address of the HTTP server.
    pub http: Option<SocketAddr>,
    /// Whether there are endpoints to drain.
    pub drains: Drains,
    /// Whether other members take part in the election.
    pub electorate: Electorate,
}

/// Whether shutdown waits for endpoints to drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drains {
    /// kubesup runs in a cluster.
    Yes,
    /// kubesup runs without a cluster.
    No,
}

/// The state machine of one service. See the module documentation.
#[derive(Debug)]
pub struct Service {
    fold: Fold,
    view: Arc<View>,
    /// Holds back incomplete change sets.
    edits: Edits,
    /// The cluster state warnings that were already logged.
    warned: BTreeSet<String>,
    base: Base,
    own: OwnLayers,
    settle: Settle,
    gate: StartGate,
    rendering: Rendering,
    in_force: InForce,
    revisions: Revisions,
    /// The last revision that was sent to the lifecycle.
    given: Option<Known>,
    /// The configuration that the main process started with. The process still knows those values.
    started_with: Option<Arc<snapshot::Service>>,
    recent_secrets: RecentSecrets,
    /// Whether the health check logs come from a previous container, whose Secrets are unknown.
    has_former_logs: bool,
    fallback: Fallback,
    offline: Offline,
    life: Lifecycle,
    leadership: Leadership,
    electorate: Electorate,
    suitability: SuitabilityHook,
    departing: Option<Departing>,
    end: End,
    drains: Drains,
    story: Story,
    /// Pending control requests.
    orders: Orders,
    /// The log state of the conditions that block progress.
    waiting: Waiting,
    /// Whether the file watches are still active.
    follows_files: bool,
    /// The additional stop signals that were last sent to the supervisor.
    stop_signals: Vec<i32>,
    outputs: Vec<Output>,
    due: Option<Duration>,
}

impl Service {
    /// Creates a service that has not received any input.
    pub fn new(beginning: Beginning) -> Service {
        let Beginning {
            fold,
            settings,
            base,
            variables,
            http,
            drains,
            electorate,
        } = beginning;
        let mut settle = Settle::default();
        settle.changed(Duration::ZERO);
        Service {
            fold,
            view: Arc::default(),
            edits: Edits::default(),
            warned: BTreeSet::new(),
            base,
            own: OwnLayers::new(variables),
            settle,
            gate: StartGate::default(),
            rendering: Rendering::default(),
            life: Lifecycle::new(policy(&Arc::new(settings.clone()), None, None)),
            in_force: InForce::new(settings, http),
            revisions: Revisions::default(),
            given: None,
            started_with: None,
            has_former_logs: true,
            recent_secrets: RecentSecrets::default(),
            fallback: Fallback::default(),
            offline: Offline::default(),
            leadership: Leadership::new(),
            electorate,
            suitability: SuitabilityHook::default(),
            departing: None,
            end: End::default(),
            drains,
            story: Story::default(),
            orders: Orders::default(),
            waiting: Waiting::default(),
            follows_files: true,
            stop_signals: Vec::new(),
            outputs: Vec::new(),
            due: Some(Duration::ZERO),
        }
    }

    /// Handles one input and returns the actions to execute.
    pub fn step(&mut self, input: Input, clocks: Clocks) -> Vec<Output> {
        // Check leadership first: the Lease may have expired while kubesup was suspended.
        self.obey_election(clocks);
        self.take(input, clocks);
        self.on_time(clocks);
        self.stop_watching_files();
        self.story.publish();
        self.due = self.next_deadline(clocks);
        std::mem::take(&mut self.outputs)
    }

    fn take(&mut self, input: Input, clocks: Clocks) {
        match input {
            Input::Observed(observations) => self.observe(observations, clocks),
            Input::Lease(news) => self.hear_of_the_lease(news, clocks),
            Input::Remembered(remembered) => self.remember(*remembered, clocks),
            Input::Package(base) => {
                self.base = base;
                self.settle.changed(clocks.life.mono);
            }
            Input::UserToml(text) => {
                self.own.user = Some(text);
                self.settle.changed(clocks.life.mono);
            }
            Input::LookedAgain(text) => {
                self.own.user = Some(text);
                self.forgive();
                self.render(clocks);
            }
            Input::Recalled(record) => self.on_recalled(&record, clocks),
            Input::Made(made) => self.on_made(made, clocks),
            Input::Checked(ended) => self.on_checked(ended, clocks),
            Input::Written(written) => self.on_written(written, clocks),
            Input::Happened(event) => self.on_happened(event, clocks),
            Input::Assessed { ended, stdout } => self.on_assessed(&ended, &stdout, clocks),
            Input::Signal(signal) => self.on_signal(signal, clocks),
            Input::Ordered { number, order } => self.on_order(number, order, clocks),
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
            let commands = self.life.step(event.clone(), clocks.life);
            self.story
                .stepped(&event, &commands, clocks.life, &mut self.outputs);
            let failure = self.follow_the_program(&event, &commands, clocks);
            self.answer_orders(&event, &commands);
            for command in commands {
                match command {
                    Command::Tell(notice) => self.tell(&notice),
                    Command::Decided(_)
                    | Command::Concluded(_)
                    | Command::Took(_)
                    | Command::Checked => {}
                    Command::Finish { code } => self.finish(code, clocks),
                    Command::Drain => next = self.begin_drain(),
                    Command::Restore => {
                        self.in_force.restored();
                        self.outputs.push(Output::Run(command));
                    }
                    Command::Sweep { scope, .. } => {
                        self.before_sweep(scope, clocks);
                        self.outputs.push(Output::Run(command));
                    }
                    command => self.outputs.push(Output::Run(command)),
                }
            }
            if let Some(failure) = failure {
                self.after_a_failure(&failure, clocks);
            }
        }
    }

    /// Returns the reasons why the latest revision is not current, one line each.
    fn rejections(&self) -> Vec<String> {
        let lines = self.fallback.line().into_iter();
        let rejections = self.in_force.rejections();
        let refresh_errors = self.rendering.refresh_errors().iter();
        let refresh_errors = refresh_errors.filter(|error| !rejections.contains(error));
        lines
            .chain(rejections)
            .chain(refresh_errors)
            .cloned()
            .collect()
    }

    fn say(&mut self, line: Line) {
        self.outputs.push(Output::Say(line));
    }

    /// Returns a snapshot of the service's state.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            view: Arc::clone(&self.view),
            service: self.in_force.service().cloned(),
            recent_secrets: Arc::clone(self.recent_secrets.all()),
            has_former_logs: self.has_former_logs,
            status: self.life.status(),
            history: self.story.published(),
            role: self.role(),
            revisions: self.revisions.clone(),
            binds: self.in_force.binds().to_vec(),
            waiting_for_binds: self.gate == StartGate::WaitsForBinds,
            checking: self.rendering.check_late_at().is_some(),
            rejections: self.rejections(),
            drifted: excerpt::lines(self.in_force.drifted()),
            pending: excerpt::lines(&self.in_force.pending(&self.view)),
            waiting: self.waiting.lasting().map(str::to_owned).collect(),
        }
    }

    /// Returns the history.
    pub fn history(&self) -> &History {
        self.story.history()
    }

    /// Returns the watches that the service needs.
    pub fn wanted(&self) -> &Wanted {
        self.fold.watches()
    }

    /// Returns the value for this Pod's role label, or `None` if kubesup does not manage the label.
    pub fn role(&self) -> Option<Role> {
        self.leadership.role(self.led_by())
    }

    /// Returns the settings in effect.
    pub fn settings(&self) -> &Arc<Settings> {
        self.in_force.settings()
    }

    /// Returns the current configuration, which new processes start with.
    pub fn in_force(&self) -> Option<&Arc<snapshot::Service>> {
        self.in_force.service()
    }

    /// Returns whether shutdown has begun or is waiting for this member to step down.
    pub fn is_stopping(&self) -> bool {
        self.life.is_stopping() || self.end != End::No
    }
}
