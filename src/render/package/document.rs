//! Converts a ConfigMap or Secret into configuration layers.
//!
//! Each document key becomes a layer. The dotted keys, which hold one scalar each, form one more layer.

mod depth;
mod integer;
mod locate;
pub(crate) mod node;
pub mod parse;
mod raw_scalars;
pub(crate) mod scalar;
pub(crate) mod size;
mod type_check;

use std::collections::btree_map;

use kubesup_settings::private::Audience;
use kubesup_state::file_keys::is_file;
use kubesup_state::{Blob, Document, Sensitivity};
pub use parse::{Format, parse};
use serde_json::{Map, Value};
use type_check::{LayerParseError, parse_over};

use super::location::{Located, Location};
use super::problems::MAX_PROBLEMS;

/// The key that represents a TOML datetime in JSON, as in Habitat: `{"$__toml_private_datetime": "1979-05-27"}`.
pub const DATETIME: &str = "$__toml_private_datetime";

/// A configuration layer: a table and its origin.
#[derive(Debug, Clone, PartialEq)]
pub struct Layer {
    /// The origin of the layer.
    pub origin: Origin,
    /// Whether the values must be redacted.
    pub sensitivity: Sensitivity,
    /// The values.
    pub table: Map<String, Value>,
}

/// The origin of a layer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// A file or an environment variable, such as `/package/default.toml`.
    Named(Location),
    /// A document in one key of an object.
    Document {
        /// The object, such as `ConfigMap shop/demo-config`.
        object: String,
        /// The key, such as `app.toml`.
        key: String,
    },
    /// The dotted keys of an object. The key of each value is its path.
    Keys {
        /// The object, such as `ConfigMap shop/demo-config`.
        object: String,
    },
}

impl Origin {
    /// Returns the location of the value at the dotted `path`.
    pub fn locate(&self, path: &str) -> Location {
        match self {
            Origin::Named(location) => location.clone(),
            Origin::Document { object, key } => Location::key(object, key),
            Origin::Keys { object } => Location::key(object, path),
        }
    }
}

/// A position in a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("line {line}, column {column}")]
pub struct Position {
    /// The 1-based line number.
    pub line: usize,
    /// The 1-based column, in characters.
    pub column: usize,
}

/// An error in a configuration layer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", Audience::Trusted.view(&self.marked()))]
pub struct LayerError {
    /// The file, the variable or the key that is invalid.
    pub origin: Location,
    /// The position in the document.
    pub position: Option<Position>,
    /// The cause and the suggested fix, on one line. Text that can quote a value is marked as private.
    pub reason: String,
}

impl Located for LayerError {
    fn marked(&self) -> String {
        let position = self.position.map(|position| format!(", {position}"));
        let (origin, position) = (&self.origin, position.unwrap_or_default());
        format!("cannot load {origin}{position}: {}", self.reason)
    }

    fn location(&self) -> Option<&Location> {
        Some(&self.origin)
    }

    fn line(&self) -> Option<usize> {
        self.position.map(|position| position.line)
    }
}

/// The errors of one object. Errors beyond the reporting limit are only counted.
struct ErrorCollector<'a> {
    object: &'a str,
    errors: Vec<LayerError>,
    omitted: usize,
}

impl<'a> ErrorCollector<'a> {
    fn of(document: &'a Document) -> Self {
        ErrorCollector {
            object: &document.object,
            errors: Vec::new(),
            omitted: 0,
        }
    }

    fn add(&mut self, key: &str, position: Option<Position>, reason: String) {
        if self.errors.len() < MAX_PROBLEMS {
            self.errors.push(LayerError {
                origin: Location::key(self.object, key),
                position,
                reason,
            });
        } else {
            self.omitted += 1;
        }
    }

    fn all(mut self) -> Vec<LayerError> {
        if self.omitted > 0 {
            self.errors.push(LayerError {
                origin: Location::Object {
                    name: self.object.to_owned(),
                    key: None,
                },
                position: None,
                reason: format!("{} more values are invalid", self.omitted),
            });
        }
        self.errors
    }
}

/// The document keys of an object (`*.toml`, `*.yaml`, `*.yml`, `*.json`), ordered by name.
pub struct Documents<'a> {
    document: &'a Document,
    remaining: btree_map::Iter<'a, String, Blob>,
    collector: ErrorCollector<'a>,
}

