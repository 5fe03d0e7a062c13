//! Writes each hook log file on a dedicated thread, so that a stalled disk does not block the supervisor.
//!
//! If the previous run left the file empty, which is typical for stderr, the thread starts only when the hook produces
//! output.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::warn;

use super::log_file::{LogFile, Readers};

/// Bytes of one file that wait for the disk.
///
/// Limit: a disk that is slow for a moment, and little memory for one that stands still.
/// At it: further output is dropped, and a line in the file states how many bytes are missing.
const WAITING: usize = 1024 * 1024;

/// Maximum number of hook log files that are written concurrently.
///
/// Rationale: few hooks run concurrently, and blocked writer threads count against the container's process limit.
/// At the limit: further hooks get no log file until a writer finishes, and kubesup logs a warning.
const FILES: usize = 16;

/// How long kubesup waits for the log file to be written after a hook exits.
///
/// Rationale: the log should be complete when a failure is reported, but a stalled disk must not block startup.
const REST: Duration = Duration::from_secs(1);

thread_local! {
    /// The number of active writer threads. The supervisor spawns all children from a single thread.
    static OPEN: Arc<AtomicUsize> = Arc::default();
    /// The permissions and the state of each log file since its last truncation. Each hook has two files.
    static BEGUN: RefCell<BTreeMap<PathBuf, (Readers, Arc<Known>)>> = RefCell::default();
}

/// The state of a log file, shared by its writer thread and by every run that can still write to the file.
#[derive(Debug, Default)]
struct Known {
    is_empty: AtomicBool,
    /// Whether a run started while a background process of an earlier run could still write. The file content is then
    /// unknown.
    is_shared: AtomicBool,
}

impl Known {
    /// Records the start of a new run. Returns whether the file is known to be empty.
    fn next_run(self: &mut Arc<Known>) -> bool {
        let Some(alone) = Arc::get_mut(self) else {
            self.is_shared.store(true, Ordering::Relaxed);
            return false;
        };
        let was_shared = std::mem::take(alone.is_shared.get_mut());
        *alone.is_empty.get_mut() && !was_shared
    }
}

/// A slot for a writer thread, released on drop.
struct Open(Arc<AtomicUsize>);

