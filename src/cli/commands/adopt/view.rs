//! Derives the objects that a component sees from those that its kustomization builds.
//!
//! kustomize applies a component before the kustomization's own prefix, suffix and namespace, and before it adds the
//! hash to the name of a generated object.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_manifests::generator::without_hash;
use serde_json::Value;

use super::inventory::{kind, name};

/// The fields that name another object, if they are not in one of the [`LOCAL_LISTS`].
const REFERENCES: [&str; 6] = [
    "name",
    "secretName",
    "serviceName",
    "serviceAccount",
    "serviceAccountName",
    "kubesup.dev/service",
];

/// The fields whose names are not those of objects.
const LOCAL_LISTS: [&str; 9] = [
    "containers",
    "initContainers",
    "volumes",
    "volumeMounts",
    "env",
    "ports",
    "labels",
    "matchLabels",
    "selector",
];

/// The changes that a kustomization makes to the names of its objects.
#[derive(Default)]
pub(super) struct Naming {
    pub(super) prefix: String,
    pub(super) suffix: String,
    pub(super) namespace: Option<String>,
}

impl Naming {
    pub(super) fn renames(&self) -> bool {
        !self.prefix.is_empty() || !self.suffix.is_empty()
    }

    /// Returns the name in the cluster of an object without a hash.
    pub(super) fn outer(&self, name: &str) -> String {
        format!("{}{name}{}", self.prefix, self.suffix)
    }

    fn inner<'n>(&self, name: &'n str) -> &'n str {
        let rest = name
            .strip_prefix(&self.prefix)
            .and_then(|it| it.strip_suffix(&self.suffix));
        rest.unwrap_or(name)
    }
}

/// The objects that a plan refers to.
pub(super) struct View {
    pub(super) objects: Vec<Value>,
    /// The kind and the name of each object whose name changes after an edit.
    pub(super) hashed: BTreeSet<(String, String)>,
}

impl View {
    /// Returns the view of plain manifests, in which each object keeps its name.
    pub(super) fn of_manifests(objects: Vec<Value>) -> View {
        let hashed = objects.iter().filter(|it| generated_name(it).is_some());
        let hashed = hashed
            .map(|it| (kind(it).to_owned(), name(it).to_owned()))
            .collect();
        View { objects, hashed }
    }

    /// Returns the view of a component.
    pub(super) fn of_build(mut objects: Vec<Value>, naming: &Naming) -> View {
        let (mut names, mut hashed) = (BTreeMap::new(), BTreeSet::new());
        for object in &objects {
            let generated = generated_name(object);
            let inner = naming.inner(generated.unwrap_or(name(object))).to_owned();
            hashed.extend(generated.map(|_| (kind(object).to_owned(), inner.clone())));
            names.insert(name(object).to_owned(), inner);
        }
        for object in &mut objects {
            rename(object, "", &names);
            if naming.namespace.is_some()
                && let Some(Value::Object(metadata)) = object.get_mut("metadata")
            {
                metadata.shift_remove("namespace");
            }
        }
        View { objects, hashed }
    }
}

fn generated_name(object: &Value) -> Option<&str> {
    match kind(object) {
        "ConfigMap" | "Secret" => without_hash(name(object)),
        _ => None,
    }
}

fn rename(value: &mut Value, parent: &str, names: &BTreeMap<String, String>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|it| rename(it, parent, names)),
        Value::Object(fields) => {
            for (field, value) in fields {
                let is_reference =
                    REFERENCES.contains(&field.as_str()) && !LOCAL_LISTS.contains(&parent);
                match value.as_str().and_then(|it| names.get(it)) {
                    Some(inner) if is_reference => *value = inner.as_str().into(),
                    _ => rename(value, field, names),
                }
            }
        }
        _ => {}
    }
}
