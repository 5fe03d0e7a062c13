//! Watches directories for changes. Notifications do not identify the change, so the caller must re-read and compare
//! the files.
//!
//! Watches are on directories, because a watch on a file ends at the first swap of `..data` in a mounted ConfigMap.
//! Symlinks in a directory and in its path are followed, even if their targets change. If inotify is unavailable (its
//! limits apply to each user and node), the files are polled every two seconds.

mod interest;
mod notifier;
mod settled;
mod way;

use std::collections::BTreeMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use notifier::Notifier;
use settled::{Next, Notifications, Told};

/// Interval for polling watched files if inotify is unavailable.
///
/// Rationale: fast enough for manual edits, and polling a small directory takes less than a millisecond.
/// At the limit: kubesup compares the files again, so a change is detected within this interval.
pub const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The delay before a late watch starts.
///
/// Rationale: most run-once programs have started by then and need no watch.
pub const LATE: Duration = Duration::from_millis(100);

/// Maximum size in bytes of a file whose content is hashed during polling. Larger files are compared by size and
/// modification time.
///
/// Rationale: templates are smaller.
const COMPARED: u64 = 4 * 1024 * 1024;

/// A watcher for a set of directories.
#[derive(Debug)]
pub struct Watching {
    directories: Vec<PathBuf>,
    mode: Mode,
    /// Canceled when changes are no longer needed.
    enough: CancellationToken,
}

