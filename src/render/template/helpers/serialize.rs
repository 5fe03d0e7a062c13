//! Implements the serialization helpers `toJson`, `toToml`, `toYaml` and `toYaml11`.
//!
//! The first three match Habitat's output byte for byte, except that they preserve dates. Errors never contain secret
//! values.

use std::collections::HashSet;

use handlebars::RenderError;
use serde::ser::{Serialize, Serializer};
use serde_json::{Map, Value};

use super::Arguments;
use crate::package::display::find_nulls;
use crate::package::document::{DATETIME, is_datetime};
use crate::package::value_path::dotted;
use crate::template::size;

/// Serializes to JSON with two-space indentation, and preserves the key order.
pub(super) fn to_json(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let mut buffer = arguments.buffer();
    serde_json::to_writer_pretty(&mut buffer, &WithDates(Dates::Strings, arguments.value(0)?))
        .map_err(|_| arguments.error("Can't serialize parameter to JSON"))?;
    buffer.finish()
}

/// Serializes a table as a TOML document, and any other value as a TOML value.
pub(super) fn to_toml(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let value = arguments.value(0)?;
    // This serializer writes only to memory.
    arguments.reserve(toml_size(value, 0))?;
    let shown = WithDates(Dates::Native, value);
    let text = if value.is_object() && !is_datetime(value) {
        toml::to_string(&shown)
    } else {
        let mut text = String::new();
        let written = shown.serialize(toml::ser::ValueSerializer::new(&mut text));
        written.map(drop).map(|()| text)
    };
    text.map_err(|error| {
        let mut nulls = Vec::new();
        find_nulls(value, "", &mut nulls);
        let reason = match nulls.first() {
            Some(pointer) => format!(
                ": {} is null, which TOML does not support",
                arguments.describe_path(0, pointer)
            ),
            // The error can quote part of the value.
            None if arguments.may_show(0) => format!(": {error}"),
            None => String::new(),
        };
        arguments.error(&format!("Can't serialize parameter to TOML{reason}"))
    })
}

/// Returns an upper limit for the size of a value as TOML. The header of a table repeats its `path` bytes, and so does
/// the error for a null.
fn toml_size(value: &Value, path: usize) -> usize {
    /// The quotes and separators around a key or a value.
    const SYNTAX: usize = 8;
    let escaped = |text: &str| {
        let escapes = text.bytes().map(|byte| match byte {
            b'"' | b'\\' | b'\n' | b'\t' => 1,
            _ if byte.is_ascii_control() => "u0000".len(),
            _ => 0,
        });
        SYNTAX + text.len() + escapes.sum::<usize>()
    };
    match value {
        Value::String(text) => escaped(text),
        Value::Array(items) => {
            let items = items.iter().map(|item| toml_size(item, path));
            items.fold(SYNTAX, usize::saturating_add)
        }
        Value::Object(table) => {
            let entries = table.iter().map(|(key, value)| {
                let key = escaped(key);
                toml_size(value, path + key).saturating_add(key)
            });
            entries.fold(SYNTAX + path, usize::saturating_add)
        }
        Value::Null => SYNTAX + path,
        Value::Bool(_) => SYNTAX,
        // The serializer does not use exponents.
        Value::Number(number) => SYNTAX + number.as_f64().unwrap_or_default().to_string().len(),
    }
}

/// Serializes to YAML without the `---` line.
pub(super) fn to_yaml(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    yaml(arguments, arguments.value(0)?)
}

/// Like [`to_yaml`], but quotes strings that a YAML 1.1 parser would read as another type.
pub(super) fn to_yaml_11(arguments: &Arguments<'_>) -> Result<String, RenderError> {
    let value = arguments.value(0)?;
    let held = arguments.scope.guard.held();
    let text = yaml(arguments, value)?;
    // Find an unused marker to put around these strings. The marker is later replaced with quotes.
    let used: HashSet<usize> = text
        .split('q')
        .filter_map(|part| part.parse().ok())
        .collect();
    let free = (0..=used.len())
        .find(|number| !used.contains(number))
        .unwrap_or(0);
    let mark = format!("q{free}q");
    // The first text only served to find the marker.
    drop(text);
    arguments.scope.guard.reset_to(held);
    arguments.reserve(size::of(value))?;
    let marked = yaml(arguments, &marked(value, &mark))?;
    arguments.scope.guard.reset_to(held);
    arguments.reserve(2 * marked.len())?;
    let mut quoted = String::with_capacity(marked.len());
    for (number, part) in marked.split(&mark).enumerate() {
        if number > 0 {
            quoted.push('\'');
        }
        quoted.push_str(part);
    }
    Ok(quoted)
}

