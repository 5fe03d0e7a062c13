//! Implements the process lifecycle as a pure state machine that decides when to start, signal and kill processes.
//!
//! The supervisor executes each [`Command`] and reports the result as an [`Event`].
//!
//! # Theory of operation
//!
//! The first render starts the service: `init`, then the main process, then health checks. Each later render is
//! compared with the last *applied* render. The result is a reload, a restart or no action. Every exit, expected
//! or not, runs `post-stop` and then leads to a restart, a backoff or the exit of kubesup.
//!
//! ```text
//!            ┌──────────────────────────── restart ◀───────────────────────────┐
//!            ▼                                                                 │
//! Waiting ─▶ Initializing ─▶ Running ─▶ Stopping ─▶ PostStop ─▶ BackingOff ────┤
//!                 └────────────┴───────────┴──────────▲  └────▶ Finished       │
//!                         unexpected exit             └── (no backoff) ────────┘
//! ```
//!
//! A restart that applies a change waits in `Running` until the caller permits it. See [`Lifecycle::wants_restart`].
//!
//! Before such a restart or a shutdown, the program drains and `pre-stop` runs between `Running` and `Stopping`. Before
//! `PostStop`, kubesup signals the remaining processes, waits for them, and kills them if necessary. These steps are
//! skipped if they are not needed.

pub mod action;
pub mod control;
pub mod debounce;
pub mod decision;
pub mod exit;
mod health;
mod machine;
mod reconfigure;
mod restart;
pub mod status;
mod stop;
pub mod suitability;
#[cfg(any(test, feature = "test-support"))]
mod test_support;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use control::ControlRequest;
use decision::{ControlAck, DecisionId, DecisionRecord, DecisionUpdate};
pub use exit::ExitCause;
use kubesup_settings::Hook;
pub use kubesup_settings::{Files, RemainingProcesses};
use kubesup_settings::{Settings, SignalTarget};
pub use machine::Lifecycle;
pub use reconfigure::ReloadError;
use status::TerminationReason;

/// A point in time, with monotonic time for decisions and wall clock time for display.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Now {
    /// The time since kubesup started.
    pub mono: Duration,
    /// The Unix time in seconds.
    pub wall: u64,
}

/// An event that the lifecycle handles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Rendered files were written to disk.
    Rendered {
        /// The files on disk. Service files are represented by digests. See [`action`].
        files: Arc<Files>,
        /// The ID of the history entry for this render, if any.
        change: Option<u64>,
    },
    /// The planned restart may begin. See [`Lifecycle::wants_restart`].
    RestartPermitted(RestartPermit),
    /// A demotion has begun. The program does not start until the demoted files are on disk.
    DemotionBegun,
    /// The demoted files are on disk, and the program must apply them immediately. Follows `DemotionBegun`.
    Demote {
        /// The files on disk.
        files: Arc<Files>,
        /// The ID of the history entry for this render, if any.
        change: Option<u64>,
    },
    /// The demotion timed out, and the program must be killed.
    KillProgram,
    /// A job started.
    Started {
        /// The job.
        job: Hook,
        /// The process ID.
        pid: i32,
    },
    /// A job exited or could not be started (status 126 or 127).
    Ended {
        /// The job.
        job: Hook,
        /// The exit status, or 128+n for signal n.
        code: i32,
        /// The last lines of output, or the reason why the job could not be started.
        output: Vec<String>,
        /// Details of the exit.
        cause: ExitCause,
    },
    /// This Pod's endpoints no longer serve traffic or do not exist. The response to [`Command::Drain`].
    Drained(Drained),
    /// Processes remain after the program exited. Sent once for each [`Command::Cleanup`] and
    /// [`Command::KillRemaining`].
    Remaining(RemainingProcesses),
    /// No processes remain. The response to [`Command::Cleanup`].
    CleanedUp,
    /// kubesup received a stop signal.
    Stop {
        /// The signal.
        signal: i32,
    },
    /// A stop signal is held until this member steps down. The grace period has begun.
    StopHeld,
    /// This Pod is terminating. Restarts are disabled, and the grace period has begun.
    Deleted {
        /// The grace period.
        grace: Duration,
    },
    /// A control request. The lifecycle responds with [`Command::Ack`].
    Control(ControlRequest),
    /// A timer may be due. See [`Lifecycle::next_deadline`].
    Tick,
}

