//! Orders the findings of `kubesup check` and formats the report.

use std::collections::HashSet;

use kubesup_render::package::problems::{MAX_PROBLEMS, truncate_middle};
use serde_json::{Value, json};

use super::{EffectiveSetting, Finding, Severity, sarif, text};

/// The output of `kubesup check`.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// The checked containers, each with its effective settings.
    pub subjects: Vec<(String, Vec<EffectiveSetting>)>,
    /// The findings, most severe first.
    pub findings: Vec<Finding>,
}

/// The output format of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Human-readable text.
    Text,
    /// Machine-readable JSON.
    Json,
    /// SARIF, for code scanning tools.
    Sarif,
}

impl Report {
    /// Creates a report with the findings deduplicated and sorted by severity.
    pub fn new(subjects: Vec<(String, Vec<EffectiveSetting>)>, findings: Vec<Finding>) -> Report {
        let mut all = findings;
        // Containers of the same Pod often produce identical findings.
        let mut seen = HashSet::new();
        all.retain(|finding| seen.insert(finding.clone()));
        all.sort_by_key(|finding| finding.severity);
        Report {
            subjects,
            findings: all,
        }
    }

    /// Removes the settings and the checks that passed.
    #[must_use]
    pub fn quiet(mut self) -> Report {
        self.subjects.clear();
        self.findings
            .retain(|finding| finding.severity != Severity::Ok);
        self
    }

    /// Returns the findings of this severity, truncated in number and length, and the number of omitted findings.
    pub(super) fn truncated(&self, severity: Severity) -> (Vec<Finding>, usize) {
        let same = self
            .findings
            .iter()
            .filter(|finding| finding.severity == severity);
        let truncated = same.take(MAX_PROBLEMS).map(|finding| Finding {
            object: truncate_middle(&finding.object),
            message: truncate_middle(&finding.message),
            suggestion: finding
                .suggestion
                .iter()
                .map(|line| truncate_middle(line))
                .collect(),
            ..finding.clone()
        });
        (
            truncated.collect(),
            self.count(severity).saturating_sub(MAX_PROBLEMS),
        )
    }

    /// Returns the number of findings of this severity.
    pub fn count(&self, severity: Severity) -> usize {
        let all = self.findings.iter();
        all.filter(|finding| finding.severity == severity).count()
    }

    /// Formats the report.
    pub fn render(&self, format: Format) -> String {
        match format {
            Format::Text => text::text(self),
            Format::Json => format!("{:#}\n", self.json()),
            Format::Sarif => format!("{:#}\n", sarif::document(self)),
        }
    }

    fn json(&self) -> Value {
        let subjects = self.subjects.iter();
        let subjects: Vec<Value> = subjects
            .map(|(object, settings)| json!({"object": object, "settings": settings}))
            .collect();
        let findings = Severity::ALL.map(|severity| self.truncated(severity).0);
        json!({
            "subjects": subjects,
            "findings": findings.concat(),
            "errors": self.count(Severity::Error),
            "warnings": self.count(Severity::Warning),
        })
    }
}
