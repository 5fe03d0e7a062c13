//! Writes a set of files in two phases: stages each file next to its target with the final mode and owner, then renames
//! all files. No descriptor stays open between two files, so the number of directories is unlimited.

use std::io;

use rustix::fs::{Mode, fstat};

use super::atomic;
use super::attributes::{Attributes, Modes, merge_attributes};
use super::ledger::Ledger;
use super::tree::{Tree, split};
use super::{FilesError, Owner, Readers};

/// Staged files that are ready to replace their targets. Dropping the value removes them.
pub(super) struct Staging<'a> {
    tree: &'a Tree,
    readers: Readers,
    /// The path of each target, and the temporary name in the same directory.
    renames: Vec<(String, String)>,
    assigned: Vec<(String, Attributes)>,
}

/// A file to stage.
pub(super) struct NewFile<'a> {
    /// The path under which the program and the ledger know the file.
    pub(super) path: &'a str,
    /// The path at which the content is stored.
    pub(super) stored: &'a str,
    /// The attributes of the previous version on disk.
    pub(super) found: Option<Attributes>,
    pub(super) content: &'a [u8],
}

/// Stages each file next to its target. `ledger` supplies the previously assigned mode and owner.
pub(super) fn stage<'a>(
    tree: &'a Tree,
    files: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    modes: &Modes,
    ledger: &Ledger,
) -> Result<Staging<'a>, FilesError> {
    let mut staging = Staging::new(tree, modes.readers);
    for (path, content) in files {
        let file = NewFile {
            path,
            stored: path,
            found: tree.attributes(path),
            content,
        };
        staging.add_file(&file, modes, ledger)?;
    }
    Ok(staging)
}

impl<'a> Staging<'a> {
    pub(super) fn new(tree: &'a Tree, readers: Readers) -> Self {
        Staging {
            tree,
            readers,
            renames: Vec::new(),
            assigned: Vec::new(),
        }
    }

    /// Stages a regular file.
    pub(super) fn add_file(
        &mut self,
        file: &NewFile<'_>,
        modes: &Modes,
        ledger: &Ledger,
    ) -> Result<(), FilesError> {
        let (tree, path) = (self.tree, file.path);
        let failed = |source: io::Error| tree.failed("write file", path, source);
        let (parent, name) = split(file.stored);
        let directory = tree.create_service_directory(parent, self.readers)?;
        // New files inherit the volume's `fsGroup` through the setgid bit.
        let stat = fstat(&directory).map_err(|error| failed(error.into()))?;
        let is_shared = Mode::from_raw_mode(stat.st_mode).contains(Mode::SGID);
        let group = is_shared.then_some(stat.st_gid);
        let process_owner = Owner {
            uid: rustix::process::geteuid().as_raw(),
            gid: group.unwrap_or_else(|| rustix::process::getegid().as_raw()),
        };
        let is_hook = parent == "hooks";
        let owner = if is_hook {
            modes.secrecy.hook_owner(tree.owner())
        } else {
            tree.owner().map(|Owner { uid, gid }| Owner {
                uid,
                gid: group.unwrap_or(gid),
            })
        };
        let desired = Attributes {
            mode: modes.of(path),
            owner: owner.unwrap_or(process_owner),
        };
        // Hooks are executed, so external changes to their attributes are not preserved.
        let found = if is_hook { None } else { file.found };
        let wanted = merge_attributes(desired, ledger.assigned(path), found);
        let write = |owner: Owner| {
            let owner = Some(owner).filter(|owner| *owner != process_owner);
            atomic::stage(&directory, name, file.content, wanted.mode, owner)
        };
        let staged = match write(wanted.owner) {
            // Use the default owner if kubesup cannot preserve the external owner.
            Err(error) if is_permission_denied(&error) && wanted.owner != desired.owner => {
                write(desired.owner)
            }
            written => written,
        };
        let temporary = staged.map_err(failed)?.keep();
        self.renames.push((file.stored.to_owned(), temporary));
        self.assigned.push((path.to_owned(), desired));
        Ok(())
    }

    /// Stages a symlink.
    pub(super) fn add_link(&mut self, path: &str, target: &str) -> Result<(), FilesError> {
        let (parent, name) = split(path);
        let directory = self.tree.create_service_directory(parent, self.readers)?;
        let staged = atomic::stage_link(&directory, name, target.as_ref(), self.tree.owner());
        let staged = staged.map_err(|source| self.tree.failed("write file", path, source))?;
        self.renames.push((path.to_owned(), staged.keep()));
        Ok(())
    }

    /// Renames all files into place, in the order of staging, and records their assigned attributes.
    pub(super) fn commit(mut self, ledger: &mut Ledger) -> Result<(), FilesError> {
        for (path, temporary) in &self.renames {
            self.tree.rename(temporary, path)?;
        }
        self.renames.clear();
        for (path, assigned) in &self.assigned {
            ledger.assign(path, *assigned);
        }
        Ok(())
    }
}

impl Drop for Staging<'_> {
    fn drop(&mut self) {
        for (path, temporary) in &self.renames {
            // Ignore errors. The next startup removes the file.
            let _ = self.tree.remove(&format!("{}/{temporary}", split(path).0));
        }
    }
}

fn is_permission_denied(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied
}