/// How a permitted restart begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartPermit {
    /// Stop the program without a drain.
    Immediate,
    /// Drain this Pod's endpoints first.
    AfterDrain,
}

/// An action for the supervisor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Restore drifted files, so that the next process sees the files as rendered.
    Restore,
    /// Start a job and respond with `Started` or `Ended`.
    Start {
        /// The job.
        job: Hook,
        /// The decision that the job belongs to, or `None` for a periodic job such as a health check.
        decision: Option<DecisionId>,
    },
    /// Send a signal to a job.
    Signal {
        /// The job.
        job: Hook,
        /// The signal.
        signal: i32,
        /// Whether to signal the process or its process group.
        to: SignalTarget,
    },
    /// Send SIGKILL to the job's process group.
    Kill(Hook),
    /// Watch this Pod's endpoints and respond with `Drained`.
    Drain,
    /// Stop watching the endpoints.
    EndDrain,
    /// Signal the remaining processes, wait for them, and respond with `Remaining` and `CleanedUp`.
    Cleanup {
        /// A process group that was already signaled and only needs to be waited for.
        signaled: Option<i32>,
        /// The signal for the other processes.
        signal: i32,
        /// The processes to include.
        scope: Scope,
    },
    /// Send SIGKILL to the processes that the cleanup is still waiting for.
    KillRemaining,
    /// Log a notice.
    Notify(Notice),
    /// Record a new decision.
    Decided(DecisionRecord),
    /// Record the progress of a decision.
    Concluded(DecisionUpdate),
    /// Acknowledge a control request.
    Ack(ControlAck),
    /// A requested health check finished. The status contains the result.
    Checked,
    /// All processes have exited. Exit kubesup.
    Finish {
        /// The exit status.
        code: i32,
    },
}

/// The descendants of kubesup that a process cleanup includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// All except running hooks, their descendants and background processes of hooks. Used before a restart.
    Program,
    /// All except the hooks that are unrelated to leadership. Includes processes that other hooks started while the
    /// program was the leader.
    Leadership,
    /// All descendants. Used before kubesup exits.
    All,
}

/// The result of draining this Pod's endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drained {
    /// No EndpointSlice contains the Pod.
    InNoService,
    /// In every EndpointSlice, the Pod is absent, terminating or not serving.
    Gone,
}

