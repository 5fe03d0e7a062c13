//! Defines the events that the lifecycle reports, and their messages.

use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::printable::count;
use kubesup_settings::{Hook, RemainingProcesses};

use crate::exit::{ExitCause, RESTART_EXIT_CODE};
use crate::reconfigure::ReloadError;
use crate::status::{self, TerminationReason};

/// The result of draining this Pod's endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Drained {
    /// No EndpointSlice contains the Pod.
    #[display("skipping drain: this Pod is not in any EndpointSlice")]
    InNoService,
    /// In every EndpointSlice, the Pod is absent, terminating or not serving.
    #[display("this Pod's endpoints were removed")]
    Gone,
    /// The Pod's own status shows that its endpoints are being removed. A member of a large group does not list them.
    #[display("this Pod is terminating or not ready")]
    NotServing,
}

/// A lifecycle event to log.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Notice {
    /// The main process started.
    #[display("main process started, PID {pid}")]
    Started {
        /// The process ID.
        pid: i32,
    },
    /// The main process or `init` exited unexpectedly.
    #[display("{} {}", job.subject(), cause.with_code(*code))]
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
    #[display("{} could not be started: {error}", job.subject())]
    NotStarted {
        /// The job.
        job: Hook,
        /// The error message.
        error: String,
    },
    /// The main process failed within one second of starting.
    #[display("the program {} after {duration:.1?} (failed to start)", cause.with_code(*code))]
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
    #[display("restarting after {}", count((*failures).into(), "consecutive failed health check"))]
    Unhealthy {
        /// The number of failures.
        failures: u32,
    },
    /// A shutdown or a restart is waiting for the endpoints to be removed.
    #[display("draining: waiting up to {timeout:.1?} for this Pod's endpoints to be removed")]
    Draining {
        /// The drain timeout.
        timeout: Duration,
    },
    /// The drain finished.
    #[display("{_0}")]
    Drained(Drained),
    /// The program exited, and kubesup is waiting for its remaining processes.
    #[display("waiting for remaining processes to exit, for up to {grace:.1?}: {remaining}")]
    Remaining {
        /// The remaining processes.
        remaining: RemainingProcesses,
        /// The time until SIGKILL.
        grace: Duration,
    },
    /// The main process exited with status 0 and left processes running, which indicates that it daemonized.
    #[display("the program {}", daemonized(_0))]
    Daemonized(RemainingProcesses),
    /// The main process exited with status 0 and left no processes, but is configured as a long-running service.
    #[display("the program {}", EXITED_CLEANLY)]
    ExitedCleanly,
    /// The remaining processes were sent SIGKILL.
    #[display("killed remaining processes: {_0}")]
    RemainingKilled(RemainingProcesses),
    /// Some processes are still running after SIGKILL.
    #[display(
        "some processes are still running after SIGKILL, exiting so that they end with the container"
    )]
    RemainingUnkillable,
    /// A new render requires a restart.
    #[display("restart required: {}", reason.description())]
    RestartDue {
        /// The reason for the restart.
        reason: TerminationReason,
    },
    /// kubesup is stopping the main process.
    #[display(
        "stopping the main process with {}, waiting up to {grace:.1?} for it to exit{}",
        kubesup_settings::signal::display(*signal),
        if *is_demotion { " (only demotion-timeout after a failure or a lost Lease)" } else { "" }
    )]
    Stopping {
        /// The stop signal.
        signal: i32,
        /// The time until SIGKILL.
        grace: Duration,
        /// Whether the stop is part of a demotion, which can end that time early.
        is_demotion: bool,
    },
    /// A job did not stop within its grace period.
    #[display("{} did not stop in time and was killed", _0.subject())]
    Killed(Hook),
    /// A hook timed out.
    #[display("{} timed out and was killed", _0.subject())]
    TimedOut(Hook),
    /// A reload succeeded.
    #[display("{}", if *signaled { "signaled the program to reload" } else { "reconfigured the program" })]
    Reconfigured {
        /// Whether kubesup only sent a signal.
        signaled: bool,
    },
    /// A reload failed and will be retried.
    #[display("{error}, retrying in {retry:.1?}")]
    ReconfigureFailed {
        /// The failure.
        error: ReloadError,
        /// The time until the retry.
        retry: Duration,
    },
    /// A reload hook requested a restart.
    #[display("{} requested a restart (status {RESTART_EXIT_CODE})", _0.subject())]
    RestartRequested(Hook),
    /// Another hook failed.
    #[display("{} failed with status {code}", job.subject())]
    HookFailed {
        /// The job.
        job: Hook,
        /// The exit status.
        code: i32,
    },
    /// The program restarts after this backoff.
    #[display("backing off for {_0:.1?} before restarting")]
    BackingOff(Duration),
    /// The restart budget is exhausted, and kubesup exits.
    #[display("restart budget exhausted, exiting with status {code}")]
    BudgetExhausted {
        /// The last exit status of the child process, which kubesup exits with.
        code: i32,
    },
    /// The health changed.
    #[display("{}", status::health_line(*health, reason.as_deref()))]
    Health {
        /// The new health.
        health: status::Health,
        /// The output and exit status of the check, if the result was not OK.
        reason: Option<Arc<str>>,
    },
}

/// The hint for a task that runs as a long-running service.
pub const EXITED_CLEANLY: &str = "exited with status 0 and will be restarted: keep the program in the foreground, or run a task with --once or \
 on-exit: exit";

/// Returns the hint for a program that daemonizes.
pub(crate) fn daemonized(remaining: &RemainingProcesses) -> String {
    format!(
        "exited with status 0 and left {remaining}: run the program in the foreground (nginx: -g 'daemon off;')"
    )
}
