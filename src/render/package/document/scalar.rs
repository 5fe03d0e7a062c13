//! Parses the dotted keys of a ConfigMap, such as `server.port: "8080"`.
//!
//! Each key sets one scalar. The type comes from the same path in the lower layers and is never inferred from the
//! string.

use kubesup_settings::{private, truncate};
use kubesup_state::Sensitivity;
use serde_json::{Map, Number, Value};

use super::{DATETIME, as_table, is_datetime};

/// The maximum number of characters of a value in an error message.
const MAX_QUOTED_CHARS: usize = 40;

/// Sets the scalar `text` at the dotted path `key` in `table`, with the type of the same path in `lower`. The error is
/// a one-line message.
pub fn set(
    table: &mut Map<String, Value>,
    lower: &Map<String, Value>,
    key: &str,
    text: &str,
    sensitivity: Sensitivity,
) -> Result<(), String> {
    let parts: Vec<&str> = key.split('.').collect();
    if parts.iter().any(|part| part.is_empty()) {
        return Err("the dotted key has an empty segment; remove the extra dot".into());
    }
    let value = typed(single_line(text)?, key, below(lower, &parts)?, sensitivity)?;
    insert(table, &parts, value)
}

/// Returns whether the lower layers have a value at the dotted path `key`.
pub fn is_set(lower: &Map<String, Value>, key: &str) -> bool {
    let parts: Vec<&str> = key.split('.').collect();
    matches!(below(lower, &parts), Ok(Some(_)))
}

/// Strips the trailing newline. Fails if the input has several lines.
fn single_line(text: &str) -> Result<&str, String> {
    let line = text.strip_suffix('\n').unwrap_or(text);
    let line = line.strip_suffix('\r').unwrap_or(line);
    if line.contains(['\n', '\r']) {
        return Err(format!(
            "the value has {} lines, but a dotted key takes one scalar; for a document, use a key that ends in \
             .toml, .yaml or .json",
            text.lines().count().max(2)
        ));
    }
    Ok(line)
}

/// Returns the value at the path in the lower layers. Fails if a parent is not a table.
fn below<'a>(lower: &'a Map<String, Value>, parts: &[&str]) -> Result<Option<&'a Value>, String> {
    let Some((last, parents)) = parts.split_last() else {
        return Ok(None);
    };
    let mut table = lower;
    for (at, part) in parents.iter().enumerate() {
        match table.get(*part) {
            None | Some(Value::Null) => return Ok(None),
            Some(value) => {
                table = as_table(value).ok_or_else(|| {
                    let path = parts.get(..=at).unwrap_or_default().join(".");
                    format!(
                        "{path} is {} in a lower layer and cannot contain keys",
                        kind(value)
                    )
                })?;
            }
        }
    }
    Ok(table.get(*last))
}

fn typed(
    text: &str,
    key: &str,
    lower: Option<&Value>,
    sensitivity: Sensitivity,
) -> Result<Value, String> {
    let mismatch = |expected_type: &str, example: &str| {
        format!(
            "{} is not {expected_type}, which is the type of {key} in a lower layer; use {example}",
            match sensitivity {
                Sensitivity::Public => private::mark(&quote_truncated(text)),
                Sensitivity::Secret => "the value".to_owned(),
            }
        )
    };
    match lower {
        None | Some(Value::Null | Value::String(_)) => Ok(text.into()),
        Some(Value::Bool(_)) => match text {
            "true" => Ok(true.into()),
            "false" => Ok(false.into()),
            _ => Err(mismatch("a boolean", "true or false")),
        },
        Some(Value::Number(number)) if number.is_f64() => text
            .parse()
            .ok()
            .and_then(Number::from_f64)
            .map(Value::Number)
            .ok_or_else(|| mismatch("a finite number", "a value such as 1.5")),
        Some(Value::Number(_)) => text
            .parse::<i64>()
            .map(Value::from)
            .or_else(|_| text.parse::<u64>().map(Value::from))
            .map_err(|_| mismatch("a 64-bit integer", "a value such as 8080")),
        Some(below) if is_datetime(below) => date(text)
            .ok_or_else(|| mismatch("a date or time", "a value such as 1979-05-27T07:32:00Z")),
        Some(other) => Err(format!(
            "{key} is {} in a lower layer, but a dotted key takes one scalar; set it in a document (a key that \
             ends in .toml, .yaml or .json)",
            kind(other)
        )),
    }
}

/// Parses a TOML date or time.
pub(super) fn date(text: &str) -> Option<Value> {
    let datetime = text.parse::<toml::value::Datetime>().ok()?;
    let pair = (DATETIME.to_owned(), datetime.to_string().into());
    Some(Value::Object([pair].into_iter().collect()))
}

