//! Writes each hook log file on a dedicated thread, so that a stalled disk does not block the supervisor.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::warn;

use super::log_file::LogFile;

/// The maximum amount of output that is queued for one log file.
///
/// At the limit, kubesup drops further output and writes the number of dropped bytes to the file.
const MAX_QUEUED_BYTES: usize = 1024 * 1024;

/// Maximum number of hook log files that are written concurrently.
///
/// Few hooks run concurrently, and blocked writer threads count against the container's process limit.
/// At the limit, further hooks get no log file until a writer finishes, and kubesup logs a warning.
const MAX_WRITERS: usize = 16;

/// How long kubesup waits for the log file to be written after a hook exits.
///
/// The log should be complete when a failure is reported, but a stalled disk must not block startup.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    /// The number of active writer threads. The supervisor spawns all children from a single thread.
    static OPEN: Arc<AtomicUsize> = Arc::default();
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

/// The log file for a single run of a hook: a handle to its writer thread.
#[derive(Debug)]
pub(super) struct LogWriter {
    path: PathBuf,
    chunks: Sender<Vec<u8>>,
    /// The number of queued bytes.
    waiting: Arc<AtomicUsize>,
    done: oneshot::Receiver<()>,
    has_lost: bool,
    /// Bytes dropped since the last queued chunk.
    dropped: usize,
}

impl LogWriter {
    /// Starts an empty log file for a new run. Logs a warning and returns `None` on failure.
    pub(super) fn start(path: &Path) -> Option<LogWriter> {
        let file = path.to_owned();
        LogWriter::of(path, move |chunks, waiting| {
            if let Err(error) = write(&file, chunks, waiting) {
                warn!(%error, path = %file.display(), "cannot write log file");
            }
        })
    }

    /// Starts the thread. Logs a warning and returns `None` on failure.
    fn of(
        path: &Path,
        write: impl FnOnce(&Receiver<Vec<u8>>, &AtomicUsize) + Send + 'static,
    ) -> Option<LogWriter> {
        let Some(open) = WriterSlot::acquire() else {
            warn!(path = %path.display(), "cannot write log file: too many log files are waiting for the disk");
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
            warn!(%error, path = %path.display(), "cannot write log file: cannot start the writer thread");
            return None;
        }
        Some(LogWriter {
            path: path.to_owned(),
            chunks,
            waiting,
            done,
            has_lost: false,
            dropped: 0,
        })
    }

    /// Queues bytes for the writer thread without blocking.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        if self
            .waiting
            .load(Ordering::Relaxed)
            .saturating_add(bytes.len())
            > MAX_QUEUED_BYTES
        {
            if !self.has_lost {
                self.has_lost = true;
                warn!(path = %self.path.display(), "dropping output from log file: the disk is too slow");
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

    /// Waits for queued output to be written, with a timeout.
    pub(super) async fn finish(mut self) {
        self.mark_gap();
        let LogWriter { chunks, done, .. } = self;
        drop(chunks);
        let _result = timeout(FLUSH_TIMEOUT, done).await;
    }
}

fn write(path: &Path, chunks: &Receiver<Vec<u8>>, waiting: &AtomicUsize) -> io::Result<()> {
    let mut file = LogFile::open(path)?;
    for chunk in chunks {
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
        let writer = LogWriter::of(Path::new("log"), move |chunks, _| {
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
        let mut writer = LogWriter::of(Path::new("log"), |_, _| {}).expect("a thread");
        writer.chunks = chunks;
        let write = |writer: &mut LogWriter, queued, bytes: &[u8]| {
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
        let mut writer = LogWriter::start(&path).expect("a thread");
        writer.write(b"one\n");
        writer.write(b"two\n");
        writer.finish().await;
        assert_eq!(
            std::fs::read_to_string(&path).expect("a file"),
            "one\ntwo\n"
        );
    }

    async fn run_silently(path: &Path) {
        let writer = LogWriter::start(path).expect("a thread");
        drop(writer.chunks);
        writer.done.await.expect("the thread exits");
    }

    #[tokio::test]
    async fn retries_file_creation_on_next_run() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("logs/init.stderr.log");
        run_silently(&path).await;
        std::fs::create_dir(dir.path().join("logs")).expect("a directory");
        run_silently(&path).await;
        assert!(path.exists());
    }
}