impl Open {
    fn one() -> Option<Open> {
        let open = OPEN.with(Arc::clone);
        if open.fetch_add(1, Ordering::Relaxed) < FILES {
            return Some(Open(open));
        }
        open.fetch_sub(1, Ordering::Relaxed);
        None
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The log file for a single run of a hook.
#[derive(Debug)]
pub(super) struct LogWriter {
    path: PathBuf,
    readers: Readers,
    known: Arc<Known>,
    state: State,
}

#[derive(Debug)]
enum State {
    /// The file is already empty and has the correct mode.
    NotNeeded,
    Writing(Writing),
    /// The thread could not be started, and a warning was logged.
    Failed,
}

impl LogWriter {
    /// Starts an empty log file for a new run.
    pub(super) fn start(path: &Path, readers: Readers) -> LogWriter {
        let (is_as_wanted, known) = BEGUN.with_borrow_mut(|begun| {
            let file = begun.entry(path.to_owned());
            let (before, known) = file.or_insert_with(|| (readers, Arc::default()));
            let has_readers = std::mem::replace(before, readers) == readers;
            (known.next_run() && has_readers, Arc::clone(known))
        });
        let mut writer = LogWriter {
            path: path.to_owned(),
            readers,
            known,
            state: State::NotNeeded,
        };
        if !is_as_wanted {
            writer.begin();
        }
        writer
    }

    fn begin(&mut self) {
        self.known.is_empty.store(false, Ordering::Relaxed);
        let (path, readers, known) = (self.path.clone(), self.readers, Arc::clone(&self.known));
        let writing = Writing::of(&self.path, move |chunks, waiting| {
            if let Err(error) = write(&path, readers, chunks, waiting, &known.is_empty) {
                warn!(%error, path = %path.display(), "cannot write hook log file");
            }
        });
        self.state = writing.map_or(State::Failed, State::Writing);
    }

    /// Queues bytes for the writer thread without blocking.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        // Late output of an earlier run must not truncate the file of a later run or change its mode.
        if matches!(self.state, State::NotNeeded) && !self.known.is_shared.load(Ordering::Relaxed) {
            self.begin();
        }
        if let State::Writing(writing) = &mut self.state {
            writing.write(bytes);
        }
    }

    /// Waits for queued output to be written, with a timeout.
    pub(super) async fn finish(self) {
        if let State::Writing(writing) = self.state {
            writing.finish().await;
        }
    }
}

/// A handle to the writer thread.
#[derive(Debug)]
struct Writing {
    path: PathBuf,
    chunks: Sender<Vec<u8>>,
    /// The number of queued bytes.
    waiting: Arc<AtomicUsize>,
    done: oneshot::Receiver<()>,
    has_lost: bool,
    /// Bytes dropped since the last queued chunk.
    dropped: usize,
}

impl Writing {
    /// Starts the thread. Logs a warning and returns `None` on failure.
    fn of(
        path: &Path,
        write: impl FnOnce(&Receiver<Vec<u8>>, &AtomicUsize) + Send + 'static,
    ) -> Option<Writing> {
        let Some(open) = Open::one() else {
            warn!(path = %path.display(), "cannot write hook log file: too many log files are waiting for the disk");
            return None;
        };
        let (chunks, written) = channel();
        let (end, done) = oneshot::channel();
        let waiting = Arc::new(AtomicUsize::new(0));
        let thread = thread::Builder::new().name("hook-log".to_owned());
        let left = Arc::clone(&waiting);
        let thread = thread.spawn(move || {
            write(&written, &left);
            drop(open);
            // The receiver may have timed out.
            let _gone = end.send(());
        });
        if let Err(error) = thread {
            warn!(%error, path = %path.display(), "cannot write hook log file: cannot start the writer thread");
            return None;
        }
        Some(Writing {
            path: path.to_owned(),
            chunks,
            waiting,
            done,
            has_lost: false,
            dropped: 0,
        })
    }

    fn write(&mut self, bytes: &[u8]) {
        if self
            .waiting
            .load(Ordering::Relaxed)
            .saturating_add(bytes.len())
            > WAITING
        {
            if !std::mem::replace(&mut self.has_lost, true) {
                warn!(path = %self.path.display(), "dropping output from hook log file: the disk is too slow");
            }
            self.dropped = self.dropped.saturating_add(bytes.len());
            return;
        }
        self.mark_gap();
        self.send(bytes);
    }

    /// Queues a line that reports the dropped output, even if the queue is full.
    fn mark_gap(&mut self) {
        let dropped = std::mem::take(&mut self.dropped);
        if dropped > 0 {
            let line =
                format!("\n[kubesup: dropped {dropped} bytes because the disk was too slow]\n");
            self.send(line.as_bytes());
        }
    }

    fn send(&self, bytes: &[u8]) {
        self.waiting.fetch_add(bytes.len(), Ordering::Relaxed);
        // If the receiver is closed, the thread has already logged the error.
        let _told = self.chunks.send(bytes.to_owned());
    }

