//! Defines the state that a group shares, and its JSON format.

mod grouped;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::id::Digest;
use crate::large::Example;
use crate::{
    Cause, ConfigMapRevision, ConfigMapRevisionId, MAX_STORED_BYTES, Peer, PodId, RolloutSettings,
    STATE_ANNOTATION, SecretsId, SizeLimit, Starts, TemplateHash, TemplateId, WAVES_ANNOTATION,
    Waves, Workload, WorkloadRef,
};

/// The version of the JSON format. Every release must still read the states in `tests/samples`.
///
/// Prefer a new field with a default to a new version, which the previous release's Pods cannot read during an upgrade.
const VERSION: u64 = 5;

/// The annotation of the state object with which a test lowers the [`SizeLimit`]. A release build ignores it.
#[cfg(any(test, feature = "test-support"))]
const TEST_LIMIT_ANNOTATION: &str = "kubesup.dev/test-size-limit";

/// The content of the state object's annotations.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct RolloutState {
    /// The rollout, or `None` until the first member has joined.
    pub group: Option<Group>,
    /// The size above which the group must be large.
    pub limit: SizeLimit,
    /// Whether the state annotation exists.
    pub(crate) initialized: bool,
    pub(crate) waves: WavesAnnotation,
}

/// The content of the [`WAVES_ANNOTATION`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) enum WavesAnnotation {
    #[default]
    Absent,
    /// The annotation is damaged, or the group has been reset. The next write removes or replaces it.
    Unusable,
    Valid(Box<Waves>),
}

/// The rollout of a group.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// The workload that owns the members, if a member could read it.
    pub workload: Option<WorkloadRef>,
    /// The Pod template that `stage` refers to.
    pub template: Option<TemplateId>,
    /// The latest revision when the update to `template` ended. Any other revision is a later edit, and not a part of
    /// that release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_revision: Option<ConfigMapRevisionId>,
    /// The names of the ConfigMaps that make up a revision, including optional ones.
    pub config_maps: Vec<String>,
    /// The sorted names of the members' Secrets, including optional ones.
    pub secrets: Vec<String>,
    /// The revision that a new Pod starts with if the target has failed.
    pub stable: ConfigMapRevisionId,
    /// The Pod template with which `stable` is known to work.
    pub stable_template: Option<StableTemplate>,
    /// The context in which `stable` last worked.
    pub stable_context: Option<Context>,
    /// The previous stable revision and its context, unless that revision was reverted, or a revert to it has failed.
    pub previous: Option<(ConfigMapRevisionId, Context)>,
    /// The size of the stable revision's stored copy in bytes, or `None` if it has none.
    pub stored_size: Option<usize>,
    /// Whether a new program can start with `stable`.
    #[serde(default, skip_serializing_if = "Starts::is_empty")]
    pub starts: Starts,
    /// The revision that the group is rolling out, or rolled out last.
    pub target: ConfigMapRevisionId,
    /// The revisions that later edits have replaced since the last complete rollout, with the oldest first. A Pod that
    /// has started with one of them may still run it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<ConfigMapRevisionId>,
    /// Which members may attempt the target.
    pub stage: Stage,
    /// The member that tries the target first, or that retries it after a failure.
    pub canary: Option<Canary>,
    /// Whether the target arrived together with a Pod template other than `stable_template`.
    pub is_release: bool,
    /// The number of Pods that worked when a member began to load a Secret. It is kept until that many work again.
    pub secret_floor: Option<usize>,
    /// The error of one member with [`Load::Rejected`].
    pub rejection: Option<(PodId, Rejection)>,
    /// One member's warnings about keys that have no effect with the target. Escape them before you print them.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The setting and the file because of which the target needs a restart. Escape them before you print them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub startup_change: Option<String>,
    /// The members that have joined.
    #[serde(with = "grouped")]
    pub rows: BTreeMap<PodId, Row>,
}

/// The inputs other than the ConfigMaps with which all members run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Context {
    template: Option<TemplateHash>,
    secrets: SecretsId,
}

impl Context {
    /// Returns the context of the members, if they all have the same.
    pub(crate) fn common(members: impl Iterator<Item = Example>) -> Option<Context> {
        let mut contexts = members.map(|it| Context {
            template: it.template_hash,
            secrets: it.secrets,
        });
        let first = contexts.next()?;
        contexts.all(|context| context == first).then_some(first)
    }
}

