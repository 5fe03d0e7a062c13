//! Rejects a schema whose references are circular, or would overflow the stack of the validator.

use std::collections::HashMap;

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

/// The maximum number of references in `config.schema.json`. The validator compiles references recursively.
const MAX_REFERENCES: usize = 500;

/// The maximum nesting depth of references, `allOf`, `anyOf`, `oneOf`, `not` and `if` for a single value.
///
/// Known schemas nest 10 levels deep, and the stack holds this depth for each level of the configuration.
const MAX_DEPTH: usize = 50;

/// An error in the references of a schema.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReferenceError {
    #[error("the schema has more than {MAX_REFERENCES} references")]
    TooMany,
    #[error("references are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("the reference {0:?} is circular")]
    Circular(String),
    #[error(
        "cannot resolve the reference {0:?}: expected a JSON Pointer, anchor or $id in this file"
    )]
    Unresolved(String),
}

/// Checks the references of a schema. A reference that cannot be resolved is an error, because it could be circular.
pub(super) fn check(schema: &Value) -> Result<(), ReferenceError> {
    let schemas = SchemaIndex::of(schema);
    if schemas.references > MAX_REFERENCES {
        return Err(ReferenceError::TooMany);
    }
    let mut heights = HashMap::new();
    for subschema in &schemas.all {
        schemas.height(subschema, 0, &mut heights)?;
    }
    Ok(())
}

/// An index of the subschemas in a file, including those with an ID or anchor.
struct SchemaIndex<'a> {
    all: Vec<&'a Value>,
    /// The nearest enclosing schema with an ID, or the root, by the address of a subschema's keywords.
    resources: HashMap<usize, &'a Value>,
    ids: HashMap<&'a str, &'a Value>,
    /// Subschemas by the address of their resource and their anchor.
    anchors: HashMap<(usize, &'a str), &'a Value>,
    references: usize,
}

/// Keywords whose subschemas apply to the same value as the parent schema.
const IN_PLACE: [&str; 7] = ["allOf", "anyOf", "oneOf", "not", "if", "then", "else"];

/// Like [`IN_PLACE`], for keywords whose subschemas are keyed by property name.
const IN_PLACE_BY_NAME: [&str; 2] = ["dependentSchemas", "dependencies"];

const REFERENCE: [&str; 3] = ["$ref", "$dynamicRef", "$recursiveRef"];

fn references(schema: &Map<String, Value>) -> impl Iterator<Item = &str> {
    REFERENCE
        .iter()
        .filter_map(|name| schema.get(*name)?.as_str())
}

/// Splits a URI into its base and its fragment. Either can be empty.
fn split_fragment(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}

impl<'a> SchemaIndex<'a> {
    fn of(root: &'a Value) -> Self {
        let mut schemas = SchemaIndex {
            all: Vec::new(),
            resources: HashMap::new(),
            ids: HashMap::new(),
            anchors: HashMap::new(),
            references: 0,
        };
        let draft = root.get("$schema").and_then(Value::as_str);
        let is_draft_4 = draft.is_some_and(|draft| draft.contains("/draft-04/"));
        let id_keyword = if is_draft_4 { "id" } else { "$id" };
        let mut pending = vec![(root, root)];
        while let Some((subschema, mut resource)) = pending.pop() {
            match subschema {
                Value::Object(table) => {
                    let text = |key: &str| table.get(key).and_then(Value::as_str);
                    // Up to draft 7, the fragment of the ID is an anchor.
                    let (id, fragment) = split_fragment(text(id_keyword).unwrap_or_default());
                    if !id.is_empty() {
                        resource = subschema;
                        schemas.ids.insert(id, subschema);
                    }
                    let anchors = [Some(fragment), text("$anchor"), text("$dynamicAnchor")];
                    for anchor in anchors
                        .into_iter()
                        .flatten()
                        .filter(|name| !name.is_empty())
                    {
                        schemas
                            .anchors
                            .insert((address(resource), anchor), subschema);
                    }
                    schemas.resources.insert(address(table), resource);
                    let references = REFERENCE.iter();
                    schemas.references +=
                        references.filter(|name| table.contains_key(**name)).count();
                    schemas.all.push(subschema);
                    pending.extend(table.values().map(|inner| (inner, resource)));
                }
                Value::Array(list) => pending.extend(list.iter().map(|inner| (inner, resource))),
                _ => {}
            }
        }
        schemas
    }

    /// Returns the target of a reference in this schema.
    fn resolve(&self, schema: &Map<String, Value>, reference: &str) -> Option<&'a Value> {
        let (id, fragment) = split_fragment(reference);
        let resource = match id {
            "" => *self.resources.get(&address(schema))?,
            id => *self.ids.get(id)?,
        };
        if fragment.is_empty() || fragment.starts_with('/') {
            resource.pointer(&percent_decode_str(fragment).decode_utf8().ok()?)
        } else {
            self.anchors.get(&(address(resource), fragment)).copied()
        }
    }

    /// Returns the subschemas that apply to the same value.
    fn in_place(schema: &'a Map<String, Value>) -> Vec<&'a Value> {
        let mut all = Vec::new();
        for inner in IN_PLACE.iter().filter_map(|name| schema.get(*name)) {
            match inner {
                Value::Array(list) => all.extend(list),
                inner => all.push(inner),
            }
        }
        for inner in IN_PLACE_BY_NAME.iter().filter_map(|name| schema.get(*name)) {
            all.extend(inner.as_object().into_iter().flat_map(Map::values));
        }
        all
    }

    /// Returns the nesting depth for a single value. Fails if the nesting is circular or too deep.
    ///
    /// `heights` contains the results by address, with `None` for a subschema that is still being visited.
    fn height(
        &self,
        schema: &'a Value,
        depth: usize,
        heights: &mut HashMap<usize, Option<usize>>,
    ) -> Result<usize, ReferenceError> {
        let Some(table) = schema.as_object() else {
            return Ok(0);
        };
        if depth > MAX_DEPTH {
            return Err(ReferenceError::TooDeep);
        }
        if let Some(Some(height)) = heights.get(&address(schema)) {
            return Ok(*height);
        }
        heights.insert(address(schema), None);
        let mut height = 0;
        for reference in references(table) {
            let Some(target) = self.resolve(table, reference) else {
                return Err(ReferenceError::Unresolved(reference.to_owned()));
            };
            if heights.get(&address(target)) == Some(&None) {
                return Err(ReferenceError::Circular(reference.to_owned()));
            }
            height = height.max(self.height(target, depth + 1, heights)?);
        }
        for inner in Self::in_place(table) {
            height = height.max(self.height(inner, depth + 1, heights)?);
        }
        if height >= MAX_DEPTH {
            return Err(ReferenceError::TooDeep);
        }
        heights.insert(address(schema), Some(height + 1));
        Ok(height + 1)
    }
}

/// Identifies a value within a tree by its address.
fn address<T>(value: &T) -> usize {
    std::ptr::from_ref(value).addr()
}
