//! Owns the answer to where each value of the configuration came from, and so to what may be shown of it. Never merges.

use std::collections::HashMap;

use serde_json::{Map, Value};

use super::tables::merge_fitting;
use super::{Layer, Layers, Origin};
use crate::package::document::as_table;
use crate::package::taint::Taint;
use crate::package::way::{Way, dotted, split};
use kubesup_state::Sensitivity;

/// One leaf of the configuration: a scalar, an array, a TOML datetime or an empty table.
#[derive(Debug, Clone, PartialEq)]
pub struct Leaf<'a> {
    /// Its dotted path; parts that are not plain are quoted as in TOML.
    pub path: String,
    /// The same as a JSON pointer.
    pub pointer: String,
    /// Its value.
    pub value: &'a Value,
    /// The layer that it came from: `/package/default.toml`, `ConfigMap shop/demo-config, key app.toml`.
    pub origin: String,
    /// Whether the value may be shown.
    pub sensitivity: Sensitivity,
}

impl Layers {
    /// Every leaf with the layer that it came from, in the order of `cfg`.
    pub fn explain(&self) -> Vec<Leaf<'_>> {
        self.explain_first(usize::MAX)
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        let cfg = self.cfg.as_object().into_iter();
        cfg.flat_map(Map::values).map(count).sum()
    }

    /// The first ones, at most so many.
    pub fn explain_first(&self, most: usize) -> Vec<Leaf<'_>> {
        let mut leaves = Vec::new();
        let tables: Vec<_> = self
            .stack
            .iter()
            .map(|layer| (layer, &layer.table))
            .collect();
        if let Some(cfg) = self.cfg.as_object() {
            explain(cfg, &tables, &Way::default(), most, &mut leaves);
        }
        leaves
    }

    /// The highest layer that has something at this pointer; `None` for the top, which all layers have, and for nothing.
    pub fn origin_of(&self, pointer: &str) -> Option<String> {
        let (first, rest) = split(pointer)?;
        let has = |layer: &&Layer| {
            let value = layer.table.get(&first);
            value.and_then(|value| value.pointer(rest)).is_some()
        };
        let layer = self.stack.iter().rev().find(has)?;
        Some(layer.origin.describe(&dotted(pointer)))
    }

    /// What ConfigMaps and Secrets say, without the layers below them; `None` when none of them says anything.
    pub fn applied(&self) -> Option<Value> {
        let is_applied = |layer: &&Layer| !matches!(layer.origin, Origin::Named(_));
        let mut layers = self.stack.iter().filter(is_applied);
        let mut applied = layers.next()?.table.clone();
        for layer in layers {
            merge_fitting(&mut applied, &layer.table);
        }
        Some(Value::Object(applied))
    }

    /// Where values of Secrets are.
    pub fn taint(&self) -> Taint {
        // Most have none: that is known without a walk.
        if self
            .stack
            .iter()
            .all(|layer| layer.sensitivity == Sensitivity::Public)
        {
            return Taint::default();
        }
        let leaves = self.explain().into_iter();
        leaves
            .filter(|leaf| leaf.sensitivity == Sensitivity::Secret)
            .map(|leaf| leaf.pointer)
            .collect()
    }
}

/// A leaf came from the highest layer that has its path: a layer above that replaced a part of the path would have
/// removed the leaf. Takes time by the size of the layers, however many they are.
fn explain<'a>(
    table: &'a Map<String, Value>,
    layers: &[(&'a Layer, &'a Map<String, Value>)],
    way: &Way,
    most: usize,
    leaves: &mut Vec<Leaf<'a>>,
) {
    let mut having: HashMap<&str, Vec<(&'a Layer, &'a Value)>> = HashMap::new();
    for (layer, table) in layers {
        for (key, value) in *table {
            having.entry(key).or_default().push((layer, value));
        }
    }
    for (key, value) in table {
        if leaves.len() >= most {
            return;
        }
        let way = way.down(key);
        let having = having.remove(key.as_str()).unwrap_or_default();
        match as_table(value) {
            Some(inner) if !inner.is_empty() => {
                let below: Vec<_> = having
                    .iter()
                    .filter_map(|(layer, value)| Some((*layer, as_table(value)?)))
                    .collect();
                explain(inner, &below, &way, most, leaves);
            }
            _ => {
                let layer = having.last().map(|(layer, _)| *layer);
                leaves.push(Leaf {
                    origin: layer
                        .map(|layer| layer.origin.describe(&way.path))
                        .unwrap_or_default(),
                    sensitivity: layer.map(|layer| layer.sensitivity).unwrap_or_default(),
                    path: way.path,
                    pointer: way.pointer,
                    value,
                });
            }
        }
    }
}

/// The leaves of a value.
fn count(value: &Value) -> usize {
    match as_table(value) {
        Some(inner) if !inner.is_empty() => inner.values().map(count).sum(),
        _ => 1,
    }
}
