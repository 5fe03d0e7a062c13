//! Deserializes a TOML, YAML or JSON document into a JSON value.
//!
//! Limits the depth and size, rejects duplicate keys, and applies YAML merge keys.

use std::cell::Cell;
use std::fmt;

use serde::Deserializer;
use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use super::size::{CONTAINER, KEY, MAX_SIZE, TOO_LARGE, VALUE};

/// The maximum nesting depth of tables and lists in a configuration document, in levels.
///
/// Layers merge up to 30 levels, and `serde_json` parses up to 128.
pub const MAX_DEPTH: usize = 64;

/// The maximum length of a key in a configuration document, in bytes.
const MAX_KEY_BYTES: usize = 4 * 1024;

/// The YAML key whose mappings are merged into the enclosing mapping.
pub(super) const MERGE_KEY: &str = "<<";

/// The handling of YAML-specific features.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParseMode {
    /// The input is not YAML, so `<<` is an ordinary key.
    Plain,
    /// `<<` is a merge key, as in YAML 1.1 and kubectl. Oversized numbers become placeholders: see
    /// [`unsupported_number`].
    Yaml,
    /// Like [`ParseMode::Yaml`], but merge keys are not applied.
    YamlUnmerged,
}

/// The key of the placeholder for a YAML number that JSON cannot represent.
///
/// If a lower layer has a string at the same path, the source text later replaces the placeholder.
const PLACEHOLDER_KEY: &str = "$__kubesup_odd_number";

/// The magnitude from which a parsed float can be an integer in the source. The YAML parser's integers have 128 bits.
///
/// Larger values are checked against their source text.
const HUGE: f64 = 1e38;

/// Returns the error message if the value is a placeholder for a number that JSON cannot represent.
pub fn unsupported_number(value: &Value) -> Option<&str> {
    let marked = value.as_object().filter(|map| map.len() == 1)?;
    marked.get(PLACEHOLDER_KEY)?.as_str()
}

/// The remaining size budget of a document.
#[derive(Debug)]
pub struct Budget {
    remaining: Cell<usize>,
    /// The estimated memory of the values so far, without strings and paths.
    size: Cell<usize>,
    mode: ParseMode,
    /// Whether a number was replaced with a placeholder.
    unsupported_number: Cell<bool>,
}

impl Budget {
    /// Creates the budget for a document of `bytes` bytes.
    ///
    /// Each value costs 1, and each string also costs its length. A document without aliases costs about its own size,
    /// so only excessive alias expansion exhausts the budget.
    pub fn new(bytes: usize, mode: ParseMode) -> Self {
        Self {
            remaining: Cell::new(bytes.saturating_mul(2).saturating_add(64 * 1024)),
            size: Cell::new(0),
            mode,
            unsupported_number: Cell::new(false),
        }
    }

    /// Returns whether a number was replaced with a placeholder.
    pub fn has_unsupported_number(&self) -> bool {
        self.unsupported_number.get()
    }

    /// Returns a placeholder for a possibly unsupported number, or an error if the input is not YAML.
    fn unsupported_number<E: Error>(&self, reason: String) -> Result<Value, E> {
        if self.mode == ParseMode::Plain {
            return Err(E::custom(reason));
        }
        self.unsupported_number.set(true);
        Ok(Value::Object(Map::from_iter([(
            PLACEHOLDER_KEY.to_owned(),
            reason.into(),
        )])))
    }

    fn grow<E: Error>(&self, bytes: usize) -> Result<(), E> {
        self.size.set(self.size.get() + bytes);
        if self.size.get() > MAX_SIZE {
            return Err(E::custom(TOO_LARGE));
        }
        Ok(())
    }

    pub(super) fn spend<E: Error>(&self, cost: usize) -> Result<(), E> {
        let remaining = self.remaining.get().checked_sub(cost);
        self.remaining.set(remaining.ok_or_else(|| {
            E::custom("alias expansion makes the document too large; replace the aliases with their values")
        })?);
        Ok(())
    }
}

/// A serde seed for a value at a given depth of a document.
#[derive(Debug, Clone, Copy)]
pub struct Node<'b> {
    budget: &'b Budget,
    depth: usize,
}

impl<'b> Node<'b> {
    /// Returns the seed for the whole document.
    pub fn root(budget: &'b Budget) -> Self {
        Self { budget, depth: 0 }
    }

    fn inner<E: Error>(self) -> Result<Self, E> {
        if self.depth >= MAX_DEPTH {
            return Err(E::custom(format_args!(
                "nesting exceeds {MAX_DEPTH} levels; flatten the document"
            )));
        }
        self.budget.grow(CONTAINER)?;
        Ok(Self {
            depth: self.depth + 1,
            ..self
        })
    }
}

