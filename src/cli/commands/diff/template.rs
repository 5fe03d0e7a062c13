//! Compares the parts of two Pod templates that configure the program.
//!
//! The API server adds defaults to a template, so only `kubectl diff` can compare all of it. It changes none of these parts.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{EnvVar, Pod};
use kube::ResourceExt as _;
use kubesup_settings::keys::ANNOTATION_PREFIX;
use serde_json::json;

use crate::commands::pod_references;

/// A description that can be printed, and a value that is only compared.
type Part = (String, String);

/// Returns a description of each part that differs, or that only one template has.
pub(super) fn differences(one: &Pod, other: &Pod) -> Vec<String> {
    let (one, other) = (parts(one), parts(other));
    let names = one
        .symmetric_difference(&other)
        .map(|(name, _)| name.clone());
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

fn parts(pod: &Pod) -> BTreeSet<Part> {
    let mut parts = BTreeSet::new();
    for (name, value) in pod.annotations() {
        if name.contains(ANNOTATION_PREFIX) {
            parts.insert((format!("annotation {name}"), value.clone()));
        }
    }
    let specs = pod.spec.iter();
    for container in specs.flat_map(|it| it.init_containers.iter().flatten().chain(&it.containers))
    {
        let name = &container.name;
        parts.insert((
            format!("the image of {name}"),
            container.image.clone().unwrap_or_default(),
        ));
        let command =
            [&container.command, &container.args].map(|it| it.as_deref().unwrap_or_default());
        parts.insert((format!("the command of {name}"), json!(command).to_string()));
        for variable in container.env.iter().flatten() {
            let value = definition(variable);
            parts.insert((format!("the variable {} of {name}", variable.name), value));
        }
    }
    // The name of a package's ConfigMap ends in the hash of its templates.
    for (kind, name) in pod_references::of(pod) {
        parts.insert((format!("{kind:?} {name}"), String::new()));
    }
    parts
}

/// Returns the value or the source of a variable, without the fields that have a default.
fn definition(variable: &EnvVar) -> String {
    let source = variable.value_from.clone().unwrap_or_default();
    let definition = json!([
        variable.value.as_deref().unwrap_or_default(),
        source.config_map_key_ref,
        source.secret_key_ref,
        source.field_ref.map(|it| it.field_path),
        source.resource_field_ref.map(|it| it.resource),
    ]);
    definition.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(check: &str, package: &str, mode: Option<i32>) -> Pod {
        let volume = json!({"name": "a", "projected": {"defaultMode": mode, "sources": [{"configMap": {"name": package}}]}});
        let pod = json!({
            "metadata": {"annotations": {"kubesup.dev/check": check, "example.com/time": package}},
            "spec": {"containers": [{"name": "web", "image": "nginx"}], "volumes": [volume]},
        });
        serde_json::from_value(pod).expect("a Pod")
    }

    #[test]
    fn names_settings_and_packages_but_ignores_defaults() {
        let checkout = pod("true", "package-1", None);
        assert!(differences(&checkout, &pod("true", "package-1", Some(420))).is_empty());
        assert_eq!(
            differences(&checkout, &pod("test --password x", "package-2", None)),
            [
                "ConfigMap package-1",
                "ConfigMap package-2",
                "annotation kubesup.dev/check"
            ]
        );
    }
}
