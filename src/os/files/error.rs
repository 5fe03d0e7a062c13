//! Errors from file operations, with the path, the cause and a suggested fix.

use std::io;
use std::path::PathBuf;

use kubesup_settings::path::PathProblem;

/// An error from creating or writing the service directory.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// An I/O error.
    #[error("cannot {action} {}: {source}{}", path.display(), advice(source))]
    Io {
        /// The failed operation, such as `write file`.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The path of a rendered file is not a plain relative path.
    #[error("cannot write rendered file {path:?}: {problem}")]
    Path {
        /// The invalid path.
        path: String,
        /// The reason why the path is invalid.
        problem: PathProblem,
    },
    /// The path of a rendered file is neither `hooks/<name>` nor `config/<path>`.
    #[error(
        "cannot write rendered file {path:?}: expected a path of the form hooks/<name> or config/<path>"
    )]
    OutsideLayout {
        /// The invalid path.
        path: String,
    },
    /// An untrusted user owns a directory.
    #[error(
        "cannot use directory {}: it is owned by user {owner}, but its hooks would run as user {own}; chown it \
         to user {own}, remove it, or set a different --root",
        path.display()
    )]
    UntrustedOwner {
        /// The directory.
        path: PathBuf,
        /// The UID of the directory's owner.
        owner: u32,
        /// The UID of kubesup.
        own: u32,
    },
    /// The service user, or any user other than root, can modify a path that kubesup trusts.
    #[error(
        "{}: kubesup relies on {}, but that user can modify {}; remove the user's ownership and write permission, \
         mount the volume read-only, or use another path",
        user.map_or("another user could gain root access".to_owned(), |uid| format!("cannot run the program as user {uid}")),
        path.display(),
        through.display()
    )]
    Exposed {
        /// The trusted path.
        path: PathBuf,
        /// The file or directory that the user can modify.
        through: PathBuf,
        /// The UID of the service user, if the program does not start as root.
        user: Option<u32>,
    },
    /// Another kubesup process has locked the directory.
    #[error(
        "cannot use directory {}: it is locked by another kubesup process; containers that share a root need \
         different service names, so set the annotation CONTAINER.kubesup.dev/name",
        path.display()
    )]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// A symlink or a file exists at a path that must be a directory.
    #[error(
        "cannot write to directory {}: the path is a symbolic link or a file; remove it",
        path.display()
    )]
    NotDirectory {
        /// The conflicting path.
        path: PathBuf,
    },
}

impl FilesError {
    /// Returns whether the name of a file is the cause, so that the write would fail on any volume.
    pub fn is_invalid_name(&self) -> bool {
        match self {
            FilesError::Path { .. } | FilesError::OutsideLayout { .. } => true,
            FilesError::Io { source, .. } => source.kind() == io::ErrorKind::InvalidFilename,
            _ => false,
        }
    }
}

/// Returns a suggested fix for an I/O error, including the separator, or an empty string.
fn advice(source: &io::Error) -> &'static str {
    match source.kind() {
        io::ErrorKind::ReadOnlyFilesystem => {
            "; the file system is read-only, so mount an emptyDir at --root"
        }
        io::ErrorKind::PermissionDenied => {
            "; make the path writable by kubesup's user, for example with securityContext.fsGroup and an \
             emptyDir at --root"
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "; free up space, or increase the sizeLimit of the volume at --root"
        }
        io::ErrorKind::ResourceBusy => {
            "; the path is a mount point, possibly from a subPath: move the mount, or mount a directory instead"
        }
        io::ErrorKind::IsADirectory => "; remove the directory or rename the template",
        io::ErrorKind::NotADirectory => "; remove the conflicting file",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn io_errors_include_suggested_fix() {
        for (errno, part) in [
            (Errno::ROFS, "mount an emptyDir at --root"),
            (Errno::ACCESS, "fsGroup"),
            (Errno::PERM, "fsGroup"),
            (Errno::NOSPC, "sizeLimit"),
            (Errno::DQUOT, "sizeLimit"),
            (Errno::BUSY, "subPath"),
            (Errno::ISDIR, "rename the template"),
        ] {
            let error = FilesError::Io {
                action: "write file",
                path: "/kubesup/x".into(),
                source: errno.into(),
            };
            let text = error.to_string();
            assert!(text.starts_with("cannot write file /kubesup/x: "), "{text}");
            assert!(text.contains(part), "{text}");
        }
    }
}
