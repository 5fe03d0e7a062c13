//! Builds cache files for tests in this crate and its dependents.

use ring::digest::{SHA256, digest};

use crate::cache::{HEADER, checksum_line};

/// The UID of the Pod in test caches.
pub const UID: &str = "u-0";

/// Returns a cache file with this content, the current version header and a valid checksum.
pub fn sealed(content: &[u8]) -> Vec<u8> {
    let bytes = [HEADER.as_bytes(), content, b"\n"].concat();
    let seal = checksum_line(digest(&SHA256, &bytes));
    [&bytes, seal.as_bytes()].concat()
}
