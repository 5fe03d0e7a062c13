//! Classifies the paths of a container.

/// The directories that a copy cannot replace. They are large, contain the container's other mounts, or have files that
/// only root may change.
pub const SYSTEM_DIRECTORIES: [&str; 9] = [
    "/", "/bin", "/etc", "/lib", "/run", "/sbin", "/usr", "/var", "/var/run",
];
