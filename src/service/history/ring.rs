//! Owns which changes push out which: what people gave, what happened by itself, and what led to nothing have places of their own, and
//! what led to nothing is one change as long as nothing else happens. Pure; never says what a change is.

use std::sync::Arc;

use super::difference::MOST;
use super::{Change, Decision, History, State};

/// Whose places a change takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ring {
    /// The program never noticed it.
    Nothing,
    /// It happened by itself: a failure, another leader, a bound Service.
    Happened,
    /// People gave it: a ConfigMap, a Secret, the package.
    Given,
}

/// All of them, the least missed first.
pub(super) const RINGS: [Ring; 3] = [Ring::Nothing, Ring::Happened, Ring::Given];

/// Changes that the history keeps of what people gave, and as many of what happened by itself.
///
/// Limit: a day of edits, and a night of a program that fails again and again; each is a few hundred bytes.
/// At it: the oldest of its sort is forgotten, and none of another.
pub const KEPT: usize = 100;
/// Changes that the history keeps of those that led to nothing; the same in a row is one.
///
/// Limit: a peer that comes and goes all day, between other changes.
/// At it: the oldest of them is forgotten, and nothing that led to something.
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
        // What is in the cluster beside that, and is there at all.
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
    /// Whether a later one is the same to a reader: it led to nothing either.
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
        // The newest write of each object.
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
    /// Makes one change of those in a row that led to nothing, and forgets the oldest of each ring that has too many.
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

    /// Forgets the oldest change of this ring, but never the newest of all. Whether there was one.
    pub(super) fn forget_oldest(&mut self, ring: Ring) -> bool {
        let older = self.changes.len().saturating_sub(1);
        let mut all = self.changes.iter().take(older);
        let oldest = all.position(|change| Ring::of(change) == ring);
        oldest.is_some_and(|at| self.changes.remove(at).is_some())
    }
}
