//! Defines the inputs and outputs of a [`Member`](crate::Member).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    CheckResult, ConfigMapRevision, ConfigMapRevisionId, Failure, Load, Owner, Patch, Peer, PodId,
    Problem, Rejection, RolloutError, RolloutSettings, RolloutState, SecretsId, Shard, ShardId,
    ShardPatch, StartResult, StateError, StoredCopyError, Survey, TemplateHash, Wait,
};

/// The fixed properties of a member. If one changes, create a new member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberConfig {
    /// This Pod's ID.
    pub id: PodId,
    /// This Pod's ID in a large group.
    pub long_id: PodId,
    /// This Pod's name.
    pub name: String,
    /// The names of the ConfigMaps that the Pod's annotations name, including optional ones.
    pub config_maps: Vec<String>,
    /// This member's settings.
    pub settings: RolloutSettings,
    /// This Pod's revision hash label.
    pub template_hash: Option<TemplateHash>,
    /// Whether the member coordinates with other Pods.
    pub scope: Scope,
}

/// The Pods that decide about an edit together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The members share the state object, as with `rollout: canary`.
    Group,
    /// The member decides on its own.
    Alone {
        /// Whether a failed edit is rolled back. A task fails instead.
        rollback: bool,
        /// A number that differs between Pods, so that they do not retry together.
        seed: u64,
    },
}

/// The facts that a member passes to the member of the next container, through the cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Handover {
    /// The revision with which the program could not start, if the container exits now.
    pub unproven_start: Option<ConfigMapRevisionId>,
    /// The revision in whose place a replay has tried `unproven_start`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replayed: Option<ConfigMapRevisionId>,
    /// The revision that has failed, if the container exits now. A group records this in its state instead.
    pub failed: Option<(ConfigMapRevisionId, Cause)>,
    /// How often a failure of the latest revision has expired.
    pub expiries: u32,
    /// Whether the container is stopping in order while it tests an edit for its group.
    #[serde(default)]
    pub is_stopping: bool,
}

/// An input to the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::large_enum_variant,
    reason = "an input is handled once and never stored, so a box would only add an allocation"
)]
pub enum Input {
    /// The status of the local service changed.
    Local(Local),
    /// The EndpointSlices changed. The list includes this Pod and unready Pods, and has each Pod once. See
    /// [`Watches::peers`].
    Peers(Vec<Peer>),
    /// The workload that owns this Pod changed. A healthy member applies no edit before the first report.
    Workload(Owner),
    /// The watch of the state object reported a change.
    Observed(RolloutWatchUpdate),
    /// The request completed or timed out. A write that reported an error may still take effect.
    Response(Result<Response, RolloutError>),
    /// A user wants to try the failed revision again. A group ignores this, because it has [`RolloutState::retry`].
    Retry,
    /// Time has passed. See [`Member::next_deadline`](crate::Member::next_deadline).
    Tick,
}

