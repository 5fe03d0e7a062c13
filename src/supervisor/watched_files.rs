//! Computes digests of the files under the paths of the `watch` setting, and reports when they change.
//!
//! Each scan runs on a short-lived thread. The content of a file is never parsed, stored or logged.

use std::collections::BTreeSet;
use std::fs::File;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use kubesup_os::blocking::Blocking;
use kubesup_os::files::trust;
use kubesup_os::files::watcher::DirWatcher;
use kubesup_settings::Files;
use kubesup_settings::ignored_files::is_ignored_file;
use rustix::fs::{Mode, OFlags};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};
use tracing::warn;
use walkdir::os::unix::MetadataExt as _;
use walkdir::{DirEntry, Metadata, WalkDir};

/// The maximum number of files and directories under one path of the `watch` setting.
///
/// A configuration volume has far fewer entries, and each directory needs an inotify watch. At the limit, kubesup logs
/// a warning and ignores the remaining entries.
const MAX_WATCHED_ENTRIES: usize = 1000;

/// The maximum size in bytes of a watched file whose content kubesup compares.
///
/// A ConfigMap or Secret holds at most 1 MiB. At the limit, kubesup compares the file's size and modification time
/// instead.
const MAX_WATCHED_BYTES: u64 = 4 * 1024 * 1024;

/// The interval between scans of the watched files if no change is notified.
///
/// Network and FUSE file systems do not report changes through inotify.
const RESCAN_INTERVAL: Duration = Duration::from_secs(60);

/// The time that the first start waits for the first scan of the watched files.
///
/// At the limit, kubesup logs a warning and starts the program. The files count as changed when the scan completes.
const SCAN_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay between a notification and the scan.
///
/// The kubelet updates a volume in several steps within this time. The delay also limits the rate of scans.
const SCAN_DELAY: Duration = Duration::from_millis(50);

/// The time for which changed files must stay unmodified before kubesup reports them.
///
/// A sidecar that writes a file in place can pause between its writes.
const QUIET_PERIOD: Duration = Duration::from_secs(1);

/// The maximum number of quiet periods that a change waits for.
///
/// A file that changes constantly must not hide a change to another file. At the limit, kubesup reports the files as
/// they are.
const MAX_QUIET_PERIODS: u32 = 10;

