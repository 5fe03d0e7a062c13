//! Maintains a live directory: a real directory with one link for each current file under a directory of the service.
//!
//! The directory itself shows which links are obsolete, so a new container needs no record of the previous one. Entries
//! that are not kubesup's links stay, because the container runtime puts the mount points of nested volumes there.
//! Each operation is relative to an open directory, and follows no symlink.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use kubesup_settings::Link;
use rustix::fs::{
    AtFlags, Dir, Mode, StatxAttributes, StatxFlags, fstat, openat, readlinkat, statx, symlinkat,
    unlinkat,
};
use rustix::io::Errno;
use tracing::info;

use super::{LinkError, Links, close_to_others, create_directory, describe_error};
use crate::files::{aside, atomic, tree};

/// The maximum depth of the directories that kubesup searches although they have no current file.
///
/// A ConfigMap key encodes at most 84 directories. At the limit, deeper entries stay as they are.
const MAX_DEPTH: usize = 100;

/// The entries that belong in a directory, by name.
#[derive(Debug, Default)]
pub(super) struct Entries<'a>(BTreeMap<&'a OsStr, Entry<'a>>);

#[derive(Debug)]
enum Entry<'a> {
    /// A link to this path in the service directory.
    Link(&'a str),
    Directory(Entries<'a>),
    /// The path of another item of the `link` setting, which takes precedence, as a nested mount does.
    Nested,
}

impl<'a> Entries<'a> {
    /// Adds an entry at a relative path, and replaces any entry that conflicts with it.
    fn insert(&mut self, path: &'a Path, entry: Entry<'a>) {
        let mut parts = path.iter();
        let Some(name) = parts.next() else { return };
        let rest = parts.as_path();
        if rest.as_os_str().is_empty() {
            self.0.insert(name, entry);
            return;
        }
        match self.0.get_mut(name) {
            Some(Entry::Directory(inner)) => inner.insert(rest, entry),
            Some(Entry::Nested) => {}
            Some(Entry::Link(_)) | None => {
                let mut inner = Entries::default();
                inner.insert(rest, entry);
                self.0.insert(name, Entry::Directory(inner));
            }
        }
    }

    /// Appends the path and the target of each link, if these are the entries of `directory`.
    pub(super) fn list(&self, directory: &Path, all: &mut Vec<(PathBuf, &'a str)>) {
        for (name, entry) in &self.0 {
            match entry {
                Entry::Link(target) => all.push((directory.join(name), target)),
                Entry::Directory(inner) => inner.list(&directory.join(name), all),
                Entry::Nested => {}
            }
        }
    }

    fn has_links(&self) -> bool {
        self.0.values().any(|entry| match entry {
            Entry::Link(_) => true,
            Entry::Directory(inner) => inner.has_links(),
            Entry::Nested => false,
        })
    }
}

impl Links {
    /// Returns the entries that belong in a live directory.
    pub(super) fn entries(&self, link: &Link) -> Entries<'_> {
        let mut entries = Entries::default();
        for file in self.files_under(link) {
            if let Ok(path) = Path::new(file).strip_prefix(&link.target) {
                entries.insert(path, Entry::Link(file));
            }
        }
        for other in &self.links {
            if let Ok(path) = other.path.strip_prefix(&link.path) {
                entries.insert(path, Entry::Nested);
            }
        }
        entries
    }

    /// Makes a live directory show the current files, and replaces the links to the files in `renewed`. Returns the
    /// paths of the links that were created or removed.
    pub(super) fn fill_directory(
        &self,
        link: &Link,
        renewed: &BTreeSet<&str>,
    ) -> Result<Vec<PathBuf>, LinkError> {
        let (directory, entries) = (self.open_live(link)?, self.entries(link));
        let mut update = Update::new(self, Foreign::Keep);
        update.clear(&directory, &link.path, &entries, 0)?;
        update.fill(&directory, &link.path, &entries, renewed)?;
        Ok(update.changed)
    }

    /// Moves aside the files in a live directory that are not kubesup's links.
    pub(super) fn hide_files(&self, link: &Link) -> Result<(), LinkError> {
        let (directory, entries) = (self.open_live(link)?, self.entries(link));
        Update::new(self, Foreign::Hide).clear(&directory, &link.path, &entries, 0)
    }

    /// Opens a live directory, and creates it if it is missing.
    fn open_live(&self, link: &Link) -> Result<OwnedFd, LinkError> {
        let failed = |reason| LinkError::new(&link.path, reason);
        if self.files.contains(&link.target) {
            let target = &link.target;
            return Err(failed(format!("{target} is a file, not a directory")));
        }
        // An earlier container can have had a single link at this path.
        if let (Some(parent), Some(name)) = (link.path.parent(), link.path.file_name()) {
            let directory = self.directory(parent).map_err(failed)?;
            if read_link(&directory, name).is_ok_and(|target| self.is_managed(&target)) {
                unlinkat(&directory, name, AtFlags::empty()).map_err(error_at(&link.path))?;
            }
        }
        let directory = self.directory(&link.path).map_err(failed)?;
        close_to_others(&directory, &link.path).map_err(failed)?;
        openat(&directory, ".", tree::DIRECTORY, Mode::empty())
            .map_err(|error| failed(describe_error(error, &link.path)))
    }
}

/// The treatment of the files that are not kubesup's links.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Foreign {
    Keep,
    Hide,
}

