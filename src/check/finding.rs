//! Defines the result of a check.

use kubesup_render::package::location::{Located, Location};
use kubesup_settings::Key;
use kubesup_settings::keys::ANNOTATION_PREFIX;
use serde::Serialize;

use crate::rule::{Rule, Severity};

/// A mistake, or a note about something that was not checked.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Finding {
    /// The rule that produced the finding.
    pub rule: Rule,
    /// The severity of the finding.
    pub severity: Severity,
    /// The path of the manifest, or of the file in the package.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The affected object, such as `StatefulSet shop/demo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// The annotation, label, variable, field or data key of the object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The 1-based line of a template or a document, within the key's value or the package's file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// A single-line description.
    pub message: String,
    /// The suggested fix, unless the message includes it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub suggestion: Vec<String>,
}

impl Finding {
    /// Creates a finding with the rule's severity.
    pub fn new(rule: Rule, message: impl Into<String>) -> Finding {
        Finding {
            rule,
            severity: rule.severity(),
            file: None,
            object: None,
            key: None,
            line: None,
            message: message.into(),
            suggestion: Vec::new(),
        }
    }

    /// Converts an error or a warning about a template or a document.
    pub(crate) fn located(rule: Rule, problem: &impl Located) -> Finding {
        Finding {
            line: problem.line(),
            ..Finding::new(rule, problem.to_string()).at(problem.location())
        }
    }

    /// Sets the file, or the object and the key.
    #[must_use]
    pub(crate) fn at(self, location: Option<&Location>) -> Finding {
        match location {
            Some(Location::File(path)) => self.in_file(path),
            Some(Location::Variable(name)) => self.with_key(name),
            Some(Location::Object { name, key }) => Finding {
                key: key.clone(),
                ..self.with_object(name)
            },
            None => self,
        }
    }

    /// Sets the file.
    #[must_use]
    pub fn in_file(mut self, file: impl Into<String>) -> Finding {
        self.file = Some(file.into());
        self
    }

    /// Sets the affected object.
    #[must_use]
    pub fn with_object(mut self, object: impl Into<String>) -> Finding {
        self.object = Some(object.into());
        self
    }

    /// Sets the affected key.
    #[must_use]
    pub fn with_key(mut self, key: impl Into<String>) -> Finding {
        self.key = Some(key.into());
        self
    }

    /// Sets the key to the annotation of a setting.
    #[must_use]
    pub(crate) fn with_setting(self, setting: Key) -> Finding {
        self.with_key(format!("{ANNOTATION_PREFIX}{}", setting.name()))
    }

    /// Sets the suggested fix.
    #[must_use]
    pub fn with_suggestion<T: AsRef<str>>(mut self, lines: &[T]) -> Finding {
        self.suggestion = lines.iter().map(|line| line.as_ref().to_owned()).collect();
        self
    }

    /// Returns the message, prefixed with the object if known.
    pub fn summary(&self) -> String {
        match &self.object {
            Some(object) => format!("{object}: {}", self.message),
            None => self.message.clone(),
        }
    }
}