/// The two identities of the stable revision's Pod template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StableTemplate {
    /// The identity that a Pod compares with its own label.
    pub hash: TemplateHash,
    /// The identity that a Pod compares with the workload.
    pub id: TemplateId,
}

/// What the group knows about its target.
///
/// The diagram in `advance.rs` shows the usual transitions. A group whose target is stable rests in `Proven`, and
/// `Promoted` ends as `Proven` does. A new target returns the group to `Canary`, unless that target is stable. So does
/// a new Pod template, except in `Promoted`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// Only the canary may attempt the target.
    Canary,
    /// The target made an unavailable canary healthy, so the other unavailable members may follow.
    Repairing,
    /// A member was healthy with the target for the stability window, so all members may follow.
    #[serde(alias = "unconfirmed")]
    Proven,
    /// All members apply the target without slots or rollback.
    Promoted,
    /// The target has failed.
    Failed(Failure),
}

/// The member that goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Canary {
    /// The member's Pod.
    pub pod: PodId,
    /// Whether the member was unhealthy or unavailable before. An available member may then replace it.
    pub was_down: bool,
}

/// The failure of a target revision. Another Pod wrote the text, so escape it before you print it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Failure {
    /// The name of the Pod on which the revision failed.
    pub pod: String,
    /// The cause, without the output of the program or any other private text.
    pub reason: String,
    /// The kind of the failure.
    pub cause: Cause,
    /// The number of workers from before a reload that were running when the container ran out of memory.
    #[serde(default, rename = "oldWorkers", skip_serializing_if = "is_zero")]
    pub old_workers: usize,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &usize) -> bool {
    *number == 0
}

/// The error of a member with [`Load::Rejected`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rejection {
    /// The cause, without private text. Another Pod wrote it, so escape it before you print it.
    pub reason: String,
    /// Whether the user has to fix the cause. Endpoints can return, and the kubelet can still write a fixed volume.
    pub is_final: bool,
}

/// The record of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each flag is a separate field of the stored format"
)]
pub struct Row {
    /// The revision that the member runs, or applies with its slot.
    pub revision: ConfigMapRevisionId,
    /// The member's slot.
    pub slot: Option<Slot>,
    /// How long the previous program may take to exit, if a restart has been waiting for that for some time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<Duration>,
    /// The program's result with `revision`.
    pub outcome: Outcome,
    /// Whether the edit to `revision` has changed neither a file nor the environment of this member.
    #[serde(default)]
    pub is_unchanged: bool,
    /// The result of the `check` setting for the member's files. No member's decision depends on it.
    #[serde(default, skip_serializing_if = "CheckResult::is_passed")]
    pub check: CheckResult,
    /// The latest Secrets that the member has observed.
    pub secrets: SecretsId,
    /// The member's result with `secrets`, its watched files and the cluster state.
    pub load: Load,
    /// The member's role, if the group elects a leader.
    pub role: Option<Role>,
    /// Whether the member returns to `revision` if an edit fails.
    pub is_fallback: bool,
    /// Whether `revision` is the failed target, although the member has observed it as stable. No member fails a stable
    /// revision, so another writer may have forged the failure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disputes_failure: bool,
    /// Whether an exit of the container fails `revision`, because the program worked before it received the revision.
    pub exit_fails: bool,
    /// How often the Pod's containers had restarted when the member was last available. An earlier release omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<u32>,
    /// The Pod's template, or else the workload's template at the time that the Pod first read it.
    pub template: Option<TemplateId>,
    /// The Pod's revision hash label.
    pub template_hash: Option<TemplateHash>,
    /// The member's settings.
    pub settings: RolloutSettings,
}

impl Row {
    /// Returns whether the member has tried the revision, and keeps other files because of an error.
    pub fn lacks(&self, revision: ConfigMapRevisionId) -> bool {
        self.revision != revision && self.load == Load::Rejected(revision)
    }

    /// Returns whether the row may describe a previous container of this Pod. The next one can have another revision.
    pub(crate) fn precedes_restart(&self, pod: &Peer) -> bool {
        (self.restarts.zip(pod.restarts)).is_some_and(|(reported, current)| reported < current)
    }

    /// Returns how long the row can stay unchanged while its member holds a slot or is the canary. A running member has
    /// reported a result before then.
    pub(crate) fn expiry(&self) -> Duration {
        (self.drain.unwrap_or_default())
            .saturating_add(self.settings.timeout)
            .saturating_add(self.settings.stability_window)
    }
}

