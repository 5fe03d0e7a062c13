//! Owns all that `kubesup check` has to say, in the order in which it is told, and the choice of its form. Never finds anything.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::{Effective, Finding, Severity, sarif, text};
use kubesup_render::package::problems::{MOST, short};

/// All that `kubesup check` has to say.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// Who was looked at, with the settings in force there.
    pub subjects: Vec<(String, Vec<Effective>)>,
    /// What was found, the worst first.
    pub findings: Vec<Finding>,
}

/// How a report is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// For people.
    Text,
    /// For programs.
    Json,
    /// For code hosts.
    Sarif,
}

impl Report {
    /// Each finding once, the worst first.
    pub fn new(subjects: Vec<(String, Vec<Effective>)>, findings: Vec<Finding>) -> Report {
        let mut all = findings;
        // Containers of one Pod have much in common.
        let mut seen = HashSet::new();
        all.retain(|finding| seen.insert(finding.clone()));
        all.sort_by_key(|finding| finding.severity);
        Report {
            subjects,
            findings: all,
        }
    }

    /// Without what is well, and without the settings.
    #[must_use]
    pub fn quiet(mut self) -> Report {
        self.subjects.clear();
        self.findings
            .retain(|finding| finding.severity != Severity::Ok);
        self
    }

    /// The findings of this severity as they are told: as many as of problems elsewhere, and as long. The count says how many more
    /// there are.
    pub(super) fn told(&self, severity: Severity) -> (Vec<Finding>, usize) {
        let same = self.findings.iter();
        let same = same.filter(|finding| finding.severity == severity);
        let told = same.take(MOST).map(|finding| Finding {
            object: short(&finding.object),
            problem: short(&finding.problem),
            remedy: finding.remedy.iter().map(|line| short(line)).collect(),
            ..finding.clone()
        });
        (told.collect(), self.count(severity).saturating_sub(MOST))
    }

    /// How many are of this severity.
    pub fn count(&self, severity: Severity) -> usize {
        let all = self.findings.iter();
        all.filter(|finding| finding.severity == severity).count()
    }

    /// As it is printed.
    pub fn show(&self, format: Format) -> String {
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
        let findings = Severity::ALL.map(|severity| self.told(severity).0);
        json!({
            "subjects": subjects,
            "findings": findings.concat(),
            "errors": self.count(Severity::Error),
            "warnings": self.count(Severity::Warning),
        })
    }
}
