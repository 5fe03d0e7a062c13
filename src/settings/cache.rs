//! Defines the settings for the cache that allows starting without the API server.

use std::path::PathBuf;
use std::time::Duration;

use crate::quantity;

/// The settings for the offline start cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheSettings {
    /// The cache directory, or `None` if caching is disabled.
    pub directory: Option<PathBuf>,
    /// How long startup waits for a slow API server before using the cache.
    pub offline_timeout: Duration,
    /// Whether Secrets may be cached on disk.
    pub secrets: Secrets,
    /// The maximum size of the cached state, in bytes.
    pub max_bytes: u64,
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

/// Parses a number of bytes with an optional Kubernetes binary suffix, such as `32Mi`.
pub(super) fn size(text: &str) -> Result<u64, String> {
    let number = ["Ki", "Mi", "Gi"]
        .iter()
        .find_map(|unit| text.strip_suffix(unit));
    let is_integer = number.unwrap_or(text).bytes().all(|c| c.is_ascii_digit());
    match quantity::to_integer(text, 1) {
        Some(bytes) if is_integer => Ok(bytes),
        _ => Err(format!(
            "invalid size {text:?}: expected a number of bytes with an optional Ki, Mi or Gi suffix"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_size_with_binary_suffix() {
        assert_eq!(size("0"), Ok(0));
        assert_eq!(size("4096"), Ok(4096));
        assert_eq!(size("8Ki"), Ok(8 << 10));
        assert_eq!(size("32Mi"), Ok(32 << 20));
        assert_eq!(size("1Gi"), Ok(1 << 30));
        for invalid in ["", "Mi", "32M", "-1", "+1", "1.5Mi", "99999999999999Gi"] {
            assert!(size(invalid).is_err(), "{invalid}");
        }
    }
}
