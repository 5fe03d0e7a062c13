//! Owns the words for what an operator asks of a service while it runs, and for what comes of it. Never decides whether it is done.

use std::fmt;

use serde::Serialize;

use kubesup_common::signal;

/// What an operator asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Stop the program and start it again.
    Restart,
    /// Have the program take over its configuration once more.
    Reconfigure,
    /// Send the program this signal, as it is.
    Signal(i32),
    /// Check the program's health now.
    HealthCheck,
}

impl fmt::Display for Order {
    /// The command that asks for it.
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

/// What came of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Answer {
    /// In one word.
    pub outcome: OrderOutcome,
    /// In one line.
    pub message: String,
}

/// The same in one word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OrderOutcome {
    /// It is done.
    Done,
    /// It was tried, and failed.
    Failed,
    /// It was not tried.
    Refused,
    /// Something newer took its place before it was done.
    Superseded,
    /// It is under way still.
    Pending,
}

impl Answer {
    /// With these words.
    pub fn new(outcome: OrderOutcome, message: impl Into<String>) -> Answer {
        Answer {
            outcome,
            message: message.into(),
        }
    }
}

/// Nothing is begun any more.
pub const ENDING: &str = "kubesup is stopping: nothing is started any more";
