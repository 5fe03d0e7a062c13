//! Fuzzes the history file of a previous container. Any process with write access to the root directory can modify this
//! file.

use std::time::Duration;

use kubesup_lifecycle::Now;
use kubesup_service::history::{Change, ChangeState, History, RenderRecord};

use super::assert_single_line;

/// The maximum size of the serialized history, in bytes.
const MAX_SIZE: usize = 1024 * 1024;

/// Checks that the history stays bounded and usable after it loads the input.
pub fn check_invariants(input: &[u8]) {
    let mut history = History::default();
    history.restore(input);
    let record = history.record();
    assert!(record.len() <= MAX_SIZE);
    let mut restored = History::default();
    restored.restore(&record);
    assert!(
        history.changes().eq(restored.changes()),
        "the history must round-trip"
    );
    for change in history.changes() {
        assert!(change.previous_container && change.result.state != ChangeState::Pending);
        for hook in &change.hooks {
            assert_single_line(hook.hook.name());
        }
    }
    // A new entry must follow the restored entries and be visible to a client that has seen all of them.
    let seen = history.sequence();
    let max_id = history.changes().map(|change| change.id).max();
    let attempt = RenderRecord {
        cause: "the view changed".to_owned(),
        rejections: vec!["port is no integer".to_owned()],
        ..RenderRecord::default()
    };
    let now = Now {
        mono: Duration::ZERO,
        wall: 1_700_000_000,
    };
    history.record_render(attempt, now);
    let latest: &Change = history.changes().next_back().expect("the new entry");
    assert!(!latest.previous_container && Some(latest.id) > max_id);
    assert_eq!(history.since(seen).len(), 1);
}
