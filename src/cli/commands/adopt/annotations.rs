//! Changes the annotations for other tools, which would otherwise replace the Pods after an edit, or keep their node.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_settings::names::DEFAULT_CONTAINER;

use super::inventory::entries;
use super::plan::Plan;
use super::view::Naming;

const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
const RELOADER: &str = "reloader.stakater.com/";

/// Returns the checksum annotations of the live ConfigMaps.
pub(super) fn checksums<'a>(plan: &'a Plan<'_>) -> Vec<&'a String> {
    let live: Vec<_> = plan.layout.volumes.keys().copied().collect();
    kubesup_check::checksums(&plan.owner.annotations, &plan.owner.spec, &live)
}

/// Returns the changes to the Pod template. `None` removes an annotation.
pub(super) fn of_pod(plan: &Plan<'_>) -> BTreeMap<String, Option<String>> {
    let mut changes: BTreeMap<_, _> = checksums(plan)
        .into_iter()
        .map(|it| (it.clone(), None))
        .collect();
    // With an init container, kubectl would print a notice for each command.
    if plan.owner.spec.containers.len() == 1 {
        changes.insert(
            DEFAULT_CONTAINER.to_owned(),
            Some(plan.container.name.clone()),
        );
    }
    let own = plan
        .owner
        .annotations
        .get(SAFE_TO_EVICT)
        .map(String::as_str);
    let copies = plan.layout.directories.iter().filter(|it| it.is_copy);
    let volumes = own
        .into_iter()
        .chain(["kubesup-binary", "kubesup-disk"])
        .chain(plan.adds_tmp.then_some("kubesup-tmp"));
    let volumes: Vec<_> = volumes.chain(copies.map(|it| it.volume.as_str())).collect();
    changes.insert(SAFE_TO_EVICT.to_owned(), Some(volumes.join(",")));
    changes
}

/// Returns the annotations that make Stakater's Reloader ignore the objects that kubesup reloads, if the workload uses it.
pub(super) fn of_workload(plan: &Plan<'_>, naming: &Naming) -> BTreeMap<String, Option<String>> {
    let own = entries(plan.owner.object, "/metadata/annotations");
    let mut keys = own
        .iter()
        .map(|it| it.0)
        .chain(plan.owner.annotations.keys().map(String::as_str));
    if !keys.any(|it| it.contains(RELOADER)) {
        return BTreeMap::new();
    }
    let config_maps: BTreeSet<_> = plan.layout.volumes.keys().copied().collect();
    let secrets: BTreeSet<_> = plan.secrets.iter().map(|it| it.0).collect();
    let kinds = [("configmaps", config_maps), ("secrets", secrets)].into_iter();
    let changes = kinds.filter(|it| !it.1.is_empty()).map(|(kind, names)| {
        let key = format!("{kind}.exclude.{RELOADER}reload");
        let listed = own
            .iter()
            .filter(|it| it.0 == key)
            .map(|it| it.1.to_owned());
        let names: Vec<_> = listed
            .chain(names.iter().map(|it| naming.outer(it)))
            .collect();
        (key, Some(names.join(",")))
    });
    changes.collect()
}
