//! Tests the warning about keys that have no default and that no template reads.

use std::fmt::Write as _;

use kubesup_settings::paths::Paths;
use kubesup_settings::{Key, Origin, load, resolve};
use kubesup_state::{ClusterState, Document, Inputs, Sensitivity};

use crate::package::{Hook, Package, Source};
use crate::renderer::Renderer;
use crate::warning::RenderWarning;

const UNUSED: &str = " has no default, and no template reads it; ";
const REMOVE: &str = "use it in a template, or remove it";

fn source(origin: &str, text: &str) -> Source {
    Source {
        origin: origin.into(),
        text: text.into(),
    }
}

fn package(defaults: &str, template: &str) -> Package {
    Package {
        default_toml: Some(source("default.toml", defaults)),
        hooks: [(Hook::Run, source("run", "#!/bin/sh\n"))].into(),
        config: [("t".to_owned(), source("t", template))].into(),
        ..Package::default()
    }
}

/// Renders the package with one object, and returns the warnings about unused keys.
fn warnings(package: &Package, sensitivity: Sensitivity, data: &[(&str, &str)]) -> Vec<String> {
    let layers = kubesup_settings::Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![kubesup_settings::Layer::new(Origin::Flag).with(Key::Name, "db")],
    };
    let settings = resolve(&layers, None).expect("settings");
    let entry = |(key, text): &(&str, &str)| ((*key).to_owned(), text.as_bytes().into());
    let inputs = Inputs {
        config: vec![Document {
            object: "object".to_owned(),
            sensitivity,
            data: data.iter().map(entry).collect(),
        }],
        ..Inputs::default()
    };
    let state = ClusterState {
        inputs: inputs.into(),
        ..ClusterState::default()
    };
    let config = Renderer::default().make(&state, package, &settings, &Paths::default());
    let warnings = config.expect("a configuration").warnings.into_iter();
    warnings
        .filter(|warning| matches!(warning, RenderWarning::UnusedKey(_)))
        .map(|warning| warning.to_string().replace(UNUSED, ": "))
        .collect()
}

/// Returns the warnings for a TOML document, without their origin.
fn unused(package: &Package, values: &str) -> Vec<String> {
    let warnings = warnings(package, Sensitivity::Public, &[("v.toml", values)]).into_iter();
    warnings
        .map(|warning| warning.replace("object, key v.toml: ", ""))
        .collect()
}

#[test]
fn misspelled_key_gets_nearest_default_or_read() {
    let package = package(
        "log_level = 'info'\nspare = 1\n[server]\nport = 80",
        "{{cfg.log_level}} {{cfg.server.port}} {{#if cfg.debug}}{{/if}} {{#each cfg.hosts}}{{this}}{{/each}} \
         {{#eachAlive bind.db.members as |db|}}{{db.sys.ip}}:{{db.cfg.port}}{{/eachAlive}}",
    );
    for (values, expected) in [
        ("log_levle = 'a'", "log_levle: did you mean log_level?"),
        ("[sever]\nport = 1\nb = 2", "sever: did you mean server?"),
        ("server.prot = 1", "server.prot: did you mean server.port?"),
        ("debgu = true", "debgu: did you mean debug?"),
        ("spar = 1", "spar: did you mean spare?"),
        ("port = 1", "port: did you mean server.port?"),
        ("server.debug = 1", "server.debug: did you mean debug?"),
        ("\"a\\nb\" = 1", &format!("\"a\\nb\": {REMOVE}")),
    ] {
        assert_eq!(unused(&package, values), [expected]);
    }
    let valid = "debug = true\nspare = 2\nhosts.a.b = 1\nserver.port = 1";
    assert_eq!(unused(&package, valid), [""; 0]);
}

