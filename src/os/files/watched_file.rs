//! Watches and reads a text file that can be created, changed or removed, such as a mounted `user.toml`.
//!
//! The watch is on the directory, to detect a swap of `..data` in a mounted ConfigMap or Secret. If the directory does
//! not exist yet, the nearest existing ancestor is watched.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use tokio::time::Instant;

use super::watcher::{DirWatcher, POLL_INTERVAL, START_DELAY};

/// Maximum size of `user.toml`, in bytes.
///
/// Matches the API server's size limit for a ConfigMap.
/// At the limit, kubesup does not read the file and reports its size in an error.
const MAX_FILE: u64 = 1024 * 1024;

/// An error from reading an existing file.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// An I/O error.
    #[error("{source}; make the file readable by kubesup, or remove it")]
    Io {
        /// The underlying error.
        #[from]
        source: io::Error,
    },
    /// The path is not a regular file.
    #[error("not a regular file; mount the directory instead of the file")]
    Kind,
    /// The file exceeds the size limit.
    #[error("the file has {0} bytes, which exceeds the limit of {MAX_FILE} bytes; reduce its size")]
    TooLarge(u64),
    /// The file is not valid UTF-8.
    #[error("invalid UTF-8 at byte {0}; save the file as UTF-8 text")]
    NotText(usize),
}

/// A file and the watch on its directory.
#[derive(Debug)]
pub struct WatchedFile {
    path: PathBuf,
    directory: PathBuf,
    watch: Watch,
}

#[derive(Debug)]
enum Watch {
    /// The watch starts at this time.
    Delayed(Instant),
    /// The directory exists and is watched.
    Directory(DirWatcher),
    /// The directory does not exist, so the nearest existing ancestor is watched.
    Ancestor(PathBuf, DirWatcher),
    /// No ancestor can be watched, so kubesup polls for the directory.
    Polling {
        /// The time of the next poll. Stored so that a repeatedly canceled wait still completes.
        poll_at: Option<Instant>,
        /// The current polling interval.
        interval: Duration,
    },
}

/// Maximum interval for polling a missing directory if inotify is unavailable. The interval doubles from
/// [`POLL_INTERVAL`].
///
/// A missing directory rarely appears later, and an idle process should sleep.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(64);

/// Maximum number of attempts to watch an ancestor before falling back to polling.
///
/// An attempt fails only if a directory is created or removed within microseconds.
const MAX_ATTEMPTS: usize = 100;

impl WatchedFile {
    /// Starts watching immediately.
    pub fn start(path: PathBuf) -> Self {
        let mut file = Self::start_late(path);
        file.watch_nearest();
        file
    }

    /// Starts watching after a short delay. A short-lived process then avoids the milliseconds that the kernel needs to
    /// release watches at exit.
    pub fn start_late(path: PathBuf) -> Self {
        Self {
            directory: path.parent().unwrap_or(Path::new("/")).to_owned(),
            path,
            watch: Watch::Delayed(Instant::now() + START_DELAY),
        }
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Waits until the file may have changed. The caller should then refresh the watch and read the file. Cancel-safe.
    pub async fn wait(&mut self) {
        match &mut self.watch {
            Watch::Directory(watcher) | Watch::Ancestor(_, watcher) => watcher.changed().await,
            Watch::Delayed(at) => tokio::time::sleep_until(*at).await,
            Watch::Polling { poll_at, interval } => {
                let at = *poll_at.get_or_insert_with(|| Instant::now() + *interval);
                tokio::time::sleep_until(at).await;
                *poll_at = None;
                *interval = (*interval * 2).min(MAX_POLL_INTERVAL);
            }
        }
    }

    /// Updates the watch after the directory or an ancestor was created or removed.
    pub fn refresh(&mut self) {
        match &self.watch {
            Watch::Directory(_) if self.directory.is_dir() => {}
            Watch::Ancestor(ancestor, _) if nearest(&self.directory).as_ref() == Some(ancestor) => {
            }
            Watch::Polling { .. } if !self.directory.is_dir() => {}
            _ => self.watch_nearest(),
        }
    }

    /// Watches the directory, or its nearest existing ancestor.
    fn watch_nearest(&mut self) {
        self.watch = Watch::polling();
        for _ in 0..MAX_ATTEMPTS {
            if self.directory.is_dir() {
                self.watch = Watch::Directory(DirWatcher::start(vec![self.directory.clone()]));
                return;
            }
            let ancestor = nearest(&self.directory);
            let watcher = ancestor.as_ref().and_then(|ancestor| {
                // Require inotify, because polling detects only files and not directories.
                DirWatcher::start_notified(vec![ancestor.clone()])
            });
            let (Some(ancestor), Some(watcher)) = (ancestor, watcher) else {
                return;
            };
            // A subdirectory may have appeared before the watch started.
            if nearest(&self.directory).as_ref() == Some(&ancestor) {
                self.watch = Watch::Ancestor(ancestor, watcher);
                return;
            }
        }
    }
}

impl Watch {
    fn polling() -> Watch {
        Watch::Polling {
            poll_at: None,
            interval: POLL_INTERVAL,
        }
    }
}

/// Returns the directory or its nearest existing ancestor.
fn nearest(directory: &Path) -> Option<PathBuf> {
    let mut all = directory.ancestors().map(|path| {
        let is_here = path.as_os_str().is_empty();
        if is_here { Path::new(".") } else { path }
    });
    all.find(|path| path.is_dir()).map(Path::to_owned)
}

/// Reads a text file, following symlinks. Returns `None` if the file does not exist.
pub fn read(path: &Path) -> Result<Option<String>, ReadError> {
    // Opening a named pipe would wait for a writer. Use `NONBLOCK`, because checking the file type first would be racy.
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = match rustix::fs::open(path, flags, Mode::empty()).map_err(io::Error::from) {
        Err(error) if is_absence(&error) => return Ok(None),
        Err(error) if error.raw_os_error() == Some(Errno::NXIO.raw_os_error()) => {
            return Err(ReadError::Kind);
        }
        file => fs::File::from(file?),
    };
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(ReadError::Kind);
    }
    if metadata.len() > MAX_FILE {
        return Err(ReadError::TooLarge(metadata.len()));
    }
    let mut bytes = Vec::new();
    // The file may grow during the read.
    file.take(MAX_FILE + 1).read_to_end(&mut bytes)?;
    let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    if length > MAX_FILE {
        return Err(ReadError::TooLarge(length));
    }
    String::from_utf8(bytes)
        .map(Some)
        .map_err(|error| ReadError::NotText(error.utf8_error().valid_up_to()))
}

