//! Keeps the paths that kubesup trusts out of reach of the service user.
//!
//! kubesup is more privileged than a program that runs as another user. No process starts as that user until the user
//! cannot write, create or rename any trusted path. The program therefore cannot influence a later read either, even in
//! the next container.

use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, StatVfsMountFlags, statvfs};

use super::{FilesError, SUPERVISOR_DIRECTORY, symlinks};
use crate::process::Ids;

/// The write permissions of the group and of other users.
///
/// Not a limit: a file mode.
const SHARED_WRITE: u32 = Mode::WGRP.union(Mode::WOTH).bits();

/// A path that kubesup relies on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trusted {
    /// A directory that belongs to kubesup. kubesup creates it and removes the write access of other users.
    Directory(PathBuf),
    /// The kubesup binary. If the user can replace it, kubesup removes the write access to it and to its directory.
    Binary(PathBuf),
    /// A file that kubesup reads, or a directory of such files. The path does not have to exist.
    Input(PathBuf),
    /// A destination that kubesup only writes to. The user can change the content, but not the location.
    Output(PathBuf),
}

impl Trusted {
    /// Ensures that `user` cannot modify the path.
    pub fn protect(&self, user: &Ids) -> Result<(), FilesError> {
        let (Self::Directory(path) | Self::Binary(path) | Self::Input(path) | Self::Output(path)) =
            self;
        let exposed = |through| FilesError::Exposed {
            path: path.clone(),
            through,
            user: user.uid,
        };
        let own = |path: &Path| {
            check_location(path, user).map_err(exposed)?;
            restrict(path).map_err(|source| FilesError::Io {
                action: "remove the write access of other users from",
                path: path.to_owned(),
                source,
            })
        };
        match self {
            Self::Directory(_) => {
                let mut builder = DirBuilder::new();
                let created = builder.recursive(true).mode(SUPERVISOR_DIRECTORY);
                let owners = [0, rustix::process::geteuid().as_raw(), user.uid];
                // A missing directory, or that of an unrelated user, must already be safe.
                let found = created.create(path).and_then(|()| path.metadata());
                if found.is_ok_and(|found| owners.contains(&found.uid())) {
                    own(path)?;
                }
            }
            Self::Binary(_) if check(path, user).is_err() => {
                path.parent().map_or(Ok(()), own)?;
                restrict(path).map_err(|_| exposed(path.clone()))?;
            }
            Self::Binary(_) => {}
            Self::Input(_) => {
                let entries = fs::read_dir(path).into_iter().flatten().flatten();
                for file in entries.map(|entry| entry.path()) {
                    if !file.is_dir() {
                        check(&file, user).map_err(exposed)?;
                    }
                }
            }
            Self::Output(_) => return check_location(path, user).map(drop).map_err(exposed),
        }
        check(path, user).map_err(exposed)
    }
}

/// Returns whether a user other than kubesup's user and root can write to a file or directory.
pub fn is_shared(found: &Metadata) -> bool {
    let owners = [0, rustix::process::geteuid().as_raw()];
    !owners.contains(&found.uid()) || found.mode() & SHARED_WRITE != 0
}

/// Makes kubesup's user the owner and the only writer. Keeps the group and the setgid bit, which pass on the `fsGroup`.
pub fn restrict(path: &Path) -> io::Result<()> {
    let found = path.metadata()?;
    if !is_shared(&found) || is_read_only(path) {
        return Ok(());
    }
    chown(path, Some(rustix::process::geteuid().as_raw()), None)?;
    fs::set_permissions(path, Permissions::from_mode(found.mode() & !SHARED_WRITE))
}

/// Checks the location and the content. The error is the path that the user can modify.
fn check(path: &Path, user: &Ids) -> Result<(), PathBuf> {
    let end = check_location(path, user)?;
    // A device, such as `/dev/null`, stores nothing.
    let found = end.metadata().ok();
    let found = found.filter(|found| found.is_file() || found.is_dir());
    if found.is_some_and(|found| can_write(user, &end, &found)) {
        return Err(end);
    }
    Ok(())
}