impl<'de> DeserializeSeed<'de> for Node<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        self.budget.spend(1)?;
        self.budget.grow(VALUE)?;
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Node<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table, a list, a string, a number or a boolean, without a tag")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i128<E: Error>(self, value: i128) -> Result<Value, E> {
        self.budget.unsupported_number(too_large(value))
    }

    fn visit_u128<E: Error>(self, value: u128) -> Result<Value, E> {
        self.budget.unsupported_number(too_large(value))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        let is_unambiguous = self.budget.mode == ParseMode::Plain || value.abs() < HUGE;
        match Number::from_f64(value) {
            Some(number) if is_unambiguous => Ok(Value::Number(number)),
            Some(_) => self.budget.unsupported_number(too_large(value)),
            None => self.budget.unsupported_number(format!(
                "{value} is not a finite number; write it as a string"
            )),
        }
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        self.budget.spend(value.len())?;
        Ok(value.into())
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let inner = self.inner()?;
        let mut items = Vec::new();
        while let Some(item) = seq.next_element_seed(inner)? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let inner = self.inner()?;
        let mut map = Map::new();
        while let Some(key) = access.next_key_seed(Key {
            budget: self.budget,
        })? {
            if map.contains_key(&key) {
                return Err(A::Error::custom(format_args!("duplicate key {key:?}")));
            }
            self.budget.grow(KEY)?;
            let value = access.next_value_seed(inner)?;
            map.insert(key, value);
        }
        if self.budget.mode == ParseMode::Yaml {
            merge(&mut map)
                .ok_or_else(|| A::Error::custom("`<<` needs a mapping or a list of mappings"))?;
        }
        Ok(Value::Object(map))
    }
}

/// Returns the error message for an integer that is too large.
pub(super) fn too_large(integer: impl fmt::Display) -> String {
    format!("the integer {integer} is too large; write it as a string")
}

/// Applies the `<<` key of a map. Returns `None` if its value is not a mapping or a list of mappings.
pub(super) fn merge(map: &mut Map<String, Value>) -> Option<()> {
    match map.shift_remove(MERGE_KEY) {
        Some(merged) => merge_keys(map, merged),
        None => Some(()),
    }
}

/// Adds the keys of `merged` that `map` lacks. Returns `None` unless `merged` is a mapping or a list of mappings.
fn merge_keys(map: &mut Map<String, Value>, merged: Value) -> Option<()> {
    match merged {
        Value::Object(other) => {
            for (key, value) in other {
                map.entry(key).or_insert(value);
            }
            Some(())
        }
        Value::Array(list) => list.into_iter().try_for_each(|other| match other {
            Value::Object(_) => merge_keys(map, other),
            _ => None,
        }),
        _ => None,
    }
}

/// A serde seed for a table key. Converts YAML integers and booleans to strings, as kubectl does.
#[derive(Debug, Clone, Copy)]
pub(super) struct Key<'b> {
    pub(super) budget: &'b Budget,
}

impl<'de> DeserializeSeed<'de> for Key<'_> {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl Visitor<'_> for Key<'_> {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string key")
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<String, E> {
        let length = value.len();
        if length > MAX_KEY_BYTES {
            return Err(E::custom(format_args!(
                "a key has {length} bytes, but the limit is {MAX_KEY_BYTES}; store the data as a value"
            )));
        }
        self.budget.spend(length)?;
        Ok(value.to_owned())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<String, E> {
        self.visit_str(if value { "true" } else { "false" })
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<String, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<String, E> {
        self.visit_str(&value.to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::package::document::Format;

    fn yaml(text: &str) -> Result<Value, String> {
        let table = crate::package::document::parse(Format::Yaml, text);
        table.map(Value::Object).map_err(|error| error.reason)
    }

    #[test]
    fn scalars_keep_type_and_keys_become_strings() {
        assert_eq!(
            yaml("1: a\ntrue: 1.0\n-2: ~\nx: [18446744073709551615, 'y', yes]")
                .unwrap()
                .to_string(),
            r#"{"1":"a","true":1.0,"-2":null,"x":[18446744073709551615,"y","yes"]}"#
        );
    }

    #[test]
    fn explicit_keys_override_merged_keys() {
        assert_eq!(
            yaml("base: &b {x: 1, y: 2}\na: {<<: *b, x: 3}\nl: {<<: [*b, {z: 9, y: 8}]}").unwrap(),
            json!({"base": {"x": 1, "y": 2}, "a": {"x": 3, "y": 2}, "l": {"x": 1, "y": 2, "z": 9}})
        );
        assert!(
            yaml("a: {<<: 5}")
                .unwrap_err()
                .contains("`<<` needs a mapping")
        );
    }

    #[test]
    fn rejects_overlong_key() {
        let of = |length| yaml(&format!("a: {{? {} : 1}}", "k".repeat(length)));
        assert!(of(MAX_KEY_BYTES).is_ok());
        let error = of(1 << 20).unwrap_err();
        assert!(
            error.contains(
                "a key has 1048576 bytes, but the limit is 4096; store the data as a value"
            ),
            "{error}"
        );
    }

    #[test]
    fn rejects_values_that_json_cannot_represent() {
        for (text, part) in [
            ("a: 1\na: 2", "duplicate key \"a\""),
            ("a: .inf", "not a finite number"),
            ("a: 99999999999999999999", "too large"),
            ("a: !secret x", "without a tag"),
            ("[x]: 1", "a string key"),
            ("~: 1", "a string key"),
        ] {
            let error = yaml(text).unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
