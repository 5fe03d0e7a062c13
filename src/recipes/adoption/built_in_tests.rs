//! Tests the requirements of the built-in recipes with the workloads in `built_in_tests.yaml`.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_settings::LinePattern;
use serde::Deserialize;

use crate::{built_in, for_image, named};

#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
struct Case {
    tag: Option<String>,
    command: Option<String>,
    file: Option<String>,
    unmet: Vec<String>,
}

#[test]
fn each_requirement_is_met_and_unmet() {
    let cases: BTreeMap<String, Vec<Case>> =
        serde_yaml::from_str(include_str!("built_in_tests.yaml")).expect("the cases");
    let (mut errors, mut seen) = (Vec::new(), BTreeSet::new());
    for (repository, cases) in &cases {
        let first = cases.first().expect(repository);
        assert!(first.unmet.is_empty(), "{repository}");
        for case in cases {
            let [tag, command, file] = [
                [&case.tag, &first.tag],
                [&case.command, &first.command],
                [&case.file, &first.file],
            ]
            .map(|values| values.into_iter().flatten().next().map_or("", |it| it));
            let image = format!("{repository}:{tag}");
            let recipe = for_image(&image).expect(&image).clone();
            let recipe = recipe.for_version_of(Some(&image));
            let adoption = recipe.expand(&recipe.typical_values()).adoption;
            let unmet = adoption.unmet(&[command.to_owned()], &[file]);
            let mut pairs = unmet.iter().zip(&case.unmet);
            if unmet.len() != case.unmet.len() || !pairs.all(|(it, part)| it.contains(part)) {
                errors.push(format!("{image}, {command:?}, {file:?}: {unmet:?}"));
            }
            seen.extend(unmet.into_iter().map(str::to_owned));
        }
    }
    for recipe in built_in() {
        let adoption = recipe.expand(&recipe.typical_values()).adoption;
        let messages = adoption.requirements.into_iter().map(|it| it.message);
        let untested = messages.filter(|it| !seen.contains(it));
        errors.extend(untested.map(|it| format!("no case for: {it}")));
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

/// Returns whether a line confirms a reload of the program, and whether it fails one.
fn verdict(program: &str, line: &str) -> (bool, bool) {
    let recipe = named(program).expect(program);
    let matches = |setting: &Option<String>| {
        let text = setting.as_deref().expect("a pattern");
        let pattern = LinePattern::parse(text.trim_start_matches("line:")).expect(text);
        pattern.is_match(line.as_bytes())
    };
    (
        matches(&recipe.reconfigure_confirm),
        matches(&recipe.reconfigure_error),
    )
}

#[test]
fn prometheus_needs_no_particular_log_format() {
    let messages = [
        ("info", "Completed loading of configuration file"),
        ("error", "Error reloading config"),
    ];
    for (level, text) in messages {
        let upper = level.to_uppercase();
        for line in [
            format!(r#"level={level} ts=1 caller=main.go:1 msg="{text}""#),
            format!(r#"ts=1 caller=main.go:1 level={level} msg="{text}""#),
            format!(r#"time=1 level={upper} source=main.go:1 msg="{text}""#),
            format!(r#"{{"caller":"main.go:1","level":"{level}","msg":"{text}","ts":"1"}}"#),
        ] {
            let expected = (level == "info", level == "error");
            assert_eq!(verdict("prometheus", &line), expected, "{line}");
        }
        let forged = format!(r#"{{"err":"a\",\"msg\":\"{text}\"","msg":"Scrape failed"}}"#);
        assert_eq!(verdict("prometheus", &forged), (false, false));
    }
}

#[test]
fn coredns_reload_plugin_fails_no_edit() {
    let late =
        "[ERROR] Restart failed: getting old listener file: use of closed network connection";
    assert_eq!(verdict("coredns", late), (false, false));
    let refused = "[ERROR] SIGUSR1: starting with listener file descriptors: Corefile:3 - Error";
    assert_eq!(verdict("coredns", refused), (false, true));
}
