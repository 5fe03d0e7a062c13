//! Limits the length of history entries and the total size of the history.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_settings::truncate;

use super::retention::CLASSES;
use super::{Change, History, RenderRecord};

/// The maximum size of the history, in bytes of JSON.
///
/// `/v1/history` stays below 1 MiB, and each `/v1/watch` client may hold an older copy.
/// At the limit, kubesup drops the oldest entries, first those without effect and last the configuration edits.
const MAX_BYTES: usize = 768 * 1024;

/// The size of each change by ID: the sequence number at which it was measured, and its JSON size in bytes.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Sizes(BTreeMap<u64, (u64, usize)>);

impl RenderRecord {
    /// Truncates the lists and lines.
    pub(super) fn bounded(mut self) -> RenderRecord {
        for difference in &mut self.differences {
            difference.object = truncate::line(&difference.object);
            difference.key = difference.key.as_deref().map(truncate::line);
            difference.file = difference.file.as_deref().map(truncate::line);
        }
        for edited in &mut self.edits {
            edited.object = truncate::line(&edited.object);
            edited.manager = truncate::line(&edited.manager);
        }
        self.files = truncate::lines(&self.files);
        self.rejections = truncate::lines(&self.rejections);
        self.check_output = truncate::lines(&self.check_output);
        self
    }
}

impl History {
    /// Drops the oldest changes until the history fits its limits.
    pub(super) fn enforce_limits(&mut self) {
        if std::mem::replace(&mut self.bounded, self.sequence) == self.sequence {
            return;
        }
        self.collapse();
        for change in &self.changes {
            let measured = self.sizes.0.get(&change.id);
            if measured.is_some_and(|(sequence, _)| *sequence == change.sequence) {
                continue;
            }
            // Serialization cannot fail, because all map keys are strings.
            let size = serde_json::to_vec(&**change).map_or(0, |json| json.len() + 1);
            self.sizes.0.insert(change.id, (change.sequence, size));
        }
        while self.sizes.of(&self.changes).sum::<usize>() > MAX_BYTES {
            if !CLASSES.into_iter().any(|class| self.evict_oldest(class)) {
                break;
            }
        }
        let changes = &self.changes;
        let is_retained = |id: &u64| changes.binary_search_by_key(id, |change| change.id).is_ok();
        self.sizes.0.retain(|id, _| is_retained(id));
    }

    /// Returns the latest changes, newest first, limited by count and by JSON size in bytes.
    pub fn newest(&self, max_count: usize, bytes: usize) -> impl Iterator<Item = &Arc<Change>> {
        let mut remaining = bytes;
        self.changes
            .iter()
            .rev()
            .take(max_count)
            .take_while(move |change| {
                let size: usize = self.sizes.of([*change]).sum();
                let fits = size <= remaining;
                remaining = remaining.saturating_sub(size);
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
