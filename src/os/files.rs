//! Owns the service's directory on disk, `<root>/svc/<name>`: its layout, the rendered files in it, the `run` copy and
//! the `PID` file. Never renders and never decides what a change means (that is `lifecycle::reaction`).
//!
//! Rendered files are replaced atomically and as one set as far as a file system allows: every new file is written
//! beside its target before the first rename, so that a full disk leaves the old set. There is no fsync: each start
//! renders and compares again. Nothing is ever written through a symbolic link below the service's directory.

mod apart;
mod atomic;
mod attributes;
pub mod diff;
pub mod error;
pub mod export;
mod ledger;
mod links;
pub mod record;
mod staging;
mod tree;
mod trust;
mod uploaded;
pub mod watched_file;
pub mod watching;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use rustix::io::Errno;

use attributes::{Attributes, Modes};
pub use error::FilesError;
use ledger::Ledger;
pub use links::Links;
use staging::stage;
use tree::Tree;

use diff::Writes;
use kubesup_common::Files;
use kubesup_common::path;
pub use kubesup_common::settings::FileModes;

/// Of hooks and of the `run` copy.
///
/// Not a limit: a mode.
const EXECUTABLE: u32 = 0o755;
/// Of those that may hold values of Secrets: the service's group executes them, others do not read them.
///
/// Not a limit: a mode.
const SECRET_EXECUTABLE: u32 = 0o750;
/// Of config files: they may hold secrets.
///
/// Not a limit: a mode.
const CONFIG: u32 = 0o740;
/// Of the directories that belong to the service.
///
/// Not a limit: a mode.
const SERVICE_DIRECTORY: u32 = 0o770;
/// Of the directories that belong to the supervisor.
///
/// Not a limit: a mode.
const OWN_DIRECTORY: u32 = 0o755;
/// Of what others may read.
///
/// Not a limit: a mode.
const READABLE: u32 = 0o644;

/// Directories into which kubesup writes, so that they may not be symbolic links.
const WRITTEN: [(&str, u32); 3] = [
    ("hooks", OWN_DIRECTORY),
    ("config", SERVICE_DIRECTORY),
    ("config_install", SERVICE_DIRECTORY),
];
/// Directories that are the service's to use. They may be links to a volume.
const OFFERED: [(&str, u32); 5] = [
    ("logs", OWN_DIRECTORY),
    ("data", SERVICE_DIRECTORY),
    ("files", SERVICE_DIRECTORY),
    ("static", SERVICE_DIRECTORY),
    ("var", SERVICE_DIRECTORY),
];

/// How the `install` hook has ended, and of which package.
const INSTALL_STATUS: &str = "INSTALL_HOOK_STATUS";
/// More than a code and a package's identity.
///
/// Limit: a code and a package's identity are shorter.
/// At it: the rest is not read, and the hook runs again.
const MOST_STATUS: usize = 4096;
/// Which links there are, beside what they lead to: a line each, inode of the directory and the path.
const LINKED: &str = ".linked";
/// The longest note of links that is read, in bytes.
///
/// Limit: 256 paths of 256 bytes.
/// At it: the note is not read, and what is in the way of a link is somebody else's.
const MOST_LINKED: usize = 64 * 1024;

/// Who owns the config files and the service's directories, when kubesup may give them away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The user id.
    pub uid: u32,
    /// The group id.
    pub gid: u32,
}

/// Whether rendered files may hold values of Secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Secrecy {
    /// No Secret is part of the configuration.
    #[default]
    Open,
    /// They may.
    Secret,
}

impl Secrecy {
    fn hook_mode(self) -> u32 {
        match self {
            Secrecy::Open => EXECUTABLE,
            Secrecy::Secret => SECRET_EXECUTABLE,
        }
    }

    /// Ours, and of the service's group where only that may execute them.
    fn hook_owner(self, owner: Option<Owner>) -> Option<Owner> {
        let ours = rustix::process::geteuid().as_raw();
        owner
            .filter(|_| self == Secrecy::Secret)
            .map(|Owner { gid, .. }| Owner { uid: ours, gid })
    }
}