/// The status of the local service. Each report replaces the previous report.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Local {
    /// The latest revision, after the debounce period and whether or not it is valid. `None` until the watches have
    /// synced. In a group, also `None` while a required ConfigMap does not exist.
    pub latest: Option<ConfigMapRevision>,
    /// The revision on disk. After an offline start, the member adopts it as its first attempt.
    pub written: Option<ConfigMapRevision>,
    /// The likely cause of the previous container's exit, such as `it was OOM-killed`.
    pub exit_cause: Option<String>,
    /// The number of workers from before a reload that were running at the last exit of the program or the container, if
    /// memory may have caused that exit.
    pub old_workers_at_exit: usize,
    /// The attempted revision, if the program started with it or confirmed its reload.
    pub applied: Option<ConfigMapRevisionId>,
    /// The revision that the running program has last loaded, with or without confirmation.
    pub loaded: Option<ConfigMapRevisionId>,
    /// The revision with which the running program has started.
    pub started_with: Option<ConfigMapRevisionId>,
    /// The result of that start, once it is a success.
    pub start_result: Option<StartResult>,
    /// Whether a new Pod would also run an `install` hook that has not run with that revision.
    pub is_start_partial: bool,
    /// The revision with which the last start has failed, until the next start begins.
    pub failed_start: Option<ConfigMapRevisionId>,
    /// The revision on disk, if its edit has changed neither a file nor the environment.
    pub without_effect: Option<ConfigMapRevisionId>,
    /// The result of the `check` setting for `written`.
    pub check: CheckResult,
    /// The warnings about the keys of `written`. They are stored in a ConfigMap, so they must not contain private text.
    pub warnings: Vec<String>,
    /// The last edit, and the name of the setting in `restart-if-changed` because of which it needs a restart.
    pub startup_change: Option<(ConfigMapRevisionId, String)>,
    /// The sorted names of the Secrets, including optional ones.
    pub secret_names: Arc<[String]>,
    /// The latest Secrets, after the debounce period.
    pub secrets_id: SecretsId,
    /// The longest time by which the debounce period can delay a change.
    pub max_debounce: Duration,
    /// The result with those Secrets, the watched files and the cluster state.
    pub load: Load,
    /// The reason for [`Load::Rejected`]. It is stored in a ConfigMap, so it must not contain private text.
    pub rejection: Option<Rejection>,
    /// Whether a template or the check rejects the latest data of a bind, with the revision on disk.
    pub rejects_bind: bool,
    /// The progress of a change to the Secrets or the watched files.
    pub secrets: SecretProgress,
    /// The number of changes to the Secrets and the watched files that this container has observed.
    pub secret_changes: u64,
    /// An [`AttemptSpec::number`] and its progress. The member ignores the progress of an earlier attempt.
    pub progress: Option<(u64, AttemptProgress)>,
    /// Whether that progress is a rejection whose cause is in this Pod, such as a full disk.
    pub has_fault: bool,
    /// The program's health.
    pub health: MemberHealth,
    /// Whether the last health check failed. `health` changes only at `health-check-threshold`.
    pub fails_check: bool,
    /// Whether a planned restart is waiting or draining. Clear this when `health` changes to `Starting`.
    pub wants_restart: bool,
    /// How long the previous program may take to exit, while it is draining or stopping for a planned restart.
    pub drain: Option<Duration>,
    /// Whether this member holds the Lease.
    pub leader: bool,
    /// The state of the program's promotion, if the group elects a leader.
    pub promotion: Option<Promotion>,
    /// Whether this Pod is being deleted. A stop of only the container must not set this.
    pub terminating: bool,
    /// Whether this Pod has the `Ready` condition. It replaces the Pod's endpoint while the member does not watch its
    /// peers.
    pub is_ready: bool,
    /// How often this Pod's containers have restarted, according to its status.
    pub restarts: u32,
    /// Whether the service needs to know its peers: for a leader, for `min-members`, or because a template lists them.
    /// Such a member does not take part in a large group.
    pub needs_peers: bool,
}

/// The watches that a member needs in addition to that of the state. A member of a large group usually needs neither.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watches {
    /// The EndpointSlices of the peer Service, for [`Input::Peers`].
    pub peers: bool,
    /// The workload, for [`Input::Workload`].
    pub workload: bool,
}

/// The state of the program's promotion to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Promotion {
    /// The program is a follower, or its promotion has no result yet.
    Unpromoted,
    /// The program is promoted, and has passed a health check since.
    Promoted,
    /// The member's last term ended because its program did not work as the leader.
    Failed,
}

/// The progress of a change to the Secrets or the watched files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SecretProgress {
    /// No change is waiting. The last one has passed a health check, or was rejected.
    #[default]
    Settled,
    /// A change waits for [`Member::admits_secrets`](crate::Member::admits_secrets).
    Waiting,
    /// The service is loading a change, or the program has not passed a health check with it.
    Loading,
}

