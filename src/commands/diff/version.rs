//! Renders one version of a workload, and formats its differences from another version.
//!
//! The printed files come from a second render in which placeholders replace all Secret values. Searching the real
//! files for those values would miss any value that a template encodes or escapes.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use kube::ResourceExt as _;
use kubesup_common::Files;
use kubesup_common::paths::Paths;
use kubesup_common::settings::Settings;
use kubesup_manifests::Objects;
use kubesup_render::package::Environment;
use kubesup_render::package::redaction::REDACTED;
use kubesup_render::revision::{RenderedConfig, Renderer};
use kubesup_state::{ClusterState, Inputs, Sensitivity};
use similar::TextDiff;

use crate::app::source::PackageSource;
use crate::commands::container;
use crate::commands::inspect::Inspected;
use crate::commands::local_inputs::observe;
use crate::commands::render::address;

/// The placeholder for a Secret value that differs from the previous version.
const CHANGED: &str = "<redacted, changed>";

/// The file name under which the diff shows the environment variables.
const ENVIRONMENT: &str = "environment";

/// A container that runs kubesup, with the cluster state that it would observe.
pub(super) struct Version {
    pub(super) user: Inspected,
    /// The cluster state and the settings, or the reasons why kubesup cannot build them.
    pub(super) observed: Result<(Arc<ClusterState>, Arc<Settings>), Vec<String>>,
}

impl Version {
    pub(super) fn new(user: Inspected, objects: Objects) -> Version {
        let observed = observe(user.store(), objects.scoped_to(user.subject.pod.clone()));
        let is_valid = observed.problems.is_empty();
        let valid = observed.state.zip(observed.settings).filter(|_| is_valid);
        Version {
            user,
            observed: valid.ok_or(observed.problems),
        }
    }

    pub(super) fn name(&self) -> String {
        self.user.name()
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

    /// Returns whether files outside the cluster state can also reload the program.
    pub(super) fn watches_mounts(&self) -> bool {
        let label = self.user.subject.pod.labels().get("kubesup.dev/inject");
        let watches = |(_, settings): &(_, Arc<Settings>)| !settings.watch.is_empty();
        label.is_some_and(|value| value != "false") || self.observed.as_ref().is_ok_and(watches)
    }

    /// Returns whether both versions render the same files with any package.
    pub(super) fn has_same_inputs(&self, other: &Version) -> bool {
        let (Ok((one, _)), Ok((other, _))) = (&self.observed, &other.observed) else {
            return self.observed.as_ref().err() == other.observed.as_ref().err();
        };
        // The revision IDs can differ, because they depend on the UIDs of Secrets.
        let (ours, theirs) = (&one.inputs, &other.inputs);
        one.has_same_cluster_state(other)
            && (&ours.config, &ours.overlay) == (&theirs.config, &theirs.overlay)
            && (&ours.files, &ours.env) == (&theirs.files, &theirs.env)
    }

    pub(super) fn render(&self) -> Result<Render<'_>, Vec<String>> {
        let (state, settings) = self.observed.as_ref().map_err(Clone::clone)?;
        // Omit the caller's variables, which can be the credentials of a CI job.
        let environment = container::read(&self.user.subject).environment;
        let mut source = PackageSource {
            directory: self.user.package.clone(),
            command: self.user.program.command.clone(),
            environment: environment.clone(),
            ..PackageSource::default()
        };
        let base = kubesup_supervisor::apply_local_layers(
            &source.read(),
            &settings.name,
            environment,
            &kubesup_service::user_toml(settings),
        )?;
        let paths = kubesup_service::paths(settings, address(settings));
        let config = Renderer::default().make(state, &base, settings, &paths)?;
        Ok(Render {
            state,
            settings,
            paths,
            config,
        })
    }
}

/// A valid version and its rendered files.
pub(super) struct Render<'a> {
    state: &'a ClusterState,
    pub(super) settings: &'a Settings,
    paths: Paths,
    pub(super) config: RenderedConfig,
}

impl Render<'_> {
    /// Returns a unified diff of each file that differs from `before`, and of the environment.
    pub(super) fn differences(&self, before: Option<&Render<'_>>) -> String {
        let old_real = before.map(Render::real_files).unwrap_or_default();
        let old_shown = before.map(|old| old.redacted_files(None));
        let old_shown = old_shown.unwrap_or_default();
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
                    (format!("{name}/{path}"), shown.get(path).cloned())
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
        for (name, file) in &state.inputs.files {
            let path = format!("files/{name}");
            let digest = self.config.tracked.get(&path).map_or("", String::as_str);
            let binary = |_| format!("<binary data with SHA-256 {digest}>\n");
            let text = String::from_utf8(file.content.to_vec()).unwrap_or_else(binary);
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
