//! Finds checksum annotations that replace the Pods after an edit that kubesup would apply in place.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PodSpec;
use kubesup_settings::{Hook, ObjectKind};

use crate::finding::Finding;
use crate::rbac;
use crate::rule::Rule;
use crate::target::Target;

/// Removing a checksum is never the fix, because it can also cover inputs that the program reads only at startup.
const SUGGESTION: [&str; 3] = [
    "if the chart adds the checksum because its reload sidecar is disabled, enable the sidecar and point it at an \
     empty directory",
    "if the chart always adds it, keep the checksum: such a chart does not need kubesup",
    "if it covers only objects that kubesup does not read, no change is needed",
];

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let metadata = &target.subject.pod.metadata;
    let config_maps = rbac::names(target.settings, ObjectKind::ConfigMap);
    // No controller replaces a Pod without an owner.
    if metadata.owner_references.is_none()
        || target.is_task()
        || config_maps.is_empty()
        || !reloads(target)
    {
        return Vec::new();
    }
    let finding = |name: &String| {
        let text = format!(
            "annotation {name}: if an edit to ConfigMap {} changes this checksum, Kubernetes replaces the Pods before \
             kubesup can reject the edit, so a typo can cause an outage",
            config_maps.join(" or ")
        );
        Finding::new(Rule::Checksum, text)
            .with_key(name)
            .with_suggestion(&SUGGESTION)
    };
    let (Some(annotations), Some(spec)) = (&metadata.annotations, &target.subject.pod.spec) else {
        return Vec::new();
    };
    let live: Vec<_> = config_maps.iter().map(String::as_str).collect();
    let names = checksums(annotations, spec, &live);
    names.into_iter().map(finding).collect()
}

/// Returns the names of a Pod's annotations that can be a checksum of the `live` ConfigMaps.
///
/// An annotation such as `checksum/scripts` belongs to another ConfigMap if only that, or its volume, has such a name.
pub fn checksums<'a>(
    annotations: &'a BTreeMap<String, String>,
    spec: &PodSpec,
    live: &[&str],
) -> Vec<&'a String> {
    let volumes = spec.volumes.iter().flatten();
    let (own, others): (Vec<_>, Vec<_>) = volumes
        .filter_map(|it| Some([it.config_map.as_ref()?.name.as_str(), &it.name]))
        .partition(|[name, _]| live.contains(name));
    let own = [own.as_flattened(), live].concat();
    let is_foreign = |annotation: &str| {
        let subject = annotation.rsplit('/').next().unwrap_or(annotation);
        let subject = subject
            .trim_start_matches("configmap-")
            .trim_end_matches("-configmap");
        let has_subject = |name: &&str| name.contains(subject);
        others.iter().flatten().any(has_subject) && !own.iter().any(has_subject)
    };
    let names = annotations.keys();
    names
        .filter(|it| is_checksum(it) && !is_foreign(it))
        .collect()
}

/// Returns whether a setting or a known hook applies edits in the running Pod.
fn reloads(target: &Target<'_>) -> bool {
    target.settings.reconfigure.is_some()
        || target.package().is_some_and(|package| {
            package.hooks.contains_key(&Hook::Reconfigure)
                || package.hooks.contains_key(&Hook::FileUpdated)
        })
}

/// Returns whether an annotation's name suggests a hash of a ConfigMap. The value does not show what it covers.
fn is_checksum(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_hash = name.contains("checksum") || (name.contains("config") && name.ends_with("hash"));
    is_hash && !name.contains("secret")
}