/// A member's decisions about the ConfigMaps. The default grants nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent decisions"
)]
pub struct Grant {
    /// The current attempt. The service uses it unless `edits` covers the latest revision.
    pub attempt: Option<AttemptSpec>,
    /// Whether the program uses older revisions, because it cannot start with the member's choice.
    pub replay: ReplayPhase,
    /// The edits that are granted before their attempt begins.
    pub edits: Edits,
    /// The ConfigMaps that the member returns to after a failure, unless it has a reloaded copy.
    pub own_copy: Option<ConfigMapRevision>,
    /// The group's stable revision.
    pub stable: Option<ConfigMapRevisionId>,
    /// Whether an exit can make the program start with another revision of the group, even without an own copy.
    pub has_other_start: bool,
    /// The ConfigMaps before the attempted edit, if no member has accepted that edit and this container has no files yet.
    pub before_edit: Option<ConfigMapRevision>,
    /// Whether the cache must have the own copy instead of the revision on disk. In a group, the next container starts
    /// with the cached revision if it cannot reach the API server.
    pub caches_only_own_copy: bool,
    /// Whether a rollback can follow a failure of the program.
    pub may_return: bool,
    /// Whether health checks must run often, because the rollout is incomplete or waits for this member.
    pub checks_often: bool,
    /// Whether this member is the first to try the edit, and its program worked before.
    pub is_canary: bool,
    /// Whether the service must reject an edit that needs its peers, because the group has too many.
    pub forbids_peers: bool,
}

/// The progress of a fallback to older revisions. In every phase except `Idle`, the Pod must neither be ready nor lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReplayPhase {
    /// The program has, or is about to start with, the revision that the member has chosen.
    #[default]
    Idle,
    /// The member is reading the older revisions, and the next start must wait.
    Reading,
    /// The program starts with an older revision, and then reloads each later one.
    Replaying,
    /// The program may still have an older revision, and must restart.
    Abandoned,
}

/// The edits that a service may write before the member begins an attempt with them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Edits {
    /// None, because the group takes turns.
    #[default]
    Coordinated,
    /// Every edit.
    All,
    /// Every edit except this failed revision.
    AllExcept(ConfigMapRevisionId),
}

impl Grant {
    /// Forgets the decisions of a member that is about to be replaced, because they concern other ConfigMaps. The
    /// result is the same as for a member that has not decided yet.
    pub fn expire(&mut self) {
        let edits = match self.edits {
            Edits::Coordinated => Edits::Coordinated,
            Edits::All | Edits::AllExcept(_) => Edits::All,
        };
        *self = Grant {
            edits,
            ..Grant::default()
        };
    }

    /// Returns `latest` if it is granted, or otherwise the attempted ConfigMaps, if any.
    pub fn resolve<'a>(&'a self, latest: &'a ConfigMapRevision) -> Option<&'a ConfigMapRevision> {
        if self.covers(latest) {
            return Some(latest);
        }
        Some(&self.attempt.as_ref()?.config_maps)
    }

    /// Returns the ConfigMaps that must replace these without validation, if the member has rolled them back.
    pub fn rollback_of(&self, config_maps: &ConfigMapRevision) -> Option<&ConfigMapRevision> {
        let attempt = self.attempt.as_ref()?;
        (attempt.rollback.is_some() && !self.covers(config_maps)).then_some(&attempt.config_maps)
    }

    /// Returns whether these ConfigMaps are granted.
    pub fn covers(&self, config_maps: &ConfigMapRevision) -> bool {
        let is_attempted = self
            .attempt
            .as_ref()
            .is_some_and(|it| it.config_maps == *config_maps);
        match self.edits {
            Edits::Coordinated => is_attempted,
            Edits::All => true,
            Edits::AllExcept(failed) => is_attempted || config_maps.id() != failed,
        }
    }
}

/// The revision that the member is attempting, and how the service must treat it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttemptSpec {
    /// The content of the ConfigMaps that the annotations name.
    pub config_maps: ConfigMapRevision,
    /// A number that changes with each attempt. The service then reports a new [`AttemptProgress`].
    pub number: u64,
    /// Whether the program must restart if its reload reports no result, because it never worked with the previous
    /// revision and may not handle signals yet.
    pub prefers_restart: bool,
    /// Whether the program must restart, unless it has had only this revision since its start.
    pub needs_start: bool,
    /// Whether the content comes from the state object, and not from the ConfigMaps.
    pub is_stored: bool,
    /// The failure after which the member returns to its own copy, or to an older revision. Such a rollback skips the check.
    pub rollback: Option<Failure>,
}

