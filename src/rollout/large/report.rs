//! Defines the reports of the members of a large group, and the ConfigMaps that store them.
//!
//! A member's ID selects its *shard*. Most members have equal reports, so a shard stores each distinct report once:
//!
//! ```text
//! format:              1
//! 3f2a9c0e51b74d88:    81c04be2a7d9.4       The digest of this member's report, and the number of its writes.
//! report.81c04be2a7d9: {"era": ..., "row": ...}
//! ```
//!
//! A member's write tests only its own key, so members do not conflict with each other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Era, Permit};
use crate::id::Digest;
use crate::{PodId, Rejection, Row};

/// The number of ConfigMaps that store the reports of a large group.
/// Every write makes etcd store a whole ConfigMap again, which then has about 7 kB for 5,000 members.
pub const SHARDS: u8 = 32;

/// The key that makes `data` exist. A JSON patch cannot add a key to a missing map.
const FORMAT_KEY: &str = "format";

const REPORT_PREFIX: &str = "report.";

/// Everything that the planner and `kubesup rollout status` know about one member.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub era: Era,
    /// The [round](super::Waves::round) in which the member was last able to fail the revision in its row.
    #[serde(default)]
    pub round: u64,
    pub row: Row,
    /// The permits that the member waits for. It does not use its slot in the meantime.
    ///
    /// A working member omits the reload of an edit that is being rolled out, because the planner can infer that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wants: Vec<Permit>,
    /// Whether the member has passed a stability window with its revision, before that revision was proven.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_verified: bool,
    /// Whether the member worked until it loaded a Secret, and has not passed a stability window since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_untested_secrets: bool,
    /// See [`Local::needs_peers`](crate::Local::needs_peers).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_peers: bool,
    /// The reason for [`Load::Rejected`](crate::Load::Rejected).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejection: Option<Rejection>,
    /// The warnings about the row's revision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The setting because of which the row's revision needs a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub startup_change: Option<String>,
    /// The sorted names of the member's Secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secret_names: Vec<String>,
}

impl Report {
    /// Returns the report of a member that has nothing but its row to report.
    pub fn new(era: Era, row: Row) -> Report {
        Report {
            era,
            round: 0,
            row,
            wants: Vec::new(),
            is_verified: false,
            has_untested_secrets: false,
            needs_peers: false,
            rejection: None,
            warnings: Vec::new(),
            startup_change: None,
            secret_names: Vec::new(),
        }
    }

    /// Returns whether the member may be using a slot.
    pub fn is_busy(&self) -> bool {
        self.row.slot.is_some() && self.wants.is_empty()
    }
}

/// The identity of one of the [`SHARDS`] ConfigMaps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(u8);

impl ShardId {
    /// Returns every shard, in order.
    pub fn all() -> impl Iterator<Item = ShardId> {
        (0..SHARDS).map(ShardId)
    }

    /// Returns the shard of the member with this [long ID](PodId::long).
    pub fn of(member: PodId) -> ShardId {
        let index = member.lot(0, usize::from(SHARDS));
        ShardId(u8::try_from(index).unwrap_or(0))
    }

    /// Returns the name of the ConfigMap, given the name of the state object.
    pub fn name(self, state_name: &str) -> String {
        format!("{state_name}.{:02}", self.0)
    }
}

/// The parsed content of one shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shard {
    id: ShardId,
    version: String,
    is_initialized: bool,
    entries: BTreeMap<PodId, Entry>,
    /// The digests of the stored reports, whether or not they are valid.
    digests: BTreeSet<String>,
}

/// The key of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The stored text, which the member's next write tests.
    pub value: String,
    /// `None` if the report is missing or damaged.
    pub report: Option<Arc<Report>>,
}

impl Entry {
    fn digest(&self) -> &str {
        self.value.split('.').next().unwrap_or_default()
    }
}

fn digest(text: &str) -> String {
    Digest::of([text]).into()
}

impl Shard {
    /// Returns the `data` with which a member creates a shard. It must not replace other keys of an existing shard.
    pub fn initial_data() -> BTreeMap<String, String> {
        [(FORMAT_KEY.to_owned(), "1".to_owned())].into()
    }

    /// Parses the `data` of the ConfigMap at this `resourceVersion`. A damaged report counts as missing.
    pub fn parse(id: ShardId, version: String, data: &BTreeMap<String, String>) -> Shard {
        let mut reports = BTreeMap::new();
        for (key, text) in data {
            if let Some(name) = key.strip_prefix(REPORT_PREFIX) {
                let report = serde_json::from_str::<Report>(text).ok();
                let report = report.filter(|_| digest(text) == name);
                reports.insert(name.to_owned(), report.map(Arc::new));
            }
        }
        let mut entries = BTreeMap::new();
        for (key, value) in data {
            let member = PodId::from(key.clone());
            let is_member = key != FORMAT_KEY && !key.starts_with(REPORT_PREFIX);
            if is_member && member.to_string() == *key && ShardId::of(member) == id {
                let mut entry = Entry {
                    value: value.clone(),
                    report: None,
                };
                entry.report = reports.get(entry.digest()).cloned().flatten();
                entries.insert(member, entry);
            }
        }
        Shard {
            id,
            version,
            is_initialized: data.contains_key(FORMAT_KEY),
            entries,
            digests: reports.into_keys().collect(),
        }
    }

