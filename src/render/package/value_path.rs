//! Represents the path of a configuration value as a dotted path and as a JSON pointer.

use crate::package::redaction::{key, token};

/// The path of a value in both notations.
#[derive(Debug, Clone, Default)]
pub(super) struct ValuePath {
    pub(super) path: String,
    pub(super) pointer: String,
}

impl ValuePath {
    /// Returns the path of the child with this key.
    pub(super) fn child(&self, key: &str) -> ValuePath {
        let part = if is_bare_key(key) {
            key.to_owned()
        } else {
            format!("{key:?}")
        };
        ValuePath {
            path: if self.path.is_empty() {
                part
            } else {
                format!("{}.{part}", self.path)
            },
            pointer: format!("{}/{}", self.pointer, token(key)),
        }
    }
}

/// Converts a JSON pointer to a dotted path.
pub fn dotted(pointer: &str) -> String {
    let mut value_path = ValuePath::default();
    for token in pointer.split('/').skip(1) {
        value_path = value_path.child(&key(token));
    }
    value_path.path
}

/// Returns whether TOML allows the key without quotes.
fn is_bare_key(key: &str) -> bool {
    !key.is_empty()
        && key
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}
