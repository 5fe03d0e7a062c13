//! Builds a [`RenderedConfig`] from the cluster state and a package, or returns all errors. This module performs no
//! I/O.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use kubesup_settings::paths::Paths;
use kubesup_settings::{Bind, Files, Settings, StartupLines, Topology};
use kubesup_state::{ClusterState, DEFAULT_PORT};

use crate::error::{ConfigErrorKind as Kind, ConfigErrors};
use crate::package::binds::Exports;
use crate::package::layers::{Layers, Overrides};
use crate::package::redaction::SecretPaths;
use crate::package::values::Values;
use crate::package::{
    Environment, Hook, Package, environment, layers, links, overlay, service_files,
};
use crate::restarts;
use crate::roles::{self, Role, Roles};
use crate::template::context::missing_port::{self, MissingPort};
use crate::template::undefined::{self, UndefinedRef, UndefinedValue, UnknownValues};
use crate::template::{
    self, Bound, Limits, PeerUse, Rendered, Strictness, Templates, context, introduced,
};
use crate::warning::RenderWarning;

/// A valid configuration and its rendered files.
#[derive(Debug, Clone)]
pub struct RenderedConfig {
    /// The package, overlaid with files from ConfigMaps.
    pub package: Arc<Package>,
    /// The merged configuration.
    pub cfg: serde_json::Value,
    /// The values from ConfigMaps and Secrets only, or `None` if they provide no layer.
    pub service_config: Option<serde_json::Value>,
    /// The paths of the values that come from Secrets.
    pub secret_paths: SecretPaths,
    /// The redacted values with their source layers, for the HTTP API.
    pub values: Arc<Values>,
    /// The rendered files, by path relative to the service directory.
    pub files: Arc<Files>,
    /// The files whose changes must reach the program: the rendered files, and the digests of the service files and
    /// the watched files. The watched files have absolute paths.
    pub tracked: Arc<Files>,
    /// The parts of the rendered files and the service files that `restart-if-changed` selects.
    pub startup_lines: StartupLines,
    /// The copies that have yet to pass the `check` hook, which tests the first one. Empty if the package has no such
    /// hook or staging was skipped.
    pub staged: Vec<StagedFiles>,
    /// The environment variables from ConfigMaps and Secrets for the program and its hooks.
    pub environment: Arc<Environment>,
    /// The values that a higher layer overrides.
    pub overrides: Overrides,
    /// The warnings for the operator.
    pub warnings: Vec<RenderWarning>,
    /// The ports of bound Services that are blank in the files, which can explain a failed check.
    pub blank_ports: Vec<MissingPort>,
    /// The undefined values of `cfg` that are blank in the files of any rendered role.
    blank_values: Vec<UndefinedRef>,
}

impl RenderedConfig {
    /// Rejects an edit that prints an undefined `cfg` value, unless the configuration before the edit does so too.
    ///
    /// `previous` renders that configuration with the same cluster state and roles. If that fails, the edit is a
    /// repair, and passes. So does every edit of a Habitat package or plan, which can rely on Habitat's empty string.
    pub fn reject_new_blanks(
        self,
        previous: impl FnOnce() -> Option<RenderedConfig>,
    ) -> Result<RenderedConfig, ConfigErrors> {
        let metadata = &self.package.metadata;
        if self.blank_values.is_empty() || metadata.installed || metadata.is_habitat_plan {
            return Ok(self);
        }
        let errors = previous().map(|previous| {
            introduced::find(&previous.blank_values, &self.blank_values, &self.package)
        });
        match errors {
            Some(errors) if !errors.is_empty() => {
                Err(ConfigErrors::located(Kind::Template, errors))
            }
            _ => Ok(self),
        }
    }
}

impl RenderedConfig {
    /// Returns whether the rendered files or the service files can have content from a Secret. `state` is the cluster
    /// state that was rendered.
    pub fn has_secret_content(&self, state: &ClusterState) -> bool {
        let has_secret_variables =
            self.environment.has_secrets() || state.pod.container.has_secret_variables();
        state.inputs.secret_files().next().is_some()
            || self.secret_paths.iter().next().is_some()
            || (self.secret_paths.in_context && has_secret_variables)
    }
}

