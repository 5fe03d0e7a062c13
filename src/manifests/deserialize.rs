//! Deserializes an untyped value into an API object, following the API server's rules.
//!
//! Unlike in `serde_json::from_value`, null is a valid string or quantity, and errors never contain a value. Errors and
//! unknown fields are reported with their path.

use std::cell::RefCell;
use std::fmt;

use kubesup_settings::keys;
use kubesup_settings::quantity::is_quantity;
use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{
    self, DeserializeOwned, Deserializer, Expected, IntoDeserializer, Unexpected, Visitor,
};
use serde_json::{Map, Value};

/// An error in a field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldError {
    /// The field path, such as `spec.template.spec.hostNetwork`. Empty for the whole object.
    pub field: String,
    /// A single-line description, with a suggested fix if available.
    pub reason: String,
}

/// Deserializes an object or a part of one, and ignores unknown fields.
pub fn decode<K: DeserializeOwned>(value: &Value) -> Result<K, FieldError> {
    read(value, &mut Vec::new())
}

/// Deserializes an object, and appends unknown fields to `unknown`.
pub(super) fn read<K: DeserializeOwned>(
    value: &Value,
    unknown: &mut Vec<FieldError>,
) -> Result<K, FieldError> {
    let found = RefCell::default();
    let object = K::deserialize(Field {
        value,
        path: Path::Root,
        unknown: &found,
    })?;
    unknown.append(&mut found.into_inner());
    Ok(object)
}

/// Returns the value of a key if it is a non-empty string.
pub(super) fn text<'v>(map: &'v Value, key: &str) -> Option<&'v str> {
    map.get(key)?.as_str().filter(|text| !text.is_empty())
}

/// Returns the name of a value's type with its article, for messages.
pub(super) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a map",
    }
}

/// A field path, linked from the leaf to the root.
#[derive(Debug, Clone, Copy)]
enum Path<'p> {
    Root,
    Name(&'p Path<'p>, &'p str),
    Item(&'p Path<'p>, usize),
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Path::Root => Ok(()),
            Path::Name(Path::Root, name) => f.write_str(name),
            Path::Name(parent, name) if name.contains(['.', '/', ' ']) => {
                write!(f, "{parent}[{name}]")
            }
            Path::Name(parent, name) => write!(f, "{parent}.{name}"),
            Path::Item(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

/// A deserializer for the value at a path.
#[derive(Clone, Copy)]
struct Field<'v> {
    value: &'v Value,
    path: Path<'v>,
    unknown: &'v RefCell<Vec<FieldError>>,
}

impl Field<'_> {
    fn type_error<T>(self, expected: &str, suggestion: &str) -> Result<T, FieldError> {
        let actual = type_name(self.value);
        Err(FieldError {
            field: self.path.to_string(),
            reason: format!("expected {expected}, found {actual}{suggestion}"),
        })
    }

    /// Adds this field's path, unless the error already has that of a nested field.
    fn locate(self, mut error: FieldError) -> FieldError {
        if error.field.is_empty() {
            error.field = self.path.to_string();
        }
        error
    }
}

