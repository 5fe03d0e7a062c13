//! Formats strings for YAML that people read and edit, and that kubectl, kustomize and Helm read unchanged.

use std::fmt::Write as _;

use kubesup_manifests::yaml;
use serde_json::json;

/// Formats a string as a scalar on one line, for use outside brackets.
pub(super) fn scalar(text: &str) -> String {
    // kustomize would turn a plain date into a timestamp.
    let is_word = !text.starts_with(|c: char| c.is_ascii_digit())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_./:=@".contains(c));
    if is_word && reads_as(text, text) {
        text.to_owned()
    } else if text.contains(['\\', '"']) && text.chars().all(|c| c == ' ' || c.is_ascii_graphic()) {
        // A regular expression stays readable, because single quotes have no escape sequences.
        format!("'{}'", text.replace('\'', "''"))
    } else {
        json!(text).to_string()
    }
}

/// Formats the lines of a text as a block scalar with this indentation. The value ends in a newline.
pub(super) fn block(text: &str, indent: usize) -> String {
    let text = text.trim_end();
    let mut block = "|".to_owned();
    for line in text.lines() {
        let width = if line.is_empty() { 0 } else { indent };
        // Writing to a string cannot fail.
        let _ = write!(block, "\n{:width$}{line}", "");
    }
    let value = format!("{text}\n");
    if reads_as(&block, &value) {
        block
    } else {
        scalar(&value)
    }
}

/// Formats the value of `restart-if-changed`, with one rule on each line.
pub(super) fn rules(text: &str, indent: usize) -> String {
    match text.trim() {
        "none" => "none".to_owned(),
        rules => block(rules, indent),
    }
}

fn reads_as(source: &str, value: &str) -> bool {
    yaml::read(format!("- {source}").as_bytes()).is_ok_and(|read| read == [json!([value])])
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
        ] {
            assert!(reads_as(&scalar(text), text), "{text:?}");
            assert!(reads_as(&block(text, 4), &format!("{text}\n")), "{text:?}");
        }
        assert_eq!(block("a: b\n\n  c\n", 2), "|\n  a: b\n\n    c");
    }
}