/// A program's result with the revision in its row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    /// The Pod has not been healthy and ready with the revision.
    Pending,
    /// The Pod has been healthy and ready with the files, but nothing shows that the program uses them.
    Signaled,
    /// The program started with the revision or confirmed its reload, and the Pod has been healthy and ready since.
    Applied,
    /// The program worked until it loaded a Secret, and has not recovered.
    Broken,
}

impl Outcome {
    /// Returns whether the Pod has been healthy and ready with the revision, and no Secret has broken it.
    pub fn has_worked(self) -> bool {
        matches!(self, Outcome::Applied | Outcome::Signaled)
    }
}

/// The result of the `check` setting, which does not prevent a first start.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "camelCase")]
pub enum CheckResult {
    /// The files have passed the check, or the member has no such setting.
    #[default]
    Passed,
    /// The program has started despite a failure, and the check has not been repeated yet.
    Pending,
    /// The check has failed again, although the program is healthy.
    Failed,
}

impl CheckResult {
    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde passes a reference"
    )]
    fn is_passed(&self) -> bool {
        *self == CheckResult::Passed
    }
}

/// A member's result with the inputs that have no canary and no rollback.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "camelCase")]
pub enum Load {
    /// A Secret or a watched file has no result yet. A change to the cluster state is pending only while it waits for a
    /// restart.
    #[default]
    Pending,
    /// The program has loaded them, or the settings only write them.
    Loaded,
    /// A Secret or a watched file was reloaded without a check or without a confirmation.
    Unconfirmed,
    /// Together with this revision, they fail to render, fail the check or the reload, or have broken the program.
    Rejected(ConfigMapRevisionId),
}

/// The role that a member reports to a group that elects a leader. The member derives it from each
/// [`Promotion`](crate::Promotion).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Role {
    /// No other variant applies.
    Follower,
    /// The program has led with the row's revision for a stability window, and has passed its last check.
    #[serde(rename = "leader")]
    VerifiedLeader,
    /// A promotion has failed with the current revision and Secrets, and the group has had no verified leader since.
    FailedLeader,
}

/// A member's recorded permission to disrupt its program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Slot {
    /// The member may reload its program.
    Reload,
    /// The member may also restart its program.
    Restart,
}

/// The progress of a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, derive_more::Display)]
pub enum RolloutPhase {
    /// The target is neither stable nor failed.
    Progressing,
    /// The target is the stable revision.
    Complete,
    /// The target is stable, but a program has not confirmed that it has loaded it.
    Unconfirmed,
    /// The target has failed, or new Pods cannot start with it.
    Failed,
}

/// The reason why the state annotation cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    /// The annotation does not have the expected format.
    #[error(
        "cannot parse the annotation {STATE_ANNOTATION}: {0}; remove the annotation to reset the rollout state"
    )]
    Unreadable(String),
    /// The checksum does not match.
    #[error(
        "cannot use the annotation {STATE_ANNOTATION}: it was edited by hand; remove the annotation to reset the rollout state"
    )]
    Edited,
    /// A newer kubesup wrote the annotation.
    #[error(
        "cannot use the annotation {STATE_ANNOTATION}: it has version {0}, and this kubesup supports version {VERSION}; \
         upgrade kubesup, or remove the annotation after a downgrade"
    )]
    Newer(u64),
}

/// The reason why `retry` or `promote` has nothing to change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The state has no group.
    #[error("no member has joined the rollout; check that the Pods set rollout to canary")]
    NoMembers,
    /// The target has not failed.
    #[error("revision {0} has not failed")]
    NotFailed(ConfigMapRevisionId),
}

impl RolloutState {
    /// Parses the annotations of the state object.
    pub fn from_annotations(all: &BTreeMap<String, String>) -> Result<RolloutState, StateError> {
        let mut state = RolloutState::parse(all.get(STATE_ANNOTATION).map(String::as_str))?;
        if let Some(text) = all.get(WAVES_ANNOTATION) {
            state.waves = match (serde_json::from_str::<Box<Waves>>(text), &state.group) {
                // Kubernetes limits the number of replicas to this type, and the rules multiply it.
                (Ok(waves), Some(_)) if i32::try_from(waves.overview.workload.replicas).is_ok() => {
                    WavesAnnotation::Valid(waves)
                }
                _ => WavesAnnotation::Unusable,
            };
        }
        #[cfg(any(test, feature = "test-support"))]
        if let Some(limit) = all
            .get(TEST_LIMIT_ANNOTATION)
            .and_then(|it| it.parse().ok())
        {
            state.limit = SizeLimit::for_tests(limit);
        }
        Ok(state)
    }

