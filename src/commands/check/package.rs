//! Loads a Pod's package for `kubesup check`, and builds the cluster state from the manifests.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;

use super::super::container::Image;
use super::super::inspect::Inspected;
use super::super::offline::observe;
use super::super::render::address;
use kubesup_check::rbac::{self, BOUND_LEASES, Facts, Rule};
use kubesup_check::{Configured, Finding, PostStop, Seen};
use kubesup_common::Hook;
use kubesup_common::settings::{ObjectRef, Settings};
use kubesup_manifests::Objects;
use kubesup_render::package::{Package, overlay};
use kubesup_render::revision::Renderer;
use kubesup_state::{Fold, PodIdentity, View};
use kubesup_supervisor::package;

/// The result of scanning a package.
pub(super) struct Looked {
    pub(super) findings: Vec<Finding>,
    /// The exports that the package requires, by bind name.
    pub(super) wanted_exports: BTreeMap<String, Vec<String>>,
    pub(super) post_stop: PostStop,
    /// Whether a template reads the leader of a bind, or `None` if unknown.
    pub(super) reads_leaders: Option<bool>,
}

impl Looked {
    /// Returns the required RBAC rules. Omits the rules for bound Leases if no template reads their leaders.
    pub(super) fn rules(&self, settings: &Settings, facts: Facts) -> Vec<Rule> {
        let mut rules = rbac::rules(settings, facts);
        rules.retain(|rule| rule.right != BOUND_LEASES || self.reads_leaders != Some(false));
        rules
    }
}

/// Checks the package. With manifests, also checks that the package renders.
pub(super) fn look(
    inspected: &Inspected,
    settings: &Settings,
    objects: Option<&Objects>,
) -> Looked {
    let mut looked = Looked {
        findings: Vec::new(),
        wanted_exports: BTreeMap::new(),
        post_stop: PostStop::NotSeen,
        reads_leaders: None,
    };
    let mut package = Package::default();
    if let Some(path) = &inspected.package {
        match package::read(path) {
            Ok(read) => {
                looked.findings.extend(kubesup_check::odd(&read.warnings));
                package = read.package;
            }
            Err(errors) => {
                looked.findings.extend(kubesup_check::unreadable(&errors));
                return looked;
            }
        }
    }
    if let Some(command) = overlay::command_hook(&inspected.program.command) {
        package.command = Some(command);
    }
    if package.hooks.contains_key(&Hook::PostStop) {
        looked.post_stop = PostStop::Present;
    }
    let binds = package.facts.binds.iter();
    looked.wanted_exports = binds
        .chain(&package.facts.binds_optional)
        .map(|bind| (bind.name.clone(), bind.exports.clone()))
        .collect();
    let base = kubesup_supervisor::lay_once(
        &Ok(Arc::new(package)),
        &settings.name,
        inspected.environment.clone(),
        &kubesup_service::user_toml(settings),
    );
    let base = match base {
        Ok(base) => base,
        Err(lines) => {
            let lines = lines.into_iter();
            let wrong = lines.map(|line| Finding::bad(kubesup_check::Rule::Configuration, line));
            looked.findings.extend(wrong);
            return looked;
        }
    };
    let view = objects.map(|objects| view(inspected, objects));
    let view = view.unwrap_or_default();
    looked
        .findings
        .extend(kubesup_check::chosen(&view.warnings));
    let world = view.world;
    let is_whole = inspected.package.is_some() || inspected.program.image == Image::AddsNothing;
    if let Some(world) = world.as_deref().filter(|_| is_whole) {
        looked.reads_leaders = Renderer::default().reads_leaders(world, &base, settings);
    }
    let findings = kubesup_check::configured(
        &inspected.subject,
        &Configured {
            package: &base,
            seen: if is_whole { Seen::Whole } else { Seen::Part },
            world: world.as_deref(),
            settings,
            paths: &kubesup_service::paths(settings, address(settings)),
        },
    );
    looked.findings.extend(findings);
    looked
}

/// Returns the state that `kubesup run` would observe. The cluster state is absent if kubesup would wait for an object.
fn view(inspected: &Inspected, objects: &Objects) -> View {
    let identity = PodIdentity {
        namespace: inspected.namespace.clone(),
        container: inspected.subject.container.clone(),
        ..PodIdentity::default()
    };
    observe(Fold::new(identity, inspected.layers.clone()), objects)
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
        PostStop::NotSeen
    }
}
