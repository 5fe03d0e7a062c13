//! File operations relative to an open service directory.
//!
//! Each path component is opened relative to its parent without following symlinks, so another process cannot redirect
//! an operation.

use std::fs::{DirBuilder, File, Permissions};
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, fchown};
use std::path::PathBuf;

use rustix::fs::{
    AtFlags, Dir, FileType, FlockOperation, Mode, OFlags, fchmod, flock, fstat, linkat, mkdirat,
    openat, readlinkat, renameat, statat, unlinkat,
};
use rustix::io::Errno;

use super::attributes::{Attributes, Readers};
use super::{FilesError, Owner, SERVICE_DIRECTORY, SUPERVISOR_DIRECTORY, aside, atomic};

pub(super) const DIRECTORY: OFlags = OFlags::RDONLY
    .union(OFlags::DIRECTORY)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::CLOEXEC);

/// An open directory and its path for error messages.
#[derive(Debug)]
pub(super) struct Tree {
    path: PathBuf,
    top: OwnedFd,
    owner: Option<Owner>,
}

impl Tree {
    /// Opens the directory, and creates it and its parents if they are missing.
    pub(super) fn open(path: PathBuf, owner: Option<Owner>, mode: u32) -> Result<Self, FilesError> {
        let failed = |source| FilesError::Io {
            action: "create directory",
            path: path.clone(),
            source,
        };
        if let Some(parent) = path.parent() {
            DirBuilder::new()
                .recursive(true)
                .mode(mode)
                .create(parent)
                .map_err(failed)?;
        }
        match DirBuilder::new().mode(mode).create(&path) {
            Ok(()) => {
                // Preserve the setgid bit inherited from the parent directory.
                let found = path.metadata().map_err(failed)?;
                let mode = mode | found.permissions().mode() & super::SETGID;
                std::fs::set_permissions(&path, Permissions::from_mode(mode)).map_err(failed)?;
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(failed(error)),
        }
        // The operator chooses the root, so this path can be a symlink.
        let flags = DIRECTORY.difference(OFlags::NOFOLLOW);
        let top =
            rustix::fs::open(&path, flags, Mode::empty()).map_err(|error| failed(error.into()))?;
        Ok(Self { path, top, owner })
    }

    /// Opens the directory if it exists.
    pub(super) fn existing(path: PathBuf) -> Result<Option<Self>, FilesError> {
        let flags = DIRECTORY.difference(OFlags::NOFOLLOW);
        let owner = None;
        match rustix::fs::open(&path, flags, Mode::empty()) {
            Ok(top) => Ok(Some(Self { path, top, owner })),
            Err(Errno::NOENT) => Ok(None),
            Err(error) => Err(FilesError::Io {
                action: "open directory",
                path,
                source: error.into(),
            }),
        }
    }

    /// Takes an exclusive lock on the directory without blocking.
    pub(super) fn lock(&self) -> Result<(), Errno> {
        flock(&self.top, FlockOperation::NonBlockingLockExclusive)
    }

    /// Returns the full path of an entry, for messages and for callers that open the entry directly.
    pub(super) fn path(&self, relative: &str) -> PathBuf {
        self.path.join(relative)
    }

    /// Returns the owner for the service's files.
    pub(super) fn owner(&self) -> Option<Owner> {
        self.owner
    }

    /// Wraps an I/O error with the action and the full path.
    pub(super) fn failed(
        &self,
        action: &'static str,
        relative: &str,
        source: impl Into<io::Error>,
    ) -> FilesError {
        FilesError::Io {
            action,
            path: self.path(relative),
            source: source.into(),
        }
    }

    /// Like [`Self::create_directories`], with the mode and the owner that the path has in a service directory.
    pub(super) fn create_service_directory(
        &self,
        relative: &str,
        readers: Readers,
    ) -> Result<OwnedFd, FilesError> {
        let (mode, owner) = match relative {
            "hooks" | "logs" => (SUPERVISOR_DIRECTORY, None),
            "data" | "static" | "var" => (SERVICE_DIRECTORY, self.owner),
            _ => (readers.directory_mode(), self.owner),
        };
        self.create_directories(relative, mode, owner)
    }

    /// Opens a directory, and creates missing path components with this mode and owner.
    pub(super) fn create_directories(
        &self,
        relative: &str,
        mode: u32,
        owner: Option<Owner>,
    ) -> Result<OwnedFd, FilesError> {
        let mut directory = self
            .directory("")
            .map_err(|error| self.failed("open directory", "", error))?;
        for (at, part) in parts(relative) {
            let failed = |error: io::Error| self.failed("create directory", at, error);
            let is_new = match mkdirat(&directory, part, Mode::RWXU) {
                Ok(()) => true,
                Err(Errno::EXIST) => false,
                Err(error) => return Err(failed(error.into())),
            };
            directory =
                openat(&directory, part, DIRECTORY, Mode::empty()).map_err(
                    |error| match error {
                        Errno::NOTDIR | Errno::LOOP => FilesError::NotDirectory {
                            path: self.path(at),
                        },
                        _ => failed(error.into()),
                    },
                )?;
            if is_new {
                init_directory(&directory, mode, owner).map_err(failed)?;
            }
        }
        Ok(directory)
    }

    /// Returns whether a directory exists, without following symlinks.
    pub(super) fn has_directory(&self, relative: &str) -> bool {
        self.directory(relative).is_ok()
    }

    /// Returns whether a top-level name resolves to a directory, following symlinks. Fails for any other file type.
    pub(super) fn resolves_to_directory(&self, name: &str) -> Result<bool, FilesError> {
        match statat(&self.top, name, AtFlags::empty()) {
            Ok(stat) if FileType::from_raw_mode(stat.st_mode).is_dir() => Ok(true),
            Ok(_) => Err(FilesError::NotDirectory {
                path: self.path(name),
            }),
            Err(Errno::NOENT) => Ok(false),
            Err(error) => Err(self.failed("open directory", name, error)),
        }
    }

    /// Returns whether a non-directory, such as a file or symlink, exists. Does not follow symlinks.
    pub(super) fn has_file(&self, relative: &str) -> bool {
        let (parent, name) = split(relative);
        self.directory(parent)
            .and_then(|directory| statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW))
            .is_ok_and(|stat| !FileType::from_raw_mode(stat.st_mode).is_dir())
    }