impl IntoDeserializer<'_, FieldError> for Field<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Field<'_> {
    type Error = FieldError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let visited = match self.value {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(*value),
            Value::Number(number) => match number.as_i64() {
                Some(integer) => visitor.visit_i64(integer),
                None => visitor.visit_f64(number.as_f64().unwrap_or_default()),
            },
            Value::String(text) => visitor.visit_str(text),
            Value::Array(_) => self.deserialize_seq(visitor),
            Value::Object(_) => self.deserialize_map(visitor),
        };
        visited.map_err(|error| self.locate(error))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self.value {
            Value::Bool(value) => visitor.visit_bool(*value),
            Value::String(_) => self.type_error("true or false", "; remove the quotes"),
            _ => self.type_error("true or false", ""),
        }
    }

    fn deserialize_i32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self.value.as_i64().map(i32::try_from) {
            Some(Err(_)) => self.type_error("a 32-bit integer", " that is out of range"),
            _ => self.deserialize_i64(visitor),
        }
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self.value {
            Value::Number(number) if number.is_i64() => self.deserialize_any(visitor),
            Value::String(_) => self.type_error("a number", "; remove the quotes"),
            _ => self.type_error("an integer", ""),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let visited = match self.value {
            Value::String(text) => visitor.visit_str(text),
            Value::Null => visitor.visit_str(""),
            Value::Bool(_) | Value::Number(_) => self.type_error("a string", "; add quotes"),
            _ => self.type_error("a string", ""),
        };
        visited.map_err(|error| self.locate(error))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self.value {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        const EXPECTED: &str = "a quantity such as 500m or 1Gi";
        if name != "Quantity" {
            return visitor.visit_newtype_struct(self);
        }
        match self.value {
            Value::Null => visitor.visit_newtype_struct("0".into_deserializer()),
            Value::String(text) if !is_quantity(text.trim()) => {
                self.type_error(EXPECTED, "; use a number with a valid suffix")
            }
            Value::String(_) | Value::Number(_) => visitor.visit_newtype_struct(self),
            _ => self.type_error(EXPECTED, ""),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let Value::Array(items) = self.value else {
            return self.type_error("a list", "; start each item with a dash");
        };
        let items = items.iter().enumerate().map(|(index, value)| Field {
            value,
            path: Path::Item(&self.path, index),
            ..self
        });
        let visited = visitor.visit_seq(SeqDeserializer::new(items));
        visited.map_err(|error| self.locate(error))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let map = match self.value {
            Value::Object(map) => map,
            Value::Null => &Map::new(),
            _ => return self.type_error("a map", ""),
        };
        let entries = map.iter().map(|(name, value)| {
            let path = Path::Name(&self.path, name);
            (
                name.as_str(),
                Field {
                    value,
                    path,
                    ..self
                },
            )
        });
        let visited = visitor.visit_map(MapDeserializer::new(entries));
        visited.map_err(|error| self.locate(error))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        let names = self.value.as_object().into_iter().flat_map(Map::keys);
        for name in names.filter(|name| !fields.contains(&name.as_str())) {
            let hint = keys::hint(name, fields.iter().copied());
            self.unknown.borrow_mut().push(FieldError {
                field: Path::Name(&self.path, name).to_string(),
                reason: format!("unknown field{hint}"),
            });
        }
        self.deserialize_map(visitor)
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct enum identifier
        ignored_any
    }
}

impl FieldError {
    /// Creates an error without a field path.
    pub(super) fn of(reason: String) -> Self {
        FieldError {
            field: String::new(),
            reason,
        }
    }
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for FieldError {}

/// Errors omit the value, because it may come from a Secret.
impl de::Error for FieldError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        FieldError::of(message.to_string())
    }

    fn invalid_type(unexpected: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let actual = match unexpected {
            Unexpected::Bool(_) => "a boolean",
            Unexpected::Unsigned(_) | Unexpected::Signed(_) | Unexpected::Float(_) => "a number",
            Unexpected::Str(_) | Unexpected::Char(_) => "a string",
            Unexpected::Unit | Unexpected::Option => "null",
            Unexpected::Seq => "a list",
            _ => "another type",
        };
        FieldError::of(format!("expected {expected}, found {actual}"))
    }

    fn invalid_value(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        FieldError::of(format!("expected {expected}"))
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::{ConfigMap, Pod};

    use super::*;
    use crate::yaml;

    fn node(text: &str) -> Value {
        yaml::read(text.as_bytes()).expect(text).remove(0)
    }

    fn pod(text: &str) -> (Result<Pod, FieldError>, Vec<FieldError>) {
        let mut unknown = Vec::new();
        let pod = read(&node(text), &mut unknown);
        (pod, unknown)
    }

    #[test]
    fn null_becomes_zero_value() {
        let mut unknown = Vec::new();
        let map: ConfigMap = read(&node("data: {a: , b: ~}\nmetadata:\n"), &mut unknown).unwrap();
        assert_eq!(map.data.unwrap()["a"], "");
        let pod = pod(
            "spec:\n  containers: [{name: , args: [~], resources: {limits: {cpu: }}}]\n  hostNetwork:\n",
        );
        let container = &pod.0.unwrap().spec.unwrap().containers[0];
        assert_eq!(container.args.as_deref(), Some(&[String::new()][..]));
        let limits = container.resources.clone().unwrap().limits.unwrap();
        assert_eq!(limits["cpu"].0, "0");
    }

    #[test]
    fn type_errors_include_path_and_suggestion() {
        for (text, expected) in [
            (
                "metadata:\n  labels: {a: on}\n",
                "metadata.labels.a: expected a string, found a boolean; add quotes",
            ),
            (
                "metadata:\n  annotations:\n    x.y/z: 5\n",
                "metadata.annotations[x.y/z]: expected a string, found a number; add quotes",
            ),
            (
                "spec:\n  hostNetwork: 'yes'\n",
                "spec.hostNetwork: expected true or false, found a string; remove the quotes",
            ),
            (
                "spec:\n  containers:\n  - name: a\n    env:\n    - {name: A, value: 1.5}\n",
                "spec.containers[0].env[0].value: expected a string, found a number; add quotes",
            ),
            (
                "spec: {terminationGracePeriodSeconds: 1.5}\n",
                "spec.terminationGracePeriodSeconds: expected an integer, found a number",
            ),
            (
                "spec: {priority: 5000000000}\n",
                "spec.priority: expected a 32-bit integer, found a number that is out of range",
            ),
            (
                "spec: {containers: {name: a}}\n",
                "spec.containers: expected a list, found a map; start each item with a dash",
            ),
            (
                "spec: {containers: [{resources: {limits: {cpu: yes}}}]}\n",
                "spec.containers[0].resources.limits.cpu: expected a quantity such as 500m or 1Gi, found a boolean",
            ),
            (
                "spec: {containers: [{resources: {limits: {memory: 1GB}}}]}\n",
                "spec.containers[0].resources.limits.memory: expected a quantity such as 500m or 1Gi, found a \
                 string; use a number with a valid suffix",
            ),
            (
                "spec: {containers: [{livenessProbe: {httpGet: {port: yes}}}]}\n",
                "spec.containers[0].livenessProbe.httpGet.port: expected IntOrString, found a boolean",
            ),
            ("metadata: x\n", "metadata: expected a map, found a string"),
        ] {
            let error = pod(text).0.expect_err(text);
            assert_eq!(error.to_string(), expected);
        }
    }

    #[test]
    fn unknown_fields_are_reported_without_failing() {
        let (pod, unknown) = pod(
            "metadata: {annotation: {a: b}}\nspec:\n  futureFeature: x\n  containers:\n  - name: a\n    readinesProbe: {}\n",
        );
        assert!(pod.is_ok());
        let reported: Vec<_> = unknown.iter().map(ToString::to_string).collect();
        assert_eq!(
            reported,
            [
                "metadata.annotation: unknown field; did you mean annotations?",
                "spec.futureFeature: unknown field",
                "spec.containers[0].readinesProbe: unknown field; did you mean readinessProbe?",
            ]
        );
    }
}
