//! Owns YAML and JSON as kubectl reads them: a file becomes documents, each a tree that knows its lines. YAML is that of 1.1,
//! merge keys included. Never knows what a document means.
//!
//! What is odd here is odd there: the rules are those of the library below kubectl, and `tests/library/kubectl.rs` compares both.

mod compose;
mod json;
mod scalar;
mod stream;

use std::collections::BTreeMap;

use serde_json::{Number, Value};

pub use scalar::{base64, to_base64};
pub use stream::read;

/// A value, and where it stands.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// Its line in the file, from 1.
    pub line: usize,
    /// What it is.
    pub data: Data,
}

/// What a value is.
#[derive(Debug, Clone, PartialEq)]
pub enum Data {
    /// Nothing.
    Null,
    /// True or false, in one of many spellings.
    Bool(bool),
    /// A number without a fraction, however it was written: `30.0` and `0x1e` are 30.
    Integer(i64),
    /// A number that is no [`Data::Integer`]; always finite.
    Float(f64),
    /// A text.
    Text(String),
    /// A list.
    List(Vec<Node>),
    /// Values by name.
    Map(Map),
}

/// Values by name, in the order of the names: no API object has another.
pub type Map = BTreeMap<String, Entry>;

/// One value of a [`Map`].
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// The line of its name.
    pub line: usize,
    /// The value.
    pub value: Node,
}

/// What is wrong with a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// In this line, from 1.
    pub line: usize,
    /// What, and what to do, in one line.
    pub reason: String,
}

/// How many levels of lists and maps a document may have.
///
/// Limit: what reads them calls itself for each; the deepest of the API, schemas of custom resources, have some sixty.
/// At it: the document is refused before anything is made of it.
const MAX_DEPTH: usize = 200;

impl Node {
    /// The value of this name, when it is a map that has one.
    pub fn get(&self, name: &str) -> Option<&Node> {
        match &self.data {
            Data::Map(map) => map.get(name).map(|entry| &entry.value),
            _ => None,
        }
    }

    /// The same of a text that is not empty.
    pub fn text(&self, name: &str) -> Option<&str> {
        match &self.get(name)?.data {
            Data::Text(text) if !text.is_empty() => Some(text),
            _ => None,
        }
    }
}

impl Data {
    /// A number as JSON passes it on: one without a fraction is an integer.
    fn number(value: f64) -> Data {
        // At either end a float stands for numbers that do not fit, and JSON writes one of those.
        let fits = value.abs() < 9_223_372_036_854_775_808.0;
        if fits && value.fract() == 0.0 {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "it fits, and has no fraction"
            )]
            Data::Integer(value as i64)
        } else {
            Data::Float(value)
        }
    }

    /// In words, with its article.
    pub fn kind(&self) -> &'static str {
        match self {
            Data::Null => "nothing",
            Data::Bool(_) => "a boolean",
            Data::Integer(_) | Data::Float(_) => "a number",
            Data::Text(_) => "a text",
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

/// Without lines, which are 0.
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
