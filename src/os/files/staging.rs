//! Writes a set of files in two phases: stages each file next to its target with the final mode and owner, then renames
//! all files.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::os::fd::OwnedFd;
use std::rc::Rc;

use rustix::fs::{Mode, fstat};

use super::atomic::{self, Staged};
use super::attributes::{Attributes, Modes, merge_attributes};
use super::ledger::Ledger;
use super::tree::Tree;
use super::{FilesError, Owner, SERVICE_DIRECTORY, SUPERVISOR_DIRECTORY, service_owner};

/// Staged files that are ready to replace their targets. Dropping the value removes them.
pub(super) struct Staging<'a>(Vec<(&'a str, Staged, Attributes)>);

/// A directory into which files are written.
struct Target {
    directory: Rc<OwnedFd>,
    /// The group that new files inherit through the setgid bit, which is the volume's `fsGroup`.
    group: Option<u32>,
}

/// Stages each file next to its target. `ledger` supplies the previously assigned mode and owner.
pub(super) fn stage<'a>(
    tree: &Tree,
    files: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    modes: &Modes,
    ledger: &Ledger,
) -> Result<Staging<'a>, FilesError> {
    let mut targets: BTreeMap<&str, Target> = BTreeMap::new();
    let mut staged = Vec::new();
    for (path, content) in files {
        let Some((parent, name)) = path.rsplit_once('/') else {
            continue;
        };
        let target = match targets.entry(parent) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(target(tree, parent)?),
        };
        let process_owner = Owner {
            uid: rustix::process::geteuid().as_raw(),
            gid: target
                .group
                .unwrap_or_else(|| rustix::process::getegid().as_raw()),
        };
        let is_hook = parent == "hooks";
        let owner = if is_hook {
            modes.secrecy.hook_owner(tree.owner())
        } else {
            let owner = tree.owner();
            owner.map(|Owner { uid, gid }| Owner {
                uid,
                gid: target.group.unwrap_or(gid),
            })
        };
        let desired = Attributes {
            mode: modes.of(path),
            owner: owner.unwrap_or(process_owner),
        };
        // Hooks are executed, so external changes to their attributes are not preserved.
        let found = if is_hook { None } else { tree.attributes(path) };
        let wanted = merge_attributes(desired, ledger.assigned(path), found);
        let write = |owner: Owner| {
            let owner = Some(owner).filter(|owner| *owner != process_owner);
            atomic::stage(&target.directory, name, content, wanted.mode, owner)
        };
        let file = match write(wanted.owner) {
            // Use the default owner if kubesup cannot preserve the external owner.
            Err(error) if is_permission_denied(&error) && wanted.owner != desired.owner => {
                write(desired.owner)
            }
            written => written,
        };
        let file = file.map_err(|source| tree.failed("write file", path, source))?;
        staged.push((path, file, desired));
    }
    Ok(Staging(staged))
}

fn is_permission_denied(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied
}

fn target(tree: &Tree, parent: &str) -> Result<Target, FilesError> {
    let mode = match parent {
        "hooks" => SUPERVISOR_DIRECTORY,
        _ => SERVICE_DIRECTORY,
    };
    let directory = tree.create_directories(parent, mode, service_owner(mode, tree.owner()))?;
    let found = fstat(&directory).map_err(|error| tree.failed("open directory", parent, error))?;
    let is_shared = Mode::from_raw_mode(found.st_mode).contains(Mode::SGID);
    Ok(Target {
        directory: Rc::new(directory),
        group: is_shared.then_some(found.st_gid),
    })
}

impl Staging<'_> {
    /// Renames all files into place and records their assigned attributes.
    pub(super) fn commit(self, tree: &Tree, ledger: &mut Ledger) -> Result<(), FilesError> {
        for (path, staged, assigned) in self.0 {
            staged
                .commit()
                .map_err(|source| tree.failed("replace file", path, source))?;
            ledger.assign(path, assigned);
        }
        Ok(())
    }
}
