//! Renders the generated manifests, and the summary of a command.

use std::sync::LazyLock;

use handlebars::{Handlebars, TemplateError};
use kubesup_settings::printable;
use serde_json::{Map, Value, json};

use super::reload::Reload;
use crate::StartError;
use crate::commands::yaml_text::{rules, scalar};

/// The indentation of the lines of a Pod's annotation in a workload.
const ANNOTATION_INDENT: usize = 10;

/// The parts of the manifests that a project and an adopted workload share. Each has its own indentation.
const PARTIALS: [(&str, &str); 4] = [
    ("settings", include_str!("partials/settings.yaml")),
    ("mounts", include_str!("partials/mounts.yaml")),
    ("volumes", include_str!("partials/volumes.yaml")),
    ("state-name", include_str!("partials/state-name.yaml")),
];

static ENGINE: LazyLock<Result<Handlebars<'static>, TemplateError>> = LazyLock::new(|| {
    let mut engine = Handlebars::new();
    engine.register_escape_fn(handlebars::no_escape);
    engine.set_strict_mode(true);
    for (name, source) in PARTIALS {
        engine.register_partial(name, source)?;
    }
    Ok(engine)
});

/// Renders a template, which can include the [`PARTIALS`].
pub fn render(source: &str, context: &Value) -> Result<String, StartError> {
    let bug = |error: &dyn std::error::Error| {
        StartError::Problems(vec![format!(
            "cannot render the manifests: {error}; report this as a kubesup bug"
        )])
    };
    let engine = ENGINE.as_ref().map_err(|error| bug(error))?;
    let rendered = engine.render_template(source, context);
    rendered.map_err(|error| bug(&error))
}

/// Returns the values with which the partial `settings` writes a reload. `redirect` rewrites the command that follows a
/// prefix in the value of a setting.
pub fn reload_values(
    reload: &Reload,
    redirect: impl Fn(&str, &str) -> String,
) -> Map<String, Value> {
    let setting = |value: &Option<String>, prefix| Some(scalar(&redirect(value.as_ref()?, prefix)));
    let restart_rules = reload.restart_rules.as_ref().filter(|_| reload.reloads());
    let values = [
        ("check", setting(&reload.check, "")),
        ("reconfigure", setting(&reload.reconfigure, "exec:")),
        ("confirmation", reload.confirmation().map(scalar)),
        ("reconfigure_error", reload.error.as_deref().map(scalar)),
        (
            "restart_rules",
            restart_rules.map(|text| rules(text, ANNOTATION_INDENT)),
        ),
    ];
    let values = values.map(|(name, value)| (name.to_owned(), json!(value)));
    values.into_iter().collect()
}

/// Formats labels and their values as indented lines.
pub fn table(rows: impl IntoIterator<Item = (&'static str, String)>) -> String {
    let lines = rows.into_iter().map(|(label, value)| {
        let value = if value.is_empty() { "none" } else { &value };
        format!("  {label:14}{}\n", printable::line(value))
    });
    lines.collect()
}
