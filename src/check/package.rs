//! Checks the package's files, hooks and templates, including ConfigMap overlays, and verifies that they render.

use std::collections::{BTreeMap, BTreeSet};

use super::written::step;
use super::{Finding, Place, Rule, Severity, Subject};
use kubesup_common::paths::Paths;
use kubesup_common::settings::{Settings, keys};
use kubesup_render::package::environment::EnvironmentError;
use kubesup_render::package::overlay::{self, OverlayError};
use kubesup_render::package::shebang::shebang;
use kubesup_render::package::unreadable::DirectoryError;
use kubesup_render::package::{Environment, Package, Source, layers};
use kubesup_render::revision::Renderer;
use kubesup_render::template::{self, Strictness, TemplateError, unknown};
use kubesup_state::World;

/// The inputs for checking a package.
#[derive(Debug, Clone, Copy)]
pub struct Configured<'a> {
    /// The package, including the environment layers and the command after `--`.
    pub package: &'a Package,
    /// Whether the image may contain more of the package.
    pub seen: Seen,
    /// The cluster state to render with, or `None` if required objects are unavailable.
    pub world: Option<&'a World>,
    /// The settings in effect.
    pub settings: &'a Settings,
    /// The directories for rendered files.
    pub paths: &'a Paths,
}

/// How much of the package is available to the check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Seen {
    /// The complete package is available.
    Whole,
    /// The image may contain more files.
    Part,
}

/// Converts errors from reading a package directory into findings.
pub fn unreadable(errors: &[DirectoryError]) -> Vec<Finding> {
    let problem = |error: &DirectoryError| {
        let finding = Finding::bad(Rule::Package, error.to_string());
        finding.in_file(error.path().display().to_string(), None)
    };
    errors.iter().map(problem).collect()
}

/// Converts warnings from reading a package directory, such as unknown hook names, into findings.
pub fn odd(warnings: &[String]) -> Vec<Finding> {
    let problem = |warning: &String| {
        let about = warning.strip_prefix("package ").unwrap_or(warning);
        let (path, text) = about.split_once(": ").unwrap_or(("", about));
        let rule = if text.contains("no hook") {
            Rule::UnknownHook
        } else {
            Rule::Package
        };
        Finding::bad(rule, text).in_file(path, None)
    };
    warnings.iter().map(problem).collect()
}

/// Returns the errors and warnings that `kubesup run` would report for the package.
pub fn configured(subject: &Subject, given: &Configured<'_>) -> Vec<Finding> {
    let mut findings = match laid(given) {
        Ok(package) => of_package(subject, &package, given),
        Err(errors) => errors.iter().map(of_overlay).collect(),
    };
    subject.own(&mut findings);
    findings
}

fn laid(given: &Configured<'_>) -> Result<Package, Vec<OverlayError>> {
    match given.world {
        Some(world) => overlay::overlay(given.package, &world.inputs.overlay),
        None => Ok(given.package.clone()),
    }
}

fn of_package(subject: &Subject, package: &Package, given: &Configured<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let is_whole = given.world.is_some() || given.settings.hooks.is_empty();
    if package.run().is_none() && given.seen == Seen::Whole && is_whole {
        findings.push(no_program(package, subject));
    }
    let sources = package.hooks.values().chain(&package.install);
    let sources = sources.chain(package.config.values());
    for source in sources.chain(package.config_install.values()) {
        let unknown = unknown(source).into_iter();
        findings.extend(unknown.map(|unknown| {
            let finding = Finding::bad(Rule::UnknownHelper, unknown.text);
            placed(finding, &source.origin, Some(unknown.line))
        }));
    }
    let strictness = if given.settings.strict {
        Strictness::Strict
    } else {
        Strictness::Lenient
    };
    let compiled = [
        template::compile(package, strictness),
        template::compile_install(package, strictness),
    ];
    for compiled in compiled {
        match compiled {
            Ok(templates) => findings.extend(templates.old_paths().iter().map(of_template)),
            Err(errors) => findings.extend(errors.iter().map(of_template)),
        }
    }
    // The template engine also parses the deprecated syntax as a helper call.
    let old = findings.iter().filter(|found| found.rule == Rule::OldPath);
    let old: Vec<Place> = old.map(|found| found.place.clone()).collect();
    findings.retain(|found| found.rule != Rule::UnknownHelper || !old.contains(&found.place));
    let configuration = given.world.map(|world| merged(package, world));
    findings.extend(configuration.unwrap_or_default());
    findings.extend(given.world.map(environment).unwrap_or_default());
    let is_broken = findings
        .iter()
        .any(|finding| finding.severity == Severity::Error);
    match given.world {
        // Render only a complete package, because values from the image could be missing.
        Some(world) if !is_broken && given.seen == Seen::Whole => {
            findings.extend(rendered(package, world, given));
        }
        _ => {
            // The first line of a hook that starts with a template expression is unknown.
            let hooks = package.hooks.values();
            let plain = hooks.filter(|source| !source.text.trim_start().starts_with("{{"));
            findings.extend(plain.filter_map(|source| start(source, &source.text)));
        }
    }
    findings
}

fn no_program(package: &Package, subject: &Subject) -> Finding {
    let path = &package.facts.path;
    let text = "no program to run: the package has no run hook, and no command follows --";
    let finding = Finding::bad(Rule::NoProgram, text).at(subject.field()).add(&[
        "add hooks/run to the package, or add the key run to a ConfigMap listed in kubesup.dev/hooks",
        "or specify a command: args: [run, --, PROGRAM, …]",
    ]);
    if path.is_empty() {
        finding
    } else {
        finding.in_file(path.clone(), None)
    }
}

