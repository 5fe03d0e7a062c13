//! Defines control requests and their responses.

use std::fmt;

use serde::Serialize;

use kubesup_common::signal;

/// A request that an operator sends over the control socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Restart the program.
    Restart,
    /// Reload the program's configuration.
    Reconfigure,
    /// Send this signal to the program without rewriting it.
    Signal(i32),
    /// Check the program's health now.
    HealthCheck,
}

impl fmt::Display for Order {
    /// Formats the request as the command that sends it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Order::Restart => f.write_str("kubesup restart"),
            Order::Reconfigure => f.write_str("kubesup reconfigure"),
            Order::Signal(signal) => match signal::name(*signal) {
                Some(name) => write!(f, "kubesup signal {name}"),
                None => write!(f, "kubesup signal {signal}"),
            },
            Order::HealthCheck => f.write_str("kubesup health --run"),
        }
    }
}

/// The response to a control request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Answer {
    /// The outcome.
    pub outcome: OrderOutcome,
    /// A one-line description.
    pub message: String,
}

/// The outcome of a control request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OrderOutcome {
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

impl Answer {
    /// Creates a response.
    pub fn new(outcome: OrderOutcome, message: impl Into<String>) -> Answer {
        Answer {
            outcome,
            message: message.into(),
        }
    }
}

/// The rejection message during shutdown.
pub const ENDING: &str = "kubesup is shutting down and does not start new processes";
