//! Defines the settings for the cache that allows starting without the API server.

use std::path::PathBuf;
use std::time::Duration;

/// How long startup waits for a slow API server before it uses the cache.
///
/// A busy API server responds sooner, and a default liveness probe allows 30 seconds.
pub const OFFLINE_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings for the offline start cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheSettings {
    /// The cache directory, or `None` if caching is disabled.
    pub directory: Option<PathBuf>,
    /// Whether Secrets may be written to a disk, in the cache or in the service directory.
    pub secrets: Secrets,
}

/// The storage to which Secrets may be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Secrets {
    /// Write Secrets only if the directory is on a tmpfs.
    #[default]
    InMemory,
    /// Write Secrets to any file system.
    Anywhere,
}
