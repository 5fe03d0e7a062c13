//! Manages the service directory, `<root>/svc/<name>`: its layout, the rendered files, the `run` copy and the `PID`
//! file.
//!
//! Each rendered file is replaced atomically. All new files are staged next to their targets before the first rename,
//! so a full disk leaves the old set intact. `fsync` is unnecessary, because kubesup renders and compares the files at
//! every startup. Writes never follow a symlink inside the service directory.

mod aside;
mod atomic;
mod attributes;
mod check_dir;
mod data_links;
mod diff;
pub mod error;
pub mod export;
pub mod history;
mod ledger;
#[cfg(target_os = "linux")]
mod links;
mod ownership;
mod service_files;
mod staging;
mod symlinks;
mod tree;
#[cfg(target_os = "linux")]
pub mod trust;
pub mod watched_file;
pub mod watcher;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

pub use attributes::Readers;
use attributes::{Attributes, Modes};
pub use data_links::link_data_directories;
use diff::Writes;
pub use error::FilesError;
pub use kubesup_settings::FileModes;
use kubesup_settings::Files;
use kubesup_settings::path;
use ledger::Ledger;
#[cfg(target_os = "linux")]
pub use links::Links;
use rustix::fs::OFlags;
use rustix::io::Errno;
use staging::stage;
use tree::Tree;

/// Opens a file only as a reference to its location, which needs no read permission.
#[cfg(target_os = "linux")]
pub(crate) const PATH_ONLY: OFlags = OFlags::PATH;
/// Replaces `O_PATH`, which macOS lacks. The second flag keeps a FIFO from blocking.
#[cfg(not(target_os = "linux"))]
pub(crate) const PATH_ONLY: OFlags = OFlags::RDONLY.union(OFlags::NONBLOCK);

/// The bit of a directory that gives new files its group.
const SETGID: u32 = 0o2000;
/// The mode of hooks and the `run` copy.
const EXECUTABLE: u32 = 0o755;
/// The mode of hooks that may contain Secret values. Only the owner and the service group have access.
const SECRET_EXECUTABLE: u32 = 0o750;
/// The mode of directories that the service owns. Unlike in Habitat, the group cannot write, because a program that
/// drops root privileges can stay in the group.
const SERVICE_DIRECTORY: u32 = 0o750;
/// The mode of directories that the supervisor owns.
const SUPERVISOR_DIRECTORY: u32 = 0o755;
/// The mode of world-readable files.
const READABLE: u32 = 0o644;

/// Directories to which kubesup writes. They must not be symlinks.
const MANAGED_DIRECTORIES: [&str; 3] = ["hooks", "config", "config_install"];
/// Directories for use by the service. They can be symlinks to a volume.
const DATA_DIRECTORIES: [&str; 5] = ["logs", "data", "files", "static", "var"];

/// The file that records the exit status of the `install` hook and the package identifier.
const INSTALL_STATUS: &str = "INSTALL_HOOK_STATUS";
/// Maximum number of bytes read from the install status file.
const MAX_STATUS_BYTES: usize = 4096;
/// The file that records the created links. Each line has the inode of the link's directory and the link's path.
const LINK_RECORD: &str = ".linked";
/// Maximum number of bytes read from the link record.
///
/// Enough for 256 paths of 256 bytes.
const MAX_LINK_RECORD_BYTES: usize = 64 * 1024;

/// The owner of config files and service directories, if kubesup can change ownership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The user ID.
    pub uid: u32,
    /// The group ID.
    pub gid: u32,
}

/// Whether rendered files may contain Secret values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Secrecy {
    /// The configuration contains no Secret values.
    #[default]
    Open,
    /// The files may contain Secret values.
    Secret,
}

impl Secrecy {
    fn hook_mode(self) -> u32 {
        match self {
            Secrecy::Open => EXECUTABLE,
            Secrecy::Secret => SECRET_EXECUTABLE,
        }
    }

    /// Returns kubesup's user with the service group if hooks may contain secrets, and otherwise `None`.
    fn hook_owner(self, owner: Option<Owner>) -> Option<Owner> {
        if self == Secrecy::Open {
            return None;
        }
        let euid = rustix::process::geteuid().as_raw();
        owner.map(|Owner { gid, .. }| Owner { uid: euid, gid })
    }
}

