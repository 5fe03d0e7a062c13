//! Owns how text of others is shown: nothing in it may look like a line of ours or be an order to a terminal. Never shortens.

use std::borrow::Cow;

/// Stands between the fields of a line of ours on their way to the log: no text that was shown by this module has it.
pub const SEPARATOR: char = '\u{1f}';

/// As one line: what controls a terminal, ends a line or turns the direction of writing is shown as Rust writes it (`\n`,
/// `\u{1b}`).
pub fn line(text: &str) -> Cow<'_, str> {
    escaped(text, |c| is_control(c) && c != '\t')
}

/// The same of a text that is meant to have several lines: their ends stay.
pub fn lines(text: &str) -> Cow<'_, str> {
    escaped(text, |c| is_control(c) && !matches!(c, '\t' | '\n'))
}

/// Like [`line()`], but also escapes tabs and invisible characters, which could disguise a name.
pub fn strict_line(text: &str) -> Cow<'_, str> {
    escaped(text, |c| {
        is_control(c)
            || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200d}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
    })
}

/// The words of a library's message, which may have been laid out for a terminal, with one space between them.
pub fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn escaped(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if is_escaped(c) {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    Cow::Owned(shown)
}

/// C0, DEL and C1, the line and paragraph separators, and what turns the direction of writing.
fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{2028}' | '\u{2029}' | '\u{200e}' | '\u{200f}' | '\u{061c}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_ends_a_line_or_orders_a_terminal() {
        for (text, shown) in [
            ("a\nERROR forged\r", "a\\nERROR forged\\r"),
            ("\u{1b}[2J\u{7}", "\\u{1b}[2J\\u{7}"),
            ("\u{9b}31m\u{7f}\0", "\\u{9b}31m\\u{7f}\\u{0}"),
            ("a\u{2028}b\u{202e}c", "a\\u{2028}b\\u{202e}c"),
            ("tab\tnaïve ✓ C:\\new", "tab\tnaïve ✓ C:\\new"),
        ] {
            assert_eq!(line(text), shown);
        }
        assert_eq!(lines("a\nb\r\n\u{1b}"), "a\nb\\r\n\\u{1b}");
        assert!(matches!(line("plain"), Cow::Borrowed(_)));
    }
}
