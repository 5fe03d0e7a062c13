//! Predicts the files that the kubelet writes to the volumes that an injected container watches.

use std::collections::BTreeMap;
use std::path::Path;

use k8s_openapi::api::core::v1::{KeyToPath, Volume};
use kube::ResourceExt as _;
use kubesup_manifests::{Objects, inject};
use kubesup_settings::{Files, ObjectKind};

use crate::commands::inspect::Inspected;

/// A ConfigMap or Secret in a watched volume.
pub(super) struct Source<'a> {
    pub(super) kind: ObjectKind,
    pub(super) name: &'a str,
    items: &'a [KeyToPath],
    directory: &'a Path,
}

/// Returns the objects behind the `watch` setting, or `None` if a path can have other content.
pub(super) fn sources(user: &Inspected) -> Option<Vec<Source<'_>>> {
    let settings = user.resolved.settings.as_ref()?;
    let mut sources = Vec::new();
    if settings.injection.is_none() && !settings.watch.is_empty() {
        return None;
    }
    for path in &settings.watch {
        let mut mounts = user.subject.manifest()?.volume_mounts.iter().flatten();
        let mount = mounts
            .find(|mount| path == Path::new(&mount.mount_path) && !inject::is_sub_path(mount))?;
        let volume = inject::volume_of(user.subject.pod.spec.as_ref()?, mount)?;
        sources.extend(of_volume(volume, path)?);
    }
    Some(sources)
}

fn of_volume<'a>(volume: &'a Volume, directory: &'a Path) -> Option<Vec<Source<'a>>> {
    let source = |kind, name: &'a str, items: &'a Option<Vec<KeyToPath>>| Source {
        kind,
        name,
        items: items.as_deref().unwrap_or_default(),
        directory,
    };
    if let Some(map) = &volume.config_map {
        return Some(vec![source(ObjectKind::ConfigMap, &map.name, &map.items)]);
    }
    if let Some(secret) = &volume.secret {
        return Some(vec![source(
            ObjectKind::Secret,
            secret.secret_name.as_ref()?,
            &secret.items,
        )]);
    }
    let mut sources = Vec::new();
    for projection in volume.projected.as_ref()?.sources.iter().flatten() {
        if let Some(map) = &projection.config_map {
            sources.push(source(ObjectKind::ConfigMap, &map.name, &map.items));
        }
        if let Some(secret) = &projection.secret {
            sources.push(source(ObjectKind::Secret, &secret.name, &secret.items));
        }
    }
    Some(sources)
}

impl Source<'_> {
    /// Returns the object's values by key, or `None` if `objects` lacks the object.
    pub(super) fn content<'o>(
        &self,
        objects: &'o Objects,
    ) -> Option<BTreeMap<&'o String, &'o [u8]>> {
        let (binary, text) = match self.kind {
            ObjectKind::ConfigMap => {
                let map = objects
                    .config_maps
                    .iter()
                    .find(|map| map.name_any() == self.name)?;
                (&map.binary_data, &map.data)
            }
            ObjectKind::Secret => {
                let secret = objects
                    .secrets
                    .iter()
                    .find(|secret| secret.name_any() == self.name)?;
                (&secret.data, &secret.string_data)
            }
        };
        let binary = binary
            .iter()
            .flatten()
            .map(|(key, value)| (key, value.0.as_slice()));
        let text = text
            .iter()
            .flatten()
            .map(|(key, value)| (key, value.as_bytes()));
        Some(binary.chain(text).collect())
    }
}

/// The watched files, by absolute path.
#[derive(Default)]
pub(super) struct WatchedFiles {
    /// The content of every file, only for comparison.
    pub(super) real: Files,
    /// The text files that come from ConfigMaps.
    pub(super) printable: Files,
}

impl WatchedFiles {
    pub(super) fn new(user: &Inspected, objects: &Objects) -> WatchedFiles {
        let mut files = WatchedFiles::default();
        for source in sources(user).unwrap_or_default() {
            for (key, content) in source.content(objects).unwrap_or_default() {
                if source.items.is_empty() {
                    files.add(&source, key, content);
                }
                for item in source.items.iter().filter(|item| item.key == *key) {
                    files.add(&source, &item.path, content);
                }
            }
        }
        files
    }

    fn add(&mut self, source: &Source<'_>, name: &str, content: &[u8]) {
        let path = source.directory.join(name).display().to_string();
        if let (ObjectKind::ConfigMap, Ok(text)) = (source.kind, str::from_utf8(content)) {
            self.printable.insert(path.clone(), text.to_owned());
        }
        self.real.insert(path, content.escape_ascii().to_string());
    }
}
