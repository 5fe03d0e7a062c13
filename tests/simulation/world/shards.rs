//! Models the ConfigMaps with the reports of a large group.

use std::collections::BTreeMap;

use kubesup_rollout::{
    ErrorKind, Peer, PodId, Response, RolloutError, Shard, ShardId, ShardPatch, Survey, Workload,
};

use super::api::{error, waves_annotation};
use super::{World, pod};

/// The shards that exist.
#[derive(Default)]
pub struct Shards {
    /// Each object's `resourceVersion`, its `data`, and the parsed form of both.
    objects: BTreeMap<ShardId, (String, BTreeMap<String, String>, Shard)>,
    writes: u64,
    /// Whether the Role lacks the shards.
    pub is_forbidden: bool,
}

impl Shards {
    pub fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    pub(super) fn read(&self, id: ShardId) -> Option<Shard> {
        self.objects.get(&id).map(|it| it.2.clone())
    }

    fn store(&mut self, id: ShardId, data: BTreeMap<String, String>) {
        self.writes += 1;
        let version = self.writes.to_string();
        let shard = Shard::parse(id, version.clone(), &data);
        self.objects.insert(id, (version, data, shard));
    }

    pub(super) fn create(&mut self, id: ShardId) {
        let mut data = self.objects.remove(&id).map_or_default(|it| it.1);
        data.extend(Shard::initial_data());
        self.store(id, data);
    }

    pub(super) fn patch(&mut self, patch: &ShardPatch) -> Result<Response, RolloutError> {
        let object = self.objects.get(&patch.shard()).cloned();
        let (version, mut data, _) = object.ok_or_else(|| error(ErrorKind::Missing))?;
        if !patch.apply(&version, &mut data) {
            return Ok(Response::Conflict);
        }
        self.store(patch.shard(), data);
        Ok(Response::Written)
    }

    pub(super) fn delete(&mut self, id: ShardId) {
        self.objects.remove(&id);
    }

    /// Replaces every value of the shard.
    pub(super) fn damage(&mut self, id: ShardId) {
        if let Some((_, mut data, _)) = self.objects.remove(&id) {
            for value in data.values_mut() {
                *value = "damaged".into();
            }
            self.store(id, data);
        }
    }
}

impl World {
    pub(super) fn long_id(&self, index: usize) -> PodId {
        PodId::long(&pod::pod_uid(self.setup, index))
    }

    pub fn survey(&self, workload: Option<Workload>) -> Survey {
        let peer = |(index, serving, terminating)| Peer {
            id: self.long_id(index),
            ..pod::peer(index, serving, terminating)
        };
        Survey {
            shards: self
                .shards
                .objects
                .values()
                .map(|it| it.2.clone())
                .collect(),
            peers: self.endpoints().map(peer).collect(),
            workload,
        }
    }

    /// Returns the Pod that the state names as the planner.
    pub fn planner(&self) -> Option<usize> {
        let waves: serde_json::Value =
            serde_json::from_str(&waves_annotation(&self.state)?).unwrap();
        let id = waves["planner"]["held"]["pod"].as_str()?;
        (0..self.pods.len()).find(|index| self.long_id(*index).to_string() == id)
    }
}
