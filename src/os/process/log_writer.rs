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

use super::log_file::{LogAccess, LogFile};

/// The maximum amount of output that is queued for one log file.
///
/// Rationale: absorbs a short disk delay, but uses little memory if the disk stalls.
/// At the limit: kubesup drops further output and writes the number of dropped bytes to the file.
const MAX_QUEUED_BYTES: usize = 1024 * 1024;

/// Maximum number of hook log files that are written concurrently.
///
/// Rationale: few hooks run concurrently, and blocked writer threads count against the container's process limit.
/// At the limit: further hooks get no log file until a writer finishes, and kubesup logs a warning.
const MAX_WRITERS: usize = 16;

/// How long kubesup waits for the log file to be written after a hook exits.
///
/// Rationale: the log should be complete when a failure is reported, but a stalled disk must not block startup.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    /// The number of active writer threads. The supervisor spawns all children from a single thread.
    static OPEN: Arc<AtomicUsize> = Arc::default();
    /// The permissions and the state of each log file since its last truncation. Each hook has two files.
    static FILE_STATES: RefCell<BTreeMap<PathBuf, (LogAccess, Arc<FileState>)>> = RefCell::default();
}

/// The state of a log file, shared by its writer thread and by every run that can still write to the file.
#[derive(Debug, Default)]
struct FileState {
    is_empty: AtomicBool,
    /// Whether a run started while a background process of an earlier run could still write. The file content is then
    /// unknown.
    is_shared: AtomicBool,
}

impl FileState {
    /// Records the start of a new run. Returns whether the file is known to be empty.
    fn next_run(self: &mut Arc<FileState>) -> bool {
        let Some(exclusive) = Arc::get_mut(self) else {
            self.is_shared.store(true, Ordering::Relaxed);
            return false;
        };
        let was_shared = std::mem::take(exclusive.is_shared.get_mut());
        *exclusive.is_empty.get_mut() && !was_shared
    }
}

/// A slot for a writer thread, released on drop.
struct WriterSlot(Arc<AtomicUsize>);

impl WriterSlot {
    fn acquire() -> Option<WriterSlot> {
        let open = OPEN.with(Arc::clone);
        if open.fetch_add(1, Ordering::Relaxed) < MAX_WRITERS {
            return Some(WriterSlot(open));
        }
        open.fetch_sub(1, Ordering::Relaxed);
        None
    }
}

impl Drop for WriterSlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The log file for a single run of a hook.
#[derive(Debug)]
pub(super) struct LogWriter {
    path: PathBuf,
    access: LogAccess,
    file_state: Arc<FileState>,
    state: State,
}

#[derive(Debug)]
enum State {
    /// The file is already empty and has the correct mode.
    NotNeeded,
    WriterThread(WriterThread),
    /// The thread could not be started, and a warning was logged.
    Failed,
}

impl LogWriter {
    /// Starts an empty log file for a new run.
    pub(super) fn start(path: &Path, access: LogAccess) -> LogWriter {
        let (is_reusable, file_state) = FILE_STATES.with_borrow_mut(|states| {
            let file = states.entry(path.to_owned());
            let (before, file_state) = file.or_insert_with(|| (access, Arc::default()));
            let has_same_access = std::mem::replace(before, access) == access;
            (
                file_state.next_run() && has_same_access,
                Arc::clone(file_state),
            )
        });
        let mut writer = LogWriter {
            path: path.to_owned(),
            access,
            file_state,
            state: State::NotNeeded,
        };
        if !is_reusable {
            writer.begin();
        }
        writer
    }

    fn begin(&mut self) {
        self.file_state.is_empty.store(false, Ordering::Relaxed);
        let (path, access, file_state) =
            (self.path.clone(), self.access, Arc::clone(&self.file_state));
        let writing = WriterThread::of(&self.path, move |chunks, waiting| {
            if let Err(error) = write(&path, access, chunks, waiting, &file_state.is_empty) {
                warn!(%error, path = %path.display(), "cannot write hook log file");
            }
        });
        self.state = writing.map_or(State::Failed, State::WriterThread);
    }

    /// Queues bytes for the writer thread without blocking.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        // Late output of an earlier run must not truncate the file of a later run or change its mode.
        if matches!(self.state, State::NotNeeded)
            && !self.file_state.is_shared.load(Ordering::Relaxed)
        {
            self.begin();
        }
        if let State::WriterThread(writing) = &mut self.state {
            writing.write(bytes);
        }
    }

    /// Waits for queued output to be written, with a timeout.
    pub(super) async fn finish(self) {
        if let State::WriterThread(writing) = self.state {
            writing.finish().await;
        }
    }
}

/// A handle to the writer thread.
#[derive(Debug)]
struct WriterThread {
    path: PathBuf,
    chunks: Sender<Vec<u8>>,
    /// The number of queued bytes.
    waiting: Arc<AtomicUsize>,
    done: oneshot::Receiver<()>,
    has_lost: bool,
    /// Bytes dropped since the last queued chunk.
    dropped: usize,
}