fn is_absence(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
    )
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use tokio::time::timeout;

    use super::*;

    const LONG: Duration = Duration::from_secs(20);

    /// Waits for a change in the file's directory.
    async fn changed(file: &mut WatchedFile) {
        loop {
            let existed = matches!(file.watch, Watch::Directory(_));
            file.wait().await;
            file.refresh();
            if existed || matches!(file.watch, Watch::Directory(_)) {
                return;
            }
        }
    }

    /// Waits until the file has the expected content.
    async fn wait_for_content(file: &mut WatchedFile, text: Option<&str>) {
        let seen = timeout(LONG, async {
            while read(&file.path).unwrap().as_deref() != text {
                changed(file).await;
            }
        });
        assert!(seen.await.is_ok(), "{text:?} was not seen");
    }

    #[tokio::test]
    async fn late_start_delays_watch() {
        let temp_dir = tempfile::tempdir().unwrap();
        let mut file = WatchedFile::start_late(temp_dir.path().join("config/user.toml"));
        assert!(matches!(file.watch, Watch::Delayed(_)));
        timeout(LONG, file.wait()).await.unwrap();
        file.refresh();
        assert!(matches!(file.watch, Watch::Ancestor(..)));
    }

    #[tokio::test]
    async fn detects_creation_change_and_removal_with_directory() {
        let temp_dir = tempfile::tempdir().unwrap();
        let directory = temp_dir.path().join("config");
        let path = directory.join("user.toml");
        let mut file = WatchedFile::start(path.clone());
        assert_eq!(read(&file.path).unwrap(), None);
        fs::create_dir(&directory).unwrap();
        fs::write(&path, "a = 1").unwrap();
        wait_for_content(&mut file, Some("a = 1")).await;
        fs::write(&path, "a = 2").unwrap();
        wait_for_content(&mut file, Some("a = 2")).await;
        fs::remove_dir_all(&directory).unwrap();
        wait_for_content(&mut file, None).await;
        fs::create_dir(&directory).unwrap();
        fs::write(&path, "a = 3").unwrap();
        wait_for_content(&mut file, Some("a = 3")).await;
    }

    #[tokio::test]
    async fn detects_nested_directory_creation_without_polling() {
        let temp_dir = tempfile::tempdir().unwrap();
        let directory = temp_dir.path().join("user/demo/config");
        let mut file = WatchedFile::start(directory.join("user.toml"));
        let ancestor = |file: &WatchedFile| match &file.watch {
            Watch::Ancestor(ancestor, _) => ancestor.clone(),
            other => panic!("{other:?}"),
        };
        assert_eq!(ancestor(&file), temp_dir.path());
        fs::create_dir(temp_dir.path().join("user")).unwrap();
        // Each wait times out, because the file's directory does not exist yet.
        let mut waits = 0;
        while ancestor(&file) != temp_dir.path().join("user") {
            let soon = Duration::from_millis(20);
            assert!(timeout(soon, changed(&mut file)).await.is_err());
            waits += 1;
            assert!(waits < 1000, "the first directory was not seen");
        }
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("user.toml"), "a = 1").unwrap();
        wait_for_content(&mut file, Some("a = 1")).await;
        fs::remove_dir_all(temp_dir.path().join("user")).unwrap();
        wait_for_content(&mut file, None).await;
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("user.toml"), "a = 2").unwrap();
        wait_for_content(&mut file, Some("a = 2")).await;
    }

    /// Simulates a system without inotify.
    fn unwatched(path: PathBuf) -> WatchedFile {
        WatchedFile {
            watch: Watch::polling(),
            ..WatchedFile::start(path)
        }
    }

    #[tokio::test]
    async fn repeatedly_canceled_wait_still_completes() {
        let temp_dir = tempfile::tempdir().unwrap();
        let directory = temp_dir.path().join("config");
        let mut file = unwatched(directory.join("user.toml"));
        fs::create_dir(&directory).unwrap();
        let seen = timeout(LONG, async {
            while timeout(Duration::from_millis(100), changed(&mut file))
                .await
                .is_err()
            {}
        });
        assert!(seen.await.is_ok(), "the directory was not seen");
    }

    #[tokio::test(start_paused = true)]
    async fn polling_for_missing_directory_backs_off() {
        let temp_dir = tempfile::tempdir().unwrap();
        let directory = temp_dir.path().join("config");
        let mut file = unwatched(directory.join("user.toml"));
        assert!(
            timeout(Duration::from_secs(3600), changed(&mut file))
                .await
                .is_err()
        );
        assert!(
            matches!(file.watch, Watch::Polling { interval, .. } if interval == MAX_POLL_INTERVAL)
        );
        fs::create_dir(&directory).unwrap();
        assert!(timeout(MAX_POLL_INTERVAL, changed(&mut file)).await.is_ok());
        // An explicit refresh detects the directory immediately.
        let other = temp_dir.path().join("other");
        let mut file = unwatched(other.join("user.toml"));
        fs::create_dir(&other).unwrap();
        file.refresh();
        assert!(matches!(file.watch, Watch::Directory(_)));
    }

    #[tokio::test]
    async fn detects_every_config_map_swap() {
        let temp_dir = tempfile::tempdir().unwrap();
        let swap = |version: &str| {
            fs::create_dir(temp_dir.path().join(version)).unwrap();
            fs::write(temp_dir.path().join(version).join("user.toml"), version).unwrap();
            symlink(version, temp_dir.path().join("..data_tmp")).unwrap();
            fs::rename(
                temp_dir.path().join("..data_tmp"),
                temp_dir.path().join("..data"),
            )
            .unwrap();
        };
        swap("..1");
        symlink("..data/user.toml", temp_dir.path().join("user.toml")).unwrap();
        let mut file = WatchedFile::start(temp_dir.path().join("user.toml"));
        wait_for_content(&mut file, Some("..1")).await;
        for version in ["..2", "..3"] {
            swap(version);
            wait_for_content(&mut file, Some(version)).await;
        }
    }

    #[tokio::test]
    async fn rejects_special_binary_and_oversized_files() {
        let temp_dir = tempfile::tempdir().unwrap();
        let read = |name: &str| {
            let file = WatchedFile::start(temp_dir.path().join(name));
            read(&file.path).unwrap_err().to_string()
        };
        fs::create_dir(temp_dir.path().join("directory")).unwrap();
        fs::write(temp_dir.path().join("binary"), b"a\xff").unwrap();
        symlink("/dev/zero", temp_dir.path().join("zero")).unwrap();
        symlink("loop", temp_dir.path().join("loop")).unwrap();
        let (kind, mode) = (rustix::fs::FileType::Fifo, rustix::fs::Mode::RWXU);
        rustix::fs::mknodat(rustix::fs::CWD, temp_dir.path().join("pipe"), kind, mode, 0).unwrap();
        drop(std::os::unix::net::UnixListener::bind(temp_dir.path().join("socket")).unwrap());
        assert!(read("pipe").starts_with("not a regular file"));
        assert!(read("socket").starts_with("not a regular file"));
        let huge = fs::File::create(temp_dir.path().join("huge")).unwrap();
        huge.set_len(MAX_FILE + 1).unwrap();
        assert!(read("directory").starts_with("not a regular file"));
        assert!(read("zero").starts_with("not a regular file"));
        assert!(read("binary").starts_with("invalid UTF-8 at byte 1"));
        assert!(read("loop").contains("Too many levels of symbolic links"));
        assert!(read("huge").starts_with("the file has 1048577 bytes"));
    }
}
