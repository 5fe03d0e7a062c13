//! Saves the history for the next container of the Pod, shortly after each change and at shutdown. Disk access runs on
//! short-lived threads.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kubesup_os::files::{self, FilesError};
use kubesup_service::history::{History, persist};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};

use super::blocking::Blocking;

/// The delay between a history change and the write. Changes within the delay are written together.
///
/// A crash-looping program changes the history constantly.
const WRITE_DELAY: Duration = Duration::from_secs(5);

/// How long shutdown waits for the history to be saved.
///
/// The container must exit even if the disk is stalled. At the limit, the history in the next container lacks the
/// latest entries.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// How long startup waits for the history of the previous container to load.
///
/// At the limit, kubesup starts with an empty history.
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// An event from the history writer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// The saved history was loaded.
    Loaded(Vec<u8>),
    /// A write is due.
    Due,
}

/// Loads and saves the history file.
#[derive(Debug, Default)]
pub(super) struct HistoryWriter {
    /// The service directory. The history is not saved until the directory is known.
    svc: Option<PathBuf>,
    reading: Blocking<Result<Vec<u8>, FilesError>>,
    /// The sequence number that is saved or is being saved.
    written: u64,
    /// The time of the next write.
    next: Option<Instant>,
    /// The write in progress.
    writing: Blocking<Result<(), FilesError>>,
    /// Whether the last operation failed and the error was logged.
    failing: bool,
}

impl HistoryWriter {
    /// Sets the directory and starts loading the saved history, which [`next`](Self::next) returns.
    pub(super) fn begin(&mut self, svc: PathBuf) {
        self.svc = Some(svc.clone());
        let read = move || files::history::read(&svc, persist::MAX_FILE_BYTES);
        self.reading = Blocking::spawn("history", read).with_timeout(LOAD_TIMEOUT);
    }

    /// Ends the saving of the history.
    pub(super) fn stop(&mut self) {
        (self.svc, self.next) = (None, None);
    }

    /// Schedules a write if the sequence number has changed.
    pub(super) fn schedule(&mut self, sequence: u64) {
        if self.next.is_none() && sequence != self.written && self.svc.is_some() {
            self.next = Some(Instant::now() + WRITE_DELAY);
        }
    }

    /// Waits for the next event. Cancel-safe.
    pub(super) async fn next(&mut self) -> Next {
        if let Some(read) = self.reading.wait().await {
            self.reading = Blocking::default();
            match read {
                Ok(Ok(record)) => return Next::Loaded(record),
                Ok(Err(error)) => self.failed(&error),
                Err(error) => self.failed(&error),
            }
            return Next::Loaded(Vec::new());
        }
        self.wait_for_write().await;
        match self.next {
            Some(at) => sleep_until(at).await,
            None => std::future::pending().await,
        }
        Next::Due
    }

    /// Starts writing the history.
    pub(super) fn write(&mut self, history: &Arc<History>) {
        self.next = None;
        let Some(svc) = self.svc.clone() else { return };
        self.written = history.sequence();
        let history = Arc::clone(history);
        self.writing = Blocking::spawn("history", move || {
            files::history::write(&svc, &history.record())
        });
    }

    /// Writes any unsaved changes, with a timeout.
    pub(super) async fn finish(&mut self, history: &Arc<History>) {
        if self.reading.is_busy() {
            // Do not overwrite the previous container's history before it is loaded.
            return;
        }
        let last = async {
            self.wait_for_write().await;
            if self.failing || self.written != history.sequence() {
                self.write(history);
            }
            self.wait_for_write().await;
        };
        let _timeout = timeout(FLUSH_TIMEOUT, last).await;
    }

    async fn wait_for_write(&mut self) {
        match self.writing.wait().await {
            Some(Ok(Ok(()))) if self.failing => {
                self.failing = false;
                info!("saving the history works again");
            }
            Some(Ok(Ok(()))) | None => {}
            Some(Ok(Err(error))) => self.failed(&error),
            Some(Err(error)) => self.failed(&error),
        }
    }

    /// Logs the first of consecutive errors. The service runs without a saved history.
    fn failed(&mut self, error: &dyn Display) {
        if !self.failing {
            self.failing = true;
            warn!(
                %error,
                "cannot persist the history across container restarts"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use kubesup_lifecycle::Now;
    use kubesup_service::history::RenderRecord;

    use super::*;

    fn history(errors: &[&str]) -> Arc<History> {
        let mut history = History::default();
        for error in errors {
            let attempt = RenderRecord {
                rejections: vec![(*error).to_owned()],
                ..RenderRecord::default()
            };
            history.record_render(attempt, Now::default());
        }
        Arc::new(history)
    }

    fn saved(dir: &std::path::Path) -> usize {
        let mut next = History::default();
        next.restore(&files::history::read(dir, persist::MAX_FILE_BYTES).unwrap());
        next.changes().len()
    }

    #[tokio::test]
    async fn saves_after_delay_and_at_shutdown() {
        let dir = tempfile::tempdir().unwrap();
        let mut record = HistoryWriter::default();
        record.schedule(1);
        assert_eq!(record.next, None, "the directory is not set yet");
        record.begin(dir.path().to_owned());
        assert_eq!(record.next().await, Next::Loaded(Vec::new()));
        let first = history(&["a"]);
        record.schedule(first.sequence());
        let due = record.next.expect("a scheduled write");
        record.schedule(first.sequence() + 1);
        assert_eq!(
            record.next,
            Some(due),
            "further changes do not delay the write"
        );
        record.write(&first);
        record.finish(&first).await;
        assert_eq!(saved(dir.path()), 1);
        record.finish(&history(&["a", "b"])).await;
        assert_eq!(saved(dir.path()), 2);
        assert!(!record.failing);
    }

    #[tokio::test]
    async fn write_failure_is_tolerated_and_recovers() {
        let dir = tempfile::tempdir().unwrap();
        let mut record = HistoryWriter::default();
        record.begin(dir.path().to_owned());
        assert_eq!(record.next().await, Next::Loaded(Vec::new()));
        std::fs::create_dir(dir.path().join(".history")).unwrap();
        record.finish(&history(&["a"])).await;
        assert!(record.failing);
        std::fs::remove_dir(dir.path().join(".history")).unwrap();
        record.finish(&history(&["a", "b"])).await;
        assert!(!record.failing);
    }
}
