//! Serializes the history as JSON Lines, so that the next container can load it.
//!
//! Invalid lines are skipped, because other processes can write to the root directory.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Change, ChangeState, History};

/// The maximum size of a stored history file, in bytes.
///
/// More than twice the size that kubesup writes, so a larger file comes from another source and is ignored.
pub const MAX_FILE_BYTES: usize = 2 * 1024 * 1024;

/// The number of sequence numbers that a previous container may have used after it last wrote its history.
///
/// Skipping these numbers ensures that a `/v1/watch` client receives all later entries.
const SEQUENCE_GAP: u64 = 1000;

/// The exclusive upper bound for stored IDs and sequence numbers.
///
/// Every JSON parser represents smaller integers exactly, and a larger value could overflow the counters.
const MAX_ID: u64 = 1 << 53;

/// One line of the stored history: an entry, and a fact that its retention depends on but that the API omits.
#[derive(Serialize, Deserialize)]
struct Stored<C> {
    #[serde(flatten)]
    change: C,
    #[serde(default)]
    is_user_edit: bool,
}

fn parse(line: &[u8]) -> Option<Change> {
    let mut entry: Value = serde_json::from_slice(line).ok()?;
    // Version 0.1.0 stored this output as one line.
    if let Some(output @ Value::String(_)) = entry.pointer_mut("/result/check_output") {
        *output = Value::Array(vec![output.take()]);
    }
    let mut stored: Stored<Change> = serde_json::from_value(entry).ok()?;
    for difference in &mut stored.change.changed {
        difference.is_user_edit = stored.is_user_edit;
    }
    Some(stored.change)
}

impl History {
    /// Serializes the history.
    pub fn record(&self) -> Vec<u8> {
        let mut lines = Vec::new();
        for change in &self.changes {
            let stored = Stored {
                change: &**change,
                is_user_edit: change.is_user_edit(),
            };
            // Serialization cannot fail, because all map keys are strings.
            lines.extend(serde_json::to_vec(&stored).unwrap_or_default());
            lines.push(b'\n');
        }
        lines
    }

    /// Loads the history of a previous container, unless this history already has entries.
    pub fn restore(&mut self, record: &[u8]) {
        if !self.changes.is_empty() {
            return;
        }
        let lines = record.split(|byte| *byte == b'\n');
        let mut changes: Vec<Change> = lines
            .filter_map(parse)
            .filter(|change| change.id < MAX_ID && change.sequence < MAX_ID)
            .collect();
        changes.sort_by_key(|change| change.id);
        changes.dedup_by_key(|change| change.id);
        let newest = changes.iter().map(|change| change.sequence).max();
        let Some(newest) = newest else { return };
        for mut change in changes {
            change.previous_container = true;
            if change.result.state == ChangeState::Pending {
                // The outcome will never be reported.
                change.result.state = ChangeState::Superseded;
            }
            self.next_id = self.next_id.max(change.id);
            self.changes.push_back(Arc::new(change));
        }
        self.sequence = newest + SEQUENCE_GAP;
        self.enforce_limits();
    }
}
