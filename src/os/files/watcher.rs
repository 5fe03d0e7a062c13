//! Watches directories for changes. Notifications do not identify the change, so the caller must re-read and compare
//! the files.
//!
//! Watches are on directories, because a watch on a file ends at the first swap of `..data` in a mounted ConfigMap.
//! Symlinks in a directory and in its path are followed, even if their targets change. If inotify is unavailable (its
//! limits apply to each user and node), the files are polled every two seconds.
//!
//! Only the constructors access the disk on the calling thread.

mod debounce;
mod notifier;
mod watch_set;

use std::collections::BTreeMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use debounce::{Next, Notifications, Reported};
use notifier::Notifier;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::blocking::Blocking;

/// Interval for polling watched files if inotify is unavailable.
pub const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The delay before a late watch starts.
///
/// Most run-once programs have started by then and need no watch.
pub const START_DELAY: Duration = Duration::from_millis(100);

/// Maximum size in bytes of a file whose content is hashed during polling. Larger files are compared by size and
/// modification time.
const MAX_HASHED_BYTES: u64 = 4 * 1024 * 1024;

/// A watcher for a set of directories.
#[derive(Debug)]
pub struct DirWatcher {
    directories: Vec<PathBuf>,
    mode: Mode,
    /// Canceled when changes are no longer needed.
    stop: CancellationToken,
}

#[derive(Debug)]
enum Mode {
    /// Watching starts at this time.
    Delayed { at: Instant },
    /// Watching has stopped.
    Stopped,
    /// Another thread accesses the disk. The result is the next mode, and whether to report a change.
    Updating(Blocking<(Mode, bool)>),
    /// Uses inotify.
    Notified {
        notifier: Notifier,
        /// The received events.
        notifications: watch::Receiver<Notifications>,
        /// Tracks which events were reported.
        reported: Reported,
    },
    /// Polls every [`POLL_INTERVAL`].
    Polled {
        seen: Contents,
        /// The time of the next poll. Stored so that a repeatedly canceled wait still completes.
        at: Instant,
    },
}

/// The size, modification time and content hash of each file.
type Contents = BTreeMap<PathBuf, (u64, i64, i64, u64)>;

impl DirWatcher {
    /// Watches directories non-recursively. If that fails, for example because a directory is missing, logs a warning
    /// and uses polling from then on.
    pub fn start(directories: Vec<PathBuf>) -> Self {
        let mode = started(&directories);
        Self::new(directories, mode)
    }

    /// Watches directories with inotify. Returns `None` instead of falling back to polling.
    pub fn start_notified(directories: Vec<PathBuf>) -> Option<Self> {
        let mode = notified(&directories).ok()?;
        Some(Self::new(directories, mode))
    }

    /// Starts watching after a short delay, in case the watch is not needed. The start is reported as a change.
    pub fn start_late(directories: Vec<PathBuf>) -> Self {
        let at = Instant::now() + START_DELAY;
        Self::new(directories, Mode::Delayed { at })
    }

    fn new(directories: Vec<PathBuf>, mode: Mode) -> Self {
        Self {
            directories,
            mode,
            stop: CancellationToken::new(),
        }
    }

    /// Stops watching when the token is canceled.
    ///
    /// The kernel needs milliseconds to release watches. Stopping early moves that wait from process exit to the
    /// watcher thread.
    #[must_use]
    pub fn until(self, stop: CancellationToken) -> Self {
        Self { stop, ..self }
    }

    /// Replaces the watched directories. If they differ, the watch restarts and reports its start as a change.
    pub fn watch(&mut self, directories: Vec<PathBuf>) {
        if self.directories != directories {
            self.directories = directories;
            if !matches!(self.mode, Mode::Delayed { .. } | Mode::Stopped) {
                self.mode = Mode::Delayed { at: Instant::now() };
            }
        }
    }