    /// Reads up to `wanted + 1` bytes of a regular file, which is enough for a comparison. Returns `None` if the file
    /// is missing, inaccessible or not a regular file.
    pub(super) fn read(
        &self,
        relative: &str,
        wanted: usize,
    ) -> Result<Option<Vec<u8>>, FilesError> {
        let (parent, name) = split(relative);
        // Without `NONBLOCK`, opening a named pipe would wait for a writer.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = match self
            .directory(parent)
            .and_then(|directory| openat(directory, name, flags, Mode::empty()))
        {
            Ok(file) => file,
            Err(
                Errno::NOENT
                | Errno::NOTDIR
                | Errno::LOOP
                | Errno::ACCESS
                | Errno::PERM
                | Errno::NXIO,
            ) => {
                return Ok(None);
            }
            Err(error) => return Err(self.failed("read file", relative, error)),
        };
        let stat = fstat(&file).map_err(|error| self.failed("read file", relative, error))?;
        if !FileType::from_raw_mode(stat.st_mode).is_file() {
            return Ok(None);
        }
        let size = usize::try_from(stat.st_size).unwrap_or_default();
        let mut bytes = Vec::with_capacity(size.min(wanted).saturating_add(1));
        let limit = u64::try_from(wanted).unwrap_or(u64::MAX).saturating_add(1);
        File::from(file)
            .take(limit)
            .read_to_end(&mut bytes)
            .map_err(|error| self.failed("read file", relative, error))?;
        Ok(Some(bytes))
    }

