//! Checks the package's files, hooks and templates, including ConfigMap overlays, and verifies that they render.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_render::package::environment::EnvironmentError;
use kubesup_render::package::error::{DirectoryError, DirectoryWarning, WarningKind};
use kubesup_render::package::overlay::{self, OverlayError};
use kubesup_render::package::shebang::shebang;
use kubesup_render::package::{Environment, Package, Source, layers};
use kubesup_render::revision::Renderer;
use kubesup_render::template::undefined::UndefinedValue;
use kubesup_render::template::{self, Strictness, TemplateError, unknown};
use kubesup_settings::Hook;
use kubesup_settings::paths::Paths;
use kubesup_settings::{Settings, keys};
use kubesup_state::ClusterState;

use super::source_map::segment;
use super::{Finding, Location, Rule, Severity, Subject, rollout};

/// The inputs for checking a package.
#[derive(Debug, Clone, Copy)]
pub struct PackageInput<'a> {
    /// The package, including the environment layers and the command after `--`.
    pub package: &'a Package,
    /// Whether the image may contain more of the package.
    pub completeness: Completeness,
    /// The cluster state to render with, or `None` if required objects are unavailable.
    pub state: Option<&'a ClusterState>,
    /// The settings in effect.
    pub settings: &'a Settings,
    /// The directories for rendered files.
    pub paths: &'a Paths,
}

/// How much of the package is available to the check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completeness {
    /// The complete package is available.
    Complete,
    /// The image may contain more files.
    Partial,
}

/// Converts errors from reading a package directory into findings.
pub fn directory_errors(errors: &[DirectoryError]) -> Vec<Finding> {
    let to_finding = |error: &DirectoryError| {
        let finding = Finding::violation(Rule::Package, error.to_string());
        finding.in_file(error.path().display().to_string(), None)
    };
    errors.iter().map(to_finding).collect()
}

/// Converts warnings from reading a package directory, such as unknown hook names, into findings.
pub fn directory_warnings(warnings: &[DirectoryWarning]) -> Vec<Finding> {
    let to_finding = |warning: &DirectoryWarning| {
        let rule = match warning.kind {
            WarningKind::UnknownHook { .. } => Rule::UnknownHook,
            WarningKind::Empty | WarningKind::InvalidUtf8 { .. } => Rule::Package,
        };
        let finding = Finding::violation(rule, warning.kind.to_string());
        finding.in_file(warning.path.display().to_string(), None)
    };
    warnings.iter().map(to_finding).collect()
}

/// Returns the errors and warnings that `kubesup run` would report for the package.
pub fn check_package(subject: &Subject, input: &PackageInput<'_>) -> Vec<Finding> {
    let mut findings = match apply_overlay(input) {
        Ok(package) => check_contents(subject, &package, input),
        Err(errors) => errors.iter().map(overlay_finding).collect(),
    };
    subject.attach_to(&mut findings);
    findings
}

fn apply_overlay(input: &PackageInput<'_>) -> Result<Package, Vec<OverlayError>> {
    match input.state {
        Some(state) => overlay::overlay(input.package, &state.inputs.overlay),
        None => Ok(input.package.clone()),
    }
}

fn check_contents(subject: &Subject, package: &Package, input: &PackageInput<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let has_all_hooks = input.state.is_some() || input.settings.hooks.is_empty();
    if package.run().is_none() && input.completeness == Completeness::Complete && has_all_hooks {
        findings.push(no_program(package, subject));
    }
    if input.completeness == Completeness::Complete && has_all_hooks {
        findings.extend(files_not_reloaded(package, input.settings));
        findings.extend(rollout::verification(subject, package, input.settings));
    }
    let hooks = package.hooks.values().chain(&package.install);
    let config = package
        .config
        .values()
        .chain(package.config_install.values());
    for source in hooks.chain(config) {
        let unknown = unknown(source).into_iter();
        findings.extend(unknown.map(|unknown| {
            let finding = Finding::violation(Rule::UnknownHelper, unknown.text);
            with_origin(finding, &source.origin, Some(unknown.line))
        }));
    }
    let strictness = if input.settings.strict {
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
            Ok(templates) => findings.extend(templates.old_paths().iter().map(template_finding)),
            Err(errors) => findings.extend(errors.iter().map(template_finding)),
        }
    }
    // The template engine also parses the deprecated syntax as a helper call.
    let deprecated: Vec<Location> = findings
        .iter()
        .filter(|found| found.rule == Rule::DeprecatedPathSyntax)
        .map(|found| found.place.clone())
        .collect();
    findings
        .retain(|found| found.rule != Rule::UnknownHelper || !deprecated.contains(&found.place));
    let configuration = input.state.map(|state| merged(package, state));
    findings.extend(configuration.unwrap_or_default());
    findings.extend(input.state.map(environment).unwrap_or_default());
    let is_broken = findings
        .iter()
        .any(|finding| finding.severity == Severity::Error);
    match input.state {
        // Render only a complete package, because values from the image could be missing.
        Some(state) if !is_broken && input.completeness == Completeness::Complete => {
            findings.extend(rendered(package, state, input));
        }
        _ => {
            // The first line of a hook that starts with a template expression is unknown.
            let hooks = package.hooks.values();
            let plain = hooks.filter(|source| !source.text.trim_start().starts_with("{{"));
            findings.extend(plain.filter_map(|source| check_shebang(source, &source.text)));
        }
    }
    findings
}