    /// Parses the value of the state annotation. A missing or empty annotation is a state without a group.
    pub fn parse(annotation: Option<&str>) -> Result<RolloutState, StateError> {
        let Some(text) = annotation.filter(|text| !text.trim().is_empty()) else {
            return Ok(RolloutState::default());
        };
        // The messages of serde can quote the input, so report only the position.
        let document: Value = serde_json::from_str(text).map_err(|error| {
            StateError::Unreadable(format!("invalid JSON at column {}", error.column()))
        })?;
        let unreadable = |cause: &str| StateError::Unreadable(cause.to_owned());
        match document.get("version").and_then(Value::as_u64) {
            Some(VERSION) => {}
            Some(version) if version > VERSION => return Err(StateError::Newer(version)),
            _ => return Err(unreadable("the version is missing or invalid")),
        }
        let group = document.get("group").unwrap_or(&Value::Null);
        if document.get("checksum") != Some(&checksum(group)) {
            return Err(StateError::Edited);
        }
        let group = Option::deserialize(group).map_err(|_| unreadable("the group is invalid"))?;
        Ok(RolloutState::new(group))
    }

    /// Returns a state with this small group.
    pub fn new(group: Option<Group>) -> RolloutState {
        RolloutState {
            group,
            initialized: true,
            ..RolloutState::default()
        }
    }

    /// Returns a state with this large group.
    pub(crate) fn with_waves(group: Group, waves: Waves) -> RolloutState {
        RolloutState {
            waves: WavesAnnotation::Valid(Box::new(waves)),
            ..RolloutState::new(Some(group))
        }
    }

    /// Returns the state after a writer other than the planner has changed the stage. That closes the wave of a large
    /// group, and calls for a planner.
    pub(crate) fn with_stage_of(&self, group: Group) -> RolloutState {
        let Some((previous, waves)) = self.large() else {
            return RolloutState::new(Some(group));
        };
        let mut waves = waves.clone();
        waves.follow_stage(previous, &group);
        waves.summon();
        waves.overview.phase = group.published_phase();
        RolloutState::with_waves(group, waves)
    }

    /// Returns the group and its waves, if the group is large.
    pub(crate) fn large(&self) -> Option<(&Group, &Waves)> {
        match (&self.group, &self.waves) {
            (Some(group), WavesAnnotation::Valid(waves)) => Some((group, waves)),
            _ => None,
        }
    }

    /// Returns whether the members keep their rows in reports. A [`Survey`](crate::Survey) reads them.
    pub fn is_large(&self) -> bool {
        self.large().is_some()
    }

    /// Returns whether the group is large, or is about to become large. A new Pod then does not list its peers.
    pub fn expects_large(&self, workload: Option<&Workload>) -> bool {
        self.is_large() || workload.is_some_and(|it| self.limit.is_exceeded_by(it.replicas))
    }

    /// Returns the state that makes each member of a large group repair its report, if that is missing or damaged.
    pub fn audit(&self) -> Option<RolloutState> {
        let (group, waves) = self.large()?;
        let mut waves = waves.clone();
        waves.audit = waves.audit.wrapping_add(1);
        Some(RolloutState::with_waves(group.clone(), waves))
    }

    /// Returns the value of the state annotation.
    pub fn to_json(&self) -> String {
        let group = json!(self.group);
        json!({"version": VERSION, "checksum": checksum(&group), "group": group}).to_string()
    }

    /// Returns the state after `kubesup rollout retry`, which gives a failed or undone target a canary.
    pub fn retry(&self) -> Result<RolloutState, CommandError> {
        let mut group = self.group.clone().ok_or(CommandError::NoMembers)?;
        if group.failure().is_some() {
            group.begin();
        } else if !group.is_release {
            return Err(CommandError::NotFailed(group.target));
        }
        group.is_release = false;
        Ok(self.with_stage_of(group))
    }

