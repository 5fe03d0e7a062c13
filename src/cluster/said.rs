//! Owns how the words of others stand in ours: messages of the API server or of a proxy before it, names and values of
//! objects. One line, bounded, without what a terminal or a log would obey. Never judges what they say.

use kubesup_common::{excerpt, printable};

/// Characters that are shown of a text that somebody else wrote.
///
/// Limit: an API server's longest useful sentence; a log line, an Event and a line of `/readyz` stay readable.
/// At it: the rest is left out, and `…` stands for it.
const SHOWN: usize = 400;

/// The text in one line: line ends, other control characters and what changes the direction of writing are escaped.
pub(super) fn said(text: &str) -> String {
    printable::strict_line(&excerpt::truncate(text.trim(), SHOWN)).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_others_are_one_bounded_line_that_nothing_obeys() {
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
            assert_eq!(said(text), expected);
        }
        let long = said(&"x".repeat(1 << 20));
        assert_eq!(long.chars().count(), SHOWN + 1);
        assert!(long.ends_with("x…"));
    }
}