/// The changes that a write made on disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WriteSummary {
    /// Paths of new or changed files, such as `config/app.conf`.
    pub written: Vec<String>,
    /// Paths of files whose template no longer exists.
    pub removed: Vec<String>,
    /// Paths of files that another process changed or removed. These files were not restored.
    pub drifted: Vec<String>,
}

/// The service directory, open for writing. Only a single instance may exist for a service.
#[derive(Debug)]
pub struct ServiceFiles {
    tree: Tree,
    ledger: Ledger,
    uploaded: Ledger,
    modes: Modes,
    replacements: u64,
}

impl ServiceFiles {
    /// Opens `svc` (`<root>/svc/<name>`), creates missing directories, and removes temporary files left by a crash.
    /// Existing directories are not modified. `owner` is `None` if kubesup cannot change ownership.
    pub fn open(svc: PathBuf, owner: Option<Owner>, readers: Readers) -> Result<Self, FilesError> {
        ownership::check(&svc, owner)?;
        Self::from_tree(Tree::open(svc, owner, SUPERVISOR_DIRECTORY)?, readers)
    }

    /// Like [`Self::open`], but also locks the directory. Otherwise, two containers with the same root and service name
    /// would remove each other's files. Continues without the lock if the file system does not support locking.
    pub fn open_exclusive(
        svc: PathBuf,
        owner: Option<Owner>,
        readers: Readers,
    ) -> Result<Self, FilesError> {
        ownership::check(&svc, owner)?;
        let tree = Tree::open(svc, owner, SUPERVISOR_DIRECTORY)?;
        match tree.lock() {
            Ok(()) => {}
            Err(Errno::WOULDBLOCK) => {
                return Err(FilesError::Locked {
                    path: tree.path(""),
                });
            }
            Err(error) => {
                tracing::debug!(%error, "cannot lock the service directory");
            }
        }
        Self::from_tree(tree, readers)
    }