/// What a rendering changed on disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Written {
    /// Paths of files that are new or differ, such as `config/app.conf`.
    pub written: Vec<String>,
    /// Paths of files whose template is gone.
    pub removed: Vec<String>,
    /// Paths of files that somebody else has changed or removed since they were written, and that stay so.
    pub drifted: Vec<String>,
}

/// The service's directory, open for writing. Only one may be open for a service.
#[derive(Debug)]
pub struct ServiceFiles {
    tree: Tree,
    ledger: Ledger,
    uploaded: Ledger,
    modes: Modes,
    replacements: u64,
}

impl ServiceFiles {
    /// Makes the directories that are missing below `svc` (`<root>/svc/<name>`), leaves those that are there as they
    /// are, and clears away what a crash left. `owner` is `None` without the capability to give files away.
    pub fn open(svc: PathBuf, owner: Option<Owner>) -> Result<Self, FilesError> {
        trust::check(&svc, owner)?;
        Self::within(Tree::open(svc, owner, OWN_DIRECTORY)?, owner)
    }

    /// The same for this kubesup alone, for as long as it runs. Two containers of a Pod that share a root and have one name would remove each
    /// other's files. Where there are no locks, as on some network file systems, nothing is said.
    pub fn open_alone(svc: PathBuf, owner: Option<Owner>) -> Result<Self, FilesError> {
        trust::check(&svc, owner)?;
        let tree = Tree::open(svc, owner, OWN_DIRECTORY)?;
        match tree.lock() {
            Ok(()) => {}
            Err(Errno::WOULDBLOCK) => {
                return Err(FilesError::Taken {
                    path: tree.path(""),
                });
            }
            Err(error) => {
                tracing::debug!(%error, "the service's directory cannot be locked");
            }
        }
        Self::within(tree, owner)
    }

    fn within(tree: Tree, owner: Option<Owner>) -> Result<Self, FilesError> {
        for (name, mode) in WRITTEN {
            tree.make(name, mode, service_owner(mode, owner))?;
        }
        for (name, mode) in OFFERED {
            if !tree.leads_to_directory(name)? {
                tree.make(name, mode, service_owner(mode, owner))?;
            }
        }
        let ledger = Ledger::load(&tree, ledger::RENDERED);
        let uploaded = Ledger::load(&tree, ledger::UPLOADED);
        let directories = ledger.directories().chain(uploaded.directories()).chain([
            "",
            "hooks",
            "config",
            "config_install",
            "files",
        ]);
        for directory in directories {
            tree.clear_leftovers(directory);
        }
        Ok(Self {
            tree,
            ledger,
            uploaded,
            modes: Modes::default(),
            replacements: 0,
        })
    }

    /// Gives files these modes from now on.
    #[must_use]
    pub fn with_modes(mut self, named: FileModes) -> Self {
        self.modes.named = named;
        self
    }

    /// Makes the rendered files on disk what `rendered` says, and writes only those whose bytes differ. What is so in `before`, which
    /// was written already, is somebody else's doing where it differs, and stays. On an error before the first rename, which is any but
    /// a rare one, the old files are all as they were; only a file of ours that has to make way for a directory, or the other way
    /// round, goes before.
    pub fn write(
        &mut self,
        rendered: &Files,
        before: &Files,
        secrecy: Secrecy,
    ) -> Result<Written, FilesError> {
        self.modes.secrecy = secrecy;
        for path in rendered.keys() {
            check(path)?;
        }
        let on_disk = self.on_disk(rendered)?;
        let writes = diff::writes(&on_disk, rendered, |path| {
            before.get(path) == rendered.get(path) && !self.is_to_be_another(path)
        });
        self.remember(rendered, &writes)?;
        let written = writes.write.keys().copied().collect();
        self.clear_the_way(&self.ledger, &written, &writes.remove)?;
        let files = writes
            .write
            .iter()
            .map(|(path, text)| (*path, text.as_bytes()));
        let staged = stage(&self.tree, files, &self.modes, &self.ledger)?;
        let mut ledger = self.ledger.clone();
        self.replacements += 1;
        staged.commit(&self.tree, &mut ledger)?;
        for path in &writes.remove {
            self.tree.remove(path)?;
        }
        let wanted = rendered.keys().map(String::as_str).collect();
        self.replace_ledger(self.pruned(&self.ledger, &ledger, &wanted)?)?;
        let owned = |paths: &[&str]| paths.iter().map(|&path| path.to_owned()).collect();
        Ok(Written {
            written: writes.write.keys().map(|&path| path.to_owned()).collect(),
            removed: owned(&writes.remove),
            drifted: owned(&writes.drifted),
        })
    }

