//! Reads the metadata, content or entries of one path in a package.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use kubesup_render::package::Source;
use kubesup_render::package::location::Location;
use kubesup_settings::ignored_files::is_ignored_file;
use rustix::io::Errno;

use super::DirectoryError;

/// The maximum size of a file in a package directory, in bytes.
///
/// This is 16 times the capacity of a ConfigMap.
pub(super) const MAX_FILE: u64 = 16 * 1024 * 1024;

/// The device and inode of a directory, which identify it regardless of the path.
pub(super) type FileId = (u64, u64);

/// Returns the path if it exists. A dangling link counts as existing and fails when it is read.
pub(super) fn existing(path: PathBuf, errors: &mut Vec<DirectoryError>) -> Option<PathBuf> {
    match fs::symlink_metadata(&path) {
        Ok(_) => Some(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(source) => {
            errors.push(DirectoryError::Io { path, source });
            None
        }
    }
}

/// Returns the metadata of a path, following links.
pub(super) fn metadata(path: &Path) -> Result<fs::Metadata, DirectoryError> {
    fs::metadata(path).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound => DirectoryError::Missing {
            path: path.to_path_buf(),
        },
        _ if source.raw_os_error() == Some(Errno::LOOP.raw_os_error()) => DirectoryError::Cycle {
            path: path.to_path_buf(),
        },
        _ => DirectoryError::Io {
            path: path.to_path_buf(),
            source,
        },
    })
}

/// Returns the ID of a directory. Fails for other file types.
pub(super) fn directory(path: &Path) -> Result<FileId, DirectoryError> {
    let metadata = metadata(path)?;
    if metadata.is_dir() {
        return Ok((metadata.dev(), metadata.ino()));
    }
    let found = if metadata.is_file() {
        "a file"
    } else {
        "a special file"
    };
    Err(DirectoryError::Kind {
        path: path.to_path_buf(),
        found,
        needed: "a directory",
    })
}

/// Returns the entries of a directory sorted by name, without the kubelet's `..` entries and ignored files.
pub(super) fn entries(
    directory: &Path,
    errors: &mut Vec<DirectoryError>,
) -> Result<Vec<(String, PathBuf)>, DirectoryError> {
    let failed = |source| DirectoryError::Io {
        path: directory.to_path_buf(),
        source,
    };
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        match entry.file_name().into_string() {
            Ok(name) if name.starts_with("..") || is_ignored_file(&name) => {}
            Ok(name) => entries.push((name, entry.path())),
            Err(_) => errors.push(DirectoryError::Name { path: entry.path() }),
        }
    }
    entries.sort();
    Ok(entries)
}

/// Reads a regular file as UTF-8.
pub(super) fn text(path: &Path) -> Result<Source, DirectoryError> {
    let found = metadata(path)?;
    let owned = || path.to_path_buf();
    // Check the type first, because opening a FIFO blocks until a writer connects.
    if !found.is_file() {
        let found = if found.is_dir() {
            "a directory"
        } else {
            "a special file"
        };
        return Err(DirectoryError::Kind {
            path: owned(),
            found,
            needed: "a file",
        });
    }
    if found.len() > MAX_FILE {
        return Err(DirectoryError::TooLarge {
            path: owned(),
            bytes: found.len(),
            max: MAX_FILE,
        });
    }
    let bytes = fs::read(path).map_err(|source| DirectoryError::Io {
        path: owned(),
        source,
    })?;
    let text = String::from_utf8(bytes).map_err(|error| DirectoryError::InvalidUtf8 {
        path: owned(),
        valid_up_to: error.utf8_error().valid_up_to(),
    })?;
    Ok(Source {
        origin: Location::File(path.display().to_string()),
        text,
    })
}
