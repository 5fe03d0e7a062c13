//! Reads every rollout state of an inventory, and then the objects that the states refer to.

use std::collections::{BTreeMap, BTreeSet};

use futures::try_join;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt as _;
use kube::api::ListParams;
use kubesup_rollout::{Blob, ConfigMapRevision, RolloutState, Shard, ShardId, StateError, Survey};
use kubesup_settings::names::{SERVICE_LABEL, is_label_value};
use kubesup_settings::rollout_state_name;
use serde::Deserialize;

use super::GroupLookup;
use super::list::{Labels, ListError, Lister, Metadata, ObjectKey};
use super::pods::{Pods, StuckPod};
use super::selectors;

/// The objects that decide the result of a group's rollout, except for the workload and the Secrets.
#[derive(Debug)]
pub struct GroupObjects {
    /// The rollout state.
    pub state: RolloutState,
    /// The current content of the group's ConfigMaps.
    pub latest: ConfigMapRevision,
    /// The peers with their restarts, and the reports of a large group.
    pub survey: Survey,
    /// The first peer that is stuck, and is neither serving nor terminating.
    pub stuck_pod: Option<StuckPod>,
}

/// A state object.
struct State {
    service: String,
    parsed: Result<RolloutState, StateError>,
}

/// The states, and the objects that they refer to.
pub(super) struct Groups {
    states: BTreeMap<ObjectKey, State>,
    contents: BTreeMap<ObjectKey, Content>,
    /// The slices by the namespace and the name of their Service.
    slices: BTreeMap<ObjectKey, Vec<EndpointSlice>>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    metadata: Metadata,
    #[serde(default)]
    data: BTreeMap<String, String>,
    #[serde(default)]
    binary_data: BTreeMap<String, ByteString>,
}

impl Content {
    fn blobs(&self) -> BTreeMap<String, Blob> {
        let text = self.data.iter().map(|(key, it)| (key, it.as_bytes()));
        let binary = self.binary_data.iter().map(|(key, it)| (key, &*it.0));
        let all = text.chain(binary);
        all.map(|(key, bytes)| (key.clone(), bytes.into()))
            .collect()
    }
}

/// Returns the peer Service of a group, if this is the name of its state.
fn service_of(name: &str) -> Option<&str> {
    let mut parts = name.split('.').skip(1);
    let (service, group) = (parts.next()?, parts.next()?);
    // An invalid value in a selector would fail the list for every group.
    (is_label_value(service) && rollout_state_name(service, group) == name).then_some(service)
}

fn shard_ids(state: &RolloutState) -> impl Iterator<Item = ShardId> {
    state.is_large().then(ShardId::all).into_iter().flatten()
}

fn config_map_names(state: &RolloutState) -> impl Iterator<Item = &String> {
    state.group.iter().flat_map(|group| &group.config_maps)
}

impl Groups {
    /// Returns `None` if a list is forbidden.
    pub(super) async fn read(lister: &Lister<'_>) -> Result<Option<Groups>, ListError> {
        let (mut states, mut all) = (BTreeMap::new(), Vec::new());
        let add = |mut metadata: Metadata| {
            // An annotation can hold a copy of the whole ConfigMap.
            let annotations = std::mem::take(&mut metadata.annotations);
            if let Some(service) = service_of(&metadata.name).map(str::to_owned) {
                let parsed = RolloutState::from_annotations(&annotations);
                states.insert(metadata.key(), State { service, parsed });
            }
            all.push(metadata);
        };
        if !lister.metadata::<ConfigMap>(add).await?.is_granted() {
            return Ok(None);
        }
        let (contents, slices) = try_join!(
            read_contents(lister, &states, all),
            read_slices(lister, &states)
        )?;
        Ok(contents.zip(slices).map(|(contents, slices)| Groups {
            states,
            contents,
            slices,
        }))
    }

