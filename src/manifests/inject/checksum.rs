//! Decides whether kubesup can replace the checksum annotation of a Pod template.

use k8s_openapi::api::core::v1::{Container, PodSpec, Volume, VolumeMount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::annotations::{Reload, setting};
use super::mounts::{self, is_sub_path, volume_of};

/// The standard mount path of the service account token.
pub const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The ConfigMap with the cluster's CA, which no chart's checksum covers.
const CLUSTER_CA: &str = "kube-root-ca.crt";

/// The reason why kubesup cannot replace a checksum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Irreplaceable {
    /// `rollout` is not `canary`.
    #[error("the canary is off: set the annotation kubesup.dev/rollout to canary")]
    NoCanary,
    /// The Pod disables its token.
    #[error(
        "the canary is off: the Pod has no service account token; set automountServiceAccountToken to true"
    )]
    NoToken,
    /// `reconfigure` is missing, invalid or `restart`.
    #[error(
        "kubesup does not reload the program; set kubesup.dev/reconfigure to signal:NAME, a URL, exec:COMMAND or none"
    )]
    NoReload,
    /// The reload reports no result.
    #[error(
        "the program does not confirm a reload; set kubesup.dev/reconfigure-confirm to workers, or without tty to \
         output:TEXT"
    )]
    Unconfirmed,
    /// An edit of a ConfigMap needs a new Pod.
    #[error(
        "kubesup cannot deliver a ConfigMap edit to {usage}; use ConfigMaps only as directory mounts of container \
         {container}, and not in a projected volume or a postStart hook"
    )]
    Stale {
        /// The first such use of a ConfigMap.
        usage: ConfigMapUse,
        /// The name of the labeled container.
        container: String,
    },
    /// The container has no managed mount.
    #[error("kubesup manages no ConfigMap; mount the configuration as a ConfigMap directory")]
    NoConfigMap,
}

/// A use of a ConfigMap that kubesup neither manages nor was asked to watch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigMapUse {
    /// The labeled container's mount at this path.
    #[error("the mount {0:?}")]
    Mount(String),
    /// A mount of the other container with this name.
    #[error("a mount of container {0}")]
    OtherContainer(String),
    /// A variable of the container with this name.
    #[error("a variable of container {0}")]
    Variable(String),
}

/// Checks that kubesup can replace a checksum in a template with this labeled container and its original mounts.
pub fn check_replaceable(
    metadata: &ObjectMeta,
    spec: &PodSpec,
    container: &Container,
) -> Result<(), Irreplaceable> {
    if setting(metadata, container, "rollout") != "canary" {
        return Err(Irreplaceable::NoCanary);
    }
    let mut paths = mounts_of(container).map(|mount| mount.mount_path.trim_end_matches('/'));
    if spec.automount_service_account_token == Some(false) && !paths.any(|path| path == TOKEN_PATH)
    {
        return Err(Irreplaceable::NoToken);
    }
    match Reload::of(metadata, container) {
        Reload::Unset | Reload::Restart => return Err(Irreplaceable::NoReload),
        Reload::Unconfirmed => return Err(Irreplaceable::Unconfirmed),
        Reload::Confirmed => {}
    }
    let listed = mounts::listed_paths(metadata, container);
    let (managed, _) = mounts::classify(spec, container, &listed);
    let is_updated = |mount: &VolumeMount| {
        let path = &mount.mount_path;
        let is_listed = listed.contains(&path.trim_end_matches('/'));
        !is_sub_path(mount) && (is_listed || managed.iter().any(|it| it.mount_path == *path))
    };
    if let Some(usage) = stale_use(spec, container, is_updated) {
        let container = container.name.clone();
        return Err(Irreplaceable::Stale { usage, container });
    }
    if managed.is_empty() {
        return Err(Irreplaceable::NoConfigMap);
    }
    Ok(())
}

/// Returns the first use of a ConfigMap for which an edit needs a new Pod.
fn stale_use(
    spec: &PodSpec,
    labeled: &Container,
    is_updated: impl Fn(&VolumeMount) -> bool,
) -> Option<ConfigMapUse> {
    let is_config_map = |mount: &VolumeMount| volume_of(spec, mount).is_some_and(has_config_map);
    if let Some(mount) = mounts_of(labeled).find(|mount| is_config_map(mount) && !is_updated(mount))
    {
        return Some(ConfigMapUse::Mount(mount.mount_path.clone()));
    }
    let mut others = containers(spec).filter(|container| container.name != labeled.name);
    if let Some(other) = others.find(|container| mounts_of(container).any(is_config_map)) {
        return Some(ConfigMapUse::OtherContainer(other.name.clone()));
    }
    let reader = containers(spec).find(|container| {
        let mut objects = container.env_from.iter().flatten();
        let mut variables = container.env.iter().flatten();
        objects.any(|object| object.config_map_ref.is_some())
            || variables.any(|it| {
                it.value_from
                    .iter()
                    .any(|it| it.config_map_key_ref.is_some())
            })
    })?;
    Some(ConfigMapUse::Variable(reader.name.clone()))
}

fn has_config_map(volume: &Volume) -> bool {
    let projected = volume.projected.iter();
    let sources = projected.flat_map(|projected| projected.sources.iter().flatten());
    let mut config_maps = sources.filter_map(|source| source.config_map.as_ref());
    volume.config_map.is_some() || config_maps.any(|config_map| config_map.name != CLUSTER_CA)
}

/// Returns whether a volume or a variable of the Pod comes from a Secret.
pub fn uses_secret(spec: &PodSpec) -> bool {
    let in_volume = spec.volumes.iter().flatten().any(|volume| {
        let projected = volume.projected.iter();
        let mut sources = projected.flat_map(|projected| projected.sources.iter().flatten());
        volume.secret.is_some() || sources.any(|source| source.secret.is_some())
    });
    let in_variable = containers(spec).any(|container| {
        let mut objects = container.env_from.iter().flatten();
        let mut variables = container.env.iter().flatten();
        objects.any(|object| object.secret_ref.is_some())
            || variables.any(|it| it.value_from.iter().any(|it| it.secret_key_ref.is_some()))
    });
    in_volume || in_variable
}

fn containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    let init = spec.init_containers.iter().flatten();
    spec.containers.iter().chain(init)
}

fn mounts_of(container: &Container) -> impl Iterator<Item = &VolumeMount> {
    container.volume_mounts.iter().flatten()
}
