//! Defines the lifecycle's decisions and their outcomes.
//!
//! The history, metrics and Events report these values and never infer them from process activity.

use kubesup_settings::signal;

use super::Hook;
use super::control::ControlRequest;
use super::notice::Notice;
use super::status::TerminationReason;

/// A decision's sequence number, starting at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DecisionId(pub u64);

/// A decision to act on an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecisionRecord {
    /// The decision ID.
    pub id: DecisionId,
    /// The event that caused the decision.
    pub cause: DecisionCause,
    /// The required action.
    pub action: LifecycleAction,
    /// Why the main process exits or exited.
    pub reason: Option<TerminationReason>,
}

/// The cause of a decision.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum DecisionCause {
    /// New files were delivered.
    #[display("rendered files changed")]
    Delivered {
        /// The ID of the history entry, if any.
        change: Option<u64>,
    },
    /// The program's configuration may differ from the files on disk.
    #[display("the program's configuration may differ from the files on disk")]
    UnknownConfig,
    /// The main process, `init` or `install` exited unexpectedly.
    #[display("{notice}")]
    Ended {
        /// The job.
        job: Hook,
        /// The notice that describes the exit.
        notice: Box<Notice>,
    },
    /// Consecutive health checks failed.
    #[display("{}", Notice::Unhealthy { failures: *failures })]
    Unhealthy {
        /// The number of failures.
        failures: u32,
    },
    /// A reload hook requested a restart.
    #[display("{}", Notice::RestartRequested(*_0))]
    HookRequest(Hook),
    /// A control request.
    #[display("requested by {_0}")]
    Control(ControlRequest),
    /// The demotion timed out.
    #[display("demotion timed out")]
    DemotionTimeout,
    /// A stop signal.
    #[display("received {}", signal::display(*signal))]
    Stop {
        /// The signal number.
        signal: i32,
    },
    /// This Pod is terminating.
    #[display("this Pod is terminating")]
    Deleted,
}

/// The action that a decision requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LifecycleAction {
    /// No action.
    Nothing,
    /// Only write the files. The next process to start reads them.
    RenderOnly,
    /// Start the program for the first time.
    Start,
    /// Reload the program.
    Reconfigure,
    /// Restart the main process.
    Restart,
    /// Exit kubesup.
    Stop,
}

impl LifecycleAction {
    /// Returns whether the action is complete as soon as it is decided.
    pub fn is_done(self) -> bool {
        matches!(self, LifecycleAction::Nothing | LifecycleAction::RenderOnly)
    }
}

/// An update to the state of a decision. A failed decision can still succeed on a retry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecisionUpdate {
    /// The decision ID.
    pub id: DecisionId,
    /// The new state.
    pub state: DecisionState,
    /// A one-line message.
    pub message: Option<String>,
}

/// The state of a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecisionState {
    /// Still in progress, but an error occurred.
    Degraded,
    /// Completed.
    Done,
    /// Completed by a reload signal, or by a write for a program that watches its files. Neither is confirmed.
    Signaled,
    /// The last attempt failed.
    Failed,
    /// Replaced by a newer decision before completion.
    Superseded,
}

/// The lifecycle's acknowledgment of a control request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlAck {
    /// The outcome of this decision is the outcome of the request.
    Decision(DecisionId),
    /// The request was rejected with this message.
    Rejected(&'static str),
}
