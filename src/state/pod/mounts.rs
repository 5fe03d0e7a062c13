//! Describes the volumes of a container, as far as they concern Secrets and the `files` setting.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{Container, Pod, Volume};
use kubesup_settings::VolumeSource;

/// The volume mounts of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Mounts(Vec<(PathBuf, Kind)>);

/// The kind of a mounted volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// An `emptyDir` with `medium: Memory`.
    Memory,
    /// A volume that can provide secret values.
    Secret,
    Other,
}

impl Kind {
    fn of(volume: &Volume) -> Kind {
        let medium = volume
            .empty_dir
            .as_ref()
            .and_then(|it| it.medium.as_deref());
        let projected = volume.projected.iter();
        let mut sources = projected.flat_map(|it| it.sources.iter().flatten());
        if medium == Some("Memory") {
            Kind::Memory
        } else if volume.secret.is_some()
            // Secret stores and certificate issuers use inline CSI volumes, under driver names that follow no rule.
            || volume.csi.is_some()
            || sources.any(|source| source.secret.is_some())
        {
            Kind::Secret
        } else {
            Kind::Other
        }
    }
}

/// Returns whether the volume can provide secret values.
pub(super) fn is_secret(volume: &Volume) -> bool {
    Kind::of(volume) == Kind::Secret
}

/// Returns the source of each of the Pod's volumes, whether or not a container mounts it.
pub(super) fn volume_sources(pod: &Pod) -> BTreeMap<String, VolumeSource> {
    let source = |volume: &Volume| match &volume.config_map {
        Some(config_map) => VolumeSource::ConfigMap {
            name: config_map.name.clone(),
            optional: config_map.optional == Some(true),
        },
        None => VolumeSource::Other,
    };
    let volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
    volumes.map(|it| (it.name.clone(), source(it))).collect()
}

impl Mounts {
    /// Returns the mounts of one of the Pod's containers.
    pub fn of(pod: &Pod, container: &Container) -> Mounts {
        let kind = |name: &str| {
            let mut volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
            volumes
                .find(|volume| volume.name == name)
                .map_or(Kind::Other, Kind::of)
        };
        let mounts = container.volume_mounts.iter().flatten();
        Mounts(
            mounts
                .map(|mount| (PathBuf::from(&mount.mount_path), kind(&mount.name)))
                .collect(),
        )
    }

    /// Returns whether the innermost volume that contains the path is an `emptyDir` with `medium: Memory`.
    pub fn is_in_memory(&self, path: &Path) -> bool {
        let outer = self.0.iter().filter(|(mount, _)| path.starts_with(mount));
        let innermost = outer.max_by_key(|(mount, _)| mount.components().count());
        innermost.is_some_and(|(_, kind)| *kind == Kind::Memory)
    }

    /// Returns whether a volume can provide secret values.
    pub fn has_secrets(&self) -> bool {
        self.0.iter().any(|(_, kind)| *kind == Kind::Secret)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn mounts(volumes: Value, mounts: Value) -> Mounts {
        let container = json!({"name": "main", "volumeMounts": mounts});
        let pod = json!({"spec": {"containers": [container], "volumes": volumes}});
        Mounts::of(
            &serde_json::from_value(pod).expect("a Pod"),
            &serde_json::from_value(container).expect("a container"),
        )
    }

    #[test]
    fn innermost_volume_determines_medium() {
        let mounts = mounts(
            json!([{"name": "memory", "emptyDir": {"medium": "Memory"}}, {"name": "disk", "emptyDir": {}}]),
            json!([{"name": "disk", "mountPath": "/kubesup/disk/"}, {"name": "memory", "mountPath": "/kubesup"}]),
        );
        for (path, expected) in [
            ("/kubesup", true),
            ("/kubesup/svc/web/files", true),
            ("/kubesup/disks", true),
            ("/kubesup/disk/svc", false),
            ("/kubesup-other", false),
        ] {
            assert_eq!(mounts.is_in_memory(Path::new(path)), expected, "{path}");
        }
    }

    #[test]
    fn only_mounted_secret_volumes_count() {
        for (mut volume, expected) in [
            (json!({"secret": {"secretName": "s"}}), true),
            (json!({"csi": {"driver": "secrets.example"}}), true),
            (
                json!({"projected": {"sources": [{"secret": {"name": "s"}}]}}),
                true,
            ),
            (
                json!({"projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}}),
                false,
            ),
            (json!({"configMap": {"name": "c"}}), false),
        ] {
            volume["name"] = "v".into();
            let mounted = json!([{"name": "v", "mountPath": "/v"}]);
            assert_eq!(mounts(json!([volume]), mounted).has_secrets(), expected);
            assert!(!mounts(json!([volume]), json!([])).has_secrets());
        }
    }
}