#[derive(Debug)]
enum Mode {
    /// Watching starts at this time.
    Later { at: Instant },
    /// Watching has stopped.
    Over,
    /// Uses inotify.
    Notified {
        notifier: Notifier,
        /// The received events.
        heard: watch::Receiver<Notifications>,
        /// Tracks which events were reported.
        told: Told,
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

impl Watching {
    /// Watches directories non-recursively. If that fails, for example because a directory is missing, logs a warning
    /// and uses polling from then on.
    pub fn start(directories: Vec<PathBuf>) -> Self {
        let mode = match notified(&directories) {
            Ok(mode) => mode,
            Err(error) => polled(&directories, &error),
        };
        Self::new(directories, mode)
    }

    /// Watches directories with inotify. Returns `None` instead of falling back to polling.
    pub fn start_notified(directories: Vec<PathBuf>) -> Option<Self> {
        let mode = notified(&directories).ok()?;
        Some(Self::new(directories, mode))
    }

    /// Starts watching after a short delay, in case the watch is not needed. The start is reported as a change.
    pub fn start_late(directories: Vec<PathBuf>) -> Self {
        let at = Instant::now() + LATE;
        Self::new(directories, Mode::Later { at })
    }

    fn new(directories: Vec<PathBuf>, mode: Mode) -> Self {
        Self {
            directories,
            mode,
            enough: CancellationToken::new(),
        }
    }

    /// Stops watching when the token is canceled.
    ///
    /// The kernel needs milliseconds to release watches. Stopping early moves that wait from process exit to the
    /// watcher thread.
    #[must_use]
    pub fn until(self, enough: CancellationToken) -> Self {
        Self { enough, ..self }
    }

    /// Replaces the watched directories. Returns `true` if the watch restarted, in which case changes may have been
    /// missed.
    pub fn watch(&mut self, directories: Vec<PathBuf>) -> bool {
        if self.directories == directories {
            return false;
        }
        match self.mode {
            Mode::Notified { .. } | Mode::Polled { .. } => {
                *self = Self::start(directories).until(self.enough.clone());
                true
            }
            // A delayed watch reports its start as a change.
            Mode::Later { .. } | Mode::Over => {
                self.directories = directories;
                false
            }
        }
    }

    /// Waits for a change since the start or the last call. Changes can be coalesced, and spurious notifications are
    /// possible. Cancel-safe.
    pub async fn changed(&mut self) {
        let enough = self.enough.clone();
        tokio::select! {
            // Check for cancellation first, so that pending changes are not reported.
            biased;
            () = enough.cancelled() => {
                self.mode = Mode::Over;
                std::future::pending::<()>().await;
            }
            () = self.next_change() => {}
        }
    }

    async fn next_change(&mut self) {
        loop {
            match &mut self.mode {
                Mode::Later { at } => {
                    tokio::time::sleep_until(*at).await;
                    *self = Self::start(std::mem::take(&mut self.directories))
                        .until(self.enough.clone());
                    return;
                }
                Mode::Over => std::future::pending().await,
                Mode::Notified { heard, told, .. } => {
                    let next = told.next(&heard.borrow_and_update(), Instant::now());
                    let at = match next {
                        Next::Told => {
                            self.follow();
                            return;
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
                        more = heard.changed() => more,
                        () = quiet => Ok(()),
                    };
                    if more.is_err() {
                        // The watcher thread has exited. Report a change, so that the caller re-reads any missed edits.
                        self.mode = polled(
                            &self.directories,
                            &notify::Error::generic("the watcher thread exited"),
                        );
                        return;
                    }
                }
                Mode::Polled { seen, at } => {
                    tokio::time::sleep_until(*at).await;
                    *at = Instant::now() + POLL_INTERVAL;
                    let now = contents(&self.directories);
                    if *seen != now {
                        *seen = now;
                        return;
                    }
                }
            }
        }
    }

    /// Updates the watches for replaced directories. Falls back to polling if a directory is missing.
    fn follow(&mut self) {
        if let Mode::Notified { notifier, .. } = &mut self.mode
            && let Err(error) = notifier.follow(&self.directories)
        {
            self.mode = polled(&self.directories, &error);
        }
    }
}

fn notified(directories: &[PathBuf]) -> notify::Result<Mode> {
    let (hearing, heard) = watch::channel(Notifications::default());
    let mut notifier = Notifier::start(move |event| {
        hearing.send_if_modified(|heard| heard.hear(event));
    })?;
    notifier.follow(directories)?;
    Ok(Mode::Notified {
        notifier,
        heard,
        told: Told::default(),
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
            if metadata.len() <= COMPARED {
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

    async fn see(watching: &mut Watching, what: &str) {
        assert!(
            timeout(LONG, watching.changed()).await.is_ok(),
            "{what} was not seen"
        );
    }

    /// Consumes all pending changes.
    async fn drain(watching: &mut Watching) {
        while timeout(Duration::from_millis(200), watching.changed())
            .await
            .is_ok()
        {}
    }

    fn is_polling(watching: &Watching) -> bool {
        matches!(watching.mode, Mode::Polled { .. })
    }

    #[tokio::test]
    async fn reports_additions_edits_and_removals() {
        let (dir, paths) = directory();
        let file = dir.path().join("a.yaml");
        let mut watching = Watching::start(paths);
        assert!(!is_polling(&watching));
        for (what, change) in [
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
            see(&mut watching, what).await;
            drain(&mut watching).await;
        }
    }

    #[tokio::test]
    async fn reports_slow_write_after_close() {
        let (dir, paths) = directory();
        let mut watching = Watching::start(paths);
        let mut file = fs::File::create(dir.path().join("a.yaml")).unwrap();
        for _ in 0..10 {
            file.write_all(b"a: 1\n").unwrap();
            let soon = Duration::from_millis(50);
            assert!(timeout(soon, watching.changed()).await.is_err(), "half");
        }
        drop(file);
        see(&mut watching, "whole").await;
    }

    #[tokio::test]
    async fn reports_every_config_map_swap() {
        let (dir, paths) = directory();
        symlink("..data/a.yaml", dir.path().join("a.yaml")).unwrap();
        let mut watching = Watching::start(paths);
        for round in 0..3 {
            let version = format!("..v{round}");
            fs::create_dir(dir.path().join(&version)).unwrap();
            fs::write(dir.path().join(&version).join("a.yaml"), "x").unwrap();
            drain(&mut watching).await;
            symlink(&version, dir.path().join("..data_tmp")).unwrap();
            fs::rename(dir.path().join("..data_tmp"), dir.path().join("..data")).unwrap();
            see(&mut watching, &version).await;
        }
    }

    #[tokio::test]
    async fn ignores_read_access() {
        let (dir, paths) = directory();
        fs::write(dir.path().join("a.yaml"), "1").unwrap();
        let mut watching = Watching::start(paths.clone());
        drain(&mut watching).await;
        for _ in 0..3 {
            assert_eq!(contents(&paths).len(), 1);
        }
        // Events arrive in order, so a notification for the reads would precede this write.
        fs::write(dir.path().join("b.yaml"), "1").unwrap();
        see(&mut watching, "addition").await;
        assert_eq!(contents(&paths).len(), 2);
        assert!(
            timeout(Duration::from_millis(300), watching.changed())
                .await
                .is_err()
        );
    }

    #[tokio::test]
    async fn watches_replacement_directory() {
        let (dir, _) = directory();
        let (watched, away) = (dir.path().join("watched"), dir.path().join("away"));
        fs::create_dir(&watched).unwrap();
        let mut watching = Watching::start(vec![watched.clone()]);
        fs::rename(&watched, &away).unwrap();
        fs::create_dir(&watched).unwrap();
        see(&mut watching, "replacement").await;
        drain(&mut watching).await;
        fs::write(watched.join("a.yaml"), "1").unwrap();
        see(&mut watching, "file in the new directory").await;
    }

    #[tokio::test(start_paused = true)]
    async fn late_watch_reports_start_as_change() {
        let (_dir, paths) = directory();
        let mut watching = Watching::start_late(paths);
        assert!(
            timeout(LATE / 2, watching.changed()).await.is_err(),
            "not yet"
        );
        see(&mut watching, "beginning").await;
        assert!(matches!(watching.mode, Mode::Notified { .. }));
    }

    #[tokio::test]
    async fn cancellation_stops_watching() {
        let (dir, paths) = directory();
        let enough = CancellationToken::new();
        let mut watching = Watching::start(paths).until(enough.clone());
        enough.cancel();
        fs::write(dir.path().join("a.yaml"), "1").unwrap();
        let soon = Duration::from_millis(100);
        for _ in 0..2 {
            assert!(timeout(soon, watching.changed()).await.is_err(), "told");
        }
        assert!(matches!(watching.mode, Mode::Over));
    }

    #[tokio::test(start_paused = true)]
    async fn polls_missing_directory_until_created() {
        let (dir, _) = directory();
        let path = dir.path().join("later");
        let mut watching = Watching::start(vec![path.clone()]);
        assert!(is_polling(&watching));
        fs::create_dir(&path).unwrap();
        fs::write(path.join("a.yaml"), "1").unwrap();
        see(&mut watching, "directory").await;
    }

    #[tokio::test(start_paused = true)]
    async fn polling_detects_symlink_target_change() {
        let (dir, paths) = directory();
        let elsewhere = tempfile::tempdir().unwrap();
        let target = elsewhere.path().join("a.yaml");
        fs::write(&target, "1").unwrap();
        symlink(&target, dir.path().join("a.yaml")).unwrap();
        let mode = polled(&paths, &notify::Error::generic("the test"));
        let mut watching = Watching::new(paths, mode);
        fs::write(&target, "2").unwrap();
        see(&mut watching, "edit").await;
    }

    #[tokio::test(start_paused = true)]
    async fn polling_reports_only_real_changes() {
        let (dir, paths) = directory();
        let file = dir.path().join("a.yaml");
        fs::write(&file, "1").unwrap();
        let mut watching = Watching::new(
            paths.clone(),
            Mode::Polled {
                seen: contents(&paths),
                at: Instant::now() + POLL_INTERVAL,
            },
        );
        assert!(
            timeout(LONG, watching.changed()).await.is_err(),
            "nothing changed"
        );
        fs::write(&file, "2").unwrap();
        see(&mut watching, "edit").await;
        fs::remove_file(&file).unwrap();
        see(&mut watching, "removal").await;
    }
}
