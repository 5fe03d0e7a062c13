//! Owns how much is read of manifests, wherever they come from. Never opens anything.

use std::io::{self, Read};

/// Bytes of all manifests together.
///
/// Limit: sixty ConfigMaps as large as an API server takes them; they are kept as text and as objects while they are read.
/// At it: they are refused.
pub(super) const MAX_BYTES: u64 = 64 * 1024 * 1024;

/// All of it, if that is no more than manifests may have.
pub(super) fn bounded(from: impl Read) -> io::Result<Vec<u8>> {
    at_most(from, MAX_BYTES)
}

/// The same where only so much is left of that.
pub(super) fn at_most(from: impl Read, most: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(most + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > most {
        let reason = format!("all manifests together have more than {MAX_BYTES} bytes");
        return Err(io::Error::other(reason));
    }
    Ok(bytes)
}
