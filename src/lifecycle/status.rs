//! Defines the lifecycle status that `/services`, `/readyz` and the history report.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::exit::advice;
use super::{ExitCause, Hook};

const STARTING: &str = "the program has not passed its first health check yet";

/// The status of the service. Times are Unix seconds, as in Habitat's JSON.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Status {
    /// The lifecycle phase.
    pub phase: Phase,
    /// The PID of the main process, while it is running.
    pub pid: Option<i32>,
    /// When the main process last started or exited.
    pub process_state_entered: u64,
    /// Whether `init` succeeded and the main process is running.
    pub initialized: bool,
    /// The last result of the health check.
    pub health: Health,
    /// The output and exit of the last check, if its result was not OK.
    pub health_reason: Option<Arc<str>>,
    /// The progress toward the first passed health check. `None` after that check, without a health check, or without
    /// a main process.
    pub starting: Option<Starting>,
    /// The number of restarts after failures since the last intentional restart.
    pub restart_count: u64,
    /// The number of restarts of the main process for any reason.
    pub total_restarts: u64,
    /// When the backoff ends, if a backoff is in progress.
    pub next_restart_at: Option<u64>,
    /// Whether kubesup received a stop signal.
    pub stopping: bool,
    /// Habitat's record of the previous main process.
    pub last_process: Option<LastProcess>,
    /// Details of the last exit, including the status and output.
    pub last_end: Option<Arc<Ended>>,
    /// The message of a failed reload that keeps the program from loading the delivered files.
    pub reconfigure_failure: Option<String>,
    /// Whether the program's configuration is unconfirmed, because of a reload by signal or by `none` since it started.
    pub signaled: bool,
}

impl Status {
    /// Returns whether the main process is still running, but kubesup has begun to restart it.
    pub fn is_restarting(&self) -> bool {
        matches!(self.phase, Phase::Draining | Phase::Stopping)
            && self.pid.is_some()
            && !self.stopping
    }

    /// Returns whether the main process has a health check, and has not passed it yet.
    pub fn is_starting(&self) -> bool {
        self.starting.is_some()
    }

    /// Returns a message that describes the health.
    pub fn health_line(&self) -> String {
        match (self.is_starting(), self.health_reason.as_deref()) {
            (true, Some(reason)) => format!("{STARTING}: {reason}"),
            (true, None) => STARTING.to_owned(),
            (false, reason) => health_line(self.health, reason),
        }
    }
}

/// Returns a message that describes this health.
pub fn health_line(health: Health, reason: Option<&str>) -> String {
    match reason {
        Some(reason) => format!("health is {health}: {reason}"),
        None => format!("health is {health}"),
    }
}

/// Returns a message that describes this health as the cause of a failed change.
pub fn health_cause(health: Health, reason: Option<&str>) -> String {
    let cause = match health {
        Health::Warning => "the program passed its health check only with a warning",
        _ => "the program failed its health check",
    };
    match reason {
        Some(reason) => format!("{cause}: {reason}"),
        None => cause.to_owned(),
    }
}

/// The lifecycle phase of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The service is waiting for a complete and valid configuration.
    #[default]
    Waiting,
    /// The `init` hook is running.
    Initializing,
    /// The main process is running.
    Running,
    /// A shutdown or a planned restart has begun. The main process keeps serving until its endpoints are removed and
    /// `pre-stop` has exited.
    Draining,
    /// The main process is stopping.
    Stopping,
    /// The `post-stop` hook is running.
    PostStop,
    /// The program is waiting for the restart backoff to end.
    BackingOff,
    /// All processes have exited, and kubesup is exiting.
    Finished,
}

/// The result of a health check, as defined by Habitat.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, derive_more::Display,
)]
#[serde(rename_all = "UPPERCASE")]
pub enum Health {
    /// Exit status 0.
    #[display("OK")]
    Ok,
    /// Exit status 1.
    #[display("WARNING")]
    Warning,
    /// Exit status 2, or a stopped program without a health check.
    #[display("CRITICAL")]
    Critical,
    /// Any other exit status, a hook that timed out or cannot run, or no check has run yet.
    #[default]
    #[display("UNKNOWN")]
    Unknown,
}

impl Health {
    /// Returns whether the check has passed. Readiness, leadership and rollouts treat any other result as a failure.
    pub fn is_passing(self) -> bool {
        matches!(self, Health::Ok | Health::Warning)
    }
}

/// The state of a main process that has not passed its health check yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Starting {
    /// Fewer checks than `health-check-threshold` have failed, which is normal during startup.
    BelowThreshold,
    /// The failed checks have reached `health-check-threshold`.
    AtThreshold,
}

