//! Indexes the objects in the manifests by name, and finds the file of each finding.

use std::collections::BTreeMap;

use kubesup_manifests::Document;

use crate::finding::Finding;

/// All objects in the manifests, by names such as `StatefulSet shop/demo`.
#[derive(Debug, Clone, Default)]
pub struct Manifests(BTreeMap<String, Document>);

impl Manifests {
    /// Indexes the objects. The last duplicate takes precedence. `namespace` is the default namespace.
    pub fn new(objects: impl IntoIterator<Item = Document>, namespace: &str) -> Manifests {
        let named = |object: Document| {
            let namespace = object.text("/metadata/namespace").unwrap_or(namespace);
            let name = object.text("/metadata/name").unwrap_or("?");
            (format!("{} {namespace}/{name}", object.kind()), object)
        };
        Manifests(objects.into_iter().map(named).collect())
    }

    /// Returns each object with its name.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (&String, &Document)> {
        self.0.iter()
    }

    /// Returns the object with this name.
    pub fn find(&self, name: &str) -> Option<&Document> {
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
