//! Defines the errors that reject a configuration.

use std::fmt;

use kubesup_settings::private::Audience;

use crate::package::location::{Located, Location};
use crate::package::problems::{MAX_PROBLEMS, truncate_middle};

/// One reason why a configuration cannot be rendered.
///
/// The underlying error can quote a whole document. The message is therefore formatted and truncated when the error is
/// created, which keeps that work and that memory away from the supervising thread.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", Audience::Trusted.view(.message))]
pub struct ConfigError {
    /// The kind of input that is invalid.
    pub kind: ConfigErrorKind,
    location: Option<Location>,
    line: Option<usize>,
    /// The message, with its private text marked.
    message: String,
}

impl ConfigError {
    fn new(kind: ConfigErrorKind, message: &str) -> ConfigError {
        ConfigError {
            kind,
            location: None,
            line: None,
            message: truncate_middle(message),
        }
    }
}

impl Located for ConfigError {
    fn location(&self) -> Option<&Location> {
        self.location.as_ref()
    }

    fn line(&self) -> Option<usize> {
        self.line
    }
}

/// The kind of input that a [`ConfigError`] concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigErrorKind {
    /// The package directory, or the hooks and templates that ConfigMaps add to it.
    Package,
    /// A configuration layer, such as `user.toml` or a ConfigMap.
    Layer,
    /// A template.
    Template,
    /// A bound Service, or the Service of the peers.
    Service,
    /// The name of a service file.
    ServiceFile,
    /// An environment variable.
    Environment,
    /// The target of a link.
    Link,
    /// No input is at fault, because kubesup has a bug.
    Internal,
}

/// The first errors of a configuration, and the number of further errors.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ConfigErrors {
    errors: Vec<ConfigError>,
    omitted: usize,
}

impl ConfigErrors {
    /// Collects errors of one kind. Errors beyond [`MAX_PROBLEMS`] are counted without being formatted.
    pub fn of(
        kind: ConfigErrorKind,
        errors: impl IntoIterator<Item = impl fmt::Display>,
    ) -> ConfigErrors {
        ConfigErrors::collect(errors, |error| ConfigError::new(kind, &error.to_string()))
    }

    /// Collects errors like [`ConfigErrors::of`], and keeps their locations.
    pub fn located(
        kind: ConfigErrorKind,
        errors: impl IntoIterator<Item = impl Located>,
    ) -> ConfigErrors {
        ConfigErrors::collect(errors, |error| ConfigError {
            location: error.location().cloned(),
            line: error.line(),
            ..ConfigError::new(kind, &error.marked())
        })
    }

    fn collect<E>(
        errors: impl IntoIterator<Item = E>,
        convert: impl Fn(E) -> ConfigError,
    ) -> ConfigErrors {
        let mut errors = errors.into_iter();
        ConfigErrors {
            errors: errors.by_ref().take(MAX_PROBLEMS).map(convert).collect(),
            omitted: errors.count(),
        }
    }

    /// Returns the errors that were not omitted.
    pub fn errors(&self) -> &[ConfigError] {
        &self.errors
    }

    /// Starts each message with the condition under which the error occurs, such as `without a leader`.
    pub(crate) fn under_condition(mut self, condition: impl fmt::Display) -> ConfigErrors {
        for error in &mut self.errors {
            error.message = format!("{condition}, {}", error.message);
        }
        self
    }

    /// Adds the errors from another list.
    pub fn append(&mut self, other: ConfigErrors) {
        self.errors.extend(other.errors);
        self.omitted += other.omitted + self.errors.len().saturating_sub(MAX_PROBLEMS);
        self.errors.truncate(MAX_PROBLEMS);
    }

    /// Returns one line for each error, followed by a count of any omitted errors.
    pub fn lines(&self) -> Vec<String> {
        let view = |line: &String| Audience::Trusted.view(line).into_owned();
        self.marked_lines().iter().map(view).collect()
    }

    /// Returns [`ConfigErrors::lines`] with their private text marked, for messages that other Pods can read.
    pub fn marked_lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.errors.iter().map(|it| it.message.clone()).collect();
        if self.omitted > 0 {
            lines.push(format!("and {} more", self.omitted));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_keep_their_kind_and_excess_is_counted() {
        let mut errors = ConfigErrors::of(ConfigErrorKind::Layer, 0..30);
        errors.append(ConfigErrors::of(ConfigErrorKind::Template, 30..80_000));
        assert_eq!(errors.errors[29].kind, ConfigErrorKind::Layer);
        assert_eq!(errors.errors[30].kind, ConfigErrorKind::Template);
        assert_eq!(errors.lines()[49..], ["49", "and 79950 more"]);
    }
}
