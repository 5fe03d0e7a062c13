//! Gathers the inputs that `kubesup run` would have in each container, and runs the checks.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kubesup_check::{
    CheckedContainer, Completeness, DeployedFiles, ExternalSecrets, Finding, Report, Rule,
    Severity, Target,
};
use kubesup_manifests::generator::{self, DefectiveFile};
use kubesup_manifests::{LoadError, ManifestError, ObjectIndex};
use kubesup_render::package::{Package, overlay};
use kubesup_settings::ignored_files::is_ignored_file;
use walkdir::WalkDir;

use crate::commands::container::Image;
use crate::commands::inspect::{Inspected, LoadedManifests};
use crate::commands::local_inputs::observe;
use crate::commands::render::{address, time_limit};
use crate::package::{Directory, apply_local_layers};

/// Checks the manifests that were loaded from `paths`.
pub(super) fn report(loaded: LoadedManifests, paths: &[PathBuf]) -> Report {
    let LoadedManifests {
        objects,
        manifests,
        users,
        errors,
    } = loaded;
    let mut findings: Vec<Finding> = errors.iter().map(load_error).collect();
    let users = match users {
        // The Pod or its objects may be in a manifest that failed to load.
        _ if !errors.is_empty() => Vec::new(),
        Ok(users) => users,
        Err(no_subject) => {
            findings.push(no_subject);
            Vec::new()
        }
    };
    for path in paths {
        let files = if errors.is_empty() {
            generator::altered_files(path, &objects.config_maps)
        } else {
            generator::ambiguous_files(path)
        };
        findings.extend(files.iter().map(changed_file));
    }
    findings.extend(objects.strict_errors.iter().map(strict_error));
    for notice in &objects.notices {
        findings.push(Finding::new(Rule::NotChecked, notice));
    }
    findings.extend(kubesup_check::misplaced_settings(&manifests));
    for user in &users {
        if let Some(settings) = &user.resolved.settings {
            let subject = &user.subject;
            findings.extend(kubesup_check::workload_role(subject, settings, &manifests));
            findings.extend(kubesup_check::hidden_token(subject, &manifests));
            findings.extend(kubesup_check::large_group_role(
                subject, settings, &manifests,
            ));
        }
    }
    let (index, mut service_files) = (ObjectIndex::new(&objects), DeployedFiles::default());
    let packages: Vec<_> = users
        .iter()
        .filter_map(|user| check_container(user, &index, &mut service_files, &mut findings))
        .collect();
    // After an error, a package may be unknown, and all of its files would seem unlisted.
    if !packages.is_empty()
        && findings
            .iter()
            .all(|finding| finding.severity != Severity::Error)
    {
        for path in paths
            .iter()
            .flat_map(|path| kubesup_manifests::projects(path))
        {
            let directory = path.join("files");
            findings.extend(kubesup_check::unlisted_live_files(
                &directory,
                &files_in(&directory),
                &service_files,
            ));
            if let Ok(project) = Directory::local(path).read() {
                findings.extend(kubesup_check::unlisted_files(&project.package, &packages));
            }
        }
    }
    manifests.locate(&mut findings);
    let checked = |user: &Inspected| CheckedContainer {
        object: user.name(),
        settings: user.resolved.effective.clone(),
    };
    Report::new(users.iter().map(checked).collect(), findings)
}

/// Returns the relative path of each file under a directory, except for the files of editors.
fn files_in(directory: &Path) -> BTreeSet<String> {
    let entries = WalkDir::new(directory).min_depth(1).into_iter();
    entries
        .filter_entry(|entry| !is_ignored_file(&entry.file_name().to_string_lossy()))
        .flatten()
        .filter(|entry| entry.path().is_file())
        .filter_map(|entry| {
            Some(
                entry
                    .path()
                    .strip_prefix(directory)
                    .ok()?
                    .to_str()?
                    .to_owned(),
            )
        })
        .collect()
}

