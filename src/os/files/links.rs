//! Creates symlinks from the paths that a program expects to the files in the service directory.
//!
//! kubesup may run as root, so the program must not be able to redirect a write. This module therefore follows only the
//! symlinks that no less privileged user can change.

mod live;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use kubesup_settings::paths::LIVE_VOLUMES;
use kubesup_settings::{Link, LinkKind, OnConflict, path};
use rustix::fs::{
    AtFlags, Dir, FileType, Mode, OFlags, fchmod, fstat, mkdirat, openat, readlinkat, stat, statat,
    symlinkat,
};
use rustix::io::Errno;

use super::{SUPERVISOR_DIRECTORY, aside, atomic, symlinks, tree, trust};

/// The flags for opening the ancestor directories of a link.
const DIRECTORY: OFlags = super::PATH_ONLY
    .union(OFlags::DIRECTORY)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::CLOEXEC);

/// The directories that every user of a system must be able to write to.
const TEMPORARY_DIRECTORIES: [&str; 4] = ["/tmp", "/var/tmp", "/dev/shm", "/run/lock"];

/// An error from creating a link.
#[derive(Debug, thiserror::Error)]
#[error("cannot link {}: {reason}", path.display())]
pub struct LinkError {
    /// The path of the link.
    pub path: PathBuf,
    reason: String,
}

impl LinkError {
    fn new(path: &Path, reason: String) -> LinkError {
        let path = path.to_owned();
        LinkError { path, reason }
    }
}

/// The handling of an existing link that has the correct target.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IfCorrect {
    Keep,
    Replace,
}

/// The configured links of a service.
#[derive(Debug)]
pub struct Links {
    links: Vec<Link>,
    on_conflict: OnConflict,
    /// The service directory.
    svc: PathBuf,
    /// The directory whose volumes contain only kubesup's links.
    live_volumes: PathBuf,
    /// The current files, relative to the service directory. A live directory has a link for each file under its
    /// target.
    files: BTreeSet<String>,
    /// The links that kubesup has created before. Each line has the inode of the link's directory and the link's path.
    record: String,
}

impl Links {
    /// Creates a set of links to files in the service directory `svc`.
    pub fn new(links: Vec<Link>, on_conflict: OnConflict, svc: &Path) -> Links {
        Links {
            links,
            on_conflict,
            // Link targets must not depend on kubesup's working directory.
            svc: std::path::absolute(svc).unwrap_or_else(|_| svc.to_owned()),
            live_volumes: LIVE_VOLUMES.into(),
            files: BTreeSet::new(),
            record: String::new(),
        }
    }

    /// Sets the [record](Links::record) of the links that this container or a previous one has created. A file or a
    /// directory at such a path is not the image's, so it is moved aside. A directory from another image has a
    /// different inode.
    pub fn set_record(&mut self, record: String) {
        self.record = record;
    }

    /// Sets the current files without changing any link. The paths are relative to the service directory.
    pub fn set_files(&mut self, files: BTreeSet<String>) {
        self.files = files;
    }

    /// Like [`Links::create`], for the first links of a container.
    ///
    /// A link to a directory cannot replace a directory of the image, or a volume. That directory becomes a live
    /// directory instead. With [`OnConflict::Replace`], its files are moved aside, so that the program sees only the
    /// target's files.
    pub fn create_first(&mut self) -> Result<Vec<PathBuf>, Vec<LinkError>> {
        let mut links = self.links.clone();
        for link in &mut links {
            if link.kind == LinkKind::Single
                && self.files_under(link).next().is_some()
                && link.path.symlink_metadata().is_ok_and(|it| it.is_dir())
                && !self.is_recorded(&link.path)
            {
                if self.on_conflict == OnConflict::Replace {
                    self.hide_files(link).map_err(|error| vec![error])?;
                }
                link.kind = LinkKind::Directory;
            }
        }
        self.links = links;
        self.create()
    }