    /// How often rendered files have begun to take their places. A write that fails with the same number has replaced none.
    pub fn replacements(&self) -> u64 {
        self.replacements
    }

    /// Writes the copy of the rendered `run` hook that is executed, and returns its path.
    pub fn write_run(&self, text: &str) -> Result<PathBuf, FilesError> {
        let secrecy = self.modes.secrecy;
        let (mode, owner) = (secrecy.hook_mode(), secrecy.hook_owner(self.tree.owner()));
        let found = self.tree.attributes("run");
        let is_ours = found.is_some_and(|found| found.mode == mode);
        // A start on a full disk needs no room for what is there already.
        let is_there = || {
            let is_owned =
                owner.is_none_or(|owner| found.is_some_and(|found| found.owner == owner));
            is_ours
                && is_owned
                && matches!(self.tree.read("run", text.len()), Ok(Some(there)) if there == text.as_bytes())
        };
        match secrecy {
            Secrecy::Open if is_ours => self.write_own("run", text.as_bytes(), mode)?,
            Secrecy::Secret if is_there() => {}
            // It may have been anybody's to read, or nobody's to run.
            _ => self.tree.replace_as("run", text.as_bytes(), mode, owner)?,
        }
        Ok(self.tree.path("run"))
    }

    /// Writes the `PID` file of the main process: the decimal number, without a line end.
    pub fn write_pid(&self, pid: i32) -> Result<(), FilesError> {
        self.write_own("PID", pid.to_string().as_bytes(), READABLE)
    }

    /// What was noted of the `install` hook; `None` when it has never ended.
    pub fn install_status(&self) -> Result<Option<String>, FilesError> {
        let bytes = self.tree.read(INSTALL_STATUS, MOST_STATUS)?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Notes how the `install` hook has ended. Habitat does so in the package, which may be read-only here.
    pub fn write_install_status(&self, status: &str) -> Result<(), FilesError> {
        self.write_own(INSTALL_STATUS, status.as_bytes(), READABLE)
    }

    /// Which links an earlier container has made, as [`ServiceFiles::note_links`] was told; empty when that is not known.
    pub fn noted_links(&self) -> String {
        let note = self.tree.read(LINKED, MOST_LINKED).ok().flatten();
        String::from_utf8_lossy(&note.unwrap_or_default()).into_owned()
    }

    /// Notes which links there are, for the next container.
    pub fn note_links(&self, links: &str) -> Result<(), FilesError> {
        self.write_own(LINKED, links.as_bytes(), READABLE)
    }

    /// Removes the `PID` file if there is one.
    pub fn remove_pid(&self) -> Result<(), FilesError> {
        self.tree.remove("PID")
    }

    /// The absolute or relative path of a file of the service, as `svc` was given.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.tree.path(relative)
    }

    fn write_own(&self, name: &str, content: &[u8], mode: u32) -> Result<(), FilesError> {
        if self
            .tree
            .read(name, content.len())?
            .is_some_and(|bytes| bytes == content)
        {
            return Ok(());
        }
        self.tree.replace(name, content, mode)
    }

    /// The bytes of what is to be rendered, and the names of what kubesup wrote before.
    fn on_disk(&self, rendered: &Files) -> Result<BTreeMap<String, Vec<u8>>, FilesError> {
        let mut on_disk = BTreeMap::new();
        for (path, text) in rendered {
            // It is written anew, though it may have these bytes.
            if self.is_to_be_another(path) {
                continue;
            }
            if let Some(bytes) = self.tree.read(path, text.len())? {
                on_disk.insert(path.clone(), bytes);
            }
        }
        for path in self
            .ledger
            .files()
            .filter(|&path| !rendered.contains_key(path))
        {
            if self.tree.has_file(path) {
                on_disk.insert(path.to_owned(), Vec::new());
            }
        }
        Ok(on_disk)
    }

