//! Escapes untrusted text, so that it cannot forge log lines or send control sequences to a terminal.

use std::borrow::Cow;

/// Separates the fields of a log record internally. Escaped text never contains this character.
pub const SEPARATOR: char = '\u{1f}';

/// Escapes control characters (except tabs), line separators and bidirectional controls in Rust syntax, such as
/// `\u{1b}`. The result is a single line.
pub fn line(text: &str) -> Cow<'_, str> {
    escaped(text, |c| is_control(c) && c != '\t')
}

/// Escapes multiline text like [`line()`], but preserves newlines.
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

/// Formats a number with a noun that has a regular plural, as in `1 restart` and `2 restarts`.
pub fn count(number: u64, noun: &str) -> String {
    let ending = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{ending}")
}

/// Collapses whitespace into single spaces, for library messages that are formatted for a terminal.
pub fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn escaped(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut output = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if is_escaped(c) {
            output.extend(c.escape_default());
        } else {
            output.push(c);
        }
    }
    Cow::Owned(output)
}

/// Matches C0, DEL, C1, the line and paragraph separators, and bidirectional controls.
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
    fn escapes_line_breaks_and_terminal_controls() {
        for (text, output) in [
            ("a\nERROR forged\r", "a\\nERROR forged\\r"),
            ("\u{1b}[2J\u{7}", "\\u{1b}[2J\\u{7}"),
            ("\u{9b}31m\u{7f}\0", "\\u{9b}31m\\u{7f}\\u{0}"),
            ("a\u{2028}b\u{202e}c", "a\\u{2028}b\\u{202e}c"),
            ("tab\tnaïve ✓ C:\\new", "tab\tnaïve ✓ C:\\new"),
        ] {
            assert_eq!(line(text), output);
        }
        assert_eq!(lines("a\nb\r\n\u{1b}"), "a\nb\\r\n\\u{1b}");
        assert!(matches!(line("plain"), Cow::Borrowed(_)));
    }
}
