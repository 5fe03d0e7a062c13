//! Limits the length of history entries and the total size of the history.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::ring::RINGS;
use super::{Attempt, Change, History};
use kubesup_common::excerpt;

/// The maximum size of the history, in bytes of JSON.
///
/// Rationale: `/v1/history` stays below 1 MiB, and each `/v1/watch` client may hold an older copy.
/// At the limit: kubesup drops the oldest entries, first those without effect and last the configuration edits.
const BYTES: usize = 768 * 1024;

/// The size of each change by ID: the sequence number at which it was measured, and its JSON size in bytes.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Sizes(BTreeMap<u64, (u64, usize)>);

impl Attempt {
    /// Truncates the lists and lines.
    pub(super) fn bounded(mut self) -> Attempt {
        for difference in &mut self.differences {
            difference.object = excerpt::line(&difference.object);
            difference.key = difference.key.as_deref().map(excerpt::line);
        }
        for edited in &mut self.edits {
            edited.object = excerpt::line(&edited.object);
            edited.manager = excerpt::line(&edited.manager);
        }
        self.files = excerpt::lines(&self.files);
        self.rejections = excerpt::lines(&self.rejections);
        self
    }
}

impl History {
    /// Drops the oldest changes until the history fits its limits.
    pub(super) fn bound(&mut self) {
        if std::mem::replace(&mut self.bounded, self.revision) == self.revision {
            return;
        }
        self.collapse();
        for change in &self.changes {
            let measured = self.sizes.0.get(&change.id);
            if measured.is_some_and(|(revision, _)| *revision == change.revision) {
                continue;
            }
            // Serialization cannot fail, because all map keys are strings.
            let size = serde_json::to_vec(&**change).map_or(0, |json| json.len() + 1);
            self.sizes.0.insert(change.id, (change.revision, size));
        }
        while self.sizes.of(&self.changes).sum::<usize>() > BYTES {
            if !RINGS.into_iter().any(|ring| self.forget_oldest(ring)) {
                break;
            }
        }
        let changes = &self.changes;
        let is_kept = |id: &u64| changes.binary_search_by_key(id, |change| change.id).is_ok();
        self.sizes.0.retain(|id, _| is_kept(id));
    }

    /// Returns the latest changes, newest first, limited by count and by JSON size in bytes.
    pub fn newest(&self, most: usize, bytes: usize) -> impl Iterator<Item = &Arc<Change>> {
        let mut left = bytes;
        self.changes
            .iter()
            .rev()
            .take(most)
            .take_while(move |change| {
                let size: usize = self.sizes.of([*change]).sum();
                let fits = size <= left;
                left = left.saturating_sub(size);
                fits
            })
    }
}

impl Sizes {
    fn of<'a>(
        &'a self,
        changes: impl IntoIterator<Item = &'a Arc<Change>>,
    ) -> impl Iterator<Item = usize> {
        changes
            .into_iter()
            .map(|change| self.0.get(&change.id).map_or(0, |(_, size)| *size))
    }
}
