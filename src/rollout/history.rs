//! Keeps the stable revisions in the `binaryData` of the state object.
//!
//! | Key | Content |
//! |---|---|
//! | [`stored_copy_key`] | The stored copy of the stable revision. |
//! | `history` | A JSON array with an [`Entry`] for each revision, from the stable revision to the oldest. |
//! | `history-REVISION` | The stored copy of an older revision, compressed in the zlib format. |
//!
//! The history has no gaps: each revision has replaced the next one in the array, in the running programs. The duration
//! of every function here depends on the size of the data.
//!
//! A member reads the history only for a replay, or to add a revision.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use miniz_oxide::deflate::{CompressionLevel, compress_to_vec_zlib};
use miniz_oxide::inflate::decompress_to_vec_zlib_with_limit;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{ConfigMapRevision, ConfigMapRevisionId, MAX_STORED_BYTES, stored_copy_key};

/// The `binaryData` of the state object.
pub type StoredData = BTreeMap<String, Vec<u8>>;

const INDEX_KEY: &str = "history";

/// The number of older revisions that the history usually has.
const USUAL_REVISIONS: usize = 10;

/// The size that the data usually stays below. etcd stores the whole object at each write.
const USUAL_BYTES: usize = 256 * 1024;

/// The maximum number of older revisions. A new program may have to try each of them.
pub(crate) const MAX_REVISIONS: usize = 100;

/// The maximum total size of the older revisions after decompression. A member that falls back has them in memory.
const MAX_DECODED_BYTES: usize = 8 * MAX_STORED_BYTES;

/// The maximum number of characters in a cause.
const MAX_CAUSE_CHARS: usize = 200;

/// When and why a revision became stable. Both are unknown for a revision that an earlier release has stored.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Origin {
    /// The time in RFC 3339 format.
    pub time: Option<String>,
    /// The `kubernetes.io/change-cause` annotation or the field manager of the ConfigMap that was edited last.
    pub cause: Option<String>,
}

/// One revision that the running programs have loaded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// The revision.
    pub revision: ConfigMapRevisionId,
    /// Another Pod wrote this text, so escape it before you print it.
    #[serde(flatten)]
    pub origin: Origin,
    /// Whether another edit has replaced it before it became stable. A program that ignores that edit still uses it.
    /// It is also set for each revision that a member has restored after a reset.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_superseded: bool,
}

impl Entry {
    fn new(revision: ConfigMapRevisionId, is_superseded: bool) -> Entry {
        Entry {
            revision,
            origin: Origin::default(),
            is_superseded,
        }
    }
}

/// A new stable revision, or the stored copy that the stable revision has lacked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Addition {
    pub revision: ConfigMapRevisionId,
    pub copy: Option<ConfigMapRevision>,
    /// The stable revision before the write, unless it has other ConfigMaps.
    pub previous: Option<ConfigMapRevisionId>,
    /// The revisions that the writer's program has loaded between the two, with the oldest first. Without `previous`,
    /// they go back to its start.
    pub superseded: Vec<ConfigMapRevision>,
}

fn older_key(revision: ConfigMapRevisionId) -> String {
    format!("history-{revision}")
}

/// Returns the entries, with the newest first. A damaged history has none.
pub fn entries(data: &StoredData) -> Vec<Entry> {
    let parsed = data.get(INDEX_KEY).map(|it| serde_json::from_slice(it));
    parsed.and_then(Result::ok).unwrap_or_default()
}

/// Returns the entries of the revisions that have been stable, with the newest first.
pub fn stable_entries(data: &StoredData) -> Vec<Entry> {
    let all = entries(data).into_iter().take(MAX_REVISIONS + 1);
    all.filter(|it| !it.is_superseded).collect()
}

/// Returns the stored copy of a revision in the history, unless it is missing or damaged.
pub fn copy(data: &StoredData, revision: ConfigMapRevisionId) -> Option<ConfigMapRevision> {
    if let Some(bytes) = data.get(&stored_copy_key(revision)) {
        return ConfigMapRevision::decode(bytes, revision).ok();
    }
    let compressed = data.get(&older_key(revision))?;
    let bytes = decompress_to_vec_zlib_with_limit(compressed, MAX_STORED_BYTES).ok()?;
    ConfigMapRevision::decode(&bytes, revision).ok()
}

