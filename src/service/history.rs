//! Owns the history: the last changes, what each asked for, which hooks ran for it and what came of it. Pure: it is told
//! what was rendered and every step of the life cycle, and never decides anything.

mod bounds;
pub(crate) mod change;
pub(crate) mod difference;
mod follow;
pub mod lead;
pub mod record;
mod ring;

use std::collections::VecDeque;
use std::sync::Arc;

use bounds::Sizes;
pub use change::{Change, Decision, Edited, HookRun, Outcome, State};
pub use difference::Difference;
pub use difference::Kind;
pub use lead::LeadChange;

use kubesup_common::excerpt;

/// The last changes. Cheap to clone: the changes are shared.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct History {
    /// Oldest first.
    changes: VecDeque<Arc<Change>>,
    next_id: u64,
    /// The newest change that was accepted and that the life cycle has not heard of.
    untold: Option<u64>,
    /// Counts every addition and every update.
    revision: u64,
    /// The revision that was bounded last.
    bounded: u64,
    sizes: Sizes,
}

/// A rendering that was tried: what had changed, and how it was taken.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Attempt {
    /// Why it was rendered.
    pub cause: String,
    /// Another one leads, or the own member does, or does not any more.
    pub lead: Option<LeadChange>,
    /// What had changed since the last attempt.
    pub differences: Vec<Difference>,
    /// The revision of ConfigMaps and Secrets, when it is another.
    pub configuration: Option<String>,
    /// Who has written the objects among them.
    pub edits: Vec<Edited>,
    /// Rendered files that are new, different or gone, when it was accepted.
    pub files: Vec<String>,
    /// The problems, when it was not.
    pub rejections: Vec<String>,
}

impl History {
    /// The changes, oldest first.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = &Arc<Change>> + ExactSizeIterator {
        self.changes.iter()
    }

    /// Grows with every addition and update.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// What was added or updated after this revision, in that order.
    pub fn since(&self, revision: u64) -> Vec<Arc<Change>> {
        let newer = self
            .changes
            .iter()
            .filter(|change| change.revision > revision);
        let mut newer: Vec<_> = newer.cloned().collect();
        newer.sort_by_key(|change| change.revision);
        newer
    }

    fn add(&mut self, cause: &str, wall: u64) -> &mut Change {
        self.next_id += 1;
        self.revision += 1;
        self.changes.push_back(Arc::new(Change {
            id: self.next_id,
            revision: self.revision,
            at: wall,
            first_at: wall,
            count: 1,
            former: false,
            cause: excerpt::line(cause),
            changed: Vec::new(),
            configuration: None,
            edits: Vec::new(),
            files: Vec::new(),
            lead: None,
            decision: Decision::None,
            decided: None,
            reason: None,
            hooks: Vec::new(),
            result: Outcome {
                state: State::Pending,
                problems: Vec::new(),
            },
        }));
        let last = self.changes.back_mut();
        Arc::make_mut(last.expect("invariant: one was pushed"))
    }

    /// Updates the newest change for which this holds. Those of a former container stay as they are.
    fn update(&mut self, which: impl Fn(&Change) -> bool, update: impl FnOnce(&mut Change)) {
        let mut own = self.changes.iter_mut().rev();
        let Some(change) = own.find(|change| !change.former && which(change)) else {
            return;
        };
        self.revision += 1;
        let change = Arc::make_mut(change);
        change.revision = self.revision;
        update(change);
    }
}

#[cfg(test)]
mod tests;
