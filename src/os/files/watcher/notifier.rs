//! Maintains an inotify watch for each relevant directory, and updates the watches if symlink targets change.

use std::path::PathBuf;

use notify::{Event, RecommendedWatcher, RecursiveMode, Watcher as _};
use tokio::sync::watch;

use super::watch_set::WatchSet;

/// Maximum number of attempts to get a stable set of watches. The next event triggers another update.
///
/// An attempt fails only if a symlink changes within microseconds.
const MAX_ATTEMPTS: usize = 10;

/// Watches directories, and the targets of symlinks in them and in their paths.
#[derive(Debug)]
pub(super) struct Notifier {
    watcher: RecommendedWatcher,
    /// The watcher thread uses this set to filter events.
    watch_set: watch::Sender<WatchSet>,
}

impl Notifier {
    /// Creates a notifier without watches. The callback receives relevant events.
    pub(super) fn start(
        on_event: impl Fn(notify::Result<Event>) + Send + 'static,
    ) -> notify::Result<Notifier> {
        let (watch_set, watch_set_rx) = watch::channel(WatchSet::default());
        let watcher = notify::recommended_watcher(move |event: notify::Result<Event>| {
            let is_relevant = |event| watch_set_rx.borrow().matches(event);
            // An error may hide a change.
            if event.as_ref().map_or(true, is_relevant) {
                on_event(event);
            }
        })?;
        Ok(Notifier { watcher, watch_set })
    }

    /// Updates the watches for these directories. Fails if a directory does not exist.
    pub(super) fn refresh(&mut self, directories: &[PathBuf]) -> notify::Result<()> {
        // Re-add all watches. A recreated directory can reuse the old inode number but has no watch.
        let mut watched = WatchSet::default();
        for _ in 0..MAX_ATTEMPTS {
            let now = WatchSet::of(directories);
            if now == watched {
                break;
            }
            let before = self.watch_set.send_replace(now.clone());
            for removed in before.difference(&now) {
                // This fails if the directory and its watch no longer exist.
                let _ = self.watcher.unwatch(removed);
            }
            let new = now.difference(&watched);
            let results = new.map(|new| self.watcher.watch(new, RecursiveMode::NonRecursive));
            watched = match results.filter_map(Result::err).last() {
                None => now,
                Some(error) if WatchSet::of(directories) == now => return Err(error),
                // The directory disappeared after a symlink swap, as the kubelet's previous `..data` target does.
                Some(_) => WatchSet::default(),
            };
        }
        Ok(())
    }
}