    /// Returns the mode and the owner of a regular file, without following symlinks. Omits the setuid, setgid and
    /// sticky bits.
    pub(super) fn attributes(&self, relative: &str) -> Option<Attributes> {
        let (parent, name) = split(relative);
        let found = self
            .directory(parent)
            .and_then(|directory| statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW))
            .ok()?;
        if !FileType::from_raw_mode(found.st_mode).is_file() {
            return None;
        }
        #[allow(clippy::useless_conversion, reason = "the mode has 16 bits on macOS")]
        Some(Attributes {
            mode: u32::from(found.st_mode) & 0o777,
            owner: Owner {
                uid: found.st_uid,
                gid: found.st_gid,
            },
        })
    }

    /// Atomically replaces a top-level file.
    pub(super) fn replace(&self, name: &str, content: &[u8], mode: u32) -> Result<(), FilesError> {
        self.replace_as(name, content, mode, None)
    }

    /// Atomically replaces a top-level file and sets its owner.
    pub(super) fn replace_as(
        &self,
        name: &str,
        content: &[u8],
        mode: u32,
        owner: Option<Owner>,
    ) -> Result<(), FilesError> {
        self.directory("")
            .map_err(io::Error::from)
            .and_then(|top| Ok(atomic::stage(&top, name, content, mode, owner)?.commit()?))
            .map_err(|error| self.failed("write file", name, error))
    }

    /// Replaces a file with the entry `temporary` of the same directory.
    pub(super) fn rename(&self, temporary: &str, relative: &str) -> Result<(), FilesError> {
        let (parent, name) = split(relative);
        self.directory(parent)
            .and_then(|directory| renameat(&directory, temporary, &directory, name))
            .map_err(|error| self.failed("replace file", relative, error))
    }

    /// Gives a file or a directory a hidden name in the same directory.
    pub(super) fn move_aside(&self, relative: &str) -> Result<(), FilesError> {
        let (parent, name) = split(relative);
        self.directory(parent)
            .and_then(|it| aside::move_aside(&it, name.as_ref(), &self.path(relative)))
            .map_err(|error| self.failed("rename", relative, error))
    }

    /// Creates a hard link in an existing directory, without following symlinks.
    pub(super) fn hard_link(&self, from: &str, to: &str) -> Result<(), Errno> {
        let ((from, from_name), (to, to_name)) = (split(from), split(to));
        let (from, to) = (self.directory(from)?, self.directory(to)?);
        linkat(from, from_name, to, to_name, AtFlags::empty())
    }

    /// Returns the target of a symlink, or `None` for any other path.
    pub(super) fn read_link(&self, relative: &str) -> Option<String> {
        let (parent, name) = split(relative);
        let target = readlinkat(self.directory(parent).ok()?, name, Vec::new()).ok()?;
        target.into_string().ok()
    }

    /// Removes a file. Succeeds without changes if the path is missing or is a directory.
    pub(super) fn remove(&self, relative: &str) -> Result<(), FilesError> {
        let (parent, name) = split(relative);
        match self
            .directory(parent)
            .and_then(|directory| unlinkat(directory, name, AtFlags::empty()))
        {
            Ok(()) | Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::ISDIR) => Ok(()),
            Err(error) => Err(self.failed("remove file", relative, error)),
        }
    }

    /// Removes a directory if it is empty. Returns `true` if the directory no longer exists.
    pub(super) fn remove_empty_directory(&self, relative: &str) -> Result<bool, FilesError> {
        let (parent, name) = split(relative);
        match self
            .directory(parent)
            .and_then(|directory| unlinkat(directory, name, AtFlags::REMOVEDIR))
        {
            Ok(()) | Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(true),
            Err(Errno::NOTEMPTY | Errno::EXIST | Errno::BUSY) => Ok(false),
            Err(error) => Err(self.failed("remove directory", relative, error)),
        }
    }

    /// Removes temporary files that a crash left in a directory, ignoring errors.
    pub(super) fn remove_temporary_files(&self, relative: &str) {
        let Ok(directory) = self.directory(relative) else {
            return;
        };
        let Ok(entries) = Dir::read_from(&directory) else {
            return;
        };
        for entry in entries.flatten() {
            if entry.file_name().to_str().is_ok_and(atomic::is_temporary) {
                let _ = unlinkat(&directory, entry.file_name(), AtFlags::empty());
            }
        }
    }

    fn directory(&self, relative: &str) -> Result<OwnedFd, Errno> {
        let mut parts = parts(relative).map(|(_, part)| part);
        let first = parts.next().unwrap_or(".");
        let mut directory = openat(&self.top, first, DIRECTORY, Mode::empty())?;
        for part in parts {
            directory = openat(&directory, part, DIRECTORY, Mode::empty())?;
        }
        Ok(directory)
    }
}

