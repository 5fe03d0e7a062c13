//! Debounces file events, so that callers do not read partially written files.
//!
//! An in-place write is reported when the file is closed, or after a period without writes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use notify::event::{AccessKind, AccessMode, CreateKind, ModifyKind};
use notify::{Event, EventKind};
use tokio::time::Instant;

use super::POLL_INTERVAL;

/// Period without writes after which a file that is still open counts as complete.
///
/// A writer can pause between two writes, for example to download the content.
pub(super) const DEBOUNCE: Duration = Duration::from_secs(1);

/// A summary of the file events received so far.
#[derive(Debug, Default)]
pub(super) struct Notifications {
    /// The number of complete changes.
    complete: u64,
    /// The number of partial writes.
    parts: u64,
    /// The files that are being written, with the sequence number of their last write.
    open: BTreeMap<PathBuf, u64>,
}

impl Notifications {
    /// Records an event and returns whether it indicates a change.
    pub(super) fn record(&mut self, event: notify::Result<Event>) -> bool {
        // An error may hide a change.
        let Ok(Event { kind, paths, .. }) = event else {
            self.complete += 1;
            return true;
        };
        let is_written = match kind {
            EventKind::Access(AccessKind::Close(AccessMode::Write)) => true,
            // kubesup's reads cause the other access events.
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
            let last_write = self.open.remove(path);
            if last_write.is_some() {
                was_open = true;
            }
        }
        // Closing a file without writing to it is not a change.
        let is_change = was_open || !is_written;
        if is_change {
            self.complete += 1;
        }
        is_change
    }
}

/// Tracks which changes were reported.
#[derive(Debug, Default)]
pub(super) struct Reported {
    complete: u64,
    parts: u64,
    /// An open file counts as complete if its last write has this sequence number or a lower number.
    debounced: u64,
    /// The end of the debounce period.
    quiet: Option<Instant>,
    /// The deadline until which a complete change waits for writes to other files.
    deadline: Option<Instant>,
}

/// The time at which to report a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// Report a change now.
    Reported,
    /// Report at this time, unless another event arrives first.
    At(Instant),
    /// Wait for another event.
    Notifications,
}

impl Reported {
    /// Decides when to report. A change that is due now is marked as reported.
    pub(super) fn next(&mut self, notifications: &Notifications, now: Instant) -> Next {
        if self.parts != notifications.parts {
            self.parts = notifications.parts;
            self.quiet = Some(now + DEBOUNCE);
        }
        let is_pending = self.complete != notifications.complete;
        let is_written = notifications
            .open
            .values()
            .any(|part| *part > self.debounced);
        if !is_written && !is_pending {
            return Next::Notifications;
        }
        if is_written && let Some(quiet) = self.quiet.filter(|quiet| now < *quiet) {
            // A constantly written log file must not delay changes to other files indefinitely.
            let at = if is_pending {
                let deadline = self.deadline.get_or_insert(now + POLL_INTERVAL);
                quiet.min(*deadline)
            } else {
                quiet
            };
            if now < at {
                return Next::At(at);
            }
        } else {
            self.debounced = notifications.parts;
        }
        self.complete = notifications.complete;
        self.deadline = None;
        Next::Reported
    }
}

#[cfg(test)]
mod tests {
    use notify::event::{DataChange, RenameMode};

    use super::*;

    const WRITE: EventKind = EventKind::Modify(ModifyKind::Data(DataChange::Any));
    const CLOSE: EventKind = EventKind::Access(AccessKind::Close(AccessMode::Write));
    const RENAME: EventKind = EventKind::Modify(ModifyKind::Name(RenameMode::To));

    struct Fixture(Notifications, Reported, Instant);

    impl Fixture {
        fn record(&mut self, kind: EventKind, path: &str) {
            self.0.record(Ok(Event::new(kind).add_path(path.into())));
        }

        fn after(&mut self, millis: u64) -> Next {
            self.2 += Duration::from_millis(millis);
            self.1.next(&self.0, self.2)
        }
    }

    fn fixture() -> Fixture {
        Fixture(
            Notifications::default(),
            Reported::default(),
            Instant::now(),
        )
    }

    #[test]
    fn reports_write_on_close() {
        let mut fixture = fixture();
        for _ in 0..50 {
            fixture.record(WRITE, "a");
            assert!(matches!(fixture.after(200), Next::At(_)));
        }
        fixture.record(CLOSE, "a");
        assert_eq!(fixture.after(0), Next::Reported);
        assert_eq!(fixture.after(0), Next::Notifications);
    }

    #[test]
    fn reports_open_file_after_debounce_period() {
        let mut fixture = fixture();
        fixture.record(WRITE, "a");
        let Next::At(quiet) = fixture.after(0) else {
            panic!("told")
        };
        assert_eq!(quiet - fixture.2, DEBOUNCE);
        assert_eq!(fixture.after(999), Next::At(quiet));
        assert_eq!(fixture.after(1), Next::Reported);
    }

    #[test]
    fn constant_writes_delay_other_changes_only_briefly() {
        let mut fixture = fixture();
        fixture.record(WRITE, "log");
        fixture.after(0);
        fixture.record(RENAME, "a");
        for _ in 0..10 {
            fixture.record(WRITE, "log");
            assert!(matches!(fixture.after(199), Next::At(_)));
        }
        fixture.record(WRITE, "log");
        assert_eq!(fixture.after(300), Next::Reported);
    }

    #[test]
    fn ignores_close_without_write() {
        let mut fixture = fixture();
        fixture.record(CLOSE, "a");
        assert_eq!(fixture.after(0), Next::Notifications);
    }
}