/// The files for one run of the `check` hook. Their service paths point to the staging directory.
#[derive(Debug, Clone)]
pub struct StagedFiles {
    /// The files, by path relative to the staging directory.
    pub files: Arc<Files>,
    /// Whether the member has these files as the leader.
    pub is_leader: bool,
}

/// How a package uses the replica count of the Pod's StatefulSet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaUse {
    /// The package does not use the count.
    Unused,
    /// Only the `pre-stop` hook needs the count, so a render does not wait for it.
    StopReason,
    /// A template reads the count.
    Template,
}

/// Renders configurations. Caches the parsed templates while the package is unchanged.
#[derive(Debug, Default)]
pub struct Renderer {
    parsed: Option<Parsed>,
    /// The last undefined values, cached because finding the line numbers is slower than rendering.
    located: Option<Located>,
    limits: Limits,
    unknown: UnknownValues,
}

#[derive(Debug)]
struct Located {
    package: Arc<Package>,
    references: Vec<UndefinedRef>,
    values: Vec<UndefinedValue>,
}

#[derive(Debug)]
struct Parsed {
    package: Arc<Package>,
    strictness: Strictness,
    binds: Vec<Bind>,
    templates: Templates,
    install: Templates,
}

impl Renderer {
    /// Creates a renderer that another thread can cancel. While the flag is set, a render fails at its next block.
    pub fn cancelled_by(cancel: &Arc<AtomicBool>) -> Renderer {
        Renderer {
            limits: Limits {
                cancel: Arc::clone(cancel),
                ..Limits::default()
            },
            ..Renderer::default()
        }
    }

    /// Makes the renderer report no error or warning for the absence of the unknown values.
    #[must_use]
    pub fn allowing(self, unknown: UnknownValues) -> Renderer {
        Renderer {
            unknown,
            parsed: None,
            ..self
        }
    }

    /// Renders the configuration for this cluster state, or returns all errors.
    pub fn make(
        &mut self,
        state: &ClusterState,
        base: &Package,
        settings: &Settings,
        paths: &Paths,
    ) -> Result<RenderedConfig, ConfigErrors> {
        self.make_for(Roles::Current, state, base, settings, paths)
    }

