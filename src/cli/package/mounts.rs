//! Determines which files a container's ConfigMap volumes would provide, from the manifests alone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{ConfigMap, ConfigMapProjection, Volume};
use kubesup_check::Subject;
use kubesup_render::package::error::DirectoryError;
use kubesup_state::{Blob, config_map_content};

/// The files in a container's directory that consists of ConfigMap volumes.
#[derive(Debug, Clone, Default)]
pub struct Mounts {
    /// The content of each file, by its path in the container.
    pub(super) files: BTreeMap<PathBuf, Blob>,
    /// The mount path and a description of each required ConfigMap or key that the manifests lack.
    missing: Vec<(PathBuf, String)>,
}

impl Mounts {
    /// Returns the files in the subject's `directory`, or `None` if the image or another kind of volume can provide
    /// any of them.
    pub fn of(subject: &Subject, directory: &Path, config_maps: &[ConfigMap]) -> Option<Mounts> {
        let volumes = subject.pod.spec.as_ref()?.volumes.as_ref()?;
        let mut mounts: Vec<_> = subject.manifest()?.volume_mounts.iter().flatten().collect();
        // A mount hides the content of the mounts above it, which sort first.
        mounts.sort_by_key(|mount| Path::new(&mount.mount_path));
        let top = mounts
            .iter()
            .rfind(|mount| directory.starts_with(&mount.mount_path))?;
        let is_inside = |path: &str| Path::new(path).starts_with(directory);
        let namespace = &subject.pod.metadata.namespace;
        let config_maps: Vec<_> = config_maps
            .iter()
            .filter(|map| map.metadata.namespace.is_none() || map.metadata.namespace == *namespace)
            .collect();

        let mut found = Mounts::default();
        for mount in &mounts {
            if mount != top && !is_inside(&mount.mount_path) {
                continue;
            }
            let mount_path = Path::new(&mount.mount_path);
            let sub_path = mount.sub_path.as_deref().unwrap_or_default();
            found.files.retain(|path, _| !path.starts_with(mount_path));
            let volume = volumes.iter().find(|volume| volume.name == mount.name)?;
            for source in sources(volume)? {
                match project(&source, &config_maps) {
                    Ok(files) => {
                        for (path, bytes) in files {
                            if let Ok(relative) = Path::new(&path).strip_prefix(sub_path) {
                                found.files.insert(mount_path.join(relative), bytes);
                            }
                        }
                    }
                    Err(missing) => found.missing.push((mount_path.to_owned(), missing)),
                }
            }
        }
        Some(found)
    }

    /// Returns an error for each volume that the kubelet could not mount.
    pub(super) fn errors(&self) -> Vec<DirectoryError> {
        let missing = self.missing.iter().cloned();
        missing
            .map(|(path, missing)| DirectoryError::Volume { path, missing })
            .collect()
    }
}

/// Returns the ConfigMaps of a volume, or `None` if the volume has any other content.
fn sources(volume: &Volume) -> Option<Vec<ConfigMapProjection>> {
    if let Some(source) = &volume.config_map {
        return Some(vec![ConfigMapProjection {
            name: source.name.clone(),
            items: source.items.clone(),
            optional: source.optional,
        }]);
    }
    let sources = volume.projected.as_ref()?.sources.iter().flatten();
    sources.map(|source| source.config_map.clone()).collect()
}

/// Returns a ConfigMap's files by their paths in the volume. The error names the missing ConfigMap or key.
fn project(
    source: &ConfigMapProjection,
    config_maps: &[&ConfigMap],
) -> Result<BTreeMap<String, Blob>, String> {
    let name = &source.name;
    let is_optional = source.optional == Some(true);
    let found = config_maps
        .iter()
        .find(|map| map.metadata.name.as_ref() == Some(name));
    let keys = match found {
        Some(config_map) => config_map_content(config_map),
        None if is_optional => BTreeMap::new(),
        None => return Err(format!("ConfigMap {name}")),
    };
    let Some(items @ [_, ..]) = source.items.as_deref() else {
        return Ok(keys);
    };
    let mut files = BTreeMap::new();
    for item in items {
        match keys.get(&item.key) {
            Some(bytes) => drop(files.insert(item.path.clone(), bytes.clone())),
            None if is_optional => {}
            None => return Err(format!("the key {} of ConfigMap {name}", item.key)),
        }
    }
    Ok(files)
}
