//! Owns how much a schema may ask for: how its references nest, and how many schemas a configuration is held against, before
//! anything is held against any. Never judges a value.

use std::collections::HashMap;

use serde_json::{Map, Value};

/// Bytes of a schema.
///
/// Limit: as large as a ConfigMap; the largest seen has 200 KB.
/// At it: the schema is rejected.
const LARGEST: usize = 1024 * 1024;

/// References of a schema.
///
/// Limit: each is compiled inside of the one that leads to it, on one stack.
/// At it: the schema is rejected.
const REFERENCES: usize = 500;

/// How deep references and `allOf`, `anyOf`, `oneOf`, `not`, `if` nest for one and the same value.
///
/// Limit: what was seen nests ten deep; a stack holds it for each level of a configuration.
/// At it: the schema is rejected.
const DEEPEST: usize = 50;

/// Schemas that the values of one configuration are held against, each time counted.
///
/// Limit: about a second of work.
/// At it: the change is rejected.
pub(super) const WORK: u64 = 5_000_000;

/// Pairs of a schema and a value that are looked at to count that.
///
/// Limit: some 30 MB while it is counted.
/// At it: the change is rejected, as for the schemas themselves.
const PAIRS: usize = 500_000;

/// A pattern counts as that many schemas, and as one more for each so many bytes of the text.
///
/// Not a limit: a cost.
const PATTERN: u64 = 100;
/// Not a limit: a cost.
const BYTES_OF_TEXT: usize = 64;

/// Why a schema asks for too much, in words.
pub(super) fn refuse(text: &str, schema: &Value) -> Option<String> {
    if text.len() > LARGEST {
        return Some(format!("it is larger than {} MiB", LARGEST / 1024 / 1024));
    }
    let places = Places::of(schema);
    if places.references > REFERENCES {
        return Some(format!("it has more than {REFERENCES} references"));
    }
    let mut heights = HashMap::new();
    let all = places.all.iter();
    let mut refused = all.filter_map(|place| places.height(place, 0, &mut heights).err());
    refused.next()
}

/// How many schemas the value and its parts are held against; beyond [`WORK`] it may be any larger number.
pub(super) fn work(schema: &Value, value: &Value) -> u64 {
    let mut account = Account {
        places: Places::of(schema),
        known: HashMap::new(),
    };
    account.count(schema, value)
}

/// The schemas of a file, and those that have names of their own.
struct Places<'a> {
    top: &'a Value,
    all: Vec<&'a Value>,
    named: HashMap<&'a str, &'a Value>,
    references: usize,
}

/// Keywords whose schemas see the same value as the schema that has them.
const IN_PLACE: [&str; 7] = ["allOf", "anyOf", "oneOf", "not", "if", "then", "else"];

/// The same, in tables by the name of a property.
const IN_PLACE_BY_NAME: [&str; 2] = ["dependentSchemas", "dependencies"];

const REFERENCE: [&str; 3] = ["$ref", "$dynamicRef", "$recursiveRef"];

impl<'a> Places<'a> {
    fn of(top: &'a Value) -> Self {
        let mut places = Places {
            top,
            all: Vec::new(),
            named: HashMap::new(),
            references: 0,
        };
        let mut left = vec![top];
        while let Some(place) = left.pop() {
            match place {
                Value::Object(table) => {
                    let own = ["$id", "$anchor", "$dynamicAnchor"];
                    let given = own.iter().filter_map(|key| table.get(*key)?.as_str());
                    places.named.extend(given.map(|name| (name, place)));
                    let references = REFERENCE.iter();
                    places.references +=
                        references.filter(|name| table.contains_key(**name)).count();
                    places.all.push(place);
                    left.extend(table.values());
                }
                Value::Array(list) => left.extend(list),
                _ => {}
            }
        }
        places
    }

    /// Where the references of this schema lead, with their texts.
    fn targets(&self, schema: &'a Map<String, Value>) -> Vec<(&'a str, &'a Value)> {
        let references = REFERENCE
            .iter()
            .filter_map(|name| schema.get(*name)?.as_str());
        let target = |reference: &'a str| {
            let target = match reference.strip_prefix('#') {
                Some(pointer) if pointer.is_empty() || pointer.starts_with('/') => {
                    self.top.pointer(pointer)
                }
                Some(name) => self.named.get(name).copied(),
                None => self.named.get(reference).copied(),
            };
            Some((reference, target?))
        };
        references.filter_map(target).collect()
    }

    /// Schemas that see the same value.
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

    /// How deep it nests for one value; an error when that has no end, or is too deep.
    fn height(
        &self,
        schema: &'a Value,
        above: usize,
        known: &mut HashMap<usize, Option<usize>>,
    ) -> Result<usize, String> {
        let Some(table) = schema.as_object() else {
            return Ok(0);
        };
        let too_deep = || format!("its references nest more than {DEEPEST} deep");
        if above > DEEPEST {
            return Err(too_deep());
        }
        if let Some(Some(height)) = known.get(&address(schema)) {
            return Ok(*height);
        }
        known.insert(address(schema), None);
        let mut height = 0;
        for (reference, target) in self.targets(table) {
            if known.get(&address(target)) == Some(&None) {
                return Err(format!("the reference {reference:?} leads in a circle"));
            }
            height = height.max(self.height(target, above + 1, known)?);
        }
        for inner in Self::in_place(table) {
            height = height.max(self.height(inner, above + 1, known)?);
        }
        if height >= DEEPEST {
            return Err(too_deep());
        }
        known.insert(address(schema), Some(height + 1));
        Ok(height + 1)
    }
}

/// Values of one tree are told apart by where they are.
fn address(value: &Value) -> usize {
    std::ptr::from_ref(value).addr()
}

struct Account<'a> {
    places: Places<'a>,
    known: HashMap<(usize, usize), u64>,
}

impl<'a> Account<'a> {
    fn count(&mut self, schema: &'a Value, value: &'a Value) -> u64 {
        let Some(table) = schema.as_object() else {
            return 1;
        };
        let pair = (address(schema), address(value));
        if let Some(known) = self.known.get(&pair) {
            return *known;
        }
        if self.known.len() >= PAIRS {
            return WORK + 1;
        }
        let mut sum = own(table, value);
        let targets = self
            .places
            .targets(table)
            .into_iter()
            .map(|(_, target)| target);
        for inner in targets.chain(Places::in_place(table)) {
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

/// What the schema itself costs for the value, without those in it.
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
        (true, Some(text)) => PATTERN + (text.len() / BYTES_OF_TEXT) as u64,
        _ => 0,
    };
    1 + choices as u64 + (names as u64).saturating_mul(per_name as u64) * PATTERN + text
}