    /// Renders like [`Renderer::make`], and also reports the errors and the undefined values of these roles.
    pub fn make_for(
        &mut self,
        roles: Roles,
        state: &ClusterState,
        base: &Package,
        settings: &Settings,
        paths: &Paths,
    ) -> Result<RenderedConfig, ConfigErrors> {
        let package = effective_package(base, state, settings)?;
        if package.run().is_none() {
            return Err(ConfigErrors::of(
                Kind::Package,
                [format!(
                    "no program to run: pass a command after --, add hooks/run to package {}, or list a ConfigMap with \
                     a run key in kubesup.dev/hooks",
                    package.metadata.name
                )],
            ));
        }
        let (limits, unknown) = (self.limits.clone(), self.unknown);
        let (layers, environment, parsed) = self.load(state, package, settings)?;
        let package = Arc::clone(&parsed.package);
        let input = context::Input {
            state,
            package: &package,
            settings,
            cfg: &layers.cfg,
            paths,
        };
        let mut secret_paths = layers.secret_paths();
        let named = parsed.templates.reach().named;
        if named.replicas
            && state.pod.stateful_set.is_some()
            && let Err(cause) = state.pod.desired_replicas()
        {
            return Err(ConfigErrors::of(
                Kind::Template,
                [format!(
                    "cannot render kube.replicas or kube.first_ordinal: {cause}"
                )],
            ));
        }
        // kubesup cannot determine which variables `envFrom` took from a Secret.
        secret_paths.in_context =
            named.env || (named.files && state.inputs.secret_files().next().is_some());
        let in_roles = match roles {
            Roles::All => parsed.validate_roles(&input, &secret_paths, &limits)?,
            Roles::Current => Vec::new(),
        };
        let mut rendered = parsed.render(&input, &secret_paths, &limits)?;
        for other in in_roles {
            rendered.merge(other);
        }
        let (files, references) = (Arc::new(rendered.files), rendered.absent);
        let mut known_links = settings.links.clone();
        known_links.retain(|link| !unknown.files || link.target.split('/').next() != Some("files"));
        let dangling_links = links::check(&known_links, &files, &state.inputs.files);
        if !dangling_links.is_empty() {
            return Err(ConfigErrors::of(Kind::Link, dangling_links));
        }
        let old_syntax = parsed
            .templates
            .old_syntax()
            .iter()
            .chain(parsed.install.old_syntax())
            .cloned();
        let mut warnings: Vec<_> = old_syntax.map(RenderWarning::OldSyntax).collect();
        let reads = parsed.templates.cfg_paths().iter();
        let reads = reads.chain(parsed.install.cfg_paths());
        let unused = layers.unused_keys(&package, &state.inputs.sources, reads);
        warnings.extend(unused.into_iter().map(RenderWarning::UnusedKey));
        let overrides = layers.overrides(&package);
        warnings.extend(overrides.warnings());
        warnings.extend(parsed.bind_warnings(state, settings));
        warnings.extend(rendered.shadowed.into_iter().map(RenderWarning::Shadowed));
        let mut blank_ports = parsed.missing_exports(state);
        blank_ports.retain(|port| references.iter().any(|it| it.path.ends_with(&port.name)));
        let undefined = self.locate(&package, references);
        warnings.extend(undefined.into_iter().map(RenderWarning::Undefined));
        let shadowed = environment::shadowed(&state.inputs.env, &state.pod.container.variables);
        warnings.extend(shadowed.map(RenderWarning::ShadowedVariables));
        if package.command.is_some() && package.hooks.contains_key(&Hook::Run) {
            warnings.push(RenderWarning::IgnoredCommand);
        }
        let mut tracked = service_files::with_digests(&files, &state.inputs.files);
        for (path, digest) in state.watched.iter() {
            Arc::make_mut(&mut tracked).insert(path.clone(), digest.clone());
        }
        let mut config = RenderedConfig {
            package,
            service_config: layers.service_config(),
            values: Arc::new(Values::of(&layers)),
            secret_paths,
            cfg: layers.cfg,
            tracked,
            startup_lines: StartupLines::default(),
            files,
            environment: Arc::new(environment.without(state.removed_variables())),
            staged: Vec::new(),
            overrides,
            warnings,
            blank_ports,
            blank_values: rendered.absent_cfg,
        };
        let (lines, mistake) = restarts::startup_lines(&config, state, settings);
        config.startup_lines = lines;
        config.warnings.extend(mistake);
        Ok(config)
    }

    /// Returns the errors that [`Renderer::make`] finds before it renders. Works with an incomplete package.
    pub fn check_inputs(
        &mut self,
        state: &ClusterState,
        base: &Package,
        settings: &Settings,
    ) -> Result<(), ConfigErrors> {
        let package = effective_package(base, state, settings)?;
        self.load(state, package, settings).map(drop)
    }

    /// Validates and parses each input. Collects all errors, so that the operator can fix them together.
    fn load(
        &mut self,
        state: &ClusterState,
        package: Package,
        settings: &Settings,
    ) -> Result<(Layers, Environment, &Parsed), ConfigErrors> {
        let files = service_files::check(&state.inputs.files);
        let environment = Environment::new(&state.inputs.env, &state.pod.container.variables);
        let layers = layers::merge(&package, &state.inputs.config)
            .map_err(|errors| ConfigErrors::located(Kind::Layer, errors));
        match (layers, environment, self.parse(package, settings)) {
            (Ok(layers), Ok(environment), Ok(parsed)) if files.is_empty() => {
                Ok((layers, environment, parsed))
            }
            (layers, environment, parsed) => {
                let mut errors = ConfigErrors::located(Kind::ServiceFile, files);
                errors.append(ConfigErrors::located(
                    Kind::Environment,
                    environment.err().unwrap_or_default(),
                ));
                errors.append(layers.err().unwrap_or_default());
                errors.append(parsed.err().unwrap_or_default());
                Err(errors)
            }
        }
    }

