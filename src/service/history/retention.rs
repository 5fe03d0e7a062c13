//! Decides which history entries to merge and evict.
//!
//! User edits, other events, and events without effect have separate capacities. Consecutive events without effect are
//! merged into one entry.

use std::sync::Arc;

use super::difference::MAX_ITEMS;
use super::{Change, ChangeAction, ChangeState, History};

/// The retention class of a history entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RetentionClass {
    /// An event that did not affect the program.
    NoEffect,
    /// An event such as a failure, a new leader or a change to a bound Service.
    Event,
    /// An edit to a ConfigMap, a Secret or the package.
    UserEdit,
}

/// All classes, in eviction order.
pub(super) const CLASSES: [RetentionClass; 3] = [
    RetentionClass::NoEffect,
    RetentionClass::Event,
    RetentionClass::UserEdit,
];

/// The number of history entries that kubesup retains for configuration edits, and separately for events such as
/// failures.
///
/// Enough for a day of edits or a night of failures, at a few hundred bytes each.
pub const MAX_ENTRIES: usize = 100;
/// The number of history entries that kubesup retains for events that did not affect the program. Consecutive events
/// share one entry.
///
/// A flapping peer must not evict other entries.
const MAX_NO_EFFECT_ENTRIES: usize = 20;

impl RetentionClass {
    fn capacity(self) -> usize {
        match self {
            RetentionClass::NoEffect => MAX_NO_EFFECT_ENTRIES,
            RetentionClass::Event | RetentionClass::UserEdit => MAX_ENTRIES,
        }
    }

    pub(super) fn of(change: &Change) -> RetentionClass {
        let is_user_edit = change.is_user_edit();
        // Only other cluster objects changed, such as endpoints.
        let is_live = !change.changed.is_empty() && !is_user_edit;
        let is_quiet = match (change.action, change.result.state) {
            (ChangeAction::None, ChangeState::Applied) => is_live || change.files.is_empty(),
            (ChangeAction::RenderOnly, ChangeState::Applied | ChangeState::Signaled)
            | (ChangeAction::None, ChangeState::Pending | ChangeState::Superseded) => is_live,
            _ => false,
        };
        if is_quiet && change.leadership.is_none() && change.hooks.is_empty() {
            RetentionClass::NoEffect
        } else if is_user_edit && change.action != ChangeAction::Start {
            RetentionClass::UserEdit
        } else {
            RetentionClass::Event
        }
    }
}

impl Change {
    /// Returns whether a later entry can be merged into this entry, because neither had an effect.
    fn can_merge(&self, later: &Change) -> bool {
        let has_no_effect = |change: &Change| {
            matches!(
                change.result.state,
                ChangeState::Applied | ChangeState::Signaled
            ) && change.health.is_none()
                && RetentionClass::of(change) == RetentionClass::NoEffect
        };
        !self.previous_container
            && !later.has_values()
            && self.restores_revision == later.restores_revision
            && self.action == later.action
            && self.result.state == later.result.state
            && has_no_effect(self)
            && has_no_effect(later)
    }

    fn merge(&mut self, later: &Change) {
        self.sequence = self.sequence.max(later.sequence);
        self.last_seen_at = later.last_seen_at;
        self.count = self.count.saturating_add(later.count);
        self.cause.clone_from(&later.cause);
        if later.revision.is_some() {
            self.revision.clone_from(&later.revision);
        }
        add_missing(&mut self.changed, &later.changed);
        if later.cause == super::title(&later.changed) {
            self.cause = super::title(&self.changed);
        }
        add_missing(&mut self.files, &later.files);
        // Keep the latest write to each object.
        let known = std::mem::take(&mut self.edits).into_iter();
        let is_newer = |object: &str| later.edits.iter().any(|edit| edit.object == object);
        let older = known.filter(|edit| !is_newer(&edit.object));
        let edits = later.edits.iter().cloned().chain(older);
        self.edits = edits.take(MAX_ITEMS).collect();
    }
}

fn add_missing<T: Clone + PartialEq>(all: &mut Vec<T>, more: &[T]) {
    for one in more {
        if all.len() < MAX_ITEMS && !all.contains(one) {
            all.push(one.clone());
        }
    }
}

impl History {
    /// Merges consecutive entries without effect, and evicts the oldest entries of each class that is over capacity.
    pub(super) fn collapse(&mut self) {
        let mut at = self.changes.len();
        while at > 1 {
            at -= 1;
            let (Some(earlier), Some(later)) = (self.changes.get(at - 1), self.changes.get(at))
            else {
                break;
            };
            if earlier.can_merge(later)
                && let Some(later) = self.changes.remove(at)
                && let Some(earlier) = self.changes.get_mut(at - 1)
            {
                Arc::make_mut(earlier).merge(&later);
            }
        }
        for class in CLASSES {
            let in_class = self
                .changes
                .iter()
                .filter(|one| RetentionClass::of(one) == class);
            let more = in_class.count().saturating_sub(class.capacity());
            for _ in 0..more {
                self.evict_oldest(class);
            }
        }
    }

    /// Evicts the oldest entry of this class, but never the latest entry overall. Returns whether an entry was evicted.
    pub(super) fn evict_oldest(&mut self, class: RetentionClass) -> bool {
        let older = self.changes.len().saturating_sub(1);
        let mut all = self.changes.iter().take(older);
        let oldest = all.position(|change| RetentionClass::of(change) == class);
        oldest.is_some_and(|at| self.changes.remove(at).is_some())
    }
}
