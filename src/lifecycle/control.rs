//! Defines control requests and their responses.

use serde::{Deserialize, Serialize};

/// A request that an operator sends over the control socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum ControlRequest {
    /// Restart the program.
    #[display("kubesup restart")]
    Restart,
    /// Reload the program's configuration.
    #[display("kubesup reconfigure")]
    Reconfigure,
}

/// The response to a control request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControlResponse {
    /// The outcome.
    pub outcome: ControlOutcome,
    /// A one-line description.
    pub message: String,
}

/// The outcome of a control request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControlOutcome {
    /// The request succeeded.
    Done,
    /// The request was attempted and failed.
    Failed,
    /// The request was rejected.
    Refused,
    /// A newer change replaced the request before it completed.
    Superseded,
    /// The request is still in progress.
    Pending,
}

impl ControlResponse {
    /// Creates a response.
    pub fn new(outcome: ControlOutcome, message: impl Into<String>) -> ControlResponse {
        ControlResponse {
            outcome,
            message: message.into(),
        }
    }
}

/// The rejection message during shutdown.
pub const SHUTTING_DOWN: &str = "kubesup is shutting down and does not start new processes";
