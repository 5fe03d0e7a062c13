//! Limits the number of bytes read from manifests.

use std::io::{self, Read};

/// The maximum total size of all local manifests, in bytes.
///
/// This allows about 60 ConfigMaps of maximum size. kubesup holds both the text and the parsed objects in memory.
pub(super) const MAX_BYTES: u64 = 64 * 1024 * 1024;

/// Reads to the end, and fails if the input exceeds [`MAX_BYTES`].
pub(super) fn read_limited(reader: impl Read) -> io::Result<Vec<u8>> {
    read_at_most(reader, MAX_BYTES)
}

/// Reads to the end, and fails if the input exceeds `limit` bytes.
pub(super) fn read_at_most(reader: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        let reason = format!("the total size of the manifests exceeds {MAX_BYTES} bytes");
        return Err(io::Error::other(reason));
    }
    Ok(bytes)
}
