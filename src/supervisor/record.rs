//! Owns when the history is written to disk, so that the next container of the Pod knows it: a while after a change, and at the end. A
//! thread of its own writes, which lives as long as that takes: nobody who is supervised waits for a disk. Never decides what is kept.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tracing::{info, warn};

use super::apart::apart;
use kubesup_os::files;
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

const NO_THREAD: &str = "no thread can be had for it";

/// What was there, or why that cannot be read.
type Read = Result<Vec<u8>, String>;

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
    /// What is there already, and until when that is waited for.
    reading: Option<(oneshot::Receiver<Read>, Instant)>,
    /// The revision that is on disk, or on its way there.
    written: u64,
    /// When the next is due.
    next: Option<Instant>,
    /// One at a time.
    writing: Option<oneshot::Receiver<Result<(), String>>>,
    /// It did not work, and that was said.
    failing: bool,
}

impl Record {
    /// Keeps it there from now on. What is there already is the [`next`](Self::next).
    pub(super) fn begin(&mut self, svc: PathBuf) {
        self.svc = Some(svc.clone());
        let reading = apart("history", move || {
            let kept = files::record::read(&svc, record::LONGEST);
            kept.map_err(|error| error.to_string())
        });
        self.reading = Some((reading, Instant::now() + LONGEST));
    }

    /// The history has this revision now.
    pub(super) fn follow(&mut self, revision: u64) {
        if self.next.is_none() && revision != self.written && self.svc.is_some() {
            self.next = Some(Instant::now() + PAUSE);
        }
    }

    /// Waits for what comes next. Cancel-safe.
    pub(super) async fn next(&mut self) -> Next {
        if let Some((reading, until)) = &mut self.reading {
            let read = timeout_at(*until, reading).await;
            self.reading = None;
            let read = match read {
                Ok(read) => read.unwrap_or_else(|_| Err(NO_THREAD.to_owned())),
                Err(_late) => Err(format!("what is there is not read within {LONGEST:?}")),
            };
            return Next::Recalled(read.unwrap_or_else(|error| {
                self.failed(&error);
                Vec::new()
            }));
        }
        if let Some(writing) = &mut self.writing {
            let ended = writing.await;
            self.ended(ended);
        }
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
        self.writing = Some(apart("history", move || {
            let written = files::record::write(&svc, &history.record());
            written.map_err(|error| error.to_string())
        }));
    }

    /// Writes what is not there yet, unless that takes too long.
    pub(super) async fn finish(&mut self, history: &Arc<History>) {
        if self.reading.is_some() {
            // What a former container has left is worth more than the little that there is by now.
            return;
        }
        let last = async {
            if let Some(writing) = self.writing.take() {
                let ended = writing.await;
                self.ended(ended);
            }
            if self.failing || self.written != history.revision() {
                self.write(history);
            }
            if let Some(writing) = self.writing.take() {
                let ended = writing.await;
                self.ended(ended);
            }
        };
        let _late = timeout(LAST, last).await;
    }

    fn ended(&mut self, ended: Result<Result<(), String>, oneshot::error::RecvError>) {
        self.writing = None;
        let no_thread = |_| Err(NO_THREAD.to_owned());
        match ended.unwrap_or_else(no_thread) {
            Ok(()) if std::mem::take(&mut self.failing) => info!("the history is kept again"),
            Ok(()) => {}
            Err(error) => self.failed(&error),
        }
    }

    /// Says so once: the service does not need it.
    fn failed(&mut self, error: &str) {
        if !std::mem::replace(&mut self.failing, true) {
            warn!(
                error,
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
