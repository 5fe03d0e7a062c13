//! Fuzzes the value of one ConfigMap or Secret key.
//!
//! The first byte selects the format: TOML, YAML, JSON, or a dotted key with its value on the following lines.

use kubesup_render::package::document::{
    DATETIME, Documents, Format, LayerError, parse, parse::ParseError, scalars,
};
use kubesup_state::{Document, Sensitivity};
use serde::Deserialize as _;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};

/// A marker for Secret content, which must never appear in an error message.
const SECRET: &str = "hunter2";

fn lower_layer() -> Map<String, Value> {
    let table = json!({"port": 1, "on": true, "name": "x", "ratio": 1.5, "at": {DATETIME: "1979-05-27"}, "names": ["a"], "none": null});
    let all = json!({"server": table, "port": 1, "name": "x", "list": [{"version": "1.0"}]});
    all.as_object().cloned().unwrap_or_default()
}

/// Checks that a document parses within its size limit, and that errors do not reveal a Secret.
pub fn check_invariants(input: &[u8]) {
    let Some((selector, text)) = input.split_first() else {
        return;
    };
    let Ok(text) = str::from_utf8(text) else {
        return;
    };
    let (key, value) = match selector {
        b't' => ("x.toml", text),
        b'y' => ("x.yaml", text),
        b'j' => ("x.json", text),
        b'k' => text.split_once('\n').unwrap_or((text, "")),
        _ => return,
    };
    let format = Format::of(key);
    if let Some(format) = format {
        match parse(format, value) {
            Ok(table) => assert_parsed_correctly(format, value, table),
            Err(error) => assert_valid_position(value, &error),
        }
    }
    for sensitivity in [Sensitivity::Public, Sensitivity::Secret] {
        let document = Document {
            object: "ConfigMap shop/demo".to_owned(),
            sensitivity,
            data: [(key.to_owned(), value.into())].into(),
        };
        let mut documents = Documents::of(&document);
        let layer = documents.next_over(&lower_layer());
        let (scalars, mut problems) = scalars(&document, &lower_layer());
        problems.extend(documents.problems());
        assert!(
            layer.is_none() || scalars.is_none(),
            "a key must not be both a document and a scalar"
        );
        if let Some(layer) = layer.or(scalars) {
            assert_eq!(problems, []);
            assert_same_types(&lower_layer().into(), &layer.table.into());
        }
        assert_no_secret_leak(&problems, sensitivity, key);
    }
}

fn assert_no_secret_leak(problems: &[LayerError], sensitivity: Sensitivity, key: &str) {
    for problem in problems {
        let message = problem.to_string();
        let leaks = message.contains(SECRET) && !key.contains(SECRET);
        assert!(sensitivity == Sensitivity::Public || !leaks, "{message}");
    }
}

fn assert_valid_position(text: &str, error: &ParseError) {
    assert!(!error.reason.contains('\n'));
    if let Some(at) = error.position {
        let lines = text
            .split(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'])
            .count();
        assert!((1..=lines + 1).contains(&at.line) && at.column > 0, "{at}");
    }
}

/// Asserts that the table's size is proportional to the input, the reference parser accepts the input, and the table
/// round-trips through JSON.
fn assert_parsed_correctly(format: Format, text: &str, table: Map<String, Value>) {
    let reference_accepts = match format {
        Format::Toml => toml::from_str::<toml::Table>(text).is_ok(),
        Format::Json => {
            text.trim_start_matches('\u{feff}').trim().is_empty() || {
                serde_json::from_str::<IgnoredAny>(text.trim_start_matches('\u{feff}')).is_ok()
            }
        }
        Format::Yaml => serde_yaml::Deserializer::from_str(text)
            .all(|document| IgnoredAny::deserialize(document).is_ok()),
    };
    assert!(reference_accepts, "the reference parser rejects the input");
    let json = Value::Object(table.clone()).to_string();
    assert!(
        json.len() <= 16 * (text.len() + 64 * 1024),
        "{}",
        json.len()
    );
    assert_eq!(parse(Format::Json, &json), Ok(table), "{json}");
}

/// Asserts that each overriding value has the type of the value in the lower layer.
fn assert_same_types(lower_layer: &Value, upper_layer: &Value) {
    match (lower_layer, upper_layer) {
        (Value::Object(lower_layer), Value::Object(upper_layer)) => {
            for (key, upper_layer) in upper_layer {
                if let Some(lower_layer) = lower_layer.get(key) {
                    assert_same_types(lower_layer, upper_layer);
                }
            }
        }
        (Value::Null, _) => {}
        (lower_layer, upper_layer) => {
            let kinds = [lower_layer, upper_layer].map(|value| {
                let kinds = [value.is_string(), value.is_boolean(), value.is_number()];
                (kinds, value.is_array(), value.is_object())
            });
            assert_eq!(kinds[0], kinds[1], "{upper_layer} overrides {lower_layer}");
        }
    }
}
