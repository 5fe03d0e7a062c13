//! Validates the values of a recipe with the parsers that the supervisor uses.

use std::collections::BTreeMap;

use kubesup_settings::ignored_files::is_ignored_file;
use kubesup_settings::names::is_variable;
use kubesup_settings::private::Audience;
use kubesup_settings::{
    HealthCheck, LinePattern, Link, Reconfigure, RestartRules, command, signal,
};

use crate::workload::Kind;
use crate::{EXIT_STATUS, Placeholders, Recipe, image, parse_confirmation};

/// A top-level key, and the reason why its value is invalid.
type Problem = (&'static str, String);

/// Returns every invalid or missing value.
pub(crate) fn problems(recipe: &Recipe) -> Vec<Problem> {
    let mut problems = settings(recipe);
    let others = [missing(recipe), conflicts(recipe)].concat();
    problems.extend(others.into_iter().map(|(key, it)| (key, it.to_owned())));
    problems.extend(names(recipe));
    problems.extend(commands(recipe));
    problems.extend(older_versions(recipe).map(|reason| ("older-versions", reason)));
    problems.extend(adoption(recipe).into_iter().map(|it| ("adoption", it)));
    problems
}

fn settings(recipe: &Recipe) -> Vec<Problem> {
    type Parser = fn(&str) -> Option<String>;
    fn error<T>(result: Result<T, impl ToString>) -> Option<String> {
        Some(Audience::Trusted.view(&result.err()?.to_string()).into())
    }
    let required = |text: &String| (!text.is_empty()).then(|| text.clone());
    let settings: [(_, _, Parser); 7] = [
        ("health-check", &required(&recipe.health_check), |it| {
            error(HealthCheck::parse(it))
        }),
        ("check", &recipe.check, |it| error(command::parse(it))),
        ("reconfigure", &required(&recipe.reconfigure), |it| {
            error(Reconfigure::parse(it))
        }),
        ("reconfigure-confirm", &recipe.reconfigure_confirm, |it| {
            error(parse_confirmation(it))
        }),
        ("reconfigure-error", &recipe.reconfigure_error, |it| {
            error(LinePattern::parse(it))
        }),
        ("restart-if-changed", &recipe.restart_if_changed, |it| {
            error(RestartRules::parse(it))
        }),
        ("stop-signal", &recipe.stop_signal, |it| {
            error(signal::number(it).ok_or("expected a name such as QUIT"))
        }),
    ];
    let values = recipe.typical_values();
    let problems = settings.into_iter().filter_map(|(key, text, parse)| {
        let text = text.as_deref()?.trim_end();
        let reason = unknown_placeholder(text).or_else(|| parse(&values.expand(text)));
        Some((key, reason?))
    });
    problems.collect()
}

fn older_versions(recipe: &Recipe) -> Option<String> {
    let older = recipe.older_versions.as_ref()?;
    let rules_alone = Recipe {
        restart_if_changed: Some(older.restart_if_changed.clone()),
        ..Recipe::default()
    };
    invalid_version(&older.before).or_else(|| settings(&rules_alone).pop().map(|(_, it)| it))
}

fn invalid_version(text: &str) -> Option<String> {
    let expected = "numbers and dots, such as \"1.25\"";
    let is_invalid = image::parse_version(text).is_none();
    is_invalid.then(|| format!("invalid version {text:?}: expected {expected}"))
}

fn adoption(recipe: &Recipe) -> Vec<String> {
    let (adoption, values) = (&recipe.adoption, recipe.typical_values());
    let mut reasons: Vec<_> = invalid_variables(&adoption.env).collect();
    if adoption.needs_command && recipe.command.is_empty() {
        reasons.push("needs-command is true, but the recipe has no command".to_owned());
    }
    for (number, requirement) in (1..).zip(&adoption.requirements) {
        let patterns = requirement.patterns().filter_map(|text| {
            // A path would need escaping.
            if text.contains("{{file}}") || text.contains("{{name}}") {
                return Some("a pattern can contain only the placeholder {{port}}".to_owned());
            }
            unknown_placeholder(text)
                .or_else(|| LinePattern::parse(&values.expand(text.trim_end())).err())
        });
        let mut found: Vec<_> = patterns.collect();
        found.extend(requirement.before.as_deref().and_then(invalid_version));
        if requirement.before.is_none() && requirement.patterns().next().is_none() {
            found.push("expected before, or a pattern under if or unless".to_owned());
        }
        if !requirement.message.contains("; ") {
            found.push("expected a message in the format \"CAUSE; FIX\"".to_owned());
        }
        found.extend(unknown_placeholder(&requirement.message));
        reasons.extend(found.iter().map(|it| format!("requirement {number}: {it}")));
    }
    reasons
}

fn invalid_variables(env: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    let names = env.keys().filter(|name| !is_variable(name));
    names.map(|name| format!("invalid name {name:?}: expected letters, digits and underscores"))
}

fn unknown_placeholder(text: &str) -> Option<String> {
    let found = Placeholders::unknown(text)?;
    let expected = "{{file}}, {{name}} or {{port}}";
    Some(format!("unknown placeholder {found}: expected {expected}"))
}

fn missing(recipe: &Recipe) -> Vec<(&'static str, &'static str)> {
    let reload = recipe.reload();
    let mut problems = Vec::new();
    if recipe.health_check.is_empty() {
        problems.push((
            "health-check",
            "missing key: expected a request such as http://pod-ip:{{port}}/ or exec:COMMAND",
        ));
    }
    if recipe.reconfigure.is_empty() {
        problems.push((
            "reconfigure",
            "missing key: expected a method such as signal:HUP, exec:COMMAND or restart",
        ));
    }
    if matches!(reload, Some(Reconfigure::Signal(_))) && recipe.reconfigure_confirm.is_none() {
        problems.push((
            "reconfigure-confirm",
            "missing key: a signal has no response, so expected workers or line:REGEX",
        ));
    }
    let rules = recipe.restart_if_changed.as_deref().unwrap_or_default();
    if reload != Some(Reconfigure::Restart) && rules.trim().is_empty() {
        problems.push((
            "restart-if-changed",
            "missing key: expected a rule for the settings that a reload ignores, such as \"settings: port, user\", \
             or none",
        ));
    }
    problems
}

fn conflicts(recipe: &Recipe) -> Vec<(&'static str, &'static str)> {
    let mut problems = Vec::new();
    let confirmation = recipe.reconfigure_confirm.as_deref();
    match recipe.reload() {
        Some(Reconfigure::Restart) => {
            let reason = "reconfigure: restart has no reload; remove this key";
            problems.extend(confirmation.map(|_| ("reconfigure-confirm", reason)));
            if recipe.reconfigure_error.is_some() {
                problems.push(("reconfigure-error", reason));
            }
        }
        Some(Reconfigure::Exec(_)) | None => {}
        Some(_) if confirmation == Some(EXIT_STATUS) => problems.push((
            "reconfigure-confirm",
            "only an exec: reload has an exit status; expected workers or line:REGEX",
        )),
        Some(Reconfigure::None) if confirmation.is_some() && recipe.check.is_some() => problems
            .push((
                "check",
                "with reconfigure: none, the program also reloads during the check; remove this key",
            )),
        Some(_) => {}
    }
    if recipe.kind == Some(Kind::DaemonSet) && recipe.replicas.is_some() {
        problems.push((
            "replicas",
            "a DaemonSet runs one Pod on each node; remove this key",
        ));
    }
    problems
}

/// Validates the names and paths in the recipe's maps.
fn names(recipe: &Recipe) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (pattern, path) in recipe.files.entries() {
        let sample = format!("file={}/file", path.trim_end_matches('/'));
        let is_link = matches!(Link::parse(&sample).as_deref(), Ok([_]));
        if !is_link || !path.starts_with('/') || path.starts_with("/kubesup/") {
            let expected = "an absolute path outside /kubesup, without a comma";
            let reason = format!("invalid path {path:?} for {pattern}: expected {expected}");
            problems.push(("files", reason));
        }
    }
    problems.extend(invalid_variables(&recipe.env).map(|reason| ("env", reason)));
    let is_valid = |name: &str| {
        let is_key_char = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(is_key_char)
            && !is_ignored_file(name)
    };
    for name in recipe.scripts.keys().filter(|name| !is_valid(name)) {
        let reason = format!("invalid name {name:?}: expected a file name such as check.sh");
        problems.push(("scripts", reason));
    }
    problems
}

fn commands(recipe: &Recipe) -> Vec<Problem> {
    let commands = [
        ("command", &recipe.command),
        ("chart-command", &recipe.chart_command),
    ];
    let problems = commands.into_iter().filter_map(|(key, words)| {
        let program = words.first()?;
        if program.is_empty() || program.starts_with('-') {
            return Some((key, format!("expected a program, but found {program:?}")));
        }
        Some((key, words.iter().find_map(|it| unknown_placeholder(it))?))
    });
    problems.collect()
}
