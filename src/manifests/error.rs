//! Owns what is said of manifests that cannot be taken in. Never reads one.

use super::typed::Misfit;

/// Why manifests cannot be taken in.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A file or folder.
    #[error("cannot read {path}: {source}; {remedy}")]
    Read {
        /// Which.
        path: String,
        /// Why.
        source: std::io::Error,
        /// What to do.
        remedy: &'static str,
    },
    /// What an API server would not take.
    #[error("cannot read manifest {0}")]
    Refused(Fault),
    /// There is more than one that could be the own Pod.
    #[error(
        "cannot tell which is the own Pod: {candidates}; say --pod [NAMESPACE/]NAME, or set POD_NAME"
    )]
    SeveralPods {
        /// Their names.
        candidates: String,
    },
    /// The own Pod has been there, and a file is as one that is being written.
    #[error(
        "{file} is empty, and the own Pod {pod} is in no other file; what was read before counts until it is written or removed"
    )]
    Empty {
        /// The file.
        file: String,
        /// The Pod.
        pod: String,
    },
    /// The one that is asked for is not there.
    #[error("there is no Pod {asked}, and nothing of that name makes one; there is {candidates}")]
    NoSuchPod {
        /// What was asked for.
        asked: String,
        /// The names of those that there are.
        candidates: String,
    },
}

/// What is wrong with a manifest, and where.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{file}, line {}: {}{misfit}",
    .misfit.line,
    .object.as_ref().map(|object| format!("{object}: ")).unwrap_or_default()
)]
pub struct Fault {
    /// The file.
    pub file: String,
    /// `ConfigMap shop/demo-config`; `None` where nobody can tell.
    pub object: Option<String>,
    /// The line, the field and what is wrong.
    pub misfit: Misfit,
}