impl WriterThread {
    /// Starts the thread. Logs a warning and returns `None` on failure.
    fn of(
        path: &Path,
        write: impl FnOnce(&Receiver<Vec<u8>>, &AtomicUsize) + Send + 'static,
    ) -> Option<WriterThread> {
        let Some(open) = WriterSlot::acquire() else {
            warn!(path = %path.display(), "cannot write hook log file: too many log files are waiting for the disk");
            return None;
        };
        let (chunks, written) = channel();
        let (end, done) = oneshot::channel();
        let waiting = Arc::new(AtomicUsize::new(0));
        let thread = thread::Builder::new().name("hook-log".to_owned());
        let queued = Arc::clone(&waiting);
        let thread = thread.spawn(move || {
            write(&written, &queued);
            drop(open);
            // The receiver may have timed out.
            let _result = end.send(());
        });
        if let Err(error) = thread {
            warn!(%error, path = %path.display(), "cannot write hook log file: cannot start the writer thread");
            return None;
        }
        Some(WriterThread {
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
            > MAX_QUEUED_BYTES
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
        let _result = self.chunks.send(bytes.to_owned());
    }

    async fn finish(mut self) {
        self.mark_gap();
        let WriterThread { chunks, done, .. } = self;
        drop(chunks);
        let _result = timeout(FLUSH_TIMEOUT, done).await;
    }
}

fn write(
    path: &Path,
    access: LogAccess,
    chunks: &Receiver<Vec<u8>>,
    waiting: &AtomicUsize,
    is_empty: &AtomicBool,
) -> io::Result<()> {
    let mut file = LogFile::open(path, access)?;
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
        let (resume, stalled) = std::sync::mpsc::channel::<()>();
        let (total_tx, total_rx) = std::sync::mpsc::channel();
        let writer = WriterThread::of(Path::new("log"), move |chunks, _| {
            let _ = stalled.recv();
            let _ = total_tx.send(chunks.iter().map(|chunk| chunk.len()).collect::<Vec<_>>());
        });
        let mut writer = writer.expect("a thread");
        for _ in 0..3 {
            writer.write(&vec![b'-'; MAX_QUEUED_BYTES / 2]);
        }
        assert!(writer.has_lost);
        writer.finish().await;
        drop(resume);
        let marker = "\n[kubesup: dropped 524288 bytes because the disk was too slow]\n";
        assert_eq!(
            total_rx.recv(),
            Ok(vec![
                MAX_QUEUED_BYTES / 2,
                MAX_QUEUED_BYTES / 2,
                marker.len()
            ]),
            "queued output is written later"
        );
    }

    #[tokio::test]
    async fn dropped_output_is_marked_where_it_is_missing() {
        let (chunks, received) = channel();
        let mut writer = WriterThread::of(Path::new("log"), |_, _| {}).expect("a thread");
        writer.chunks = chunks;
        let write = |writer: &mut WriterThread, queued, bytes: &[u8]| {
            writer.waiting.store(queued, Ordering::Relaxed);
            writer.write(bytes);
        };
        write(&mut writer, 0, b"first");
        write(&mut writer, MAX_QUEUED_BYTES, b"123");
        write(&mut writer, MAX_QUEUED_BYTES, b"45");
        write(&mut writer, 0, b"second");
        write(&mut writer, MAX_QUEUED_BYTES, b"67");
        writer.finish().await;
        assert_eq!(
            String::from_utf8(received.iter().flatten().collect()).expect("text"),
            "first\n[kubesup: dropped 5 bytes because the disk was too slow]\n\
             second\n[kubesup: dropped 2 bytes because the disk was too slow]\n"
        );
    }

    #[tokio::test]
    async fn log_is_complete_after_finish() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("init.stdout.log");
        let mut writer = LogWriter::start(&path, LogAccess::All);
        writer.write(b"one\n");
        writer.write(b"two\n");
        writer.finish().await;
        assert_eq!(
            std::fs::read_to_string(&path).expect("a file"),
            "one\ntwo\n"
        );
    }

    /// Simulates a run. Returns whether the thread started immediately, and the final file content.
    async fn run(path: &Path, access: LogAccess, printed: &str) -> (bool, String) {
        let mut writer = LogWriter::start(path, access);
        let has_thread = matches!(writer.state, State::WriterThread(_));
        if !printed.is_empty() {
            writer.write(printed.as_bytes());
        }
        if let State::WriterThread(WriterThread { chunks, done, .. }) = writer.state {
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
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("init.stderr.log");
        std::fs::write(&path, "of a former container").expect("a file");
        for (access, printed, has_thread) in [
            (LogAccess::All, "", true),
            (LogAccess::All, "", false),
            (LogAccess::All, "one", false),
            (LogAccess::All, "", true),
            (LogAccess::Restricted, "", true),
            (LogAccess::Restricted, "", false),
        ] {
            let expected = (has_thread, printed.to_owned());
            assert_eq!(run(&path, access, printed).await, expected);
        }
    }

    #[tokio::test]
    async fn late_output_preserves_content_and_mode() {
        use std::os::unix::fs::MetadataExt as _;
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("init.stderr.log");
        run(&path, LogAccess::All, "").await;
        let mut earlier = LogWriter::start(&path, LogAccess::All);
        run(&path, LogAccess::Restricted, "secret").await;
        earlier.write(b"late");
        earlier.finish().await;
        assert_eq!(std::fs::read_to_string(&path).expect("a file"), "secret");
        assert_eq!(path.metadata().expect("a file").mode() & 0o777, 0o640);
    }

    #[tokio::test]
    async fn next_run_truncates_shared_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("init.stderr.log");
        let earlier = LogWriter::start(&path, LogAccess::All);
        run(&path, LogAccess::All, "").await;
        earlier.finish().await;
        assert!(run(&path, LogAccess::All, "").await.0);
    }

    #[tokio::test]
    async fn retries_file_creation_on_next_run() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("logs/init.stderr.log");
        run(&path, LogAccess::All, "").await;
        std::fs::create_dir(dir.path().join("logs")).expect("a directory");
        run(&path, LogAccess::All, "").await;
        assert!(path.exists());
    }
}
