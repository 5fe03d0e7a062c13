//! Finds the rare YAML that kubectl and serde-saphyr read differently, so that kubesup can reject it.
//!
//! kubectl reads a dialect of YAML 1.1. serde-saphyr reads YAML 1.2, with the booleans and octal numbers of YAML 1.1.

use serde_json::Value;
use serde_saphyr::granit_parser::{Options, ScalarStyle, Scanner, StrInput, TokenType};

/// The key that merges other maps into a map.
pub(super) const MERGE_KEY: &str = "<<";

/// The booleans of YAML 1.1. kubectl also accepts them in uppercase or capitalized, and serde-saphyr in any case.
const BOOLEANS: [&str; 8] = ["true", "false", "yes", "no", "y", "n", "on", "off"];

/// A construct that kubesup rejects because kubectl would read it differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Ambiguity {
    /// A character that is invalid, or is a line break only in YAML 1.1.
    #[error("unsupported control character; remove it, or escape it in double quotes")]
    Character,
    /// Content after `---` on the same line, or after `...`.
    #[error("invalid start of a document; put --- on a line of its own before the document")]
    DocumentStart,
    /// Any tag.
    #[error(
        "YAML tags are not supported; remove the tag, or put a value that starts with ! in quotes"
    )]
    Tag,
    /// An anchor whose name would end earlier in kubectl.
    #[error("invalid anchor name: expected letters, digits, - and _")]
    Anchor,
    /// A key that kubectl would convert, such as `on` to `true` or `0644` to `420`.
    #[error("the key is not a string in YAML 1.1; put it in quotes")]
    Key,
    /// A quoted `<<`, which the parsed value does not distinguish from a merge key.
    #[error("the key << is supported only as a merge key; remove the quotes")]
    QuotedMergeKey,
    /// An unquoted scalar such as `yEs` or `1_000`.
    #[error(
        "YAML parsers disagree about the unquoted value; put it in quotes, or write a number with only digits"
    )]
    Scalar,
}

/// Returns the first ambiguity and its 1-based line. Leaves syntax errors to the parser.
pub(super) fn find(text: &str) -> Option<(usize, Ambiguity)> {
    let mut lines = (1..).zip(text.lines());
    lines
        .find_map(|(number, line)| Some((number, in_line(line)?)))
        .or_else(|| in_tokens(text))
}

fn in_line(line: &str) -> Option<Ambiguity> {
    let is_unsupported =
        |c: char| c.is_control() && c != '\t' || c == '\u{2028}' || c == '\u{2029}';
    if line.contains(is_unsupported) {
        return Some(Ambiguity::Character);
    }
    // kubectl splits the file at every line that starts with three dashes.
    let rest = line.strip_prefix("---")?;
    let before_comment = rest.split(" #").next()?;
    (!before_comment.trim().is_empty()).then_some(Ambiguity::DocumentStart)
}

fn in_tokens(text: &str) -> Option<(usize, Ambiguity)> {
    let mut options = Options::default();
    options.set_emit_comments(false);
    let mut position = Position::default();
    for token in Scanner::with_options(StrInput::new(text), options) {
        let (span, token) = token.ok()?.into_parts();
        let rest = text.get(span.end.byte_offset()?..)?;
        if let Some(ambiguity) = position.check(&token, rest) {
            return Some((span.start.line(), ambiguity));
        }
        position.advance(&token);
    }
    None
}

/// The position of a token in its document.
#[derive(Default)]
struct Position {
    expected: Expected,
    /// For each open bracket or brace, what starts an entry in it.
    flow: Vec<Expected>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Expected {
    #[default]
    Value,
    Key,
    DocumentStart,
}

impl Position {
    /// Checks the token at this position. `rest` is the text after the token.
    fn check(&self, token: &TokenType<'_>, rest: &str) -> Option<Ambiguity> {
        let is_key = self.expected == Expected::Key;
        match token {
            TokenType::DocumentStart { .. }
            | TokenType::DocumentEnd { .. }
            | TokenType::StreamEnd { .. } => None,
            // kubectl ignores everything between `...` and `---`.
            _ if self.expected == Expected::DocumentStart => Some(Ambiguity::DocumentStart),
            TokenType::Tag { .. } => Some(Ambiguity::Tag),
            TokenType::Anchor { name, .. } if !is_anchor_name(name) => Some(Ambiguity::Anchor),
            TokenType::Alias { .. } if is_key => Some(Ambiguity::Key),
            TokenType::Scalar {
                style: ScalarStyle::Plain { .. },
                value: text,
                ..
            } => {
                if is_key && is_converted_key(text) {
                    return Some(Ambiguity::Key);
                }
                let is_in_flow = !self.flow.is_empty();
                let is_ambiguous =
                    has_ambiguous_type(text) || is_in_flow && has_ambiguous_bounds(text, rest);
                is_ambiguous.then_some(Ambiguity::Scalar)
            }
            TokenType::Scalar { value: text, .. } if is_key && text == MERGE_KEY => {
                Some(Ambiguity::QuotedMergeKey)
            }
            _ => None,
        }
    }

