//! Reads the settings that refer to other objects or files: binds, ConfigMaps, Secrets, service files and links.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::reader::Reader;
use crate::env::SECRET;
use crate::names::is_name;
use crate::{Bind, EnvRef, FilesRef, Key, Link, ObjectKind, ObjectRef, VolumeSource, keys};

/// The prefix of an entry of the `files` setting that refers to the ConfigMap of a volume.
const VOLUME: &str = "volume/";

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

    /// Reads service file references. The prefix `secret/` refers to a Secret, and `volume/` to a volume's ConfigMap.
    ///
    /// While the Pod is unknown, only validates the syntax of a reference to a volume, and omits it.
    pub(super) fn files(&mut self, key: Key) -> Vec<FilesRef> {
        let volumes = self.volumes;
        let parse = |item: &str| match (service_files(item)?, volumes) {
            (files, Some(volumes)) => with_config_map(files, volumes).map(Some),
            (files, None) => Ok(files.volume.is_none().then_some(files)),
        };
        let references = self.references(key, parse, |one, other| {
            let mut both = one.iter().zip(other);
            both.any(|(one, other)| one.kind == other.kind && is_same(&one.object, &other.object))
        });
        references.into_iter().flatten().collect()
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
    let volume = item.strip_prefix(VOLUME);
    let (kind, text) = match item.strip_prefix(SECRET) {
        Some(name) => (ObjectKind::Secret, name),
        None => (ObjectKind::ConfigMap, volume.unwrap_or(item)),
    };
    let name = text.split('=').next().unwrap_or_default();
    let name = name.strip_suffix('?').unwrap_or(name);
    if !is_name(name) {
        return Err("invalid name: expected CONFIGMAP, secret/SECRET or volume/VOLUME".to_owned());
    }
    let top = text
        .strip_suffix('*')
        .filter(|rest| rest.ends_with(['=', '/']));
    Ok(FilesRef {
        kind,
        object: object(top.unwrap_or(text), AcceptedReferences::Directories)?,
        volume: volume.map(|_| name.to_owned()),
        has_path_keys: top.is_some(),
    })
}

/// Replaces the name of a volume with the name of its ConfigMap.
fn with_config_map(
    mut files: FilesRef,
    volumes: &BTreeMap<String, VolumeSource>,
) -> Result<FilesRef, String> {
    let Some(volume) = &files.volume else {
        return Ok(files);
    };
    match volumes.get(volume) {
        Some(VolumeSource::ConfigMap { name, optional }) if is_name(name) => {
            files.object.name.clone_from(name);
            files.object.optional |= optional;
            Ok(files)
        }
        Some(VolumeSource::ConfigMap { name, .. }) => Err(format!(
            "the volume {volume} has the invalid ConfigMap name {name:?}"
        )),
        Some(VolumeSource::Other) => Err(format!(
            "the volume {volume} is not a configMap volume; name the object instead, as CONFIGMAP or secret/SECRET"
        )),
        None => {
            let hint = keys::hint(volume, volumes.keys().map(String::as_str));
            let fix = if hint.is_empty() {
                "; add a configMap volume with that name, which needs no mount"
            } else {
                &hint
            };
            Err(format!("the Pod has no volume {volume}{fix}"))
        }
    }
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