    /// Returns the state after `kubesup rollout promote`. The members apply the target without slots or rollback, even
    /// during a rolling update, and load the Secrets and perform the restarts that are waiting for a slot.
    pub fn promote(&self) -> Result<RolloutState, CommandError> {
        let mut group = self.group.clone().ok_or(CommandError::NoMembers)?;
        group.begin();
        group.stage = Stage::Promoted;
        (group.is_release, group.secret_floor) = (false, None);
        Ok(self.with_stage_of(group))
    }

    /// Returns the revision that is stored in the state object.
    pub(crate) fn stored_revision(&self) -> Option<ConfigMapRevisionId> {
        let group = self.group.as_ref()?;
        group.stored_size.map(|_| group.stable)
    }
}

/// Returns the checksum that detects manual edits. It does not authenticate the writer.
fn checksum(group: &Value) -> Value {
    json!(Digest::of([group.to_string()]))
}

impl Group {
    /// Returns the phase of the target.
    pub fn phase(&self) -> RolloutPhase {
        match self.stage {
            Stage::Failed(_) => RolloutPhase::Failed,
            _ if self.target != self.stable => RolloutPhase::Progressing,
            _ if self.is_signaled() => RolloutPhase::Unconfirmed,
            _ => RolloutPhase::Complete,
        }
    }

    /// Returns the phase that users see, which also depends on whether new Pods can start.
    pub(crate) fn published_phase(&self) -> RolloutPhase {
        if self.target == self.stable && self.starts.failure.is_some() {
            RolloutPhase::Failed
        } else {
            self.phase()
        }
    }

    /// Returns whether a member has the target's files, but its program has not confirmed them.
    pub(crate) fn is_signaled(&self) -> bool {
        let mut rows = self.rows.values();
        rows.any(|row| row.revision == self.target && row.outcome == Outcome::Signaled)
    }

    /// Returns whether the group elects a leader, and no available leader has passed a stability window with the
    /// revision. Followers can be healthy with any files, so the revision is then neither stable nor complete.
    pub(crate) fn lacks_leader(
        &self,
        revision: ConfigMapRevisionId,
        is_available: impl Fn(PodId) -> bool,
    ) -> bool {
        let has_leader = self.rows.iter().any(|(id, row)| {
            row.role == Some(Role::VerifiedLeader) && row.revision == revision && is_available(*id)
        });
        !has_leader && self.rows.values().any(|row| row.role.is_some())
    }

    /// Returns the Pod template and the Secrets, if all members have the same.
    pub(crate) fn context(&self) -> Option<Context> {
        Context::common(self.rows.values().map(Example::of))
    }

    /// Returns whether the target restores the previous stable revision, with the same Pod template and Secrets.
    pub(crate) fn is_revert(&self) -> bool {
        self.is_revert_in(self.context())
    }

    /// Returns whether the target restores the previous stable revision, if all members have this context.
    pub(crate) fn is_revert_in(&self, context: Option<Context>) -> bool {
        context.is_some_and(|it| self.previous == Some((self.target, it)))
    }

    /// Returns the stable revision with which Pods of this template last worked, if the state still records it.
    pub fn last_revision_of(&self, template: TemplateHash) -> Option<ConfigMapRevisionId> {
        let stable = self.stable_context.map(|context| (self.stable, context));
        let mut known = stable.into_iter().chain(self.previous);
        let (revision, _) = known.find(|(_, context)| context.template == Some(template))?;
        Some(revision)
    }

    /// Returns whether a revision has last worked with another Pod template than this one, as far as the state records that.
    pub fn worked_with_other_template(
        &self,
        revision: ConfigMapRevisionId,
        template: TemplateId,
    ) -> bool {
        if revision == self.stable {
            return self.stable_template.is_some_and(|it| it.id != template);
        }
        let mut rows = self.rows.values();
        let current = rows.find(|row| row.template == Some(template));
        match (self.previous, current.and_then(|row| row.template_hash)) {
            (Some((previous, context)), Some(hash)) if previous == revision => {
                context.template != Some(hash)
            }
            _ => false,
        }
    }

