//! Defines the state that a group shares, and its JSON format.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::id::Digest;
use crate::{PodId, STATE_ANNOTATION, Settings, SnapshotId, Variant};

/// The version of the JSON format.
const VERSION: u64 = 1;

/// The content of the state annotation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct State {
    /// One entry for each variant, oldest first.
    pub entries: Vec<Entry>,
    /// Whether the annotation exists.
    pub(crate) initialized: bool,
}

/// The rollout of one variant.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// The variant.
    pub variant: Variant,
    /// The [`template`](crate::MemberConfig::template) of the member that created the entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template: Option<Variant>,
    /// The names of the ConfigMaps that make up a revision, including optional ones.
    pub config_maps: Vec<String>,
    /// The last revision that the group verified.
    pub stable: SnapshotId,
    /// The size of the stable revision's snapshot in bytes, or `None` if it exceeded the size limit.
    pub snapshot_size: Option<usize>,
    /// The latest revision, as recorded for the group.
    pub target: SnapshotId,
    /// The failure of the target.
    pub failure: Option<Failure>,
    /// Whether members apply the target without slots or rollback.
    pub promoted: bool,
    /// Whether a member cannot claim a slot, and counts a deleted Pod as unavailable. Only status output uses this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_replacement: bool,
    /// The members that have joined.
    #[serde(with = "grouped")]
    pub rows: BTreeMap<PodId, Row>,
}

/// The failure of a target revision. Another Pod wrote the text, so escape it before you print it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Failure {
    /// The name of the Pod on which the revision failed, or its ID if the name is unknown.
    pub pod: String,
    /// The cause.
    pub reason: String,
}

/// The record of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Row {
    /// The revision that `state` refers to.
    pub revision: SnapshotId,
    /// Whether the member is verified or holds a slot.
    pub state: RowState,
    /// The member's settings.
    pub settings: Settings,
}

/// The relation between a member and the revision in its row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RowState {
    /// This is the last revision that the member verified.
    Verified,
    /// The member has selected the revision without a slot, and has not verified it yet.
    Unverified,
    /// The member holds a slot to apply the revision.
    Updating,
    /// The member has verified the revision, and holds a slot for a planned restart.
    Restarting,
}

/// The progress of a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Phase {
    /// The target is neither stable nor failed.
    Progressing,
    /// The target is the stable revision.
    Complete,
    /// The target has failed.
    Failed,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The reason why the state annotation cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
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
    /// The state has no entry.
    #[error("no member has joined the rollout; check that the Pods set rollout to canary")]
    NoMembers,
    /// The target has not failed.
    #[error("revision {0} has not failed")]
    NotFailed(SnapshotId),
}

impl State {
    /// Parses the value of the state annotation. A missing or empty annotation is a state without entries.
    pub fn parse(annotation: Option<&str>) -> Result<State, StateError> {
        let Some(text) = annotation.filter(|text| !text.trim().is_empty()) else {
            return Ok(State::default());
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
        let entries = document.get("entries").unwrap_or(&Value::Null);
        if document.get("checksum") != Some(&checksum(entries)) {
            return Err(StateError::Edited);
        }
        let entries = Vec::deserialize(entries);
        Ok(State::new(
            entries.map_err(|_| unreadable("an entry is invalid"))?,
        ))
    }

    /// Returns a state with these entries, oldest first.
    pub fn new(entries: Vec<Entry>) -> State {
        State {
            entries,
            initialized: true,
        }
    }

    /// Returns the value of the state annotation.
    pub fn to_json(&self) -> String {
        let entries = json!(self.entries);
        json!({"version": VERSION, "checksum": checksum(&entries), "entries": entries}).to_string()
    }

    /// Returns the entry of the newest variant, which the commands and the phase annotation refer to.
    pub fn newest(&self) -> Option<&Entry> {
        self.entries.last()
    }

    /// Returns the state after `kubesup rollout retry`, which clears the failure of the newest variant.
    pub fn retry(&self) -> Result<State, CommandError> {
        let mut next = self.clone();
        let entry = next.entries.last_mut().ok_or(CommandError::NoMembers)?;
        let failure = entry.failure.take();
        failure.ok_or(CommandError::NotFailed(entry.target))?;
        Ok(next)
    }

    /// Returns the state after `kubesup rollout promote`. The members of the newest variant apply the target without
    /// slots or rollback, and all members perform the restarts that are waiting for a slot.
    pub fn promote(&self) -> Result<State, CommandError> {
        let mut next = self.clone();
        let entry = next.entries.last_mut().ok_or(CommandError::NoMembers)?;
        (entry.failure, entry.promoted) = (None, true);
        Ok(next)
    }

    /// Returns the rows of all variants.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (&PodId, &Row)> {
        self.entries.iter().flat_map(|entry| &entry.rows)
    }

