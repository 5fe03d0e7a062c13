//! Owns the thread that writes one log file of a hook, for as long as the hook prints: a disk that stands still holds up nobody who is
//! supervised. A file that was left empty needs none until something is printed, as stderr of most hooks never is. Never knows what a log
//! file is, but for how it is opened.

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

/// Files that are written at the same time.
///
/// Limit: a few hooks run at once; threads that a volume holds up count against the container's processes.
/// At it: the next ones have no log file until one of these is done.
const FILES: usize = 16;

/// How long the end of a hook waits for the rest of its log.
///
/// Limit: it is there when somebody reads why the hook has failed; a disk that stands still holds up no start.
/// At it: the rest is written later, if at all.
const REST: Duration = Duration::from_secs(1);

thread_local! {
    /// How many there are now. All children of a supervisor are started by its one thread.
    static OPEN: Arc<AtomicUsize> = Arc::default();
    /// For whom each file was begun last, and what is known of it since. There are two for each kind of hook.
    static BEGUN: RefCell<BTreeMap<PathBuf, (Readers, Arc<Known>)>> = RefCell::default();
}

/// Of one file. Each run that may still write to it has this, and so has its thread.
#[derive(Debug, Default)]
struct Known {
    is_empty: AtomicBool,
    /// A run has begun while what an earlier one left in the background could still print: nobody knows what is in it.
    is_shared: AtomicBool,
}

impl Known {
    /// Another run begins. Whether the file is empty for certain.
    fn next_run(self: &mut Arc<Known>) -> bool {
        let Some(alone) = Arc::get_mut(self) else {
            self.is_shared.store(true, Ordering::Relaxed);
            return false;
        };
        let was_shared = std::mem::take(alone.is_shared.get_mut());
        *alone.is_empty.get_mut() && !was_shared
    }
}

/// One of them, until it is dropped.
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

/// The log file of one run of a hook.
#[derive(Debug)]
pub(super) struct LogWriter {
    path: PathBuf,
    readers: Readers,
    known: Arc<Known>,
    state: State,
}

#[derive(Debug)]
enum State {
    /// The file is as it would be made.
    NotNeeded,
    Writing(Writing),
    /// There can be no thread, and that was told.
    Failed,
}

impl LogWriter {
    /// Begins the file anew.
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
                warn!(%error, path = %path.display(), "a hook's log file cannot be written");
            }
        });
        self.state = writing.map_or(State::Failed, State::Writing);
    }

    /// Hands it over. Never waits.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        // The file of a later run is not begun anew for an earlier one, and least of all for its readers.
        if matches!(self.state, State::NotNeeded) && !self.known.is_shared.load(Ordering::Relaxed) {
            self.begin();
        }
        if let State::Writing(writing) = &mut self.state {
            writing.write(bytes);
        }
    }

    /// Waits for the rest, for a while.
    pub(super) async fn finish(self) {
        if let State::Writing(writing) = self.state {
            writing.finish().await;
        }
    }
}

/// The way to the thread that has the file.
#[derive(Debug)]
struct Writing {
    path: PathBuf,
    chunks: Sender<Vec<u8>>,
    /// Bytes on their way.
    waiting: Arc<AtomicUsize>,
    done: oneshot::Receiver<()>,
    has_lost: bool,
    /// Bytes dropped since the last queued chunk.
    dropped: usize,
}

impl Writing {
    /// `None`, which is told: there can be no thread.
    fn of(
        path: &Path,
        write: impl FnOnce(&Receiver<Vec<u8>>, &AtomicUsize) + Send + 'static,
    ) -> Option<Writing> {
        let Some(open) = Open::one() else {
            warn!(path = %path.display(), "a hook's log file is not written: the disk has not taken those before");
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
            // Whoever waited may have gone on.
            let _gone = end.send(());
        });
        if let Err(error) = thread {
            warn!(%error, path = %path.display(), "a hook's log file is not written: there is no thread for it");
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
                warn!(path = %self.path.display(), "a hook's log file has gaps: the disk does not keep up");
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
        // Without a receiver the reason has been told.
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
    async fn a_disk_that_stands_still_holds_up_neither_output_nor_the_end_of_a_hook() {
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
            "what waited is written later"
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
    async fn all_that_was_said_is_there_when_a_hook_has_ended() {
        let folder = tempfile::tempdir().expect("a folder");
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

    /// One run that prints this. Whether it had a thread from its beginning, and what the file holds afterwards.
    async fn run(path: &Path, readers: Readers, printed: &str) -> (bool, String) {
        let mut writer = LogWriter::start(path, readers);
        let has_thread = matches!(writer.state, State::Writing(_));
        if !printed.is_empty() {
            writer.write(printed.as_bytes());
        }
        if let State::Writing(Writing { chunks, done, .. }) = writer.state {
            drop(chunks);
            done.await.expect("its end");
        }
        (
            has_thread,
            std::fs::read_to_string(path).unwrap_or_default(),
        )
    }

    #[tokio::test]
    async fn a_file_that_was_left_empty_has_no_thread_until_something_is_printed() {
        let folder = tempfile::tempdir().expect("a folder");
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
    async fn what_an_earlier_run_prints_late_neither_empties_the_file_nor_opens_it_to_others() {
        use std::os::unix::fs::MetadataExt as _;
        let folder = tempfile::tempdir().expect("a folder");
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
    async fn a_file_that_two_runs_have_had_is_begun_anew_by_the_next() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("init.stderr.log");
        let earlier = LogWriter::start(&path, Readers::All);
        run(&path, Readers::All, "").await;
        earlier.finish().await;
        assert!(run(&path, Readers::All, "").await.0);
    }

    #[tokio::test]
    async fn a_file_that_could_not_be_made_is_tried_again() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("logs/init.stderr.log");
        run(&path, Readers::All, "").await;
        std::fs::create_dir(folder.path().join("logs")).expect("a folder");
        run(&path, Readers::All, "").await;
        assert!(path.exists());
    }
}