    /// Adds the staged files for the `check` hook to the configuration that was just rendered.
    ///
    /// With [`Roles::All`], the leader's files come first. A follower must not accept a revision with which it could
    /// not lead, or a rolling update would replace every Pod that can.
    pub fn stage(
        &mut self,
        mut config: RenderedConfig,
        roles: Roles,
        state: &ClusterState,
        settings: &Settings,
        paths: &Paths,
    ) -> Result<RenderedConfig, ConfigErrors> {
        if !config.package.hooks.contains_key(&Hook::Check) || settings.check.is_some() {
            return Ok(config);
        }
        let Some(parsed) = &self.parsed else {
            return Ok(config);
        };
        let may_be_promoted =
            settings.topology == Topology::Leader && !state.election.is_self_leader();
        let promoted = (roles == Roles::All && may_be_promoted)
            .then(|| roles::in_role(state, &config.package, Role::Leader));
        for state in promoted.iter().chain([state]) {
            let input = context::Input {
                state,
                package: &config.package,
                settings,
                cfg: &config.cfg,
                paths: &paths.staged(),
            };
            let rendered = parsed.render(&input, &config.secret_paths, &self.limits)?;
            let files = Arc::new(rendered.files);
            let is_leader = state.election.is_self_leader();
            config.staged.push(StagedFiles { files, is_leader });
        }
        config.staged.dedup_by(|a, b| a.files == b.files);
        Ok(config)
    }

    fn locate(
        &mut self,
        package: &Arc<Package>,
        references: Vec<UndefinedRef>,
    ) -> Vec<UndefinedValue> {
        if let Some(cached) = &self.located
            && Arc::ptr_eq(&cached.package, package)
            && cached.references == references
        {
            return cached.values.clone();
        }
        let values = undefined::locate(package, &references);
        self.located = Some(Located {
            package: Arc::clone(package),
            references,
            values: values.clone(),
        });
        values
    }

    /// Returns whether the templates read the leader of a bound group, or `None` if they do not parse.
    pub fn reads_leaders(
        &mut self,
        state: &ClusterState,
        base: &Package,
        settings: &Settings,
    ) -> Option<bool> {
        let package = effective_package(base, state, settings).ok()?;
        let parsed = self.parse(package, settings).ok()?;
        Some(parsed.templates.reach().bind == Bound::Leaders)
    }

    /// Returns how the templates and hooks use the EndpointSlices of the peer Service, or `None` if they do not parse.
    pub fn peer_use(
        &mut self,
        state: &ClusterState,
        base: &Package,
        settings: &Settings,
    ) -> Option<PeerUse> {
        let package = effective_package(base, state, settings).ok()?;
        Some(self.parse(package, settings).ok()?.templates.reach().peers)
    }

    /// Returns how the package uses the replica count, or `None` if the templates do not parse.
    pub fn replica_use(
        &mut self,
        state: &ClusterState,
        base: &Package,
        settings: &Settings,
    ) -> Option<ReplicaUse> {
        let package = effective_package(base, state, settings).ok()?;
        let parsed = self.parse(package, settings).ok()?;
        Some(if parsed.templates.reach().named.replicas {
            ReplicaUse::Template
        } else if parsed.package.hooks.contains_key(&Hook::PreStop) {
            ReplicaUse::StopReason
        } else {
            ReplicaUse::Unused
        })
    }