fn no_program(package: &Package, subject: &Subject) -> Finding {
    let path = &package.metadata.path;
    let text = "no program to run: no command follows --";
    let finding = Finding::violation(Rule::NoProgram, text).with_field(subject.field()).with_suggestion(&[
        "specify a command: args: [run, --, PROGRAM, …]",
        "or add hooks/run to the package, or the key run to a ConfigMap listed in kubesup.dev/hooks",
    ]);
    if path.is_empty() {
        finding
    } else {
        finding.in_file(path.clone(), None)
    }
}

/// Reports service files whose changes the program is never notified of. A task does not outlive its files.
fn files_not_reloaded(package: &Package, settings: &Settings) -> Option<Finding> {
    let hooks = [Hook::FileUpdated, Hook::Reconfigure];
    let is_notified =
        settings.reconfigure.is_some() || hooks.iter().any(|hook| package.hooks.contains_key(hook));
    if settings.files.is_empty() || is_notified || settings.once {
        return None;
    }
    let text = "the program is not notified when a file from kubesup.dev/files changes, so it can keep using an expired certificate";
    let finding = Finding::violation(Rule::FilesNotReloaded, text);
    Some(
        finding
            .with_field("/metadata/annotations/kubesup.dev~1files")
            .with_suggestion(&[
                "set kubesup.dev/reconfigure to a reload method such as signal:HUP, or to restart",
                "or add a file-updated or reconfigure hook",
                "or, if the program watches its own files, set kubesup.dev/reconfigure: none",
            ]),
    )
}

/// Reports merge errors and schema violations in the program's configuration.
fn merged(package: &Package, state: &ClusterState) -> Vec<Finding> {
    let merged = match layers::merge(package, &state.inputs.config) {
        Ok(merged) => merged,
        Err(errors) => {
            let to_finding = |error: &layers::LayerError| {
                let finding = Finding::violation(Rule::Configuration, error.to_string());
                let key = error.key.as_ref().map(|key| format!(", key {key}"));
                let origin = format!("{}{}", error.object, key.unwrap_or_default());
                let line = error.position.map(|position| position.line);
                with_origin(finding, &origin, line)
            };
            return errors.iter().map(to_finding).collect();
        }
    };
    let validated = Renderer::default().validate(merged, package.schema.as_ref());
    let to_finding = |line| Finding::violation(Rule::Configuration, line);
    let lines = validated.err().unwrap_or_default().lines();
    lines.into_iter().map(to_finding).collect()
}

/// Reports invalid environment variables.
fn environment(state: &ClusterState) -> Vec<Finding> {
    let result = Environment::new(&state.inputs.env, &state.pod.container.variables);
    let errors = result.err().unwrap_or_default();
    let to_finding = |error: &EnvironmentError| {
        let finding = Finding::violation(Rule::Configuration, error.to_string());
        with_origin(finding, &error.object, None)
    };
    errors.iter().map(to_finding).collect()
}

fn rendered(package: &Package, state: &ClusterState, input: &PackageInput<'_>) -> Vec<Finding> {
    let result = Renderer::default().make(state, input.package, input.settings, input.paths);
    match result {
        Err(errors) => {
            let lines = errors.lines();
            let to_finding = |line| Finding::violation(Rule::Rendering, line);
            lines.into_iter().map(to_finding).collect()
        }
        Ok(revision) => {
            let hooks = package.hooks.iter();
            let shebang_findings = hooks.filter_map(|(hook, source)| {
                let text = revision.files.get(hook.path())?;
                check_shebang(source, text)
            });
            let unused = unused_file_modes(&revision.files, state, input.settings);
            let undefined = undefined_values(&revision.undefined, state);
            shebang_findings.chain(undefined).chain(unused).collect()
        }
    }
}

