//! Reads and writes directories with the layout of a ConfigMap volume.
//!
//! The files are in a hidden version directory, and one rename switches the symlink `..data` to the next version. Each
//! top-level name is a symlink through `..data`. Any other entry is the mount point of another volume.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use super::tree::{Tree, split};
use super::{FilesError, SUPERVISOR_DIRECTORY, atomic};

/// The symlink to the current version.
const DATA: &str = "..data";

/// The permissions that the kubelet adds to the files of a read-only volume if the Pod has an `fsGroup`.
const FS_GROUP_BITS: u32 = 0o440;

/// The maximum number of entries that a comparison lists in a volume.
///
/// A ConfigMap has fewer keys. At the limit, kubesup ignores further files that another process has added.
const MAX_ENTRIES: usize = 16_384;

/// A file to write.
#[derive(Debug, Clone, Copy)]
pub struct File<'a> {
    /// The path relative to the volume.
    pub path: &'a str,
    /// The file's bytes.
    pub content: &'a [u8],
    /// The permission bits.
    pub mode: u32,
}

/// Returns one version of the keys of a volume without `items`. Fails if the version changes during the read.
pub fn read(directory: &Path) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let current = || fs::read_link(directory.join(DATA)).unwrap_or_default();
    let version = current();
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory.join(&version))? {
        let entry = entry?;
        let key = entry.file_name().to_string_lossy().into_owned();
        files.insert(key, fs::read(entry.path())?);
    }
    if current() != version {
        return Err(io::Error::other("the volume changed during the read"));
    }
    Ok(files)
}

/// Replaces all files in one step. An error before the switch leaves the old files intact.
pub fn write(directory: &Path, files: &[File<'_>]) -> Result<(), FilesError> {
    let tree = Tree::open(directory.to_owned(), None, SUPERVISOR_DIRECTORY)?;
    for name in foreign_names(directory) {
        tree.remove(&name)?;
    }
    // A crash can leave an incomplete version behind.
    remove_obsolete(&tree);
    let result = switch(&tree, files);
    remove_obsolete(&tree);
    result
}

/// Returns the paths that another process has changed, removed or added since these files were written.
pub fn differences(directory: &Path, files: &[File<'_>]) -> Result<BTreeSet<String>, FilesError> {
    let tree = Tree::open(directory.to_owned(), None, SUPERVISOR_DIRECTORY)?;
    let version = tree.read_link(DATA).unwrap_or_default();
    let mut paths = foreign_names(directory);
    for file in files {
        let name = file.path.split('/').next().unwrap_or_default();
        let is_linked = tree.path(name).symlink_metadata().is_ok();
        let content = tree.read(&format!("{version}/{}", file.path), file.content.len());
        if !is_linked || content.ok().flatten().as_deref() != Some(file.content) {
            paths.insert(file.path.to_owned());
        }
    }
    Ok(paths)
}

/// Returns the top-level files and symlinks that another process has created. A directory or an empty file can be a
/// mount point.
fn foreign_names(directory: &Path) -> BTreeSet<String> {
    let is_foreign = |entry: &fs::DirEntry| match fs::read_link(entry.path()) {
        Ok(target) => target != Path::new(DATA).join(entry.file_name()),
        Err(_) => entry
            .metadata()
            .is_ok_and(|it| it.is_file() && it.len() > 0),
    };
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let foreign = entries.take(MAX_ENTRIES).filter(is_foreign);
    let names = foreign.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|name| name != DATA).collect()
}

fn switch(tree: &Tree, files: &[File<'_>]) -> Result<(), FilesError> {
    let previous = tree.read_link(DATA).unwrap_or_default();
    let number: u64 = previous.trim_start_matches('.').parse().unwrap_or_default();
    let version = format!("..{}", number.wrapping_add(1));
    let open = |path: &str| tree.create_directories(path, SUPERVISOR_DIRECTORY, None);
    open(&version)?;
    let has_fs_group = tree
        .path("")
        .metadata()
        .is_ok_and(|top| top.mode() & super::SETGID != 0);
    let added_bits = if has_fs_group { FS_GROUP_BITS } else { 0 };
    let mut names = BTreeSet::new();
    for file in files {
        kubesup_settings::path::check(file.path).map_err(|problem| FilesError::Path {
            path: file.path.to_owned(),
            problem,
        })?;
        let path = format!("{version}/{}", file.path);
        let (parent, name) = split(&path);
        let mode = file.mode & 0o777 | added_bits;
        atomic::stage(&open(parent)?, name, file.content, mode, None)
            .and_then(|staged| Ok(staged.commit()?))
            .map_err(|error| tree.failed("write", &path, error))?;
        names.extend(file.path.split('/').next());
    }
    let top = open("")?;
    let link = |name: &str, target: &Path| {
        atomic::stage_link(&top, name, target, None)
            .and_then(atomic::Staged::commit)
            .map_err(|error| tree.failed("create symlink", name, error))
    };
    link(DATA, Path::new(&version))?;
    for name in names {
        if tree.path(name).symlink_metadata().is_err() {
            link(name, &Path::new(DATA).join(name))?;
        }
    }
    Ok(())
}

/// Removes the other versions, and the symlinks of removed files. Ignores errors, because the next write tries again.
fn remove_obsolete(tree: &Tree) {
    let current = tree.read_link(DATA).unwrap_or_default();
    for entry in fs::read_dir(tree.path("")).into_iter().flatten().flatten() {
        let (name, path) = (
            entry.file_name().to_string_lossy().into_owned(),
            entry.path(),
        );
        if path.is_symlink() {
            if !path.exists() {
                let _ = fs::remove_file(path);
            }
        } else if name.starts_with("..") && name != current {
            let _ = fs::remove_dir_all(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: &str) -> File<'_> {
        File {
            path,
            content: path.as_bytes(),
            mode: 0o640,
        }
    }

    #[test]
    fn write_removes_old_files_and_keeps_mount_points() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path();
        fs::create_dir(top.join("mounted")).unwrap();
        write(top, &[file("old"), file("a/b")]).unwrap();
        assert_eq!(fs::read(top.join("a/b")).unwrap(), b"a/b");
        write(top, &[file("a"), file("mounted")]).unwrap();
        let mut names: Vec<_> = fs::read_dir(top)
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        names.sort();
        assert_eq!(names, ["..2", "..data", "a", "mounted"]);
        assert!(top.join("mounted").is_dir());
        assert_eq!(read(top).unwrap()["a"], b"a");
    }

    #[test]
    fn differences_last_until_next_write() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path();
        fs::create_dir(top.join("mounted")).unwrap();
        fs::write(top.join("mounted-file"), "").unwrap();
        let files = ["a/edited", "removed", "replaced", "unchanged"].map(file);
        write(top, &files).unwrap();
        assert!(differences(top, &files).unwrap().is_empty());
        for name in ["removed", "replaced"] {
            fs::remove_file(top.join(name)).unwrap();
        }
        for path in ["a/edited", "added", "replaced"] {
            fs::write(top.join(path), "other").unwrap();
        }
        let found = Vec::from_iter(differences(top, &files).unwrap());
        assert_eq!(found, ["a/edited", "added", "removed", "replaced"]);
        write(top, &files).unwrap();
        assert!(differences(top, &files).unwrap().is_empty());
        assert!(top.join("mounted-file").exists());
    }

    #[test]
    fn failed_write_keeps_previous_version() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path();
        write(top, &[file("a")]).unwrap();
        write(top, &[file("b"), file("../c")]).unwrap_err();
        assert_eq!(read(top).unwrap().into_keys().collect::<Vec<_>>(), ["a"]);
    }
}