    fn parse(&mut self, package: Package, settings: &Settings) -> Result<&Parsed, ConfigErrors> {
        let strictness = if settings.strict {
            Strictness::Strict
        } else {
            Strictness::Lenient
        };
        let same = |parsed: &Parsed| {
            parsed.strictness == strictness
                && parsed.binds == settings.binds
                && *parsed.package == package
        };
        if !self.parsed.as_ref().is_some_and(same) {
            // Free the previous templates first, so that only one version is in memory.
            self.parsed = None;
            let (templates, install) = both(
                template::compile_within(&package, strictness, &self.limits),
                template::compile_install(&package, strictness, &self.limits),
            )
            .map_err(|errors| ConfigErrors::located(Kind::Template, errors))?;
            self.parsed = Some(Parsed {
                package: Arc::new(package),
                strictness,
                binds: settings.binds.clone(),
                templates: templates.with_binds(&settings.binds).allowing(self.unknown),
                install: install.allowing(self.unknown),
            });
        }
        self.parsed.as_ref().ok_or_else(|| {
            ConfigErrors::of(Kind::Internal, ["invariant: templates were just parsed"])
        })
    }
}

impl Parsed {
    /// Renders the templates in every role of a leader election, and returns the results without their files.
    fn validate_roles(
        &self,
        input: &context::Input<'_>,
        secret_paths: &SecretPaths,
        limits: &Limits,
    ) -> Result<Vec<Rendered>, ConfigErrors> {
        let reach = self.templates.reach();
        if input.settings.topology != Topology::Leader || !(reach.svc || reach.kube) {
            return Ok(Vec::new());
        }
        roles::render_each(input.state, input.package, |state| {
            let input = context::Input { state, ..*input };
            let mut rendered = self.render(&input, secret_paths, limits)?;
            rendered.files.clear();
            Ok(rendered)
        })
    }

    /// Returns a warning for each use of a bind that a change to its Service can break.
    fn bind_warnings(&self, state: &ClusterState, settings: &Settings) -> Vec<RenderWarning> {
        let mut warnings = Vec::new();
        for (bind, key) in self.templates.named_exports() {
            if key == DEFAULT_PORT
                && let Some(group) = state.binds.get(bind)
                && let Some(port) = Exports::of(group).port_by_order().cloned()
            {
                let bind = bind.clone();
                warnings.push(RenderWarning::PortByOrder { bind, port });
            }
        }
        for ((file, bind), used) in self.templates.bind_uses() {
            if restarts::for_file(file, &self.package, settings)
                && restarts::follows_pods(bind, *used, state, settings)
            {
                let (bind, file) = (bind.clone(), file.clone());
                warnings.push(RenderWarning::RestartingBind { bind, file });
            }
        }
        warnings
    }

    /// Returns the keys that a template names, although a member of their bind lacks them.
    fn missing_exports(&self, state: &ClusterState) -> Vec<MissingPort> {
        let find = |(bind, key): &(String, String)| missing_port::in_bind(state, bind, key);
        self.templates.named_exports().filter_map(find).collect()
    }

    /// Renders all templates, including those of the `install` hook.
    fn render(
        &self,
        input: &context::Input<'_>,
        secret_paths: &SecretPaths,
        limits: &Limits,
    ) -> Result<Rendered, ConfigErrors> {
        let build = || context::build(input, self.templates.reach());
        let render = |tree| self.templates.render(tree, secret_paths, limits);
        let rendered = render(build());
        let problems = |tree| render(tree).map(|it| it.absent);
        if !rendered.as_ref().is_ok_and(|it| it.absent.is_empty()) {
            let ports = missing_port::needed(&missing_port::of_members(input), build, problems);
            if let Some(state) = &ports.iter().find_map(|it| it.remove_members(input.state)) {
                return self.render(&context::Input { state, ..*input }, secret_paths, limits);
            }
            if !ports.is_empty() {
                return Err(ConfigErrors::of(Kind::Service, ports));
            }
        }
        let install = if self.install.is_empty() {
            Ok(Rendered::default())
        } else {
            self.install
                .render(context::install(input), secret_paths, limits)
        };
        let (mut rendered, install) = both(rendered, install).map_err(|errors| {
            let ports = missing_port::needed(&self.missing_exports(input.state), build, problems);
            let mut errors = ConfigErrors::located(Kind::Template, errors);
            errors.append(ConfigErrors::of(Kind::Service, ports));
            errors
        })?;
        rendered.merge(install);
        Ok(rendered)
    }
}