    /// Creates the missing links, removes the obsolete links of live directories, and returns the paths of both. If
    /// some links fail, still creates the others and returns all errors.
    pub fn create(&self) -> Result<Vec<PathBuf>, Vec<LinkError>> {
        let (mut created, mut errors) = (Vec::new(), Vec::new());
        for link in &self.links {
            let result = match link.kind {
                LinkKind::Single => (self.create_link(link, IfCorrect::Keep))
                    .map(|is_new| is_new.then(|| link.path.clone()).into_iter().collect())
                    .map_err(|reason| LinkError::new(&link.path, reason)),
                LinkKind::Directory => self.fill_directory(link, &BTreeSet::new()),
            };
            match result {
                Ok(paths) => created.extend(paths),
                Err(error) => errors.push(error),
            }
        }
        if errors.is_empty() {
            Ok(created)
        } else {
            Err(errors)
        }
    }

    /// Makes the live directories show `files`, and replaces their links to the `changed` paths.
    ///
    /// On failure, keeps the previous list of files, so that [`Links::create`] can undo the partial update.
    pub fn update(&mut self, files: BTreeSet<String>, changed: &[String]) -> Result<(), LinkError> {
        let previous = std::mem::replace(&mut self.files, files);
        let changed = changed.iter().map(String::as_str).collect();
        let result = self
            .of_kind(LinkKind::Directory)
            .try_for_each(|link| self.fill_directory(link, &changed).map(drop));
        if result.is_err() {
            self.files = previous;
        }
        result
    }

    /// Replaces each single link whose target is, or contains, one of the `changed` paths. A program that watches the
    /// link's directory then receives an event. Returns all errors.
    pub fn renew(&self, changed: &[String]) -> Vec<LinkError> {
        let changed = changed.iter().map(String::as_str);
        let changed: BTreeSet<&str> = changed
            .flat_map(|it| path::parents(it).chain([it]))
            .collect();
        let links = self.of_kind(LinkKind::Single);
        let links = links.filter(|link| changed.contains(link.target.as_str()));
        let errors = links.filter_map(|link| {
            let reason = self.create_link(link, IfCorrect::Replace).err()?;
            Some(LinkError::new(&link.path, reason))
        });
        errors.collect()
    }

    /// Returns the record of the single links in their current directories.
    pub fn record(&self) -> String {
        let links = self.of_kind(LinkKind::Single);
        links.filter_map(|link| self.line(&link.path)).collect()
    }

    /// Returns the path and the target of each link that is missing, or that another process has replaced. Changes
    /// nothing.
    pub fn changed(&self) -> Vec<(PathBuf, &str)> {
        let mut all = Vec::new();
        for link in &self.links {
            match link.kind {
                LinkKind::Single => all.push((link.path.clone(), link.target.as_str())),
                LinkKind::Directory => self.entries(link).list(&link.path, &mut all),
            }
        }
        all.retain(|(path, target)| path.read_link().ok() != Some(self.svc.join(target)));
        all
    }

    fn of_kind(&self, kind: LinkKind) -> impl Iterator<Item = &Link> {
        self.links.iter().filter(move |link| link.kind == kind)
    }

    /// Returns the current files under the link's target.
    fn files_under(&self, link: &Link) -> impl Iterator<Item = &str> {
        let following = self.files.range(format!("{}/", link.target)..);
        following
            .map(String::as_str)
            .take_while(|it| link.covers(it))
    }

    /// Returns whether a link with this target belongs to kubesup, because it points into the directory of this service
    /// or of a previous one.
    fn is_managed(&self, target: &Path) -> bool {
        target.starts_with(self.svc.parent().unwrap_or(&self.svc))
    }

    /// Returns whether an open directory is kubesup's root directory.
    fn is_root(&self, directory: &OwnedFd) -> bool {
        let root = self.svc.ancestors().nth(2).and_then(|root| stat(root).ok());
        let both = root.zip(fstat(directory).ok());
        both.is_some_and(|(root, found)| (root.st_dev, root.st_ino) == (found.st_dev, found.st_ino))
    }

    /// Returns whether kubesup has created a link at this path before.
    fn is_recorded(&self, path: &Path) -> bool {
        let has_line = |line: String| self.record.split_inclusive('\n').any(|it| it == line);
        self.line(path).is_some_and(has_line)
    }

    /// Returns the record line for a link.
    fn line(&self, path: &Path) -> Option<String> {
        let found = fstat(self.directory(path.parent()?).ok()?).ok()?;
        // Omit the device number, which differs between nodes and often changes after a reboot.
        Some(format!("{} {}\n", found.st_ino, path.display()))
    }

