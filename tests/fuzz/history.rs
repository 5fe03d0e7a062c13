//! Fuzzes the history file of a previous container. Any process with write access to the root directory can modify this
//! file.

use std::time::Duration;

use super::is_one_line;
use kubesup_lifecycle::Now;
use kubesup_service::history::{Attempt, Change, History, State};

/// The maximum size of the serialized history, in bytes.
const MOST: usize = 1024 * 1024;

/// Checks that the history stays bounded and usable after it loads the input.
pub fn hold(input: &[u8]) {
    let mut history = History::default();
    history.recall(input);
    let record = history.record();
    assert!(record.len() <= MOST);
    let mut again = History::default();
    again.recall(&record);
    assert!(
        history.changes().eq(again.changes()),
        "the history must round-trip"
    );
    for change in history.changes() {
        assert!(change.former && change.result.state != State::Pending);
        for hook in &change.hooks {
            is_one_line(hook.hook);
        }
    }
    // A new entry must follow the restored entries and be visible to a client that has seen all of them.
    let seen = history.revision();
    let greatest = history.changes().map(|change| change.id).max();
    let attempt = Attempt {
        cause: "the view changed".to_owned(),
        rejections: vec!["port is no integer".to_owned()],
        ..Attempt::default()
    };
    let now = Now {
        mono: Duration::ZERO,
        wall: 1_700_000_000,
    };
    history.tried(attempt, now);
    let newest: &Change = history.changes().next_back().expect("the new entry");
    assert!(!newest.former && Some(newest.id) > greatest);
    assert_eq!(history.since(seen).len(), 1);
}
