//! Owns how the words of others stand in ours: messages of the API server or of a proxy before it, names and values of
//! objects. One line, bounded, without what a terminal or a log would obey. Never judges what they say.

/// Characters that are shown of a text that somebody else wrote.
///
/// Limit: an API server's longest useful sentence; a log line, an Event and a line of `/readyz` stay readable.
/// At it: the rest is left out, and `…` stands for it.
const SHOWN: usize = 400;

/// The text in one line: line ends, other control characters and what changes the direction of writing are escaped.
pub(super) fn said(text: &str) -> String {
    let text = text.trim();
    let mut line = String::new();
    for (count, character) in text.chars().enumerate() {
        if count == SHOWN {
            line.push('…');
            break;
        }
        if is_obeyed(character) {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line
}

/// Control characters, separators of lines, and what hides or turns what follows.
fn is_obeyed(character: char) -> bool {
    character.is_control()
        || matches!(character,
            '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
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
