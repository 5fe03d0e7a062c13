//! Checks that the values in a ConfigMap or Secret document have the same types as in the lower layers.
//!
//! Habitat's own layers are not checked. In those layers, any type can replace any other.

use serde_json::{Map, Value};

use super::node::unsupported_number;
use super::parse::{ParseError, Parsed};
use super::scalar::{date, kind};
use super::{Format, as_table, is_datetime};
use crate::package::problems::MAX_PROBLEMS;
use crate::package::redaction::token;
use crate::package::value_path::dotted;

/// The maximum number of type mismatches in a document that are reported with a line number.
///
/// Finding each position parses the document again. Further mismatches are reported by path only.
const MAX_LOCATED: usize = 10;

/// An error from parsing a document as a layer.
#[derive(Debug)]
pub(super) enum LayerParseError {
    /// The document is malformed. The message can quote its content.
    Malformed(ParseError),
    /// Type mismatches with the lower layers, and the number of omitted mismatches. The messages never quote a value.
    TypeMismatches(Vec<ParseError>, usize),
}

/// The type mismatches of a document, as paths with messages. Mismatches beyond the reporting limit are only counted.
#[derive(Default)]
struct TypeChecker {
    mismatches: Vec<(Vec<String>, String)>,
    omitted: usize,
}

/// Parses a document that overrides `below`.
pub(super) fn parse_over(
    format: Format,
    text: &str,
    below: &Map<String, Value>,
) -> Result<Map<String, Value>, LayerParseError> {
    let mut parsed = Parsed::read(format, text).map_err(LayerParseError::Malformed)?;
    let overrides_string = restore_strings(below, &mut parsed.table, None);
    if overrides_string && let Some(raw) = parsed.written() {
        restore_strings(below, &mut parsed.table, raw.as_object());
    }
    let mut checker = TypeChecker::default();
    checker.check(below, &mut parsed.table, &mut Vec::new());
    let TypeChecker {
        mismatches,
        omitted,
    } = checker;
    if mismatches.is_empty() {
        return parsed.into_table().map_err(LayerParseError::Malformed);
    }
    let locate_error = |(number, (segments, reason)): (usize, (Vec<String>, String))| ParseError {
        position: (number < MAX_LOCATED)
            .then(|| parsed.place(&segments))
            .flatten(),
        reason,
    };
    let mismatches = mismatches
        .into_iter()
        .enumerate()
        .map(locate_error)
        .collect();
    Err(LayerParseError::TypeMismatches(mismatches, omitted))
}

/// Returns whether a number or boolean overrides a string, as in `version: 1.30`.
///
/// Such a value is an unquoted string. If `raw` is given, the source text replaces the value.
fn restore_strings(
    below: &Map<String, Value>,
    table: &mut Map<String, Value>,
    raw: Option<&Map<String, Value>>,
) -> bool {
    let mut overrides_string = false;
    for (key, value) in table {
        if let Some(below) = below.get(key) {
            let raw = raw.and_then(|raw| raw.get(key));
            if restore_string(below, value, raw) {
                overrides_string = true;
            }
        }
    }
    overrides_string
}

fn restore_string(below: &Value, value: &mut Value, raw: Option<&Value>) -> bool {
    match (below, &mut *value) {
        (Value::String(_), Value::Bool(_) | Value::Number(_)) => {}
        (Value::String(_), value) if unsupported_number(value).is_some() => {}
        (Value::Object(below), Value::Object(table)) => {
            return restore_strings(below, table, raw.and_then(Value::as_object));
        }
        // The first element in the lower layer determines the element type.
        (Value::Array(below), Value::Array(list)) => {
            let Some(below) = below.first() else {
                return false;
            };
            let mut overrides_string = false;
            for (index, value) in list.iter_mut().enumerate() {
                let raw = raw.and_then(|raw| raw.get(index));
                if restore_string(below, value, raw) {
                    overrides_string = true;
                }
            }
            return overrides_string;
        }
        _ => return false,
    }
    if let Some(text @ Value::String(_)) = raw {
        *value = text.clone();
    }
    true
}

impl TypeChecker {
    /// Records values whose type differs from the lower layer. Converts a string that overrides a datetime.
    fn check<'a>(
        &mut self,
        below: &Map<String, Value>,
        table: &'a mut Map<String, Value>,
        segments: &mut Vec<&'a str>,
    ) {
        for (key, value) in table {
            let Some(below) = below.get(key) else {
                continue;
            };
            segments.push(key);
            let is_table = as_table(value).is_some() && unsupported_number(value).is_none();
            if is_datetime(below)
                && let Some(date) = value.as_str().and_then(date)
            {
                *value = date;
            } else if is_table && let Some(below) = as_table(below) {
                if let Value::Object(table) = value {
                    self.check(below, table, segments);
                }
            } else if !is_compatible(below, value) {
                self.add(segments, below, value);
            }
            segments.pop();
        }
    }

    fn add(&mut self, segments: &[&str], below: &Value, value: &Value) {
        if self.mismatches.len() < MAX_PROBLEMS {
            let reason = reason(segments, below, value);
            let segments = segments.iter().map(|key| (*key).to_owned()).collect();
            self.mismatches.push((segments, reason));
        } else {
            self.omitted += 1;
        }
    }
}