    fn advance(&mut self, token: &TokenType<'_>) {
        match token {
            TokenType::FlowMappingStart { .. } => self.flow.push(Expected::Key),
            TokenType::FlowSequenceStart { .. } => self.flow.push(Expected::Value),
            TokenType::FlowMappingEnd { .. } | TokenType::FlowSequenceEnd { .. } => {
                self.flow.pop();
            }
            _ => {}
        }
        self.expected = match token {
            TokenType::Key { .. } | TokenType::FlowMappingStart { .. } => Expected::Key,
            TokenType::FlowEntry { .. } => self.flow.last().copied().unwrap_or_default(),
            TokenType::Anchor { .. } => self.expected,
            TokenType::DocumentEnd { .. } => Expected::DocumentStart,
            _ => Expected::Value,
        };
    }
}

fn is_anchor_name(name: &str) -> bool {
    name.chars()
        .all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

/// Returns whether an unquoted key is a boolean or a number whose text kubectl might change.
fn is_converted_key(key: &str) -> bool {
    let is_unchanged = matches!(key, "true" | "false")
        || key
            .parse::<i64>()
            .is_ok_and(|number| number.to_string() == key);
    !is_unchanged && (is_boolean(key) || is_number(key))
}

/// Returns whether only one of the parsers might read an unquoted scalar as a string.
fn has_ambiguous_type(text: &str) -> bool {
    if is_boolean(text) {
        let tail = text.get(1..).unwrap_or_default();
        return text != text.to_ascii_uppercase() && tail != tail.to_ascii_lowercase();
    }
    if !text.starts_with(is_number_start) {
        return false;
    }
    // kubectl ignores all underscores and accepts a sign after `0b`, but no `+` before a large octal or hex number.
    let digits = text.replace('_', "");
    // Only kubectl accepts an uppercase prefix.
    let prefix = digits.trim_start_matches(['+', '-']).get(..2);
    if matches!(prefix, Some("0B" | "0O" | "0X")) {
        return is_number(&digits.to_ascii_lowercase());
    }
    // Only kubectl reads an invalid octal number, such as `08`, as a decimal number.
    let is_integer = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    if is_integer(digits.strip_prefix(['+', '-']).unwrap_or(&digits)) && !is_number(text) {
        return true;
    }
    digits.starts_with("0b-")
        || digits.starts_with("0b+")
        || (digits != text || digits.starts_with("+0")) && is_number(&digits)
}

/// Returns whether kubectl splits an unquoted scalar in brackets or braces differently, as in `[?a]` and `[a:]`.
fn has_ambiguous_bounds(text: &str, rest: &str) -> bool {
    let has_trailing_colon = rest
        .trim_start()
        .strip_prefix(':')
        .is_some_and(|rest| rest.starts_with([',', '[', ']', '{', '}']));
    text.starts_with(['?', ':']) || has_trailing_colon
}

fn is_boolean(text: &str) -> bool {
    BOOLEANS.iter().any(|word| word.eq_ignore_ascii_case(text))
}

fn is_number(text: &str) -> bool {
    let options = || serde_saphyr::options! { legacy_octal_numbers: true };
    text.starts_with(is_number_start)
        && !matches!(
            serde_saphyr::from_str_with_options(text, options()),
            Ok(Value::String(_))
        )
}

fn is_number_start(c: char) -> bool {
    c.is_ascii_digit() || matches!(c, '+' | '-' | '.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_each_ambiguity_with_its_line() {
        for (text, expected) in [
            ("b: \x07", Ambiguity::Character),
            ("b: 'x\u{2028} y'", Ambiguity::Character),
            ("--- {b: 2}", Ambiguity::DocumentStart),
            ("b: !!binary aGk=", Ambiguity::Tag),
            ("b: &x:y z", Ambiguity::Anchor),
            ("on: x", Ambiguity::Key),
            ("&k 0644: x", Ambiguity::Key),
            ("b: {c, 1.10}", Ambiguity::Key),
            ("*a : x", Ambiguity::Key),
            ("'<<': {}", Ambiguity::QuotedMergeKey),
            ("b: yEs", Ambiguity::Scalar),
            ("b: 1__0", Ambiguity::Scalar),
            ("b: 08", Ambiguity::Scalar),
            ("b: [c:]", Ambiguity::Scalar),
            ("b: [?c]", Ambiguity::Scalar),
        ] {
            assert_eq!(
                find(&format!("a: &a 1\n{text}\n")),
                Some((2, expected)),
                "{text}"
            );
        }
        assert_eq!(
            find("a: 1\n...\nb: 2\n"),
            Some((3, Ambiguity::DocumentStart))
        );
    }

    #[test]
    fn accepts_common_yaml() {
        for text in [
            "9000: shop/db:5432",
            "'on': [on, Off, YES, 0644]",
            "10-default.conf: --log_level=1",
            "1.2.3: {a: , <<: {b: 'c:'}}",
            "a: ?b=c",
            "a: |\n  on: !x 1_0\n  ---\n",
        ] {
            assert_eq!(find(text), None, "{text}");
        }
    }
}
