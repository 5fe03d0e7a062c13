//! Defines the log records that the service emits.

use std::fmt;

use crate::printable::{self, SEPARATOR};

/// A log record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRecord {
    /// The severity.
    pub level: Level,
    /// The message.
    pub text: String,
    /// The structured fields, as name and value pairs.
    pub fields: Vec<(&'static str, String)>,
}

/// The severity of a log record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// Details for debugging kubesup.
    Debug,
    /// A normal event.
    Info,
    /// A condition that needs attention.
    Warn,
    /// A failure that kubesup cannot recover from.
    Error,
}

impl LogRecord {
    /// Creates a debug record.
    pub fn debug(text: impl Into<String>) -> LogRecord {
        LogRecord::new(Level::Debug, text)
    }

    /// Creates an info record.
    pub fn info(text: impl Into<String>) -> LogRecord {
        LogRecord::new(Level::Info, text)
    }

    /// Creates a warning record.
    pub fn warn(text: impl Into<String>) -> LogRecord {
        LogRecord::new(Level::Warn, text)
    }

    /// Creates an error record.
    pub fn error(text: impl Into<String>) -> LogRecord {
        LogRecord::new(Level::Error, text)
    }

    fn new(level: Level, text: impl Into<String>) -> LogRecord {
        let text = text.into();
        let fields = Vec::new();
        LogRecord {
            level,
            text,
            fields,
        }
    }

    /// Adds a field.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl fmt::Display) -> LogRecord {
        self.fields.push((name, value.to_string()));
        self
    }

    /// Returns the fields as `name=value` pairs, joined by [`SEPARATOR`].
    pub fn joined(&self) -> String {
        let fields: Vec<String> = self
            .fields
            .iter()
            .map(|(name, value)| format!("{name}={}", printable::line(value)))
            .collect();
        fields.join(SEPARATOR.encode_utf8(&mut [0; 4]))
    }
}
