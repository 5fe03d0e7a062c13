//! Finds watched objects whose names kustomize changes after each edit.

use kubesup_manifests::generator::without_hash;
use kubesup_settings::ObjectKind;
use kubesup_state::References;

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

const FIX: [&str; 1] = ["options: {disableNameSuffixHash: true}   # in its generator"];

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (setting, kind, object) in References::of(target.settings).iter() {
        let (noun, name) = (kind.name(), &object.name);
        let finding = if without_hash(name).is_some() {
            let text = format!(
                "{noun} {name} has a hashed name, but a Role grants it by name, so the Pods of another release cannot read it"
            );
            Finding::new(Rule::HashedName, text)
        } else if let Some(hashed) = only_hashed(target, kind, name) {
            let text = format!(
                "{noun} {}/{name} does not exist, because kustomize has renamed it to {hashed}",
                target.namespace
            );
            // The Pod starts without an optional object.
            let rule = if object.optional {
                Rule::HashedName
            } else {
                Rule::Dependency
            };
            Finding::new(rule, text)
        } else {
            continue;
        };
        findings.push(finding.with_setting(setting).with_suggestion(&FIX));
    }
    findings
}

/// Returns whether [`findings`] explains why an object, such as `ConfigMap shop/web`, is missing.
pub(crate) fn explains_absence(target: &Target<'_>, object: &str, name: &str) -> bool {
    let mut kinds = [ObjectKind::ConfigMap, ObjectKind::Secret].into_iter();
    kinds.any(|kind| object.starts_with(kind.name()) && only_hashed(target, kind, name).is_some())
}

/// Returns the hashed name of an object that the manifests have under no other name.
fn only_hashed<'a>(target: &Target<'a>, kind: ObjectKind, name: &str) -> Option<&'a str> {
    let objects = target.objects;
    let metadata: Vec<_> = match kind {
        ObjectKind::ConfigMap => objects.config_maps.iter().map(|it| &it.metadata).collect(),
        ObjectKind::Secret => objects.secrets.iter().map(|it| &it.metadata).collect(),
    };
    let mut names = metadata.into_iter().filter_map(|it| it.name.as_deref());
    if names.clone().any(|it| it == name) {
        return None;
    }
    names.find(|it| without_hash(it) == Some(name))
}
