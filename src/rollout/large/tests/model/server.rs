//! Models the objects in the API server, and the requests for them.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use super::shared::{Cache, Shared};
use crate::large::{Report, Waves};
use crate::tests::config_maps;
use crate::{
    ConfigMapRevisionId, Group, Peer, PodId, RolloutState, Shard, ShardId, ShardPatch, Stage,
    Survey, TemplateId, Workload, WorkloadKind, WorkloadRef,
};

/// The stable revision at the start.
pub static OLD: LazyLock<ConfigMapRevisionId> = LazyLock::new(|| config_maps("web", "old").id());

/// The target.
pub static EDIT: LazyLock<ConfigMapRevisionId> = LazyLock::new(|| config_maps("web", "new").id());

pub fn workload(replicas: usize) -> Workload {
    Workload {
        reference: WorkloadRef {
            kind: WorkloadKind::Deployment,
            name: "web".to_owned(),
        },
        template: TemplateId::of("template"),
        replicas,
        min_ready: Duration::ZERO,
        updated_replicas: None,
        update: None,
    }
}

/// Returns a group without rows whose target is the edit.
pub fn group(stage: Stage) -> Group {
    Group {
        workload: Some(workload(0).reference),
        template: Some(workload(0).template),
        released_revision: None,
        replaced: Vec::new(),
        config_maps: vec!["web".to_owned()],
        secrets: Vec::new(),
        stable: *OLD,
        stable_template: None,
        stable_context: None,
        previous: None,
        stored_size: None,
        starts: crate::Starts::default(),
        target: *EDIT,
        stage,
        canary: None,
        is_release: false,
        secret_floor: None,
        rejection: None,
        warnings: Vec::new(),
        rows: BTreeMap::new(),
        startup_change: None,
    }
}

/// One `resourceVersion` of the state object.
#[derive(Debug, Clone, Hash)]
pub struct Version {
    pub number: u32,
    pub state: RolloutState,
}

impl Version {
    pub fn group(&self) -> &Group {
        self.state.group.as_ref().unwrap()
    }

    pub fn waves(&self) -> Option<&Waves> {
        Some(self.state.large()?.1)
    }

    pub fn has_open_wave(&self) -> bool {
        self.waves().is_some_and(|it| it.wave.is_some())
    }
}

/// The ConfigMap of a shard. It does not exist while it has no data.
#[derive(Debug, Clone, Hash)]
pub struct ShardObject {
    pub id: ShardId,
    pub data: BTreeMap<String, String>,
}

thread_local! {
    static PARSED: Cache<Option<Shard>> = Cache::new();
    static PATCHED: Cache<Option<Shared<ShardObject>>> = Cache::new();
}

impl Shared<ShardObject> {
    /// Returns the `resourceVersion`. It can depend on the data alone, because a member's key never repeats a value.
    fn version(&self) -> String {
        self.fingerprint().to_string()
    }

    pub fn parse(&self) -> Option<Shard> {
        let parse = || Shard::parse(self.id, self.version(), &self.data);
        PARSED.with(|cache| cache.get(self, || (!self.data.is_empty()).then(parse)))
    }

    pub fn reports(&self) -> Vec<Report> {
        let shard = self.parse();
        let entries = shard.iter().flat_map(|it| it.entries().values());
        let reports = entries.filter_map(|entry| entry.report.as_deref());
        reports.cloned().collect()
    }

    pub fn created(&self) -> Shared<ShardObject> {
        let mut next = ShardObject::clone(self);
        next.data.extend(Shard::initial_data());
        Shared::new(next)
    }

    /// Returns the shard after the patch, or `None` if its condition does not hold.
    pub fn patched(&self, patch: &Shared<ShardPatch>) -> Option<Shared<ShardObject>> {
        let apply = || {
            let mut next = ShardObject::clone(self);
            (patch.apply(&self.version(), &mut next.data)).then(|| Shared::new(next))
        };
        PATCHED.with(|cache| cache.get(&(self, patch), apply))
    }
}

/// The objects that a survey has read. Every Pod that has an endpoint is available.
#[derive(Debug, Clone, PartialEq, Hash)]
pub struct Snapshot {
    pub shards: Vec<Shared<ShardObject>>,
    pub pods: Vec<PodId>,
    pub replicas: usize,
}

impl Snapshot {
    pub fn survey(&self) -> Survey {
        let peer = |id: &PodId| Peer {
            name: id.to_string(),
            id: *id,
            serving: true,
            terminating: false,
            restarts: None,
        };
        Survey {
            shards: self.shards.iter().filter_map(Shared::parse).collect(),
            peers: self.pods.iter().map(peer).collect(),
            workload: Some(workload(self.replicas)),
        }
    }
}

/// A [`Request`](crate::Request) in a form that is cheap to hash.
#[derive(Debug, Clone, PartialEq, Hash)]
pub enum Call {
    /// A compare-and-swap, which succeeds if this version directly follows the current one.
    Write(Shared<Version>),
    State,
    ReadShard(ShardId),
    CreateShard(ShardId),
    PatchShard(Shared<ShardPatch>),
    /// A survey, and the shards that it has read so far.
    Survey(Vec<Shared<ShardObject>>),
}

impl Call {
    pub fn is_write(&self) -> bool {
        matches!(self, Call::Write(_) | Call::PatchShard(_))
    }
}

/// The result of a [`Call`].
#[derive(Debug, Clone, PartialEq, Hash)]
pub enum Reply {
    Written,
    Conflict,
    Timeout,
    State(Shared<Version>),
    Shard(Shared<ShardObject>),
    Survey(Snapshot),
}