    /// Returns the state of a member's revision, as users see it. An older edit that was never applied has none.
    pub fn revision_state(&self, row: Row) -> Option<&'static str> {
        let is_target = row.revision == self.target;
        if is_target && self.failure().is_some() {
            Some("failed")
        } else if row.outcome == Outcome::Signaled {
            Some("signaled")
        } else if row.revision == self.stable {
            Some("stable")
        } else if is_target && (row.outcome != Outcome::Applied || row.slot.is_some()) {
            Some("target")
        } else if row.outcome == Outcome::Applied {
            Some("applied")
        } else {
            None
        }
    }

    /// Returns the failure of the target.
    pub fn failure(&self) -> Option<&Failure> {
        match &self.stage {
            Stage::Failed(failure) => Some(failure),
            _ => None,
        }
    }

    /// Returns the revision that an undo should restore, if new Pods cannot start with `latest`. The revision before
    /// `latest` can have the same mistake.
    pub fn undo_destination(&self, latest: ConfigMapRevisionId) -> Option<ConfigMapRevisionId> {
        let cannot_start = latest == self.stable && self.starts.failure.is_some();
        if cannot_start && !self.starts.is_last_discarded {
            self.starts.last
        } else {
            None
        }
    }

    /// Returns whether a member has observed the failed target as stable.
    pub fn is_failure_disputed(&self) -> bool {
        let disputes = |row: &Row| row.disputes_failure && row.revision == self.target;
        self.failure().is_some() && self.rows.values().any(disputes)
    }

    /// Returns the copy of the stable revision and records its size, if it is not stored yet and fits.
    pub(crate) fn store_copy<'a>(
        &mut self,
        mut copies: impl Iterator<Item = &'a ConfigMapRevision>,
    ) -> Option<ConfigMapRevision> {
        if self.stored_size.is_some() {
            return None;
        }
        let copy = copies.find(|it| it.id() == self.stable)?;
        if copy.size() > MAX_STORED_BYTES {
            return None;
        }
        self.stored_size = Some(copy.size());
        Some(copy.clone())
    }

    /// Returns whether the workload has returned to its previous Pod template, and the target has not.
    pub(crate) fn is_undone(&self, workload: &Workload) -> bool {
        self.is_release && self.stable_template.map(|it| it.id) == Some(workload.template)
    }

    /// Returns whether `revision` has passed its canary, or the user has promoted it.
    pub(crate) fn is_proven(&self, revision: ConfigMapRevisionId) -> bool {
        let has_passed = matches!(self.stage, Stage::Proven | Stage::Promoted);
        revision == self.stable || (revision == self.target && has_passed)
    }

    /// Returns whether the target has yet to pass its canary.
    pub(crate) fn is_in_trial(&self) -> bool {
        matches!(self.stage, Stage::Canary | Stage::Repairing)
    }

    /// Returns whether a member can still fail `revision`.
    pub(crate) fn can_fail(&self, revision: ConfigMapRevisionId) -> bool {
        revision == self.target
            && self.phase() == RolloutPhase::Progressing
            && self.stage != Stage::Promoted
    }

    /// Returns the revision that all members run, if no member holds a slot.
    pub(crate) fn common_revision(&self) -> Option<ConfigMapRevisionId> {
        let revision = self.rows.values().next()?.revision;
        let mut rows = self.rows.values();
        rows.all(|row| row.revision == revision && row.slot.is_none())
            .then_some(revision)
    }

    /// Records that the members that run the stable revision can no longer fail it, and return to it from later edits.
    pub(crate) fn mark_fallbacks(&mut self) {
        for row in self.rows.values_mut() {
            if row.revision == self.stable {
                (row.is_fallback, row.exit_fails) = (true, false);
            }
        }
    }

    /// Returns how many of the peers are available, and not broken by a Secret.
    pub(crate) fn working(&self, peers: &[Peer]) -> usize {
        let is_broken = |id| {
            self.rows
                .get(id)
                .is_some_and(|row| row.outcome == Outcome::Broken)
        };
        let working = peers
            .iter()
            .filter(|peer| peer.is_available() && !is_broken(&peer.id));
        working.count()
    }

    /// Returns whether fewer Pods work than before a member loaded a Secret.
    pub(crate) fn is_below_floor(&self, peers: &[Peer], desired: usize) -> bool {
        self.secret_floor
            .is_some_and(|floor| self.working(peers) < floor.min(desired))
    }

    /// Returns how many of this many members may hold a slot. The strictest setting of any member applies.
    pub(crate) fn budget(&self, members: usize) -> usize {
        let limits = self.rows.values().map(|row| row.settings.max_unavailable);
        limits.map(|limit| limit.of(members)).min().unwrap_or(1)
    }
}
