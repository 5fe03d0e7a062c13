//! Determines whether an injected Pod has the permissions and the objects that a canary rollout needs.

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, VersionMatch};
use kube::core::PartialObjectMeta;
use kube::{Api, Client};
use kubesup_settings::{Settings, rollout_state_name};
use kubesup_state::{Change, Delta, PodIdentity, Selector, WatchKey, WatchUpdate};

use super::access::Object;
use super::rollout::{ErrorKind, RolloutError, call};

const FIX: &str = "apply the output of kubesup rbac";

/// Returns this Pod and the EndpointSlices of the peer Service, or the first missing prerequisite.
///
/// Each request needs the same permission as its watch. An error of the kind [`ErrorKind::Unknown`] can end without
/// any action by the user.
pub async fn read(
    client: &Client,
    identity: &PodIdentity,
    settings: &Settings,
) -> Result<[WatchUpdate; 2], RolloutError> {
    let missing = |object: String| {
        RolloutError::new(
            ErrorKind::Missing,
            format!("{object} does not exist; {FIX}"),
        )
    };
    let pods: Vec<Pod> = list(client, identity, &WatchKey::Pod).await?;
    let service = settings.service.clone().unwrap_or_default();
    let peers = WatchKey::EndpointSlices {
        service: service.clone(),
    };
    let slices: Vec<EndpointSlice> = list(client, identity, &peers).await?;
    if slices.is_empty() {
        return Err(missing(format!("Service {service}")));
    }
    let mounted = settings
        .mounts()
        .iter()
        .map(|mount| (mount.config_map.name.clone(), mount.config_map.optional));
    let mut config_maps: Vec<_> = mounted.collect();
    config_maps.push((rollout_state_name(&service, &settings.group), false));
    for (name, is_optional) in config_maps {
        let key = WatchKey::ConfigMap { name };
        let found: Vec<PartialObjectMeta<ConfigMap>> = list(client, identity, &key).await?;
        if found.is_empty() && !is_optional {
            return Err(missing(key.to_string()));
        }
    }
    if !pods.iter().any(|pod| pod.metadata.uid == identity.pod_uid) {
        return Err(RolloutError::new(
            ErrorKind::Unknown,
            "the API server does not list this Pod yet",
        ));
    }
    Ok([
        WatchKey::Pod.update(Change::Pods(Delta::Reset(pods))),
        peers.update(Change::EndpointSlices(Delta::Reset(slices))),
    ])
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
