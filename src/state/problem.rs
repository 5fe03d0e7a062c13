//! The errors of watches, and the problems with the objects that the cluster state needs.

use std::fmt;

/// The reason why a watch does not deliver the current state.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct WatchError {
    /// The kind of the failure.
    pub kind: WatchErrorKind,
    /// One printable line with the operation, the object, the cause and the fix. Only for output.
    pub message: String,
}

/// The kind of a [`WatchError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchErrorKind {
    /// A permission is missing (403).
    Forbidden,
    /// The connection to the API server was refused or has no route.
    ServerDown,
    /// Any other failure, such as a timeout, an error response or an object that cannot be decoded.
    Other,
}

impl WatchError {
    /// Creates an error of the kind [`WatchErrorKind::Other`].
    pub fn other(message: impl Into<String>) -> WatchError {
        WatchError {
            kind: WatchErrorKind::Other,
            message: message.into(),
        }
    }
}

/// An object that is missing, invalid or not read yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// One line that names the object and the problem.
    pub description: String,
    /// The error of the watch that cannot read the object.
    pub watch_error: Option<WatchError>,
}

impl From<String> for Problem {
    fn from(description: String) -> Problem {
        Problem {
            description,
            watch_error: None,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.watch_error {
            Some(error) => write!(f, "{}: {error}", self.description),
            None => f.write_str(&self.description),
        }
    }
}
