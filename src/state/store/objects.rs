//! Collects documents, hooks, templates and service files from the ConfigMaps and Secrets that the settings refer to.

use std::collections::BTreeMap;

use kubesup_common::settings::{
    FilesRef, Label, ObjectKind as Kind, ObjectRef, ObjectSelector, Settings,
};

use super::Store;
use super::file_layout::{FileLayout, ObjectContent};
use crate::config_map::{Content, Watched};
use crate::file_keys::is_file;
use crate::selected::{Objects, Selection};
use crate::{Document, Edit, OverlayFile, Sensitivity, ServiceFile, WatchKey};

impl Store {
    pub(super) fn watched(&self, kind: Kind, name: &str) -> Option<&Watched> {
        match kind {
            Kind::ConfigMap => self.config_maps.get(name),
            Kind::Secret => self.secrets.get(name),
        }
    }

    /// Returns the current ConfigMaps for a label, or `None` until a list within the limits has been read.
    pub(super) fn selected(&self, label: &Label) -> Option<&Objects> {
        self.selected.get(label)?.current()
    }

    /// Returns the content of the objects that a reference matches, in order. Adds missing objects to `problems`.
    pub(super) fn contents<'a>(
        &'a self,
        kind: Kind,
        object: &'a ObjectRef,
        annotation: &str,
        problems: &mut Vec<String>,
    ) -> Vec<ObjectContent<'a>> {
        let namespace = self.identity.namespace.as_str();
        let contents = |name, selected, content| ObjectContent {
            kind: kind.name(),
            namespace,
            name,
            selected,
            content,
        };
        match &object.selector {
            ObjectSelector::Name(name) => {
                let content = self.content(kind, object, annotation, problems);
                let content = content.into_iter();
                content
                    .map(|content| contents(name, None, content))
                    .collect()
            }
            ObjectSelector::Label(label) => {
                self.check_selected(label, problems);
                let objects = self.selected(label);
                let objects = objects.into_iter().flatten();
                objects
                    .map(|(name, selected)| {
                        let directory = selected.directory.as_deref().map_err(String::as_str);
                        contents(name, Some((label, directory)), &selected.content)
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
        let display_name = self.object_display_name(kind, name);
        let watched = self.watched(kind, name);
        match watched.and_then(|watched| watched.present) {
            None => problems.push(self.with_watch_error(
                &watch_of(kind, name),
                format!("{display_name} has not been read yet"),
            )),
            Some(false) if !object.optional => problems.push(format!(
                "{display_name} does not exist; create it, or write \"{name}?\" in the annotation \
                 kubesup.dev/{annotation} to make it optional"
            )),
            Some(false) => return None,
            Some(true) => {}
        }
        watched.and_then(|watched| watched.content.as_ref())
    }

    /// Reports a label watch that is unsynced or over the limits. Reports each problem once, because several settings
    /// can use the same label.
    fn check_selected(&self, label: &Label, problems: &mut Vec<String>) {
        let display_name = format!(
            "ConfigMaps in {} with the label {label}",
            self.identity.namespace
        );
        let by_label = self.selected.get(label);
        let problem = match by_label.and_then(Selection::limit_error) {
            Some(excess) => format!("{display_name}: {excess}"),
            None if self.selected(label).is_some() => return,
            None => {
                let watch = WatchKey::SelectedConfigMaps {
                    label: label.clone(),
                };
                self.with_watch_error(&watch, format!("{display_name} have not been read yet"))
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
        let contents = objects
            .iter()
            .flat_map(|object| self.contents(kind, object, annotation, problems));
        let document = |contents: ObjectContent<'_>| {
            let mut data = contents.content.clone();
            if self.has_files(settings, kind, contents.name) {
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

    pub(super) fn overlay(
        &self,
        settings: &Settings,
        problems: &mut Vec<String>,
        warnings: &mut Vec<String>,
    ) -> BTreeMap<String, OverlayFile> {
        let mut layout = FileLayout::new();
        for (objects, annotation, top) in [
            (&settings.hooks, "hooks", "hooks"),
            (&settings.templates, "templates", "config"),
        ] {
            for object in objects {
                for contents in self.contents(Kind::ConfigMap, object, annotation, problems) {
                    let Some(directory) = layout.directory(&contents) else {
                        continue;
                    };
                    for (key, content) in contents.content {
                        let path = path(&[top, &object.directory, directory, key]);
                        let file = OverlayFile {
                            object: format!("{}, key {key}", contents.display_name()),
                            content: content.clone(),
                        };
                        layout.insert(path, contents, file);
                    }
                }
            }
        }
        layout.finish(warnings)
    }

    /// Returns the service files. If paths conflict, the later object takes precedence.
    pub(super) fn files(
        &self,
        settings: &Settings,
        problems: &mut Vec<String>,
        warnings: &mut Vec<String>,
    ) -> BTreeMap<String, ServiceFile> {
        let mut layout = FileLayout::new();
        for FilesRef { kind, object } in &settings.files {
            for contents in self.contents(*kind, object, "files", problems) {
                let Some(directory) = layout.directory(&contents) else {
                    continue;
                };
                for (key, content) in contents.content {
                    let file = ServiceFile {
                        object: format!("{}, key {key}", contents.display_name()),
                        sensitivity: sensitivity(*kind),
                        folder: directory.to_owned(),
                        content: content.clone(),
                    };
                    layout.insert(path(&[directory, key]), contents, file);
                }
            }
        }
        layout.finish(warnings)
    }

    /// Returns whether the object is also referenced as a source of hooks, templates or service files.
    fn has_files(&self, settings: &Settings, kind: Kind, name: &str) -> bool {
        let is_referenced = |object: &ObjectRef| match &object.selector {
            ObjectSelector::Name(other) => other == name,
            ObjectSelector::Label(label) => {
                let objects = self.selected(label);
                objects.is_some_and(|objects| objects.contains_key(name))
            }
        };
        let mut templates = settings.templates.iter().chain(&settings.hooks);
        let mut files = settings.files.iter();
        (kind == Kind::ConfigMap && templates.any(is_referenced))
            || files.any(|files| files.kind == kind && is_referenced(&files.object))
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
            match &object.selector {
                ObjectSelector::Name(name) => {
                    let watched = self.watched(kind, name);
                    let existing = watched.filter(|watched| watched.present == Some(true));
                    all.extend(existing.map(|existing| {
                        let display_name = self.object_display_name(kind, name);
                        (
                            display_name,
                            existing.version.as_str(),
                            existing.change_set.as_deref(),
                        )
                    }));
                }
                ObjectSelector::Label(label) => {
                    let objects = self.selected(label);
                    let objects = objects.into_iter().flatten();
                    all.extend(objects.map(|(name, selected)| {
                        let display_name = self.object_display_name(kind, name);
                        (
                            display_name,
                            selected.version.as_str(),
                            selected.change_set.as_deref(),
                        )
                    }));
                }
            }
        }
        all
    }

    /// Returns the write that produced this version of an object, such as `ConfigMap shop/demo-config`. Returns `None`
    /// if the version is outdated or the writer is unknown.
    pub fn edit(&self, display_name: &str, version: &str) -> Option<&Edit> {
        let (kind, name) = display_name.split_once(' ')?;
        let kind = [Kind::ConfigMap, Kind::Secret]
            .into_iter()
            .find(|known| known.name() == kind)?;
        let (_, name) = name.rsplit_once('/')?;
        let named = self.watched(kind, name);
        let named = named.map(|watched| (&watched.version, &watched.edit));
        let by_label = self.selected.values().filter_map(Selection::current);
        let selected = by_label.filter(|_| kind == Kind::ConfigMap);
        let selected = selected.filter_map(|objects| objects.get(name));
        let selected = selected.map(|selected| (&selected.version, &selected.edit));
        let mut known = named.into_iter().chain(selected);
        let (_, edit) = known.find(|(known, _)| *known == version)?;
        edit.as_ref()
    }

    fn object_display_name(&self, kind: Kind, name: &str) -> String {
        format!("{} {}/{name}", kind.name(), self.identity.namespace)
    }

    /// Appends the watch's error, if any, to a message about a missing object.
    pub(super) fn with_watch_error(&self, watch: &WatchKey, missing: String) -> String {
        match self.watch_errors.get(watch) {
            Some(error) => format!("{missing}: {error}"),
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
    match &object.selector {
        ObjectSelector::Name(name) => watch_of(kind, name),
        ObjectSelector::Label(label) => WatchKey::SelectedConfigMaps {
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
