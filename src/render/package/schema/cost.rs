//! Limits the size and nesting of a schema, and estimates the cost of validation before it runs.

use std::collections::HashMap;

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

/// The maximum size of `config.schema.json` in bytes.
///
/// This is the size limit of a ConfigMap. The largest known schema has 200 KB.
/// At the limit, kubesup rejects the schema.
const MAX_SCHEMA_BYTES: usize = 1024 * 1024;

/// The maximum number of references in `config.schema.json`.
///
/// References are compiled recursively on one stack.
/// At the limit, kubesup rejects the schema.
const MAX_REFERENCES: usize = 500;

/// The maximum nesting depth of references, `allOf`, `anyOf`, `oneOf`, `not` and `if` for a single value.
///
/// Known schemas nest 10 levels deep, and the stack holds this depth for each level of the configuration.
const MAX_DEPTH: usize = 50;

/// The maximum number of steps for validating a configuration against its schema. A step checks one value against one
/// subschema.
///
/// This takes about one second.
/// At the limit, kubesup rejects the change.
pub(super) const MAX_STEPS: u64 = 5_000_000;

/// The maximum number of schema and value pairs that the estimate visits. More pairs count as exceeding [`MAX_STEPS`].
///
/// The estimate then uses about 30 MB.
const MAX_PAIRS: usize = 500_000;

/// The base cost of matching a pattern, in steps.
const PATTERN_COST: u64 = 100;
/// The number of string bytes that add one step to a pattern match.
const PATTERN_BYTES_PER_STEP: usize = 64;

/// Returns an error message if the schema exceeds a limit, or has a reference whose cost is unknown.
pub(super) fn check_limits(text: &str, schema: &Value) -> Option<String> {
    if text.len() > MAX_SCHEMA_BYTES {
        return Some(format!(
            "the schema is larger than {} MiB",
            MAX_SCHEMA_BYTES / 1024 / 1024
        ));
    }
    let schemas = SchemaIndex::of(schema);
    if schemas.references > MAX_REFERENCES {
        return Some(format!(
            "the schema has more than {MAX_REFERENCES} references"
        ));
    }
    let tables = schemas.all.iter().filter_map(|schema| schema.as_object());
    for table in tables {
        let mut references = references(table);
        if let Some(reference) = references.find(|text| schemas.resolve(table, text).is_none()) {
            return Some(format!(
                "cannot resolve the reference {reference:?}: expected a JSON Pointer, anchor or $id in this file"
            ));
        }
    }
    let mut heights = HashMap::new();
    let all = schemas.all.iter();
    let mut errors = all.filter_map(|subschema| schemas.height(subschema, 0, &mut heights).err());
    errors.next()
}

/// Returns the number of steps needed to validate the value. A result above [`MAX_STEPS`] is not exact.
pub(super) fn estimate(schema: &Value, value: &Value) -> u64 {
    let mut estimator = Estimator {
        schemas: SchemaIndex::of(schema),
        known: HashMap::new(),
    };
    estimator.count(schema, value)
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

    /// Returns each reference in this schema with its target.
    fn targets(&self, schema: &'a Map<String, Value>) -> Vec<(&'a str, &'a Value)> {
        let target = |reference: &'a str| Some((reference, self.resolve(schema, reference)?));
        references(schema).filter_map(target).collect()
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
    fn height(
        &self,
        schema: &'a Value,
        depth: usize,
        known: &mut HashMap<usize, Option<usize>>,
    ) -> Result<usize, String> {
        let Some(table) = schema.as_object() else {
            return Ok(0);
        };
        let too_deep = || format!("references are nested more than {MAX_DEPTH} levels deep");
        if depth > MAX_DEPTH {
            return Err(too_deep());
        }
        if let Some(Some(height)) = known.get(&address(schema)) {
            return Ok(*height);
        }
        known.insert(address(schema), None);
        let mut height = 0;
        for (reference, target) in self.targets(table) {
            if known.get(&address(target)) == Some(&None) {
                return Err(format!("the reference {reference:?} is circular"));
            }
            height = height.max(self.height(target, depth + 1, known)?);
        }
        for inner in Self::in_place(table) {
            height = height.max(self.height(inner, depth + 1, known)?);
        }
        if height >= MAX_DEPTH {
            return Err(too_deep());
        }
        known.insert(address(schema), Some(height + 1));
        Ok(height + 1)
    }
}

/// Identifies a value within a tree by its address.
fn address<T>(value: &T) -> usize {
    std::ptr::from_ref(value).addr()
}

struct Estimator<'a> {
    schemas: SchemaIndex<'a>,
    known: HashMap<(usize, usize), u64>,
}

impl<'a> Estimator<'a> {
    fn count(&mut self, schema: &'a Value, value: &'a Value) -> u64 {
        let Some(table) = schema.as_object() else {
            return 1;
        };
        let pair = (address(schema), address(value));
        if let Some(known) = self.known.get(&pair) {
            return *known;
        }
        if self.known.len() >= MAX_PAIRS {
            return MAX_STEPS + 1;
        }
        let mut sum = own(table, value);
        let targets = self
            .schemas
            .targets(table)
            .into_iter()
            .map(|(_, target)| target);
        for inner in targets.chain(SchemaIndex::in_place(table)) {
            sum = sum.saturating_add(self.count(inner, value));
        }
        match value {
            Value::Object(parts) => {
                for (name, part) in parts {
                    let named = table.get("properties").and_then(|all| all.get(name));
                    let patterns = table.get("patternProperties").and_then(Value::as_object);
                    let others = ["additionalProperties", "unevaluatedProperties"]
                        .iter()
                        .filter_map(|name| table.get(*name));
                    let all = named.into_iter().chain(others);
                    for inner in all.chain(patterns.into_iter().flat_map(Map::values)) {
                        sum = sum.saturating_add(self.count(inner, part));
                    }
                }
            }
            Value::Array(parts) => {
                const KEYWORDS: [&str; 5] = [
                    "items",
                    "prefixItems",
                    "additionalItems",
                    "unevaluatedItems",
                    "contains",
                ];
                for (index, part) in parts.iter().enumerate() {
                    for inner in KEYWORDS.iter().filter_map(|name| table.get(*name)) {
                        let inner = match inner {
                            Value::Array(list) => list.get(index),
                            inner => Some(inner),
                        };
                        if let Some(inner) = inner {
                            sum = sum.saturating_add(self.count(inner, part));
                        }
                    }
                }
            }
            _ => {}
        }
        self.known.insert(pair, sum);
        sum
    }
}

/// Returns the cost of applying the schema to the value, excluding subschemas.
fn own(table: &Map<String, Value>, value: &Value) -> u64 {
    let choices = table
        .get("enum")
        .and_then(Value::as_array)
        .map_or(0, Vec::len);
    let names = value.as_object().map_or(0, Map::len);
    let per_name = ["patternProperties", "propertyNames"]
        .iter()
        .filter_map(|name| table.get(*name))
        .map(|patterns| patterns.as_object().map_or(1, Map::len))
        .sum::<usize>();
    let text = match (table.contains_key("pattern"), value.as_str()) {
        (true, Some(text)) => PATTERN_COST + (text.len() / PATTERN_BYTES_PER_STEP) as u64,
        _ => 0,
    };
    1 + choices as u64 + (names as u64).saturating_mul(per_name as u64) * PATTERN_COST + text
}
