//! Tests the output formats and the exit status of `kubesup check`.

use serde_json::Value;

use super::{GOOD, annotated, check};
use crate::support::kubesup::command;

#[test]
fn quiet_prints_only_errors_and_warnings() {
    let all = check(GOOD, &[]).stdout;
    assert!(
        all.starts_with("checked  StatefulSet default/demo, container demo\nnote     the templates were not rendered"),
        "{all}"
    );
    let good = check(GOOD, &["--quiet"]);
    assert_eq!((good.code, good.stdout.as_str()), (Some(0), ""));
    let bad = check(&GOOD.replace("/config:", "/confg:"), &["-q"]);
    assert_eq!(bad.code, Some(1));
    assert!(
        bad.stdout.starts_with("error ")
            && bad.stdout.ends_with(
                "all.yaml, StatefulSet default/demo, key kubesup.dev/confg\n\n1 error, 0 warnings\n"
            ),
        "{bad:?}"
    );
}

#[test]
fn strict_fails_on_warnings() {
    let warning = annotated("kubesup.dev/bind: 'db:postgres'");
    assert_eq!(check(&warning, &[]).code, Some(0));
    assert_eq!(check(&warning, &["--strict"]).code, Some(1));
    assert_eq!(check(GOOD, &["--strict"]).code, Some(0));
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
        let arguments = [&["check", "--format", "json"], arguments].concat();
        let outcome = command(&arguments, &[]);
        assert_eq!(outcome.code, Some(code), "{arguments:?}: {outcome:?}");
        let document: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
        assert_eq!(
            document["findings"][0]["rule"], rule,
            "{arguments:?}: {outcome:?}"
        );
    }
    // In text format, usage errors go to stderr.
    let outcome = command(&["check", "--frobnicate"], &[]);
    assert_eq!((outcome.code, outcome.stdout.as_str()), (Some(64), ""));
    let broken = check("kind: [\n", &["--format", "json"]);
    let document: Value = serde_json::from_str(&broken.stdout).expect("JSON");
    let finding = &document["findings"][0];
    assert_eq!(finding["rule"], "manifest");
    assert!(finding["file"].is_string(), "{finding}");
}
