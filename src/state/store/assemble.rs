//! Assembles documents, hooks, templates, service files and variables from ConfigMaps and Secrets.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_settings::path::parents;
use kubesup_settings::{ObjectKind as Kind, ObjectRef};

use crate::config_map::Content;
use crate::file_keys::is_file;
use crate::{
    Document, Inputs, ObjectKey, OverlayFile, Part, Sensitivity, ServiceFile, Sources, Warning,
    WarningKind,
};

/// The maximum number of warnings about conflicting service files. Two objects can have thousands of equal keys.
const MAX_CONFLICTS: usize = 20;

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
            sources,
            warnings,
            ..inputs
        }
    }
}

impl Sources {
    /// Returns the name in messages and the content of an object, or `None` if an optional object does not exist.
    pub(super) fn content(&self, kind: Kind, reference: &ObjectRef) -> Option<(String, &Content)> {
        let part = Part::named(kind, &reference.name);
        Some((self.name(&part), &self.objects.get(&part)?.content))
    }

    fn documents(&self, kind: Kind, references: &[ObjectRef]) -> Vec<Document> {
        let document = |reference: &ObjectRef| {
            let (object, content) = self.content(kind, reference)?;
            let mut data = content.clone();
            if self.has_files(kind, &reference.name) {
                // These keys are templates or service files, not configuration.
                data.retain(|key, content| !is_file(key, content));
            }
            Some(Document {
                object,
                sensitivity: sensitivity(kind),
                data,
            })
        };
        references.iter().filter_map(document).collect()
    }

    /// Returns the hooks and templates. A later reference overrides an earlier reference.
    fn overlay(&self) -> BTreeMap<String, OverlayFile> {
        let mut files = BTreeMap::new();
        for (objects, top) in [
            (&self.references.hooks, "hooks"),
            (&self.references.templates, "config"),
        ] {
            for object in objects {
                let Some((name, entries)) = self.content(Kind::ConfigMap, object) else {
                    continue;
                };
                for (key, content) in entries {
                    let file = OverlayFile {
                        origin: ObjectKey::new(name.clone(), key),
                        content: content.clone(),
                    };
                    files.insert(path(&[top, &object.directory, key]), file);
                }
            }
        }
        files
    }

    /// Returns the service files. A later reference overrides an earlier reference, with a warning.
    fn files(&self, warnings: &mut Vec<Warning>) -> BTreeMap<String, ServiceFile> {
        let (mut files, mut conflicts) = (BTreeMap::new(), Vec::new());
        let mut decoded = BTreeSet::new();
        for reference in &self.references.files {
            let Some((name, entries)) = self.content(reference.kind, &reference.object) else {
                continue;
            };
            for (key, content) in entries {
                let (path, (directory, _)) = (reference.path(key), reference.locate(key));
                if directory != reference.object.directory {
                    decoded.insert(path.clone());
                }
                let file = ServiceFile {
                    origin: ObjectKey::new(name.clone(), key),
                    sensitivity: sensitivity(reference.kind),
                    directory,
                    content: content.clone(),
                };
                if let Some(earlier) = files.insert(path.clone(), file)
                    && earlier.content != *content
                {
                    conflicts.push(format!(
                        "files: {path} is in both {} and {name}; using the later object; rename a key, or use \
                         NAME=DIR in kubesup.dev/files",
                        earlier.origin.object
                    ));
                }
            }
        }
        for (path, conflict) in nested_under_files(&files) {
            // If a key causes the conflict, the render rejects the revision, so that no part of an edit is lost.
            if !decoded.contains(&path) {
                files.remove(&path);
                conflicts.push(conflict);
            }
        }
        conflicts.truncate(MAX_CONFLICTS);
        warnings.extend(WarningKind::ServiceFile.warnings(conflicts));
        files
    }

    /// Returns whether the object is also referenced as a source of hooks, templates or service files.
    fn has_files(&self, kind: Kind, name: &str) -> bool {
        let is_referenced = |object: &ObjectRef| object.name == name;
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

/// Returns the path and a warning for each file whose directory cannot exist, because another file has that name.
fn nested_under_files(files: &BTreeMap<String, ServiceFile>) -> Vec<(String, String)> {
    let conflict = |(path, file): (&String, &ServiceFile)| {
        let directory = format!("{}/", file.directory);
        let (parent, other) = parents(&directory).find_map(|parent| files.get_key_value(parent))?;
        let warning = format!(
            "files: {}: ignoring {path}, because {parent} is a file from {}; rename the file or the directory",
            file.origin.object, other.origin.object
        );
        Some((path.clone(), warning))
    };
    files.iter().filter_map(conflict).collect()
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
