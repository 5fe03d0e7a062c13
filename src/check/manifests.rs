//! Indexes the objects in the manifests by name, and finds the file of each finding.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::finding::Finding;

/// An object in the manifests, with its file.
#[derive(Debug, Clone)]
pub struct SourceObject {
    /// The path of the file.
    pub file: String,
    /// The object as written.
    pub value: Value,
}

impl SourceObject {
    /// Returns the kind, such as `ConfigMap`, or an empty string.
    pub(crate) fn kind(&self) -> &str {
        self.text("/kind").unwrap_or_default()
    }

    /// Returns the non-empty string at a JSON pointer.
    pub(crate) fn text(&self, pointer: &str) -> Option<&str> {
        let text = self.value.pointer(pointer)?.as_str()?;
        (!text.is_empty()).then_some(text)
    }
}

/// All objects in the manifests, by names such as `StatefulSet shop/demo`.
#[derive(Debug, Clone, Default)]
pub struct Manifests(BTreeMap<String, SourceObject>);

impl Manifests {
    /// Indexes the objects. The last duplicate takes precedence. `namespace` is the default namespace.
    pub fn new(objects: impl IntoIterator<Item = SourceObject>, namespace: &str) -> Manifests {
        let named = |object: SourceObject| {
            let namespace = object.text("/metadata/namespace").unwrap_or(namespace);
            let name = object.text("/metadata/name").unwrap_or("?");
            (format!("{} {namespace}/{name}", object.kind()), object)
        };
        Manifests(objects.into_iter().map(named).collect())
    }

    /// Returns each object with its name.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (&String, &SourceObject)> {
        self.0.iter()
    }

    /// Returns the object with this name.
    pub fn find(&self, name: &str) -> Option<&SourceObject> {
        self.0.get(name)
    }

    /// Sets the file of each finding whose object is in the manifests.
    pub fn locate(&self, findings: &mut [Finding]) {
        for finding in findings {
            if finding.file.is_none()
                && let Some(object) = finding.object.as_ref().and_then(|name| self.find(name))
            {
                finding.file = Some(object.file.clone());
            }
        }
    }
}