/// Reports merge errors and schema violations in the program's configuration.
fn merged(package: &Package, world: &World) -> Vec<Finding> {
    let merged = match layers::merge(package, &world.inputs.config) {
        Ok(merged) => merged,
        Err(errors) => {
            let problem = |error: &layers::LayerError| {
                let finding = Finding::bad(Rule::Configuration, error.to_string());
                let key = error.key.as_ref().map(|key| format!(", key {key}"));
                let origin = format!("{}{}", error.object, key.unwrap_or_default());
                let line = error.position.map(|position| position.line);
                placed(finding, &origin, line)
            };
            return errors.iter().map(problem).collect();
        }
    };
    let fitted = Renderer::default().fitting(merged, package.schema.as_ref());
    let problem = |line| Finding::bad(Rule::Configuration, line);
    let lines = fitted.err().unwrap_or_default();
    lines.into_iter().map(problem).collect()
}

/// Reports invalid environment variables.
fn environment(world: &World) -> Vec<Finding> {
    let made = Environment::new(&world.inputs.env, &world.pod.container.variables);
    let errors = made.err().unwrap_or_default();
    let problem = |error: &EnvironmentError| {
        let finding = Finding::bad(Rule::Configuration, error.to_string());
        placed(finding, &error.object, None)
    };
    errors.iter().map(problem).collect()
}

fn rendered(package: &Package, world: &World, given: &Configured<'_>) -> Vec<Finding> {
    let made = Renderer::default().make(world, given.package, given.settings, given.paths);
    match made {
        Err(lines) => {
            let problem = |line| Finding::bad(Rule::Rendering, line);
            lines.into_iter().map(problem).collect()
        }
        Ok(revision) => {
            let hooks = package.hooks.iter();
            let started = hooks.filter_map(|(hook, source)| {
                let text = revision.files.get(hook.path())?;
                start(source, text)
            });
            let idle = idle_modes(&revision.files, world, given.settings);
            started.chain(idle).collect()
        }
    }
}

/// Reports `file-modes` paths that match no file. Optional or label-selected objects disable this check, because they
/// can add files later.
fn idle_modes(
    rendered: &BTreeMap<String, String>,
    world: &World,
    settings: &Settings,
) -> Vec<Finding> {
    let service_files = settings.files.iter().map(|files| &files.object);
    let mut objects = settings.templates.iter().chain(service_files);
    if objects.any(|object| object.optional || object.label().is_some()) {
        return Vec::new();
    }
    let rendered = rendered.keys().filter_map(|path| path.split_once('/'));
    let rendered = rendered.filter(|(top, _)| *top != "hooks");
    let files = world.inputs.files.keys().map(String::as_str);
    let files: BTreeSet<&str> = rendered.map(|(_, path)| path).chain(files).collect();
    let finding = |idle: String| {
        let path = idle.split('=').next().unwrap_or_default();
        let hint = keys::hint(path, files.iter().copied());
        let text = format!("file-modes: {idle} matches no file{hint}");
        let names: Vec<&str> = files.iter().copied().take(NAMED).collect();
        let remedy = match (names.as_slice(), names.len() < files.len()) {
            ([], _) => "remove the entry: config/ and files/ are empty".to_owned(),
            (names, false) => format!("available files: {}", names.join(", ")),
            (names, true) => format!("available files include: {}", names.join(", ")),
        };
        Finding::bad(Rule::FileModes, text)
            .at("/metadata/annotations/kubesup.dev~1file-modes")
            .add(&[remedy])
    };
    let idle = settings.file_modes.idle(&files).into_iter();
    idle.map(finding).collect()
}

/// The maximum number of file names in a suggested fix.
///
/// Rationale: a short list is enough to spot a typo.
const NAMED: usize = 10;

/// Checks that a hook has a valid shebang line.
fn start(source: &Source, text: &str) -> Option<Finding> {
    let fault = shebang(text).err()?;
    let finding = Finding::bad(Rule::HookStart, format!("{}: {fault}", source.origin));
    Some(placed(finding, &source.origin, Some(1)))
}

fn of_overlay(error: &OverlayError) -> Finding {
    let (rule, origin) = match error {
        OverlayError::UnknownHook { object, .. } => (Rule::UnknownHook, object),
        OverlayError::NotText { object, .. }
        | OverlayError::Path { object, .. }
        | OverlayError::Elsewhere { object, .. }
        | OverlayError::FileAndDirectory { object, .. } => (Rule::Package, object),
    };
    placed(Finding::bad(rule, error.to_string()), origin, None)
}

fn of_template(error: &TemplateError) -> Finding {
    let rule = match error {
        TemplateError::OldPath { .. } => Rule::OldPath,
        _ => Rule::Template,
    };
    placed(
        Finding::bad(rule, error.to_string()),
        error.origin(),
        error.line(),
    )
}

/// Sets the location of a finding from a source's origin, which is a file or a key of an object.
fn placed(finding: Finding, origin: &str, line: Option<usize>) -> Finding {
    let object = ["ConfigMap ", "Secret "]
        .iter()
        .any(|kind| origin.starts_with(kind));
    if !object {
        return finding.in_file(origin, line);
    }
    let (object, key) = origin.split_once(", key ").unwrap_or((origin, ""));
    let field = if key.is_empty() {
        "/data".to_owned()
    } else {
        format!("/data/{}", step(key))
    };
    let mut finding = finding.of(object).at(field);
    finding.place.line = line;
    finding
}