/// The health of the program, as the verification of a change needs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// The main process is not running, or has not passed a health check yet.
    Starting,
    /// The last health check passed, or the main process is running without a health check.
    Healthy,
    /// The program was healthy, but the last check failed. This many consecutive failures count against a change.
    /// During a stability window, they reach the threshold before the program becomes unready.
    Failing(u32),
}

/// The exit of the previous main process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastProcess {
    /// The PID, or `None` if `init` failed.
    pub pid: Option<i32>,
    /// Why the process exited.
    pub reason: TerminationReason,
    /// The time of the exit, in Unix seconds.
    pub terminated_at: u64,
}

/// The exit of the main process or `init`, for the history and the termination message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ended {
    /// The job that exited.
    pub job: Hook,
    /// The exit status, or 128+n for signal n.
    pub code: i32,
    /// The run time.
    pub duration: Duration,
    /// Whether the main process failed within one second of starting.
    pub failed_to_start: bool,
    /// Whether kubesup requested the exit.
    pub requested: bool,
    /// Whether kubesup killed the job.
    pub killed: bool,
    /// Details of the exit.
    pub cause: ExitCause,
    /// Why the job could not be executed, or advice about an exit with status 0.
    pub hint: Option<String>,
    /// The last 20 lines of stdout and stderr, interleaved.
    pub output: Vec<String>,
    /// The time of the exit, in Unix seconds.
    pub at: u64,
}

impl Ended {
    /// Describes the exit. The text follows the name of the job.
    pub fn summary(&self) -> String {
        match &self.hint {
            Some(hint) => hint.clone(),
            None if self.requested => format!("stopped with status {}", self.code),
            None => self.cause.describe(self.code),
        }
    }

    /// Describes the exit, with the run time and the last line of output.
    pub fn details(&self) -> String {
        // The hint ends with a suggested fix, so append no text.
        if let Some(hint) = &self.hint {
            return hint.clone();
        }
        let summary = format!("{} after {:.1?}", self.summary(), self.duration);
        match self.last_output() {
            Some(line) => format!("{summary}; {}", last_line(line)),
            None => summary,
        }
    }

    /// Returns the last nonempty line of output.
    pub fn last_output(&self) -> Option<&str> {
        last_nonempty(&self.output)
    }
}

const LAST_OUTPUT: &str = "last output: ";

/// Formats the last line of output, with a hint if one is known.
pub fn last_line(line: &str) -> String {
    match advice(line) {
        Some(advice) => format!("{LAST_OUTPUT}{line} ({advice})"),
        None => format!("{LAST_OUTPUT}{line}"),
    }
}

/// Returns text with the [`Ended::details`] of an exit, but without their line from this output. The hint remains.
pub fn without_last_line(text: &str, output: &[String]) -> String {
    match last_nonempty(output) {
        Some(line) => text.replacen(&format!("; {LAST_OUTPUT}{line}"), "", 1),
        None => text.to_owned(),
    }
}

fn last_nonempty(output: &[String]) -> Option<&str> {
    let mut lines = output.iter().rev().map(|line| line.trim());
    lines.find(|line| !line.is_empty())
}

/// Why a main process exited, as reported by `/services`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TerminationReason {
    /// `init` failed.
    InitHookFailed,
    /// The main process exited unexpectedly, with any status.
    RunHookFailed,
    /// The environment changed, or `config/` changed and no `reconfigure` hook exists.
    AppConfigUpdated,
    /// The rendered `init` hook changed.
    InitHookUpdated,
    /// The rendered `run` hook changed.
    RunHookUpdated,
    /// The rendered `post-run` hook changed.
    PostRunHookUpdated,
}

impl TerminationReason {
    /// Returns whether the exit was a failure rather than a requested restart.
    pub fn is_failure(self) -> bool {
        matches!(
            self,
            TerminationReason::InitHookFailed | TerminationReason::RunHookFailed
        )
    }

    /// Describes the reason for a log message.
    pub fn description(self) -> &'static str {
        match self {
            TerminationReason::InitHookFailed => "the init hook failed",
            TerminationReason::RunHookFailed => "the main process exited",
            TerminationReason::AppConfigUpdated => "the configuration or environment changed",
            TerminationReason::InitHookUpdated => "the init hook changed",
            TerminationReason::RunHookUpdated => "the run hook changed",
            TerminationReason::PostRunHookUpdated => "the post-run hook changed",
        }
    }

    /// Returns the value that `/services` uses.
    pub fn as_str(self) -> &'static str {
        match self {
            TerminationReason::InitHookFailed => "init_hook_failed",
            TerminationReason::RunHookFailed => "run_hook_failed",
            TerminationReason::AppConfigUpdated => "app_config_updated",
            TerminationReason::InitHookUpdated => "init_hook_updated",
            TerminationReason::RunHookUpdated => "run_hook_updated",
            TerminationReason::PostRunHookUpdated => "post_run_hook_updated",
        }
    }
}
