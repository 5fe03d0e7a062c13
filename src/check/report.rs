//! Orders the findings of `kubesup check` and formats the report.

use std::collections::HashSet;
use std::fmt::Write as _;

use kubesup_render::package::problems::{MAX_PROBLEMS, truncate_middle};
use kubesup_settings::printable;
use serde::Serialize;
use serde_json::{Value, json};

use crate::finding::Finding;
use crate::rule::Severity;
use crate::settings::EffectiveSetting;

/// The output of `kubesup check`.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// The checked containers.
    pub subjects: Vec<CheckedContainer>,
    /// The findings, most severe first.
    pub findings: Vec<Finding>,
}

/// A container that the report covers.
#[derive(Debug, Clone, Serialize)]
pub struct CheckedContainer {
    /// The workload and the container, such as `StatefulSet shop/demo, container web`.
    pub object: String,
    /// The settings in effect.
    pub settings: Vec<EffectiveSetting>,
}

/// The output format of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Human-readable text.
    Text,
    /// Machine-readable JSON.
    Json,
}

impl Report {
    /// Creates a report with the findings deduplicated and sorted by severity.
    pub fn new(subjects: Vec<CheckedContainer>, findings: Vec<Finding>) -> Report {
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

    /// Removes everything except the errors and warnings.
    #[must_use]
    pub fn quiet(mut self) -> Report {
        self.subjects.clear();
        self.findings
            .retain(|finding| finding.severity != Severity::Note);
        self
    }

    /// Returns the findings of this severity, truncated in number and length, and the number of omitted findings.
    fn truncated(&self, severity: Severity) -> (Vec<Finding>, usize) {
        let same = self
            .findings
            .iter()
            .filter(|finding| finding.severity == severity);
        let truncated = same.take(MAX_PROBLEMS).map(|finding| Finding {
            object: finding.object.as_deref().map(truncate_middle),
            key: finding.key.as_deref().map(truncate_middle),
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
            Format::Text => text(self),
            Format::Json => format!("{:#}\n", self.json()),
        }
    }

    fn json(&self) -> Value {
        let findings = Severity::ALL.map(|severity| self.truncated(severity).0);
        json!({
            "subjects": self.subjects,
            "findings": findings.concat(),
            "errors": self.count(Severity::Error),
            "warnings": self.count(Severity::Warning),
        })
    }
}

/// Formats the settings, the findings and the totals. An empty report produces an empty string.
fn text(report: &Report) -> String {
    let mut text = String::new();
    // Writing to a String cannot fail.
    for subject in &report.subjects {
        let _ = writeln!(text, "checked  {}", printable::line(&subject.object));
        settings(&mut text, &subject.settings);
    }
    for severity in Severity::ALL {
        let level = severity.name();
        let (findings, omitted) = report.truncated(severity);
        for finding in findings {
            let message = printable::line(&finding.message);
            let _ = writeln!(text, "{level:7}  {message} [{}]", finding.rule.id());
            if let Some(location) = location(&finding) {
                let _ = writeln!(text, "         in {}", printable::line(&location));
            }
            for line in &finding.suggestion {
                let _ = writeln!(text, "             {}", printable::line(line));
            }
        }
        if omitted > 0 {
            let _ = writeln!(text, "{level:7}  and {omitted} more");
        }
    }
    if !text.is_empty() {
        let count = |severity, noun: &str| match report.count(severity) {
            1 => format!("1 {noun}"),
            count => format!("{count} {noun}s"),
        };
        let _ = writeln!(
            text,
            "\n{}, {}",
            count(Severity::Error, "error"),
            count(Severity::Warning, "warning")
        );
    }
    text
}

fn settings(text: &mut String, effective: &[EffectiveSetting]) {
    let width = |of: fn(&EffectiveSetting) -> &str| {
        let widths = effective.iter().map(|setting| of(setting).chars().count());
        // Cap the width, so that a long value does not push the origins off the screen.
        widths.max().unwrap_or_default().min(40)
    };
    let (keys, values) = (
        width(|setting| setting.key),
        width(|setting| &setting.value),
    );
    for EffectiveSetting { key, value, origin } in effective {
        let (value, origin) = (printable::line(value), printable::line(origin));
        let _ = writeln!(text, "{key:keys$}  {value:values$}  {origin}");
    }
    if !effective.is_empty() {
        text.push('\n');
    }
}

/// Formats the location as `demo.yaml, ConfigMap shop/hooks, key run, line 2`, without the unknown parts.
fn location(finding: &Finding) -> Option<String> {
    let parts = [
        finding.file.clone(),
        finding.object.clone(),
        finding.key.as_ref().map(|key| format!("key {key}")),
        finding.line.map(|line| format!("line {line}")),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rule::Rule;

    #[test]
    fn prints_fifty_per_severity_and_counts_all() {
        let errors = (0..20_000).map(|number| Finding::new(Rule::Setting, format!("no {number}")));
        let mut findings: Vec<_> = errors.collect();
        findings.push(Finding::new(Rule::Bind, "x".repeat(1 << 20)));
        let text = text(&Report::new(Vec::new(), findings));
        assert!(text.contains("no 49 [setting]\nerror    and 19950 more\nwarning  xx"));
        assert!(text.ends_with("\n20000 errors, 1 warning\n"));
        assert!(text.len() < 5_000, "{}", text.len());
    }

    #[test]
    fn escapes_control_characters_from_manifests() {
        let evil = "x\nchecked  forged line\u{1b}[2K";
        let subject = CheckedContainer {
            object: evil.to_owned(),
            settings: vec![EffectiveSetting {
                key: "name",
                value: evil.to_owned(),
                origin: evil.to_owned(),
            }],
        };
        let finding = Finding::new(Rule::Setting, evil).with_suggestion(&[evil]);
        let finding = finding.with_object(evil).with_key(evil).in_file(evil);
        let text = text(&Report::new(vec![subject], vec![finding]));
        assert!(!text.contains('\u{1b}'), "{text:?}");
        assert_eq!(text.lines().count(), 8, "{text}");
    }

    #[test]
    fn finding_names_rule_file_object_and_key() {
        let finding = Finding::new(Rule::ProbeDeadlock, "it waits")
            .in_file("b.yaml")
            .with_object("Pod a/b")
            .with_key("k")
            .with_suggestion(&["x: y"]);
        assert_eq!(
            text(&Report::new(Vec::new(), vec![finding])),
            "error    it waits [probe-deadlock]\n         in b.yaml, Pod a/b, key k\n             x: y\n\n1 error, 0 warnings\n"
        );
        assert_eq!(text(&Report::default()), "");
    }
}