/// A lifecycle event to log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The main process started.
    Started {
        /// The process ID.
        pid: i32,
    },
    /// The main process or `init` exited unexpectedly.
    Failed {
        /// The job.
        job: Hook,
        /// The exit status.
        code: i32,
        /// Details of the exit.
        cause: ExitCause,
        /// The last lines of output.
        output: Vec<String>,
    },
    /// The main process, `init` or `install` could not be executed.
    NotStarted {
        /// The job.
        job: Hook,
        /// The error message.
        error: String,
    },
    /// The main process failed within one second of starting.
    FailedToStart {
        /// The exit status.
        code: i32,
        /// Details of the exit.
        cause: ExitCause,
        /// The run time.
        duration: Duration,
        /// The last lines of output.
        output: Vec<String>,
    },
    /// The main process restarts because of consecutive health check failures.
    Unhealthy {
        /// The number of failures.
        failures: u32,
    },
    /// A shutdown or a restart is waiting for the endpoints to be removed.
    Draining {
        /// The drain timeout.
        timeout: Duration,
    },
    /// The drain finished.
    Drained(Drained),
    /// The program exited, and kubesup is waiting for its remaining processes.
    Remaining {
        /// The remaining processes.
        remaining: RemainingProcesses,
        /// The time until SIGKILL.
        grace: Duration,
    },
    /// The main process exited with status 0 and left processes running, which indicates that it daemonized.
    Daemonized(RemainingProcesses),
    /// The main process exited with status 0 and left no processes, but is configured as a long-running service.
    ExitedCleanly,
    /// The remaining processes were sent SIGKILL.
    RemainingKilled(RemainingProcesses),
    /// Some processes are still running after SIGKILL.
    RemainingUnkillable,
    /// A new render requires a restart.
    RestartDue {
        /// The reason for the restart.
        reason: TerminationReason,
    },
    /// kubesup is stopping the main process.
    Stopping {
        /// The stop signal.
        signal: i32,
        /// The time until SIGKILL.
        grace: Duration,
    },
    /// A job did not stop within its grace period.
    Killed(Hook),
    /// A hook timed out.
    TimedOut(Hook),
    /// A reload succeeded.
    Reconfigured {
        /// Whether kubesup only sent a signal.
        signaled: bool,
    },
    /// A reload failed and will be retried.
    ReconfigureFailed {
        /// The failure.
        error: ReloadError,
        /// The time until the retry.
        retry: Duration,
    },
    /// A reload hook requested a restart.
    RestartRequested(Hook),
    /// Another hook failed.
    HookFailed {
        /// The job.
        job: Hook,
        /// The exit status.
        code: i32,
    },
    /// The program restarts after this backoff.
    BackingOff(Duration),
    /// The restart budget is exhausted, and kubesup exits.
    BudgetExhausted {
        /// The last exit status of the child process, which kubesup exits with.
        code: i32,
    },
    /// The health changed.
    Health {
        /// The new health.
        health: status::Health,
        /// The output and exit status of the check, if the result was not OK.
        reason: Option<Arc<str>>,
    },
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Started { pid } => write!(f, "main process started, PID {pid}"),
            Notice::Failed {
                job, code, cause, ..
            } => {
                write!(f, "{} {}", job.subject(), cause.with_code(*code))
            }
            Notice::NotStarted { job, error } => {
                write!(f, "{} could not be started: {error}", job.subject())
            }
            Notice::FailedToStart {
                code,
                cause,
                duration,
                ..
            } => write!(
                f,
                "the program {} after {duration:.1?} (failed to start)",
                cause.with_code(*code)
            ),
            Notice::Unhealthy { failures } => {
                write!(
                    f,
                    "restarting after {failures} consecutive failed health checks"
                )
            }
            Notice::Draining { timeout } => write!(
                f,
                "draining: waiting up to {timeout:.1?} for this Pod's endpoints to be removed"
            ),
            Notice::Drained(Drained::InNoService) => {
                write!(f, "skipping drain: this Pod is not in any EndpointSlice")
            }
            Notice::Drained(Drained::Gone) => write!(f, "this Pod's endpoints were removed"),
            Notice::Remaining { remaining, grace } => write!(
                f,
                "waiting for remaining processes to exit, for up to {grace:.1?}: {remaining}"
            ),
            Notice::Daemonized(remaining) => write!(f, "the program {}", daemonized(remaining)),
            Notice::ExitedCleanly => write!(f, "the program {EXITED_CLEANLY}"),
            Notice::RemainingKilled(remaining) => {
                write!(f, "killed remaining processes: {remaining}")
            }
            Notice::RemainingUnkillable => write!(
                f,
                "some processes are still running after SIGKILL, continuing without waiting"
            ),
            Notice::RestartDue { reason } => {
                write!(f, "restart required: {}", reason.description())
            }
            Notice::Stopping { signal, grace } => write!(
                f,
                "stopping the main process with {}, waiting up to {grace:.1?} for it to exit",
                kubesup_settings::signal::display(*signal)
            ),
            Notice::Killed(job) => {
                write!(f, "{} did not stop in time and was killed", job.subject())
            }
            Notice::TimedOut(job) => write!(f, "{} timed out and was killed", job.subject()),
            Notice::Reconfigured { signaled: false } => write!(f, "reconfigured the program"),
            Notice::Reconfigured { signaled: true } => write!(f, "signaled the program to reload"),
            Notice::ReconfigureFailed { error, retry } => {
                write!(f, "{error}, retrying in {retry:.1?}")
            }
            Notice::RestartRequested(hook) => decision::Cause::HookRequest(*hook).fmt(f),
            Notice::HookFailed { job, code } => {
                write!(f, "{} failed with status {code}", job.subject())
            }
            Notice::BackingOff(time) => write!(f, "backing off for {time:.1?} before restarting"),
            Notice::BudgetExhausted { code } => {
                write!(f, "restart budget exhausted, exiting with status {code}")
            }
            Notice::Health { health, reason } => {
                f.write_str(&status::health_line(*health, reason.as_deref()))
            }
        }
    }
}

