//! Renders one version of a workload, and formats its differences from another version.
//!
//! The printed files come from a second render in which placeholders replace all Secret values. Searching the real
//! files for those values would miss any value that a template encodes or escapes.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kubesup_manifests::Objects;
use kubesup_render::package::redaction::REDACTED;
use kubesup_render::package::{Environment, Package, layers, variables};
use kubesup_render::revision::{RenderedConfig, Renderer};
use kubesup_render::template::undefined::UndefinedValue;
use kubesup_render::template::{Bound, Reach};
use kubesup_settings::Files;
use kubesup_settings::paths::Paths;
use kubesup_settings::{Keys, ObjectKind, OnExit, Reconfigure, Rollout, Settings};
use kubesup_state::{ClusterState, Inputs, References, Sensitivity};
use similar::TextDiff;

use super::watched::WatchedFiles;
use crate::app::source::PackageSource;
use crate::commands::container::{self, Image};
use crate::commands::inspect::Inspected;
use crate::commands::local_inputs::observe;
use crate::commands::render::address;

/// The placeholder for a Secret value that differs from the previous version.
const CHANGED: &str = "<redacted, changed>";

/// The file name under which the diff shows the environment variables.
const ENVIRONMENT: &str = "environment";

/// The value of `pkg.path` in both versions. The local directories say nothing about the path in the image.
const PACKAGE_PATH: &str = "/package";

/// A container that runs kubesup, with the cluster state that it would observe.
pub(super) struct Version {
    pub(super) user: Inspected,
    /// The inputs of a render, or the reasons why kubesup cannot build them.
    pub(super) observed: Result<Observed, Vec<String>>,
    /// One line for each input that a placeholder replaces.
    pub(super) assumptions: Vec<String>,
}

/// The inputs of a render.
pub(super) struct Observed {
    state: Arc<ClusterState>,
    settings: Arc<Settings>,
    package: Package,
    watched: WatchedFiles,
    /// The parts of the context that the templates read, or `None` if the templates do not parse.
    reach: Option<Reach>,
}

impl Observed {
    fn new(
        user: &Inspected,
        objects: Objects,
        assumptions: &mut Vec<String>,
    ) -> Result<Observed, Vec<String>> {
        if user.subject.not_injected.is_some() {
            return Err(user.problems());
        }
        let container = container::read(&user.subject);
        let objects = objects.scoped_to(user.subject.pod.clone());
        let watched = WatchedFiles::new(user, &objects);
        let observed = observe(user.store(), objects);
        let mut problems = observed.problem_lines();
        problems.extend(container.findings.into_iter().map(|error| error.message));
        if !problems.is_empty() {
            return Err(problems);
        }
        let (state, settings) = observed.state.zip(observed.settings).ok_or(problems)?;
        // Omit the caller's variables, which can be the credentials of a CI job.
        let mut environment = container.environment;
        let layer_names = [
            variables::name(&settings.name),
            variables::CFG_VARIABLE.to_owned(),
        ];
        let env = user
            .subject
            .manifest()
            .and_then(|own| own.env.clone())
            .into_iter()
            .flatten();
        let unresolved: Vec<String> = env
            .filter_map(|variable| variable.value_from.and(Some(variable.name)))
            .collect();
        // A placeholder is not a valid configuration layer.
        for name in unresolved.iter().filter(|name| !layer_names.contains(name)) {
            environment.insert(name.clone(), REDACTED.to_owned());
        }
        let mut source = PackageSource {
            directory: user.package.clone(),
            command: user.program.command.clone(),
            environment: environment.clone(),
            ..PackageSource::default()
        };
        let mut package = Arc::unwrap_or_clone(
            kubesup_supervisor::apply_local_layers(
                &source.read(),
                &settings.name,
                environment,
                &kubesup_service::user_toml(&settings),
            )
            .map_err(|errors| errors.lines())?,
        );
        if user.package.is_some() {
            PACKAGE_PATH.clone_into(&mut package.metadata.path);
        }
        let reach = Renderer::default().reach(&state, &package, &settings);
        let reads_env = reach.is_some_and(|reach| reach.named.env);
        for name in unresolved {
            if reads_env || layer_names.contains(&name) {
                assumptions.push(format!(
                    "assuming that the value of {name} has no effect: kubesup diff does not resolve valueFrom"
                ));
            }
        }
        if reads_env && !state.pod.container.env_from.is_empty() {
            assumptions.push(
                "assuming that envFrom has no effect: kubesup diff does not resolve it".to_owned(),
            );
        }
        Ok(Observed {
            state,
            settings,
            package,
            watched,
            reach,
        })
    }

