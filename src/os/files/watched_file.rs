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

use super::watching::{LATE, POLL_INTERVAL, Watching};

/// Maximum size of `user.toml`, in bytes.
///
/// Rationale: matches the API server's size limit for a ConfigMap.
/// At the limit: kubesup does not read the file and reports its size in an error.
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
    Later(Instant),
    /// The directory exists and is watched.
    Directory(Watching),
    /// The directory does not exist, so the nearest existing ancestor is watched.
    Above(PathBuf, Watching),
    /// No ancestor can be watched, so kubesup polls for the directory.
    Nothing {
        /// The time of the next poll. Stored so that a repeatedly canceled wait still completes.
        look_at: Option<Instant>,
        /// The current polling interval.
        pause: Duration,
    },
}

/// Maximum interval for polling a missing directory if inotify is unavailable. The interval doubles from
/// [`POLL_INTERVAL`].
///
/// Rationale: a missing directory rarely appears later, and an idle process should sleep.
const LONGEST_PAUSE: Duration = Duration::from_secs(64);

/// Maximum number of attempts to watch an ancestor before falling back to polling.
///
/// Rationale: an attempt fails only if a directory is created or removed within microseconds.
const TRIES: usize = 100;

impl WatchedFile {
    /// Starts watching immediately.
    pub fn start(path: PathBuf) -> Self {
        let mut file = Self::start_late(path);
        file.watch_above();
        file
    }

    /// Starts watching after a short delay. A short-lived process then avoids the milliseconds that the kernel needs to
    /// release watches at exit.
    pub fn start_late(path: PathBuf) -> Self {
        Self {
            directory: path.parent().unwrap_or(Path::new("/")).to_owned(),
            path,
            watch: Watch::Later(Instant::now() + LATE),
        }
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Waits until the file may have changed. The caller should then refresh the watch and read the file. Cancel-safe.
    pub async fn wait(&mut self) {
        match &mut self.watch {
            Watch::Directory(watching) | Watch::Above(_, watching) => watching.changed().await,
            Watch::Later(at) => tokio::time::sleep_until(*at).await,
            Watch::Nothing { look_at, pause } => {
                let at = *look_at.get_or_insert_with(|| Instant::now() + *pause);
                tokio::time::sleep_until(at).await;
                *look_at = None;
                *pause = (*pause * 2).min(LONGEST_PAUSE);
            }
        }
    }

    /// Updates the watch after the directory or an ancestor was created or removed.
    pub fn look(&mut self) {
        match &self.watch {
            Watch::Directory(_) if self.directory.is_dir() => {}
            Watch::Above(above, _) if nearest(&self.directory).as_ref() == Some(above) => {}
            Watch::Nothing { .. } if !self.directory.is_dir() => {}
            _ => self.watch_above(),
        }
    }

    /// Watches the directory, or its nearest existing ancestor.
    fn watch_above(&mut self) {
        self.watch = Watch::nothing();
        for _ in 0..TRIES {
            if self.directory.is_dir() {
                self.watch = Watch::Directory(Watching::start(vec![self.directory.clone()]));
                return;
            }
            let above = nearest(&self.directory);
            let watching = above.as_ref().and_then(|above| {
                // Require inotify, because polling detects only files and not directories.
                Watching::start_notified(vec![above.clone()])
            });
            let (Some(above), Some(watching)) = (above, watching) else {
                return;
            };
            // A subdirectory may have appeared before the watch started.
            if nearest(&self.directory).as_ref() == Some(&above) {
                self.watch = Watch::Above(above, watching);
                return;
            }
        }
    }
}

impl Watch {
    fn nothing() -> Watch {
        Watch::Nothing {
            look_at: None,
            pause: POLL_INTERVAL,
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
            let was_there = matches!(file.watch, Watch::Directory(_));
            file.wait().await;
            file.look();
            if was_there || matches!(file.watch, Watch::Directory(_)) {
                return;
            }
        }
    }

    /// Waits until the file has the expected content.
    async fn see(file: &mut WatchedFile, text: Option<&str>) {
        let seen = timeout(LONG, async {
            while read(&file.path).unwrap().as_deref() != text {
                changed(file).await;
            }
        });
        assert!(seen.await.is_ok(), "{text:?} was not seen");
    }

    #[tokio::test]
    async fn late_start_delays_watch() {
        let folder = tempfile::tempdir().unwrap();
        let mut file = WatchedFile::start_late(folder.path().join("config/user.toml"));
        assert!(matches!(file.watch, Watch::Later(_)));
        timeout(LONG, file.wait()).await.unwrap();
        file.look();
        assert!(matches!(file.watch, Watch::Above(..)));
    }

