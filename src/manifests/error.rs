//! Defines the errors for loading manifests.

use super::deserialize::FieldError;
use super::yaml::SyntaxError;

/// An error from loading manifests.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A file or directory cannot be read.
    #[error("cannot read {path}: {source}; {suggestion}")]
    Read {
        /// The path of the file or directory.
        path: String,
        /// The underlying error.
        source: std::io::Error,
        /// The suggested fix.
        suggestion: &'static str,
    },
    /// A file is not valid YAML or JSON.
    #[error(
        "cannot read manifest {file}{}: {error}{}",
        .error.line().map_or_default(|line| format!(", line {line}")),
        .suggestion.map_or_default(|suggestion| format!("; {suggestion}"))
    )]
    Syntax {
        /// The path of the file.
        file: String,
        /// The cause.
        error: SyntaxError,
        /// The suggested fix.
        suggestion: Option<&'static str>,
    },
    /// An object is invalid.
    #[error("cannot read manifest {0}")]
    Invalid(ManifestError),
    /// Several Pods match.
    #[error(
        "cannot determine which Pod to use: {candidates}; pass --pod [NAMESPACE/]NAME or set POD_NAME"
    )]
    SeveralPods {
        /// The names of the matching Pods.
        candidates: String,
    },
    /// The selected Pod disappeared while a file is empty, probably because the file is being written.
    #[error(
        "{file} is empty, and no other file defines Pod {pod}; the previous manifests stay in effect until the \
         file is written or removed"
    )]
    Empty {
        /// The empty file.
        file: String,
        /// The previously selected Pod.
        pod: String,
    },
    /// The requested Pod does not exist.
    #[error("cannot find a Pod or workload named {requested}; available: {candidates}")]
    NoSuchPod {
        /// The requested name.
        requested: String,
        /// The names of the available Pods.
        candidates: String,
    },
}

/// An error in an object, with its location.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{file}: {}{error}",
    .object.as_ref().map_or_default(|object| format!("{object}: "))
)]
pub struct ManifestError {
    /// The path of the file.
    pub file: String,
    /// The object, such as `ConfigMap shop/demo-config`, or `None` if unknown.
    pub object: Option<String>,
    /// The field and the reason.
    pub error: FieldError,
}
