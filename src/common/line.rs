//! Owns the form of what an operator is told in the log. Never writes it.

use std::fmt;

use crate::printable::{self, SEPARATOR};

/// One line for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// How much it matters.
    pub level: Level,
    /// The sentence.
    pub text: String,
    /// What changes from one such line to the next, by its name.
    pub fields: Vec<(&'static str, String)>,
}

/// How much a line matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// For who looks for a fault of kubesup.
    Debug,
    /// What happens, once.
    Info,
    /// Somebody should do something.
    Warn,
    /// What was asked for is not to be had.
    Error,
}

impl Line {
    /// For who looks for a fault of kubesup.
    pub fn debug(text: impl Into<String>) -> Line {
        Line::new(Level::Debug, text)
    }

    /// What happens, once.
    pub fn info(text: impl Into<String>) -> Line {
        Line::new(Level::Info, text)
    }

    /// Somebody should do something.
    pub fn warn(text: impl Into<String>) -> Line {
        Line::new(Level::Warn, text)
    }

    /// What was asked for is not to be had.
    pub fn error(text: impl Into<String>) -> Line {
        Line::new(Level::Error, text)
    }

    fn new(level: Level, text: impl Into<String>) -> Line {
        let text = text.into();
        let fields = Vec::new();
        Line {
            level,
            text,
            fields,
        }
    }

    /// The same with one more field.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl fmt::Display) -> Line {
        self.fields.push((name, value.to_string()));
        self
    }

    /// The fields as the log takes them: each `name=value`, and [`SEPARATOR`] between them.
    pub fn joined(&self) -> String {
        let fields = self.fields.iter();
        let fields = fields.map(|(name, value)| format!("{name}={}", printable::line(value)));
        let fields: Vec<String> = fields.collect();
        fields.join(SEPARATOR.encode_utf8(&mut [0; 4]))
    }
}
