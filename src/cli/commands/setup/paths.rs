//! Describes the paths in a program's container.

use std::path::Path;

/// The directories that a volume cannot replace. They are large, contain the container's other mounts, or have files
/// that only root may change.
pub const SYSTEM_DIRECTORIES: [&str; 9] = [
    "/", "/bin", "/etc", "/lib", "/run", "/sbin", "/usr", "/var", "/var/run",
];

/// Returns the directory of an absolute path.
pub fn parent(path: &str) -> &str {
    Path::new(path)
        .parent()
        .and_then(Path::to_str)
        .unwrap_or("/")
}