/// Reports the undefined values that templates print, except for variables that only the kubelet can resolve.
fn undefined_values(values: &[UndefinedValue], state: &ClusterState) -> Vec<Finding> {
    let container = &state.pod.container;
    let is_unresolved = |path: &str| {
        let Some((_, name)) = path.split_once("kube.env.") else {
            return false;
        };
        let name = name.trim_matches(['[', ']']);
        container.variables.contains(name) || !container.env_from.is_empty()
    };
    let to_finding = |value: &UndefinedValue| {
        let finding = Finding::violation(Rule::UndefinedValue, value.message())
            .with_suggestion(&value.suggestions());
        with_origin(finding, &value.origin, value.line)
    };
    values
        .iter()
        .filter(|value| !is_unresolved(&value.path))
        .map(to_finding)
        .collect()
}

/// Reports `file-modes` paths that match no file. Optional or label-selected objects disable this check, because they
/// can add files later.
fn unused_file_modes(
    rendered: &BTreeMap<String, String>,
    state: &ClusterState,
    settings: &Settings,
) -> Vec<Finding> {
    let service_files = settings.files.iter().map(|files| &files.object);
    let mut objects = settings.templates.iter().chain(service_files);
    if objects.any(|object| object.optional || object.label().is_some()) {
        return Vec::new();
    }
    let mut files: BTreeSet<&str> = rendered
        .keys()
        .filter_map(|path| path.split_once('/'))
        .filter(|(top, _)| *top != "hooks")
        .map(|(_, path)| path)
        .collect();
    files.extend(state.inputs.files.keys().map(String::as_str));
    let finding = |unused: String| {
        let path = unused.split('=').next().unwrap_or_default();
        let hint = keys::hint(path, files.iter().copied());
        let text = format!("file-modes: {unused} matches no file{hint}");
        let names: Vec<&str> = files.iter().copied().take(MAX_LISTED_FILES).collect();
        let suggestion = match (names.as_slice(), names.len() < files.len()) {
            ([], _) => "remove the entry: config/ and files/ are empty".to_owned(),
            (names, false) => format!("available files: {}", names.join(", ")),
            (names, true) => format!("available files include: {}", names.join(", ")),
        };
        Finding::violation(Rule::FileModes, text)
            .with_field("/metadata/annotations/kubesup.dev~1file-modes")
            .with_suggestion(&[suggestion])
    };
    let unused = settings.file_modes.unused(&files).into_iter();
    unused.map(finding).collect()
}

/// The maximum number of file names in a suggested fix.
const MAX_LISTED_FILES: usize = 10;

/// Checks that a hook has a valid shebang line.
fn check_shebang(source: &Source, text: &str) -> Option<Finding> {
    let shebang_error = shebang(text).err()?;
    let finding = Finding::violation(
        Rule::HookNotExecutable,
        format!("{}: {shebang_error}", source.origin),
    );
    Some(with_origin(finding, &source.origin, Some(1)))
}

fn overlay_finding(error: &OverlayError) -> Finding {
    let (rule, origin) = match error {
        OverlayError::UnknownHook { object, .. } => (Rule::UnknownHook, object),
        OverlayError::InvalidUtf8 { object, .. }
        | OverlayError::Path { object, .. }
        | OverlayError::UnknownDirectory { object, .. }
        | OverlayError::FileAndDirectory { object, .. } => (Rule::Package, object),
    };
    with_origin(Finding::violation(rule, error.to_string()), origin, None)
}

fn template_finding(error: &TemplateError) -> Finding {
    let rule = match error {
        TemplateError::OldPath { .. } => Rule::DeprecatedPathSyntax,
        _ => Rule::Template,
    };
    with_origin(
        Finding::violation(rule, error.to_string()),
        error.origin(),
        error.line(),
    )
}

/// Sets the location of a finding from a source's origin, which is a file or a key of an object.
fn with_origin(finding: Finding, origin: &str, line: Option<usize>) -> Finding {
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
        format!("/data/{}", segment(key))
    };
    let mut finding = finding.with_object(object).with_field(field);
    finding.place.line = line;
    finding
}
