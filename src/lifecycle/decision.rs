//! Defines the lifecycle's decisions and their outcomes.
//!
//! The history, metrics and Events report these values and never infer them from process activity.

use std::fmt;

use super::order::Order;
use super::status::TerminationReason;
use super::{Hook, Notice};

/// The exit status with which a `reconfigure` hook requests a restart.
pub const RESTART_ME: i32 = 3;

/// A decision's sequence number, starting at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DecisionId(pub u64);

/// A decision to act on an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decided {
    /// The decision ID.
    pub id: DecisionId,
    /// The event that caused the decision.
    pub cause: Cause,
    /// The required action.
    pub asked: Asked,
    /// Why the main process exits or exited.
    pub reason: Option<TerminationReason>,
}

/// The cause of a decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// New files were rendered.
    Rendered {
        /// The ID of the history entry, if any.
        change: Option<u64>,
    },
    /// The program's configuration may differ from the files on disk.
    Unsettled,
    /// The main process, `init` or `install` exited unexpectedly.
    Ended {
        /// The job.
        job: Hook,
        /// The notice that describes the exit.
        notice: Box<Notice>,
    },
    /// Consecutive health checks failed.
    Unhealthy {
        /// The number of failures.
        failures: u32,
    },
    /// The `reconfigure` hook requested a restart.
    HookAsks,
    /// A control request.
    Ordered(Order),
    /// The demotion timed out.
    LeadKept,
    /// A stop signal.
    Stop {
        /// The signal number.
        signal: i32,
    },
    /// This Pod is terminating.
    Deleted,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Rendered { .. } => write!(f, "cluster state or package changed"),
            Cause::Unsettled => write!(f, "the program's configuration may differ from the files on disk"),
            Cause::Ended { notice, .. } => write!(f, "{notice}"),
            Cause::Unhealthy { failures } => {
                let failures = *failures;
                write!(f, "{}", Notice::Unhealthy { failures })
            }
            Cause::HookAsks => write!(
                f,
                "the reconfigure hook requested a restart (status {RESTART_ME})"
            ),
            Cause::Ordered(order) => write!(f, "requested by {order}"),
            Cause::LeadKept => write!(f, "demotion timed out"),
            Cause::Stop { signal } => write!(f, "stop signal {signal}"),
            Cause::Deleted => write!(f, "this Pod is terminating"),
        }
    }
}

/// The action that a decision requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// No action.
    Nothing,
    /// Only write the files. The next process to start reads them.
    RenderOnly,
    /// Start the program for the first time.
    Start,
    /// Run the `reconfigure` hook.
    Reconfigure,
    /// Restart the main process.
    Restart,
    /// Exit kubesup.
    Stop,
}

impl Asked {
    /// Returns whether the action is complete as soon as it is decided.
    pub fn is_done(self) -> bool {
        matches!(self, Asked::Nothing | Asked::RenderOnly)
    }
}

/// An update to the state of a decision. A failed decision can still succeed on a retry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Concluded {
    /// The decision ID.
    pub id: DecisionId,
    /// The new state.
    pub how: How,
    /// A one-line message.
    pub line: Option<String>,
}

/// The state of a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum How {
    /// Still in progress, but an error occurred.
    Troubled,
    /// Completed.
    Done,
    /// The last attempt failed.
    Failed,
    /// Replaced by a newer decision before completion.
    Superseded,
}

/// The lifecycle's acknowledgment of a control request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Taken {
    /// The outcome of this decision is the outcome of the request.
    As(DecisionId),
    /// The next health check result is the outcome of the request.
    Check,
    /// The request is complete.
    Done,
    /// The request was rejected with this message.
    Refused(&'static str),
}