/// Adds the findings for one container, and the paths of its service files. Returns its package with the live templates
/// and hooks, if all are known.
fn check_container(
    user: &Inspected,
    index: &ObjectIndex<'_>,
    service_files: &mut DeployedFiles,
    findings: &mut Vec<Finding>,
) -> Option<Package> {
    findings.extend(user.resolved.findings.clone());
    let settings = user.resolved.settings.as_ref()?;
    let pod_layer = user.resolved.pod_layer.as_ref()?;
    let mut objects = index.named_by(&user.subject.pod, settings);
    let mut environment = objects.environment(&user.identity());
    environment.extend(user.environment.clone());
    let missing_keys = objects.missing_keys(&user.identity(), &environment);
    if !ExternalSecrets::of(&objects, settings, &missing_keys)
        .names
        .is_empty()
    {
        index.add_secret_names(&mut objects, &user.namespace);
    }
    let directory = user.package(&objects.config_maps);
    let completed = kubesup_check::with_external_secrets(&objects, settings);
    let observed = observe(user.store(), completed);
    if let Some(state) = &observed.state {
        service_files
            .paths
            .extend(state.inputs.files.keys().cloned());
        service_files.has_path_keys |= settings.files.iter().any(|it| it.has_path_keys);
    }
    let base = read_package(directory.as_ref(), user, findings).and_then(|package| {
        let pod = observed.pod.as_deref();
        let user_toml = kubesup_service::user_toml(settings);
        apply_local_layers(&Ok(package), &settings.name, environment, pod, &user_toml)
            .inspect_err(|errors| findings.extend(kubesup_check::configuration_errors(errors)))
            .ok()
    });
    let is_complete = directory.is_some() || user.program.image == Image::Unused;
    time_limit::run(|cancel| {
        let target = Target {
            subject: &user.subject,
            namespace: &user.namespace,
            settings,
            layers: &user.layers,
            pod_layer,
            objects: &objects,
            observed: &observed,
            missing_keys: &missing_keys,
            base: base.as_deref(),
            completeness: if is_complete {
                Completeness::Complete
            } else {
                Completeness::Partial
            },
            paths: &kubesup_service::paths(settings, address(settings)),
            cancel,
        };
        findings.extend(kubesup_check::check(&target));
        target.package()
    })
}

/// Returns the package with the container's command. Adds the errors and warnings to `findings`.
fn read_package(
    directory: Option<&Directory>,
    user: &Inspected,
    findings: &mut Vec<Finding>,
) -> Option<Arc<Package>> {
    let mut package = match directory.map(Directory::read) {
        None => Package::default(),
        Some(Ok(read)) => {
            findings.extend(kubesup_check::directory_warnings(&read.warnings));
            read.package
        }
        Some(Err(errors)) => {
            findings.extend(kubesup_check::directory_errors(&errors));
            return None;
        }
    };
    if let Some(command) = overlay::command_hook(&user.program.command) {
        package.command = Some(command);
    }
    Some(Arc::new(package))
}

fn changed_file(file: &DefectiveFile) -> Finding {
    Finding::new(Rule::ChangedFile, file.to_string()).in_file(file.path.display().to_string())
}

fn load_error(error: &LoadError) -> Finding {
    match error {
        LoadError::Read { path: file, .. } | LoadError::Empty { file, .. } => {
            Finding::new(Rule::Manifest, error.to_string()).in_file(file)
        }
        LoadError::Syntax {
            file, error: cause, ..
        } => Finding {
            line: cause.line(),
            ..Finding::new(Rule::Manifest, error.to_string()).in_file(file)
        },
        LoadError::Invalid(error) => manifest_error(Rule::Manifest, error),
        LoadError::SeveralPods { .. } | LoadError::NoSuchPod { .. } => {
            Finding::new(Rule::NoPod, error.to_string())
        }
    }
}

/// Converts an error that strict API server validation would report.
fn strict_error(error: &ManifestError) -> Finding {
    // An error without a field concerns `kind` or `apiVersion`.
    if error.error.field.is_empty() {
        manifest_error(Rule::Manifest, error)
    } else {
        manifest_error(Rule::UnknownField, error)
    }
}

fn manifest_error(rule: Rule, error: &ManifestError) -> Finding {
    let field = &error.error.field;
    Finding {
        object: error.object.clone(),
        key: (!field.is_empty()).then(|| field.clone()),
        ..Finding::new(rule, error.error.to_string()).in_file(&error.file)
    }
}
