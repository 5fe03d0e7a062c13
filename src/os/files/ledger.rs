//! Tracks the files and directories that kubesup created in a service directory, so that kubesup never removes the
//! program's files.
//!
//! The ledger is stored on disk, because the directory can outlive the process.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_settings::path;

use super::Owner;
use super::attributes::Attributes;
use super::tree::Tree;

/// The location and the scope of a ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Scope {
    /// The name of the ledger file in the service directory. Each line has a path, and directories end with a slash.
    /// The assigned mode and owner precede a file's path if they are known: `0740 0:0 config/app.conf`.
    pub(super) name: &'static str,
    /// The allowed path prefixes.
    prefixes: &'static [&'static str],
}

impl Scope {
    /// Returns whether a path belongs in this ledger.
    fn contains(self, path: &str) -> bool {
        self.prefixes.iter().any(|top| path.starts_with(top))
    }
}

/// Rendered files.
pub(super) const RENDERED: Scope = Scope {
    name: ".rendered",
    prefixes: &["hooks/", "config/", "config_install/"],
};
/// Service files.
pub(super) const UPLOADED: Scope = Scope {
    name: ".uploaded",
    prefixes: &["files/"],
};

/// Maximum number of bytes read from a ledger.
///
/// Enough for 65,536 paths of 256 bytes.
const MAX_BYTES: usize = 16 * 1024 * 1024;

/// Files and directories that kubesup created or is about to create.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Ledger {
    /// Each file with its assigned attributes, if known.
    files: BTreeMap<String, Option<Attributes>>,
    directories: BTreeSet<String>,
}

impl Ledger {
    /// Loads the ledger from disk. Returns an empty ledger if the file is missing or unreadable.
    pub(super) fn load(tree: &Tree, scope: Scope) -> Self {
        let bytes = tree
            .read(scope.name, MAX_BYTES)
            .ok()
            .flatten()
            .unwrap_or_default();
        Self::from_text(&String::from_utf8_lossy(&bytes), scope)
    }

    /// Parses a ledger. Skips paths outside the scope, because the file may have been edited.
    fn from_text(text: &str, scope: Scope) -> Self {
        let mut ledger = Self::default();
        for line in text.lines() {
            let (assigned, line) = attributes(line);
            let path = line.strip_suffix('/').unwrap_or(line);
            if !scope.contains(path) || path::check(path).is_err() {
                continue;
            }
            if path == line {
                ledger.files.insert(path.to_owned(), assigned);
            } else {
                ledger.directories.insert(path.to_owned());
            }
        }
        ledger
    }

    /// Serializes the ledger in its file format.
    pub(super) fn to_text(&self) -> String {
        let files = self.files.iter().map(|(file, assigned)| match assigned {
            Some(Attributes { mode, owner }) => {
                format!("{mode:04o} {}:{} {file}\n", owner.uid, owner.gid)
            }
            None => format!("{file}\n"),
        });
        files
            .chain(
                self.directories
                    .iter()
                    .map(|directory| format!("{directory}/\n")),
            )
            .collect()
    }

    /// Adds a file. An existing entry retains its attributes.
    pub(super) fn add_file(&mut self, path: &str) {
        self.files.entry(path.to_owned()).or_default();
    }

    /// Records the mode and the owner assigned to a file.
    pub(super) fn assign(&mut self, path: &str, assigned: Attributes) {
        self.files.insert(path.to_owned(), Some(assigned));
    }

    /// Returns the mode and the owner assigned to a file, if known.
    pub(super) fn assigned(&self, path: &str) -> Option<Attributes> {
        self.files.get(path).copied().flatten()
    }

    /// Returns a ledger with only the matching files and no directories.
    pub(super) fn filtered(&self, is_wanted: impl Fn(&str) -> bool) -> Ledger {
        let files = self.files.iter().filter(|(path, _)| is_wanted(path));
        Ledger {
            files: files
                .map(|(path, assigned)| (path.clone(), *assigned))
                .collect(),
            directories: BTreeSet::new(),
        }
    }

    /// Adds a directory, unless it is a top-level directory such as `config` or `hooks`.
    pub(super) fn add_directory(&mut self, path: &str) {
        if path.contains('/') {
            self.directories.insert(path.to_owned());
        }
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    /// Returns the directories in sorted order. In reverse, each directory precedes its parent.
    pub(super) fn directories(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.directories.iter().map(String::as_str)
    }
}

/// Splits a line into its optional attributes and the path.
fn attributes(line: &str) -> (Option<Attributes>, &str) {
    let parse = || {
        let (mode, rest) = line.split_once(' ')?;
        let (owner, path) = rest.split_once(' ')?;
        let (uid, gid) = owner.split_once(':')?;
        let assigned = Attributes {
            mode: u32::from_str_radix(mode, 8).ok()?,
            owner: Owner {
                uid: uid.parse().ok()?,
                gid: gid.parse().ok()?,
            },
        };
        Some((Some(assigned), path))
    };
    parse().unwrap_or((None, line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ledger_round_trips_through_text() {
        let mut ledger = Ledger::default();
        ledger.add_file("config/sub/a");
        ledger.add_file("hooks/run");
        ledger.add_directory("config/sub");
        ledger.add_directory("config");
        let owner = Owner { uid: 42, gid: 7 };
        ledger.assign("config/a b", Attributes { mode: 0o640, owner });
        ledger.add_file("config/a b");
        assert_eq!(
            ledger.to_text(),
            "0640 42:7 config/a b\nconfig/sub/a\nhooks/run\nconfig/sub/\n"
        );
        assert_eq!(Ledger::from_text(&ledger.to_text(), RENDERED), ledger);
    }

    #[test]
    fn skips_paths_outside_scope() {
        let ledger = Ledger::from_text(
            "../x\n/etc/passwd\nconfig/../../x\ndata/x\nfiles/x\nrun\nconfig/\n\n9 1:1 config/x\n0740 0:0 ../x\nconfig/ok\n",
            RENDERED,
        );
        assert_eq!(ledger.to_text(), "config/ok\n");
    }
}
