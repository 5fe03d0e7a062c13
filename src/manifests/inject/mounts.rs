//! Determines which mounts an injected kubesup writes, and which mounts it only watches.

use k8s_openapi::api::core::v1::{ConfigMapVolumeSource, Container, PodSpec, Volume, VolumeMount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::injection::{ConfigMapVolume, Item, Mount};

use super::annotations::{items, setting};

/// Returns a volume name or a path that both the Pod and the injection use.
pub(super) fn conflict<'a>(spec: &'a PodSpec, container: &'a Container) -> Option<&'a String> {
    let mut names = spec.volumes.iter().flatten().map(|volume| &volume.name);
    let mounts = container.volume_mounts.iter().flatten();
    let devices = container.volume_devices.iter().flatten();
    let mut paths = mounts
        .map(|mount| &mount.mount_path)
        .chain(devices.map(|device| &device.device_path));
    names
        .find(|name| is_reserved_name(name))
        .or_else(|| paths.find(|path| is_reserved_path(path)))
}

pub(super) fn is_reserved_name(name: &str) -> bool {
    ["kubesup", "kubesup-image", "kubesup-pod"].contains(&name)
        || name.starts_with("kubesup-source-")
}

fn is_reserved_path(path: &str) -> bool {
    ["kubesup", "kubesup-image", "kubesup-inject"].contains(&top_directory(path))
}

fn top_directory(path: &str) -> &str {
    let mut segments = path.trim_start_matches('/').split('/');
    segments.next().unwrap_or_default()
}

/// Returns the paths in the `watch` setting without trailing slashes, or no paths if the setting is invalid.
pub(super) fn listed_paths<'a>(metadata: &'a ObjectMeta, container: &'a Container) -> Vec<&'a str> {
    let paths = items(setting(metadata, container, "watch"));
    let paths: Vec<_> = paths.map(|path| path.trim_end_matches('/')).collect();
    let is_valid = |path: &&str| path.starts_with('/') && top_directory(path) != "kubesup";
    if paths.iter().all(is_valid) {
        paths
    } else {
        Vec::new()
    }
}

/// Returns the mounts that kubesup writes, and the paths that it watches. A `listed` mount stays with the kubelet.
pub(super) fn classify(
    spec: &PodSpec,
    container: &Container,
    listed: &[&str],
) -> (Vec<Mount>, Vec<String>) {
    let (mut managed, mut watched) = (Vec::new(), Vec::new());
    let post_start = post_start_command(container).unwrap_or_default();
    for mount in container.volume_mounts.iter().flatten() {
        let path = &mount.mount_path;
        let Some(volume) = volume_of(spec, mount) else {
            continue;
        };
        if is_sub_path(mount) || !path.starts_with('/') {
            continue;
        }
        let directory = path.trim_end_matches('/');
        // A postStart hook runs before kubesup has written the files.
        if let Some(source) = &volume.config_map
            && !post_start.contains(directory)
            && !listed.contains(&directory)
        {
            managed.push(Mount {
                mount_path: path.clone(),
                config_map: describe(source),
            });
        } else if is_watchable(volume) && path != "/" && !path.contains(',') {
            watched.push(path.clone());
        }
    }
    (managed, watched)
}

/// Returns the volume of a mount.
pub fn volume_of<'a>(spec: &'a PodSpec, mount: &VolumeMount) -> Option<&'a Volume> {
    spec.volumes
        .iter()
        .flatten()
        .find(|volume| volume.name == mount.name)
}

/// Returns whether a mount selects a part of its volume. The kubelet never updates such a mount.
pub fn is_sub_path(mount: &VolumeMount) -> bool {
    mount
        .sub_path
        .iter()
        .chain(&mount.sub_path_expr)
        .any(|path| !path.is_empty())
}

fn post_start_command(container: &Container) -> Option<String> {
    let hook = container.lifecycle.as_ref()?.post_start.as_ref()?;
    Some(hook.exec.as_ref()?.command.as_ref()?.join(" "))
}

fn is_watchable(volume: &Volume) -> bool {
    match &volume.projected {
        // A token would cause a reload at each rotation.
        Some(projected) => projected
            .sources
            .iter()
            .flatten()
            .all(|source| source.service_account_token.is_none()),
        None => volume.config_map.is_some() || volume.secret.is_some(),
    }
}

fn describe(source: &ConfigMapVolumeSource) -> ConfigMapVolume {
    let items = source.items.iter().flatten().map(|item| Item {
        key: item.key.clone(),
        path: item.path.clone(),
        mode: item.mode.map(i32::unsigned_abs),
    });
    ConfigMapVolume {
        name: source.name.clone(),
        optional: source.optional.unwrap_or_default(),
        default_mode: source.default_mode.map_or(0o644, i32::unsigned_abs),
        items: items.collect(),
    }
}