/// Returns each path component, together with the path up to and including that component.
fn parts(relative: &str) -> impl Iterator<Item = (&str, &str)> {
    let ends = relative
        .match_indices('/')
        .map(|(at, _)| at)
        .chain([relative.len()]);
    ends.filter_map(|end| {
        let at = relative.get(..end)?;
        let (_, part) = split(at);
        (!part.is_empty()).then_some((at, part))
    })
}

/// Splits a path into its directory and its file name.
pub(super) fn split(relative: &str) -> (&str, &str) {
    relative.rsplit_once('/').unwrap_or(("", relative))
}

/// Sets the mode and the owner of a new directory. Preserves an inherited setgid bit and its group, which give new
/// files the volume's `fsGroup`.
pub(super) fn init_directory(
    directory: &OwnedFd,
    mode: u32,
    owner: Option<Owner>,
) -> io::Result<()> {
    let inherited = Mode::from_raw_mode(fstat(directory)?.st_mode) & Mode::SGID;
    if let Some(Owner { uid, gid }) = owner {
        let gid = inherited.is_empty().then_some(gid);
        fchown(directory, Some(uid), gid)?;
    }
    #[allow(clippy::useless_conversion, reason = "the mode has 16 bits on macOS")]
    let mode = mode.try_into().map_err(io::Error::other)?;
    fchmod(directory, Mode::from_raw_mode(mode) | inherited)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn parts_yields_components_with_prefixes() {
        assert_eq!(
            parts("a/b/c").collect::<Vec<_>>(),
            [("a", "a"), ("a/b", "b"), ("a/b/c", "c")]
        );
        assert_eq!(parts("").count(), 0);
    }

    #[test]
    fn preserves_inherited_setgid_bit() {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o2775)).unwrap();
        let tree = Tree::open(dir.path().to_path_buf(), None, 0o755).unwrap();
        tree.create_directories("config/sub", 0o770, None).unwrap();
        for made in ["config", "config/sub"] {
            let mode = fs::metadata(dir.path().join(made))
                .unwrap()
                .permissions()
                .mode();
            assert_eq!(mode & 0o7777, 0o2770, "{made}");
        }
    }

    #[test]
    fn reading_named_pipe_returns_none_without_blocking() {
        let dir = tempfile::tempdir().unwrap();
        let tree = Tree::open(dir.path().to_path_buf(), None, 0o755).unwrap();
        rustix::fs::mknodat(&tree.top, "pipe", FileType::Fifo, Mode::RWXU, 0).unwrap();
        assert_eq!(tree.read("pipe", 10).unwrap(), None);
    }

    #[test]
    fn read_stops_one_byte_past_limit() {
        let dir = tempfile::tempdir().unwrap();
        let tree = Tree::open(dir.path().to_path_buf(), None, 0o755).unwrap();
        fs::write(dir.path().join("a"), "123456").unwrap();
        assert_eq!(tree.read("a", 3).unwrap().unwrap(), b"1234");
        assert_eq!(tree.read("none", 3).unwrap(), None);
    }
}
