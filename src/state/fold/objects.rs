//! Collects documents, hooks, templates and service files from the ConfigMaps and Secrets that the settings refer to.

use std::collections::BTreeMap;

use super::Fold;
use super::laid::{Held, Laid};
use crate::config_map::{Content, Watched};
use crate::file_keys::is_file;
use crate::labelled::{Labelled, Objects};
use crate::{Document, Edit, OverlayFile, Sensitivity, ServiceFile, WatchKey};
use kubesup_common::settings::{FilesRef, Label, ObjectKind as Kind, ObjectRef, Settings, Which};

impl Fold {
    pub(super) fn watched(&self, kind: Kind, name: &str) -> Option<&Watched> {
        match kind {
            Kind::ConfigMap => self.config_maps.get(name),
            Kind::Secret => self.secrets.get(name),
        }
    }

    /// Returns the current ConfigMaps for a label, or `None` until a list within the limits has been read.
    pub(super) fn chosen(&self, label: &Label) -> Option<&Objects> {
        self.labelled.get(label)?.in_force()
    }

    /// Returns the content of the objects that a reference matches, in order. Adds missing objects to `problems`.
    pub(super) fn held<'a>(
        &'a self,
        kind: Kind,
        object: &'a ObjectRef,
        annotation: &str,
        problems: &mut Vec<String>,
    ) -> Vec<Held<'a>> {
        let namespace = self.identity.namespace.as_str();
        let held = |name, chosen, content| Held {
            kind: kind.name(),
            namespace,
            name,
            chosen,
            content,
        };
        match &object.which {
            Which::Name(name) => {
                let content = self.content(kind, object, annotation, problems);
                let content = content.into_iter();
                content.map(|content| held(name, None, content)).collect()
            }
            Which::Label(label) => {
                self.check_labelled(label, problems);
                let objects = self.chosen(label);
                let objects = objects.into_iter().flatten();
                objects
                    .map(|(name, chosen)| {
                        let folder = chosen.folder.as_deref().map_err(String::as_str);
                        held(name, Some((label, folder)), &chosen.content)
                    })
                    .collect()
            }
        }
    }

    /// Returns the current content of a named ConfigMap or Secret. Adds a missing object to `problems`.
    fn content(
        &self,
        kind: Kind,
        object: &ObjectRef,
        annotation: &str,
        problems: &mut Vec<String>,
    ) -> Option<&Content> {
        let name = object.name()?;
        let place = self.object_place(kind, name);
        let watched = self.watched(kind, name);
        match watched.and_then(|watched| watched.present) {
            None => problems.push(self.because(&watch_of(kind, name), format!("{place} has not been read yet"))),
            Some(false) if !object.optional => problems.push(format!(
                "{place} does not exist; create it, or write {name}? in the annotation kubesup.dev/{annotation} \
                 to make it optional"
            )),
            Some(false) => return None,
            Some(true) => {}
        }
        watched.and_then(|watched| watched.content.as_ref())
    }

    /// Reports a label watch that is unsynced or over the limits. Reports each problem once, because several settings
    /// can use the same label.
    fn check_labelled(&self, label: &Label, problems: &mut Vec<String>) {
        let place = format!(
            "ConfigMaps in {} with the label {label}",
            self.identity.namespace
        );
        let labelled = self.labelled.get(label);
        let problem = match labelled.and_then(Labelled::excess) {
            Some(excess) => format!("{place}: {excess}"),
            None if self.chosen(label).is_some() => return,
            None => {
                let watch = WatchKey::LabelledConfigMaps {
                    label: label.clone(),
                };
                self.because(&watch, format!("{place} have not been read yet"))
            }
        };
        if !problems.contains(&problem) {
            problems.push(problem);
        }
    }

    pub(super) fn documents(
        &self,
        settings: &Settings,
        kind: Kind,
        problems: &mut Vec<String>,
    ) -> Vec<Document> {
        let (objects, annotation) = match kind {
            Kind::ConfigMap => (&settings.config, "config"),
            Kind::Secret => (&settings.secrets, "secrets"),
        };
        let held = objects
            .iter()
            .flat_map(|object| self.held(kind, object, annotation, problems));
        let document = |held: Held<'_>| {
            let mut data = held.content.clone();
            if self.has_files(settings, kind, held.name) {
                // These keys are templates or service files, not configuration.
                data.retain(|key, content| !is_file(key, content));
            }
            Document {
                object: held.place(),
                sensitivity: sensitivity(kind),
                data,
            }
        };
        held.map(document).collect()
    }

    pub(super) fn overlay(
        &self,
        settings: &Settings,
        problems: &mut Vec<String>,
        warnings: &mut Vec<String>,
    ) -> BTreeMap<String, OverlayFile> {
        let mut laid = Laid::new();
        for (objects, annotation, top) in [
            (&settings.hooks, "hooks", "hooks"),
            (&settings.templates, "templates", "config"),
        ] {
            for object in objects {
                for held in self.held(Kind::ConfigMap, object, annotation, problems) {
                    let Some(folder) = laid.folder(&held) else {
                        continue;
                    };
                    for (key, content) in held.content {
                        let path = path(&[top, &object.directory, folder, key]);
                        let file = OverlayFile {
                            object: format!("{}, key {key}", held.place()),
                            content: content.clone(),
                        };
                        laid.put(path, held, file);
                    }
                }
            }
        }
        laid.finish(warnings)
    }

    /// Returns the service files. If paths conflict, the later object takes precedence.
    pub(super) fn files(
        &self,
        settings: &Settings,
        problems: &mut Vec<String>,
        warnings: &mut Vec<String>,
    ) -> BTreeMap<String, ServiceFile> {
        let mut laid = Laid::new();
        for FilesRef { kind, object } in &settings.files {
            for held in self.held(*kind, object, "files", problems) {
                let Some(folder) = laid.folder(&held) else {
                    continue;
                };
                for (key, content) in held.content {
                    let file = ServiceFile {
                        object: format!("{}, key {key}", held.place()),
                        sensitivity: sensitivity(*kind),
                        folder: folder.to_owned(),
                        content: content.clone(),
                    };
                    laid.put(path(&[folder, key]), held, file);
                }
            }
        }
        laid.finish(warnings)
    }

    /// Returns whether the object is also referenced as a source of hooks, templates or service files.
    fn has_files(&self, settings: &Settings, kind: Kind, name: &str) -> bool {
        let is_meant = |object: &ObjectRef| match &object.which {
            Which::Name(other) => other == name,
            Which::Label(label) => {
                let objects = self.chosen(label);
                objects.is_some_and(|objects| objects.contains_key(name))
            }
        };
        let mut templates = settings.templates.iter().chain(&settings.hooks);
        let mut files = settings.files.iter();
        (kind == Kind::ConfigMap && templates.any(is_meant))
            || files.any(|files| files.kind == kind && is_meant(&files.object))
    }

    /// Returns the UIDs of the Secrets in use. They salt the revision hash, so that a reader of the hash cannot guess
    /// passwords against it.
    pub(super) fn salt(&self, settings: &Settings) -> String {
        let secrets = references(settings).filter(|(kind, _)| *kind == Kind::Secret);
        let watched = secrets.filter_map(|(kind, object)| self.watched(kind, object.name()?));
        watched.map(|watched| watched.uid.as_str()).collect()
    }

    /// Returns the display name, `resourceVersion` and change set of each referenced object that exists.
    pub(super) fn present(&self, settings: &Settings) -> Vec<(String, &str, Option<&str>)> {
        let mut all = Vec::new();
        for (kind, object) in references(settings) {
            match &object.which {
                Which::Name(name) => {
                    let watched = self.watched(kind, name);
                    let there = watched.filter(|watched| watched.present == Some(true));
                    all.extend(there.map(|there| {
                        let place = self.object_place(kind, name);
                        (place, there.version.as_str(), there.revision.as_deref())
                    }));
                }
                Which::Label(label) => {
                    let objects = self.chosen(label);
                    let objects = objects.into_iter().flatten();
                    all.extend(objects.map(|(name, chosen)| {
                        let place = self.object_place(kind, name);
                        (place, chosen.version.as_str(), chosen.revision.as_deref())
                    }));
                }
            }
        }
        all
    }

    /// Returns the write that produced this version of an object, such as `ConfigMap shop/demo-config`. Returns `None`
    /// if the version is outdated or the writer is unknown.
    pub fn edit(&self, place: &str, version: &str) -> Option<&Edit> {
        let (kind, name) = place.split_once(' ')?;
        let kind = [Kind::ConfigMap, Kind::Secret]
            .into_iter()
            .find(|known| known.name() == kind)?;
        let (_, name) = name.rsplit_once('/')?;
        let named = self.watched(kind, name);
        let named = named.map(|watched| (&watched.version, &watched.edit));
        let labelled = self.labelled.values().filter_map(Labelled::in_force);
        let chosen = labelled.filter(|_| kind == Kind::ConfigMap);
        let chosen = chosen.filter_map(|objects| objects.get(name));
        let chosen = chosen.map(|chosen| (&chosen.version, &chosen.edit));
        let mut known = named.into_iter().chain(chosen);
        let (_, edit) = known.find(|(known, _)| *known == version)?;
        edit.as_ref()
    }

    fn object_place(&self, kind: Kind, name: &str) -> String {
        format!("{} {}/{name}", kind.name(), self.identity.namespace)
    }

    /// Appends the watch's error, if any, to a message about a missing object.
    pub(super) fn because(&self, watch: &WatchKey, missing: String) -> String {
        match self.troubles.get(watch) {
            Some(trouble) => format!("{missing}: {trouble}"),
            None => missing,
        }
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

pub(super) fn watch(kind: Kind, object: &ObjectRef) -> WatchKey {
    match &object.which {
        Which::Name(name) => watch_of(kind, name),
        Which::Label(label) => WatchKey::LabelledConfigMaps {
            label: label.clone(),
        },
    }
}

fn watch_of(kind: Kind, name: &str) -> WatchKey {
    let name = name.to_owned();
    match kind {
        Kind::ConfigMap => WatchKey::ConfigMap { name },
        Kind::Secret => WatchKey::Secret { name },
    }
}

/// Returns all object references in the settings.
pub(super) fn references(settings: &Settings) -> impl Iterator<Item = (Kind, &ObjectRef)> {
    let config_maps = settings
        .config
        .iter()
        .chain(&settings.hooks)
        .chain(&settings.templates);
    config_maps
        .map(|object| (Kind::ConfigMap, object))
        .chain(settings.secrets.iter().map(|object| (Kind::Secret, object)))
        .chain(
            settings
                .files
                .iter()
                .map(|files| (files.kind, &files.object)),
        )
        .chain(settings.env.iter().map(|env| (env.kind, &env.object)))
}
