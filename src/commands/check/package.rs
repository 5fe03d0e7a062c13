//! Loads a Pod's package for `kubesup check`, and builds the cluster state from the manifests.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use kubesup_check::rbac::{self, BOUND_LEASES, PodFeatures, Rule};
use kubesup_check::{Completeness, Finding, PackageInput, PostStop};
use kubesup_manifests::Objects;
use kubesup_render::package::{Package, overlay};
use kubesup_render::revision::Renderer;
use kubesup_render::template::names_replicas;
use kubesup_settings::Hook;
use kubesup_settings::{ObjectRef, Settings};
use kubesup_supervisor::package;

use super::super::container::Image;
use super::super::inspect::Inspected;
use super::super::local_inputs::observe;
use super::super::render::address;

/// The result of scanning a package.
pub(super) struct PackageScan {
    pub(super) findings: Vec<Finding>,
    /// The exports that the package requires, by bind name.
    pub(super) required_exports: BTreeMap<String, Vec<String>>,
    pub(super) post_stop: PostStop,
    /// Whether a template reads the leader of a bind, or `None` if unknown.
    pub(super) reads_leaders: Option<bool>,
}

impl PackageScan {
    /// Returns the required RBAC rules. Omits the rules for bound Leases if no template reads their leaders.
    pub(super) fn rules(&self, settings: &Settings, features: &PodFeatures) -> Vec<Rule> {
        let mut rules = rbac::rules(settings, features);
        rules.retain(|rule| rule.permission != BOUND_LEASES || self.reads_leaders != Some(false));
        rules
    }
}

/// Checks the package, and that the package renders with the objects in the manifests.
pub(super) fn scan(inspected: &Inspected, settings: &Settings, objects: &Objects) -> PackageScan {
    let mut result = PackageScan {
        findings: Vec::new(),
        required_exports: BTreeMap::new(),
        post_stop: PostStop::NotFound,
        reads_leaders: None,
    };
    let mut package = Package::default();
    if let Some(path) = &inspected.package {
        match package::read(path) {
            Ok(read) => {
                result
                    .findings
                    .extend(kubesup_check::directory_warnings(&read.warnings));
                package = read.package;
            }
            Err(errors) => {
                result
                    .findings
                    .extend(kubesup_check::directory_errors(&errors));
                return result;
            }
        }
    }
    if let Some(command) = overlay::command_hook(&inspected.program.command) {
        package.command = Some(command);
    }
    if package.hooks.contains_key(&Hook::PostStop) {
        result.post_stop = PostStop::Present;
    }
    let binds = package.metadata.binds.iter();
    result.required_exports = binds
        .chain(&package.metadata.binds_optional)
        .map(|bind| (bind.name.clone(), bind.exports.clone()))
        .collect();
    let base = kubesup_supervisor::apply_local_layers(
        &Ok(Arc::new(package)),
        &settings.name,
        inspected.environment.clone(),
        &kubesup_service::user_toml(settings),
    );
    let base = match base {
        Ok(base) => base,
        Err(errors) => {
            let lines = errors.lines().into_iter();
            let errors =
                lines.map(|line| Finding::violation(kubesup_check::Rule::Configuration, line));
            result.findings.extend(errors);
            return result;
        }
    };
    let observed_state = observe(inspected.store(), objects.clone());
    result
        .findings
        .extend(kubesup_check::file_conflicts(&observed_state.warnings));
    let state = observed_state.state;
    let is_complete = inspected.package.is_some() || inspected.program.image == Image::Unused;
    if is_complete && let Some(state) = &state {
        result.reads_leaders = Renderer::default().reads_leaders(state, &base, settings);
    }
    let findings = kubesup_check::check_package(
        &inspected.subject,
        &PackageInput {
            package: &base,
            completeness: if is_complete {
                Completeness::Complete
            } else {
                Completeness::Partial
            },
            state: state.as_deref(),
            settings,
            paths: &kubesup_service::paths(settings, address(settings)),
        },
    );
    result.findings.extend(findings);
    result
}

/// Returns whether a hooks ConfigMap contains a `post-stop` hook.
pub(super) fn post_stop(config_maps: &[ConfigMap], settings: &Settings) -> PostStop {
    let named = |map: &&ConfigMap| {
        let hooks = settings.hooks.iter();
        hooks
            .map(ObjectRef::name)
            .any(|name| name == map.metadata.name.as_deref())
    };
    let keys = config_maps.iter().filter(named);
    let mut keys = keys.flat_map(|map| map.data.iter().flatten());
    if keys.any(|(key, _)| Hook::named(key) == Some(Hook::PostStop)) {
        PostStop::Present
    } else {
        PostStop::NotFound
    }
}

/// Returns the rule for the Pod's StatefulSet if `min-members`, a template or a `pre-stop` hook needs the replica
/// count. Works even if other objects are missing.
pub(in crate::commands) fn stateful_set_rule(
    inspected: &Inspected,
    settings: &Settings,
    config_maps: &[ConfigMap],
) -> Option<Rule> {
    let name = kubesup_state::pod::stateful_set(&inspected.subject.pod)?;
    let in_package = || {
        let read = inspected
            .package
            .as_ref()
            .and_then(|path| package::read(path).ok());
        read.is_some_and(|read| {
            let Package { hooks, config, .. } = read.package;
            let mut sources = hooks.values().chain(config.values());
            hooks.contains_key(&Hook::PreStop) || sources.any(|source| names_replicas(&source.text))
        })
    };
    let in_config_map = |map: &ConfigMap| {
        let is_in = |references: &[ObjectRef]| {
            let name = map.metadata.name.as_deref();
            references.iter().any(|reference| reference.name() == name)
        };
        let has_hooks = is_in(&settings.hooks);
        let mut data = map.data.iter().flatten();
        (has_hooks || is_in(&settings.templates))
            && data.any(|(key, text)| {
                (has_hooks && Hook::named(key) == Some(Hook::PreStop)) || names_replicas(text)
            })
    };
    (settings.min_members.needs_replicas() || in_package() || config_maps.iter().any(in_config_map))
        .then(|| rbac::stateful_set(name.to_owned()))
}
