//! Determines the source layer of each configuration value, and whether the value must be redacted.

use std::collections::HashMap;

use kubesup_state::Sensitivity;
use serde_json::{Map, Value};

use super::tables::merge_unchecked;
use super::{Layer, Layers, Origin};
use crate::package::document::as_table;
use crate::package::redaction::SecretPaths;
use crate::package::value_path::ValuePath;

/// One leaf of the configuration: a scalar, an array, a TOML datetime or an empty table.
#[derive(Debug, Clone, PartialEq)]
pub struct Leaf<'a> {
    /// The dotted path. Segments are quoted where TOML requires quotes.
    pub path: String,
    /// The path as a JSON pointer.
    pub pointer: String,
    /// The value.
    pub value: &'a Value,
    /// The source layer, such as `/package/default.toml` or `ConfigMap shop/demo-config, key app.toml`.
    pub origin: String,
    /// Whether the value must be redacted.
    pub sensitivity: Sensitivity,
    /// The layers that set this path and their values, in order of increasing precedence.
    pub(super) layers: Vec<(&'a Layer, &'a Value)>,
}

impl Layers {
    /// Returns every leaf with its source layer, in the order of `cfg`.
    pub fn explain(&self) -> Vec<Leaf<'_>> {
        self.explain_first(usize::MAX)
    }

    /// Returns the number of leaves.
    pub fn count(&self) -> usize {
        let cfg = self.cfg.as_object().into_iter();
        cfg.flat_map(Map::values).map(count).sum()
    }

    /// Returns the first `limit` leaves.
    pub fn explain_first(&self, limit: usize) -> Vec<Leaf<'_>> {
        let mut leaves = Vec::new();
        let tables: Vec<_> = self
            .stack
            .iter()
            .map(|layer| (layer, &layer.table))
            .collect();
        if let Some(cfg) = self.cfg.as_object() {
            explain(cfg, &tables, &ValuePath::default(), limit, &mut leaves);
        }
        leaves
    }

    /// Merges only the ConfigMap and Secret layers. Returns `None` if no such layer exists.
    pub fn service_config(&self) -> Option<Value> {
        let is_applied = |layer: &&Layer| !matches!(layer.origin, Origin::Named(_));
        let mut layers = self.stack.iter().filter(is_applied);
        let mut service_config = layers.next()?.table.clone();
        for layer in layers {
            merge_unchecked(&mut service_config, &layer.table);
        }
        Some(Value::Object(service_config))
    }

    /// Returns the paths of the values that come from Secrets.
    pub fn secret_paths(&self) -> SecretPaths {
        // Skip the traversal in the common case without Secrets.
        if self
            .stack
            .iter()
            .all(|layer| layer.sensitivity == Sensitivity::Public)
        {
            return SecretPaths::default();
        }
        let leaves = self.explain().into_iter();
        leaves
            .filter(|leaf| leaf.sensitivity == Sensitivity::Secret)
            .map(|leaf| leaf.pointer)
            .collect()
    }
}

/// Attributes each leaf to the highest layer that has its path. A higher layer that replaced a parent would have
/// removed the leaf.
///
/// Runs in time linear in the total size of the layers.
fn explain<'a>(
    table: &'a Map<String, Value>,
    layers: &[(&'a Layer, &'a Map<String, Value>)],
    value_path: &ValuePath,
    limit: usize,
    leaves: &mut Vec<Leaf<'a>>,
) {
    let mut candidates: HashMap<&str, Vec<(&'a Layer, &'a Value)>> = HashMap::new();
    for (layer, table) in layers {
        for (key, value) in *table {
            candidates.entry(key).or_default().push((layer, value));
        }
    }
    for (key, value) in table {
        if leaves.len() >= limit {
            return;
        }
        let value_path = value_path.child(key);
        let candidates = candidates.remove(key.as_str()).unwrap_or_default();
        match as_table(value) {
            Some(inner) if !inner.is_empty() => {
                let children: Vec<_> = candidates
                    .iter()
                    .filter_map(|(layer, value)| Some((*layer, as_table(value)?)))
                    .collect();
                explain(inner, &children, &value_path, limit, leaves);
            }
            _ => {
                let layer = candidates.last().map(|(layer, _)| *layer);
                leaves.push(Leaf {
                    origin: layer
                        .map_or_default(|layer| layer.origin.locate(&value_path.path).to_string()),
                    sensitivity: layer.map_or_default(|layer| layer.sensitivity),
                    layers: candidates,
                    path: value_path.path,
                    pointer: value_path.pointer,
                    value,
                });
            }
        }
    }
}

/// Counts the leaves of a value.
fn count(value: &Value) -> usize {
    match as_table(value) {
        Some(inner) if !inner.is_empty() => inner.values().map(count).sum(),
        _ => 1,
    }
}
