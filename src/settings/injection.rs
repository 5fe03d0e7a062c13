//! Describes the container into which kubesup was injected.
//!
//! An injected kubesup may have no access to the API server, and the injection replaces the container's mounts. The
//! policy in `manifests/install/inject-policy.yaml` therefore records the originals in [`VARIABLE`]. The fields have
//! the names and the defaults of the Kubernetes API.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::ObjectRef;

/// The container's variable that contains an [`Injection`] as YAML.
///
/// Unlike an annotation, a variable is immutable, and `kubectl debug --copy-to` copies it.
pub const VARIABLE: &str = "KUBESUP_INJECTION";

/// The variable with the Pod's address, which a Downward API volume cannot provide.
pub const POD_IP_VARIABLE: &str = "KUBESUP_POD_IP";

/// The flag of `kubesup run` that the injection adds.
pub const FLAG: &str = "--injected";

/// The annotation with the command of a container that has none. Only the injection reads it.
pub const ENTRYPOINT: &str = "kubesup.dev/entrypoint";

/// The container as it was before the injection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Injection {
    /// The name of the container.
    pub name: String,
    /// The name of the Deployment, StatefulSet or DaemonSet that owns the Pod.
    pub workload: Option<String>,
    /// The grace period of the Pod.
    #[serde(default = "number::<30>")]
    pub termination_grace_period_seconds: u32,
    /// Whether the container has a terminal.
    #[serde(default)]
    pub tty: bool,
    /// The ConfigMap mounts whose files kubesup writes. See [`mount_directory`].
    #[serde(default)]
    pub mounts: Vec<Mount>,
    /// The mount paths that the kubelet keeps updating. kubesup watches them in addition to the `watch` setting.
    #[serde(default)]
    pub watch: Vec<String>,
}

/// A ConfigMap that the container mounted as a directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Mount {
    /// The absolute path at which the program reads the files.
    pub mount_path: String,
    /// The source of the volume.
    pub config_map: ConfigMapVolume,
}

/// The source of a ConfigMap volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ConfigMapVolume {
    /// The name of the ConfigMap.
    pub name: String,
    /// Whether the ConfigMap and the keys in `items` may be missing.
    #[serde(default)]
    pub optional: bool,
    /// The permission bits of a file without its own mode.
    #[serde(default = "number::<0o644>")]
    pub default_mode: u32,
    /// The keys to write. If the list is empty, each key is written under its own name.
    #[serde(default)]
    pub items: Vec<Item>,
}

/// A key of a ConfigMap volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Item {
    /// The key in the ConfigMap.
    pub key: String,
    /// The path of the file, relative to the mount.
    pub path: String,
    /// The permission bits of the file.
    pub mode: Option<u32>,
}

fn number<const N: u32>() -> u32 {
    N
}

/// The reason why [`VARIABLE`] is invalid.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid variable {VARIABLE}: {0}; inject the original manifest again, or install the policy of this kubesup version"
)]
pub struct InvalidInjection(#[from] serde_yaml::Error);

impl Injection {
    /// Parses the value of [`VARIABLE`].
    pub fn parse(text: &str) -> Result<Injection, InvalidInjection> {
        Ok(serde_yaml::from_str(text)?)
    }
}

impl Mount {
    /// Returns the reference to the ConfigMap.
    pub fn reference(&self) -> ObjectRef {
        ObjectRef {
            name: self.config_map.name.clone(),
            optional: self.config_map.optional,
            directory: String::new(),
        }
    }
}

/// Returns the directory in kubesup's root that the container also sees at the path of the mount with this index.
pub fn mount_directory(root: &Path, index: usize) -> PathBuf {
    root.join(format!("mount-{index}"))
}

/// Returns the name of a workload's peer Service, which is `WORKLOAD-kubesup` if that is a valid name.
///
/// The name of a Service has at most 63 characters, starts with a letter and has no dots. Any other name is adapted,
/// and gets a hash to stay unique.
pub fn peer_service(workload: &str) -> String {
    let name = format!("{workload}-kubesup");
    if name.len() <= 63 && name.starts_with(char::is_alphabetic) && !name.contains('.') {
        return name;
    }
    let hash = workload.bytes().fold(0_u32, |hash, byte| {
        hash.wrapping_mul(31).wrapping_add(byte.into())
    });
    format!("kubesup-{:.46}-{hash:08x}", workload.replace('.', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_fields_have_kubernetes_defaults() {
        let short = "{name: a, mounts: [{mountPath: /a, configMap: {name: b}}]}";
        let long = "{name: a, terminationGracePeriodSeconds: 30, mounts: [{mountPath: /a, configMap: {name: b, \
                    optional: false, defaultMode: 420}}]}";
        assert_eq!(
            Injection::parse(short).unwrap(),
            Injection::parse(long).unwrap()
        );
    }

    #[test]
    fn peer_service_names_are_valid_and_distinct() {
        assert_eq!(peer_service("lb"), "lb-kubesup");
        let long = "a".repeat(60);
        let workloads = [
            &format!("{long}1"),
            &format!("{long}2"),
            "1st",
            "a.b",
            "a-b",
        ];
        let names = std::collections::BTreeSet::from(workloads.map(peer_service));
        assert_eq!(names.len(), workloads.len());
        for name in names {
            assert!(
                name.len() <= 63 && name.starts_with(char::is_alphabetic) && !name.contains('.'),
                "{name}"
            );
        }
    }
}