    async fn finish(mut self) {
        self.mark_gap();
        let Writing { chunks, done, .. } = self;
        drop(chunks);
        let _late = timeout(REST, done).await;
    }
}

fn write(
    path: &Path,
    readers: Readers,
    chunks: &Receiver<Vec<u8>>,
    waiting: &AtomicUsize,
    is_empty: &AtomicBool,
) -> io::Result<()> {
    let mut file = LogFile::open(path, readers)?;
    is_empty.store(true, Ordering::Relaxed);
    for chunk in chunks {
        is_empty.store(false, Ordering::Relaxed);
        file.write(&chunk)?;
        waiting.fetch_sub(chunk.len(), Ordering::Relaxed);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_disk_blocks_neither_output_nor_exit() {
        let (go_on, stands) = std::sync::mpsc::channel::<()>();
        let (tell, told) = std::sync::mpsc::channel();
        let writer = Writing::of(Path::new("log"), move |chunks, _| {
            let _ = stands.recv();
            let _ = tell.send(chunks.iter().map(|chunk| chunk.len()).collect::<Vec<_>>());
        });
        let mut writer = writer.expect("a thread");
        for _ in 0..3 {
            writer.write(&vec![b'-'; WAITING / 2]);
        }
        assert!(writer.has_lost);
        writer.finish().await;
        drop(go_on);
        let marker = "\n[kubesup: dropped 524288 bytes because the disk was too slow]\n";
        assert_eq!(
            told.recv(),
            Ok(vec![WAITING / 2, WAITING / 2, marker.len()]),
            "queued output is written later"
        );
    }

    #[tokio::test]
    async fn dropped_output_is_marked_where_it_is_missing() {
        let (chunks, received) = channel();
        let mut writer = Writing::of(Path::new("log"), |_, _| {}).expect("a thread");
        writer.chunks = chunks;
        let write = |writer: &mut Writing, queued, bytes: &[u8]| {
            writer.waiting.store(queued, Ordering::Relaxed);
            writer.write(bytes);
        };
        write(&mut writer, 0, b"first");
        write(&mut writer, WAITING, b"123");
        write(&mut writer, WAITING, b"45");
        write(&mut writer, 0, b"second");
        write(&mut writer, WAITING, b"67");
        writer.finish().await;
        assert_eq!(
            String::from_utf8(received.iter().flatten().collect()).expect("text"),
            "first\n[kubesup: dropped 5 bytes because the disk was too slow]\n\
             second\n[kubesup: dropped 2 bytes because the disk was too slow]\n"
        );
    }

    #[tokio::test]
    async fn log_is_complete_after_finish() {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("init.stdout.log");
        let mut writer = LogWriter::start(&path, Readers::All);
        writer.write(b"one\n");
        writer.write(b"two\n");
        writer.finish().await;
        assert_eq!(
            std::fs::read_to_string(&path).expect("a file"),
            "one\ntwo\n"
        );
    }

    /// Simulates a run. Returns whether the thread started immediately, and the final file content.
    async fn run(path: &Path, readers: Readers, printed: &str) -> (bool, String) {
        let mut writer = LogWriter::start(path, readers);
        let has_thread = matches!(writer.state, State::Writing(_));
        if !printed.is_empty() {
            writer.write(printed.as_bytes());
        }
        if let State::Writing(Writing { chunks, done, .. }) = writer.state {
            drop(chunks);
            done.await.expect("the thread exits");
        }
        (
            has_thread,
            std::fs::read_to_string(path).unwrap_or_default(),
        )
    }

    #[tokio::test]
    async fn empty_file_needs_no_thread_until_output() {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("init.stderr.log");
        std::fs::write(&path, "of a former container").expect("a file");
        for (readers, printed, has_thread) in [
            (Readers::All, "", true),
            (Readers::All, "", false),
            (Readers::All, "one", false),
            (Readers::All, "", true),
            (Readers::Few, "", true),
            (Readers::Few, "", false),
        ] {
            let expected = (has_thread, printed.to_owned());
            assert_eq!(run(&path, readers, printed).await, expected);
        }
    }

    #[tokio::test]
    async fn late_output_preserves_content_and_mode() {
        use std::os::unix::fs::MetadataExt as _;
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("init.stderr.log");
        run(&path, Readers::All, "").await;
        let mut earlier = LogWriter::start(&path, Readers::All);
        run(&path, Readers::Few, "secret").await;
        earlier.write(b"late");
        earlier.finish().await;
        assert_eq!(std::fs::read_to_string(&path).expect("a file"), "secret");
        assert_eq!(path.metadata().expect("a file").mode() & 0o777, 0o640);
    }

    #[tokio::test]
    async fn next_run_truncates_shared_file() {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("init.stderr.log");
        let earlier = LogWriter::start(&path, Readers::All);
        run(&path, Readers::All, "").await;
        earlier.finish().await;
        assert!(run(&path, Readers::All, "").await.0);
    }

    #[tokio::test]
    async fn retries_file_creation_on_next_run() {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("logs/init.stderr.log");
        run(&path, Readers::All, "").await;
        std::fs::create_dir(folder.path().join("logs")).expect("a directory");
        run(&path, Readers::All, "").await;
        assert!(path.exists());
    }
}
