//! Writes a size-limited hook log file, which is truncated for each run.
//!
//! The file is opened without following a symlink or blocking on a named pipe.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{
    AtFlags, FileType, Mode, OFlags, fchmod, fstat, openat, renameat, statat, unlinkat,
};
use rustix::io::Errno;

/// The mode of every log file. Other users may not read it, because a hook can print any Secret of the container.
const MODE: Mode = Mode::from_raw_mode(0o640);

/// Maximum size of a hook log file, in bytes.
///
/// The file usually counts toward the container's memory. At the limit, it is rotated to `NAME.1`, which replaces the
/// previous `NAME.1`.
const MAX_LOG_BYTES: u64 = 1024 * 1024;

/// An open log file.
#[derive(Debug)]
pub(super) struct LogFile {
    directory: OwnedFd,
    name: OsString,
    file: File,
    /// False for a device, which needs no rotation.
    is_bounded: bool,
    written: u64,
}

impl LogFile {
    /// Creates or truncates the file. Replaces a symlink, hard link, named pipe or socket at the path.
    pub(super) fn open(path: &Path) -> io::Result<LogFile> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(Errno::INVAL.into());
        };
        // The directory may be a symlink to a volume.
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = rustix::fs::open(parent, flags, Mode::empty())?;
        let file = create(&directory, name)?;
        let is_bounded = file.metadata()?.is_file();
        if is_bounded {
            // The rotated file belongs to a previous run.
            let _ = unlinkat(&directory, previous(name), AtFlags::empty());
        }
        Ok(LogFile {
            is_bounded,
            directory,
            name: name.to_owned(),
            file,
            written: 0,
        })
    }

    /// Writes all bytes, and first rotates the file if it would exceed the size limit.
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        if self.is_bounded
            && self.written > 0
            && self.written.saturating_add(length) > MAX_LOG_BYTES
        {
            renameat(
                &self.directory,
                &self.name,
                &self.directory,
                previous(&self.name),
            )?;
            self.file = create(&self.directory, &self.name)?;
            self.written = 0;
        }
        self.file.write_all(bytes)?;
        self.written += length;
        Ok(())
    }
}

/// Returns the name of the rotated file, such as `health-check.stdout.log.1`.
fn previous(name: &OsStr) -> OsString {
    let mut previous = name.to_owned();
    previous.push(".1");
    previous
}

