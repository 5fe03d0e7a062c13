//! Assigns paths to the service files from multiple objects and reports conflicts. A later reference overrides an
//! earlier reference, but a ConfigMap that is selected by label never overrides a named object.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use kubesup_settings::Label;

use crate::config_map::Content;
use crate::selected::FOLDER_ANNOTATION;
use crate::validate::MAX_DIRECTORY_DEPTH;
use crate::{ServiceFile, Warning, WarningKind};

/// The maximum number of warnings about files from ConfigMaps that are selected by label.
///
/// A single faulty script can cause hundreds of conflicts.
const MAX_WARNINGS: usize = 20;

/// The content of a referenced object.
#[derive(Debug, Clone, Copy)]
pub(super) struct ObjectContent<'a> {
    /// The object kind, such as `ConfigMap`.
    pub(super) kind: &'static str,
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
    /// The label that selected the object, and its target directory. The error contains an invalid annotation value.
    pub(super) selected: Option<(&'a Label, Result<&'a str, &'a str>)>,
    pub(super) content: &'a Content,
}

impl ObjectContent<'_> {
    /// Returns the name used in messages, such as `ConfigMap shop/demo-files`.
    pub(super) fn display_name(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// A set of service files by path.
#[derive(Debug, Default)]
pub(super) struct FileLayout<'a> {
    files: BTreeMap<String, (ObjectContent<'a>, ServiceFile)>,
    lines: Vec<String>,
}

impl<'a> FileLayout<'a> {
    /// Returns the directory for the object's files, or `None` with a warning if the annotation is invalid.
    pub(super) fn directory(&mut self, object: &ObjectContent<'a>) -> Option<&'a str> {
        match object.selected {
            None => Some(""),
            Some((_, Ok(directory))) => Some(directory),
            Some((label, Err(text))) => {
                self.lines.push(format!(
                    "label {label}: {}: ignoring its files: invalid {FOLDER_ANNOTATION} annotation {text:?}: expected a \
                     relative path of at most {MAX_DIRECTORY_DEPTH} levels without . or .., such as team/database",
                    object.display_name()
                ));
                None
            }
        }
    }

    /// Adds a file. Warns about a conflict between objects that the same label selects, because the user did not
    /// specify their order.
    pub(super) fn insert(&mut self, path: String, object: ObjectContent<'a>, file: ServiceFile) {
        let selected = |object: &ObjectContent<'a>| object.selected.map(|(label, _)| label);
        match self.files.entry(path) {
            Entry::Vacant(free) => {
                free.insert((object, file));
            }
            Entry::Occupied(mut taken) => {
                let (before, _) = taken.get();
                if let (Some(label), None) | (None, Some(label)) =
                    (selected(&object), selected(before))
                {
                    let is_named = object.selected.is_none();
                    let (named, other) = if is_named {
                        (&object, before)
                    } else {
                        (before, &object)
                    };
                    let (named, other) = (named.display_name(), other.display_name());
                    if named != other {
                        self.lines.push(format!(
                            "label {label}: {other}: ignoring {}, because it is a file from {named}; rename the key",
                            taken.key()
                        ));
                    }
                    if !is_named {
                        return;
                    }
                } else if let Some(label) =
                    selected(&object).filter(|label| selected(before) == Some(label))
                {
                    self.lines.push(format!(
                        "label {label}: {} is in both {} and {}; using {}, which sorts last; rename a key or set \
                         a different {FOLDER_ANNOTATION}",
                        taken.key(),
                        before.display_name(),
                        object.display_name(),
                        object.name
                    ));
                } else if let Some(key) = taken.key().rsplit('/').next()
                    && before.content.get(key) != object.content.get(key)
                {
                    self.lines.push(format!(
                        "files: {} is in both {} and {}; using the later object; rename a key, or use NAME=DIR in \
                         kubesup.dev/files",
                        taken.key(),
                        before.display_name(),
                        object.display_name()
                    ));
                }
                taken.insert((object, file));
            }
        }
    }

    /// Returns the files and appends the warnings. Drops files of selected objects if a path would be both a file and a
    /// directory.
    pub(super) fn finish(mut self, warnings: &mut Vec<Warning>) -> BTreeMap<String, ServiceFile> {
        for (path, line) in self.nested_under_files() {
            self.files.remove(&path);
            self.lines.push(line);
        }
        let more = self.lines.len().saturating_sub(MAX_WARNINGS);
        self.lines.truncate(MAX_WARNINGS);
        if more > 0 {
            self.lines.push(format!(
                "label: {more} more file conflicts or invalid directories in selected ConfigMaps"
            ));
        }
        warnings.extend(WarningKind::ServiceFile.warnings(self.lines));
        let files = self.files.into_iter();
        files.map(|(path, (_, file))| (path, file)).collect()
    }

    /// Returns a warning for each path of a selected object that is nested under a file, or that is a directory of a
    /// named object. The top-down scan visits each path once, regardless of depth.
    fn nested_under_files(&self) -> BTreeMap<String, String> {
        let (mut visited, mut lines) = (BTreeSet::new(), BTreeMap::new());
        for (other, (file, _)) in &self.files {
            if visited.contains(other) {
                continue;
            }
            // `0` is the character after `/` in ASCII.
            let nested = self.files.range(format!("{other}/")..format!("{other}0"));
            let is_fixed = |object: &ObjectContent<'_>| {
                object
                    .selected
                    .is_none_or(|(_, directory)| directory == Ok(""))
            };
            if let Some((label, _)) = file.selected
                && let Some((_, (object, _))) =
                    nested.clone().find(|(_, (object, _))| is_fixed(object))
            {
                let line = format!(
                    "label {label}: {}: ignoring {other}, because it is a directory for {}; rename the file",
                    file.display_name(),
                    object.display_name()
                );
                lines.insert(other.clone(), line);
                continue;
            }
            for (path, (object, _)) in nested {
                visited.insert(path);
                if let Some((label, Ok(directory))) = object.selected
                    && !directory.is_empty()
                {
                    let line = format!(
                        "label {label}: {}: ignoring {path}, because {other} is a file from {}; rename the file \
                         or the directory",
                        object.display_name(),
                        file.display_name()
                    );
                    lines.insert(path.clone(), line);
                } else if !object.content.contains_key(path) {
                    let line = format!(
                        "files: {}: ignoring {path}, because {other} is a file from {}; rename the file or the \
                         directory",
                        object.display_name(),
                        file.display_name()
                    );
                    lines.insert(path.clone(), line);
                }
            }
        }
        lines
    }
}
