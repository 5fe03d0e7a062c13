//! Validates the names of Kubernetes objects.

/// The maximum length of a Kubernetes object name, in bytes.
///
/// Rationale: the API server enforces this limit.
const MAX_NAME_BYTES: usize = 253;

/// Returns whether `text` is a Kubernetes object name: `[a-z0-9.-]`, starting and ending with a letter or digit.
pub fn is_name(text: &str) -> bool {
    is_word(text, MAX_NAME_BYTES, is_lowercase_alphanumeric, b"-.")
}

/// Returns whether `byte` is a lowercase ASCII letter or a digit.
pub fn is_lowercase_alphanumeric(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

/// Returns whether `text` has at most `max_len` bytes that all satisfy `is_end`. Bytes other than the first and last
/// may also be in `inner`.
pub fn is_word(text: &str, max_len: usize, is_end: impl Fn(u8) -> bool, inner: &[u8]) -> bool {
    let bytes = text.as_bytes();
    let ends = [bytes.first(), bytes.last()];
    text.len() <= max_len
        && ends.iter().all(|end| end.is_some_and(|byte| is_end(*byte)))
        && bytes
            .iter()
            .all(|byte| is_end(*byte) || inner.contains(byte))
}