/// Checks that the user cannot create or replace any entry that the resolution of `path` visits, and returns the
/// resolved path. The error is the path that the user can modify.
fn check_location(path: &Path, user: &Ids) -> Result<PathBuf, PathBuf> {
    let mut visited = Vec::new();
    let resolved = symlinks::resolve(path, |entry| {
        visited.push(entry.to_owned());
        entry.read_link().ok()
    });
    for entry in visited {
        let parent = entry.parent().unwrap_or(&entry);
        let Some(directory) = parent.metadata().ok().filter(Metadata::is_dir) else {
            continue;
        };
        let found = entry.symlink_metadata().ok();
        let is_users = found.as_ref().map(|found| found.uid() == user.uid);
        // The sticky bit, as on `/tmp`, protects only an existing entry of another user.
        let is_pinned = directory.mode() & Mode::SVTX.bits() != 0
            && directory.uid() != user.uid
            && is_users == Some(false);
        if can_write(user, parent, &directory) && !is_pinned {
            return Err(parent.to_owned());
        }
        // The user may have chosen the target while the directory was still writable.
        if is_users == Some(true) && entry.is_symlink() && !is_read_only(parent) {
            return Err(entry);
        }
    }
    Ok(resolved.end)
}

/// Returns whether the user has write permission, or owns the path and can grant that permission.
fn can_write(user: &Ids, path: &Path, found: &Metadata) -> bool {
    let is_member = found.gid() == user.gid || user.groups.contains(&found.gid());
    let bit = if is_member { Mode::WGRP } else { Mode::WOTH };
    (found.uid() == user.uid || found.mode() & bit.bits() != 0) && !is_read_only(path)
}

/// Returns whether the mount is read-only. A ConfigMap volume has mode 0777, but is always mounted read-only.
fn is_read_only(path: &Path) -> bool {
    statvfs(path).is_ok_and(|found| found.f_flag.contains(StatVfsMountFlags::RDONLY))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{lchown, symlink};

    use super::*;

    #[test]
    #[ignore = "needs root: run make test"]
    fn reports_each_path_that_user_can_modify() {
        let dir = tempfile::tempdir().unwrap();
        let at = |path: &str| dir.path().canonicalize().unwrap().join(path);
        for (path, mode, uid, gid) in [
            ("safe/", 0o775, 0, 0),
            ("safe/file", 0o644, 0, 0),
            ("open/", 0o777, 0, 0),
            ("open/sub/", 0o755, 0, 0),
            ("sticky/", 0o1777, 0, 0),
            ("sticky/file", 0o644, 0, 0),
            ("group/", 0o2775, 0, 2000),
            ("owned/", 0o555, 42, 0),
            ("package/", 0o755, 0, 0),
            ("package/file", 0o666, 0, 0),
        ] {
            if path.ends_with('/') {
                fs::create_dir(at(path)).unwrap();
            } else {
                fs::write(at(path), "").unwrap();
            }
            chown(at(path), Some(uid), Some(gid)).unwrap();
            fs::set_permissions(at(path), Permissions::from_mode(mode)).unwrap();
        }
        symlink("open/sub", at("link")).unwrap();
        symlink("safe", at("planted")).unwrap();
        lchown(at("planted"), Some(42), None).unwrap();
        let user = Ids {
            uid: 42,
            gid: 42,
            groups: vec![2000],
        };
        let through = |trusted: Trusted| match trusted.protect(&user) {
            Ok(()) => None,
            Err(FilesError::Exposed { through, .. }) => Some(through),
            Err(error) => panic!("{error}"),
        };
        for (path, expected) in [
            ("safe", None),
            ("safe/missing/file", None),
            ("sticky/file", None),
            ("/dev/null", None),
            ("sticky/missing/file", Some("sticky")),
            ("open/sub", Some("open")),
            ("open/sub/../../safe", Some("open")),
            ("link/file", Some("open")),
            ("planted/file", Some("planted")),
            ("group/file", Some("group")),
            ("owned/file", Some("owned")),
            ("package", Some("package/file")),
        ] {
            assert_eq!(
                through(Trusted::Input(at(path))),
                expected.map(at),
                "{path}"
            );
        }
        assert_eq!(through(Trusted::Output(at("open"))), None);
        assert_eq!(through(Trusted::Output(at("open/log"))), Some(at("open")));
        assert_eq!(through(Trusted::Directory(at("link"))), Some(at("open")));
        for (path, mode) in [("sticky", 0o1755), ("group", 0o2755), ("owned", 0o555)] {
            assert_eq!(through(Trusted::Directory(at(path))), None);
            let found = at(path).metadata().unwrap();
            assert_eq!((found.mode() & 0o7777, found.uid()), (mode, 0), "{path}");
        }
    }
}
