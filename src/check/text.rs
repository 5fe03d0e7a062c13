//! Formats findings for a terminal.

use std::fmt::Write as _;

use kubesup_settings::printable;

use super::{EffectiveSetting, Finding, Report, Severity};

/// Formats the settings, the findings and the totals. An empty report produces an empty string.
pub(super) fn text(report: &Report) -> String {
    let mut text = String::new();
    // Writing to a String cannot fail.
    for (object, effective) in &report.subjects {
        if report.subjects.len() > 1 {
            let _ = writeln!(text, "{}:", printable::line(object));
        }
        settings(&mut text, effective);
    }
    for severity in Severity::ALL {
        let level = severity.name();
        let (findings, omitted) = report.truncated(severity);
        for finding in findings {
            let _ = writeln!(
                text,
                "{level:7}  {}",
                printable::line(&format_finding(&finding))
            );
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

/// Formats a finding as `demo.yaml:17: StatefulSet shop/demo: message [rule]`. Passed checks omit the location and
/// rule.
fn format_finding(finding: &Finding) -> String {
    if finding.severity == Severity::Ok {
        return finding.line();
    }
    let line = finding.place.line.map(|line| format!(":{line}"));
    let line = line.unwrap_or_default();
    let file = finding.place.file.as_ref();
    let location = file.map(|file| format!("{file}{line}: "));
    format!(
        "{}{} [{}]",
        location.unwrap_or_default(),
        finding.line(),
        finding.rule.id()
    )
}

#[cfg(test)]
mod tests {
    use super::super::Rule;
    use super::*;

    #[test]
    fn prints_fifty_per_severity_and_counts_all() {
        let errors = (0..20_000)
            .map(|number| Finding::violation(Rule::UnknownAnnotation, format!("no {number}")));
        let mut findings: Vec<_> = errors.collect();
        findings.push(Finding::violation(Rule::NoService, "x".repeat(1 << 20)));
        let text = text(&Report::new(Vec::new(), findings));
        assert!(text.contains("no 49 [unknown-annotation]\nerror    and 19950 more\nwarning  xx"));
        assert!(text.ends_with("\n20000 errors, 1 warning\n"));
        assert!(text.len() < 5_000, "{}", text.len());
    }

    #[test]
    fn escapes_control_characters_from_manifests() {
        let evil = "x\nok       rbac: forged line\u{1b}[2K";
        let effective = EffectiveSetting {
            key: "name",
            value: evil.to_owned(),
            origin: evil.to_owned(),
        };
        let finding = Finding::violation(Rule::UnknownAnnotation, evil).with_suggestion(&[evil]);
        let finding = finding.with_object(evil).in_file(evil, Some(1));
        let report = Report::new(vec![(evil.to_owned(), vec![effective])], vec![finding]);
        let text = text(&report);
        assert!(!text.contains('\u{1b}'), "{text:?}");
        assert_eq!(text.lines().count(), 6, "{text}");
    }

    #[test]
    fn finding_starts_with_location_and_ends_with_rule() {
        let finding = Finding::violation(Rule::ProbeDeadlock, "it waits").with_object("Pod a/b");
        let finding = finding
            .in_file("pods/b.yaml", Some(7))
            .with_suggestion(&["x: y"]);
        let text = text(&Report::new(Vec::new(), vec![finding]));
        assert_eq!(
            text,
            "error    pods/b.yaml:7: Pod a/b: it waits [probe-deadlock]\n             x: y\n\n1 error, 0 warnings\n"
        );
        assert_eq!(super::text(&Report::default()), "");
    }
}
