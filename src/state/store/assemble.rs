//! Assembles documents, hooks, templates, service files and variables from ConfigMaps and Secrets.

use std::collections::BTreeMap;

use kubesup_settings::{FilesRef, ObjectKind as Kind, ObjectRef, ObjectSelector};

use super::file_layout::{FileLayout, ObjectContent};
use crate::file_keys::is_file;
use crate::{
    Document, Inputs, Object, ObjectKey, OverlayFile, Part, Sensitivity, ServiceFile, Sources,
    Warning,
};

impl From<Sources> for Inputs {
    fn from(sources: Sources) -> Inputs {
        let mut warnings = Vec::new();
        let mut config = sources.documents(Kind::ConfigMap, &sources.references.config);
        config.extend(sources.documents(Kind::Secret, &sources.references.secrets));
        let overlay = sources.overlay();
        let files = sources.files(&mut warnings);
        let env = sources.env(&mut warnings);
        // The UIDs of the Secrets prevent a reader of the hash from guessing passwords against it.
        let salt: String = sources.objects.values().map(|one| &*one.uid).collect();
        let mut inputs = Inputs::new(config, overlay, files, env, &salt);
        inputs.revision.name_after(&sources);
        Inputs {
            mounted: sources.documents(Kind::ConfigMap, &sources.references.mounts),
            sources,
            warnings,
            ..inputs
        }
    }
}

impl Sources {
    /// Returns the content of the objects that a reference matches, in order.
    pub(super) fn contents<'a>(
        &'a self,
        kind: Kind,
        reference: &'a ObjectRef,
    ) -> Vec<ObjectContent<'a>> {
        let contents = |name, object: &'a Object| ObjectContent {
            kind: kind.name(),
            namespace: &self.namespace,
            name,
            selected: reference.label().zip(
                (object.directory.as_ref()).map(|found| found.as_deref().map_err(String::as_str)),
            ),
            content: &object.content,
        };
        match &reference.selector {
            ObjectSelector::Name(name) => {
                let object = self.objects.get(&Part::named(kind, name)).into_iter();
                object.map(|object| contents(name, object)).collect()
            }
            ObjectSelector::Label(label) => {
                let objects = self.selected(label);
                objects
                    .map(|(name, object)| contents(name, object))
                    .collect()
            }
        }
    }

    fn documents(&self, kind: Kind, references: &[ObjectRef]) -> Vec<Document> {
        let contents = references
            .iter()
            .flat_map(|object| self.contents(kind, object));
        let document = |contents: ObjectContent<'_>| {
            let mut data = contents.content.clone();
            if self.has_files(kind, contents.name) {
                // These keys are templates or service files, not configuration.
                data.retain(|key, content| !is_file(key, content));
            }
            Document {
                object: contents.display_name(),
                sensitivity: sensitivity(kind),
                data,
            }
        };
        contents.map(document).collect()
    }

    /// Returns the hooks and templates. A later reference overrides an earlier reference.
    fn overlay(&self) -> BTreeMap<String, OverlayFile> {
        let mut files = BTreeMap::new();
        for (objects, top) in [
            (&self.references.hooks, "hooks"),
            (&self.references.templates, "config"),
        ] {
            for object in objects {
                for contents in self.contents(Kind::ConfigMap, object) {
                    for (key, content) in contents.content {
                        let file = OverlayFile {
                            origin: ObjectKey::new(contents.display_name(), key),
                            content: content.clone(),
                        };
                        files.insert(path(&[top, &object.directory, key]), file);
                    }
                }
            }
        }
        files
    }

    /// Returns the service files. See [`FileLayout`] for conflicting paths.
    fn files(&self, warnings: &mut Vec<Warning>) -> BTreeMap<String, ServiceFile> {
        let mut layout = FileLayout::default();
        for FilesRef { kind, object } in &self.references.files {
            for contents in self.contents(*kind, object) {
                let Some(directory) = layout.directory(&contents) else {
                    continue;
                };
                let directory = path(&[&object.directory, directory]);
                for (key, content) in contents.content {
                    let file = ServiceFile {
                        origin: ObjectKey::new(contents.display_name(), key),
                        sensitivity: sensitivity(*kind),
                        folder: directory.clone(),
                        content: content.clone(),
                    };
                    layout.insert(path(&[&directory, key]), contents, file);
                }
            }
        }
        layout.finish(warnings)
    }

    /// Returns whether the object is also referenced as a source of hooks, templates or service files.
    fn has_files(&self, kind: Kind, name: &str) -> bool {
        let is_referenced = |object: &ObjectRef| match &object.selector {
            ObjectSelector::Name(other) => other == name,
            ObjectSelector::Label(label) => {
                let part = Part::Selected(label.clone(), name.to_owned());
                self.objects.contains_key(&part)
            }
        };
        let mut templates = self
            .references
            .templates
            .iter()
            .chain(&self.references.hooks);
        let mut files = self.references.files.iter();
        (kind == Kind::ConfigMap && templates.any(is_referenced))
            || files.any(|files| files.kind == kind && is_referenced(&files.object))
    }
}

/// Joins the non-empty parts into a path.
fn path(parts: &[&str]) -> String {
    let parts = parts.iter().filter(|part| !part.is_empty());
    parts.copied().collect::<Vec<_>>().join("/")
}

pub(super) fn sensitivity(kind: Kind) -> Sensitivity {
    match kind {
        Kind::ConfigMap => Sensitivity::Public,
        Kind::Secret => Sensitivity::Secret,
    }
}
