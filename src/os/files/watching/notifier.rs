//! Maintains an inotify watch for each relevant directory, and updates the watches if symlink targets change.

use std::path::PathBuf;

use notify::{Event, RecommendedWatcher, RecursiveMode, Watcher as _};
use tokio::sync::watch;

use super::interest::Interest;

/// Maximum number of attempts to get a stable set of watches. The next event triggers another update.
///
/// Rationale: an attempt fails only if a symlink changes within microseconds.
const TRIES: usize = 10;

/// Watches directories, and the targets of symlinks in them and in their paths.
#[derive(Debug)]
pub(super) struct Notifier {
    watcher: RecommendedWatcher,
    /// The watcher thread uses this set to filter events.
    interest: watch::Sender<Interest>,
}

impl Notifier {
    /// Creates a notifier without watches. The callback receives relevant events.
    pub(super) fn start(
        hear: impl Fn(notify::Result<Event>) + Send + 'static,
    ) -> notify::Result<Notifier> {
        let (interest, what_counts) = watch::channel(Interest::default());
        let watcher = notify::recommended_watcher(move |event: notify::Result<Event>| {
            let counts = |event| what_counts.borrow().is_met_by(event);
            // An error may hide a change.
            if event.as_ref().map_or(true, counts) {
                hear(event);
            }
        })?;
        Ok(Notifier { watcher, interest })
    }

    /// Updates the watches for these directories. Fails if a directory does not exist.
    pub(super) fn follow(&mut self, folders: &[PathBuf]) -> notify::Result<()> {
        // Re-add all watches. A recreated directory can reuse the old inode number but has no watch.
        let mut watched = Interest::default();
        for _ in 0..TRIES {
            let now = Interest::of(folders);
            if now == watched {
                break;
            }
            let before = self.interest.send_replace(now.clone());
            for gone in before.beyond(&now) {
                // This fails if the directory and its watch no longer exist.
                let _ = self.watcher.unwatch(gone);
            }
            for new in now.beyond(&watched) {
                self.watcher.watch(new, RecursiveMode::NonRecursive)?;
            }
            watched = now;
        }
        Ok(())
    }
}