/// The digests of the watched files over time. The default value watches nothing.
#[derive(Default)]
pub(super) struct WatchedFiles(Option<BoxStream<'static, Arc<Files>>>);

impl WatchedFiles {
    /// Starts watching. [`next`](Self::next) first returns the initial digests.
    pub(super) fn start(paths: Vec<PathBuf>) -> Self {
        let mut scanner = Scanner {
            paths,
            ..Scanner::default()
        };
        scanner.spawn_scan();
        let next = |mut scanner: Scanner| async { Some((scanner.next().await, scanner)) };
        WatchedFiles(Some(stream::unfold(scanner, next).boxed()))
    }

    /// Waits until the digests change. Cancel-safe.
    pub(super) async fn next(&mut self) -> Arc<Files> {
        if let Some(changes) = &mut self.0
            && let Some(digests) = changes.next().await
        {
            return digests;
        }
        std::future::pending().await
    }
}

#[derive(Default)]
struct Scanner {
    paths: Vec<PathBuf>,
    /// The watch and its directories, unless a scan is running.
    watch: Option<(DirWatcher, Vec<PathBuf>)>,
    scanning: Blocking<(DirWatcher, Vec<PathBuf>, Scan)>,
    reported: Option<Arc<Files>>,
    /// The result of the last scan. Its warnings were already logged.
    last: Scan,
}

impl Scanner {
    async fn next(&mut self) -> Arc<Files> {
        let mut quiet_periods = 0;
        loop {
            let digests = match self.scanning.wait().await {
                Some(Ok((watcher, directories, scan))) => {
                    for error in scan.warnings.difference(&self.last.warnings) {
                        warn!(%error, "cannot watch a path; check the watch setting and the volume mounts");
                    }
                    // A directory that appeared during the scan has no watch yet, so scan again without waiting.
                    self.watch =
                        (directories == scan.directories).then_some((watcher, directories));
                    let is_settled = self.is_settled(&scan);
                    self.last = scan;
                    if !is_settled && quiet_periods < MAX_QUIET_PERIODS {
                        quiet_periods += 1;
                        sleep(QUIET_PERIOD).await;
                        self.spawn_scan();
                        continue;
                    }
                    quiet_periods = 0;
                    Arc::new(self.last.digests.clone())
                }
                Some(Err(error)) => {
                    warn!(%error, "cannot read the watched files");
                    if self.reported.is_some() {
                        sleep(SCAN_TIMEOUT).await;
                    }
                    self.reported.clone().unwrap_or_default()
                }
                None => {
                    if let Some((watcher, _)) = &mut self.watch {
                        let _no_notification = timeout(RESCAN_INTERVAL, watcher.changed()).await;
                    }
                    sleep(SCAN_DELAY).await;
                    self.spawn_scan();
                    continue;
                }
            };
            let previous = self.reported.replace(Arc::clone(&digests));
            if previous.as_ref() != Some(&digests) {
                return digests;
            }
        }
    }

    /// Returns whether a scan needs no further quiet period. The first scan delays the start, so it never waits.
    fn is_settled(&self, scan: &Scan) -> bool {
        let Some(reported) = &self.reported else {
            return true;
        };
        scan.digests == **reported
            || (scan.digests == self.last.digests && scan.modified == self.last.modified)
    }

    fn spawn_scan(&mut self) {
        let (paths, watch, runtime) = (self.paths.clone(), self.watch.take(), Handle::current());
        let scanning = Blocking::spawn("watch", move || {
            // The watcher uses the runtime's clock.
            let _clock = runtime.enter();
            // The watch must exist before the scan that is reported.
            let (watcher, directories) = watch.unwrap_or_else(|| {
                let directories = Scan::of(&paths).directories;
                (DirWatcher::start(directories.clone()), directories)
            });
            (watcher, directories, Scan::of(&paths))
        });
        self.scanning = scanning.with_timeout(SCAN_TIMEOUT);
    }
}

/// The result of reading the watched paths.
#[derive(Debug, Default)]
struct Scan {
    /// The digest of each regular file, by absolute path.
    digests: Files,
    /// The modification time of each regular file, which reveals a write that left the same content.
    modified: Vec<(i64, i64)>,
    /// The directories in which a relevant change can occur.
    directories: Vec<PathBuf>,
    warnings: BTreeSet<String>,
}

impl Scan {
    fn of(paths: &[PathBuf]) -> Scan {
        let mut scan = Scan::default();
        for path in paths {
            scan.add(path);
        }
        scan.directories.sort();
        scan.directories.dedup();
        scan
    }

    fn add(&mut self, path: &Path) {
        let nearest = path.ancestors().find(|path| path.is_dir());
        self.directories.extend(nearest.map(Path::to_owned));
        let walk = WalkDir::new(path).follow_links(true).sort_by_file_name();
        let mut entries = walk.into_iter().filter_entry(is_visible);
        for _ in 0..MAX_WATCHED_ENTRIES {
            let Some(entry) = entries.next() else { return };
            // The names are public, so the program must not choose which directories root lists.
            if let Ok(entry) = &entry
                && let Err(shared) = trust::check_confined(entry.path())
            {
                self.warnings.insert(format!(
                    "{} does not resolve inside {}, which a user other than root can modify",
                    entry.path().display(),
                    shared.display()
                ));
                if entry.file_type().is_dir() {
                    entries.skip_current_dir();
                }
                continue;
            }
            match entry.and_then(|entry| Ok((entry.metadata()?, entry.into_path()))) {
                Ok((metadata, path)) if metadata.is_dir() => self.directories.push(path),
                Ok((metadata, path)) if metadata.is_file() => {
                    let digest = digest(&path, &metadata);
                    self.digests.insert(path.display().to_string(), digest);
                    self.modified
                        .push((metadata.mtime(), metadata.mtime_nsec()));
                }
                Ok(_) => {}
                Err(error) => {
                    // A link to an ancestor is first listed as a directory.
                    self.directories
                        .pop_if(|it| error.loop_ancestor().is_some() && error.path() == Some(it));
                    self.warnings.insert(error.to_string());
                }
            }
        }
        if entries.next().is_some() {
            self.warnings.insert(format!(
                "{} has more than {MAX_WATCHED_ENTRIES} entries, so kubesup ignores the rest",
                path.display()
            ));
        }
    }
}

/// Returns whether an entry under a watched path is compared.
fn is_visible(entry: &DirEntry) -> bool {
    if entry.depth() == 0 {
        return true;
    }
    let name = entry.file_name().to_string_lossy();
    if name.starts_with("..") || is_ignored_file(&name) {
        return false;
    }
    // The content of a ConfigMap or Secret volume consists of links into `..data`. Any other entry is another mount.
    let data = entry.path().with_file_name("..data");
    entry.path_is_symlink() || data.symlink_metadata().is_err()
}

/// Returns a digest of the content, or of the metadata if the file is too large or only the program can read it.
fn digest(path: &Path, metadata: &Metadata) -> String {
    let read = || -> io::Result<Vec<u8>> {
        // The file may have become a named pipe.
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        let mut content = Vec::new();
        file.take(MAX_WATCHED_BYTES).read_to_end(&mut content)?;
        Ok(content)
    };
    let mut hasher = DefaultHasher::new();
    match (metadata.len() <= MAX_WATCHED_BYTES).then(read) {
        Some(Ok(content)) => content.hash(&mut hasher),
        _ => (metadata.len(), metadata.mtime(), metadata.mtime_nsec()).hash(&mut hasher),
    }
    format!("{:016x}", hasher.finish())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use rustix::fs::{CWD, FileType, mknodat};

    use super::*;

    #[test]
    fn scan_skips_pipes_cycles_and_hidden_versions() {
        let root = tempfile::tempdir().expect("a directory");
        let at = |name: &str| root.path().join(name);
        fs::create_dir(at("..1")).expect("a directory");
        fs::write(at("..1/a"), "1").expect("a file");
        fs::write(at(".a.swp"), "1").expect("a file");
        symlink("..1/a", at("a")).expect("a link");
        symlink(".", at("cycle")).expect("a link");
        mknodat(CWD, at("pipe"), FileType::Fifo, Mode::RWXU, 0).expect("a pipe");

        let scan = Scan::of(&[root.path().to_owned()]);

        let paths: Vec<_> = scan.digests.keys().map(PathBuf::from).collect();
        assert_eq!(paths, [at("a")]);
        assert_eq!(scan.directories, [root.path()]);
        assert_eq!(scan.warnings.len(), 1, "{scan:?}");
    }

    #[test]
    fn scan_stops_at_entry_limit_and_detects_large_file_change() {
        let root = tempfile::tempdir().expect("a directory");
        for number in 0..MAX_WATCHED_ENTRIES {
            fs::write(root.path().join(number.to_string()), "").expect("a file");
        }
        let scan_with = |length| {
            let file = File::create(root.path().join("0")).expect("a file");
            file.set_len(length).expect("a sparse file");
            Scan::of(&[root.path().to_owned()])
        };
        let scan = scan_with(1 << 32);
        // The directory is an entry too.
        assert_eq!(scan.digests.len(), MAX_WATCHED_ENTRIES - 1);
        assert_eq!(scan.warnings.len(), 1);
        assert_ne!(scan.digests, scan_with((1 << 32) + 1).digests);
    }
}
