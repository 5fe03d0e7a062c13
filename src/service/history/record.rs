//! Owns the form in which the history outlives its container: a line of JSON for each change. Reads whatever it is given: a line that is
//! no change is left out, since who has the root may write there too. Never touches a file.

use std::sync::Arc;

use super::{Change, History, State};

/// The record of a former container, in bytes.
///
/// Limit: twice what the history keeps; it is read once, before anything is started.
/// At it: a longer one is none of ours, and is not read.
pub const LONGEST: usize = 2 * 1024 * 1024;

/// Revisions that a former container may have given after it had last written its record.
///
/// Not a limit: a client of `/v1/watch` that has seen one of them is sent all that comes later.
const UNWRITTEN: u64 = 1000;

/// A number that JSON tells from its neighbours everywhere.
///
/// Limit: our own count from 1; a greater one would leave none for what comes next.
/// At it: the change is none of ours, and is left out.
const GREATEST: u64 = 1 << 53;

impl History {
    /// The history as it is kept.
    pub fn record(&self) -> Vec<u8> {
        let mut lines = Vec::new();
        for change in &self.changes {
            // Our types have string keys only, so that they always are JSON.
            lines.extend(serde_json::to_vec(&**change).unwrap_or_default());
            lines.push(b'\n');
        }
        lines
    }

    /// Takes in what a former container has recorded, unless something has happened already.
    pub fn recall(&mut self, record: &[u8]) {
        if !self.changes.is_empty() {
            return;
        }
        let lines = record.split(|byte| *byte == b'\n');
        let changes = lines.filter_map(|line| serde_json::from_slice::<Change>(line).ok());
        let mut changes: Vec<Change> = changes
            .filter(|change| change.id < GREATEST && change.revision < GREATEST)
            .collect();
        changes.sort_by_key(|change| change.id);
        changes.dedup_by_key(|change| change.id);
        let newest = changes.iter().map(|change| change.revision).max();
        let Some(newest) = newest else { return };
        for mut change in changes {
            change.former = true;
            if change.result.state == State::Pending {
                // Nobody will say any more what came of it.
                change.result.state = State::Superseded;
            }
            self.next_id = self.next_id.max(change.id);
            self.changes.push_back(Arc::new(change));
        }
        self.revision = newest + UNWRITTEN;
        self.bound();
    }
}
