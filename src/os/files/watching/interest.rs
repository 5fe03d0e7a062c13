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

use super::way::way;

/// The device and inode of a directory.
type FileId = (u64, u64);

/// The directories to watch, by resolved path.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Interest(BTreeMap<PathBuf, Directory>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Directory {
    /// Detects a replaced directory. `None` if the directory does not exist.
    identity: Option<FileId>,
    counts: Counts,
}

/// The relevant entries of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Counts {
    All,
    These(BTreeSet<OsString>),
}

impl Interest {
    /// Computes the watches needed to detect any change in these directories.
    pub(super) fn of(folders: &[PathBuf]) -> Interest {
        let mut interest = Interest::default();
        for folder in folders {
            // Use the path as given if it cannot be made absolute.
            let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.clone());
            let folder = interest.follow(&folder);
            let entries = folder.read_dir().into_iter().flatten().flatten();
            let links =
                entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
            for link in links {
                let end = interest.follow(&link.path());
                // A linked directory is watched only if the caller lists it separately.
                if !end.is_dir() {
                    interest.add_name(&end);
                }
            }
            interest.add(folder, Counts::All);
        }
        interest
    }

    /// Adds each symlink in a path and returns the resolved path.
    fn follow(&mut self, path: &Path) -> PathBuf {
        let way = way(path, |path| path.read_link().ok());
        for link in &way.links {
            self.add_name(link);
        }
        way.end
    }

    /// Adds a single entry. If its parent is missing, adds the first missing ancestor instead.
    fn add_name(&mut self, path: &Path) {
        let ways = path
            .ancestors()
            .filter_map(|path| Some((path.parent()?, path.file_name()?)));
        let first = ways.into_iter().find(|(parent, _)| parent.is_dir());
        if let Some((parent, name)) = first {
            let name = BTreeSet::from([name.to_owned()]);
            self.add(parent.to_owned(), Counts::These(name));
        }
    }

    fn add(&mut self, path: PathBuf, counts: Counts) {
        let identity = || {
            let found = fs::metadata(&path).ok()?;
            Some((found.dev(), found.ino()))
        };
        let new = Directory {
            identity: identity(),
            counts: Counts::These(BTreeSet::new()),
        };
        let known = self.0.entry(path).or_insert(new);
        match (&mut known.counts, counts) {
            (Counts::These(names), Counts::These(more)) => names.extend(more),
            (known, Counts::All) => *known = Counts::All,
            (Counts::All, Counts::These(_)) => {}
        }
    }

    /// Returns the directories that are absent from `other` or have a different identity.
    pub(super) fn beyond<'a>(&'a self, other: &'a Interest) -> impl Iterator<Item = &'a Path> {
        let is_same = |path: &Path, directory: &Directory| {
            let known = other.0.get(path);
            known.is_some_and(|known| known.identity == directory.identity)
        };
        let directories = self.0.iter();
        let new = directories.filter(move |(path, directory)| !is_same(path, directory));
        new.map(|(path, _)| path.as_path())
    }

    /// Returns whether an event is relevant.
    pub(super) fn is_met_by(&self, event: &Event) -> bool {
        // An event without paths indicates lost events.
        event.paths.is_empty() || event.paths.iter().any(|path| self.counts(path))
    }

    fn counts(&self, path: &Path) -> bool {
        let directory = path.parent().and_then(|parent| self.0.get(parent));
        match directory.map(|directory| &directory.counts) {
            Some(Counts::These(names)) => {
                // The directory itself may have moved.
                self.0.contains_key(path)
                    || path.file_name().is_some_and(|name| names.contains(name))
            }
            Some(Counts::All) | None => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use notify::EventKind;

    use super::*;

    fn meets(interest: &Interest, path: &Path) -> bool {
        let event = Event::new(EventKind::Any).add_path(path.to_owned());
        interest.is_met_by(&event)
    }

    #[test]
    fn matches_directory_contents_and_symlink_path_entries() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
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
        let interest = Interest::of(&[top.join("current/manifests")]);
        for (path, counts) in [
            ("trees/a/manifests/any.yaml", true),
            ("current", true),
            ("other", false),
            ("lost", true),
            ("shared/map", true),
            ("shared/other", false),
            ("shared", true),
        ] {
            assert_eq!(meets(&interest, &top.join(path)), counts, "{path}");
        }
        assert!(
            interest.is_met_by(&Event::new(EventKind::Other)),
            "lost events are relevant"
        );
        assert_eq!(interest.0.len(), 3, "{interest:?}");

        fs::create_dir_all(top.join("trees/b/manifests")).unwrap();
        fs::remove_file(top.join("current")).unwrap();
        symlink("trees/b", top.join("current")).unwrap();
        let now = Interest::of(&[top.join("current/manifests")]);
        let paths =
            |a: &Interest, b: &Interest| a.beyond(b).map(Path::to_owned).collect::<Vec<_>>();
        assert_eq!(paths(&now, &interest), [top.join("trees/b/manifests")]);
        let gone = ["shared", "trees/a/manifests"].map(|path| top.join(path));
        assert_eq!(paths(&interest, &now), gone);
    }
}