    /// Whether a file is to have another mode than it was given. Hooks can be run, and those that may hold secrets are nobody else's to
    /// read, whoever has said otherwise.
    fn is_to_be_another(&self, path: &str) -> bool {
        let is_secret = self.modes.secrecy == Secrecy::Secret;
        let hook = Some(path).filter(|path| path.starts_with("hooks/"));
        let found = hook.and_then(|path| self.tree.attributes(path));
        self.modes.have_changed(path, self.ledger.given(path))
            || found.is_some_and(|Attributes { mode, .. }| {
                mode & 0o100 == 0 || is_secret && mode & 0o007 != 0
            })
    }

    /// Notes all that is about to be ours before it is made, so that a crash leaves nothing that nobody owns.
    fn remember(&mut self, rendered: &Files, writes: &Writes<'_>) -> Result<(), FilesError> {
        let mut ledger = self.ledger.clone();
        for path in rendered.keys() {
            ledger.add_file(path);
        }
        self.add_missing(&mut ledger, writes.write.keys().copied());
        self.replace_ledger(ledger)
    }

    /// Removes files of ours that are where a directory is needed now, and directories where a file is.
    fn clear_the_way(
        &self,
        made: &Ledger,
        written: &BTreeSet<&str>,
        removed: &[&str],
    ) -> Result<(), FilesError> {
        let needed = parents(written.iter().copied());
        let becomes_file = |gone: &str| path::parents(gone).any(|parent| written.contains(parent));
        let in_the_way = removed
            .iter()
            .filter(|&&path| needed.contains(path) || becomes_file(path));
        for path in in_the_way {
            self.tree.remove(path)?;
        }
        for directory in made.directories().rev() {
            if written.contains(directory) || becomes_file(directory) {
                self.tree.remove_empty_directory(directory)?;
            }
        }
        Ok(())
    }

    /// Removes directories that kubesup `made` and that nothing needs. The list, without what is gone; `known` has what files were given.
    fn pruned(
        &self,
        made: &Ledger,
        known: &Ledger,
        wanted: &BTreeSet<&str>,
    ) -> Result<Ledger, FilesError> {
        let mut ledger = known.only(|path| wanted.contains(path));
        let needed = parents(wanted.iter().copied());
        for directory in made.directories().rev() {
            if needed.contains(directory) || !self.tree.remove_empty_directory(directory)? {
                ledger.add_directory(directory);
            }
        }
        Ok(ledger)
    }

    /// Adds the directories above these files that are not there yet.
    fn add_missing<'a>(&self, ledger: &mut Ledger, files: impl Iterator<Item = &'a str>) {
        for parent in parents(files) {
            if !self.tree.has_directory(parent) {
                ledger.add_directory(parent);
            }
        }
    }

    fn replace_ledger(&mut self, ledger: Ledger) -> Result<(), FilesError> {
        if ledger != self.ledger {
            self.tree
                .replace(ledger::RENDERED.name, ledger.to_text().as_bytes(), READABLE)?;
            self.ledger = ledger;
        }
        Ok(())
    }
}

fn service_owner(mode: u32, owner: Option<Owner>) -> Option<Owner> {
    owner.filter(|_| mode == SERVICE_DIRECTORY)
}

/// All directories above some paths.
fn parents<'a>(paths: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    paths.flat_map(path::parents).collect()
}

/// Accepts `hooks/<name>` and `config/<path>`.
fn check(path: &str) -> Result<(), FilesError> {
    let refused = |problem| FilesError::Path {
        path: path.to_owned(),
        problem,
    };
    path::check(path).map_err(refused)?;
    match path.split_once('/') {
        Some(("hooks", name)) if !name.contains('/') => Ok(()),
        Some(("config" | "config_install", _)) => Ok(()),
        _ => Err(FilesError::Elsewhere {
            path: path.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests;