/// The progress of the attempted revision on this member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptProgress {
    /// The program has not loaded the revision, or is waiting for a health check. The progress returns to
    /// this value while the check reports a new warning.
    Pending,
    /// The program has passed a health check that began after it loaded the revision. If the reload reports no result,
    /// the check must begin late enough for the program to have reloaded.
    Healthy,
    /// The program stayed healthy for the stability window. A later planned restart does not reset this.
    Verified,
    /// The program does not work. The reason is stored in a ConfigMap, so it must not contain private text.
    Error(Cause, String),
}

/// The kind of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Cause {
    /// Validation, rendering or the check rejected the revision, so the program still has its previous files.
    Rejected,
    /// The program refused the reload.
    Reload,
    /// The program exited.
    Exit,
    /// The program is unhealthy, or did not become healthy within [`RolloutSettings::timeout`].
    Health,
}

/// The health of the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MemberHealth {
    /// The program has not become healthy since kubesup started or since a planned restart, and has not failed.
    #[default]
    Starting,
    /// The program is healthy.
    Healthy,
    /// The program is unhealthy, crashing or unable to start. This lasts, even across restarts, until it is healthy.
    Failing,
}

/// The status of the state object. Observations must be in order, so the watch must list with a consistent read.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "almost every update has a state")]
pub enum RolloutWatchUpdate {
    /// The object exists. Send this again after the watch has recovered, even if the object is unchanged.
    Present {
        /// The `resourceVersion`, which is compared only for equality.
        version: String,
        /// The result of [`RolloutState::parse`].
        state: Result<RolloutState, StateError>,
    },
    /// The object does not exist, or the watch is forbidden.
    Unusable(RolloutError),
    /// The watch failed for another reason.
    Disconnected,
}

/// An action for the caller to perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send the request once, and pass exactly one [`Input::Response`]. At most one request is in flight.
    Request(Request),
    /// Log the event, and record it as a Kubernetes Event.
    Event(Event),
}

/// A request to the API server. Every read must be a new, consistent read, which bypasses all caches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Patch the state object. Respond with [`Response::Written`] or [`Response::Conflict`].
    Write(Patch),
    /// Read the ConfigMaps in [`MemberConfig::config_maps`]. Respond with [`Response::ConfigMaps`].
    ConfigMaps,
    /// List the EndpointSlices of the peer Service. Respond with [`Response::Pods`].
    Pods,
    /// Read this revision's stored copy from the state object. Respond with [`Response::StoredCopy`].
    StoredCopy(ConfigMapRevisionId),
    /// Read the [predecessors](crate::history::predecessors) of a revision. Respond with [`Response::Predecessors`].
    Predecessors {
        /// The revision with which the program cannot start.
        revision: ConfigMapRevisionId,
        /// Whether it is an edit that is not stable yet.
        is_edit: bool,
        /// The oldest revision to read.
        started: Option<ConfigMapRevisionId>,
    },
    /// Read the state without its stored copy. Respond with [`Response::State`].
    State,
    /// Read a shard of a large group's reports. Respond with [`Response::Shard`].
    ReadShard(ShardId),
    /// Create the shard with [`Shard::initial_data`], or add that data to it. Respond with [`Response::Written`].
    CreateShard(ShardId),
    /// Patch a shard. Respond with [`Response::Written`], or with [`Response::Conflict`] if its condition does not hold.
    PatchShard(ShardPatch),
    /// Read all shards, the EndpointSlices and the workload. Respond with [`Response::Survey`].
    Survey,
}