    /// Creates or updates a link. Returns `false` if the link was already correct and was kept.
    fn create_link(&self, link: &Link, if_correct: IfCorrect) -> Result<bool, String> {
        let target = self.svc.join(&link.target);
        let (Some(parent), Some(name)) = (link.path.parent(), link.path.file_name()) else {
            return Err("the path has no file name".to_owned());
        };
        let failure = |error: Errno| describe_error(error, parent);
        let directory = self.directory(parent)?;
        let kind = match statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => {
                symlinkat(&target, &directory, name).map_err(failure)?;
                return Ok(true);
            }
            found => FileType::from_raw_mode(found.map_err(failure)?.st_mode),
        };
        let conflict = if kind.is_symlink() {
            let found = readlinkat(&directory, name, Vec::new()).map_err(failure)?;
            if found.as_bytes() == target.as_os_str().as_bytes() && if_correct == IfCorrect::Keep {
                return Ok(false);
            }
            let found = Path::new(OsStr::from_bytes(found.as_bytes()));
            (!self.is_managed(found))
                .then(|| format!("a link to {} already exists; {REMOVE}", found.display()))
        } else if kind.is_dir() {
            Some("a directory already exists; add the file's name to the link's path".to_owned())
        } else {
            Some(format!("a file already exists; {REMOVE}"))
        };
        match conflict {
            Some(_) if self.is_recorded(&link.path) => {
                aside::move_aside(&directory, name, &link.path).map_err(failure)?;
            }
            Some(error) if kind.is_dir() || self.on_conflict == OnConflict::Keep => {
                return Err(error);
            }
            _ => {}
        }
        // Create a temporary link and rename it, so that a replacement is atomic.
        let staged = atomic::stage_link(&directory, name, &target, None);
        staged.and_then(atomic::Staged::commit).map_err(failure)?;
        Ok(true)
    }

    /// Opens a directory component by component, and creates the missing components.
    fn directory(&self, path: &Path) -> Result<OwnedFd, String> {
        let mut directory = rustix::fs::open("/", DIRECTORY, Mode::empty())
            .map_err(|error| describe_error(error, path))?;
        let resolved = symlinks::resolve(path, trust::read_trusted_link).end;
        let mut current = PathBuf::from("/");
        for part in resolved.iter().skip(1) {
            current.push(part);
            let opened = match openat(&directory, part, DIRECTORY, Mode::empty()) {
                Err(Errno::NOENT) => create_directory(&directory, part),
                opened => opened,
            };
            directory = opened.map_err(|error| match error {
                Errno::NOTDIR | Errno::LOOP if resolved.ancestors().any(Path::is_symlink) => {
                    format!(
                        "{} contains a symbolic link that another user can change; \
                     use the resolved path {}",
                        path.display(),
                        symlinks::resolve(path, |it| it.read_link().ok())
                            .end
                            .display()
                    )
                }
                Errno::NOTDIR => format!("{} is not a directory", path.display()),
                _ => describe_error(error, path),
            })?;
            if self.is_root(&directory) {
                return Err("the path is inside kubesup's root directory; the program can read the file without a link".to_owned());
            }
            if current.starts_with(&self.live_volumes) {
                close_to_others(&directory, &current)?;
            }
        }
        Ok(directory)
    }
}

/// Makes root the only writer of a world-writable directory that root owns, as the kubelet creates it for an `emptyDir`.
/// An unprivileged worker could otherwise add a file that its root process loads. Does nothing without root.
fn close_to_others(directory: &OwnedFd, path: &Path) -> Result<(), String> {
    let close = || {
        let found = fstat(directory)?;
        let mode = Mode::from_raw_mode(found.st_mode);
        let is_temporary = |it: &&str| {
            stat(*it).is_ok_and(|it| (it.st_dev, it.st_ino) == (found.st_dev, found.st_ino))
        };
        if !rustix::process::geteuid().is_root()
            || found.st_uid != 0
            || !mode.contains(Mode::WOTH)
            || TEMPORARY_DIRECTORIES.iter().any(is_temporary)
        {
            return Ok(());
        }
        // `fchmod` rejects a descriptor that has only the path. With `fsGroup`, a worker is also in the group.
        let opened = openat(directory, ".", tree::DIRECTORY, Mode::empty())?;
        fchmod(opened, mode - Mode::WGRP - Mode::WOTH)
    };
    close().map_err(|error| describe_error(error, path))
}

