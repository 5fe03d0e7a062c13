//! Tracks the last API server contact, the error count and the relist count of each watch.

use std::collections::BTreeMap;

use kubesup_state::WatchKey;
use tokio::sync::watch;
use tokio::time::Instant;

/// The freshness of all running watches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Freshness {
    /// The freshness of each watch.
    pub watches: BTreeMap<WatchKey, WatchFreshness>,
}

/// The freshness of one watch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WatchFreshness {
    /// The time of the last successful response or watch data, which determines the age of the cluster state.
    ///
    /// Bookmarks refresh an idle watch about once a minute. A resource kind without any changes may get no bookmarks
    /// (observed with Kubernetes 1.37), so contact can be up to 290 s apart
    /// ([`super::timeouts::Timeouts::watch_seconds`]). A staleness threshold should be higher than that. A dead
    /// connection is reported sooner, as an error.
    pub last_contact: Option<Instant>,
    /// The number of complete lists after the first.
    pub relists: u64,
    /// The number of failures since the watch started.
    pub errors: u64,
}

/// Updates the freshness of one watch. Clones refer to the same watch.
#[derive(Debug, Clone)]
pub(super) struct Recorder {
    key: WatchKey,
    freshness: watch::Sender<Freshness>,
}

impl Recorder {
    /// Registers a watch. A watch that resumes after a pause keeps its counts.
    pub(super) fn new(key: WatchKey, freshness: watch::Sender<Freshness>) -> Recorder {
        freshness.send_modify(|all| {
            all.watches.entry(key.clone()).or_default();
        });
        Recorder { key, freshness }
    }

    pub(super) fn record_contact(&self) {
        self.update(|watch| watch.last_contact = Some(Instant::now()));
    }

    pub(super) fn record_relist(&self) {
        self.update(|watch| watch.relists += 1);
    }

    pub(super) fn record_error(&self) {
        self.update(|watch| watch.errors += 1);
    }

    fn update(&self, change: impl FnOnce(&mut WatchFreshness)) {
        self.freshness.send_modify(|all| {
            // Do not recreate the entry of a stopped watch.
            if let Some(watch) = all.watches.get_mut(&self.key) {
                change(watch);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_watch_is_not_tracked_again() {
        let freshness = watch::Sender::default();
        let recorder = Recorder::new(WatchKey::Pod, freshness.clone());
        freshness.send_modify(|all| all.watches.clear());
        recorder.record_error();
        assert_eq!(*freshness.borrow(), Freshness::default());
    }
}
