//! Formats untrusted text as aligned table columns, with optional color.

use std::fmt::Write as _;

use kubesup_common::printable;

/// Whether output may contain ANSI color codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Paint {
    /// Plain text.
    None,
    /// Colored text for a terminal.
    Colours,
}

/// The highlighting of a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Tone {
    /// No highlighting.
    #[default]
    Plain,
    /// Success (green).
    Good,
    /// Warning (yellow).
    Odd,
    /// Error (red).
    Bad,
    /// Secondary information (dimmed).
    Faint,
}

impl Tone {
    fn order(self) -> Option<&'static str> {
        match self {
            Tone::Plain => None,
            Tone::Good => Some("32"),
            Tone::Odd => Some("33"),
            Tone::Bad => Some("31"),
            Tone::Faint => Some("2"),
        }
    }
}

/// A table cell, with control characters escaped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    text: String,
    tone: Tone,
}

/// Creates a cell. An empty string is shown as `-`.
pub fn cell(text: &str, tone: Tone) -> Cell {
    let text = match text {
        "" => "-".to_owned(),
        text => printable::line(text).replace('\t', " "),
    };
    Cell { text, tone }
}

/// Creates a cell without color.
pub fn plain(text: &str) -> Cell {
    cell(text, Tone::Plain)
}

/// Formats a table with two spaces between columns. The last column is not padded.
pub fn table(heads: &[&str], rows: &[Vec<Cell>], paint: Paint) -> String {
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        let texts = cells.map(|cell| cell.text.chars().count());
        let head = heads.get(column).map_or(0, |head| head.chars().count());
        texts.chain([head]).max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..heads.len()).map(width).collect();
    let heads: Vec<Cell> = heads.iter().map(|head| plain(head)).collect();
    let mut text = String::new();
    for row in [&heads].into_iter().chain(rows) {
        let last = row.len().saturating_sub(1);
        for (column, cell) in row.iter().enumerate() {
            let shown = painted(&cell.text, cell.tone, paint);
            text.push_str(&shown);
            if column < last {
                let filled = cell.text.chars().count();
                let width = widths.get(column).copied().unwrap_or_default();
                text.extend(std::iter::repeat_n(' ', width.saturating_sub(filled) + 2));
            }
        }
        text.push('\n');
    }
    text
}

/// Applies color to a string that is already escaped.
pub fn painted(text: &str, tone: Tone, paint: Paint) -> String {
    match (paint, tone.order()) {
        (Paint::Colours, Some(order)) => format!("\u{1b}[{order}m{text}\u{1b}[0m"),
        _ => text.to_owned(),
    }
}

/// Appends a labeled line, and escapes control characters in the value.
pub fn note(text: &mut String, name: &str, said: &str, tone: Tone, paint: Paint) {
    let said = painted(&printable::line(said), tone, paint);
    // Writing to a String cannot fail.
    let _ = writeln!(text, "{name:<12}{said}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn column_width_ignores_color_codes() {
        let rows = [
            vec![plain("demo-0"), cell("yes", Tone::Good), plain("")],
            vec![plain("b"), cell("no\u{1b}[2J", Tone::Bad), plain("x\ny")],
        ];
        let shown = table(&["POD", "READY", "WHY"], &rows, Paint::None);
        assert_eq!(
            shown,
            "POD     READY        WHY\n\
             demo-0  yes          -\n\
             b       no\\u{1b}[2J  x\\ny\n"
        );
        let painted = table(&["POD", "READY", "WHY"], &rows, Paint::Colours);
        assert!(
            painted.contains("\u{1b}[32myes\u{1b}[0m          -"),
            "{painted}"
        );
        assert!(!painted.contains("\u{1b}[2J"), "{painted}");
    }
}