    /// Returns the revision ID without its suffix, which depends on Secrets that kubesup may not have.
    pub(super) fn revision(&self) -> &str {
        self.state.inputs.revision.config_maps()
    }

    /// Returns whether a template or a configuration layer has an error that no further input can fix.
    pub(super) fn is_malformed(&self) -> bool {
        self.reach.is_none() || layers::merge(&self.package, &self.state.inputs.config).is_err()
    }

    /// Returns whether the program runs to completion, and therefore receives no updates.
    pub(super) fn is_task(&self) -> bool {
        let exits = self.settings.on_exit == OnExit::Exit;
        self.settings.once || (exits && self.state.pod.container.is_task)
    }

    /// Returns the package without the local paths of its files.
    fn package_content(&self) -> Package {
        let mut package = self.package.clone();
        let files = [
            &mut package.default_toml,
            &mut package.schema,
            &mut package.install,
        ];
        let files = files
            .into_iter()
            .flatten()
            .chain(package.hooks.values_mut())
            .chain(package.config.values_mut());
        for file in files.chain(package.config_install.values_mut()) {
            file.origin.clear();
        }
        package
    }
}

impl Version {
    pub(super) fn new(user: Inspected, objects: Objects) -> Version {
        let mut assumptions = Vec::new();
        Version {
            observed: Observed::new(&user, objects, &mut assumptions),
            user,
            assumptions,
        }
    }

    /// Creates a version with a placeholder for each referenced Secret that is not in `defined`. Manifests in a
    /// repository usually omit their Secrets.
    pub(super) fn with_placeholders(
        user: Inspected,
        mut objects: Objects,
        defined: &[Secret],
    ) -> Version {
        let references = user
            .resolved
            .settings
            .as_ref()
            .map(References::of)
            .unwrap_or_default();
        let secrets = references
            .iter()
            .filter(|(_, kind, _)| *kind == ObjectKind::Secret);
        let mut names: BTreeSet<&str> =
            secrets.filter_map(|(_, _, object)| object.name()).collect();
        for secret in defined {
            if secret
                .namespace()
                .is_none_or(|other| other == user.namespace)
            {
                names.remove(secret.name_any().as_str());
            }
        }
        let mut assumptions = Vec::new();
        for name in names {
            let mut secret = Secret::default();
            secret.metadata.name = Some(name.to_owned());
            for variable in &references.env {
                if let Keys::One { key, .. } = &variable.selection
                    && (variable.kind, variable.object.name()) == (ObjectKind::Secret, Some(name))
                {
                    let data = secret.string_data.get_or_insert_default();
                    data.insert(key.clone(), REDACTED.to_owned());
                }
            }
            objects.secrets.push(secret);
            assumptions.push(format!(
                "assuming that Secret {}/{name} exists and has no effect: add it to both versions, with example values",
                user.namespace
            ));
        }
        let mut version = Version::new(user, objects);
        version.assumptions.extend(assumptions);
        version
    }

    pub(super) fn name(&self) -> String {
        self.user.name()
    }

    /// Returns whether both versions describe one container. An unknown container matches any in its workload.
    pub(super) fn is_same_container(&self, other: &Version) -> bool {
        let (one, other) = (&self.user.subject, &other.user.subject);
        let names = one.container.as_ref().zip(other.container.as_ref());
        one.object == other.object && names.is_none_or(|(one, other)| one == other)
    }

    /// Returns whether the Pod changes in a way that requires a new Pod.
    pub(super) fn replaces_pods_of(&self, before: &Version) -> bool {
        let (old, new) = (&before.user.subject.pod, &self.user.subject.pod);
        let is_workload = !self.user.subject.template_pointer.is_empty();
        let (old_metadata, new_metadata) = (&old.metadata, &new.metadata);
        let has_same_metadata = [
            (&old_metadata.labels, &new_metadata.labels),
            (&old_metadata.annotations, &new_metadata.annotations),
        ]
        .iter()
        .all(|(old, new)| old.iter().flatten().eq(new.iter().flatten()));
        old.spec != new.spec || (is_workload && !has_same_metadata)
    }