/// The result of a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The patch was applied.
    Written,
    /// The patch had no effect, because the object has changed.
    Conflict,
    /// The revision of the ConfigMaps, computed in the same way as [`Local::latest`].
    ConfigMaps(Option<ConfigMapRevisionId>),
    /// The Pods in the EndpointSlices, whatever their conditions are.
    Pods(BTreeSet<PodId>),
    /// The `resourceVersion` of the state object, and the result of [`ConfigMapRevision::decode`] or `Missing`.
    StoredCopy(String, Result<ConfigMapRevision, StoredCopyError>),
    /// The requested revision, and its predecessors.
    Predecessors(ConfigMapRevisionId, Vec<ConfigMapRevision>),
    /// The state. One that cannot be parsed is an error.
    State(Box<RolloutState>),
    /// The shard, or `None` if it does not exist.
    Shard(Option<Shard>),
    /// The result of a survey.
    Survey(Box<Survey>),
}

/// An event. Only the member whose write caused a change of the phase reports that change.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Event {
    /// This revision became the target.
    #[display("started the rollout of revision {_0}")]
    Started(ConfigMapRevisionId),
    /// This target failed.
    #[display("revision {_0} failed on Pod {}: {}", _1.pod, _1.reason)]
    Failed(ConfigMapRevisionId, Failure),
    /// This revision became the stable revision.
    #[display("revision {_0} is stable")]
    Complete(ConfigMapRevisionId),
    /// The group has begun to report that new Pods cannot start with this stable revision.
    #[display("{}", Problem::CannotStart(*_0, _1.clone()))]
    CannotStart(ConfigMapRevisionId, Failure),
    /// This member holds this target back, because the rolling update with which it arrived was undone.
    #[display("revision {_0} is {}", Wait::Undone)]
    Held(ConfigMapRevisionId),
    /// A planned restart or a Secret proceeds, because it has waited too long for a slot.
    #[display("proceeding without a slot, because rollout-timeout has expired")]
    SlotTimeout,
    /// A new program works with an older revision, because it could not use the latest revision.
    #[display(
        "using the older revision {used}, because revision {latest} did not work; fix or revert the ConfigMap"
    )]
    Fallback {
        /// The revision that has failed, or with which the program could not start.
        latest: ConfigMapRevisionId,
        /// The revision with which the program has become healthy.
        used: ConfigMapRevisionId,
    },
    /// The program has started with an older revision, and will reload the later ones.
    #[display(
        "cannot start with revision {revision}, so the program has started with revision {used} and reloads the later \
         revisions; fix or revert the ConfigMap"
    )]
    Replay {
        /// The revision with which the program cannot start.
        revision: ConfigMapRevisionId,
        /// The revision with which it has started.
        used: ConfigMapRevisionId,
    },
    /// No older revision has helped a program that cannot start with this revision.
    #[display(
        "cannot start with revision {_0}, and no older revision has helped; kubesup keeps trying, and applies a fix immediately"
    )]
    NoStart(ConfigMapRevisionId),
    /// This member loads the stored copy of this stable revision.
    #[display(
        "loading the stored copy of stable revision {_0}, because the latest revision has failed or is not stable yet"
    )]
    StoredCopy(ConfigMapRevisionId),
}

impl Event {
    /// Returns the reason of the Kubernetes Event.
    pub fn reason(&self) -> &'static str {
        match self {
            Event::Started(_) => "RolloutStarted",
            Event::Failed(..) => "RolloutFailed",
            Event::Complete(_) => "RolloutComplete",
            Event::CannotStart(..) => "RolloutCannotStart",
            Event::Held(_) => "RolloutHeld",
            Event::SlotTimeout => "RolloutSlotTimeout",
            Event::Fallback { .. } | Event::Replay { .. } => "RolloutFallback",
            Event::NoStart(_) => "RolloutFallbackFailed",
            Event::StoredCopy(_) => "RolloutStoredCopy",
        }
    }

    /// Returns whether the event is a warning.
    pub fn is_warning(&self) -> bool {
        !matches!(
            self,
            Event::Started(_) | Event::Complete(_) | Event::StoredCopy(_)
        )
    }
}
