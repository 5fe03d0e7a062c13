//! Moves aside whatever another process has put in place of a link or a file, so that a repair loses no data.

use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{AtFlags, renameat, statat};
use rustix::io::Errno;

/// The number of saved versions of one path.
/// A program that saves its configuration at every reload must not fill the volume.
/// At the limit, a file replaces the newest saved file. A directory with content is never replaced.
const MAX_SAVED: u32 = 100;

/// Like [`hide`], with a warning. `path` is the entry's path, for the log.
pub(super) fn move_aside(directory: &OwnedFd, name: &OsStr, path: &Path) -> Result<(), Errno> {
    let to = path.with_file_name(hide(directory, name)?);
    tracing::warn!(path = %path.display(), to = %to.display(), "moved aside a file or directory that another process created");
    Ok(())
}

/// Renames an entry of `directory` to `..NAME.saved-NUMBER`, and returns that name.
///
/// The name is hidden and has another extension, so that a pattern such as `conf.d/*` or `*.conf` does not match it.
pub(super) fn hide(directory: &OwnedFd, name: &OsStr) -> Result<OsString, Errno> {
    let saved_name = |number: u32| {
        let mut saved = OsString::from("..");
        saved.push(name);
        saved.push(format!(".saved-{number}"));
        saved
    };
    let is_free = |saved: &OsString| statat(directory, saved, AtFlags::SYMLINK_NOFOLLOW).is_err();
    let saved = (1..MAX_SAVED).map(saved_name).find(is_free);
    let saved = saved.unwrap_or_else(|| saved_name(MAX_SAVED));
    renameat(directory, name, directory, &saved)?;
    Ok(saved)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    #[test]
    fn limit_replaces_only_newest_file() {
        let dir = tempfile::tempdir().unwrap();
        let (directory, path) = (File::open(dir.path()).unwrap().into(), dir.path().join("a"));
        for number in 1..=MAX_SAVED + 1 {
            fs::write(&path, number.to_string()).unwrap();
            move_aside(&directory, "a".as_ref(), &path).unwrap();
        }
        let read = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
        let saved = ["..a.saved-1", "..a.saved-99", "..a.saved-100"].map(read);
        assert_eq!(saved, ["1", "99", "101"]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 100);
    }
}
