//! Reads the settings that refer to other objects or files: binds, ConfigMaps, Secrets, service files and links.

use std::path::PathBuf;

use super::reader::Reader;
use crate::env::SECRET;
use crate::names::is_name;
use crate::{Bind, EnvRef, FilesRef, Key, Link, ObjectKind, ObjectRef};

/// The reference syntax that a setting accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AcceptedReferences {
    /// Names only.
    Names,
    /// Names with an optional directory: `name=sub/dir`.
    Directories,
}

impl Reader<'_> {
    pub(super) fn binds(&mut self, key: Key) -> Vec<Bind> {
        let text = self.text(key).unwrap_or_default().to_owned();
        let mut binds: Vec<Bind> = Vec::new();
        for item in text
            .split([',', ' ', '\n', '\t'])
            .filter(|item| !item.is_empty())
        {
            match Bind::parse(item) {
                Ok(bind) if binds.iter().any(|other| other.name == bind.name) => {
                    self.problem(
                        key,
                        format!("{item:?}: duplicate bind name {:?}", bind.name),
                    );
                }
                Ok(bind) => binds.push(bind),
                Err(reason) => self.problem(key, reason),
            }
        }
        binds
    }

    /// Reads service file references. The prefix `secret/` refers to a Secret.
    pub(super) fn files(&mut self, key: Key) -> Vec<FilesRef> {
        self.references(key, service_files, |one, other| {
            one.kind == other.kind && is_same(&one.object, &other.object)
        })
    }

    pub(super) fn env(&mut self, key: Key) -> Vec<EnvRef> {
        self.references(key, EnvRef::parse, EnvRef::eq)
    }

    /// Reads links, and rejects link paths under the root directory.
    pub(super) fn links(&mut self, key: Key) -> Vec<Link> {
        let links = self.parsed(key, Link::parse).unwrap_or_default();
        let root = PathBuf::from(self.text(Key::Root).unwrap_or_default());
        let own = links
            .iter()
            .filter(|link| root.is_absolute() && link.is_in(&root));
        for link in own {
            let path = link.path.display();
            self.problem(
                key,
                format!("cannot create link {path} in kubesup's root directory; the program can read files in that \
                 directory without a link"),
            );
        }
        links
    }

    /// Reads absolute paths outside the root directory. kubesup's own writes would otherwise cause endless reloads.
    pub(super) fn watched_paths(&mut self, key: Key) -> Vec<PathBuf> {
        let root = PathBuf::from(self.text(Key::Root).unwrap_or_default());
        let text = self.text(key).unwrap_or_default();
        let paths: Vec<PathBuf> = items(text).map(PathBuf::from).collect();
        for path in &paths {
            let expected = if !path.is_absolute() {
                "an absolute path".to_owned()
            } else if path.starts_with(&root) || root.starts_with(path) {
                let root = root.display();
                format!("a path that does not overlap kubesup's root directory {root}")
            } else {
                continue;
            };
            let path = path.display();
            self.problem(key, format!("invalid path \"{path}\": expected {expected}"));
        }
        paths
    }

    pub(super) fn objects(&mut self, key: Key, takes: AcceptedReferences) -> Vec<ObjectRef> {
        self.references(key, |item| object(item, takes), is_same)
    }

    /// Reads a comma-separated list, and reports each invalid or duplicate item.
    fn references<T>(
        &mut self,
        key: Key,
        parse: impl Fn(&str) -> Result<T, String>,
        is_duplicate: impl Fn(&T, &T) -> bool,
    ) -> Vec<T> {
        let text = self.text(key).unwrap_or_default().to_owned();
        let mut references: Vec<T> = Vec::new();
        for item in items(&text) {
            match parse(item) {
                Err(reason) => self.problem(key, format!("{item:?}: {reason}")),
                Ok(new) if references.iter().any(|other| is_duplicate(other, &new)) => {
                    self.problem(key, format!("duplicate reference {item:?}"));
                }
                Ok(new) => references.push(new),
            }
        }
        references
    }
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    let items = text.split(',').map(str::trim);
    items.filter(|item| !item.is_empty())
}

fn is_same(one: &ObjectRef, other: &ObjectRef) -> bool {
    one.name == other.name && one.directory == other.directory
}

fn service_files(item: &str) -> Result<FilesRef, String> {
    let (kind, text) = match item.strip_prefix(SECRET) {
        Some(name) => (ObjectKind::Secret, name),
        None => (ObjectKind::ConfigMap, item),
    };
    let name = text.split('=').next().unwrap_or_default();
    let name = name.strip_suffix('?').unwrap_or(name);
    if !is_name(name) {
        return Err("invalid name: expected CONFIGMAP or secret/SECRET".to_owned());
    }
    let object = object(text, AcceptedReferences::Directories)?;
    Ok(FilesRef { kind, object })
}

fn object(item: &str, takes: AcceptedReferences) -> Result<ObjectRef, String> {
    let (before, directory) = item.split_once('=').unwrap_or((item, ""));
    let trimmed = directory.strip_suffix('/').filter(|rest| !rest.is_empty());
    let directory = trimmed.unwrap_or(directory);
    let object = named(before, directory);
    if !is_name(&object.name) {
        return Err("invalid ConfigMap or Secret name".to_owned());
    }
    if item.contains('=') && takes == AcceptedReferences::Names {
        return Err("only kubesup.dev/templates and files support NAME=DIR".to_owned());
    }
    let mut parts = directory.split('/');
    if parts.any(|part| part == ".." || (part.is_empty() && !directory.is_empty())) {
        return Err(format!(
            "invalid directory {directory:?}: expected a relative path without .."
        ));
    }
    Ok(object)
}

fn named(text: &str, directory: &str) -> ObjectRef {
    let (name, optional) = match text.strip_suffix('?') {
        Some(name) => (name, true),
        None => (text, false),
    };
    ObjectRef {
        name: name.to_owned(),
        optional,
        directory: directory.to_owned(),
    }
}
