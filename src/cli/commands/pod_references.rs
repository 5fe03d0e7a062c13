//! Finds the ConfigMaps and Secrets that the volumes and the variables of a Pod refer to.

use k8s_openapi::api::core::v1::Pod;
use kubesup_settings::ObjectKind;
use serde_json::{Value, json};

/// The fields of a Pod's spec that refer to an object, with its kind.
const FIELDS: [(&str, ObjectKind); 6] = [
    ("configMap", ObjectKind::ConfigMap),
    ("configMapRef", ObjectKind::ConfigMap),
    ("configMapKeyRef", ObjectKind::ConfigMap),
    ("secret", ObjectKind::Secret),
    ("secretRef", ObjectKind::Secret),
    ("secretKeyRef", ObjectKind::Secret),
];

/// Returns the kind and the name of each reference.
pub(super) fn of(pod: &Pod) -> Vec<(ObjectKind, String)> {
    let mut references = Vec::new();
    collect(&json!(pod.spec), &mut references);
    references
}

fn collect(value: &Value, references: &mut Vec<(ObjectKind, String)>) {
    for item in value.as_array().into_iter().flatten() {
        collect(item, references);
    }
    for (field, item) in value.as_object().into_iter().flatten() {
        let name = item.get("name").or(item.get("secretName"));
        if let Some((_, kind)) = FIELDS.iter().find(|(it, _)| it == field)
            && let Some(name) = name.and_then(Value::as_str)
        {
            references.push((*kind, name.to_owned()));
        }
        collect(item, references);
    }
}
