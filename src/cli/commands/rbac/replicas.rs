//! Determines whether a Pod needs to read its StatefulSet.

use k8s_openapi::api::core::v1::ConfigMap;
use kubesup_check::rbac::{self, Rule};
use kubesup_render::package::Package;
use kubesup_render::template::names_replicas;
use kubesup_settings::{Hook, ObjectRef, Settings};

use crate::commands::inspect::Inspected;

/// Returns the rule for the Pod's StatefulSet if `min-members`, a template or a `pre-stop` hook needs the replica
/// count. Works even if other objects are missing.
pub(super) fn stateful_set_rule(
    inspected: &Inspected,
    settings: &Settings,
    config_maps: &[ConfigMap],
) -> Option<Rule> {
    let name = kubesup_state::pod::stateful_set(&inspected.subject.pod)?;
    let in_package = || {
        let read = inspected
            .package(config_maps)
            .and_then(|directory| directory.read().ok());
        read.is_some_and(|read| {
            let Package { hooks, config, .. } = read.package;
            let mut sources = hooks.values().chain(config.values());
            hooks.contains_key(&Hook::PreStop) || sources.any(|source| names_replicas(&source.text))
        })
    };
    let in_config_map = |map: &ConfigMap| {
        let is_in = |references: &[ObjectRef]| {
            let name = map.metadata.name.as_deref();
            references
                .iter()
                .any(|reference| Some(reference.name.as_str()) == name)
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