/// Returns whether `value` can override `below`. Integers and floats are compatible and are not converted.
fn is_compatible(below: &Value, value: &Value) -> bool {
    match (below, value) {
        (_, value) if unsupported_number(value).is_some() => below.is_null() || below.is_number(),
        (Value::Null, _)
        | (Value::Bool(_), Value::Bool(_))
        | (Value::Number(_), Value::Number(_))
        | (Value::String(_), Value::String(_))
        | (Value::Array(_), Value::Array(_)) => true,
        (Value::Object(_), Value::Object(_)) => is_datetime(below) == is_datetime(value),
        _ => false,
    }
}

fn reason(segments: &[&str], below: &Value, value: &Value) -> String {
    let pointer: Vec<String> = segments
        .iter()
        .map(|key| format!("/{}", token(key)))
        .collect();
    let path = dotted(&pointer.concat());
    let expected_type = kind(below);
    let suggestion = match below {
        _ if value.is_null() => {
            return format!(
                "{path} is {expected_type} in a lower layer but null here; set a value, or remove the key to use the \
                 lower layer's value"
            );
        }
        Value::Bool(_) => "use true or false without quotes",
        Value::Number(_) => "use a number without quotes",
        Value::String(_) => "use a quoted string",
        Value::Array(_) => "use a list",
        _ if is_datetime(below) => "use a value such as 1979-05-27T07:32:00Z",
        _ => "use a table",
    };
    let actual_type = match unsupported_number(value) {
        Some(_) => "a number",
        None => kind(value),
    };
    format!("{path} is {expected_type} in a lower layer but {actual_type} here; {suggestion}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::package::document::DATETIME;

    const SHA: &str = "1234567890123456789012345678901234567890";

    fn below() -> Map<String, Value> {
        let below = json!({
            "on": true, "port": 80, "ratio": 1.5, "name": "x", "none": null, "list": [1], "names": ["a"],
            "server": {"port": 80, "version": "1.0"}, "at": {DATETIME: "1979-05-27"},
            "nodes": [{"name": "a", "version": "1.0"}],
        });
        below.as_object().cloned().unwrap_or_default()
    }

    fn over(format: Format, text: &str) -> Result<Value, Vec<String>> {
        parse_over(format, text, &below())
            .map(Value::Object)
            .map_err(|parse_error| match parse_error {
                LayerParseError::Malformed(error) => vec![format!("malformed: {error:?}")],
                LayerParseError::TypeMismatches(errors, _) => errors
                    .iter()
                    .map(|error| match error.position {
                        Some(at) => format!("{at}: {}", error.reason),
                        None => error.reason.clone(),
                    })
                    .collect(),
            })
    }

    #[test]
    fn unquoted_scalar_over_string_keeps_source_text() {
        for (text, expected) in [
            ("name: 1.30", json!({"name": "1.30"})),
            ("name: 9509425349e4", json!({"name": "9509425349e4"})),
            ("name: True", json!({"name": "True"})),
            ("name: 0x10", json!({"name": "0x10"})),
            ("name: 1.30 # the newest", json!({"name": "1.30"})),
            (
                "name: 99999999999999999999",
                json!({"name": "99999999999999999999"}),
            ),
            ("name: .inf", json!({"name": ".inf"})),
            (
                "server: {version: 1.10, port: 81}",
                json!({"server": {"version": "1.10", "port": 81}}),
            ),
            (
                "names: [1.10, b, 010]",
                json!({"names": ["1.10", "b", "010"]}),
            ),
            (
                "nodes:\n- {name: b, version: 1.10}\n- {version: 2, port: 1.0}",
                json!({"nodes": [{"name": "b", "version": "1.10"}, {"version": "2", "port": 1.0}]}),
            ),
            (
                "base: &b {version: 1.10}\nserver: {<<: *b, port: 81}\nname: &n 1.20\nnames: [*n]",
                json!({"base": {"version": 1.1}, "server": {"port": 81, "version": "1.10"}, "name": "1.20", "names": ["1.20"]}),
            ),
            ("---\n---\nname: 1.30\n---\n", json!({"name": "1.30"})),
        ] {
            assert_eq!(over(Format::Yaml, text), Ok(expected), "{text}");
        }
        let sha = over(Format::Yaml, &format!("name: {SHA}"));
        assert_eq!(sha, Ok(json!({"name": SHA})));
    }

    #[test]
    fn type_mismatch_is_rejected_with_path_and_line() {
        let server = "server is a table in a lower layer but null here";
        for (format, text, parts) in [
            (
                Format::Yaml,
                "x: 1\nserver:\n#  port: 81\n",
                &["line 2, column ", server][..],
            ),
            (
                Format::Json,
                "{\n\"server\": null}",
                &["line 2, column ", server],
            ),
            (
                Format::Yaml,
                "on: no",
                &[
                    "line 1, column 5: on is a boolean in a lower layer but a string here; use true or false",
                ],
            ),
            (Format::Yaml, "on: off", &["on is a boolean"]),
            (Format::Yaml, "on: 'false'", &["on is a boolean"]),
            (
                Format::Toml,
                "x = 1\non = 'false'",
                &["line 2, column 6: on is a boolean"],
            ),
            (
                Format::Json,
                r#"{"on": 1}"#,
                &["on is a boolean in a lower layer but an integer here"],
            ),
            (
                Format::Yaml,
                "port: '81'",
                &["port is an integer in a lower layer but a string here; use a number"],
            ),
            (
                Format::Yaml,
                "port:",
                &["port is an integer in a lower layer but null here"],
            ),
            (
                Format::Toml,
                "name = 1.30",
                &[
                    "line 1, column 8: name is a string in a lower layer but a number here; use a quoted string",
                ],
            ),
            (Format::Json, r#"{"name": 1.30}"#, &["name is a string"]),
            (Format::Json, r#"{"name": true}"#, &["name is a string"]),
            (
                Format::Yaml,
                "name: ~",
                &["name is a string in a lower layer but null here"],
            ),
            (
                Format::Yaml,
                "name: {a: 1}",
                &["name is a string in a lower layer but a table here"],
            ),
            (
                Format::Yaml,
                "list: 1",
                &["list is an array in a lower layer"],
            ),
            (
                Format::Yaml,
                "server: 1",
                &["server is a table in a lower layer but an integer here"],
            ),
            (
                Format::Yaml,
                "server: 99999999999999999999",
                &["server is a table in a lower layer but a number here"],
            ),
            (
                Format::Toml,
                "[server]\nport = 'x'",
                &["line 2, column 8: server.port is an integer"],
            ),
            (
                Format::Yaml,
                "base: &b {port: x}\nserver:\n  <<: *b",
                &["line 1, column 17: server.port is an integer"],
            ),
            (
                Format::Yaml,
                "at: soon",
                &["at is a date or time in a lower layer but a string here"],
            ),
            (
                Format::Toml,
                "at = {a = 1}",
                &["at is a date or time in a lower layer but a table here"],
            ),
            (
                Format::Toml,
                "server = 1979-05-27",
                &["server is a table in a lower layer but a date or time here"],
            ),
        ] {
            let errors = over(format, text).expect_err(text);
            assert_eq!(errors.len(), 1, "{text}: {errors:?}");
            for part in parts {
                assert!(
                    errors[0].contains(part),
                    "{text}: {part:?} is not in {errors:?}"
                );
            }
        }
    }

    #[test]
    fn compatible_and_new_values_are_accepted() {
        for (format, text, expected) in [
            // Integers and floats are not converted.
            (
                Format::Yaml,
                "port: 1.5\nratio: 2",
                json!({"port": 1.5, "ratio": 2}),
            ),
            (Format::Yaml, "none: [1]", json!({"none": [1]})),
            (
                Format::Yaml,
                "new: no\nother:",
                json!({"new": "no", "other": null}),
            ),
            (Format::Yaml, "list: [a, 1.30]", json!({"list": ["a", 1.3]})),
            (
                Format::Json,
                r#"{"names": [1, null]}"#,
                json!({"names": [1, null]}),
            ),
            (
                Format::Yaml,
                "at: 1980-01-02",
                json!({"at": {DATETIME: "1980-01-02"}}),
            ),
            (
                Format::Json,
                r#"{"at": "1980-01-02"}"#,
                json!({"at": {DATETIME: "1980-01-02"}}),
            ),
            (
                Format::Toml,
                "at = 1980-01-02",
                json!({"at": {DATETIME: "1980-01-02"}}),
            ),
        ] {
            assert_eq!(over(format, text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn oversized_integer_is_rejected_unless_overriding_string() {
        for text in ["port: 99999999999999999999", &format!("x:\n- 1\n- {SHA}")] {
            let errors = over(Format::Yaml, text).expect_err(text);
            assert!(
                errors[0].contains("too large; write it as a string"),
                "{errors:?}"
            );
        }
    }

    #[test]
    fn reports_fifty_mismatches_and_locates_ten() {
        let keys = |value: &str| {
            let lines: Vec<String> = (0..60).map(|n| format!("k{n}: {value}\n")).collect();
            lines.concat()
        };
        let below = parse_over(Format::Yaml, &keys("1"), &Map::new()).expect("numbers");
        let Err(LayerParseError::TypeMismatches(errors, 10)) =
            parse_over(Format::Yaml, &keys("x"), &below)
        else {
            panic!("expected type mismatches")
        };
        assert_eq!(errors.len(), MAX_PROBLEMS);
        let lines = errors
            .iter()
            .map_while(|error| error.position)
            .map(|at| at.line);
        assert!(lines.eq(1..=MAX_LOCATED));
    }
}
