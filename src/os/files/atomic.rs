//! Replaces a file atomically by renaming a temporary file in the same directory.
//!
//! All operations use an open directory and a plain name, so they never follow a symlink. The `tempfile` crate uses
//! paths, in which a symlink could replace a directory between two calls.

use std::ffi::OsStr;
use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt as _, fchown};
use std::path::Path;
use std::process;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::{AtFlags, FileType, Mode, OFlags, openat, renameat, statat, symlinkat, unlinkat};
use rustix::io::Errno;

use super::Owner;

/// Temporary files are `..kubesup-<pid>-<number>.tmp`. No key or directory can have such a name, because
/// [`kubesup_settings::path::check`] rejects the leading dots.
const PREFIX: &str = "..kubesup-";
const SUFFIX: &str = ".tmp";

/// Maximum number of attempts to find an unused temporary name.
///
/// Temporary files are removed at startup, so collisions are rare unless another process causes them.
const MAX_ATTEMPTS: usize = 1000;

static NEXT: AtomicU64 = AtomicU64::new(0);

/// A temporary file that is ready to replace its target. Dropping the value removes the file.
#[derive(Debug)]
pub(super) struct Staged<'a> {
    directory: &'a OwnedFd,
    temporary: Option<String>,
    name: &'a OsStr,
}

/// Writes `content` to a temporary file next to `name` in `directory`.
pub(super) fn stage<'a>(
    directory: &'a OwnedFd,
    name: &'a str,
    content: &[u8],
    mode: u32,
    owner: Option<Owner>,
) -> io::Result<Staged<'a>> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let (mut file, staged) = create(directory, name.as_ref(), |temporary| {
        openat(directory, temporary, flags, Mode::RUSR | Mode::WUSR).map(File::from)
    })?;
    file.write_all(content)?;
    if let Some(Owner { uid, gid }) = owner {
        fchown(&file, Some(uid), Some(gid))?;
    }
    // Set the mode explicitly, because `open` applies the umask.
    file.set_permissions(Permissions::from_mode(mode))?;
    Ok(staged)
}

/// Creates a temporary symlink next to `name` in `directory`. The owner lets the service user run `chown -R`.
pub(super) fn stage_link<'a>(
    directory: &'a OwnedFd,
    name: &'a (impl AsRef<OsStr> + ?Sized),
    target: &Path,
    owner: Option<Owner>,
) -> Result<Staged<'a>, Errno> {
    let ((), staged) = create(directory, name.as_ref(), |temporary| {
        symlinkat(target, directory, temporary)
    })?;
    if let (Some(owner), Some(temporary)) = (owner, &staged.temporary) {
        chown_link(directory, temporary, owner)?;
    }
    Ok(staged)
}

#[cfg(target_os = "linux")]
fn chown_link(directory: &OwnedFd, name: &str, owner: Owner) -> Result<(), Errno> {
    use rustix::fs::{Gid, Uid, chownat, fstat};

    // The service user can put another file under this name, so check the type of the open file.
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let link = openat(directory, name, flags, Mode::empty())?;
    if FileType::from_raw_mode(fstat(&link)?.st_mode).is_symlink() {
        let (uid, gid) = (Uid::from_raw(owner.uid), Gid::from_raw(owner.gid));
        chownat(&link, "", Some(uid), Some(gid), AtFlags::EMPTY_PATH)?;
    }
    Ok(())
}

/// Fails, because other systems cannot open a symlink safely. Only the supervisor sets an owner.
#[cfg(not(target_os = "linux"))]
fn chown_link(_: &OwnedFd, _: &str, _: Owner) -> Result<(), Errno> {
    Err(Errno::NOSYS)
}

/// Returns a temporary file name that is unique within this process.
fn temporary_name() -> String {
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    format!("{PREFIX}{}-{number}{SUFFIX}", process::id())
}

/// Returns whether the name matches kubesup's temporary files.
pub(super) fn is_temporary(name: &str) -> bool {
    name.starts_with(PREFIX) && name.ends_with(SUFFIX)
}

