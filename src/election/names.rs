//! Validates the names of Kubernetes objects.

/// The maximum length of a Kubernetes object name, in bytes.
///
/// Rationale: the API server enforces this limit.
const NAME: usize = 253;

/// Returns whether `text` is a Kubernetes object name: `[a-z0-9.-]`, starting and ending with a letter or digit.
pub fn is_name(text: &str) -> bool {
    is_word(text, NAME, is_small, b"-.")
}

/// Returns whether `byte` is a lowercase ASCII letter or a digit.
pub fn is_small(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

/// Returns whether `text` has at most `max_len` bytes that all satisfy `is_end`. Bytes other than the first and last
/// may also be in `inner`.
pub fn is_word(text: &str, longest: usize, is_end: impl Fn(u8) -> bool, between: &[u8]) -> bool {
    let bytes = text.as_bytes();
    let ends = [bytes.first(), bytes.last()];
    text.len() <= longest
        && ends.iter().all(|end| end.is_some_and(|byte| is_end(*byte)))
        && bytes
            .iter()
            .all(|byte| is_end(*byte) || between.contains(byte))
}