    fn from_tree(tree: Tree, readers: Readers) -> Result<Self, FilesError> {
        for name in MANAGED_DIRECTORIES {
            tree.create_service_directory(name, readers)?;
        }
        for name in DATA_DIRECTORIES {
            if !tree.resolves_to_directory(name)? {
                tree.create_service_directory(name, readers)?;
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
            tree.remove_temporary_files(directory);
        }
        Ok(Self {
            tree,
            ledger,
            uploaded,
            modes: Modes {
                readers,
                ..Modes::default()
            },
            replacements: 0,
        })
    }

    /// Sets the configured file modes for later writes.
    #[must_use]
    pub fn with_modes(mut self, configured: FileModes) -> Self {
        self.modes.configured = configured;
        self
    }

    /// Updates the rendered files on disk to match `rendered`, and writes only files that differ.
    ///
    /// `before` is the previously written set. A file that is unchanged since `before` but differs on disk has drifted
    /// and is not rewritten.
    ///
    /// Almost all errors occur before the first rename and leave the old files intact. The exception is a path that
    /// changes between file and directory, which is removed first.
    pub fn write(
        &mut self,
        rendered: &Files,
        before: &Files,
        secrecy: Secrecy,
    ) -> Result<WriteSummary, FilesError> {
        self.modes.secrecy = secrecy;
        for path in rendered.keys() {
            check(path)?;
        }
        let on_disk = self.on_disk(rendered)?;
        let writes = diff::writes(&on_disk, rendered, |path| {
            before.get(path) == rendered.get(path) && !self.needs_new_mode(path)
        });
        self.record_planned(rendered, &writes)?;
        let written = writes.write.keys().copied().collect();
        self.remove_conflicts(&self.ledger, &written, &writes.remove)?;
        let files = writes
            .write
            .iter()
            .map(|(path, text)| (*path, text.as_bytes()));
        let staged = stage(&self.tree, files, &self.modes, &self.ledger)?;
        let mut ledger = self.ledger.clone();
        self.replacements += 1;
        staged.commit(&mut ledger)?;
        for path in &writes.remove {
            self.tree.remove(path)?;
        }
        let wanted = rendered.keys().map(String::as_str).collect();
        self.replace_ledger(self.pruned(&ledger, &wanted)?)?;
        let owned = |paths: &[&str]| paths.iter().map(|&path| path.to_owned()).collect();
        Ok(WriteSummary {
            written: writes.write.keys().map(|&path| path.to_owned()).collect(),
            removed: owned(&writes.remove),
            drifted: owned(&writes.drifted),
        })
    }

    /// Returns the paths of the rendered files and the service files that differ on disk. Changes nothing, and omits a
    /// file whose comparison fails.
    pub fn changed(&self, rendered: &Files, uploaded: &service_files::Contents<'_>) -> Vec<String> {
        let differs = |(path, text): &(&String, &String)| {
            let found = self.tree.read(path, text.len());
            found.is_ok_and(|it| it.as_deref() != Some(text.as_bytes()))
        };
        let changed = rendered.iter().filter(differs);
        let changed = changed.map(|(path, _)| path.clone());
        changed.chain(self.changed_uploads(uploaded)).collect()
    }

    /// Returns the number of writes that reached the rename phase. If a failed write leaves the count unchanged, no
    /// file was replaced.
    pub fn replacements(&self) -> u64 {
        self.replacements
    }

    /// Writes the executable copy of the rendered `run` hook and returns its path.
    pub fn write_run(&self, text: &str) -> Result<PathBuf, FilesError> {
        let secrecy = self.modes.secrecy;
        let (mode, owner) = (secrecy.hook_mode(), secrecy.hook_owner(self.tree.owner()));
        let found = self.tree.attributes("run");
        let has_mode = found.is_some_and(|found| found.mode == mode);
        // Skip an identical file, so that a restart works on a full disk.
        let is_up_to_date = || {
            let is_owned =
                owner.is_none_or(|owner| found.is_some_and(|found| found.owner == owner));
            has_mode
                && is_owned
                && matches!(self.tree.read("run", text.len()), Ok(Some(existing)) if existing == text.as_bytes())
        };
        match secrecy {
            Secrecy::Open if has_mode => self.write_if_changed("run", text.as_bytes(), mode)?,
            Secrecy::Secret if is_up_to_date() => {}
            // The existing file may be world-readable or not executable.
            _ => self.tree.replace_as("run", text.as_bytes(), mode, owner)?,
        }
        Ok(self.tree.path("run"))
    }

    /// Writes the PID of the main process to the `PID` file, in decimal and without a newline.
    pub fn write_pid(&self, pid: i32) -> Result<(), FilesError> {
        self.write_if_changed("PID", pid.to_string().as_bytes(), READABLE)
    }

    /// Returns the recorded status of the `install` hook, or `None` if the hook has never exited.
    pub fn install_status(&self) -> Result<Option<String>, FilesError> {
        let bytes = self.tree.read(INSTALL_STATUS, MAX_STATUS_BYTES)?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Records the exit status of the `install` hook. Habitat stores the status in the package, which may be read-only
    /// here.
    pub fn write_install_status(&self, status: &str) -> Result<(), FilesError> {
        self.write_if_changed(INSTALL_STATUS, status.as_bytes(), READABLE)
    }

    /// Returns the link record of a previous container, or an empty string if the record is unavailable.
    pub fn recorded_links(&self) -> String {
        let content = self
            .tree
            .read(LINK_RECORD, MAX_LINK_RECORD_BYTES)
            .ok()
            .flatten();
        String::from_utf8_lossy(&content.unwrap_or_default()).into_owned()
    }

    /// Records the created links for the next container.
    pub fn record_links(&self, links: &str) -> Result<(), FilesError> {
        self.write_if_changed(LINK_RECORD, links.as_bytes(), READABLE)
    }

    /// Removes the `PID` file if it exists.
    pub fn remove_pid(&self) -> Result<(), FilesError> {
        self.tree.remove("PID")
    }

    /// Returns the path of a file in the service directory. The path is relative if `svc` is relative.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.tree.path(relative)
    }

    fn write_if_changed(&self, name: &str, content: &[u8], mode: u32) -> Result<(), FilesError> {
        if self
            .tree
            .read(name, content.len())?
            .is_some_and(|bytes| bytes == content)
        {
            return Ok(());
        }
        self.tree.replace(name, content, mode)
    }

    /// Returns the disk content of the files in `rendered`, plus empty entries for obsolete files that kubesup wrote.
    fn on_disk(&self, rendered: &Files) -> Result<BTreeMap<String, Vec<u8>>, FilesError> {
        let mut on_disk = BTreeMap::new();
        for (path, text) in rendered {
            // Omit the file to force a rewrite, even if its content matches.
            if self.needs_new_mode(path) {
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

    /// Returns whether a file needs a new mode. Hooks must always be executable, and hooks that may contain secrets
    /// must not be accessible to other users.
    fn needs_new_mode(&self, path: &str) -> bool {
        let is_secret = self.modes.secrecy == Secrecy::Secret;
        let found = if path.starts_with("hooks/") {
            self.tree.attributes(path)
        } else {
            None
        };
        self.modes.have_changed(path, self.ledger.assigned(path))
            || found.is_some_and(|Attributes { mode, .. }| {
                mode & 0o100 == 0 || is_secret && mode & 0o007 != 0
            })
    }

    /// Adds new paths to the ledger before creating them, so that a crash leaves no untracked files.
    fn record_planned(&mut self, rendered: &Files, writes: &Writes<'_>) -> Result<(), FilesError> {
        let mut ledger = self.ledger.clone();
        for path in rendered.keys() {
            ledger.add_file(path);
        }
        self.add_missing(&mut ledger, writes.write.keys().copied());
        self.replace_ledger(ledger)
    }

    /// Removes managed files whose path must become a directory, and managed directories whose path must become a file.
    /// Moves aside a directory that another process has put in place of a managed file.
    fn remove_conflicts(
        &self,
        made: &Ledger,
        written: &BTreeSet<&str>,
        removed: &[&str],
    ) -> Result<(), FilesError> {
        let needed = parents(written.iter().copied());
        let becomes_file =
            |obsolete: &str| path::parents(obsolete).any(|parent| written.contains(parent));
        let conflicts = removed
            .iter()
            .filter(|&&path| needed.contains(path) || becomes_file(path));
        for path in conflicts {
            self.tree.remove(path)?;
        }
        for directory in made.directories().rev() {
            if written.contains(directory) || becomes_file(directory) {
                self.tree.remove_empty_directory(directory)?;
            }
        }
        for path in written {
            if made.assigned(path).is_some() && self.tree.has_directory(path) {
                self.tree.move_aside(path)?;
            }
        }
        Ok(())
    }

    /// Removes the unused directories of a ledger and returns the updated ledger.
    fn pruned(&self, previous: &Ledger, wanted: &BTreeSet<&str>) -> Result<Ledger, FilesError> {
        let mut ledger = previous.filtered(|path| wanted.contains(path));
        let needed = parents(wanted.iter().copied());
        for directory in previous.directories().rev() {
            if needed.contains(directory) {
                ledger.add_directory(directory);
                continue;
            }
            let is_removed = self.tree.remove_empty_directory(directory)?;
            if !is_removed {
                ledger.add_directory(directory);
            }
        }
        Ok(ledger)
    }

    /// Adds the missing parent directories of these files to the ledger.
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

/// Creates a directory and its missing parents so that every user can enter them, regardless of the umask.
pub fn create_public_directory(path: &Path) -> Result<(), FilesError> {
    let missing: Vec<_> = path.ancestors().take_while(|it| !it.exists()).collect();
    for directory in missing.into_iter().rev() {
        Tree::open(directory.to_owned(), None, SUPERVISOR_DIRECTORY)?;
    }
    Ok(())
}

/// Returns all ancestor directories of the paths.
fn parents<'a>(paths: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    paths.flat_map(path::parents).collect()
}

/// Accepts `hooks/<name>` and `config/<path>`.
fn check(path: &str) -> Result<(), FilesError> {
    let invalid = |problem| FilesError::Path {
        path: path.to_owned(),
        problem,
    };
    path::check(path).map_err(invalid)?;
    match path.split_once('/') {
        Some(("hooks", name)) if !name.contains('/') => Ok(()),
        Some(("config" | "config_install", _)) => Ok(()),
        _ => Err(FilesError::OutsideLayout {
            path: path.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests;
