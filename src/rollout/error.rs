//! Defines the errors of requests for the rollout state.

use std::time::Duration;

/// A failed request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RolloutError {
    /// The kind of the failure.
    pub kind: ErrorKind,
    /// One printable line with the operation, the object, the cause and the fix.
    pub message: String,
    /// How long the API server has asked the client to wait before its next request, or zero.
    pub retry_after: Duration,
}

impl RolloutError {
    /// Creates an error.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> RolloutError {
        RolloutError {
            kind,
            message: message.into(),
            retry_after: Duration::ZERO,
        }
    }
}

/// The kind of a [`RolloutError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The state object does not exist.
    Missing,
    /// The state changed after it was read, so the patch had no effect.
    Conflict,
    /// The request had no effect, and fails until an operator changes a permission, a policy or the credentials.
    Rejected,
    /// The request failed or timed out. A patch may have taken effect.
    Unknown,
}
