//! Deserializes a YAML tree into an API object, following the API server's rules.
//!
//! For example, null is a valid empty string, but a boolean is not a string. Errors and unknown fields are reported
//! with their path and line.

use std::cell::RefCell;
use std::collections::btree_map;
use std::fmt;
use std::slice;

use kubesup_settings::keys;
use kubesup_settings::quantity::is_quantity;
use serde::de::value::StrDeserializer;
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, Expected, IntoDeserializer as _,
    MapAccess, SeqAccess, Unexpected, Visitor,
};

use crate::yaml::{Data, Entry, Node};

/// An error in a field.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FieldError {
    /// The line in the file, or 0 if unknown.
    pub line: usize,
    /// The field path, such as `spec.template.spec.hostNetwork`. Empty for the whole object.
    pub field: String,
    /// A single-line description, with a suggested fix if available.
    pub reason: String,
}

/// Deserializes an object, and appends unknown fields to `unknown`.
pub(super) fn read<K: DeserializeOwned>(
    node: &Node,
    unknown: &mut Vec<FieldError>,
) -> Result<K, FieldError> {
    let found = RefCell::default();
    let object = K::deserialize(NodeDeserializer {
        node,
        path: Path::Root,
        unknown: &found,
    })?;
    unknown.append(&mut found.into_inner());
    Ok(object)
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

#[derive(Clone, Copy)]
struct NodeDeserializer<'n> {
    node: &'n Node,
    path: Path<'n>,
    unknown: &'n RefCell<Vec<FieldError>>,
}

impl NodeDeserializer<'_> {
    /// Returns a type mismatch error for this field.
    fn type_error<T>(self, expected_type: &str, suggestion: &str) -> Result<T, FieldError> {
        let actual = self.node.data.kind();
        Err(self.locate(FieldError::of(format!(
            "expected {expected_type}, found {actual}{suggestion}"
        ))))
    }

    /// Adds this field's location, unless the error already has that of a nested field.
    fn locate(self, error: FieldError) -> FieldError {
        if error.field.is_empty() && error.line == 0 {
            FieldError {
                line: self.node.line,
                field: self.path.to_string(),
                ..error
            }
        } else {
            error
        }
    }

    fn map<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let entries = match &self.node.data {
            Data::Map(map) => Some(map.iter()),
            Data::Null => None,
            _ => return self.type_error("a map", ""),
        };
        let fields = Fields {
            of: self,
            entries,
            value: None,
        };
        visitor
            .visit_map(fields)
            .map_err(|error| self.locate(error))
    }

    fn integer<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let visited = match &self.node.data {
            Data::Integer(value) => visitor.visit_i64(*value),
            Data::Null => visitor.visit_i64(0),
            Data::Float(_) => return self.type_error("an integer", ""),
            Data::Text(_) => return self.type_error("a number", "; remove the quotes"),
            _ => return self.type_error("a number", ""),
        };
        visited.map_err(|error| self.locate(error))
    }

    fn quantity<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        const EXPECTED: &str = "a quantity such as 500m or 1Gi";
        match &self.node.data {
            Data::Null => {
                let zero = Node {
                    line: self.node.line,
                    data: Data::Integer(0),
                };
                let node = &zero;
                visitor.visit_newtype_struct(NodeDeserializer { node, ..self })
            }
            Data::Text(text) if !is_quantity(text.trim()) => {
                self.type_error(EXPECTED, "; use a number with a valid suffix")
            }
            Data::Text(_) | Data::Integer(_) | Data::Float(_) => visitor.visit_newtype_struct(self),
            Data::Bool(_) | Data::List(_) | Data::Map(_) => self.type_error(EXPECTED, ""),
        }
    }

    /// Records the fields that the API type does not define.
    fn record_unknown_fields(self, fields: &[&'static str]) {
        let Data::Map(map) = &self.node.data else {
            return;
        };
        for (name, entry) in map {
            if fields.contains(&name.as_str()) {
                continue;
            }
            let hint = keys::hint(name, fields.iter().copied());
            self.unknown.borrow_mut().push(FieldError {
                line: entry.line,
                field: Path::Name(&self.path, name).to_string(),
                reason: format!("unknown field{hint}"),
            });
        }
    }
}