    /// Waits for a change since the start or the last call. Changes can be coalesced, and spurious notifications are
    /// possible. Cancel-safe.
    pub async fn changed(&mut self) {
        let stop = self.stop.clone();
        tokio::select! {
            // Check for cancellation first, so that pending changes are not reported.
            biased;
            () = stop.cancelled() => {
                self.mode = Mode::Stopped;
                std::future::pending::<()>().await;
            }
            () = self.next_change() => {}
        }
    }

    async fn next_change(&mut self) {
        loop {
            match &mut self.mode {
                Mode::Delayed { at } | Mode::Polled { at, .. } => {
                    tokio::time::sleep_until(*at).await;
                    self.update();
                }
                Mode::Stopped => std::future::pending().await,
                Mode::Updating(updating) => {
                    // After a panic, start again.
                    let restart = (
                        Mode::Delayed {
                            at: Instant::now() + POLL_INTERVAL,
                        },
                        false,
                    );
                    let (mode, is_changed) = updating
                        .wait()
                        .await
                        .and_then(Result::ok)
                        .unwrap_or(restart);
                    self.mode = mode;
                    if is_changed {
                        return;
                    }
                }
                Mode::Notified {
                    notifications,
                    reported,
                    ..
                } => {
                    let next = reported.next(&notifications.borrow_and_update(), Instant::now());
                    let at = match next {
                        Next::Reported => {
                            self.update();
                            continue;
                        }
                        Next::At(at) => Some(at),
                        Next::Notifications => None,
                    };
                    let quiet = async {
                        match at {
                            Some(at) => tokio::time::sleep_until(at).await,
                            None => std::future::pending().await,
                        }
                    };
                    let more = tokio::select! {
                        more = notifications.changed() => more,
                        () = quiet => Ok(()),
                    };
                    if more.is_err() {
                        // The watcher thread has exited. Start again, which reports any missed edits.
                        self.mode = Mode::Delayed {
                            at: Instant::now() + POLL_INTERVAL,
                        };
                    }
                }
            }
        }
    }

    /// Starts the disk access of the current mode on another thread.
    fn update(&mut self) {
        let mode = std::mem::replace(&mut self.mode, Mode::Stopped);
        let directories = self.directories.clone();
        let update = move || mode.updated(&directories);
        self.mode = Mode::Updating(Blocking::spawn_or_run("watch", update));
    }
}

impl Mode {
    /// Starts a delayed watch, updates the watches for replaced directories, or polls. Returns the next mode, and
    /// whether to report a change.
    fn updated(mut self, directories: &[PathBuf]) -> (Mode, bool) {
        match &mut self {
            Mode::Notified { notifier, .. } => match notifier.refresh(directories) {
                Ok(()) => (self, true),
                Err(error) => (polled(directories, &error), true),
            },
            Mode::Polled { seen, at } => {
                *at = Instant::now() + POLL_INTERVAL;
                let current = contents(directories);
                let is_changed = current != *seen;
                *seen = current;
                (self, is_changed)
            }
            _ => (started(directories), true),
        }
    }
}

fn started(directories: &[PathBuf]) -> Mode {
    notified(directories).unwrap_or_else(|error| polled(directories, &error))
}

fn notified(directories: &[PathBuf]) -> notify::Result<Mode> {
    let (sender, notifications) = watch::channel(Notifications::default());
    let mut notifier = Notifier::start(move |event| {
        sender.send_if_modified(|notifications| notifications.record(event));
    })?;
    notifier.refresh(directories)?;
    Ok(Mode::Notified {
        notifier,
        notifications,
        reported: Reported::default(),
    })
}

fn polled(directories: &[PathBuf], error: &notify::Error) -> Mode {
    tracing::warn!(
        %error,
        directories = ?directories,
        interval = ?POLL_INTERVAL,
        "cannot watch directories, polling instead; increase fs.inotify.max_user_instances and max_user_watches \
         on the node"
    );
    Mode::Polled {
        seen: contents(directories),
        at: Instant::now() + POLL_INTERVAL,
    }
}

