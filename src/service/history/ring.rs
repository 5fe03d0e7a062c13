//! Decides which history entries to merge and evict.
//!
//! User edits, other events, and events without effect have separate capacities. Consecutive events without effect are
//! merged into one entry.

use std::sync::Arc;

use super::difference::MOST;
use super::{Change, Decision, History, State};

/// The retention class of a history entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ring {
    /// An event that did not affect the program.
    Nothing,
    /// An event such as a failure, a new leader or a change to a bound Service.
    Happened,
    /// An edit to a ConfigMap, a Secret or the package.
    Given,
}

/// All classes, in eviction order.
pub(super) const RINGS: [Ring; 3] = [Ring::Nothing, Ring::Happened, Ring::Given];

/// The number of history entries that kubesup retains for configuration edits, and separately for events such as
/// failures.
///
/// Rationale: enough for a day of edits or a night of failures, at a few hundred bytes each.
/// At the limit: kubesup drops the oldest entry of the same kind.
pub const KEPT: usize = 100;
/// The number of history entries that kubesup retains for events that did not affect the program. Consecutive events
/// share one entry.
///
/// Rationale: a flapping peer must not evict other entries.
/// At the limit: kubesup drops the oldest of these entries.
const KEPT_OF_NOTHING: usize = 20;

impl Ring {
    fn places(self) -> usize {
        match self {
            Ring::Nothing => KEPT_OF_NOTHING,
            Ring::Happened | Ring::Given => KEPT,
        }
    }

    pub(super) fn of(change: &Change) -> Ring {
        let is_given = change.changed.iter().any(super::Difference::is_given);
        // Only other cluster objects changed, such as endpoints.
        let is_live = !change.changed.is_empty() && !is_given;
        let is_quiet = match (change.decision, change.result.state) {
            (Decision::None, State::Applied) => is_live || change.files.is_empty(),
            (Decision::RenderOnly, State::Applied)
            | (Decision::None, State::Pending | State::Superseded) => is_live,
            _ => false,
        };
        if is_quiet && change.lead.is_none() && change.hooks.is_empty() {
            Ring::Nothing
        } else if is_given && change.decision != Decision::Start {
            Ring::Given
        } else {
            Ring::Happened
        }
    }
}

impl Change {
    /// Returns whether a later entry can be merged into this entry, because neither had an effect.
    fn takes_in(&self, later: &Change) -> bool {
        let is_nothing = |change: &Change| {
            change.result.state == State::Applied && Ring::of(change) == Ring::Nothing
        };
        !self.former && self.decision == later.decision && is_nothing(self) && is_nothing(later)
    }

    fn take_in(&mut self, later: &Change) {
        self.revision = self.revision.max(later.revision);
        self.at = later.at;
        self.count = self.count.saturating_add(later.count);
        self.cause.clone_from(&later.cause);
        if later.configuration.is_some() {
            self.configuration.clone_from(&later.configuration);
        }
        add_missing(&mut self.changed, &later.changed);
        add_missing(&mut self.files, &later.files);
        // Keep the latest write to each object.
        let known = std::mem::take(&mut self.edits).into_iter();
        let is_newer = |object: &str| later.edits.iter().any(|edit| edit.object == object);
        let older = known.filter(|edit| !is_newer(&edit.object));
        let edits = later.edits.iter().cloned().chain(older);
        self.edits = edits.take(MOST).collect();
    }
}

fn add_missing<T: Clone + PartialEq>(all: &mut Vec<T>, more: &[T]) {
    for one in more {
        if all.len() < MOST && !all.contains(one) {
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
            if earlier.takes_in(later)
                && let Some(later) = self.changes.remove(at)
                && let Some(earlier) = self.changes.get_mut(at - 1)
            {
                Arc::make_mut(earlier).take_in(&later);
            }
        }
        for ring in RINGS {
            let of_it = self.changes.iter().filter(|one| Ring::of(one) == ring);
            let more = of_it.count().saturating_sub(ring.places());
            for _ in 0..more {
                self.forget_oldest(ring);
            }
        }
    }

    /// Evicts the oldest entry of this class, but never the latest entry overall. Returns whether an entry was evicted.
    pub(super) fn forget_oldest(&mut self, ring: Ring) -> bool {
        let older = self.changes.len().saturating_sub(1);
        let mut all = self.changes.iter().take(older);
        let oldest = all.position(|change| Ring::of(change) == ring);
        oldest.is_some_and(|at| self.changes.remove(at).is_some())
    }
}