#[test]
fn key_that_any_construct_can_read_is_accepted() {
    for template in [
        "{{cfg.a.b.c}}",
        "{{{cfg.a.b.c}}}",
        "{{~&cfg/a/[b]/c~}}",
        "{{this.cfg.a.b.c}}",
        "{{cfg.a.b.c.deeper}}",
        "{{#each cfg.a}}{{@key}}{{/each}}",
        "{{#each cfg as |value key|}}{{key}}{{/each}}",
        "{{toToml cfg}}",
        "{{toJson this}}",
        "{{#with cfg}}{{a.b.c}}{{/with}}",
        "{{#with cfg.a as |x|}}{{x.b.c}}{{/with}}",
        "{{#with @root.this as |r|}}{{r.cfg.a.b.c}}{{/with}}",
        "{{lookup cfg.a sys.hostname}}",
        "{{lookup (lookup this \"cfg\") \"a\"}}",
        "{{#each svc.members}}{{../cfg.a.b.c}}{{/each}}",
        "{{#each svc.members}}{{@root.cfg.a.b.c}}{{/each}}",
        "{{#each svc.members}}{{toJson ../this}}{{/each}}",
        "{{#each svc.members}}{{else}}{{toJson this}}{{/each}}",
        "{{#if false}}{{cfg.a.b.c}}{{/if}}",
        "{{#if true}}{{else if (eq cfg.a.b.c 1)}}{{/if}}",
        "{{#*inline \"p\"}}{{b.c}}{{/inline}}{{> p cfg.a}}",
        "{{#*inline \"p\"}}{{x.b.c}}{{/inline}}{{> p x=cfg.a}}",
        "{{#> absent}}{{cfg.a.b.c}}{{/absent}}",
    ] {
        let found = unused(&package("", template), "a.b.c = 1");
        assert_eq!(found, [""; 0], "{template}");
    }
}

#[test]
fn hooks_install_files_and_exports_read_keys() {
    let mut package = package("", "{{svc.me.cfg.port}}");
    let hook = source("init", "{{cfg.hook}}");
    package.hooks.insert(Hook::Init, hook);
    package.install = Some(source("install", "{{cfg.install}}"));
    package.config_install = [("f".to_owned(), source("f", "{{cfg.file}}"))].into();
    let exports = [("port", "server.port"), ("skips", "absent.top")];
    package.metadata.exports = exports.map(|(a, b)| (a.to_owned(), b.to_owned())).into();
    let values = "hook = 1\ninstall = 1\nfile = 1\ntop = 1\nserver = {port = 1, prot = 1}";
    assert_eq!(
        unused(&package, values),
        ["server.prot: did you mean server.port?"]
    );
}

#[test]
fn service_without_templates_accepts_every_key() {
    let mut package = package("", "no values");
    assert_eq!(unused(&package, "a = 1"), [format!("a: {REMOVE}")]);
    package.config.clear();
    assert_eq!(unused(&package, "a = 1"), [""; 0]);
}

#[test]
fn warning_names_layer_or_dotted_key() {
    let mut package = package("", "{{cfg.server.port}}");
    package.default_toml = None;
    package.user_toml = Some(source("user.toml", "servr.port = 1"));
    assert_eq!(
        warnings(&package, Sensitivity::Public, &[("sever.port", "1")]),
        [
            "user.toml: servr: did you mean server?",
            "object, key sever.port: sever: did you mean server?"
        ]
    );
}

#[test]
fn secret_key_is_reported_only_as_typo_and_without_value() {
    let package = package("", "{{cfg.password}}{{cfg.host}}");
    let data = ["pasword", "host", "port", "jdbc-uri"].map(|key| (key, "hunter2"));
    assert_eq!(
        warnings(&package, Sensitivity::Secret, &data),
        ["object, key pasword: pasword: did you mean password?"]
    );
}

#[test]
fn number_and_length_of_warnings_are_limited() {
    let lines = |prefix: &str, count| {
        (0..count).fold(String::new(), |mut text, number| {
            let _ = writeln!(text, "{prefix}{number} = 1");
            text
        })
    };
    for (prefix, count) in [("key".to_owned(), 10_000), ("k".repeat(4_000), 100)] {
        let package = package(&lines(&prefix, count), "");
        let found = unused(&package, &lines(&format!("{prefix}x"), count));
        assert_eq!(found.len(), 10);
        assert!(found.iter().all(|warning| warning.len() < 1_100));
    }
}