/// Overlays the package with files from ConfigMaps, and fills in metadata from the settings.
fn effective_package(
    base: &Package,
    state: &ClusterState,
    settings: &Settings,
) -> Result<Package, ConfigErrors> {
    let package = overlay::overlay(base, &state.inputs.overlay)
        .map_err(|errors| ConfigErrors::located(Kind::Package, errors))?;
    Ok(with_metadata(package, settings))
}

/// Returns both values, or the combined errors.
fn both<A, B, E>(a: Result<A, Vec<E>>, b: Result<B, Vec<E>>) -> Result<(A, B), Vec<E>> {
    match (a, b) {
        (Ok(a), Ok(b)) => Ok((a, b)),
        (a, b) => {
            let mut errors = a.err().unwrap_or_default();
            errors.extend(b.err().unwrap_or_default());
            Err(errors)
        }
    }
}

/// Fills in metadata from the settings. An installed package keeps its own metadata.
fn with_metadata(mut package: Package, settings: &Settings) -> Package {
    let metadata = &mut package.metadata;
    if metadata.installed {
        return package;
    }
    metadata.name.clone_from(&settings.name);
    if metadata.version.is_empty() || metadata.version == NO_VERSION {
        metadata.version.clone_from(&settings.version);
    }
    if metadata.origin.is_empty() {
        "kubesup".clone_into(&mut metadata.origin);
    }
    if metadata.release.is_empty() {
        metadata.release = "0".repeat(RELEASE_DIGITS);
    }
    package
}

/// The version of an unversioned package.
const NO_VERSION: &str = "0.0.0";

/// The length of a Habitat release, which is a timestamp with seconds.
const RELEASE_DIGITS: usize = 14;

#[cfg(test)]
mod tests {
    use kubesup_settings::{Key, Layer, Layers, Origin, load, resolve};

    use super::*;
    use crate::package::Source;

    fn settings() -> Settings {
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![Layer::new(Origin::Flag).with(Key::Name, "db")],
        };
        resolve(&layers, None).expect("settings")
    }

    /// Renders a package with these defaults, this template and a `check` hook.
    fn make(
        renderer: &mut Renderer,
        defaults: &str,
        template: &str,
    ) -> Result<RenderedConfig, ConfigErrors> {
        let source = |origin: &str, text: &str| Source {
            origin: origin.into(),
            text: text.into(),
        };
        let mut package = Package::default();
        package
            .hooks
            .insert(Hook::Run, source("run", "#!/bin/sh\n"));
        package.default_toml = Some(source("default.toml", defaults));
        package
            .config
            .insert("t".into(), source("config/t", template));
        package
            .hooks
            .insert(Hook::Check, source("check", "#!/bin/sh\n"));
        let (state, settings, paths) = (ClusterState::default(), settings(), Paths::default());
        let config = renderer.make(&state, &package, &settings, &paths)?;
        renderer.stage(config, Roles::All, &state, &settings, &paths)
    }

    #[test]
    fn value_and_template_errors_are_reported_together() {
        let problems = make(&mut Renderer::default(), "= =", "{{#if a}}")
            .expect_err("two")
            .lines();
        assert_eq!(problems.len(), 2, "{problems:#?}");
        assert!(problems[0].contains("default.toml") && problems[1].contains("config/t"));
    }

    #[test]
    fn edited_template_renders_for_service_and_staging() {
        let mut renderer = Renderer::default();
        for word in ["a", "a", "b"] {
            let template = format!("{word} {{{{pkg.svc_config_path}}}}");
            let config = make(&mut renderer, "", &template).expect("a revision");
            assert_eq!(config.files["config/t"], format!("{word} config"));
            let staged = &config.staged[0].files;
            assert_eq!(staged["config/t"], format!("{word} .staged/config"));
        }
    }
}
