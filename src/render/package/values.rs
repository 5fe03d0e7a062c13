//! Lists the values of the current configuration with their source layers for the HTTP API. Secret values are always
//! redacted.

use kubesup_settings::printable;
use kubesup_settings::truncate;
use serde::Serialize;

use super::display;
use super::layers::Layers;

/// The maximum number of configuration values that the HTTP API lists with their source layers.
///
/// `kubesup config --explain` prints all values.
/// At the limit, `omitted_values` counts the remaining values.
const MAX_VALUES: usize = 500;

/// The maximum total size in bytes of the paths, values and layer names in the HTTP API's list of configuration values.
///
/// The list stays in memory while the configuration is current.
/// At the limit, `omitted_values` counts the remaining values.
const MAX_BYTES: usize = 128 * 1024;

/// The first values of the configuration, with their source layers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Values {
    values: Vec<ValueEntry>,
    /// The number of omitted values.
    omitted_values: usize,
}

/// A configuration value. Each field is truncated to one short line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct ValueEntry {
    /// The dotted path.
    path: String,
    /// The value as inline TOML.
    value: String,
    /// The source layer, such as `/package/default.toml` or `ConfigMap shop/demo-config, key app.toml`.
    source: String,
}

impl Values {
    /// Lists the values of the merged configuration.
    pub fn of(layers: &Layers) -> Values {
        let mut remaining = MAX_BYTES;
        let line = |text: &str| truncate::line(&printable::line(text));
        let shown = layers
            .explain_first(MAX_VALUES)
            .into_iter()
            .map(|leaf| ValueEntry {
                value: line(&display::value(&leaf)),
                path: line(&leaf.path),
                source: line(&leaf.origin),
            });
        let mut values = Vec::new();
        for entry in shown {
            let size = entry.path.len() + entry.value.len() + entry.source.len();
            if size > remaining {
                break;
            }
            remaining -= size;
            values.push(entry);
        }
        Values {
            omitted_values: layers.count().saturating_sub(values.len()),
            values,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fmt::Write as _;

    use kubesup_state::{Document, Sensitivity};

    use super::*;
    use crate::package::{Package, Source, layers};

    fn of(default_toml: String, documents: &[Document]) -> serde_json::Value {
        let package = Package {
            default_toml: Some(Source {
                origin: "/package/default.toml".into(),
                text: default_toml,
            }),
            ..Package::default()
        };
        let layers = layers::merge(&package, documents).expect("a configuration");
        serde_json::to_value(Values::of(&layers)).expect("JSON")
    }

    #[test]
    fn values_include_layer_and_secrets_are_redacted() {
        let document = |object: &str, sensitivity, key: &str, text: &str| Document {
            object: object.to_owned(),
            sensitivity,
            data: BTreeMap::from([(key.to_owned(), text.as_bytes().into())]),
        };
        let shown = of(
            "greeting = 'hello'\n[server]\nport = 80\npassword = ''\n".to_owned(),
            &[
                document("ConfigMap a/b", Sensitivity::Public, "server.port", "8080"),
                document("Secret a/c", Sensitivity::Secret, "server.password", "pw"),
            ],
        );
        assert_eq!(
            shown,
            serde_json::json!({"omitted_values": 0, "values": [
                {"path": "greeting", "value": "\"hello\"", "source": "/package/default.toml"},
                {"path": "server.port", "value": "8080", "source": "ConfigMap a/b, key server.port"},
                {"path": "server.password", "value": "\"<redacted>\"", "source": "Secret a/c, key server.password"},
            ]})
        );
    }

    #[test]
    fn values_beyond_count_or_size_limit_are_counted() {
        let many = (0..2000).fold("[a]\n".to_owned(), |mut text, number| {
            let _ = writeln!(text, "k{number} = {number}");
            text
        });
        let shown = of(many, &[]);
        assert_eq!(shown["values"].as_array().map(Vec::len), Some(MAX_VALUES));
        assert_eq!(shown["omitted_values"], 2000 - MAX_VALUES);
        assert_eq!(shown["values"][MAX_VALUES - 1]["path"], "a.k499");

        let long = "x".repeat(5_000);
        let long = (0..400).fold(String::new(), |mut text, number| {
            let _ = writeln!(text, "k{number} = '{long}'");
            text
        });
        let shown = of(long, &[]);
        let count = shown["values"].as_array().map_or(0, Vec::len);
        assert!((100..150).contains(&count), "{count}");
        assert_eq!(shown["omitted_values"], 400 - count);
        assert!(shown.to_string().len() < 2 * MAX_BYTES);
    }
}
