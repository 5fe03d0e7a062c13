//! Formats strings for YAML that people read and edit, and that kubectl, kustomize and Helm read unchanged.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::read;

/// The words that a YAML parser may read as a boolean, a null or a number.
const KEYWORDS: [&str; 12] = [
    "true", "false", "yes", "no", "y", "n", "on", "off", "null", "nan", "inf", "infinity",
];

/// Formats a string as a scalar on one line, for use outside brackets.
pub fn scalar(text: &str) -> String {
    // kustomize would turn a plain date into a timestamp.
    let is_word = !text.starts_with(|c: char| c.is_ascii_digit())
        && !text.ends_with(':')
        && !matches!(text.get(..3), Some("---" | "..."))
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_./:=@".contains(c));
    if is_word && (is_never_converted(text) || reads_as(text, text)) {
        text.to_owned()
    } else if text.contains(['\\', '"']) && text.chars().all(|c| c == ' ' || c.is_ascii_graphic()) {
        // A regular expression stays readable, because single quotes have no escape sequences.
        format!("'{}'", text.replace('\'', "''"))
    } else {
        double_quoted(text)
    }
}

/// Formats the lines of a text as a block scalar with this indentation. The value ends in a newline.
pub fn block(text: &str, indent: usize) -> String {
    let value = format!("{}\n", text.trim_end());
    literal(&value, indent).unwrap_or_else(|| scalar(&value))
}

/// Formats exactly this string as a block scalar, unless it has one line or needs escape sequences or indicators.
pub(super) fn literal(text: &str, indent: usize) -> Option<String> {
    let first_line = text.trim_start_matches('\n');
    if !text.contains('\n') || first_line.starts_with([' ', '\t']) || text.contains(needs_escape) {
        return None;
    }
    let mut block = if text.ends_with('\n') { "|" } else { "|-" }.to_owned();
    for line in text.lines() {
        let width = if line.is_empty() { 0 } else { indent };
        // Writing to a string cannot fail.
        let _ = write!(block, "\n{:width$}{line}", "");
    }
    reads_as(&block, text).then_some(block)
}

/// Formats a string in the syntax that JSON and YAML share.
pub(super) fn double_quoted(text: &str) -> String {
    escape(&json!(text).to_string())
}

/// Escapes the characters of a JSON text that only JSON allows unescaped.
pub(super) fn escape(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        if needs_escape(c) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

fn needs_escape(c: char) -> bool {
    match c {
        '\n' | '\t' => false,
        '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => true,
        _ => c.is_control(),
    }
}

/// Returns the value of an unquoted scalar with this content.
pub(super) fn resolve(text: &str) -> Value {
    if !is_never_converted(text)
        && !text.contains(char::is_whitespace)
        && let Some(value @ (Value::Null | Value::Bool(_) | Value::Number(_))) = read_item(text)
    {
        return value;
    }
    text.into()
}

/// Recognizes common names, paths and options without the cost of starting a parser.
fn is_never_converted(text: &str) -> bool {
    let word = text.trim_start_matches(['-', '.']);
    word.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && !KEYWORDS.iter().any(|it| it.eq_ignore_ascii_case(word))
}

fn reads_as(source: &str, value: &str) -> bool {
    read_item(source).is_some_and(|item| item == value)
}

fn read_item(source: &str) -> Option<Value> {
    let mut documents = read(format!("- {source}").as_bytes()).ok()?;
    Some(documents.first_mut()?.get_mut(0)?.take())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_survives_formatting() {
        for text in [
            r"^\d+ 'a' #",
            "a: \"b\"",
            "no",
            " a\n\n\tb",
            "a\r\nb",
            "\\\u{7}",
            "a\u{7f}\u{85}\u{2028}\u{feff}\nb",
        ] {
            assert!(reads_as(&scalar(text), text), "{text:?}");
            assert!(reads_as(&block(text, 4), &format!("{text}\n")), "{text:?}");
        }
        assert_eq!(block("a: b\n\n  c\n", 2), "|\n  a: b\n\n    c");
    }

    #[test]
    fn quotes_only_what_parsers_convert() {
        for text in [
            "on",
            "Null",
            "1.10",
            "2001-12-14",
            "0644",
            "-1",
            ".inf",
            "a:",
            "-",
            "---",
            "",
        ] {
            assert_eq!(scalar(text), format!("\"{text}\""));
        }
        for text in [
            "online",
            "nginx:1.27",
            "/etc/a",
            "../base",
            "--",
            "-v",
            "-e5",
            ".",
        ] {
            assert_eq!(scalar(text), text);
            assert!(reads_as(text, text), "{text}");
        }
    }
}
