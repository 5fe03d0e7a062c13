//! Defines the errors and warnings from reading a package directory.

use std::io;
use std::path::{Path, PathBuf};

use kubesup_settings::path::PathProblem;

use super::overlay::suggestion;

/// An error from reading a package directory.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// An I/O operation failed.
    #[error("cannot read package: {}: {source}; make sure that kubesup can read it", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The path does not exist.
    #[error("cannot read package: {}: no such file or directory; check --package or the symbolic link", path.display())]
    Missing {
        /// The file or directory.
        path: PathBuf,
    },
    /// A volume needs a ConfigMap or a key that the manifests lack.
    #[error("cannot read package: {}: the manifests lack {missing}; add it, build the kustomization with -k, or pass the \
     package's directory with --package", path.display())]
    Volume {
        /// The volume's mount path.
        path: PathBuf,
        /// The ConfigMap or the key, as named in messages.
        missing: String,
    },
    /// The path has an unexpected file type.
    #[error("cannot read package: {}: expected {needed}, found {found}; remove or replace it", path.display())]
    Kind {
        /// The file or directory.
        path: PathBuf,
        /// The actual file type.
        found: &'static str,
        /// The expected file type.
        needed: &'static str,
    },
    /// A symbolic link forms a loop.
    #[error("cannot read package: {}: symbolic link loop; remove the link", path.display())]
    Cycle {
        /// The link.
        path: PathBuf,
    },
    /// Directories are nested too deeply.
    #[error("cannot read package: {}: directories are nested more than {max} levels deep; flatten them", path.display())]
    TooDeep {
        /// The directory.
        path: PathBuf,
        /// The maximum depth.
        max: usize,
    },
    /// The file is too large for a template.
    #[error("cannot read package: {}: {bytes} bytes exceed the template size limit of {max}; remove the file from the package", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// The file size in bytes.
        bytes: u64,
        /// The maximum size in bytes.
        max: u64,
    },
    /// The content is not valid UTF-8.
    #[error("cannot read package: {}: invalid UTF-8 at byte {valid_up_to}; convert the file to UTF-8 or remove it from \
     the package", path.display())]
    InvalidUtf8 {
        /// The file.
        path: PathBuf,
        /// The length of the valid prefix in bytes.
        valid_up_to: usize,
    },
    /// A metafile is invalid.
    #[error("cannot read package: {}{}: {reason}", path.display(), .line.map_or_default(|line| format!(", line {line}")))]
    Metafile {
        /// The file.
        path: PathBuf,
        /// The 1-based line number.
        line: Option<usize>,
        /// The error message.
        reason: String,
    },
    /// The file name is not valid UTF-8.
    #[error("cannot read package: {path:?}: the name is not UTF-8; rename it")]
    Name {
        /// The file or directory.
        path: PathBuf,
    },
    /// The path is invalid for a rendered file.
    #[error("cannot read package: {path:?}: {problem}")]
    Path {
        /// The file or directory.
        path: PathBuf,
        /// The reason why the path is invalid.
        problem: PathProblem,
    },
}

impl DirectoryError {
    /// Returns the file or directory that caused the error.
    pub fn path(&self) -> &Path {
        match self {
            DirectoryError::Io { path, .. }
            | DirectoryError::Missing { path }
            | DirectoryError::Volume { path, .. }
            | DirectoryError::Kind { path, .. }
            | DirectoryError::Cycle { path }
            | DirectoryError::TooDeep { path, .. }
            | DirectoryError::TooLarge { path, .. }
            | DirectoryError::InvalidUtf8 { path, .. }
            | DirectoryError::Metafile { path, .. }
            | DirectoryError::Name { path }
            | DirectoryError::Path { path, .. } => path,
        }
    }
}

/// A problem in a package directory that does not prevent reading the package.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("package {}: {kind}", path.display())]
pub struct DirectoryWarning {
    /// The file or directory.
    pub path: PathBuf,
    /// The problem.
    pub kind: WarningKind,
}

/// The kind of a [`DirectoryWarning`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WarningKind {
    /// The directory has none of the files of a package.
    #[error("the directory does not contain default.toml, hooks/ or config/; check --package")]
    Empty,
    /// A file in `hooks` does not have the name of a hook.
    #[error(
        "no hook is named `{name}`, so the file is ignored; {}",
        suggestion(name)
    )]
    UnknownHook {
        /// The file name.
        name: String,
    },
    /// A file is not valid UTF-8.
    #[error(
        "invalid UTF-8 at byte {valid_up_to}, so the file is not rendered; remove it from the package"
    )]
    InvalidUtf8 {
        /// The length of the valid prefix in bytes.
        valid_up_to: usize,
    },
}