    #[tokio::test]
    async fn detects_creation_change_and_removal_with_directory() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("config");
        let path = directory.join("user.toml");
        let mut file = WatchedFile::start(path.clone());
        assert_eq!(read(&file.path).unwrap(), None);
        fs::create_dir(&directory).unwrap();
        fs::write(&path, "a = 1").unwrap();
        see(&mut file, Some("a = 1")).await;
        fs::write(&path, "a = 2").unwrap();
        see(&mut file, Some("a = 2")).await;
        fs::remove_dir_all(&directory).unwrap();
        see(&mut file, None).await;
        fs::create_dir(&directory).unwrap();
        fs::write(&path, "a = 3").unwrap();
        see(&mut file, Some("a = 3")).await;
    }

    #[tokio::test]
    async fn detects_nested_directory_creation_without_polling() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("user/demo/config");
        let mut file = WatchedFile::start(directory.join("user.toml"));
        let above = |file: &WatchedFile| match &file.watch {
            Watch::Above(above, _) => above.clone(),
            other => panic!("{other:?}"),
        };
        assert_eq!(above(&file), folder.path());
        fs::create_dir(folder.path().join("user")).unwrap();
        // Each wait times out, because the file's directory does not exist yet.
        let mut waits = 0;
        while above(&file) != folder.path().join("user") {
            let soon = Duration::from_millis(20);
            assert!(timeout(soon, changed(&mut file)).await.is_err());
            waits += 1;
            assert!(waits < 1000, "the first directory was not seen");
        }
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("user.toml"), "a = 1").unwrap();
        see(&mut file, Some("a = 1")).await;
        fs::remove_dir_all(folder.path().join("user")).unwrap();
        see(&mut file, None).await;
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("user.toml"), "a = 2").unwrap();
        see(&mut file, Some("a = 2")).await;
    }

    /// Simulates a system without inotify.
    fn unwatched(path: PathBuf) -> WatchedFile {
        WatchedFile {
            watch: Watch::nothing(),
            ..WatchedFile::start(path)
        }
    }

    #[tokio::test]
    async fn repeatedly_canceled_wait_still_completes() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("config");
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
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("config");
        let mut file = unwatched(directory.join("user.toml"));
        assert!(
            timeout(Duration::from_secs(3600), changed(&mut file))
                .await
                .is_err()
        );
        assert!(matches!(file.watch, Watch::Nothing { pause, .. } if pause == LONGEST_PAUSE));
        fs::create_dir(&directory).unwrap();
        assert!(timeout(LONGEST_PAUSE, changed(&mut file)).await.is_ok());
        // An explicit refresh detects the directory immediately.
        let other = folder.path().join("other");
        let mut file = unwatched(other.join("user.toml"));
        fs::create_dir(&other).unwrap();
        file.look();
        assert!(matches!(file.watch, Watch::Directory(_)));
    }

    #[tokio::test]
    async fn detects_every_config_map_swap() {
        let folder = tempfile::tempdir().unwrap();
        let swap = |version: &str| {
            fs::create_dir(folder.path().join(version)).unwrap();
            fs::write(folder.path().join(version).join("user.toml"), version).unwrap();
            symlink(version, folder.path().join("..data_tmp")).unwrap();
            fs::rename(
                folder.path().join("..data_tmp"),
                folder.path().join("..data"),
            )
            .unwrap();
        };
        swap("..1");
        symlink("..data/user.toml", folder.path().join("user.toml")).unwrap();
        let mut file = WatchedFile::start(folder.path().join("user.toml"));
        see(&mut file, Some("..1")).await;
        for version in ["..2", "..3"] {
            swap(version);
            see(&mut file, Some(version)).await;
        }
    }

    #[tokio::test]
    async fn rejects_special_binary_and_oversized_files() {
        let folder = tempfile::tempdir().unwrap();
        let read = |name: &str| {
            let file = WatchedFile::start(folder.path().join(name));
            read(&file.path).unwrap_err().to_string()
        };
        fs::create_dir(folder.path().join("directory")).unwrap();
        fs::write(folder.path().join("binary"), b"a\xff").unwrap();
        symlink("/dev/zero", folder.path().join("zero")).unwrap();
        symlink("loop", folder.path().join("loop")).unwrap();
        let (kind, mode) = (rustix::fs::FileType::Fifo, rustix::fs::Mode::RWXU);
        rustix::fs::mknodat(rustix::fs::CWD, folder.path().join("pipe"), kind, mode, 0).unwrap();
        drop(std::os::unix::net::UnixListener::bind(folder.path().join("socket")).unwrap());
        assert!(read("pipe").starts_with("not a regular file"));
        assert!(read("socket").starts_with("not a regular file"));
        let huge = fs::File::create(folder.path().join("huge")).unwrap();
        huge.set_len(MAX_FILE + 1).unwrap();
        assert!(read("directory").starts_with("not a regular file"));
        assert!(read("zero").starts_with("not a regular file"));
        assert!(read("binary").starts_with("invalid UTF-8 at byte 1"));
        assert!(read("loop").contains("Too many levels of symbolic links"));
        assert!(read("huge").starts_with("the file has 1048577 bytes"));
    }
}
