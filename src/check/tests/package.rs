//! Tests for the checks of hooks, templates and configuration.

use std::path::PathBuf;

use kubesup_render::package::{Package, Source};
use kubesup_settings::Hook;
use kubesup_settings::paths::Paths;

use super::*;

fn source(origin: &str, text: &str) -> Source {
    Source {
        origin: origin.to_owned(),
        text: text.to_owned(),
    }
}

/// Checks a package with these files, without manifests.
fn check_files(
    files: &[(&str, &str)],
    completeness: Completeness,
) -> Vec<(&'static str, Option<usize>, String)> {
    check_with_flags(files, completeness, &[])
}

fn check_with_flags(
    files: &[(&str, &str)],
    completeness: Completeness,
    flags: &[(Key, &str)],
) -> Vec<(&'static str, Option<usize>, String)> {
    let mut package = Package::default();
    for (path, text) in files {
        let (tree, name) = path.split_once('/').expect("a path");
        match (tree, Hook::named(name)) {
            ("hooks", Some(hook)) => drop(package.hooks.insert(hook, source(path, text))),
            _ => drop(package.config.insert(name.to_owned(), source(path, text))),
        }
    }
    let settings = resolved(valid_pod(), flags).settings.expect("settings");
    let paths = Paths {
        root: PathBuf::from("/kubesup"),
        svc: PathBuf::from("/kubesup/svc/demo"),
        http: None,
    };
    let input = PackageInput {
        package: &package,
        completeness,
        state: None,
        settings: &settings,
        paths: &paths,
    };
    let findings = check_package(&subject(valid_pod()), &input).into_iter();
    findings
        .map(|found| (found.rule.id(), found.place.line, found.message))
        .collect()
}

#[test]
fn missing_program_requires_complete_package() {
    let config = [("config/a", "x")];
    let whole = check_files(&config, Completeness::Complete);
    assert_eq!((whole.len(), whole[0].0), (1, "no-program"));
    assert_eq!(check_files(&config, Completeness::Partial), []);
}

#[test]
fn service_files_without_reload_are_reported() {
    let rules = |hook, more: &[(Key, &str)]| {
        let hooks = [("hooks/run", "#!/bin/sh\n"), (hook, "#!/bin/sh\n")];
        let flags = [&[(Key::Files, "secret/tls")], more].concat();
        let findings = check_with_flags(&hooks, Completeness::Complete, &flags);
        findings
            .into_iter()
            .map(|found| found.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(rules("hooks/init", &[]), ["files-not-reloaded"]);
    assert_eq!(rules("hooks/init", &[(Key::Reconfigure, "none")]), [""; 0]);
    assert_eq!(rules("hooks/reconfigure", &[]), [""; 0]);
    assert_eq!(rules("hooks/file-updated", &[]), [""; 0]);
}

#[test]
fn template_errors_include_line() {
    let run = ("hooks/run", "#!/bin/sh\n");
    for (text, rule, line, part) in [
        (
            "a\n{{#if cfg.x}}\nb",
            "template",
            None,
            "cannot parse template: config/a",
        ),
        (
            "a\n{{#if cfg.x}}{{toJsn cfg}}{{/if}}",
            "unknown-helper",
            Some(2),
            "did you mean toJson?",
        ),
        (
            "\n\n{{cfg.a[b]}}",
            "deprecated-path-syntax",
            Some(3),
            "deprecated path syntax",
        ),
    ] {
        let found = check_files(&[run, ("config/a", text)], Completeness::Complete);
        assert!(
            found.iter().any(|(id, at, problem)| *id == rule
                && (line.is_none() || *at == line)
                && problem.contains(part)),
            "{text}: {found:#?}"
        );
    }
}

#[test]
fn reports_invalid_shebang() {
    for (text, part) in [
        ("echo x\n", "does not begin with #!"),
        ("#!/bin/sh\r\nexit\r\n", r"ends in \r"),
        ("\u{feff}#!/bin/sh\n", "byte order mark"),
    ] {
        let found = check_files(&[("hooks/run", text)], Completeness::Complete);
        assert!(
            found.len() == 1 && found[0].0 == "hook-not-executable" && found[0].2.contains(part),
            "{found:#?}"
        );
    }
    assert_eq!(
        check_files(
            &[("hooks/run", "{{~#if cfg.a}}#!/bin/sh{{/if}}")],
            Completeness::Complete
        ),
        []
    );
}