    pub(super) fn get(&self, namespace: &str, state_name: &str, pods: &Pods) -> GroupLookup {
        let key = |name: &str| (namespace.to_owned(), name.to_owned());
        let Some(State { service, parsed }) = self.states.get(&key(state_name)) else {
            return GroupLookup::Missing;
        };
        let state = match parsed {
            Ok(state) => state,
            Err(error) => return GroupLookup::Invalid(error.clone()),
        };
        let contents = config_map_names(state)
            .filter_map(|name| Some((name.clone(), self.contents.get(&key(name))?.blobs())));
        let shards = shard_ids(state).filter_map(|id| {
            let object = self.contents.get(&key(&id.name(state_name)))?;
            let version = object.metadata.resource_version.clone();
            Some(Shard::parse(id, version, &object.data))
        });
        let slices = self.slices.get(&key(service));
        let slices = slices.map_or_default(Vec::as_slice);
        let mut peers = if state.is_large() {
            kubesup_state::peers_with_long_ids(slices, service)
        } else {
            kubesup_state::peers(slices, service)
        };
        for peer in &mut peers {
            peer.restarts = pods.get(namespace, &peer.name).map(|it| it.restarts);
        }
        let mut unready = peers.iter().filter(|it| !it.serving && !it.terminating);
        let stuck_pod = unready.find_map(|it| pods.get(namespace, &it.name)?.stuck.clone());
        GroupLookup::Found(Box::new(GroupObjects {
            state: state.clone(),
            latest: ConfigMapRevision::new(contents.collect()),
            survey: Survey {
                shards: shards.collect(),
                peers,
                workload: None,
            },
            stuck_pod,
        }))
    }
}

/// Reads the ConfigMaps that make up the revisions, and those with reports. `all` has every ConfigMap that exists.
async fn read_contents(
    lister: &Lister<'_>,
    states: &BTreeMap<ObjectKey, State>,
    all: Vec<Metadata>,
) -> Result<Option<BTreeMap<ObjectKey, Content>>, ListError> {
    let mut keys = BTreeSet::new();
    for ((namespace, state_name), state) in states {
        let Ok(state) = &state.parsed else { continue };
        let shards = shard_ids(state).map(|id| id.name(state_name));
        let names = config_map_names(state).cloned().chain(shards);
        keys.extend(names.map(|name| (namespace.clone(), name)));
    }
    let (wanted, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|it| keys.contains(&it.key()));
    let mut contents = BTreeMap::new();
    if wanted.is_empty() {
        return Ok(Some(contents));
    }
    let add = |mut object: Content| {
        if keys.contains(&object.metadata.key()) {
            object.metadata.annotations.clear();
            contents.insert(object.metadata.key(), object);
        }
    };
    let selected = selectors::excluding(&wanted, &others);
    let authorization = lister.objects::<ConfigMap, _>(selected, add).await?;
    Ok(authorization.is_granted().then_some(contents))
}

async fn read_slices(
    lister: &Lister<'_>,
    states: &BTreeMap<ObjectKey, State>,
) -> Result<Option<BTreeMap<ObjectKey, Vec<EndpointSlice>>>, ListError> {
    let key = |((namespace, _), state): (&ObjectKey, &State)| {
        ((namespace.clone(), state.service.clone()), Vec::new())
    };
    let mut slices: BTreeMap<ObjectKey, Vec<EndpointSlice>> = states.iter().map(key).collect();
    if slices.is_empty() {
        return Ok(Some(slices));
    }
    let label = |(_, name): &ObjectKey| Labels::from([(SERVICE_LABEL.to_owned(), name.clone())]);
    let labels: Vec<_> = slices.keys().map(label).collect();
    let selected = ListParams::default().labels(&selectors::common(&Vec::from_iter(&labels)));
    let add = |mut slice: EndpointSlice| {
        let service = slice.labels().get(SERVICE_LABEL).cloned();
        if let Some(key) = slice.namespace().zip(service)
            && let Some(of_service) = slices.get_mut(&key)
        {
            slice.metadata.managed_fields = None;
            of_service.push(slice);
        }
    };
    let authorization = lister.objects::<EndpointSlice, _>(selected, add).await?;
    Ok(authorization.is_granted().then_some(slices))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_name_of_state_has_service() {
        assert_eq!(service_of("kubesup.web.blue.rollout"), Some("web"));
        let long = format!("kubesup.{}.blue.rollout", "a".repeat(64));
        for name in ["web", "kubesup.web.blue.rollout.07", "a.b.c.rollout", &long] {
            assert_eq!(service_of(name), None, "{name}");
        }
    }
}