    /// Returns whether the first Pod of a rollout restarts its program for an edit that the other Pods reload.
    pub(super) fn restarts_canary(&self) -> bool {
        self.user
            .resolved
            .settings
            .as_ref()
            .is_some_and(|settings| {
                self.user.subject.is_replicated
                    && settings.rollout == Rollout::Canary
                    && matches!(settings.reconfigure, Some(Reconfigure::Signal(_)))
            })
    }

    /// Returns whether a real Pod can select template branches that the preview does not select.
    pub(super) fn is_partial(&self) -> bool {
        let varies =
            |reach: Reach| reach.sys || reach.svc || reach.kube || reach.bind != Bound::Nothing;
        let reach = self
            .observed
            .as_ref()
            .ok()
            .and_then(|observed| observed.reach);
        !self.assumptions.is_empty() || reach.is_none_or(varies)
    }

    /// Returns whether both versions are valid, and render the same files in every Pod.
    pub(super) fn has_same_inputs(&self, other: &Version) -> bool {
        let (Ok(one), Ok(other)) = (&self.observed, &other.observed) else {
            return false;
        };
        // The revision IDs can differ, because they depend on the UIDs of Secrets.
        let (ours, theirs) = (&one.state.inputs, &other.state.inputs);
        one.state.has_same_cluster_state(&other.state)
            && one.package_content() == other.package_content()
            && (&ours.config, &ours.overlay) == (&theirs.config, &theirs.overlay)
            && (&ours.files, &ours.env) == (&theirs.files, &theirs.env)
            && ours.mounted == theirs.mounted
            && one.watched.real == other.watched.real
    }

    /// Returns whether the image may contain a package that is not available locally.
    pub(super) fn lacks_package(&self) -> bool {
        self.user.package.is_none() && self.user.program.image != Image::Unused
    }

    /// Returns a warning for each undefined value that the templates print, and for each ignored annotation.
    ///
    /// An input that a placeholder replaces can define values. With placeholders, only new references are reported.
    pub(super) fn warnings(&self, before: Option<&Version>) -> Vec<String> {
        let mut values = self.undefined_values();
        if let Some(before) = before
            && !self.assumptions.is_empty()
        {
            let previous = before.undefined_values();
            values.retain(|value| previous.iter().all(|old| old.path != value.path));
        }
        let warning = |value: &UndefinedValue| format!("warning: {value}");
        let mut warnings: Vec<String> = values.iter().map(warning).collect();
        // An injected kubesup ignores invalid annotations.
        if self
            .observed
            .as_ref()
            .is_ok_and(|observed| observed.settings.injection.is_some())
        {
            warnings.extend(
                self.user
                    .problems()
                    .iter()
                    .map(|line| format!("warning: {line}")),
            );
        }
        warnings
    }

    fn undefined_values(&self) -> Vec<UndefinedValue> {
        if self.lacks_package() {
            return Vec::new();
        }
        self.render()
            .map(|render| render.config.undefined)
            .unwrap_or_default()
    }

    pub(super) fn render(&self) -> Result<Render<'_>, Vec<String>> {
        let Observed {
            state,
            settings,
            package,
            watched,
            ..
        } = self.observed.as_ref().map_err(Clone::clone)?;
        let paths = kubesup_service::paths(settings, address(settings));
        let mut config = Renderer::default()
            .make(state, package, settings, &paths)
            .map_err(|errors| errors.lines())?;
        Arc::make_mut(&mut config.tracked).extend(watched.real.clone());
        Ok(Render {
            watched,
            state,
            settings,
            paths,
            config,
        })
    }
}

/// A valid version and its rendered files.
pub(super) struct Render<'a> {
    watched: &'a WatchedFiles,
    state: &'a ClusterState,
    pub(super) settings: &'a Settings,
    paths: Paths,
    pub(super) config: RenderedConfig,
}

