//! Owns the watches of the operating system: each directory that counts has one, also when a link leads elsewhere later. Never says
//! when a change is told.

use std::path::PathBuf;

use notify::{Event, RecommendedWatcher, RecursiveMode, Watcher as _};
use tokio::sync::watch;

use super::interest::Interest;

/// How often links may lead elsewhere while they are followed.
///
/// Limit: each time somebody has led one of them elsewhere within microseconds.
/// At it: what changes next shows where they lead.
const TRIES: usize = 10;

/// Watches some folders, and what links in them and above them lead to.
#[derive(Debug)]
pub(super) struct Notifier {
    watcher: RecommendedWatcher,
    /// The watcher's thread asks at each event what counts.
    interest: watch::Sender<Interest>,
}

impl Notifier {
    /// Watches nothing yet. `hear` gets what counts.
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

    /// Watches these folders as they are now. It fails when one is not there.
    pub(super) fn follow(&mut self, folders: &[PathBuf]) -> notify::Result<()> {
        // All are watched again: one that was removed and made anew may have the number of the old one, and has no watch.
        let mut watched = Interest::default();
        for _ in 0..TRIES {
            let now = Interest::of(folders);
            if now == watched {
                break;
            }
            let before = self.interest.send_replace(now.clone());
            for gone in before.beyond(&now) {
                // It fails when the directory, and with it the watch, is gone.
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
