//! Tests the output formats and the exit status of `kubesup check`.

use serde_json::Value;

use super::{GOOD, ROLE, check};
use crate::support::kubesup::command;

#[test]
fn quiet_prints_only_errors_and_warnings() {
    let good = check(&format!("{GOOD}{ROLE}"), &["--quiet"]);
    assert_eq!((good.code, good.stdout.as_str()), (Some(0), ""));
    let bad = check(&GOOD.replace("/config:", "/confg:"), &["-q"]);
    assert_eq!(bad.code, Some(1));
    let mut lines = bad.stdout.lines().filter(|line| !line.is_empty());
    assert!(
        lines.all(|line| ["error ", "warning ", "    ", "1 error,"]
            .iter()
            .any(|start| line.starts_with(start))),
        "{}",
        bad.stdout
    );
}

#[test]
fn strict_fails_on_warnings() {
    let warning = format!("{GOOD}{ROLE}")
        .replace("readinessProbe: {httpGet: {path: /readyz, port: 9631}}", "");
    assert_eq!(check(&warning, &[]).code, Some(0));
    assert_eq!(check(&warning, &["--strict"]).code, Some(1));
    assert_eq!(check(&format!("{GOOD}{ROLE}"), &["--strict"]).code, Some(0));
}

#[test]
fn sarif_includes_file_and_line() {
    let outcome = check(&GOOD.replace("/config:", "/confg:"), &["--format", "sarif"]);
    assert_eq!(outcome.code, Some(1));
    let document: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    assert_eq!(document["version"], "2.1.0");
    let result = &document["runs"][0]["results"][0];
    assert_eq!(result["ruleId"], "unknown-annotation");
    assert_eq!(result["level"], "error");
    let location = &result["locations"][0]["physicalLocation"];
    assert_eq!(location["region"]["startLine"], 10);
    let file = location["artifactLocation"]["uri"]
        .as_str()
        .expect("a file");
    assert!(file.ends_with("/all.yaml"), "{file}");
}

#[test]
fn usage_errors_use_requested_format() {
    let cases: [(&[&str], i32, &str); 5] = [
        (&["--frobnicate"], 64, "usage"),
        (&["-f", "/nonexistent"], 64, "usage"),
        (&["-f", "/dev/null", "--group", "a.b"], 64, "usage"),
        (&[], 64, "usage"),
        (&["-f", "/dev/null"], 1, "no-pod"),
    ];
    for (arguments, code, rule) in cases {
        for format in ["json", "sarif"] {
            let arguments = [&["check", "--format", format], arguments].concat();
            let outcome = command(&arguments, &[]);
            assert_eq!(outcome.code, Some(code), "{arguments:?}: {outcome:?}");
            let document: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
            let found = match format {
                "json" => &document["findings"][0]["rule"],
                _ => &document["runs"][0]["results"][0]["ruleId"],
            };
            assert_eq!(found, rule, "{arguments:?}: {outcome:?}");
        }
    }
    // In text format, usage errors go to stderr.
    let outcome = command(&["check", "--frobnicate"], &[]);
    assert_eq!((outcome.code, outcome.stdout.as_str()), (Some(64), ""));
    let broken = check("kind: [\n", &["--format", "json"]);
    let document: Value = serde_json::from_str(&broken.stdout).expect("JSON");
    let finding = &document["findings"][0];
    assert_eq!(finding["rule"], "manifest");
    assert!(finding["line"].is_u64(), "{finding}");
}