impl<'a> Documents<'a> {
    /// Starts reading the documents of an object.
    pub fn of(document: &'a Document) -> Self {
        Documents {
            document,
            remaining: document.data.iter(),
            collector: ErrorCollector::of(document),
        }
    }

    /// Parses the next valid document and checks its value types against `below`. Skips invalid documents.
    pub fn next_over(&mut self, below: &Map<String, Value>) -> Option<Layer> {
        for (key, content) in self.remaining.by_ref() {
            let Some(format) = Format::of(key) else {
                continue;
            };
            let parsed = text(content).map(|text| parse_over(format, text, below));
            match parsed {
                Ok(Ok(table)) => {
                    return Some(Layer {
                        origin: Origin::Document {
                            object: self.document.object.clone(),
                            key: key.clone(),
                        },
                        sensitivity: self.document.sensitivity,
                        table,
                    });
                }
                Ok(Err(LayerParseError::TypeMismatches(mismatches, omitted))) => {
                    for mismatch in mismatches {
                        self.collector.add(key, mismatch.position, mismatch.reason);
                    }
                    self.collector.omitted += omitted;
                }
                Ok(Err(LayerParseError::Malformed(error))) => {
                    let reason = reason(self.document, format, error.marked_reason());
                    self.collector.add(key, error.position, reason);
                }
                Err(reason) => self.collector.add(key, None, reason),
            }
        }
        None
    }

    /// Returns the errors of the skipped documents.
    pub fn problems(self) -> Vec<LayerError> {
        self.collector.all()
    }
}

/// Builds a layer from the dotted keys of an object. Each scalar takes the type of the same path in `lower`.
///
/// Returns the layer, or `None` if the layer is empty, and the errors of invalid keys.
pub fn scalars(
    document: &Document,
    lower: &Map<String, Value>,
) -> (Option<Layer>, Vec<LayerError>) {
    let mut table = Map::new();
    let mut collector = ErrorCollector::of(document);
    let (mut tables, mut previous) = (0, "");
    for (key, content) in &document.data {
        if Format::of(key).is_some() {
            continue;
        }
        tables += size::of_new_tables(key, previous);
        previous = key;
        if tables > size::MAX_SIZE {
            collector.add(key, None, size::TOO_LARGE.to_owned());
            return (None, collector.all());
        }
        let outcome = if is_file(key, content) && !scalar::is_set(lower, key) {
            Err(unexpected_file_message(document.sensitivity))
        } else {
            text(content)
                .and_then(|text| scalar::set(&mut table, lower, key, text, document.sensitivity))
        };
        if let Err(reason) = outcome {
            collector.add(key, None, reason);
        }
    }
    let layer = Layer {
        origin: Origin::Keys {
            object: document.object.clone(),
        },
        sensitivity: document.sensitivity,
        table,
    };
    ((!layer.table.is_empty()).then_some(layer), collector.all())
}

/// Returns the error message for a key that holds a whole file instead of a scalar.
fn unexpected_file_message(sensitivity: Sensitivity) -> String {
    let place = match sensitivity {
        Sensitivity::Public => {
            "also list the ConfigMap in the kubesup.dev/templates annotation (to render the file into config/) \
             or in kubesup.dev/files (to write it unchanged)"
        }
        Sensitivity::Secret => {
            "also list the Secret as secret/NAME in the kubesup.dev/files annotation (to write the file unchanged)"
        }
    };
    format!(
        "expected a document (.toml, .yaml, .json) or a dotted key with a single-line value, found a file; {place}"
    )
}

/// Hides the parser's message for a Secret, because the message can quote the content.
fn reason(document: &Document, format: Format, reason: String) -> String {
    match document.sensitivity {
        Sensitivity::Public => reason,
        Sensitivity::Secret => format!(
            "malformed {} or unsupported value (details are hidden for Secrets)",
            format.name()
        ),
    }
}

/// Returns whether the value is the JSON representation of a TOML datetime.
pub fn is_datetime(value: &Value) -> bool {
    value
        .as_object()
        .is_some_and(|map| map.len() == 1 && map.get(DATETIME).is_some_and(Value::is_string))
}

/// Returns the value as a mergeable table, which is any object except a TOML datetime.
pub fn as_table(value: &Value) -> Option<&Map<String, Value>> {
    if is_datetime(value) {
        None
    } else {
        value.as_object()
    }
}