fn yaml(arguments: &Arguments<'_>, value: &Value) -> Result<String, RenderError> {
    let mut buffer = arguments.buffer();
    serde_yaml::to_writer(&mut buffer, &WithDates(Dates::Strings, value))
        .map_err(|_| arguments.error("Can't serialize parameter to YAML"))?;
    buffer.finish()
}

/// Adds the marker around each string or key that YAML 1.1 would read as another type.
fn marked(value: &Value, mark: &str) -> Value {
    let text = |text: &str| {
        if needs_quotes_in_yaml_11(text) {
            format!("{mark}{text}{mark}")
        } else {
            text.to_owned()
        }
    };
    match value {
        Value::String(plain) => text(plain).into(),
        Value::Array(list) => list.iter().map(|value| marked(value, mark)).collect(),
        // Dates stay unquoted so that parsers read them as dates.
        Value::Object(table) if !is_datetime(value) => {
            let entries = table
                .iter()
                .map(|(key, value)| (text(key), marked(value, mark)));
            Value::Object(entries.collect::<Map<_, _>>())
        }
        other => other.clone(),
    }
}

/// Returns whether YAML 1.1 might read the string as a boolean, a number with `_` or `:`, a date or a special token.
///
/// Versions and addresses also match, which is harmless because quotes do not change their meaning.
fn needs_quotes_in_yaml_11(text: &str) -> bool {
    const WORDS: [&str; 10] = [
        "y", "n", "yes", "no", "on", "off", "true", "false", "<<", "=",
    ];
    let is_word = WORDS.iter().any(|word| word.eq_ignore_ascii_case(text));
    let unsigned = text.trim_start_matches(['-', '+']);
    let starts_like_number = unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.');
    let with_base = unsigned
        .get(..2)
        .is_some_and(|base| matches!(base, "0x" | "0b"));
    let is_number_char = |c: char| {
        c.is_ascii_digit()
            || matches!(
                c,
                '_' | ':' | '.' | '+' | '-' | ' ' | 'e' | 'E' | 'T' | 't' | 'Z'
            )
            || (with_base && (c.is_ascii_hexdigit() || c == 'x'))
    };
    let has_digit = text.contains(|c: char| c.is_ascii_digit());
    is_word || (starts_like_number && has_digit && text.chars().all(is_number_char))
}

impl Arguments<'_> {
    /// Describes part of an argument for messages: the path in the template, followed by the path within the value.
    fn describe_path(&self, index: usize, pointer: &str) -> String {
        let argument = self.given.get(index);
        let path = argument.and_then(|argument| argument.relative_path());
        let suffix = dotted(pointer);
        match path {
            Some(path) if suffix.is_empty() => path.clone(),
            Some(path) => format!("{path}.{suffix}"),
            None if suffix.is_empty() => "it".to_owned(),
            None => suffix,
        }
    }
}

/// The output format of a TOML datetime, whose JSON representation is a table with a private key.
#[derive(Clone, Copy)]
enum Dates {
    /// A TOML datetime.
    Native,
    /// A string.
    Strings,
}

/// A value that serializes like JSON, except for datetimes.
struct WithDates<'a>(Dates, &'a Value);

impl Serialize for WithDates<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let WithDates(dates, value) = *self;
        match value {
            Value::Array(list) => {
                serializer.collect_seq(list.iter().map(|item| WithDates(dates, item)))
            }
            date if is_datetime(date) => {
                let text = date
                    .get(DATETIME)
                    .and_then(Value::as_str)
                    .unwrap_or_default();
                match (dates, text.parse::<toml::value::Datetime>()) {
                    (Dates::Native, Ok(date)) => date.serialize(serializer),
                    _ => text.serialize(serializer),
                }
            }
            Value::Object(table) => {
                let entries = table.iter();
                serializer.collect_map(entries.map(|(key, value)| (key, WithDates(dates, value))))
            }
            scalar => scalar.serialize(serializer),
        }
    }
}
