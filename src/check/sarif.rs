//! Formats findings as SARIF 2.1.0 for code scanning tools.

use std::fmt::Write as _;

use serde_json::{Map, Value, json};

use super::{Finding, Report, Rule, Severity};

/// Builds the SARIF document. Checks that passed are omitted.
pub(super) fn document(report: &Report) -> Value {
    let violations =
        [Severity::Error, Severity::Warning].map(|severity| report.truncated(severity).0);
    let results: Vec<Value> = violations.iter().flatten().map(result).collect();
    // The totals reveal whether the results were truncated.
    let counts = json!({
        "errors": report.count(Severity::Error),
        "warnings": report.count(Severity::Warning),
    });
    let rules: Vec<Value> = Rule::ALL
        .iter()
        .map(|rule| {
            json!({
                "id": rule.id(),
                "shortDescription": {"text": rule.about()},
                "defaultConfiguration": {"level": rule.severity().name()},
            })
        })
        .collect();
    let driver = json!({
        "name": "kubesup",
        "version": env!("CARGO_PKG_VERSION"),
        "rules": rules,
    });
    json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{"tool": {"driver": driver}, "results": results, "properties": counts}],
    })
}

fn result(finding: &Finding) -> Value {
    let mut text = finding.line();
    for line in &finding.suggestion {
        text.push('\n');
        text.push_str(line);
    }
    let mut location = Map::new();
    if let Some(file) = &finding.place.file {
        let mut physical = json!({"artifactLocation": {"uri": uri(file)}});
        if let (Some(line), Some(physical)) = (finding.place.line, physical.as_object_mut()) {
            physical.insert("region".to_owned(), json!({"startLine": line}));
        }
        location.insert("physicalLocation".to_owned(), physical);
    }
    if !finding.object.is_empty() {
        let name = format!("{}{}", finding.object, finding.place.field);
        let logical = json!([{"fullyQualifiedName": name, "kind": "object"}]);
        location.insert("logicalLocations".to_owned(), logical);
    }
    json!({
        "ruleId": finding.rule.id(),
        "level": finding.severity.name(),
        "message": {"text": text},
        "locations": [location],
    })
}

/// Encodes a path as a relative URI, which code scanning tools resolve from the repository root.
fn uri(path: &str) -> String {
    let path = path.trim_start_matches("./");
    let mut text = String::new();
    for byte in path.bytes() {
        if byte.is_ascii_alphanumeric() || b"/._-~".contains(&byte) {
            text.push(char::from(byte));
        } else {
            // Writing to a String cannot fail.
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_has_rule_level_and_location() {
        let finding = Finding::violation(Rule::ProbePort, "odd")
            .with_object("Pod a/b")
            .with_field("/spec");
        let finding = finding
            .in_file("./my pods/ü.yaml", Some(3))
            .with_suggestion(&["x: y"]);
        let ok = Finding::ok(Rule::ObjectMissing, "found");
        let document = document(&Report::new(Vec::new(), vec![finding, ok]));
        let run = &document["runs"][0];
        assert_eq!(
            run["results"],
            json!([{
                "ruleId": "probe-port",
                "level": "warning",
                "message": {"text": "Pod a/b: odd\nx: y"},
                "locations": [{
                    "physicalLocation": {"artifactLocation": {"uri": "my%20pods/%C3%BC.yaml"}, "region": {"startLine": 3}},
                    "logicalLocations": [{"fullyQualifiedName": "Pod a/b/spec", "kind": "object"}],
                }],
            }])
        );
        assert_eq!(
            run["tool"]["driver"]["rules"].as_array().map(Vec::len),
            Some(Rule::ALL.len())
        );
    }
}
