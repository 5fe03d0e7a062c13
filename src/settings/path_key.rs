//! Encodes a relative path as the key of a ConfigMap, so that one ConfigMap can have the files of several directories.
//!
//! A key cannot contain a slash, so `..` stands for it: `snippets..headers.conf` is `snippets/headers.conf`. Only an
//! entry of the `files` setting that ends in `=*` or `/*` uses this encoding.

use crate::path::{self, PathProblem};

/// The text in a key that stands for a slash.
const SEPARATOR: &str = "..";

/// The maximum length of a key in bytes, which the API server enforces.
const MAX_KEY_BYTES: usize = 253;

/// The reason why no key stands for a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The path is invalid for any file.
    #[error(transparent)]
    Path(#[from] PathProblem),
    /// The key would stand for another path.
    #[error(
        "a name contains `..`, or a directory name ends with a dot, but `..` in a ConfigMap key stands for a slash; \
         rename the file or the directory"
    )]
    Ambiguous,
    /// The API server rejects this character in a key.
    #[error(
        "a ConfigMap key cannot contain {0:?}; use only letters, digits, `-`, `_` and `.` in the names"
    )]
    Character(char),
    /// The API server rejects a key of this length.
    #[error(
        "the path is longer than the 253 bytes of a ConfigMap key, in which a slash needs two; shorten it"
    )]
    TooLong,
}

/// Returns the valid ConfigMap key that stands for a relative path.
pub fn encode(path: &str) -> Result<String, EncodeError> {
    path::check(path)?;
    let is_invalid = |c: &char| !c.is_ascii_alphanumeric() && !"-_./".contains(*c);
    if let Some(character) = path.chars().find(is_invalid) {
        return Err(EncodeError::Character(character));
    }
    let key = path.replace('/', SEPARATOR);
    if decode(&key) != path {
        return Err(EncodeError::Ambiguous);
    }
    if key.len() > MAX_KEY_BYTES {
        return Err(EncodeError::TooLong);
    }
    Ok(key)
}

/// Returns the path that a key stands for. Separators are found from the left, so `www...env` is `www/.env`.
///
/// A key that [`encode`] did not produce can give a path that [`path::check`] rejects.
pub fn decode(key: &str) -> String {
    key.replace(SEPARATOR, "/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_dots_stand_for_slash() {
        for (path, key) in [
            ("nginx.conf", "nginx.conf"),
            ("conf.d/a/b.conf", "conf.d..a..b.conf"),
            ("www/.env", "www...env"),
            (".well-known/x.", ".well-known..x."),
        ] {
            assert_eq!(encode(path).as_deref(), Ok(key));
            assert_eq!(decode(key), path);
        }
    }

    #[test]
    fn rejects_paths_without_key() {
        for (path, error) in [
            ("a..b", EncodeError::Ambiguous),
            ("a./b", EncodeError::Ambiguous),
            ("a/b c", EncodeError::Character(' ')),
            ("a//b", PathProblem::Empty.into()),
            ("..a/b", PathProblem::Reserved.into()),
            (&format!("a/{}", "b".repeat(251)), EncodeError::TooLong),
        ] {
            assert_eq!(encode(path), Err(error), "{path}");
        }
        assert!(encode(&format!("a/{}", "b".repeat(250))).is_ok());
    }
}
