//! Defines the events that the lifecycle reports, and their messages.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::printable::count;
use kubesup_settings::{Hook, RemainingProcesses};

use crate::exit::{ExitCause, RESTART_EXIT_CODE};
use crate::reconfigure::ReloadError;
use crate::status::{self, TerminationReason};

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
        /// Whether the stop is part of a demotion, which can end that time early.
        is_demotion: bool,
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
                let checks = count((*failures).into(), "consecutive failed health check");
                write!(f, "restarting after {checks}")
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
            Notice::Stopping {
                signal,
                grace,
                is_demotion,
            } => {
                let signal = kubesup_settings::signal::display(*signal);
                write!(
                    f,
                    "stopping the main process with {signal}, waiting up to {grace:.1?} for it to exit"
                )?;
                if *is_demotion {
                    f.write_str(" (only demotion-timeout after a failure or a lost Lease)")?;
                }
                Ok(())
            }
            Notice::Killed(job) => {
                write!(f, "{} did not stop in time and was killed", job.subject())
            }
            Notice::TimedOut(job) => write!(f, "{} timed out and was killed", job.subject()),
            Notice::Reconfigured { signaled: false } => write!(f, "reconfigured the program"),
            Notice::Reconfigured { signaled: true } => write!(f, "signaled the program to reload"),
            Notice::ReconfigureFailed { error, retry } => {
                write!(f, "{error}, retrying in {retry:.1?}")
            }
            Notice::RestartRequested(hook) => write!(
                f,
                "{} requested a restart (status {RESTART_EXIT_CODE})",
                hook.subject()
            ),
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
pub(crate) fn daemonized(remaining: &RemainingProcesses) -> String {
    format!(
        "exited with status 0 and left {remaining}: run the program in the foreground (nginx: -g 'daemon off;')"
    )
}