/// One pass over a live directory.
struct Update<'a> {
    links: &'a Links,
    foreign: Foreign,
    /// The paths of the links that this pass has created or removed.
    changed: Vec<PathBuf>,
}

impl<'a> Update<'a> {
    fn new(links: &'a Links, foreign: Foreign) -> Self {
        Update {
            links,
            foreign,
            changed: Vec::new(),
        }
    }

    /// Removes the links that are not `wanted`, and the directories that become empty as a result.
    fn clear(
        &mut self,
        directory: &OwnedFd,
        path: &Path,
        wanted: &Entries<'_>,
        depth: usize,
    ) -> Result<(), LinkError> {
        let none = Entries::default();
        for name in names(directory).map_err(error_at(path))? {
            let (entry, path) = (wanted.0.get(name.as_os_str()), path.join(&name));
            if name.as_bytes().starts_with(b"..") || matches!(entry, Some(Entry::Nested)) {
                // A crash can leave a temporary link, which does no harm if it stays.
                if name.to_str().is_some_and(atomic::is_temporary) {
                    let _ = unlinkat(directory, &name, AtFlags::empty());
                }
            } else if read_link(directory, &name).is_ok_and(|it| self.links.is_managed(&it)) {
                if !matches!(entry, Some(Entry::Link(_))) {
                    unlinkat(directory, &name, AtFlags::empty()).map_err(error_at(&path))?;
                    self.changed.push(path);
                }
            } else {
                match (
                    openat(directory, &name, tree::DIRECTORY, Mode::empty()),
                    entry,
                ) {
                    (Ok(inner), _) if self.is_boundary(directory, &inner) => {}
                    (Ok(inner), Some(Entry::Directory(wanted))) => {
                        self.clear(&inner, &path, wanted, depth)?;
                    }
                    (Ok(inner), _) if depth < MAX_DEPTH => {
                        let before = self.changed.len();
                        self.clear(&inner, &path, &none, depth + 1)?;
                        if self.changed.len() > before {
                            // This fails if the directory has other entries, or is a mount point.
                            let _ = unlinkat(directory, &name, AtFlags::REMOVEDIR);
                        }
                    }
                    (Err(Errno::NOTDIR | Errno::LOOP), _) if self.foreign == Foreign::Hide => {
                        match aside::hide(directory, &name) {
                            Ok(_) => info!(path = %path.display(), "hid file of linked directory"),
                            // The file is a mount point.
                            Err(Errno::BUSY) => {}
                            Err(error) => return Err(error_at(&path)(error)),
                        }
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Creates the `wanted` entries, and moves aside whatever has their names.
    fn fill(
        &mut self,
        directory: &OwnedFd,
        path: &Path,
        wanted: &Entries<'_>,
        renewed: &BTreeSet<&str>,
    ) -> Result<(), LinkError> {
        for (name, entry) in &wanted.0 {
            let path = path.join(name);
            match entry {
                Entry::Link(file) => {
                    let target = self.links.svc.join(file);
                    let found = read_link(directory, name);
                    if found.as_ref() != Ok(&target) || renewed.contains(file) {
                        self.link(directory, name, &path, &target, found)
                            .map_err(error_at(&path))?;
                        self.changed.push(path);
                    }
                }
                Entry::Directory(wanted) if wanted.has_links() => {
                    let inner = subdirectory(directory, name, &path).map_err(error_at(&path))?;
                    if self.is_boundary(directory, &inner) {
                        return Err(error_at(&path)(Errno::BUSY));
                    }
                    self.fill(&inner, &path, wanted, renewed)?;
                }
                Entry::Directory(_) | Entry::Nested => {}
            }
        }
        Ok(())
    }

    /// Creates or replaces one link. `found` is the result of reading the entry as a link.
    fn link(
        &self,
        directory: &OwnedFd,
        name: &OsStr,
        path: &Path,
        target: &Path,
        found: Result<PathBuf, Errno>,
    ) -> Result<(), Errno> {
        match found {
            Ok(found) if self.links.is_managed(&found) => {
                return atomic::stage_link(directory, name, target, None)?.commit();
            }
            Err(Errno::NOENT) => {}
            // An empty directory has no data to save.
            _ if unlinkat(directory, name, AtFlags::REMOVEDIR).is_ok() => {}
            _ => aside::move_aside(directory, name, path)?,
        }
        symlinkat(target, directory, name)
    }

    /// Returns whether a subdirectory is another volume or kubesup's root directory, and so not part of the live
    /// directory.
    fn is_boundary(&self, parent: &OwnedFd, directory: &OwnedFd) -> bool {
        // Linux reports a mount since 5.8. The device does not reveal a mount from the same file system.
        let found = statx(directory, "", AtFlags::EMPTY_PATH, StatxFlags::empty());
        let device = |directory| fstat(directory).map(|found| found.st_dev);
        found.is_ok_and(|it| it.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
            || device(parent) != device(directory)
            || self.links.is_root(directory)
    }
}

/// Opens or creates a subdirectory, and moves aside a file or a link that has its name.
fn subdirectory(parent: &OwnedFd, name: &OsStr, path: &Path) -> Result<OwnedFd, Errno> {
    match openat(parent, name, tree::DIRECTORY, Mode::empty()) {
        Err(Errno::NOENT) => {}
        Err(Errno::NOTDIR | Errno::LOOP) => aside::move_aside(parent, name, path)?,
        opened => return opened,
    }
    create_directory(parent, name)
}

fn names(directory: &OwnedFd) -> Result<Vec<OsString>, Errno> {
    let mut names = Vec::new();
    for entry in Dir::read_from(directory)? {
        names.push(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned());
    }
    names.retain(|name| name != "." && name != "..");
    Ok(names)
}

fn read_link(directory: &OwnedFd, name: &OsStr) -> Result<PathBuf, Errno> {
    let target = readlinkat(directory, name, Vec::new())?;
    Ok(OsString::from_vec(target.into_bytes()).into())
}

/// Returns a function that describes an error with the entry at `path`.
fn error_at(path: &Path) -> impl Fn(Errno) -> LinkError {
    move |error| LinkError::new(path, describe_error(error, path.parent().unwrap_or(path)))
}

#[cfg(test)]
mod tests;
