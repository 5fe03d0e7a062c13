//! Owns one log file of a hook: it begins anew with each run, and is bounded. Never follows a link and never waits for what
//! somebody has put in its place, a named pipe for instance.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{
    AtFlags, FileType, Mode, OFlags, fchmod, fstat, openat, renameat, statat, unlinkat,
};
use rustix::io::Errno;

/// Who may read the log files of a hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    /// Everybody.
    All,
    /// We and our group: the hook knows values of Secrets.
    Few,
}

/// Bytes of one log file of a hook; the part before is kept beside it, as `NAME.1`.
///
/// Limit: more than a hook has to say in one run, and no disk is filled by one that prints without an end.
/// At it: it becomes `NAME.1` in place of the one before, and begins anew.
const MOST: u64 = 16 * 1024 * 1024;

/// An open log file.
#[derive(Debug)]
pub(super) struct LogFile {
    directory: OwnedFd,
    name: OsString,
    mode: Mode,
    file: File,
    /// A device keeps nothing.
    is_bounded: bool,
    written: u64,
}

impl LogFile {
    /// Makes it, or makes it empty. What is no plain file with this name alone is replaced.
    pub(super) fn open(path: &Path, readers: Readers) -> io::Result<LogFile> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(Errno::INVAL.into());
        };
        let mode = match readers {
            Readers::All => Mode::from_raw_mode(0o644),
            Readers::Few => Mode::from_raw_mode(0o640),
        };
        // The directory may be a link to a volume.
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = rustix::fs::open(parent, flags, Mode::empty())?;
        let file = create(&directory, name, mode)?;
        let is_bounded = file.metadata()?.is_file();
        if is_bounded {
            // The part before is of another run.
            let _ = unlinkat(&directory, before(name), AtFlags::empty());
        }
        Ok(LogFile {
            is_bounded,
            directory,
            name: name.to_owned(),
            mode,
            file,
            written: 0,
        })
    }

    /// Writes all of it, and begins anew where it would become too long.
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        if self.is_bounded && self.written > 0 && self.written.saturating_add(length) > MOST {
            renameat(
                &self.directory,
                &self.name,
                &self.directory,
                before(&self.name),
            )?;
            self.file = create(&self.directory, &self.name, self.mode)?;
            self.written = 0;
        }
        self.file.write_all(bytes)?;
        self.written += length;
        Ok(())
    }
}

/// `health-check.stdout.log.1`.
fn before(name: &OsStr) -> OsString {
    let mut before = name.to_owned();
    before.push(".1");
    before
}

/// Opens it for writing, empty.
fn create(directory: &OwnedFd, name: &OsStr, mode: Mode) -> io::Result<File> {
    // Non-blocking: the open of a pipe would wait for a reader. At the end: what the run before has left in the background may write
    // here still, and would go on where it was.
    let flags = OFlags::WRONLY
        | OFlags::CREATE
        | OFlags::APPEND
        | OFlags::NOFOLLOW
        | OFlags::NONBLOCK
        | OFlags::CLOEXEC;
    let first = Mode::RUSR | Mode::WUSR;
    let file = match openat(directory, name, flags, first) {
        Ok(file) => match what(&file)? {
            What::Plain => file,
            // It takes what is written, and keeps nothing that had to be bounded or hidden.
            What::Device => return Ok(file.into()),
            What::Foreign => replaced(directory, name, flags, first)?,
        },
        // A link; a pipe without a reader; a socket.
        Err(Errno::LOOP | Errno::NXIO) => replaced(directory, name, flags, first)?,
        Err(error) => return Err(error.into()),
    };
    // Before anything is in it. Of a file that belongs to somebody else this cannot be said.
    match fchmod(&file, mode) {
        Ok(()) | Err(Errno::PERM) => {}
        Err(error) => return Err(error.into()),
    }
    rustix::fs::ftruncate(&file, 0)?;
    Ok(file.into())
}

/// A new file in the place of a link, a pipe, a socket or a file with another name. Nothing else is ever taken away.
fn replaced(directory: &OwnedFd, name: &OsStr, flags: OFlags, mode: Mode) -> io::Result<OwnedFd> {
    let stat = statat(directory, name, AtFlags::SYMLINK_NOFOLLOW)?;
    let may_go = matches!(
        FileType::from_raw_mode(stat.st_mode),
        FileType::Symlink | FileType::Fifo | FileType::Socket | FileType::RegularFile
    );
    if !may_go {
        return Err(Errno::EXIST.into());
    }
    unlinkat(directory, name, AtFlags::empty())?;
    Ok(openat(directory, name, flags | OFlags::EXCL, mode)?)
}

