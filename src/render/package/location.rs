//! Defines where a template or a configuration value comes from, so that errors can refer to that place.

use std::fmt;

use kubesup_state::ObjectKey;

/// The source of a template, a document or a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// A file with this path.
    File(String),
    /// An environment variable with this name.
    Variable(String),
    /// A ConfigMap or a Secret.
    Object {
        /// The object's name in messages, such as `ConfigMap shop/demo-hooks`.
        name: String,
        /// The key, or `None` for the whole object.
        key: Option<String>,
    },
}

impl Location {
    /// Returns the location of one key of an object.
    pub fn key(object: &str, key: &str) -> Location {
        Location::Object {
            name: object.to_owned(),
            key: Some(key.to_owned()),
        }
    }
}

impl From<&ObjectKey> for Location {
    fn from(source: &ObjectKey) -> Location {
        Location::key(&source.object, &source.key)
    }
}

/// Converts the path of a file.
impl From<&str> for Location {
    fn from(path: &str) -> Location {
        Location::File(path.to_owned())
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::File(path) => f.write_str(path),
            Location::Variable(name) => write!(f, "environment variable {name}"),
            Location::Object { name, key: None } => f.write_str(name),
            Location::Object {
                name,
                key: Some(key),
            } => write!(f, "{name}, key {key}"),
        }
    }
}

/// Formats the known parts of a position, to follow a [`Location`].
pub(crate) fn position(line: Option<usize>, column: Option<usize>) -> String {
    match (line, column) {
        (Some(line), Some(column)) => format!(", line {line}, column {column}"),
        (Some(line), None) => format!(", line {line}"),
        _ => String::new(),
    }
}

/// An error or a warning that can identify the input to fix.
pub trait Located: fmt::Display {
    /// Returns the input, or `None` if no single input is the cause.
    fn location(&self) -> Option<&Location>;

    /// Returns the 1-based line within the file or the key, if known.
    fn line(&self) -> Option<usize> {
        None
    }

    /// Returns the message, in which any text that can quote the input is [marked as private](kubesup_settings::private).
    fn marked(&self) -> String {
        self.to_string()
    }
}
