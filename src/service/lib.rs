//! Implements a supervised service as a pure state machine.
//!
//! The state machine performs no I/O. The supervisor executes each [`Output`] and reports the result as an [`Input`].
//!
//! # Theory of operation
//!
//! [`Service`] only routes messages between components with private fields:
//!
//! ```text
//! Observer ─▶ Configuration ─▶ Lifecycle ─▶ Output::Run
//!               ▲ │    ▲          ▲
//!               │ ▼    │          │
//!             Rollout  Leadership RestartGate
//! ```
//!
//! | Component | Purpose |
//! |---|---|
//! | `Observer` | Passes watch updates to the [`Store`], and starts from the cache if the API server is unreachable. |
//! | `Configuration` | Takes a change from the debounce period to the disk, and reports how the program responds. |
//! | `Rollout` | Reports facts to the member, and passes its `Grant` to `Configuration`. |
//! | `RestartGate` | Delays a planned restart until the member has a slot or, without the canary, until its wave. |
//! | `Lifecycle` | Starts, reloads and stops the program. |
//! | `Leadership` | Connects the `election` crate to the promotion and demotion of the program. |
//!
//! Each [`Service::step`] checks leadership first, because the Lease may have expired while kubesup was suspended. The
//! step then handles its input, and runs *rounds* until no component reacts any more. In a round, each component
//! derives its work from the time and from the state of the others. Timers therefore need no dedicated input, and no
//! order of inputs lets a program remain the leader for too long.

pub mod announce;
mod blocker_log;
mod cache;
mod config_maps;
mod configuration;
mod control;
mod error;
pub mod history;
mod leadership;
mod notice_log;
mod observer;
pub mod open_enum;
mod paths;
mod planned_restart;
mod policy;
mod recorder;
mod request;
mod rollout;
mod router;
mod secrets;
mod shutdown;
pub mod snapshot;
mod startup_log;
pub mod status_body;
mod suitability;
pub mod termination;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

pub use cache::{CacheUpdate, HandoverRecord, LoadedCache};
pub use configuration::StartGate;
pub use error::DiskError;
use kubesup_election::{self as election, ElectionConfig, Moment};
use kubesup_lifecycle::control::{ControlRequest, ControlResponse};
use kubesup_lifecycle::{Command, Event, Files, Now};
use kubesup_render::package::{BasePackage, UserToml};
use kubesup_render::renderer::RenderedConfig;
pub use kubesup_rollout::{ErrorKind as RolloutErrorKind, RolloutError};
pub use kubesup_settings::log_record::{Level, LogRecord};
use kubesup_settings::paths::Paths;
use kubesup_settings::{Settings, SignalTarget, TerminationLog};
use kubesup_state::{ClusterState, Store, WatchUpdate};
pub use leadership::{ElectionMode, LeaseEvent, LeaseSnapshot};
pub use paths::{paths, user_toml};
pub use recorder::MetricUpdate;
pub use request::{RenderRequest, RenderResult};
pub use rollout::{RolloutEvent, RolloutRequest, RolloutStatus};
pub use router::Service;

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
#[expect(
    clippy::large_enum_variant,
    reason = "an input is handled once and never stored, so a box would only add an allocation"
)]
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
    Written(Result<WriteReport, WriteError>),
    /// The files and links that another process has changed. See [`WriteReport::drifted`].
    Drifted(Vec<String>),
    /// The result of an [`Output::Run`] or an [`Output::Drain`].
    Lifecycle(Event),
    /// This many workers from before the last reload are still running.
    OldWorkers(usize),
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
    /// Files that another process changed or removed. The next edit or start restores them.
    pub drifted: Vec<String>,
    /// Files that had drifted and are restored. The program may have loaded another version of them.
    pub restored: Vec<String>,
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
    Render(Box<RenderRequest>),
    /// Cancel the running render. The render may stop early, but must still respond.
    CancelRender,
    /// Stage the files in a separate directory, run the `check` hook there, and respond with [`Input::Checked`]. Only
    /// one check runs at a time.
    Check(Write),
    /// Write the files that differ and respond with [`Input::Written`]. Only one write runs at a time, and the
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
    pub config: Arc<RenderedConfig>,
    /// The cluster state, which contains the service files.
    pub cluster_state: Arc<ClusterState>,
    /// The settings, which name the user that runs the service.
    pub settings: Arc<Settings>,
    /// The service's paths.
    pub paths: Paths,
    /// Whether the write applies other ConfigMaps. It then also restores the files that another process has changed.
    pub is_edit: bool,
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