/// Inserts `value` at the path. Fails if another key of the object conflicts with the path.
fn insert(table: &mut Map<String, Value>, parts: &[&str], value: Value) -> Result<(), String> {
    let conflict = |parts: &[&str]| {
        format!(
            "conflicts with the key {}: a path cannot be both a value and a table; remove one of the keys",
            parts.join(".")
        )
    };
    let Some((last, parents)) = parts.split_last() else {
        return Ok(());
    };
    let mut inner = table;
    for (at, part) in parents.iter().enumerate() {
        inner = match inner
            .entry(*part)
            .or_insert_with(|| Value::Object(Map::new()))
        {
            // A datetime is a scalar, although it is represented as an object.
            Value::Object(table) if !table.contains_key(DATETIME) => table,
            _ => return Err(conflict(parts.get(..=at).unwrap_or_default())),
        };
    }
    match inner.get(*last) {
        None => {
            inner.insert((*last).to_owned(), value);
            Ok(())
        }
        Some(_) => Err(conflict(&[&parts.join("."), "*"])),
    }
}

pub(super) fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(number) if number.is_f64() => "a number",
        Value::Number(_) => "an integer",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) if is_datetime(value) => "a date or time",
        Value::Object(_) => "a table",
    }
}

fn quote_truncated(text: &str) -> String {
    format!("{:?}", truncate::truncate(text, MAX_QUOTED_CHARS))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn set_all(pairs: &[(&str, &str)]) -> Result<Value, String> {
        let lower = json!({
            "port": 80, "ratio": 1.5, "on": false, "name": "x", "none": null, "list": [1],
            "server": {"port": 80}, "at": {DATETIME: "1979-05-27"},
        });
        let mut table = Map::new();
        for (key, text) in pairs {
            set(
                &mut table,
                lower.as_object().unwrap(),
                key,
                text,
                Sensitivity::Public,
            )?;
        }
        Ok(Value::Object(table))
    }

    #[test]
    fn scalar_takes_type_from_lower_layer() {
        for (key, text, expected) in [
            ("port", "8080", json!({"port": 8080})),
            ("port", "-1\n", json!({"port": -1})),
            ("port", "18446744073709551615", json!({"port": u64::MAX})),
            ("ratio", "2", json!({"ratio": 2.0})),
            ("ratio", "1e3", json!({"ratio": 1000.0})),
            ("on", "true", json!({"on": true})),
            ("name", "8080", json!({"name": "8080"})),
            ("name", "", json!({"name": ""})),
            ("none", "1", json!({"none": "1"})),
            (
                "new.deep.key",
                "8080",
                json!({"new": {"deep": {"key": "8080"}}}),
            ),
            ("server.port", "81", json!({"server": {"port": 81}})),
            (
                "at",
                "1980-01-02T00:00:00Z",
                json!({"at": {DATETIME: "1980-01-02T00:00:00Z"}}),
            ),
        ] {
            assert_eq!(set_all(&[(key, text)]), Ok(expected), "{key}: {text:?}");
        }
    }

    #[test]
    fn invalid_scalar_error_describes_expected_value() {
        for (key, text, part) in [
            (
                "port",
                "eighty",
                "\"eighty\" is not a 64-bit integer, which is the type of port in a lower layer; use a value \
                 such as 8080",
            ),
            ("port", "1.5", "not a 64-bit integer"),
            ("port", " 80", "not a 64-bit integer"),
            ("port", "", "\"\" is not a 64-bit integer"),
            ("ratio", "inf", "not a finite number"),
            ("on", "yes", "use true or false"),
            ("at", "soon", "not a date or time"),
            ("list", "1", "list is an array"),
            ("server", "1", "server is a table"),
            (
                "port.x",
                "1",
                "port is an integer in a lower layer and cannot contain keys",
            ),
            ("list.0", "1", "list is an array"),
            ("at.x", "1", "at is a date or time"),
            ("app.conf", "a\nb\n", "has 2 lines"),
            ("a..b", "1", "empty segment"),
            (".a", "1", "empty segment"),
            ("a.", "1", "empty segment"),
        ] {
            let error = set_all(&[(key, text)]).unwrap_err();
            let error = private::Audience::Trusted.view(&error);
            assert!(error.contains(part), "{key}: {error}");
        }
    }

    #[test]
    fn value_and_table_conflict_in_either_order() {
        let error = set_all(&[("a", "1"), ("a.b", "2")]).unwrap_err();
        assert!(error.contains("conflicts with the key a:"), "{error}");
        let error = set_all(&[("a.b", "2"), ("a", "1")]).unwrap_err();
        assert!(error.contains("conflicts with the key a.*:"), "{error}");
    }

    #[test]
    fn long_value_is_truncated_in_error() {
        let error = set_all(&[("port", &"é".repeat(1000))]).unwrap_err();
        assert!(
            error.chars().count() < 200 && error.contains('…'),
            "{error}"
        );
    }
}
