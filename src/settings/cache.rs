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
    /// Whether Secrets may be cached on disk.
    pub secrets: Secrets,
}

/// The storage on which Secrets may be cached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Secrets {
    /// Cache Secrets only if the directory is on a tmpfs.
    #[default]
    InMemory,
    /// Cache Secrets on any file system.
    Anywhere,
}
