//! Parses YAML 1.1 (including merge keys) and JSON into document trees with line numbers.
//!
//! The parser reproduces the behavior of kubectl, including its quirks. `tests/library/kubectl.rs` compares the two.

mod compose;
mod json;
mod scalar;
mod stream;

use std::collections::BTreeMap;

pub use scalar::{base64, to_base64};
use serde_json::{Number, Value};
pub use stream::read;

/// A value with its line number.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// The 1-based line in the file.
    pub line: usize,
    /// The value.
    pub data: Data,
}

/// The content of a node.
#[derive(Debug, Clone, PartialEq)]
pub enum Data {
    /// A null value.
    Null,
    /// A boolean in any YAML 1.1 spelling.
    Bool(bool),
    /// A whole number in any notation. For example, `30.0` and `0x1e` are both 30.
    Integer(i64),
    /// A finite number that is not a [`Data::Integer`].
    Float(f64),
    /// A string.
    Text(String),
    /// A list.
    List(Vec<Node>),
    /// A mapping.
    Map(Map),
}

/// A mapping sorted by key. Key order has no meaning in API objects.
pub type Map = BTreeMap<String, Entry>;

/// An entry of a [`Map`].
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// The line of the key.
    pub line: usize,
    /// The value.
    pub value: Node,
}

/// An error in a YAML or JSON file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct YamlError {
    /// The 1-based line number.
    pub line: usize,
    /// The cause and the suggested fix, on one line.
    pub reason: String,
}

/// The maximum nesting depth of lists and maps in a manifest.
///
/// Parsing is recursive. The deepest API objects, custom resource schemas, have about 60 levels.
const MAX_DEPTH: usize = 200;

impl Node {
    /// Returns the value for a key if this node is a map.
    pub fn get(&self, name: &str) -> Option<&Node> {
        match &self.data {
            Data::Map(map) => map.get(name).map(|entry| &entry.value),
            _ => None,
        }
    }

    /// Returns the value for a key if the value is a non-empty string.
    pub fn text(&self, name: &str) -> Option<&str> {
        match &self.get(name)?.data {
            Data::Text(text) if !text.is_empty() => Some(text),
            _ => None,
        }
    }
}

impl Data {
    /// Converts a number as a JSON round trip does: a whole number becomes an integer.
    fn number(value: f64) -> Data {
        // Exclude both ends of the range, where a float also represents numbers outside `i64`.
        let fits = value.abs() < 9_223_372_036_854_775_808.0;
        if fits && value.fract() == 0.0 {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the value is a whole number within range"
            )]
            Data::Integer(value as i64)
        } else {
            Data::Float(value)
        }
    }

    /// Returns the type name with its article, for messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Data::Null => "null",
            Data::Bool(_) => "a boolean",
            Data::Integer(_) | Data::Float(_) => "a number",
            Data::Text(_) => "a string",
            Data::List(_) => "a list",
            Data::Map(_) => "a map",
        }
    }
}

impl From<Node> for Value {
    fn from(node: Node) -> Value {
        match node.data {
            Data::Null => Value::Null,
            Data::Bool(value) => value.into(),
            Data::Integer(value) => value.into(),
            Data::Float(value) => Number::from_f64(value).into(),
            Data::Text(text) => text.into(),
            Data::List(items) => items.into_iter().map(Value::from).collect(),
            Data::Map(map) => map
                .into_iter()
                .map(|(name, entry)| (name, Value::from(entry.value)))
                .collect(),
        }
    }
}

/// Converts a JSON value. All line numbers are 0.
impl From<Value> for Node {
    fn from(value: Value) -> Node {
        let data = match value {
            Value::Null => Data::Null,
            Value::Bool(value) => Data::Bool(value),
            Value::Number(number) => match number.as_i64() {
                Some(value) => Data::Integer(value),
                None => Data::number(number.as_f64().unwrap_or_default()),
            },
            Value::String(text) => Data::Text(text),
            Value::Array(items) => Data::List(items.into_iter().map(Node::from).collect()),
            Value::Object(map) => {
                let entry = |value| Entry {
                    line: 0,
                    value: Node::from(value),
                };
                Data::Map(
                    map.into_iter()
                        .map(|(name, value)| (name, entry(value)))
                        .collect(),
                )
            }
        };
        Node { line: 0, data }
    }
}