impl Render<'_> {
    /// Returns a unified diff of each file that differs from `before`, and of the environment.
    pub(super) fn differences(&self, before: Option<&Render<'_>>) -> String {
        let old_real = before.map(Render::real_files).unwrap_or_default();
        let old_shown = before
            .map(|old| old.redacted_files(None))
            .unwrap_or_default();
        let (new_real, new_shown) = (self.real_files(), self.redacted_files(before));
        let mut output = String::new();
        let paths: BTreeSet<&String> = old_real.keys().chain(new_real.keys()).collect();
        for path in paths {
            if old_real.get(path) == new_real.get(path) {
                continue;
            }
            // Returns the header and the text of one side. The text is `None` if it cannot be redacted.
            let side = |name: &str, real: &Files, shown: &Files| {
                if real.contains_key(path) {
                    (
                        format!("{name}/{}", path.trim_start_matches('/')),
                        shown.get(path).cloned(),
                    )
                } else {
                    ("/dev/null".to_owned(), Some(String::new()))
                }
            };
            let (old_name, old) = side("before", &old_real, &old_shown);
            let (new_name, new) = side("after", &new_real, &new_shown);
            let hunks = match old.zip(new) {
                Some((old, new)) if old != new => {
                    TextDiff::from_lines(&old, &new).unified_diff().to_string()
                }
                Some(_) if old_real.contains_key(path) != new_real.contains_key(path) => {
                    String::new()
                }
                _ => "(the difference is hidden because it depends on a Secret)\n".to_owned(),
            };
            // Writing to a `String` cannot fail.
            let _ = write!(output, "--- {old_name}\n+++ {new_name}\n{hunks}");
        }
        output
    }

    /// Returns the files that determine the action. The content is only for comparison.
    fn real_files(&self) -> Files {
        let mut files = Files::clone(&self.config.tracked);
        if !self.config.environment.is_empty() {
            let digest = format!("{:?}", self.config.environment.digest().0);
            files.insert(ENVIRONMENT.to_owned(), digest);
        }
        files
    }

    /// Returns the printable files. Omits the rendered files if the templates fail with placeholders.
    fn redacted_files(&self, before: Option<&Render<'_>>) -> Files {
        let placeholder = |is_changed| if is_changed { CHANGED } else { REDACTED };
        let mut cfg = self.config.cfg.clone();
        for pointer in self.config.secret_paths.iter() {
            if let Some(value) = cfg.pointer_mut(pointer) {
                let old = before.and_then(|old| old.config.cfg.pointer(pointer));
                *value = placeholder(old.is_some_and(|old| old != value)).into();
            }
        }
        let mut inputs = Inputs::clone(&self.state.inputs);
        for (name, file) in &mut inputs.files {
            if file.sensitivity == Sensitivity::Secret {
                let old = before.and_then(|old| old.state.inputs.files.get(name));
                let text = placeholder(old.is_some_and(|old| old.content != file.content));
                file.content = format!("{text}\n").into_bytes().into();
            }
        }
        for (name, variable) in &mut inputs.env {
            if variable.sensitivity == Sensitivity::Secret {
                let old = before.and_then(|old| old.state.inputs.env.get(name));
                let text = placeholder(old.is_some_and(|old| old.value != variable.value));
                variable.value = variable.value.as_ref().map(|_| text.into());
            }
        }
        let state = ClusterState {
            inputs: Arc::new(inputs),
            ..self.state.clone()
        };
        let rendered = Renderer::preview(&self.config, &cfg, &state, self.settings, &self.paths);
        let mut files = rendered.map(Arc::unwrap_or_clone).unwrap_or_default();
        files.extend(self.watched.printable.clone());
        let mut verbatim = Vec::new();
        for (name, file) in &state.inputs.files {
            verbatim.push((format!("files/{name}"), &file.content));
        }
        for (mount, mounted) in self.settings.mounts().iter().zip(&*self.config.mounts) {
            let directory = mount.mount_path.trim_end_matches('/');
            for (name, file) in mounted {
                verbatim.push((format!("{directory}/{name}"), &file.content));
            }
        }
        for (path, content) in verbatim {
            let digest = self.config.tracked.get(&path).map_or("", String::as_str);
            let binary = |_| format!("<binary data with SHA-256 {digest}>\n");
            let text = String::from_utf8(content.to_vec()).unwrap_or_else(binary);
            files.insert(path, text);
        }
        let environment = Environment::new(&state.inputs.env, &state.pod.container.variables);
        let text = files.entry(ENVIRONMENT.to_owned()).or_default();
        for (name, value) in environment.unwrap_or_default().iter() {
            let _ = writeln!(text, "{name}={}", String::from_utf8_lossy(value));
        }
        files
    }
}
