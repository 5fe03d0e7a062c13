//! Owns when the history is written to disk, so that the next container of the Pod knows it: a while after a change, and at the end. A
//! thread of its own writes, which lives as long as that takes: nobody who is supervised waits for a disk. Never decides what is kept.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};

use super::blocking::Blocking;
use kubesup_os::files::{self, FilesError};
use kubesup_service::history::{History, record};

/// Between a change and its way to disk.
///
/// Limit: a program that fails again and again changes the history all the time.
/// At it: what has changed by then is written together.
const PAUSE: Duration = Duration::from_secs(5);

/// How long the end of kubesup waits for the last changes to be written.
///
/// Limit: the disk may hang, and the container has to end.
/// At it: what came last is not there in the next container.
const LAST: Duration = Duration::from_secs(1);

/// How long the first rendering waits for what a former container has left.
///
/// Limit: it takes milliseconds; a disk that hangs is none that a start should wait for.
/// At it: the history begins anew.
const LONGEST: Duration = Duration::from_secs(5);

/// What comes next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// This was there already.
    Recalled(Vec<u8>),
    /// There is something to [`write`](Record::write).
    Due,
}

/// Where the history is kept, and how far.
#[derive(Debug, Default)]
pub(super) struct Record {
    /// The service's directory; nothing is kept before it is known.
    svc: Option<PathBuf>,
    reading: Blocking<Result<Vec<u8>, FilesError>>,
    /// The revision that is on disk, or on its way there.
    written: u64,
    /// When the next is due.
    next: Option<Instant>,
    /// One at a time.
    writing: Blocking<Result<(), FilesError>>,
    /// It did not work, and that was said.
    failing: bool,
}

impl Record {
    /// Keeps it there from now on. What is there already is the [`next`](Self::next).
    pub(super) fn begin(&mut self, svc: PathBuf) {
        self.svc = Some(svc.clone());
        let read = move || files::record::read(&svc, record::LONGEST);
        self.reading = Blocking::spawn("history", read).with_timeout(LONGEST);
    }

    /// The history has this revision now.
    pub(super) fn follow(&mut self, revision: u64) {
        if self.next.is_none() && revision != self.written && self.svc.is_some() {
            self.next = Some(Instant::now() + PAUSE);
        }
    }

    /// Waits for what comes next. Cancel-safe.
    pub(super) async fn next(&mut self) -> Next {
        if let Some(read) = self.reading.wait().await {
            self.reading = Blocking::default();
            match read {
                Ok(Ok(record)) => return Next::Recalled(record),
                Ok(Err(error)) => self.failed(&error),
                Err(error) => self.failed(&error),
            }
            return Next::Recalled(Vec::new());
        }
        self.wait_for_write().await;
        match self.next {
            Some(at) => sleep_until(at).await,
            None => std::future::pending().await,
        }
        Next::Due
    }

    /// Begins to write it.
    pub(super) fn write(&mut self, history: &Arc<History>) {
        self.next = None;
        let Some(svc) = self.svc.clone() else { return };
        self.written = history.revision();
        let history = Arc::clone(history);
        self.writing = Blocking::spawn("history", move || {
            files::record::write(&svc, &history.record())
        });
    }

    /// Writes what is not there yet, unless that takes too long.
    pub(super) async fn finish(&mut self, history: &Arc<History>) {
        if self.reading.is_busy() {
            // What a former container has left is worth more than the little that there is by now.
            return;
        }
        let last = async {
            self.wait_for_write().await;
            if self.failing || self.written != history.revision() {
                self.write(history);
            }
            self.wait_for_write().await;
        };
        let _late = timeout(LAST, last).await;
    }

    async fn wait_for_write(&mut self) {
        match self.writing.wait().await {
            Some(Ok(Ok(()))) if std::mem::take(&mut self.failing) => {
                info!("the history is kept again")
            }
            Some(Ok(Ok(()))) | None => {}
            Some(Ok(Err(error))) => self.failed(&error),
            Some(Err(error)) => self.failed(&error),
        }
    }

    /// Says so once: the service does not need it.
    fn failed(&mut self, error: &dyn Display) {
        if !std::mem::replace(&mut self.failing, true) {
            warn!(
                %error,
                "cannot keep the history; the next container of this Pod will not know it"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kubesup_lifecycle::Now;
    use kubesup_service::history::Attempt;

    fn history(problems: &[&str]) -> Arc<History> {
        let mut history = History::default();
        for problem in problems {
            let attempt = Attempt {
                rejections: vec![(*problem).to_owned()],
                ..Attempt::default()
            };
            history.tried(attempt, Now::default());
        }
        Arc::new(history)
    }

    fn kept(dir: &std::path::Path) -> usize {
        let mut next = History::default();
        next.recall(&files::record::read(dir, record::LONGEST).unwrap());
        next.changes().len()
    }

    #[tokio::test]
    async fn a_change_is_written_after_a_while_and_the_last_ones_at_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let mut record = Record::default();
        record.follow(1);
        assert_eq!(record.next, None, "nobody knows where");
        record.begin(dir.path().to_owned());
        assert_eq!(record.next().await, Next::Recalled(Vec::new()));
        let first = history(&["a"]);
        record.follow(first.revision());
        let due = record.next.expect("it is due");
        record.follow(first.revision() + 1);
        assert_eq!(record.next, Some(due), "however much follows");
        record.write(&first);
        record.finish(&first).await;
        assert_eq!(kept(dir.path()), 1);
        record.finish(&history(&["a", "b"])).await;
        assert_eq!(kept(dir.path()), 2);
        assert!(!record.failing);
    }

    #[tokio::test]
    async fn what_cannot_be_written_is_said_once_and_nobody_fails() {
        let dir = tempfile::tempdir().unwrap();
        let mut record = Record::default();
        record.begin(dir.path().to_owned());
        assert_eq!(record.next().await, Next::Recalled(Vec::new()));
        std::fs::create_dir(dir.path().join(".history")).unwrap();
        record.finish(&history(&["a"])).await;
        assert!(record.failing);
        std::fs::remove_dir(dir.path().join(".history")).unwrap();
        record.finish(&history(&["a", "b"])).await;
        assert!(!record.failing);
    }
}
