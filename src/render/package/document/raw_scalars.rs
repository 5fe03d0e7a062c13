//! Recovers the source text of YAML numbers and booleans, such as `1.30` for the value 1.3.
//!
//! This requires parsing the document again, so it is done only on demand.

use std::fmt;

use serde::Deserializer;
use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use super::integer::is_integer;
use super::node::{Budget, Key, merge, too_large, unsupported_number};

/// A serde seed that collects the source text of a previously parsed value.
#[derive(Debug, Clone, Copy)]
pub(super) struct RawScalars<'a> {
    /// The previously parsed value, with merge keys not applied.
    shape: &'a Value,
    budget: &'a Budget,
}

impl<'a> RawScalars<'a> {
    pub(super) fn root(shape: &'a Value, budget: &'a Budget) -> Self {
        RawScalars { shape, budget }
    }

    fn inner(self, shape: Option<&'a Value>) -> Self {
        RawScalars {
            shape: shape.unwrap_or(&Value::Null),
            ..self
        }
    }
}

impl<'de> DeserializeSeed<'de> for RawScalars<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        self.budget.spend(1)?;
        match self.shape {
            Value::Bool(_) | Value::Number(_) => deserializer.deserialize_str(self),
            shape if unsupported_number(shape).is_some() => deserializer.deserialize_str(self),
            Value::Array(_) => deserializer.deserialize_seq(self),
            Value::Object(_) => deserializer.deserialize_map(self),
            Value::Null | Value::String(_) => {
                let ignored = deserializer.deserialize_ignored_any(IgnoredAny);
                ignored.map(|IgnoredAny| Value::Null)
            }
        }
    }
}

impl<'de> Visitor<'de> for RawScalars<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the same structure as in the first pass")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        self.budget.spend(text.len())?;
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element_seed(self.inner(self.shape.get(items.len())))? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let budget = self.budget;
        let mut map = Map::new();
        while let Some(key) = access.next_key_seed(Key { budget })? {
            let value = access.next_value_seed(self.inner(self.shape.get(&key)))?;
            map.insert(key, value);
        }
        merge(&mut map)
            .ok_or_else(|| A::Error::custom("invariant: `<<` was a mapping in the first pass"))?;
        Ok(Value::Object(map))
    }
}

/// Replaces number placeholders with floats. If JSON cannot represent a number, returns an error and leaves its path in
/// `segments`.
pub(super) fn resolve_numbers(
    table: &mut Map<String, Value>,
    raw: &Value,
    segments: &mut Vec<String>,
) -> Result<(), String> {
    for (key, value) in table {
        segments.push(key.clone());
        resolve_value(value, raw.get(key), segments)?;
        segments.pop();
    }
    Ok(())
}

fn resolve_value(
    value: &mut Value,
    raw: Option<&Value>,
    segments: &mut Vec<String>,
) -> Result<(), String> {
    if let Some(reason) = unsupported_number(value) {
        let text = raw.and_then(Value::as_str).unwrap_or_default();
        if is_integer(text) {
            return Err(too_large(text));
        }
        let float = text.parse().ok().and_then(Number::from_f64);
        *value = float.ok_or_else(|| reason.to_owned())?.into();
        return Ok(());
    }
    match value {
        Value::Object(table) => resolve_numbers(table, raw.unwrap_or(&Value::Null), segments),
        Value::Array(list) => {
            for (index, item) in list.iter_mut().enumerate() {
                segments.push(index.to_string());
                resolve_value(item, raw.and_then(|list| list.get(index)), segments)?;
                segments.pop();
            }
            Ok(())
        }
        _ => Ok(()),
    }
}
