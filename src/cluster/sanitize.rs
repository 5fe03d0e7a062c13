//! Sanitizes untrusted text from the API server for use in messages.
//!
//! Escapes control characters and truncates the text to 400 characters.

use kubesup_settings::{printable, truncate};

/// Maximum number of characters of an API server or proxy message that kubesup shows.
///
/// Fits any useful message, and keeps logs, Events and `/readyz` readable.
const MAX_CHARS: usize = 400;

/// Returns the text as one truncated line, with control and bidirectional formatting characters escaped.
pub(super) fn sanitize(text: &str) -> String {
    printable::strict_line(&truncate::truncate(text.trim(), MAX_CHARS)).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_control_characters_and_truncates() {
        for (text, expected) in [
            (" pods \"x\" not found\n", "pods \"x\" not found"),
            ("a\nERROR b\r\tc", "a\\nERROR b\\r\\tc"),
            ("\u{1b}[2Ja\u{9b}b\u{7f}", "\\u{1b}[2Ja\\u{9b}b\\u{7f}"),
            (
                "a\u{202e}b\u{2028}c\u{200b}",
                "a\\u{202e}b\\u{2028}c\\u{200b}",
            ),
            ("größer 文字", "größer 文字"),
        ] {
            assert_eq!(sanitize(text), expected);
        }
        let long = sanitize(&"x".repeat(1 << 20));
        assert_eq!(long.chars().count(), MAX_CHARS + 1);
        assert!(long.ends_with("x…"));
    }
}
