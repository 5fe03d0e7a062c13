//! Defines the inputs and outputs of the lifecycle.

use std::sync::Arc;
use std::time::Duration;

use kubesup_election::Progress;
use kubesup_settings::{
    EnvironmentDigest, Files, Hook, RemainingProcesses, SignalTarget, StartupLines,
};

use crate::control::ControlRequest;
use crate::decision::{ControlAck, DecisionId, DecisionRecord, DecisionUpdate};
use crate::exit::ExitCause;
use crate::notice::{Drained, Notice};
use crate::policy::Policy;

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
    /// The settings, the package or this Pod changed. The initial policy is created before they are known.
    PolicyChanged(Policy),
    /// kubesup began to write these files. The program does not start until the write ends.
    WriteBegun(Arc<Files>),
    /// The write succeeded or failed.
    WriteEnded {
        /// Whether the write failed after it had replaced some files.
        is_torn: bool,
        /// Whether leader files reached the disk without a delivery, because the write is torn or leadership ended.
        is_stray_promotion: bool,
    },
    /// A write has restored these files, which another process had changed. The next delivery reloads them.
    Restored(Vec<String>),
    /// The program must load the files on disk.
    Delivered {
        /// The files, and how to apply them.
        delivery: Delivery,
        /// The ID of the history entry for this render, if any.
        change: Option<u64>,
    },
    /// The current state of the verification.
    Verification(Verification),
    /// The verification needs a new health check result.
    CheckHealth,
    /// The planned restart may begin. See [`Lifecycle::wants_restart`](crate::Lifecycle::wants_restart) and
    /// [`Lifecycle::may_drain_early`](crate::Lifecycle::may_drain_early).
    RestartPermitted(RestartPermit),
    /// The current status of the group's election.
    Election(Progress),
    /// A demotion has begun. The program does not start until the demoted files are on disk.
    DemotionBegun,
    /// No demotion is in progress any more. Only the caller can determine this.
    DemotionEnded,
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
    /// The program has confirmed a reload. The response to
    /// [`Lifecycle::awaited_confirmation`](crate::Lifecycle::awaited_confirmation).
    Confirmed {
        /// The time that the lifecycle specified, which identifies the change.
        since: Duration,
    },
    /// The program has printed the line in `reconfigure-error`. The response to
    /// [`Lifecycle::awaited_refusal`](crate::Lifecycle::awaited_refusal).
    Refused {
        /// The time that the lifecycle specified, which identifies the change.
        since: Duration,
        /// The first such line since then, which the service has sanitized and marked as private.
        line: String,
    },
    /// The program handles the reload signal, or its startup has matched `reconfigure-confirm`. The response to
    /// [`Lifecycle::awaited_startup`](crate::Lifecycle::awaited_startup).
    StartupObserved,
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
    /// A timer may be due. See [`Lifecycle::next_deadline`](crate::Lifecycle::next_deadline).
    Tick,
}

/// Files for the program.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Delivery {
    /// The effect on the program's role.
    pub kind: DeliveryKind,
    /// The files on disk. Service files are represented by digests. See [`action`](crate::action).
    pub files: Arc<Files>,
    /// The environment for the next process.
    pub environment: EnvironmentDigest,
    /// The parts of the files that only a new process reads.
    pub startup_lines: StartupLines,
    /// Whether a restart replaces a reload that reports no result, because the program may not be able to reload yet.
    pub prefers_restart: bool,
    /// Whether the `install` hook has already succeeded for this package.
    pub is_installed: bool,
    /// Whether the files have yet to pass the `check` hook. `init` runs with such files, but the main process waits.
    pub awaits_check: bool,
}

/// The effect of a delivery on the program's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DeliveryKind {
    /// The stable revision replaces one with which the program has never worked.
    Return,
    /// The role stays the same.
    #[default]
    Change,
    /// The program becomes the leader.
    Promotion,
    /// The program must stop acting as the leader immediately, even during shutdown.
    Demotion,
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
        scope: CleanupScope,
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
    /// All processes have exited. Exit kubesup.
    Finish {
        /// The exit status.
        code: i32,
    },
}

/// The descendants of kubesup that a process cleanup includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CleanupScope {
    /// All except running hooks, their descendants and background processes of hooks. Used before a restart.
    Program,
    /// All except the hooks that are unrelated to leadership. Includes processes that other hooks started while the
    /// program was the leader.
    Leadership,
    /// All descendants. Used before kubesup exits.
    All,
}

/// How the verification of a change affects the lifecycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Verification {
    /// Whether health checks run at the short interval of the stability window.
    pub checks_often: bool,
    /// Whether the next reload is the group's first test of an edit, so that quick health checks follow it.
    pub is_canary: bool,
    /// Whether a rollback can follow a failure. Such a failure does not use the restart budget.
    pub can_roll_back: bool,
    /// Whether an exit can make the member choose other ConfigMaps: those of a rollback, or the group's stable revision.
    pub has_fallback: bool,
    /// Whether a rollback is about to write its files. Startup waits for them, and so does a reload of a refused edit.
    pub is_rolling_back: bool,
    /// Whether the program must restart, because it has to start with the delivered files instead of reloading them.
    pub needs_restart: bool,
    /// Whether an [early drain](crate::Lifecycle::may_drain_early) must continue, because its edit can still arrive.
    pub awaits_edit: bool,
}
