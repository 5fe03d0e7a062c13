//! Keeps the paths that kubesup trusts out of reach of the service user.
//!
//! kubesup is more privileged than a program that runs as another user. No process starts as that user until the user
//! cannot write, create or rename any trusted path. The program therefore cannot influence a later read either, even in
//! the next container.
//!
//! A program that starts as root can switch to any user. In this module, the user `None` therefore means every user
//! except root.

use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, StatVfsMountFlags, statvfs};

use super::{FilesError, SUPERVISOR_DIRECTORY, symlinks};
use crate::process::Ids;

/// The write permissions of the group and of other users.
const SHARED_WRITE: u32 = Mode::WGRP.union(Mode::WOTH).bits();

/// A path that kubesup relies on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trusted {
    /// A directory that belongs to kubesup. kubesup removes the write access of other users. With a service user,
    /// kubesup also creates the directory.
    Directory(PathBuf),
    /// A file or a directory tree that root processes read. kubesup removes the write access that the kubelet adds for
    /// `fsGroup` when it mounts a persistent volume in a new Pod.
    Tree(PathBuf),
    /// The kubesup binary. If the user can replace it, kubesup removes the write access to it and to its directory.
    Binary(PathBuf),
    /// A file that kubesup reads, or a directory of such files. The path does not have to exist.
    Input(PathBuf),
    /// A destination that kubesup only writes to. The user can change the content, but not the location.
    Output(PathBuf),
}

impl Trusted {
    /// Ensures that `user` cannot modify the path.
    pub fn protect(&self, user: Option<&Ids>) -> Result<(), FilesError> {
        let (Self::Directory(path)
        | Self::Tree(path)
        | Self::Binary(path)
        | Self::Input(path)
        | Self::Output(path)) = self;
        let exposed = |through| FilesError::Exposed {
            path: path.clone(),
            through,
            user: user.map(|user| user.uid),
        };
        let failed = |path: &Path, source| FilesError::Io {
            action: "remove the write access of other users from",
            path: path.to_owned(),
            source,
        };
        let own = |path: &Path| {
            check_location(path, user).map_err(exposed)?;
            restrict(path).map_err(|source| failed(path, source))
        };
        match self {
            Self::Directory(_) => {
                if user.is_some() {
                    let mut builder = DirBuilder::new();
                    builder.recursive(true).mode(SUPERVISOR_DIRECTORY);
                    drop(builder.create(path));
                }
                let service_user = user.map_or(0, |user| user.uid);
                let owners = [0, rustix::process::geteuid().as_raw(), service_user];
                // A missing directory, or that of an unrelated user, must already be safe.
                let found = path.metadata();
                if found.is_ok_and(|found| owners.contains(&found.uid())) {
                    own(path)?;
                }
            }
            Self::Tree(_) => {
                // Another user could otherwise redirect the changes with a link.
                if rustix::process::geteuid().is_root() && check_location(path, None).is_ok() {
                    restrict_tree(path).map_err(|source| failed(path, source))?;
                }
                return Ok(());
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

/// Checks that only root can modify the path, if kubesup runs as root. The error is the path that is exposed.
pub fn check_root_only(path: &Path) -> Result<(), PathBuf> {
    if rustix::process::geteuid().is_root() {
        check(path, None)?;
    }
    Ok(())
}

/// Checks that other users cannot redirect a kubesup that runs as root. If they can modify a directory in `path`, the
/// path must resolve inside that directory. The error is that directory.
pub fn check_confined(path: &Path) -> Result<(), PathBuf> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let Err(shared) = check_location(path, None) else {
        return Ok(());
    };
    // Unlike `canonicalize`, a descriptor names the file that was found, even if a link changes meanwhile.
    let file = rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok();
    let link = |file: &OwnedFd| fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok();
    match file.as_ref().and_then(link) {
        Some(target) if target.starts_with(&shared) => Ok(()),
        _ => Err(shared),
    }
}

/// Returns the target of a symlink, unless a user with fewer privileges than kubesup could have chosen it.
pub(super) fn read_trusted_link(path: &Path) -> Option<PathBuf> {
    let link = path.symlink_metadata().ok().filter(Metadata::is_symlink)?;
    let is_trusted = match rustix::process::geteuid().as_raw() {
        0 => check_location(path, None).is_ok(),
        own => [0, own].contains(&link.uid()),
    };
    is_trusted.then(|| path.read_link().ok())?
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

/// Restricts root's shared files and directories, from `top` downward. Skips links, the entries of other users and other
/// file systems. Also skips the content of a directory that is not shared, which preserves the `file-modes` setting
/// across container restarts.
fn restrict_tree(top: &Path) -> io::Result<()> {
    let Ok(device) = top.symlink_metadata().map(|found| found.dev()) else {
        return Ok(());
    };
    let mut paths = vec![top.to_owned()];
    while let Some(path) = paths.pop() {
        let found = match path.symlink_metadata() {
            Ok(found) => found,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        if found.is_symlink() || found.uid() != 0 || found.dev() != device || !is_shared(&found) {
            continue;
        }
        // Restrict a directory before listing it, so that no other user can replace its entries afterward.
        restrict(&path)?;
        if found.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        }
    }
    Ok(())
}

/// Checks the location and the content. The error is the path that the user can modify.
fn check(path: &Path, user: Option<&Ids>) -> Result<(), PathBuf> {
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
fn check_location(path: &Path, user: Option<&Ids>) -> Result<PathBuf, PathBuf> {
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
        let is_users = found.as_ref().map(|found| owns(user, found));
        // The sticky bit, as on `/tmp`, protects only an existing entry of another user.
        let is_pinned = directory.mode() & Mode::SVTX.bits() != 0
            && !owns(user, &directory)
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
fn can_write(user: Option<&Ids>, path: &Path, found: &Metadata) -> bool {
    let bits = match user {
        None => SHARED_WRITE,
        Some(user) if user.gid == found.gid() || user.groups.contains(&found.gid()) => {
            Mode::WGRP.bits()
        }
        Some(_) => Mode::WOTH.bits(),
    };
    (owns(user, found) || found.mode() & bits != 0) && !is_read_only(path)
}

fn owns(user: Option<&Ids>, found: &Metadata) -> bool {
    user.map_or(found.uid() != 0, |user| found.uid() == user.uid)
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
    #[ignore = "needs root: run make test-system"]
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
        let through = |trusted: Trusted| match trusted.protect(Some(&user)) {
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
