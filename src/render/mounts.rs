//! Selects the files of each mounted ConfigMap as the kubelet does, with `items` and `defaultMode`.

use std::collections::BTreeMap;

use kubesup_settings::injection::Mount;
use kubesup_state::{Blob, Part, Sources};

use crate::package::location::{Located, Location};

/// The files of one mount, by path relative to the mount.
pub type MountedFiles = BTreeMap<String, MountedFile>;

/// An unchanged value of a ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MountedFile {
    /// The file's bytes.
    pub content: Blob,
    /// The permission bits.
    pub mode: u32,
}

/// A key that a volume requires, but that its ConfigMap lacks.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot write {mount_path}: {object} has no key {key}; add the key, or remove it from the volume's items"
)]
pub(crate) struct MissingKey {
    mount_path: String,
    object: Location,
    key: String,
}

impl Located for MissingKey {
    fn location(&self) -> Option<&Location> {
        Some(&self.object)
    }
}

/// Returns the files of each mount, in order, or all missing keys.
pub(crate) fn select(
    mounts: &[Mount],
    sources: &Sources,
) -> Result<Vec<MountedFiles>, Vec<MissingKey>> {
    let mut missing = Vec::new();
    let files = mounts
        .iter()
        .map(|mount| files(mount, sources, &mut missing))
        .collect();
    if missing.is_empty() {
        Ok(files)
    } else {
        Err(missing)
    }
}

fn files(mount: &Mount, sources: &Sources, missing: &mut Vec<MissingKey>) -> MountedFiles {
    let volume = &mount.config_map;
    let part = Part::ConfigMap(volume.name.clone());
    let mut files = MountedFiles::new();
    let Some(object) = sources.objects.get(&part) else {
        return files;
    };
    let mut add = |path: &str, content: &Blob, mode: Option<u32>| {
        // The API server accepts paths such as `./a` and `a//b`.
        let segments: Vec<_> = path
            .split('/')
            .filter(|it| !["", "."].contains(it))
            .collect();
        let file = MountedFile {
            content: content.clone(),
            mode: mode.unwrap_or(volume.default_mode),
        };
        files.insert(segments.join("/"), file);
    };
    if volume.items.is_empty() {
        for (key, content) in &object.content {
            add(key, content, None);
        }
    }
    for item in &volume.items {
        match object.content.get(&item.key) {
            Some(content) => add(&item.path, content, item.mode),
            None if volume.optional => {}
            None => missing.push(MissingKey {
                mount_path: mount.mount_path.clone(),
                object: Location::Object {
                    name: sources.name(&part),
                    key: None,
                },
                key: item.key.clone(),
            }),
        }
    }
    files
}
