//! Computes the directories to watch, and the relevant entries in each.
//!
//! All entries of a requested directory are relevant. In a directory that only contains a symlink or its target, only
//! that name is relevant.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use notify::Event;

use crate::files::symlinks::resolve;

/// The device and inode of a directory.
type FileId = (u64, u64);

/// The directories to watch, by resolved path.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct WatchSet(BTreeMap<PathBuf, Directory>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Directory {
    /// Detects a replaced directory. `None` if the directory does not exist.
    identity: Option<FileId>,
    relevance: Relevance,
}

/// The relevant entries of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Relevance {
    All,
    Names(BTreeSet<OsString>),
}

impl WatchSet {
    /// Computes the watches needed to detect any change in these directories.
    pub(super) fn of(roots: &[PathBuf]) -> WatchSet {
        let mut watch_set = WatchSet::default();
        for root in roots {
            // Use the path as given if it cannot be made absolute.
            let root = std::path::absolute(root).unwrap_or_else(|_| root.clone());
            let root = watch_set.add_symlinks(&root);
            let entries = root.read_dir().into_iter().flatten().flatten();
            let links =
                entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
            for link in links {
                let end = watch_set.add_symlinks(&link.path());
                // A linked directory is watched only if the caller lists it separately.
                if !end.is_dir() {
                    watch_set.add_name(&end);
                }
            }
            watch_set.add(root, Relevance::All);
        }
        watch_set
    }

    /// Adds each symlink in a path and returns the resolved path.
    fn add_symlinks(&mut self, path: &Path) -> PathBuf {
        let resolved = resolve(path, |path| path.read_link().ok());
        for link in &resolved.links {
            self.add_name(link);
        }
        resolved.end
    }

    /// Adds a single entry. If its parent is missing, adds the first missing ancestor instead.
    fn add_name(&mut self, path: &Path) {
        let entries = path
            .ancestors()
            .filter_map(|path| Some((path.parent()?, path.file_name()?)));
        let first = entries.into_iter().find(|(parent, _)| parent.is_dir());
        if let Some((parent, name)) = first {
            let name = BTreeSet::from([name.to_owned()]);
            self.add(parent.to_owned(), Relevance::Names(name));
        }
    }

    fn add(&mut self, path: PathBuf, relevance: Relevance) {
        let identity = || {
            let found = fs::metadata(&path).ok()?;
            Some((found.dev(), found.ino()))
        };
        let new = Directory {
            identity: identity(),
            relevance: Relevance::Names(BTreeSet::new()),
        };
        let directory = self.0.entry(path).or_insert(new);
        match (&mut directory.relevance, relevance) {
            (Relevance::Names(names), Relevance::Names(more)) => names.extend(more),
            (current, Relevance::All) => *current = Relevance::All,
            (Relevance::All, Relevance::Names(_)) => {}
        }
    }

    /// Returns the directories that are absent from `other` or have a different identity.
    pub(super) fn difference<'a>(&'a self, other: &'a WatchSet) -> impl Iterator<Item = &'a Path> {
        let is_same = |path: &Path, directory: &Directory| {
            let counterpart = other.0.get(path);
            counterpart.is_some_and(|counterpart| counterpart.identity == directory.identity)
        };
        let directories = self.0.iter();
        let new = directories.filter(move |(path, directory)| !is_same(path, directory));
        new.map(|(path, _)| path.as_path())
    }

    /// Returns whether an event is relevant.
    pub(super) fn matches(&self, event: &Event) -> bool {
        // An event without paths indicates lost events.
        event.paths.is_empty() || event.paths.iter().any(|path| self.relevance(path))
    }

    fn relevance(&self, path: &Path) -> bool {
        let directory = path.parent().and_then(|parent| self.0.get(parent));
        match directory.map(|directory| &directory.relevance) {
            Some(Relevance::Names(names)) => {
                // The directory itself may have moved.
                self.0.contains_key(path)
                    || path.file_name().is_some_and(|name| names.contains(name))
            }
            Some(Relevance::All) | None => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use notify::EventKind;

    use super::*;

    fn is_relevant(watch_set: &WatchSet, path: &Path) -> bool {
        let event = Event::new(EventKind::Any).add_path(path.to_owned());
        watch_set.matches(&event)
    }

    #[test]
    fn matches_directory_contents_and_symlink_path_entries() {
        let root = tempfile::tempdir().unwrap();
        let top = root.path().canonicalize().unwrap();
        for directory in ["trees/a/manifests", "shared"] {
            fs::create_dir_all(top.join(directory)).unwrap();
        }
        symlink("trees/a", top.join("current")).unwrap();
        symlink(
            "../../../shared/map",
            top.join("trees/a/manifests/map.yaml"),
        )
        .unwrap();
        symlink(
            top.join("lost/for/now"),
            top.join("trees/a/manifests/lost.yaml"),
        )
        .unwrap();
        let watch_set = WatchSet::of(&[top.join("current/manifests")]);
        for (path, relevance) in [
            ("trees/a/manifests/any.yaml", true),
            ("current", true),
            ("other", false),
            ("lost", true),
            ("shared/map", true),
            ("shared/other", false),
            ("shared", true),
        ] {
            assert_eq!(
                is_relevant(&watch_set, &top.join(path)),
                relevance,
                "{path}"
            );
        }
        assert!(
            watch_set.matches(&Event::new(EventKind::Other)),
            "lost events are relevant"
        );
        assert_eq!(watch_set.0.len(), 3, "{watch_set:?}");

        fs::create_dir_all(top.join("trees/b/manifests")).unwrap();
        fs::remove_file(top.join("current")).unwrap();
        symlink("trees/b", top.join("current")).unwrap();
        let now = WatchSet::of(&[top.join("current/manifests")]);
        let paths =
            |a: &WatchSet, b: &WatchSet| a.difference(b).map(Path::to_owned).collect::<Vec<_>>();
        assert_eq!(paths(&now, &watch_set), [top.join("trees/b/manifests")]);
        let removed = ["shared", "trees/a/manifests"].map(|path| top.join(path));
        assert_eq!(paths(&watch_set, &now), removed);
    }
}
