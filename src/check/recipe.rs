//! Compares the reload settings of a container with the built-in recipe for its image.

use kubesup_recipes::{EXIT_STATUS, for_image};
use kubesup_settings::keys::ANNOTATION_PREFIX;
use kubesup_settings::{Key, Reconfigure};

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// Warns about each protection of the recipe that a reloading container lacks.
pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let settings = target.settings;
    let image = target.subject.manifest().and_then(|it| it.image.as_ref());
    // A reconfigure hook can detect errors and request a restart by itself.
    let (Some(recipe), Some(method)) = (image.and_then(|it| for_image(it)), &settings.reconfigure)
    else {
        return Vec::new();
    };
    if *method == Reconfigure::Restart || target.is_task() {
        return Vec::new();
    }
    let value = |key| settings.raw_values.get(&key).filter(|it| !it.is_empty());
    let mut gaps = Vec::new();

    let rules = recipe.restart_if_changed.as_deref();
    if rules.is_some_and(|it| it.trim() != "none") && value(Key::RestartIfChanged).is_none() {
        gaps.push((
            Key::RestartIfChanged,
            "is not set, so an edit of a setting that the program reads only at startup succeeds without any effect",
        ));
    }
    if let Some(given) = value(Key::RestartIfChanged)
        && let Some(older) = recipe.older_versions_for(image.map(String::as_str))
        && !has_lines(given, &older.restart_if_changed)
    {
        gaps.push((
            Key::RestartIfChanged,
            "lacks a rule that older versions of the program need, and the image's tag does not name a later version",
        ));
    }
    if recipe.has_reload(method) {
        if recipe.reconfigure_error.is_some() && value(Key::ReconfigureError).is_none() {
            gaps.push((
                Key::ReconfigureError,
                "is not set, so kubesup does not see the program's message about a refused reload",
            ));
        }
        let own = recipe.reconfigure_confirm.as_deref();
        match value(Key::ReconfigureConfirm) {
            None if own.is_some_and(|it| it != EXIT_STATUS) => gaps.push((
                Key::ReconfigureConfirm,
                "is not set, so a reload that the program does not complete can count as a success",
            )),
            Some(given) if recipe.has_stricter_confirmation(method, given) => gaps.push((
                Key::ReconfigureConfirm,
                "matches anywhere in the output, so text that a client gets into the log can confirm a reload",
            )),
            _ => {}
        }
    }

    let findings = gaps.into_iter().map(|(key, effect)| {
        let (setting, name) = (key.name(), &recipe.name);
        let fix =
            format!("copy {ANNOTATION_PREFIX}{setting} from the output of: kubesup recipes {name}");
        Finding::new(Rule::Recipe, format!("{setting} {effect}"))
            .with_setting(key)
            .with_suggestion(&[fix])
    });
    findings.collect()
}

/// Returns whether the rules have each of these lines. A line that is commented out does not count.
fn has_lines(rules: &str, lines: &str) -> bool {
    let has = |line: &str| rules.lines().any(|it| it.trim() == line.trim());
    lines.trim().lines().all(has)
}
