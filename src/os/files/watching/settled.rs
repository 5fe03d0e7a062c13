//! Owns when a change is told: a file that is written in place counts when it is closed, or when nobody has written to it for a
//! moment, so that nobody reads half of it. Never reads a clock.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use notify::event::{AccessKind, AccessMode, CreateKind, ModifyKind};
use notify::{Event, EventKind};
use tokio::time::Instant;

use super::POLL_INTERVAL;

/// How long nobody has written to a file that is still open, before it counts as written.
///
/// Limit: longer than a writer's pause between two blocks, shorter than a person's patience.
/// At it: the change is told.
pub(super) const QUIET: Duration = Duration::from_millis(300);

/// What was heard of files so far.
#[derive(Debug, Default)]
pub(super) struct Notifications {
    /// How many changes were complete when they were heard.
    complete: u64,
    /// How many were a part of one.
    parts: u64,
    /// Files that are being written, and which part was their last.
    open: BTreeMap<PathBuf, u64>,
}

impl Notifications {
    /// Takes in what the operating system tells; whether it is a change.
    pub(super) fn hear(&mut self, event: notify::Result<Event>) -> bool {
        // An error may hide a change.
        let Ok(Event { kind, paths, .. }) = event else {
            self.complete += 1;
            return true;
        };
        let is_written = match kind {
            EventKind::Access(AccessKind::Close(AccessMode::Write)) => true,
            // Our own reading raises the others.
            EventKind::Access(_) => return false,
            EventKind::Create(CreateKind::File) | EventKind::Modify(ModifyKind::Data(_)) => {
                self.parts += 1;
                self.open
                    .extend(paths.into_iter().map(|path| (path, self.parts)));
                return true;
            }
            _ => false,
        };
        let mut was_open = false;
        for path in &paths {
            was_open |= self.open.remove(path).is_some();
        }
        // Who opens a file for writing and writes nothing changes nothing.
        let is_change = was_open || !is_written;
        self.complete += u64::from(is_change);
        is_change
    }
}

/// What of it was told on.
#[derive(Debug, Default)]
pub(super) struct Told {
    complete: u64,
    parts: u64,
    /// Whose last part was this one or an earlier one counts as written, though it is open.
    settled: u64,
    /// When nobody will have written for [`QUIET`].
    quiet: Option<Instant>,
    /// Until when a change waits for files that others write.
    patience: Option<Instant>,
}

/// When there is something to tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// Now.
    Told,
    /// At this moment, if nothing is heard before.
    At(Instant),
    /// Not before something is heard.
    Notifications,
}

impl Told {
    /// Takes it as told when it is to be told now.
    pub(super) fn next(&mut self, heard: &Notifications, now: Instant) -> Next {
        if self.parts != heard.parts {
            self.parts = heard.parts;
            self.quiet = Some(now + QUIET);
        }
        let waits = self.complete != heard.complete;
        let is_written = heard.open.values().any(|part| *part > self.settled);
        if !is_written && !waits {
            return Next::Notifications;
        }
        if is_written && let Some(quiet) = self.quiet.filter(|quiet| now < *quiet) {
            // A log in the folder must not hold up the edit of another file for ever.
            let patience = waits.then(|| *self.patience.get_or_insert(now + POLL_INTERVAL));
            let at = patience.map_or(quiet, |patience| patience.min(quiet));
            if now < at {
                return Next::At(at);
            }
        } else {
            self.settled = heard.parts;
        }
        self.complete = heard.complete;
        self.patience = None;
        Next::Told
    }
}

#[cfg(test)]
mod tests {
    use notify::event::{DataChange, RenameMode};

    use super::*;

    const WRITE: EventKind = EventKind::Modify(ModifyKind::Data(DataChange::Any));
    const CLOSE: EventKind = EventKind::Access(AccessKind::Close(AccessMode::Write));
    const RENAME: EventKind = EventKind::Modify(ModifyKind::Name(RenameMode::To));

    struct Folder(Notifications, Told, Instant);

    impl Folder {
        fn hear(&mut self, kind: EventKind, path: &str) {
            self.0.hear(Ok(Event::new(kind).add_path(path.into())));
        }

        fn after(&mut self, millis: u64) -> Next {
            self.2 += Duration::from_millis(millis);
            self.1.next(&self.0, self.2)
        }
    }

    fn folder() -> Folder {
        Folder(Notifications::default(), Told::default(), Instant::now())
    }

    #[test]
    fn a_file_counts_when_it_is_closed_and_not_before() {
        let mut folder = folder();
        for _ in 0..50 {
            folder.hear(WRITE, "a");
            assert!(matches!(folder.after(200), Next::At(_)));
        }
        folder.hear(CLOSE, "a");
        assert_eq!(folder.after(0), Next::Told);
        assert_eq!(folder.after(0), Next::Notifications);
    }

    #[test]
    fn a_file_that_stays_open_counts_when_nobody_writes() {
        let mut folder = folder();
        folder.hear(WRITE, "a");
        let Next::At(quiet) = folder.after(0) else {
            panic!("told")
        };
        assert_eq!(quiet - folder.2, QUIET);
        assert_eq!(folder.after(300), Next::Told);
    }

    #[test]
    fn a_log_holds_up_others_for_a_moment_only() {
        let mut folder = folder();
        folder.hear(WRITE, "log");
        folder.after(0);
        folder.hear(RENAME, "a");
        for _ in 0..10 {
            folder.hear(WRITE, "log");
            assert!(matches!(folder.after(199), Next::At(_)));
        }
        folder.hear(WRITE, "log");
        assert_eq!(folder.after(300), Next::Told);
    }

    #[test]
    fn who_writes_nothing_changes_nothing() {
        let mut folder = folder();
        folder.hear(CLOSE, "a");
        assert_eq!(folder.after(0), Next::Notifications);
    }
}