fn text(content: &[u8]) -> Result<&str, String> {
    str::from_utf8(content).map_err(|error| {
        format!(
            "invalid UTF-8 at byte {}; store the value as UTF-8 text",
            error.valid_up_to()
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn document<const N: usize>(data: [(&str, &[u8]); N]) -> Document {
        Document {
            object: "ConfigMap shop/demo".into(),
            sensitivity: Sensitivity::Public,
            data: data
                .into_iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
        }
    }

    fn documents(document: &Document) -> (Vec<Layer>, Vec<LayerError>) {
        let mut documents = Documents::of(document);
        let layers = std::iter::from_fn(|| documents.next_over(&Map::new())).collect();
        (layers, documents.problems())
    }

    #[test]
    fn document_extension_matches_in_any_case() {
        let document = document([
            ("a.JSON", br#"{"x": 1}"#),
            ("b.YAML", b"x: 2\ny: 2"),
            ("c.Toml", b"x = 3"),
        ]);
        let (layers, errors) = documents(&document);
        assert_eq!(errors, []);
        let values: Vec<_> = layers.iter().map(|layer| &layer.table["x"]).collect();
        assert_eq!(values, [1, 2, 3]);
        let (dotted_keys, errors) = super::scalars(&document, &Map::new());
        assert!(dotted_keys.is_none() && errors.is_empty(), "{errors:?}");
    }

    #[test]
    fn documents_are_ordered_by_name_without_dotted_keys() {
        let (layers, errors) = documents(&document([
            ("b.json", br#"{"x": 2}"#),
            ("a.toml", b"x = 1"),
            ("c.yml", b"x: 3"),
            ("d.yaml", b"# nothing"),
            ("server.port", b"80"),
        ]));
        assert_eq!(errors, []);
        let origins: Vec<_> = layers
            .iter()
            .map(|layer| layer.origin.locate("x").to_string())
            .collect();
        assert_eq!(
            origins,
            ["a.toml", "b.json", "c.yml", "d.yaml"]
                .map(|key| format!("ConfigMap shop/demo, key {key}"))
        );
        assert_eq!(layers[1].table["x"], json!(2));
        assert!(layers[3].table.is_empty());
    }

    #[test]
    fn errors_include_object_key_position_and_reason() {
        let (layers, errors) = documents(&document([
            ("a.toml", b"x = 1\ny = = 2\n"),
            ("b.json", b"{\"x\": \n}"),
            ("c.yaml", b"x: [1\ny: 2"),
            ("d.yaml", b"\xff"),
            ("e.yaml", b"- a"),
        ]));
        assert_eq!(layers, []);
        let all: Vec<_> = errors.iter().map(ToString::to_string).collect();
        for (error, start) in all.iter().zip([
            "cannot load ConfigMap shop/demo, key a.toml, line 2, column 5: ",
            "cannot load ConfigMap shop/demo, key b.json, line 2, column 1: ",
            "cannot load ConfigMap shop/demo, key c.yaml, line 2, column ",
            "cannot load ConfigMap shop/demo, key d.yaml: invalid UTF-8 at byte 0",
            "cannot load ConfigMap shop/demo, key e.yaml: the document is a list",
        ]) {
            assert!(
                error.starts_with(start),
                "{error}\ndoes not start with\n{start}"
            );
            assert!(!error.contains('\n'), "{error}");
        }
        assert_eq!(all.len(), 5);
    }

    #[test]
    fn secret_errors_omit_content() {
        let lower =
            json!({"port": 1, "on": true, "ratio": 1.5, "at": {DATETIME: "1979-05-27"}, "t": {}});
        let secret = Document {
            object: "Secret shop/demo".into(),
            sensitivity: Sensitivity::Secret,
            ..document([
                ("a.toml", b"hunter2 = hunter2"),
                ("b.json", br#"{"hunter2": 1, "hunter2": 2}"#),
                ("c.yaml", b"- hunter2"),
                ("d.yaml", b"hunter2: !hunter2 hunter2\nhunter2: *hunter2"),
                ("on", b"hunter2"),
                ("port", b"hunter2"),
                ("ratio", b"hunter2"),
                ("at", b"hunter2"),
                ("t", b"hunter2"),
                ("lines", b"hunter2\nhunter2"),
            ])
        };
        let mut errors = documents(&secret).1;
        errors.extend(scalars(&secret, lower.as_object().unwrap()).1);
        let all: Vec<_> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(all.len(), 10, "{all:#?}");
        assert!(
            all.iter().all(|error| !error.contains("hunter2")),
            "{all:#?}"
        );
        assert!(
            all[0].starts_with(
                "cannot load Secret shop/demo, key a.toml, line 1, column 11: malformed TOML"
            ),
            "{all:#?}"
        );
        assert!(
            all.iter()
                .any(|error| error.contains("key port: the value is not a 64-bit integer")),
            "{all:#?}"
        );
        assert!(!format!("{secret:?}").contains("104, 117"), "{secret:?}");
    }

    #[test]
    fn dotted_keys_form_one_layer_with_key_origins() {
        let lower = json!({"server": {"port": 1}});
        let (layer, errors) = scalars(
            &document([
                ("server.port", b"8080"),
                ("server.host", b"db"),
                ("x.toml", b""),
            ]),
            lower.as_object().unwrap(),
        );
        assert_eq!(errors, []);
        let layer = layer.unwrap();
        assert_eq!(
            Value::Object(layer.table),
            json!({"server": {"host": "db", "port": 8080}})
        );
        assert_eq!(
            layer.origin.locate("server.port").to_string(),
            "ConfigMap shop/demo, key server.port"
        );
    }

    #[test]
    fn rejects_binary_data_under_dotted_key() {
        let (layer, errors) = scalars(&document([("logo", b"\x89PNG\xff")]), &Map::new());
        assert_eq!(layer, None);
        assert_eq!(
            errors[0].to_string(),
            "cannot load ConfigMap shop/demo, key logo: expected a document (.toml, .yaml, .json) \
             or a dotted key with a single-line value, found a file; also list the ConfigMap in the \
             kubesup.dev/templates annotation (to render the file into config/) or in kubesup.dev/files (to \
             write it unchanged)"
        );
    }

    #[test]
    fn file_like_key_is_rejected_unless_path_exists() {
        let lower = json!({"application": {"properties": "x"}, "tls": {"crt": "x"}});
        let data = document([
            ("application.properties", b"a=b"),
            ("other.properties", b"a=b"),
            ("nginx.conf", b"listen 80;\nx 1;\n"),
            ("tls.crt", b"1\n2"),
        ]);
        let (layer, errors) = scalars(&data, lower.as_object().unwrap());
        assert_eq!(
            layer.map(|layer| layer.table["application"].clone()),
            Some(json!({"properties": "a=b"}))
        );
        let messages: Vec<_> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(messages.len(), 3, "{messages:#?}");
        assert!(
            messages[0].contains("key nginx.conf: expected a document")
                && messages[0].contains("kubesup.dev/templates"),
            "{messages:#?}"
        );
        assert!(
            messages[1].contains("key other.properties: expected a document"),
            "{messages:#?}"
        );
        assert!(
            messages[2].contains("key tls.crt: the value has 2 lines"),
            "{messages:#?}"
        );
        let secret = Document {
            sensitivity: Sensitivity::Secret,
            ..data
        };
        let (_, errors) = scalars(&secret, &Map::new());
        assert!(
            errors[0]
                .reason
                .contains("as secret/NAME in the kubesup.dev/files annotation"),
            "{errors:?}"
        );
    }

    #[test]
    fn key_errors_beyond_limit_are_counted() {
        let data = |key: &dyn Fn(usize) -> String| Document {
            data: (0..2_000)
                .map(|number| (key(number), "x = = 1\n2".into()))
                .collect(),
            ..document([])
        };
        let documents = documents(&data(&|number| format!("d{number}.toml"))).1;
        let scalars = scalars(&data(&|number| format!("k{number}")), &Map::new()).1;
        for errors in [documents, scalars] {
            assert_eq!(errors.len(), MAX_PROBLEMS + 1);
            assert_eq!(
                errors[MAX_PROBLEMS].to_string(),
                "cannot load ConfigMap shop/demo: 1950 more values are invalid"
            );
        }
    }

    #[test]
    fn datetime_is_not_table() {
        let date = json!({DATETIME: "1979-05-27"});
        assert!(is_datetime(&date) && as_table(&date).is_none());
        assert!(as_table(&json!({DATETIME: 5})).is_some());
    }
}