impl<'de> Deserializer<'de> for NodeDeserializer<'_> {
    type Error = FieldError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let visited = match &self.node.data {
            Data::Null => visitor.visit_unit(),
            Data::Bool(value) => visitor.visit_bool(*value),
            Data::Integer(value) => visitor.visit_i64(*value),
            Data::Float(value) => visitor.visit_f64(*value),
            Data::Text(text) => visitor.visit_str(text),
            Data::List(_) => return self.deserialize_seq(visitor),
            Data::Map(_) => return self.map(visitor),
        };
        visited.map_err(|error| self.locate(error))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match &self.node.data {
            Data::Bool(value) => visitor.visit_bool(*value),
            Data::Null => visitor.visit_bool(false),
            Data::Text(_) => self.type_error("true or false", "; remove the quotes"),
            _ => self.type_error("true or false", ""),
        }
    }

    fn deserialize_i32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        if let Data::Integer(value) = self.node.data
            && i32::try_from(value).is_err()
        {
            let reason = "expected a 32-bit integer (the value is out of range)";
            return Err(self.locate(FieldError::of(reason.to_owned())));
        }
        self.integer(visitor)
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        self.integer(visitor)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let visited = match &self.node.data {
            Data::Text(text) => visitor.visit_str(text),
            Data::Null => visitor.visit_str(""),
            Data::Bool(_) | Data::Integer(_) | Data::Float(_) => {
                return self.type_error("a string", "; add quotes");
            }
            _ => return self.type_error("a string", ""),
        };
        visited.map_err(|error| self.locate(error))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self.node.data {
            Data::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        if name == "Quantity" {
            return self.quantity(visitor);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let items = match &self.node.data {
            Data::List(items) => items.as_slice(),
            Data::Null => &[],
            _ => return self.type_error("a list", "; start each item with a dash"),
        };
        let items = Items {
            of: self,
            items: items.iter(),
            index: 0,
        };
        visitor.visit_seq(items).map_err(|error| self.locate(error))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        self.map(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        self.record_unknown_fields(fields);
        self.map(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct enum identifier
    }
}

struct Fields<'n> {
    of: NodeDeserializer<'n>,
    entries: Option<btree_map::Iter<'n, String, Entry>>,
    value: Option<(&'n str, &'n Node)>,
}

impl<'de> MapAccess<'de> for Fields<'_> {
    type Error = FieldError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, FieldError> {
        let Some((name, entry)) = self.entries.as_mut().and_then(Iterator::next) else {
            return Ok(None);
        };
        self.value = Some((name, &entry.value));
        let name: StrDeserializer<'_, FieldError> = name.as_str().into_deserializer();
        seed.deserialize(name).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(
        &mut self,
        seed: V,
    ) -> Result<V::Value, FieldError> {
        let Some((name, node)) = self.value.take() else {
            return Err(FieldError::of("map value without a key".to_owned()));
        };
        seed.deserialize(NodeDeserializer {
            node,
            path: Path::Name(&self.of.path, name),
            unknown: self.of.unknown,
        })
    }
}

struct Items<'n> {
    of: NodeDeserializer<'n>,
    items: slice::Iter<'n, Node>,
    index: usize,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = FieldError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, FieldError> {
        let Some(node) = self.items.next() else {
            return Ok(None);
        };
        let path = Path::Item(&self.of.path, self.index);
        self.index += 1;
        let item = NodeDeserializer {
            node,
            path,
            unknown: self.of.unknown,
        };
        seed.deserialize(item).map(Some)
    }
}

impl FieldError {
    fn of(reason: String) -> Self {
        FieldError {
            reason,
            ..FieldError::default()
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

    fn node(text: &str) -> Node {
        let mut read = yaml::read(text.as_bytes());
        assert_eq!(read.errors, []);
        read.nodes.remove(0)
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
    fn type_errors_include_path_line_and_suggestion() {
        for (text, line, expected) in [
            (
                "metadata:\n  labels: {a: on}\n",
                2,
                "metadata.labels.a: expected a string, found a boolean; add quotes",
            ),
            (
                "metadata:\n  annotations:\n    x.y/z: 5\n",
                3,
                "metadata.annotations[x.y/z]: expected a string, found a number; add quotes",
            ),
            (
                "spec:\n  hostNetwork: 'yes'\n",
                2,
                "spec.hostNetwork: expected true or false, found a string; remove the quotes",
            ),
            (
                "spec:\n  containers:\n  - name: a\n    env:\n    - {name: A, value: 1.5}\n",
                5,
                "spec.containers[0].env[0].value: expected a string, found a number; add quotes",
            ),
            (
                "spec: {terminationGracePeriodSeconds: 1.5}\n",
                1,
                "spec.terminationGracePeriodSeconds: expected an integer, found a number",
            ),
            (
                "spec: {priority: 5000000000}\n",
                1,
                "spec.priority: expected a 32-bit integer (the value is out of range)",
            ),
            (
                "spec: {containers: {name: a}}\n",
                1,
                "spec.containers: expected a list, found a map; start each item with a dash",
            ),
            (
                "spec: {containers: [{resources: {limits: {cpu: yes}}}]}\n",
                1,
                "spec.containers[0].resources.limits.cpu: expected a quantity such as 500m or 1Gi, found a boolean",
            ),
            (
                "spec: {containers: [{resources: {limits: {memory: 1GB}}}]}\n",
                1,
                "spec.containers[0].resources.limits.memory: expected a quantity such as 500m or 1Gi, found a \
                 string; use a number with a valid suffix",
            ),
            (
                "spec: {containers: [{livenessProbe: {httpGet: {port: yes}}}]}\n",
                1,
                "spec.containers[0].livenessProbe.httpGet.port: expected IntOrString, found a boolean",
            ),
            (
                "metadata: x\n",
                1,
                "metadata: expected a map, found a string",
            ),
        ] {
            let error = pod(text).0.expect_err(text);
            assert_eq!((error.line, error.to_string().as_str()), (line, expected));
        }
    }

    #[test]
    fn unknown_fields_are_reported_without_failing() {
        let (pod, unknown) = pod(
            "metadata: {annotation: {a: b}}\nspec:\n  futureFeature: x\n  containers:\n  - name: a\n    readinesProbe: {}\n",
        );
        assert!(pod.is_ok());
        let reported: Vec<_> = unknown
            .iter()
            .map(|error| (error.line, error.to_string()))
            .collect();
        assert_eq!(
            reported,
            [
                (
                    1,
                    "metadata.annotation: unknown field; did you mean annotations?".into()
                ),
                (3, "spec.futureFeature: unknown field".into()),
                (
                    6,
                    "spec.containers[0].readinesProbe: unknown field; did you mean readinessProbe?"
                        .into()
                ),
            ]
        );
    }
}