fn contents(directories: &[PathBuf]) -> Contents {
    let entries = directories
        .iter()
        .filter_map(|directory| fs::read_dir(directory).ok())
        .flatten();
    entries
        .filter_map(|entry| {
            let path = entry.ok()?.path();
            let metadata = fs::metadata(&path).ok()?;
            if !metadata.is_file() {
                return None;
            }
            let mut hasher = DefaultHasher::new();
            if metadata.len() <= MAX_HASHED_BYTES {
                fs::read(&path).ok()?.hash(&mut hasher);
            }
            Some((
                path,
                (
                    metadata.len(),
                    metadata.mtime(),
                    metadata.mtime_nsec(),
                    hasher.finish(),
                ),
            ))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::unix::fs::symlink;

    use tempfile::TempDir;
    use tokio::time::timeout;

    use super::*;

    const LONG: Duration = Duration::from_secs(20);

    fn directory() -> (TempDir, Vec<PathBuf>) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().to_path_buf();
        (dir, vec![path])
    }

    async fn expect_change(watcher: &mut DirWatcher, description: &str) {
        assert!(
            timeout(LONG, watcher.changed()).await.is_ok(),
            "{description} was not seen"
        );
    }

    /// Consumes all pending changes.
    async fn drain(watcher: &mut DirWatcher) {
        while timeout(Duration::from_millis(200), watcher.changed())
            .await
            .is_ok()
        {}
    }

    fn is_polling(watcher: &DirWatcher) -> bool {
        matches!(watcher.mode, Mode::Polled { .. })
    }

    #[tokio::test]
    async fn reports_additions_edits_and_removals() {
        let (dir, paths) = directory();
        let file = dir.path().join("a.yaml");
        let mut watcher = DirWatcher::start(paths);
        assert!(!is_polling(&watcher));
        for (description, change) in [
            (
                "addition",
                Box::new(|| fs::write(&file, "1")) as Box<dyn Fn() -> std::io::Result<()>>,
            ),
            ("edit", Box::new(|| fs::write(&file, "2"))),
            (
                "rename",
                Box::new(|| fs::rename(&file, dir.path().join("b.yaml"))),
            ),
            (
                "removal",
                Box::new(|| fs::remove_file(dir.path().join("b.yaml"))),
            ),
        ] {
            change().unwrap();
            expect_change(&mut watcher, description).await;
            drain(&mut watcher).await;
        }
    }

    #[tokio::test]
    async fn reports_slow_write_after_close() {
        let (dir, paths) = directory();
        let mut watcher = DirWatcher::start(paths);
        let mut file = fs::File::create(dir.path().join("a.yaml")).unwrap();
        for _ in 0..10 {
            file.write_all(b"a: 1\n").unwrap();
            let soon = Duration::from_millis(50);
            assert!(timeout(soon, watcher.changed()).await.is_err(), "half");
        }
        drop(file);
        expect_change(&mut watcher, "whole").await;
    }

    #[tokio::test]
    async fn reports_every_config_map_swap() {
        let (dir, paths) = directory();
        symlink("..data/a.yaml", dir.path().join("a.yaml")).unwrap();
        let mut watcher = DirWatcher::start(paths);
        for round in 0..3 {
            let version = format!("..v{round}");
            fs::create_dir(dir.path().join(&version)).unwrap();
            fs::write(dir.path().join(&version).join("a.yaml"), "x").unwrap();
            drain(&mut watcher).await;
            symlink(&version, dir.path().join("..data_tmp")).unwrap();
            fs::rename(dir.path().join("..data_tmp"), dir.path().join("..data")).unwrap();
            expect_change(&mut watcher, &version).await;
        }
    }

    #[tokio::test]
    async fn ignores_read_access() {
        let (dir, paths) = directory();
        fs::write(dir.path().join("a.yaml"), "1").unwrap();
        let mut watcher = DirWatcher::start(paths.clone());
        drain(&mut watcher).await;
        for _ in 0..3 {
            assert_eq!(contents(&paths).len(), 1);
        }
        // Events arrive in order, so a notification for the reads would precede this write.
        fs::write(dir.path().join("b.yaml"), "1").unwrap();
        expect_change(&mut watcher, "addition").await;
        assert_eq!(contents(&paths).len(), 2);
        assert!(
            timeout(Duration::from_millis(300), watcher.changed())
                .await
                .is_err()
        );
    }

    #[tokio::test]
    async fn watches_replacement_directory() {
        let (dir, _) = directory();
        let (path, away) = (dir.path().join("watched"), dir.path().join("away"));
        fs::create_dir(&path).unwrap();
        let mut watcher = DirWatcher::start(vec![path.clone()]);
        fs::rename(&path, &away).unwrap();
        fs::create_dir(&path).unwrap();
        expect_change(&mut watcher, "replacement").await;
        drain(&mut watcher).await;
        fs::write(path.join("a.yaml"), "1").unwrap();
        expect_change(&mut watcher, "file in the new directory").await;
    }

    #[tokio::test(start_paused = true)]
    async fn late_watch_reports_start_as_change() {
        let (_dir, paths) = directory();
        let mut watcher = DirWatcher::start_late(paths);
        assert!(
            timeout(START_DELAY / 2, watcher.changed()).await.is_err(),
            "not yet"
        );
        tokio::time::resume();
        expect_change(&mut watcher, "beginning").await;
        assert!(matches!(watcher.mode, Mode::Notified { .. }));
    }

    #[tokio::test]
    async fn cancellation_stops_watching() {
        let (dir, paths) = directory();
        let stop = CancellationToken::new();
        let mut watcher = DirWatcher::start(paths).until(stop.clone());
        stop.cancel();
        fs::write(dir.path().join("a.yaml"), "1").unwrap();
        let soon = Duration::from_millis(100);
        for _ in 0..2 {
            assert!(timeout(soon, watcher.changed()).await.is_err(), "told");
        }
        assert!(matches!(watcher.mode, Mode::Stopped));
    }

    #[tokio::test]
    async fn polls_missing_directory_until_created() {
        let (dir, _) = directory();
        let path = dir.path().join("later");
        let mut watcher = DirWatcher::start(vec![path.clone()]);
        assert!(is_polling(&watcher));
        fs::create_dir(&path).unwrap();
        fs::write(path.join("a.yaml"), "1").unwrap();
        expect_change(&mut watcher, "directory").await;
    }

    #[tokio::test]
    async fn polling_detects_symlink_target_change() {
        let (dir, paths) = directory();
        let elsewhere = tempfile::tempdir().unwrap();
        let target = elsewhere.path().join("a.yaml");
        fs::write(&target, "1").unwrap();
        symlink(&target, dir.path().join("a.yaml")).unwrap();
        let mode = polled(&paths, &notify::Error::generic("the test"));
        let mut watcher = DirWatcher::new(paths, mode);
        fs::write(&target, "2").unwrap();
        expect_change(&mut watcher, "edit").await;
    }

    #[tokio::test]
    async fn polling_reports_only_real_changes() {
        let (dir, paths) = directory();
        let file = dir.path().join("a.yaml");
        fs::write(&file, "1").unwrap();
        let mut watcher = DirWatcher::new(
            paths.clone(),
            Mode::Polled {
                seen: contents(&paths),
                at: Instant::now() + POLL_INTERVAL,
            },
        );
        assert!(
            timeout(2 * POLL_INTERVAL, watcher.changed()).await.is_err(),
            "nothing changed"
        );
        fs::write(&file, "2").unwrap();
        expect_change(&mut watcher, "edit").await;
        fs::remove_file(&file).unwrap();
        expect_change(&mut watcher, "removal").await;
    }
}