/// Opens the file for writing and truncates it.
fn create(directory: &OwnedFd, name: &OsStr) -> io::Result<File> {
    // `NONBLOCK`: opening a named pipe would wait for a reader. `APPEND`: a background process of the previous run may
    // still write here, and would continue at its old offset.
    let flags = OFlags::WRONLY
        | OFlags::CREATE
        | OFlags::APPEND
        | OFlags::NOFOLLOW
        | OFlags::NONBLOCK
        | OFlags::CLOEXEC;
    let first = Mode::RUSR | Mode::WUSR;
    let file = match openat(directory, name, flags, first) {
        Ok(file) => match file_kind(&file)? {
            FileKind::Plain => file,
            // A device stores no data, so it needs no size limit or mode.
            FileKind::Device => return Ok(file.into()),
            FileKind::Foreign => replaced(directory, name, flags, first)?,
        },
        // A symlink, a named pipe without a reader, or a socket.
        Err(Errno::LOOP | Errno::NXIO) => replaced(directory, name, flags, first)?,
        Err(error) => return Err(error.into()),
    };
    // Truncate first, so that the new mode never exposes the content of a file that another user moved here.
    rustix::fs::ftruncate(&file, 0)?;
    // Set the mode before writing. This fails if another user owns the file.
    match fchmod(&file, MODE) {
        Ok(()) | Err(Errno::PERM) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(file.into())
}

/// Replaces a symlink, named pipe, socket or hard link with a new file. Fails for other file types.
fn replaced(directory: &OwnedFd, name: &OsStr, flags: OFlags, mode: Mode) -> io::Result<OwnedFd> {
    let stat = statat(directory, name, AtFlags::SYMLINK_NOFOLLOW)?;
    let is_replaceable = matches!(
        FileType::from_raw_mode(stat.st_mode),
        FileType::Symlink | FileType::Fifo | FileType::Socket | FileType::RegularFile
    );
    if !is_replaceable {
        return Err(Errno::EXIST.into());
    }
    unlinkat(directory, name, AtFlags::empty())?;
    Ok(openat(directory, name, flags | OFlags::EXCL, mode)?)
}

enum FileKind {
    /// A regular file without other hard links.
    Plain,
    /// A character device, such as `/dev/null` to disable the log.
    Device,
    /// Any other file, which kubesup did not create.
    Foreign,
}

fn file_kind(file: &OwnedFd) -> io::Result<FileKind> {
    let stat = fstat(file)?;
    Ok(match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile if stat.st_nlink == 1 => FileKind::Plain,
        FileType::CharacterDevice => FileKind::Device,
        _ => FileKind::Foreign,
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o7777
    }

    #[test]
    fn open_truncates_file_and_sets_mode() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("init.stdout.log");
        fs::write(&path, "from the run before").unwrap();
        LogFile::open(&path).unwrap().write(b"a").unwrap();
        assert_eq!(
            (fs::read(&path).unwrap(), mode(&path)),
            (b"a".to_vec(), 0o640)
        );
    }

    #[test]
    fn late_output_of_previous_run_is_appended() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut previous = LogFile::open(&path).unwrap();
        previous.write(b"a longer text\n").unwrap();
        let mut now = LogFile::open(&path).unwrap();
        previous.write(b"late\n").unwrap();
        now.write(b"new\n").unwrap();
        previous.write(b"later\n").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"late\nnew\nlater\n");
    }

    #[test]
    fn replaces_links_pipes_and_sockets() {
        let dir = tempfile::tempdir().unwrap();
        let other = dir.path().join("other");
        fs::write(&other, "theirs").unwrap();
        let path = dir.path().join("log");
        let pipe = |path: &Path| {
            rustix::fs::mknodat(rustix::fs::CWD, path, FileType::Fifo, Mode::RWXU, 0).unwrap();
        };
        let socket = |path: &Path| drop(std::os::unix::net::UnixListener::bind(path).unwrap());
        let link = |path: &Path| symlink(&other, path).unwrap();
        let hard = |path: &Path| fs::hard_link(&other, path).unwrap();
        let puts: [&dyn Fn(&Path); 4] = [&pipe, &socket, &link, &hard];
        for put in puts {
            put(&path);
            LogFile::open(&path).unwrap().write(b"x").unwrap();
            assert_eq!(fs::read(&path).unwrap(), b"x");
            assert_eq!(fs::read(&other).unwrap(), b"theirs");
            fs::remove_file(&path).unwrap();
        }
        fs::create_dir(&path).unwrap();
        assert!(LogFile::open(&path).is_err());
    }

    #[test]
    #[ignore = "needs root: run make test-system"]
    fn device_is_written_but_not_modified() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("null");
        let null = rustix::fs::makedev(1, 3);
        let (kind, all) = (FileType::CharacterDevice, Mode::from_raw_mode(0o666));
        rustix::fs::mknodat(rustix::fs::CWD, &path, kind, all, null).expect("root");
        let previous = mode(&path);
        let mut log = LogFile::open(&path).unwrap();
        for _ in 0..3 {
            log.write(&vec![b'x'; usize::try_from(MAX_LOG_BYTES).unwrap()])
                .unwrap();
        }
        let stat = rustix::fs::stat(&path).unwrap();
        assert!(FileType::from_raw_mode(stat.st_mode) == kind && stat.st_rdev == null);
        assert_eq!(mode(&path), previous);
        assert!(!dir.path().join("null.1").exists());
    }

    #[test]
    fn endless_output_rotates_between_two_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = LogFile::open(&path).unwrap();
        let chunk = vec![b'x'; 64 * 1024];
        for _ in 0..700 {
            log.write(&chunk).unwrap();
        }
        log.write(b"the end").unwrap();
        assert!(fs::read(&path).unwrap().ends_with(b"the end"));
        for (name, least) in [("log", 0), ("log.1", MAX_LOG_BYTES - 64 * 1024)] {
            let path = dir.path().join(name);
            let length = fs::metadata(&path).unwrap().len();
            assert!(
                (least..=MAX_LOG_BYTES).contains(&length),
                "{name}: {length}"
            );
            assert_eq!(mode(&path), 0o640);
        }
        LogFile::open(&path).unwrap();
        assert!(
            !dir.path().join("log.1").exists(),
            "the rotated file of the previous run is removed"
        );
    }
}