    /// Returns the row of a Pod in any variant.
    pub(crate) fn row(&self, id: PodId) -> Option<&Row> {
        self.entries.iter().find_map(|entry| entry.rows.get(&id))
    }

    /// Returns how many members may be updating or unavailable. The strictest setting of any member applies.
    pub(crate) fn budget(&self, members: usize) -> usize {
        let limits = self.rows().map(|(_, row)| row.settings.max_unavailable);
        limits.map(|limit| limit.of(members)).min().unwrap_or(1)
    }

    /// Returns the size of each stored snapshot. Variants with the same stable revision share a snapshot.
    pub(crate) fn snapshots(&self) -> BTreeMap<SnapshotId, usize> {
        let entries = self.entries.iter();
        entries
            .filter_map(|entry| Some((entry.stable, entry.snapshot_size?)))
            .collect()
    }
}

/// Returns the checksum that detects manual edits. It does not authenticate the writer.
fn checksum(entries: &Value) -> Value {
    json!(Digest::of([entries.to_string()]))
}

impl Entry {
    /// Returns the revision that the members should run.
    pub fn goal(&self) -> SnapshotId {
        match self.failure {
            Some(_) => self.stable,
            None => self.target,
        }
    }

    /// Makes `latest` the target, and returns whether the target has changed. The caller must have read `latest` after
    /// it observed this entry.
    pub fn propose(&mut self, latest: SnapshotId) -> bool {
        let is_new = self.target != latest;
        if is_new {
            (self.target, self.failure, self.promoted) = (latest, None, false);
        }
        is_new
    }

    /// Returns the phase of the target.
    pub fn phase(&self) -> Phase {
        match self.failure {
            Some(_) => Phase::Failed,
            None if self.target == self.stable => Phase::Complete,
            None => Phase::Progressing,
        }
    }

    /// Returns the phase of `revision`, which is `Progressing` if no member has proposed the revision yet.
    pub fn phase_of(&self, revision: SnapshotId) -> Phase {
        if revision == self.target {
            self.phase()
        } else {
            Phase::Progressing
        }
    }

    /// Returns whether a member has verified the target.
    pub(crate) fn is_target_verified(&self) -> bool {
        self.rows.values().any(|row| row.has_verified(self.target))
    }
}

impl Row {
    /// Returns whether the member holds a slot.
    pub fn holds_slot(&self) -> bool {
        matches!(self.state, RowState::Updating | RowState::Restarting)
    }

    pub(crate) fn is_updating_to(&self, revision: SnapshotId) -> bool {
        self.revision == revision && self.state == RowState::Updating
    }

    /// Returns whether the member has verified `revision` and still uses it.
    pub fn has_verified(&self, revision: SnapshotId) -> bool {
        self.revision == revision && matches!(self.state, RowState::Verified | RowState::Restarting)
    }
}

/// Stores equal rows once, with a list of Pods, because every write sends the annotation to every member.
mod grouped {
    use serde::{Deserializer, Serializer};

    use super::{BTreeMap, Deserialize, PodId, Row, Serialize};

    #[derive(Serialize, Deserialize)]
    struct Group {
        row: Row,
        pods: Vec<PodId>,
    }

    pub fn serialize<S: Serializer>(rows: &BTreeMap<PodId, Row>, to: S) -> Result<S::Ok, S::Error> {
        let mut groups = BTreeMap::<Row, Vec<PodId>>::new();
        for (id, row) in rows {
            groups.entry(*row).or_default().push(*id);
        }
        to.collect_seq(groups.into_iter().map(|(row, pods)| Group { row, pods }))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<BTreeMap<PodId, Row>, D::Error> {
        let groups = Vec::<Group>::deserialize(from)?.into_iter();
        Ok(groups
            .flat_map(|Group { row, pods }| pods.into_iter().map(move |id| (id, row)))
            .collect())
    }
}