/// The hint for a task that runs as a long-running service.
pub const EXITED_CLEANLY: &str = "exited with status 0 and will be restarted: keep the program in the foreground, or run a task with --once or \
 on-exit: exit";

/// Returns the hint for a program that daemonizes.
fn daemonized(remaining: &RemainingProcesses) -> String {
    format!(
        "exited with status 0 and left {remaining}: run the program in the foreground (nginx: -g 'daemon off;')"
    )
}

/// The source of health checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckKind {
    /// The `health-check` hook, if present. As in Habitat, each result takes effect immediately.
    Hook,
    /// The `health-check` setting. A healthy program is WARNING after a failure, and CRITICAL once consecutive failures
    /// reach the threshold.
    Setting,
}

/// How the program is notified of changes to `config/`, and to `files/` if no `file-updated` hook exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReconfigureKind {
    /// The `reconfigure` hook, or a restart if the hook does not exist.
    Hook,
    /// The `reconfigure` setting, which overrides the hook.
    Setting,
    /// A signal, which gives no confirmation that the program applied the change.
    Signal,
    /// A restart for any change, even if a reload hook exists.
    Restart,
    /// No notification, because the program watches its own files.
    None,
}

/// How the verification of a change affects the lifecycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Verification {
    /// Whether health checks run at the short interval of the stability window.
    pub checks_often: bool,
    /// Whether a rollback can follow a failure. Such a failure does not use the restart budget.
    pub can_roll_back: bool,
    /// Whether a start must wait for the files of a rollback.
    pub is_rolling_back: bool,
}

/// The timing of a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drain {
    /// The delay after the endpoints are removed, which lets kube-proxy and load balancers catch up.
    pub linger: Duration,
    /// The timeout for the whole drain, including the delay.
    pub max: Duration,
    /// How long the kubelet can take to find this Pod unready. Before a planned restart, only that verdict removes the
    /// endpoints, so the drain can outlast `max`.
    pub probe_delay: Duration,
}

/// The lifecycle configuration, resolved from the settings, the package and this Pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// The settings, for values that have no other source.
    pub settings: Arc<Settings>,
    /// How the program is notified of changes.
    pub reconfigure: ReconfigureKind,
    /// How long the main process may take to stop, if configured.
    pub shutdown_timeout: Option<Duration>,
    /// The Pod's grace period, which must cover the whole shutdown, including hooks.
    pub grace: Duration,
    /// The shortest grace period of this container's probes. A failed probe stops the container without deleting the
    /// Pod.
    pub probe_grace: Option<Duration>,
    /// Whether signals go to the main process or its process group.
    pub signal_target: SignalTarget,
    /// The package's stop signal.
    pub stop_signal: Option<i32>,
    /// The signal that is declared to stop the container. If kubesup initiates a stop, it acts as if it had received
    /// this signal.
    pub declared_stop_signal: i32,
    /// The source of health checks.
    pub check: CheckKind,
    /// The drain timing, or `None` to skip the drain.
    pub drain: Option<Drain>,
    /// The jitter seed, which should differ between members.
    pub seed: u64,
}
