//! Owns how much the history keeps, whatever others write into it: lines of an attempt, bytes of all changes. Pure; never
//! decides what a change is.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::ring::RINGS;
use super::{Attempt, Change, History};
use kubesup_common::excerpt;

/// All changes of the history, in bytes of JSON.
///
/// Limit: `/v1/history` stays below 1 MiB, and each reader of `/v1/watch` may hold an older state of it.
/// At it: the oldest changes are forgotten, those that led to nothing first, and those that people gave last.
const BYTES: usize = 768 * 1024;

/// What each change takes, by its id: at which of its revisions it was measured, and bytes of JSON.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Sizes(BTreeMap<u64, (u64, usize)>);

impl Attempt {
    /// With lists and lines of bounded length.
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
    /// Forgets the oldest changes while all are too much.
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
            // Our types have string keys only, so that they always are JSON.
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

    /// The newest changes, the newest first: at most so many, and so many bytes of JSON.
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
