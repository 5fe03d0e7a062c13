//! Tests for Habitat template compatibility, kubesup's helpers, invalid input and random templates.

mod additions;
mod bad_input;
mod binds;
mod context;
mod engine;
mod habitat_helpers;
mod limits;
mod random;
mod reachability;
mod secrets;
mod undefined;

use serde_json::Value;

use super::*;
use crate::package::{Hook, Source};

fn source(name: &str, text: &str) -> Source {
    Source {
        origin: name.into(),
        text: text.to_owned(),
    }
}

fn lines(errors: &[TemplateError]) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}

/// Renders config files, given as pairs of name and template.
fn render_files(
    files: &[(&str, &str)],
    context: Value,
    strictness: Strictness,
) -> Result<BTreeMap<String, String>, Vec<String>> {
    let config = files
        .iter()
        .map(|(name, text)| ((*name).to_owned(), source(name, text)));
    let package = Package {
        config: config.collect(),
        ..Package::default()
    };
    render_within(&package, context, strictness, &Limits::default())
}

fn render_within(
    package: &Package,
    context: Value,
    strictness: Strictness,
    limits: &Limits,
) -> Result<BTreeMap<String, String>, Vec<String>> {
    let templates = compile(package, strictness).map_err(|errors| lines(&errors))?;
    let rendered = templates
        .render(context, &SecretPaths::default(), limits)
        .map_err(|errors| lines(&errors))?;
    let strip_config_prefix = |(path, text): (String, String)| {
        let name = path.strip_prefix("config/").expect("a config file");
        (name.to_owned(), text)
    };
    Ok(rendered
        .files
        .into_iter()
        .map(strip_config_prefix)
        .collect())
}

fn try_render(text: &str, context: Value, strictness: Strictness) -> Result<String, String> {
    match render_files(&[("t", text)], context, strictness) {
        Ok(mut files) => Ok(files.remove("t").expect("the one file")),
        Err(errors) => Err(errors.join("\n")),
    }
}

/// Renders a single template.
fn render(text: &str, context: Value) -> String {
    try_render(text, context, Strictness::Lenient).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// Returns the parse or render error of a single template.
fn fails(text: &str, context: Value) -> String {
    match try_render(text, context, Strictness::Lenient) {
        Ok(rendered) => panic!("{text} unexpectedly renders {rendered:?}"),
        Err(error) => error,
    }
}

#[test]
fn hooks_are_isolated_and_config_files_share_partials() {
    let package = Package {
        hooks: [
            (Hook::Run, source("run", "{{> init}}")),
            (Hook::Init, source("init", "i")),
        ]
        .into(),
        config: [
            ("a/b.conf".to_owned(), source("a/b.conf", "<{{> c.conf}}>")),
            ("c.conf".to_owned(), source("c.conf", "{{x}}")),
        ]
        .into(),
        ..Package::default()
    };
    let templates = compile(&package, Strictness::Lenient).expect("templates");
    let errors = templates
        .render(
            serde_json::json!({"x": 1}),
            &SecretPaths::default(),
            &Limits::default(),
        )
        .expect_err("no such partial");
    assert_eq!(
        lines(&errors),
        ["cannot render template: run, line 1, column 1: partial init not found"]
    );
    let package = Package {
        hooks: BTreeMap::new(),
        ..package
    };
    let templates = compile(&package, Strictness::Lenient).expect("templates");
    let rendered = templates
        .render(
            serde_json::json!({"x": 1}),
            &SecretPaths::default(),
            &Limits::default(),
        )
        .expect("files");
    assert_eq!(rendered.files["config/a/b.conf"], "<1>");
}
