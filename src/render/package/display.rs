//! Formats the merged configuration as TOML, as JSON, or as a list of values with their layers. Secret values are
//! always redacted.

use std::fmt::Write as _;

use kubesup_settings::printable;
use kubesup_state::Sensitivity;
use serde_json::Value;

use super::document::{DATETIME, is_datetime};
use super::layers::{Layers, Leaf};
use super::redaction::{REDACTED, token};
use super::value_path::dotted;

/// Formats the configuration as TOML. TOML has no null, so null values are listed in comments at the end.
pub fn document(layers: &Layers) -> String {
    let redacted = layers.secret_paths().redact(&layers.cfg);
    let mut text = match to_toml(&redacted) {
        Some(table) => toml::to_string(&table).unwrap_or_default(),
        None => String::new(),
    };
    let mut nulls = Vec::new();
    find_nulls(&redacted, "", &mut nulls);
    for pointer in nulls {
        // Writing to a `String` cannot fail.
        let line = format!("# {} = null", dotted(&pointer));
        let _ = writeln!(text, "{}", printable::line(&line));
    }
    text
}

/// Formats the configuration as JSON, including null values.
pub fn json(layers: &Layers) -> String {
    let redacted = layers.secret_paths().redact(&layers.cfg);
    // All keys are strings, so serialization cannot fail.
    format!("{redacted:#}\n")
}

/// Collects the pointers of all null values, including those in lists.
pub(crate) fn find_nulls(value: &Value, pointer: &str, found: &mut Vec<String>) {
    match value {
        Value::Null => found.push(pointer.to_owned()),
        Value::Object(table) => {
            for (key, value) in table {
                find_nulls(value, &format!("{pointer}/{}", token(key)), found);
            }
        }
        Value::Array(list) => {
            for (index, value) in list.iter().enumerate() {
                find_nulls(value, &format!("{pointer}/{index}"), found);
            }
        }
        _ => {}
    }
}

/// Formats one line for each value, in configuration order: `server.port = 8080  # ConfigMap shop/demo-config, key
/// app.toml`. The output is valid TOML except for null values.
pub fn explained(layers: &Layers) -> String {
    let mut text = String::new();
    for leaf in layers.explain() {
        let value = value(&leaf);
        // Writing to a `String` cannot fail.
        let line = format!("{} = {value}  # {}", leaf.path, leaf.origin);
        let _ = writeln!(text, "{}", printable::line(&line));
    }
    text
}

/// Formats a leaf value on one line, and redacts secret values.
pub(super) fn value(leaf: &Leaf<'_>) -> String {
    match leaf.sensitivity {
        Sensitivity::Secret => inline(&REDACTED.into()),
        Sensitivity::Public => inline(leaf.value),
    }
}

/// Formats a value on one line. Strings use JSON escaping, which is also valid in TOML.
fn inline(value: &Value) -> String {
    let all = |parts: Vec<String>| parts.join(", ");
    match value {
        Value::Null => "null".to_owned(),
        Value::String(_) => value.to_string(),
        Value::Array(list) => format!("[{}]", all(list.iter().map(inline).collect())),
        Value::Object(table) if table.is_empty() => "{}".to_owned(),
        Value::Object(table) if !is_datetime(value) => {
            let pair = |(key, value): (&String, &Value)| {
                format!(
                    "{} = {}",
                    dotted(&format!("/{}", token(key))),
                    inline(value)
                )
            };
            format!("{{ {} }}", all(table.iter().map(pair).collect()))
        }
        _ => to_toml(value).map_or_default(|value| value.to_string()),
    }
}

/// Converts the value to TOML. Returns `None` for null.
fn to_toml(value: &Value) -> Option<toml::Value> {
    Some(match value {
        Value::Null => return None,
        Value::Bool(on) => (*on).into(),
        Value::String(text) => text.as_str().into(),
        Value::Number(number) => match (number.as_i64(), number.as_f64()) {
            (Some(integer), _) => integer.into(),
            (None, Some(float)) if number.is_f64() => float.into(),
            // The number exceeds TOML's integer range.
            _ => number.to_string().into(),
        },
        Value::Array(list) => list.iter().filter_map(to_toml).collect::<Vec<_>>().into(),
        date if is_datetime(date) => {
            let text = date.get(DATETIME).and_then(Value::as_str)?;
            text.parse::<toml::value::Datetime>()
                .map_or_else(|_| text.into(), toml::Value::Datetime)
        }
        Value::Object(table) => {
            let pairs = table
                .iter()
                .filter_map(|(key, value)| Some((key.clone(), to_toml(value)?)));
            toml::Value::Table(pairs.collect())
        }
    })
}

#[cfg(test)]
mod tests {
    use kubesup_state::Document;

    use super::*;
    use crate::package::{Package, Source, layers};

    fn merged() -> Layers {
        let package = Package {
            default_toml: Some(Source {
                origin: "/package/default.toml".into(),
                text: "name = 'x'\nlines = 'a\\nb'\ntext = \"\"\"a\nb\"\"\"\nat = 1979-05-27\nratio = 1.0\n[server]\nport = 80\n'odd key' = []\n[empty]\n".into(),
            }),
            ..Package::default()
        };
        let object = |object: &str, sensitivity, key: &str, text: &str| Document {
            object: object.into(),
            sensitivity,
            data: [(key.to_owned(), text.into())].into(),
        };
        let objects = [
            object(
                "ConfigMap shop/c",
                Sensitivity::Public,
                "a.yaml",
                "none: null\nserver: {hosts: [a, {b: 1}, ~]}",
            ),
            object(
                "Secret shop/s",
                Sensitivity::Secret,
                "db.password",
                "hunter2",
            ),
        ];
        layers::merge(&package, &objects).unwrap()
    }

    #[test]
    fn explains_each_value_with_its_layer() {
        insta::assert_snapshot!(explained(&merged()), @r#"
        name = "x"  # /package/default.toml
        lines = "a\\nb"  # /package/default.toml
        text = "a\nb"  # /package/default.toml
        at = 1979-05-27  # /package/default.toml
        ratio = 1.0  # /package/default.toml
        server.port = 80  # /package/default.toml
        server."odd key" = []  # /package/default.toml
        server.hosts = ["a", { b = 1 }, null]  # ConfigMap shop/c, key a.yaml
        empty = {}  # /package/default.toml
        none = null  # ConfigMap shop/c, key a.yaml
        db.password = "<redacted>"  # Secret shop/s, key db.password
        "#);
    }

    #[test]
    fn toml_round_trips_redacts_secrets_and_lists_nulls() {
        let text = document(&merged());
        assert!(!text.contains("hunter2"), "{text}");
        assert!(
            text.ends_with("\n# server.hosts.2 = null\n# none = null\n"),
            "{text}"
        );
        let read = layers::merge(
            &Package {
                default_toml: Some(Source {
                    origin: "x".into(),
                    text,
                }),
                ..Package::default()
            },
            &[],
        )
        .unwrap();
        let mut expected = merged().secret_paths().redact(&merged().cfg);
        expected.as_object_mut().unwrap().remove("none");
        let hosts = expected.pointer_mut("/server/hosts").unwrap();
        hosts.as_array_mut().unwrap().pop();
        assert_eq!(read.cfg, expected);
    }

    #[test]
    fn json_keeps_nulls_and_redacts_secrets() {
        let text = json(&merged());
        let read: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(read, merged().secret_paths().redact(&merged().cfg));
        assert_eq!(read["none"], Value::Null);
        assert_eq!(read["server"]["hosts"][2], Value::Null);
        assert!(!text.contains("hunter2"), "{text}");
    }
}