/// Returns the revisions that the running programs have loaded before `revision`, from the newest back to the `started`
/// revision. Pass `None` for an edit, which follows the stable revision even if it has been stable before.
///
/// The result ends before a missing or damaged copy, because that revision may have revoked access.
pub fn predecessors(
    data: &StoredData,
    revision: Option<ConfigMapRevisionId>,
    started: Option<ConfigMapRevisionId>,
) -> Vec<ConfigMapRevision> {
    let entries = entries(data);
    let position = entries.iter().position(|it| Some(it.revision) == revision);
    let older = entries.iter().skip(position.map_or(0, |it| it + 1));
    let (mut found, mut size) = (Vec::new(), 0);
    for entry in older.take(MAX_REVISIONS + 1) {
        let Some(copy) = copy(data, entry.revision) else {
            break;
        };
        size += copy.size();
        found.push(copy);
        if started == Some(entry.revision) || size > MAX_DECODED_BYTES {
            break;
        }
    }
    found
}

/// Returns the data after an addition. The revisions back to the `started` revision may exceed the usual limits.
pub(crate) fn add(
    data: &StoredData,
    addition: &Addition,
    mut origin: Origin,
    started: Option<ConfigMapRevisionId>,
) -> StoredData {
    let mut all = entries(data);
    // A Pod of an earlier release has replaced the stable revision without adding an entry.
    if all.first().map(|it| it.revision) != addition.previous {
        all = Vec::from_iter(addition.previous.map(|it| Entry::new(it, false)));
    }
    if addition.previous != Some(addition.revision) {
        origin.cause = (origin.cause).map(|it| it.chars().take(MAX_CAUSE_CHARS).collect());
        let newest = Entry {
            origin,
            ..Entry::new(addition.revision, false)
        };
        let superseded = addition.superseded.iter().rev();
        let superseded = superseded.map(|it| Entry::new(it.id(), true));
        all = [newest].into_iter().chain(superseded).chain(all).collect();
    }

    let mut next = StoredData::new();
    if let Some(copy) = &addition.copy {
        next.insert(stored_copy_key(copy.id()), copy.encode());
    }
    let mut size: usize = next.values().map(Vec::len).sum();
    let (mut kept, mut decoded_size, mut is_needed) = (Vec::new(), 0, true);
    for (age, entry) in all.into_iter().take(MAX_REVISIONS + 1).enumerate() {
        let mut compressed = None;
        if age > 0 && !next.contains_key(&older_key(entry.revision)) {
            let superseded = (addition.superseded.iter()).find(|it| it.id() == entry.revision);
            let Some(copy) = superseded.cloned().or_else(|| copy(data, entry.revision)) else {
                break;
            };
            let compress =
                || compress_to_vec_zlib(&copy.encode(), CompressionLevel::DefaultLevel as u8);
            let known = data.get(&older_key(entry.revision)).cloned();
            compressed = Some(known.unwrap_or_else(compress));
            decoded_size += copy.size();
        }
        // Each entry also needs a separator, and the array two brackets.
        size += json!(entry).to_string().len() + 2 + compressed.as_ref().map_or(0, Vec::len);
        let (is_recent, is_small) = (age <= USUAL_REVISIONS, size <= USUAL_BYTES);
        let is_wanted = if is_needed {
            is_recent || is_small
        } else {
            is_recent && is_small
        };
        if !is_wanted || size > MAX_STORED_BYTES || decoded_size > MAX_DECODED_BYTES {
            break;
        }
        next.extend(compressed.map(|bytes| (older_key(entry.revision), bytes)));
        is_needed &= started != Some(entry.revision);
        kept.push(entry);
    }
    if !kept.is_empty() {
        next.insert(INDEX_KEY.to_owned(), json!(kept).to_string().into_bytes());
    }
    next
}