impl Staged<'_> {
    /// Replaces the target.
    pub(super) fn commit(mut self) -> Result<(), Errno> {
        if let Some(temporary) = &self.temporary {
            renameat(self.directory, temporary, self.directory, self.name)?;
            self.temporary = None;
        }
        Ok(())
    }

    /// Returns the temporary name. The caller must rename or remove the file.
    pub(super) fn keep(mut self) -> String {
        self.temporary.take().unwrap_or_default()
    }
}

impl Drop for Staged<'_> {
    fn drop(&mut self) {
        if let Some(temporary) = &self.temporary {
            // Ignore errors. The next startup removes the file.
            let _ = unlinkat(self.directory, temporary.as_str(), AtFlags::empty());
        }
    }
}

/// Calls `create` with temporary names until a name is unused.
fn create<'a, T>(
    directory: &'a OwnedFd,
    name: &'a OsStr,
    create: impl Fn(&str) -> Result<T, Errno>,
) -> Result<(T, Staged<'a>), Errno> {
    // Fail early. The rename would also fail, but only after other files were replaced.
    if let Ok(stat) = statat(directory, name, AtFlags::SYMLINK_NOFOLLOW)
        && FileType::from_raw_mode(stat.st_mode).is_dir()
    {
        return Err(Errno::ISDIR);
    }
    for _ in 0..MAX_ATTEMPTS {
        let temporary = temporary_name();
        let created = match create(&temporary) {
            Err(Errno::EXIST) => continue,
            created => created?,
        };
        let staged = Staged {
            directory,
            temporary: Some(temporary),
            name,
        };
        return Ok((created, staged));
    }
    Err(Errno::EXIST)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

    use super::*;

    fn directory(path: &Path) -> OwnedFd {
        File::open(path).unwrap().into()
    }

    fn names(path: &Path) -> Vec<String> {
        let mut names: Vec<_> = fs::read_dir(path)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn target_changes_only_on_commit() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("a");
        fs::write(&target, "old").unwrap();
        let directory = directory(dir.path());
        let staged = stage(&directory, "a", b"new", 0o740, None).unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"old");
        let left = names(dir.path());
        assert!(left.iter().any(|name| is_temporary(name)), "{left:?}");
        staged.commit().unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"new");
        assert_eq!(
            fs::metadata(&target).unwrap().permissions().mode() & 0o7777,
            0o740
        );
        assert_eq!(names(dir.path()), ["a"]);
    }

    #[test]
    fn dropping_staged_file_removes_it() {
        let dir = tempfile::tempdir().unwrap();
        drop(stage(&directory(dir.path()), "a", b"new", 0o740, None).unwrap());
        assert_eq!(names(dir.path()), Vec::<String>::new());
    }

    #[test]
    fn replaces_symlink_without_following_it() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("outside"), "old").unwrap();
        symlink("outside", dir.path().join("a")).unwrap();
        stage(&directory(dir.path()), "a", b"new", 0o644, None)
            .unwrap()
            .commit()
            .unwrap();
        assert_eq!(fs::read(dir.path().join("outside")).unwrap(), b"old");
        assert!(
            fs::symlink_metadata(dir.path().join("a"))
                .unwrap()
                .is_file()
        );
    }

    #[test]
    fn staging_fails_early_if_target_is_directory() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        let error = stage(&directory(dir.path()), "a", b"", 0o644, None).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::IsADirectory);
        assert_eq!(names(dir.path()), ["a"]);
    }

    #[test]
    fn sets_file_owner() {
        let dir = tempfile::tempdir().unwrap();
        let own = fs::metadata(dir.path()).unwrap();
        let owner = Owner {
            uid: own.uid(),
            gid: own.gid(),
        };
        stage(&directory(dir.path()), "a", b"", 0o740, Some(owner))
            .unwrap()
            .commit()
            .unwrap();
        let file = fs::metadata(dir.path().join("a")).unwrap();
        assert_eq!((file.uid(), file.gid()), (owner.uid, owner.gid));
    }
}