    /// Returns whether a member can write to the shard.
    pub(crate) fn is_initialized(&self) -> bool {
        self.is_initialized
    }

    pub(crate) fn entries(&self) -> &BTreeMap<PodId, Entry> {
        &self.entries
    }

    /// Returns the patch that removes the departed members and the unused reports, if there are any.
    pub(crate) fn cleanup(&self, has_departed: impl Fn(PodId) -> bool) -> Option<ShardPatch> {
        let (mut unused, mut remove) = (self.digests.clone(), Vec::new());
        for (id, entry) in &self.entries {
            if has_departed(*id) {
                remove.push(id.to_string());
            } else {
                unused.remove(entry.digest());
            }
        }
        remove.extend(unused.iter().map(|it| format!("{REPORT_PREFIX}{it}")));
        (!remove.is_empty()).then(|| ShardPatch {
            shard: self.id,
            condition: Condition::Version(self.version.clone()),
            set: Vec::new(),
            remove,
        })
    }
}

/// A conditional change to one shard.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ShardPatch {
    shard: ShardId,
    condition: Condition,
    set: Vec<(String, String)>,
    remove: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Condition {
    /// The key has this value, or does not exist.
    Key(String, Option<String>),
    /// The ConfigMap has this `resourceVersion`.
    Version(String),
}

impl ShardPatch {
    /// Returns the patch that stores or removes a member's report, and the value that the member's key then has.
    /// `previous` is its current value.
    pub(crate) fn of_member(
        member: PodId,
        previous: Option<&str>,
        report: Option<&Report>,
    ) -> (ShardPatch, Option<String>) {
        let key = member.to_string();
        let mut patch = ShardPatch {
            shard: ShardId::of(member),
            condition: Condition::Key(key.clone(), previous.map(str::to_owned)),
            set: Vec::new(),
            remove: Vec::new(),
        };
        let Some(report) = report else {
            patch.remove.push(key);
            return (patch, None);
        };
        // No value repeats, so a write that arrives late fails its test.
        let writes = previous.and_then(|it| it.rsplit('.').next()?.parse::<u64>().ok());
        let text = json!(report).to_string();
        let digest = digest(&text);
        let value = format!("{digest}.{}", writes.unwrap_or(0).wrapping_add(1));
        patch.set.push((format!("{REPORT_PREFIX}{digest}"), text));
        patch.set.push((key, value.clone()));
        (patch, Some(value))
    }

    /// Returns the patch that stores a report with this row, and the value that the member's key then has.
    #[cfg(feature = "test-support")]
    pub fn for_tests(member: PodId, previous: Option<&str>, row: Row) -> (ShardPatch, String) {
        let report = Report::new(Era::new(PodId::long(""), ""), row);
        let (patch, value) = ShardPatch::of_member(member, previous, Some(&report));
        (patch, value.unwrap_or_default())
    }

    /// Returns the patch that removes every report from this version of a shard, if it has any.
    #[cfg(feature = "test-support")]
    pub fn clear_for_tests(shard: &Shard) -> Option<ShardPatch> {
        shard.cleanup(|_| true)
    }

    /// Returns the shard to patch.
    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// Returns the body of an `application/json-patch+json` request. Its first operation is the condition.
    pub fn to_json(&self) -> Value {
        // The key of a ConfigMap cannot contain a character that a JSON pointer escapes.
        let path = |key: &str| format!("/data/{key}");
        let mut operations = vec![match &self.condition {
            Condition::Key(key, value) => json!({"op": "test", "path": path(key), "value": value}),
            Condition::Version(version) => {
                json!({"op": "test", "path": "/metadata/resourceVersion", "value": version})
            }
        }];
        for (key, value) in &self.set {
            operations.push(json!({"op": "add", "path": path(key), "value": value}));
        }
        for key in &self.remove {
            operations.push(json!({"op": "remove", "path": path(key)}));
        }
        operations.into()
    }

    /// Changes the `data` of a ConfigMap with this `resourceVersion`, as the API server does. Returns whether the
    /// condition held.
    #[cfg(any(test, feature = "test-support"))]
    pub fn apply(&self, version: &str, data: &mut BTreeMap<String, String>) -> bool {
        let holds = match &self.condition {
            Condition::Key(key, value) => data.get(key) == value.as_ref(),
            Condition::Version(expected) => expected == version,
        };
        if !holds || data.is_empty() {
            return false;
        }
        data.extend(self.set.iter().cloned());
        data.retain(|key, _| !self.remove.contains(key));
        true
    }
}
