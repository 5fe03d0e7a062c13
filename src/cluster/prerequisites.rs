//! Determines whether an injected Pod has the permissions and the objects that a canary rollout needs.

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, VersionMatch};
use kube::core::PartialObjectMeta;
use kube::{Api, Client};
use kubesup_settings::{Settings, rollout_state_name};
use kubesup_state::{Delta, PodIdentity, Selector, TypedDelta, WatchKey, WatchUpdate};

use super::access::Object;
use super::rollout::{ErrorKind, RolloutError, call};

const FIX: &str = "apply the output of kubesup rbac";

/// The reason why a Pod cannot join its rollout.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unmet {
    /// A request failed for a reason that can end without any action by the user.
    #[error("{0}")]
    Temporary(RolloutError),
    /// A permission or an object is missing.
    #[error("{0}")]
    Missing(RolloutError),
}

impl From<RolloutError> for Unmet {
    fn from(error: RolloutError) -> Unmet {
        match error.kind {
            ErrorKind::Unknown => Unmet::Temporary(error),
            _ => Unmet::Missing(error),
        }
    }
}

/// Returns this Pod and the EndpointSlices of the peer Service, or the first unmet prerequisite.
///
/// Each request needs the same permission as its watch.
pub async fn read(
    client: &Client,
    identity: &PodIdentity,
    settings: &Settings,
) -> Result<[WatchUpdate; 2], Unmet> {
    let pods: Vec<Pod> = list(client, identity, &WatchKey::Pod).await?;
    if !pods.iter().any(|pod| pod.metadata.uid == identity.pod_uid) {
        return Err(RolloutError::new(
            ErrorKind::Unknown,
            "the API server does not list this Pod yet",
        )
        .into());
    }
    let service = settings.service.clone().unwrap_or_default();
    let peers = WatchKey::EndpointSlices {
        service: service.clone(),
    };
    let slices: Vec<EndpointSlice> = list(client, identity, &peers).await?;
    if slices.is_empty() {
        return Err(missing("Service", &service, FIX));
    }
    let state = rollout_state_name(&service, &settings.group);
    if !config_map_exists(client, identity, &state).await? {
        return Err(missing("ConfigMap", &state, FIX));
    }
    for mount in settings.mounts() {
        let volume = &mount.config_map;
        if !config_map_exists(client, identity, &volume.name).await? && !volume.optional {
            return Err(missing("ConfigMap", &volume.name, "create it"));
        }
    }
    Ok([
        WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(pods))),
        peers.update(TypedDelta::EndpointSlices(Delta::Reset(slices))),
    ])
}

fn missing(kind: &str, name: &str, fix: &str) -> Unmet {
    RolloutError::new(
        ErrorKind::Missing,
        format!("{kind} {name} does not exist; {fix}"),
    )
    .into()
}

async fn config_map_exists(
    client: &Client,
    identity: &PodIdentity,
    name: &str,
) -> Result<bool, RolloutError> {
    let key = WatchKey::ConfigMap {
        name: name.to_owned(),
    };
    let found: Vec<PartialObjectMeta<ConfigMap>> = list(client, identity, &key).await?;
    Ok(!found.is_empty())
}

/// Lists from the API server's cache, because every Pod repeats the requests until they succeed.
async fn list<K: Object>(
    client: &Client,
    identity: &PodIdentity,
    key: &WatchKey,
) -> Result<Vec<K>, RolloutError> {
    let spec = key.spec(identity);
    let cached = ListParams::default()
        .matching(VersionMatch::NotOlderThan)
        .at("0");
    let parameters = match &spec.selector {
        Selector::Name(_) => cached.fields(&spec.selector.to_string()),
        Selector::Labels { selector, .. } => cached.labels(selector),
    };
    let api = Api::<K>::namespaced(client.clone(), &spec.namespace);
    Ok(call(
        &format!("read {key}"),
        FIX.to_owned(),
        api.list(&parameters),
    )
    .await?
    .items)
}
