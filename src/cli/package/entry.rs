//! Reads the metadata, content or entries of one path in a package.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use kubesup_render::package::Source;
use kubesup_render::package::location::Location;
use kubesup_settings::ignored_files::is_ignored_file;
use rustix::io::Errno;

use super::{DirectoryError, Mounts};

/// The maximum size of a file in a package directory, in bytes.
///
/// This is 16 times the capacity of a ConfigMap.
pub(crate) const MAX_FILE: u64 = 16 * 1024 * 1024;

/// The device and inode of a directory, which identify it regardless of the path.
pub(super) type FileId = (u64, u64);

/// The file system that contains a package.
#[derive(Debug, Clone)]
pub enum FileSystem {
    /// The files of this machine.
    Local,
    /// The files that a container would have.
    Mounted(Mounts),
}

/// The type of a path, after following links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileType {
    File {
        bytes: u64,
    },
    /// A mounted directory has no ID, and cannot be part of a cycle.
    Directory(Option<FileId>),
    Special,
}

impl FileType {
    fn mismatch(self, path: &Path, needed: &'static str) -> DirectoryError {
        DirectoryError::Kind {
            path: path.to_path_buf(),
            found: match self {
                FileType::File { .. } => "a file",
                FileType::Directory(_) => "a directory",
                FileType::Special => "a special file",
            },
            needed,
        }
    }
}

impl FileSystem {
    /// Returns the path if it exists. A dangling link counts as existing and fails when it is read.
    pub(super) fn existing(
        &self,
        path: PathBuf,
        errors: &mut Vec<DirectoryError>,
    ) -> Option<PathBuf> {
        if let FileSystem::Mounted(mounts) = self {
            let exists = mounts.files.keys().any(|file| file.starts_with(&path));
            return exists.then_some(path);
        }
        match fs::symlink_metadata(&path) {
            Ok(_) => Some(path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(source) => {
                errors.push(DirectoryError::Io { path, source });
                None
            }
        }
    }

    /// Returns the type of an existing path.
    pub(super) fn file_type(&self, path: &Path) -> Result<FileType, DirectoryError> {
        if let FileSystem::Mounted(mounts) = self {
            return Ok(match mounts.files.get(path) {
                Some(content) => FileType::File {
                    bytes: content.len() as u64,
                },
                None => FileType::Directory(None),
            });
        }
        let path = path.to_path_buf();
        match fs::metadata(&path) {
            Ok(found) if found.is_file() => Ok(FileType::File { bytes: found.len() }),
            Ok(found) if found.is_dir() => {
                Ok(FileType::Directory(Some((found.dev(), found.ino()))))
            }
            Ok(_) => Ok(FileType::Special),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(DirectoryError::Missing { path })
            }
            Err(error) if error.raw_os_error() == Some(Errno::LOOP.raw_os_error()) => {
                Err(DirectoryError::Cycle { path })
            }
            Err(source) => Err(DirectoryError::Io { path, source }),
        }
    }

    /// Returns the ID of a directory. Fails for other file types.
    pub(super) fn directory(&self, path: &Path) -> Result<Option<FileId>, DirectoryError> {
        match self.file_type(path)? {
            FileType::Directory(id) => Ok(id),
            other => Err(other.mismatch(path, "a directory")),
        }
    }

    /// Returns the entries of a directory sorted by name, without the kubelet's `..` entries and ignored files.
    pub(super) fn entries(
        &self,
        directory: &Path,
        errors: &mut Vec<DirectoryError>,
    ) -> Result<Vec<(String, PathBuf)>, DirectoryError> {
        let names: BTreeSet<_> = match self {
            FileSystem::Local => fs::read_dir(directory)
                .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect())
                .map_err(|source| DirectoryError::Io {
                    path: directory.to_path_buf(),
                    source,
                })?,
            FileSystem::Mounted(mounts) => mounts
                .files
                .keys()
                .filter_map(|path| Some(path.strip_prefix(directory).ok()?.iter().next()?.into()))
                .collect(),
        };
        let mut entries = Vec::new();
        for name in names {
            let path = directory.join(&name);
            match name.into_string() {
                Ok(name) if name.starts_with("..") || is_ignored_file(&name) => {}
                Ok(name) => entries.push((name, path)),
                Err(_) => errors.push(DirectoryError::Name { path }),
            }
        }
        Ok(entries)
    }

    /// Reads a regular file as UTF-8.
    pub(super) fn text(&self, path: &Path) -> Result<Source, DirectoryError> {
        let owned = || path.to_path_buf();
        // Check the type first, because opening a FIFO blocks until a writer connects.
        match self.file_type(path)? {
            FileType::File { bytes: ..=MAX_FILE } => {}
            FileType::File { bytes } => {
                return Err(DirectoryError::TooLarge {
                    path: owned(),
                    bytes,
                    max: MAX_FILE,
                });
            }
            other => return Err(other.mismatch(path, "a file")),
        }
        let bytes = match self {
            FileSystem::Local => fs::read(path).map_err(|source| DirectoryError::Io {
                path: owned(),
                source,
            })?,
            FileSystem::Mounted(mounts) => {
                let content = mounts.files.get(path);
                content.map_or_default(|content| content.to_vec())
            }
        };
        let text = String::from_utf8(bytes).map_err(|error| DirectoryError::InvalidUtf8 {
            path: owned(),
            valid_up_to: error.utf8_error().valid_up_to(),
        })?;
        Ok(Source {
            origin: Location::File(path.display().to_string()),
            text,
        })
    }
}