/// Creates and opens a directory that every user can enter, regardless of the umask.
fn create_directory(parent: &OwnedFd, name: &OsStr) -> Result<OwnedFd, Errno> {
    mkdirat(parent, name, Mode::RWXU)?;
    let directory = openat(parent, name, tree::DIRECTORY, Mode::empty())?;
    // A user that can write to the parent could have moved a private directory here. A new one has only `.` and `..`.
    if Dir::read_from(&directory)?.nth(2).is_some() {
        return Err(Errno::NOTEMPTY);
    }
    tree::init_directory(&directory, SUPERVISOR_DIRECTORY, None)
        .map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))?;
    Ok(directory)
}

const REMOVE: &str =
    "remove it from the image, or set kubesup.dev/link-replace: \"true\" to replace it";

/// Formats an operating system error with a suggested fix.
fn describe_error(error: Errno, directory: &Path) -> String {
    let directory = directory.display();
    let source = io::Error::from(error);
    let hint = match error {
        Errno::ROFS => {
            format!("; the file system is read-only, so mount an emptyDir at {directory}")
        }
        Errno::ACCESS | Errno::PERM => format!(
            "; make {directory} writable by kubesup's user, or mount an emptyDir at that path"
        ),
        Errno::BUSY => {
            "; the path is a mount point, possibly from a subPath: remove it from volumeMounts"
                .to_owned()
        }
        _ => String::new(),
    };
    format!("{source}{hint}")
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{lchown, symlink};

    use super::*;

    /// A temporary directory with a service under `root` and a directory for links.
    pub(super) struct Fixture(tempfile::TempDir);

    impl Fixture {
        pub(super) fn new() -> Fixture {
            let dir = tempfile::tempdir().expect("a directory");
            let fixture = Fixture(dir);
            fs::create_dir_all(fixture.path("root/svc/demo/config")).expect("a directory");
            fs::create_dir(fixture.path("etc")).expect("a directory");
            fs::write(fixture.path("root/svc/demo/config/app.conf"), "1").expect("a file");
            fixture
        }

        /// Returns a path whose base directory contains no symlinks.
        pub(super) fn path(&self, path: &str) -> PathBuf {
            let top = self.0.path().canonicalize().expect("a directory");
            top.join(path)
        }

        fn create(&self, path: &str, on_conflict: OnConflict) -> Result<usize, String> {
            let text = format!("app.conf={}", self.path(path).display());
            let links = Link::parse(&text).expect("a link");
            let links = Links::new(links, on_conflict, &self.path("root/svc/demo"));
            let created = links.create().map(|created| created.len());
            created.map_err(|errors| errors.iter().map(ToString::to_string).collect())
        }

        pub(super) fn read(&self, path: &str) -> String {
            fs::read_to_string(self.path(path)).unwrap_or_default()
        }
    }

    #[test]
    fn creates_link_once_and_recreates_after_removal() {
        let fixture = Fixture::new();
        assert_eq!(fixture.create("etc/app.conf", OnConflict::Keep), Ok(1));
        assert_eq!(fixture.read("etc/app.conf"), "1");
        assert_eq!(fixture.create("etc/app.conf", OnConflict::Keep), Ok(0));
        fs::remove_file(fixture.path("etc/app.conf")).expect("a link");
        assert_eq!(fixture.create("etc/app.conf", OnConflict::Keep), Ok(1));
        // A link to a file of another kubesup service is replaced.
        fs::remove_file(fixture.path("etc/app.conf")).expect("a link");
        symlink(fixture.path("root/svc/old/x"), fixture.path("etc/app.conf")).expect("a link");
        assert_eq!(fixture.create("etc/app.conf", OnConflict::Keep), Ok(1));
        assert_eq!(fixture.read("etc/app.conf"), "1");
        assert_eq!(
            fs::read_dir(fixture.path("etc"))
                .expect("a directory")
                .count(),
            1
        );
    }

    #[test]
    fn preserves_existing_file_unless_replace_is_set() {
        let fixture = Fixture::new();
        fs::write(fixture.path("etc/file"), "theirs").expect("a file");
        symlink("file", fixture.path("etc/link")).expect("a link");
        for (name, expected) in [
            ("etc/file", "a file already exists"),
            ("etc/link", "a link to file already exists"),
        ] {
            let failure = fixture.create(name, OnConflict::Keep).expect_err(name);
            assert!(
                failure.contains(expected) && failure.contains("link-replace"),
                "{failure}"
            );
            assert_eq!(fixture.read(name), "theirs");
        }
        for name in ["etc/link", "etc/file"] {
            assert_eq!(fixture.create(name, OnConflict::Replace), Ok(1));
            assert_eq!(fixture.read(name), "1");
        }
        fs::create_dir(fixture.path("etc/folder")).expect("a directory");
        let failure = fixture.create("etc/folder", OnConflict::Replace);
        assert!(
            failure
                .expect_err("a directory")
                .contains("a directory already exists")
        );
    }

    #[test]
    fn distinguishes_program_file_from_image_file() {
        let fixture = Fixture::new();
        let links = |path: &str| {
            let text = format!("app.conf={}", fixture.path(path).display());
            let links = Link::parse(&text).expect("a link");
            Links::new(links, OnConflict::Keep, &fixture.path("root/svc/demo"))
        };
        let mut managed = links("etc/app.conf");
        managed.create().expect("a link");
        let record = managed.record();
        fs::remove_file(fixture.path("etc/app.conf")).expect("a link");
        fs::write(fixture.path("etc/app.conf"), "the program's").expect("a file");
        managed.create().expect_err("the file's origin is unknown");
        managed.set_record(record.clone());
        managed.create().expect("a link");
        assert_eq!(fixture.read("etc/app.conf"), "1");

        fs::write(fixture.path("etc/other"), "").expect("a file");
        let mut other = links("etc/other");
        other.set_record(record);
        other.create().expect_err("the path is not in the record");
        // A container with another image has a different directory at the same path.
        fs::rename(fixture.path("etc"), fixture.path("previous")).expect("a directory");
        fs::create_dir(fixture.path("etc")).expect("a directory");
        fs::write(fixture.path("etc/app.conf"), "the image's").expect("a file");
        managed.create().expect_err("the file is the image's");
    }

    #[test]
    fn creates_directories_behind_trusted_symlink() {
        let fixture = Fixture::new();
        symlink("etc", fixture.path("current")).expect("a link");
        assert_eq!(
            fixture.create("current/a/b/app.conf", OnConflict::Keep),
            Ok(1)
        );
        assert_eq!(fixture.read("etc/a/b/app.conf"), "1");
    }

    #[test]
    #[ignore = "needs root: run make test-system"]
    fn rejects_symlink_that_another_user_can_change() {
        for owned in ["app", "app/current"] {
            let fixture = Fixture::new();
            fs::create_dir(fixture.path("app")).expect("a directory");
            symlink("../etc", fixture.path("app/current")).expect("a link");
            symlink("app/current", fixture.path("indirect")).expect("a link");
            lchown(fixture.path(owned), Some(42), None).expect("an owner");
            for path in ["app/current/a", "app/current/new/a", "indirect/a"] {
                let failure = fixture.create(path, OnConflict::Replace).expect_err(path);
                assert!(failure.contains("another user can change"), "{failure}");
            }
            fs::remove_dir(fixture.path("etc")).expect("an empty directory");
        }
    }

    #[test]
    fn rejects_file_or_internal_directory_as_parent() {
        let fixture = Fixture::new();
        symlink("root", fixture.path("alias")).expect("a link");
        fs::write(fixture.path("file"), "").expect("a file");
        for (path, expected) in [
            ("alias/new/app.conf", "inside kubesup's root directory"),
            ("file/app.conf", "is not a directory"),
            (
                "root/app.conf",
                "the path is inside kubesup's root directory",
            ),
            (
                "root/svc/demo/config/other.conf",
                "the path is inside kubesup's root directory",
            ),
        ] {
            let failure = fixture.create(path, OnConflict::Replace).expect_err(path);
            assert!(failure.contains(expected), "{path}: {failure}");
        }
        assert_eq!(
            fs::read_dir(fixture.path("etc"))
                .expect("a directory")
                .count(),
            0
        );
    }

    #[test]
    fn os_errors_include_suggested_fix() {
        for (errno, expected) in [
            (Errno::ROFS, "mount an emptyDir at /etc/app"),
            (Errno::ACCESS, "make /etc/app writable by kubesup's user"),
            (Errno::BUSY, "subPath"),
        ] {
            let text = describe_error(errno, Path::new("/etc/app"));
            assert!(text.contains(expected), "{text}");
        }
    }
}
