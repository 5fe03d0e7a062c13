//! Owns the settings of what is kept for a start without the API server: where, how much, and whether Secrets are. Never touches a file.

use std::path::PathBuf;
use std::time::Duration;

use crate::quantity;

/// What is kept, and when it is used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheSettings {
    /// The directory; `None`: nothing is kept.
    pub directory: Option<PathBuf>,
    /// How long a start waits for an API server that is slow before it begins with what was kept.
    pub offline_after: Duration,
    /// Whether Secrets are kept where a disk holds them.
    pub secrets: Secrets,
    /// Bytes of what is kept, at most.
    pub most: u64,
}

/// Whether Secrets are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Secrets {
    /// In memory alone: where the directory is on a tmpfs.
    #[default]
    InMemory,
    /// On a disk too.
    Anywhere,
}

/// Reads `32Mi`, as Kubernetes writes sizes, or a number of bytes.
pub(super) fn size(text: &str) -> Result<u64, String> {
    let number = ["Ki", "Mi", "Gi"]
        .iter()
        .find_map(|unit| text.strip_suffix(unit));
    let is_integer = number.unwrap_or(text).bytes().all(|c| c.is_ascii_digit());
    quantity::whole(text, 1)
        .filter(|_| is_integer)
        .ok_or_else(|| format!("{text:?} is no size; write a number of bytes, or one such as 32Mi"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_the_units_that_kubernetes_has() {
        assert_eq!(size("0"), Ok(0));
        assert_eq!(size("4096"), Ok(4096));
        assert_eq!(size("8Ki"), Ok(8 << 10));
        assert_eq!(size("32Mi"), Ok(32 << 20));
        assert_eq!(size("1Gi"), Ok(1 << 30));
        for wrong in ["", "Mi", "32M", "-1", "+1", "1.5Mi", "99999999999999Gi"] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }
}
