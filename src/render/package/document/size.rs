//! Limits the memory of the configuration. A parsed value can take 700 times as much memory as its text.

use serde_json::{Map, Value};
use toml_parser::lexer::TokenKind;

/// The maximum estimated size of all configuration layers in memory, in bytes.
///
/// An edit needs up to ten copies. Allows a 1 MiB document with 16,000 keys.
pub(crate) const MAX_SIZE: usize = 4 * 1024 * 1024;

/// The maximum number of tokens in a TOML or YAML document. In TOML, a dot or an opening bracket counts as 8 tokens. In
/// YAML, a comma, colon, question mark, opening bracket or list item counts as 3 tokens, even in a string.
///
/// These parsers store the whole document before kubesup can measure it, with about 100 bytes for a token.
const MAX_TOKENS: usize = 200_000;

/// The size of a value, without its path and its content.
pub(super) const VALUE: usize = 80;
/// The additional size of a value in a table.
pub(super) const KEY: usize = 88;
/// The additional size of a table or a list.
pub(super) const CONTAINER: usize = 256;
/// The additional size of a string, without its content.
const STRING: usize = 24;

/// The error message for a configuration that exceeds a limit of this module.
pub(crate) const TOO_LARGE: &str = "the configuration has too many values, or its values or key paths are too long; \
     remove values, or provide large data as a file with kubesup.dev/files";

/// Estimates the size of a table whose path has `path` bytes. Each value also counts its whole path, because messages
/// and redaction store paths.
pub(crate) fn of_table(table: &Map<String, Value>, path: usize) -> usize {
    let entries = table.iter();
    let entries = entries.map(|(key, value)| KEY + of_value(value, path + 1 + key.len()));
    entries.fold(CONTAINER, usize::saturating_add)
}

/// Estimates the size of a value whose path has `path` bytes.
pub(crate) fn of_value(value: &Value, path: usize) -> usize {
    let content = match value {
        Value::String(text) => STRING + text.len(),
        Value::Array(items) => {
            let items = items.iter().map(|item| of_value(item, path));
            items.fold(CONTAINER, usize::saturating_add)
        }
        Value::Object(table) => of_table(table, path),
        _ => 0,
    };
    content.saturating_add(VALUE + path)
}

/// Estimates the size of the tables that a dotted key does not share with the previous key.
pub(super) fn of_new_tables(key: &str, previous: &str) -> usize {
    let mut shared = previous.split('.');
    let new = key
        .split('.')
        .skip_while(|name| shared.next() == Some(name));
    new.skip(1).count() * (VALUE + KEY + CONTAINER)
}

/// Returns whether a TOML document exceeds [`MAX_TOKENS`].
pub(super) fn is_large_toml(text: &str) -> bool {
    let tokens = toml_parser::Source::new(text).lex();
    let weights = tokens.map(|token| match token.kind() {
        TokenKind::Dot | TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket => 8,
        _ => 1,
    });
    weights.sum::<usize>() > MAX_TOKENS
}

/// Returns whether a YAML document can exceed [`MAX_TOKENS`]. The parser has no separate lexer, but every node needs
/// one of a few characters.
pub(super) fn is_large_yaml(text: &str) -> bool {
    // The parser copies the prefix from a `%TAG` directive into each tag.
    let tag = if text.contains("%TAG") {
        text.len() / 100
    } else {
        0
    };
    let pairs = text.bytes().zip(text.bytes().skip(1));
    let weights = pairs.map(|(byte, next)| match byte {
        b',' | b':' | b'?' | b'[' | b'{' => 3,
        b'-' if !next.is_ascii_graphic() => 3,
        b'!' => tag,
        _ => 0,
    });
    weights.fold(0, usize::saturating_add) > MAX_TOKENS
}
