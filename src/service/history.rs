//! Records recent changes with their actions, hook runs and results.
//!
//! The history only records renders and lifecycle steps. It never influences a decision.

pub(crate) mod change;
mod diff;
pub(crate) mod difference;
pub mod leadership;
mod limits;
pub mod persist;
mod recorder;
mod retention;

use std::collections::VecDeque;
use std::sync::Arc;

pub use change::{Change, ChangeAction, ChangeResult, ChangeState, Edited, HookRun};
pub use difference::{Difference, Kind, title};
use kubesup_settings::truncate;
pub use leadership::LeadershipChange;
use limits::Sizes;

/// The recent changes. Cloning is cheap, because the entries are shared.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct History {
    /// Oldest first.
    changes: VecDeque<Arc<Change>>,
    next_id: u64,
    /// The last change that the lifecycle has not received.
    pending_change: Option<u64>,
    /// The sequence number, incremented by each addition and update.
    sequence: u64,
    /// The sequence number at which the limits were last enforced.
    bounded: u64,
    sizes: Sizes,
}

/// A render and its result.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RenderRecord {
    /// The cause of the render.
    pub cause: String,
    /// The leadership change, if any.
    pub leadership: Option<LeadershipChange>,
    /// The differences from the previous render.
    pub differences: Vec<Difference>,
    /// The revision, if it changed.
    pub revision: Option<String>,
    /// Whether the revision comes from a copy, as in a rollback.
    pub restores_revision: bool,
    /// The last write to each changed object.
    pub edits: Vec<Edited>,
    /// The files that were added, changed or removed, if the render was accepted.
    pub files: Vec<String>,
    /// The setting because of which the files restart the program.
    pub startup_change: Option<String>,
    /// The errors, if the render was rejected.
    pub rejections: Vec<String>,
    /// The last lines of the check's output, if the check rejected the render.
    pub check_output: Vec<String>,
}

impl History {
    /// Returns the changes, oldest first.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = &Arc<Change>> + ExactSizeIterator {
        self.changes.iter()
    }

    /// Returns the sequence number, which each addition and update increments.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Returns the changes that were added or updated after this sequence number, in sequence order.
    pub fn since(&self, sequence: u64) -> Vec<Arc<Change>> {
        let newer = self
            .changes
            .iter()
            .filter(|change| change.sequence > sequence);
        let mut newer: Vec<_> = newer.cloned().collect();
        newer.sort_by_key(|change| change.sequence);
        newer
    }

    fn add(&mut self, cause: &str, wall: u64) -> &mut Change {
        self.next_id += 1;
        self.sequence += 1;
        self.changes.push_back(Arc::new(Change {
            id: self.next_id,
            sequence: self.sequence,
            last_seen_at: wall,
            first_seen_at: wall,
            count: 1,
            cause: truncate::line(cause),
            ..Change::default()
        }));
        let last = self.changes.back_mut();
        Arc::make_mut(last.expect("invariant: a change was just pushed"))
    }

    /// Updates the latest matching change. Changes from a previous container are never updated.
    fn update(&mut self, predicate: impl Fn(&Change) -> bool, update: impl FnOnce(&mut Change)) {
        let mut own = self.changes.iter_mut().rev();
        let Some(change) = own.find(|change| !change.previous_container && predicate(change))
        else {
            return;
        };
        self.sequence += 1;
        let change = Arc::make_mut(change);
        change.sequence = self.sequence;
        update(change);
    }
}

#[cfg(test)]
mod tests;