enum What {
    /// A regular file that has no other name.
    Plain,
    /// `/dev/null`, where no log is wanted, or the like.
    Device,
    /// Somebody else's.
    Foreign,
}

fn what(file: &OwnedFd) -> io::Result<What> {
    let stat = fstat(file)?;
    Ok(match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile if stat.st_nlink == 1 => What::Plain,
        FileType::CharacterDevice => What::Device,
        _ => What::Foreign,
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
    fn it_begins_anew_and_only_few_may_read_what_knows_secrets() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("init.stdout.log");
        fs::write(&path, "from the run before").unwrap();
        LogFile::open(&path, Readers::All)
            .unwrap()
            .write(b"a")
            .unwrap();
        assert_eq!(
            (fs::read(&path).unwrap(), mode(&path)),
            (b"a".to_vec(), 0o644)
        );
        LogFile::open(&path, Readers::Few)
            .unwrap()
            .write(b"b")
            .unwrap();
        assert_eq!(
            (fs::read(&path).unwrap(), mode(&path)),
            (b"b".to_vec(), 0o640)
        );
    }

    #[test]
    fn what_the_run_before_still_says_leaves_no_hole_and_takes_nothing_away() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let mut before = LogFile::open(&path, Readers::All).unwrap();
        before.write(b"a longer text\n").unwrap();
        let mut now = LogFile::open(&path, Readers::All).unwrap();
        before.write(b"late\n").unwrap();
        now.write(b"new\n").unwrap();
        before.write(b"later\n").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"late\nnew\nlater\n");
    }

    #[test]
    fn whatever_is_in_its_place_is_replaced_and_never_waited_for_or_written_to() {
        let folder = tempfile::tempdir().unwrap();
        let other = folder.path().join("other");
        fs::write(&other, "theirs").unwrap();
        let path = folder.path().join("log");
        let pipe = |path: &Path| {
            rustix::fs::mknodat(rustix::fs::CWD, path, FileType::Fifo, Mode::RWXU, 0).unwrap();
        };
        let socket = |path: &Path| drop(std::os::unix::net::UnixListener::bind(path).unwrap());
        let link = |path: &Path| symlink(&other, path).unwrap();
        let hard = |path: &Path| fs::hard_link(&other, path).unwrap();
        let puts: [&dyn Fn(&Path); 4] = [&pipe, &socket, &link, &hard];
        for put in puts {
            put(&path);
            LogFile::open(&path, Readers::All)
                .unwrap()
                .write(b"x")
                .unwrap();
            assert_eq!(fs::read(&path).unwrap(), b"x");
            assert_eq!(fs::read(&other).unwrap(), b"theirs");
            fs::remove_file(&path).unwrap();
        }
        fs::create_dir(&path).unwrap();
        assert!(LogFile::open(&path, Readers::All).is_err());
    }

    #[test]
    #[ignore = "needs root: run make test"]
    fn a_device_is_written_and_never_taken_away_emptied_or_changed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("null");
        let null = rustix::fs::makedev(1, 3);
        let (kind, all) = (FileType::CharacterDevice, Mode::from_raw_mode(0o666));
        rustix::fs::mknodat(rustix::fs::CWD, &path, kind, all, null).expect("root");
        let before = mode(&path);
        let mut log = LogFile::open(&path, Readers::Few).unwrap();
        for _ in 0..3 {
            log.write(&vec![b'x'; usize::try_from(MOST).unwrap()])
                .unwrap();
        }
        let stat = rustix::fs::stat(&path).unwrap();
        assert!(FileType::from_raw_mode(stat.st_mode) == kind && stat.st_rdev == null);
        assert_eq!(mode(&path), before);
        assert!(!folder.path().join("null.1").exists());
    }

    #[test]
    fn a_run_that_prints_without_an_end_fills_two_files_and_no_disk() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let mut log = LogFile::open(&path, Readers::Few).unwrap();
        let chunk = vec![b'x'; 64 * 1024];
        for _ in 0..700 {
            log.write(&chunk).unwrap();
        }
        log.write(b"the end").unwrap();
        assert!(fs::read(&path).unwrap().ends_with(b"the end"));
        for (name, least) in [("log", 0), ("log.1", MOST - 64 * 1024)] {
            let path = folder.path().join(name);
            let length = fs::metadata(&path).unwrap().len();
            assert!((least..=MOST).contains(&length), "{name}: {length}");
            assert_eq!(mode(&path), 0o640);
        }
        LogFile::open(&path, Readers::Few).unwrap();
        assert!(!folder.path().join("log.1").exists(), "of another run");
    }
}
