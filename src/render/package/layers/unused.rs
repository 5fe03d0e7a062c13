//! Finds the keys that have no default and that no template reads. Such a key is usually misspelled.

use std::collections::BTreeSet;

use kubesup_settings::keys::did_you_mean;
use kubesup_settings::{Key, truncate};
use kubesup_state::{Part, Sensitivity, Sources};
use serde_json::{Map, Value};

use super::{Layer, Layers, Origin};
use crate::package::document::as_table;
use crate::package::location::Location;
use crate::package::value_path::ValuePath;
use crate::package::{Package, exports};

/// The maximum number of unused keys, and of overridden keys, that kubesup examines in one configuration.
///
/// At the limit, further keys are reported after these have been fixed.
pub(super) const MAX_KEYS: usize = 10;

/// The maximum number of names with which kubesup compares an unused key. Every render repeats the comparison.
const MAX_CANDIDATES: usize = 1_000;

/// The length in bytes of the longest key that kubesup compares. The time of a comparison is quadratic.
const MAX_COMPARED_BYTES: usize = 64;

type Table = Map<String, Value>;

/// A key that has no effect on the rendered files. Displays as a one-line warning, without the value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{origin}: {path} has no default, and no template reads it; {}",
    nearest.as_ref().map_or_else(
        || "use it in a template, or remove it".to_owned(),
        |nearest| format!("did you mean {nearest}?"),
    )
)]
pub struct UnusedKey {
    /// The file, the variable or the key that sets the value.
    pub origin: Location,
    path: String,
    nearest: Option<String>,
}

impl Layers {
    /// Returns the first unused keys. `reads` has the paths in `cfg` that the templates of the package can read.
    pub(crate) fn unused_keys<'a>(
        &self,
        package: &Package,
        sources: &Sources,
        reads: impl Iterator<Item = &'a Vec<String>>,
    ) -> Vec<UnusedKey> {
        let mut reads: Vec<&[String]> = reads.map(Vec::as_slice).collect();
        if reads.is_empty() && package.config.is_empty() {
            // The program can only get its values from the HTTP API.
            return Vec::new();
        }
        let exported = exports::paths(&package.metadata.exports, &self.cfg);
        reads.extend(exported.iter().map(Vec::as_slice));
        reads.sort_unstable();

        let mut layers = self.stack.iter();
        let defaults = package.default_toml.as_ref().and_then(|_| layers.next());
        let root = Level {
            path: ValuePath::default(),
            depth: 0,
            defaults: defaults.map(|layer| &layer.table),
            reads: &reads,
        };
        let mut search = Search {
            reads: &reads,
            examined: 0,
            found: Vec::new(),
        };
        let shared = objects_with_other_uses(sources);
        for layer in layers {
            match &layer.origin {
                Origin::Document { object, .. } | Origin::Keys { object }
                    if shared.contains(object) => {}
                _ => search.visit(layer, &layer.table, &root),
            }
        }
        search.found
    }
}

/// Returns the objects whose keys also reach the program as files or variables.
fn objects_with_other_uses(sources: &Sources) -> BTreeSet<String> {
    let references = sources.references.iter();
    references
        .filter(|(setting, ..)| !matches!(*setting, Key::Config | Key::Secrets))
        .map(|(_, kind, object)| sources.name(&Part::named(kind, &object.name)))
        .collect()
}

/// The defaults and the reads at one path of the configuration.
struct Level<'a> {
    path: ValuePath,
    /// The number of keys in `path`.
    depth: usize,
    defaults: Option<&'a Table>,
    /// The reads that start with `path`, in sorted order.
    reads: &'a [&'a [String]],
}

impl<'a> Level<'a> {
    fn is_fully_read(&self) -> bool {
        self.reads
            .first()
            .is_some_and(|read| read.len() == self.depth)
    }

    /// Returns the reads that continue with this key.
    fn reads_of(&self, key: &String) -> &'a [&'a [String]] {
        let (reads, key) = (self.reads, Some(key));
        let start = reads.partition_point(|read| read.get(self.depth) < key);
        let end = reads.partition_point(|read| read.get(self.depth) <= key);
        reads.get(start..end).unwrap_or_default()
    }

    /// Returns the known key at this path that resembles `key`.
    fn similar(&self, key: &str) -> Option<&'a str> {
        if key.len() > MAX_COMPARED_BYTES {
            return None;
        }
        let (reads, depth) = (self.reads, self.depth);
        let read = reads.iter().filter_map(move |read| read.get(depth));
        let defaults = self.defaults.into_iter().flat_map(Map::keys);
        let names = defaults.chain(read).take(MAX_CANDIDATES);
        did_you_mean(key, names.map(String::as_str))
    }
}

struct Search<'a> {
    /// All reads.
    reads: &'a [&'a [String]],
    examined: usize,
    found: Vec<UnusedKey>,
}

impl Search<'_> {
    fn visit(&mut self, layer: &Layer, table: &Table, level: &Level<'_>) {
        if level.is_fully_read() {
            return;
        }
        for (key, value) in table {
            if self.examined == MAX_KEYS {
                return;
            }
            let default = level.defaults.and_then(|defaults| defaults.get(key));
            let reads = level.reads_of(key);
            if default.is_none() && reads.is_empty() {
                self.examined += 1;
                let similar = level.similar(key);
                // An operator often generates a Secret with more keys than one client needs.
                let is_typo = similar.is_some_and(|similar| !table.contains_key(similar));
                if layer.sensitivity == Sensitivity::Public || is_typo {
                    let path = level.path.child(key);
                    let similar = similar.map(|similar| level.path.child(similar));
                    let nearest = self.in_other_table(key).or(similar);
                    self.found.push(UnusedKey {
                        origin: layer.origin.locate(&first_leaf(&path, value).path),
                        path: truncate::line(&path.path),
                        nearest: nearest.map(|nearest| truncate::line(&nearest.path)),
                    });
                }
            } else if let Some(inner) = as_table(value) {
                let level = Level {
                    path: level.path.child(key),
                    depth: level.depth + 1,
                    defaults: default.and_then(as_table),
                    reads,
                };
                self.visit(layer, inner, &level);
            }
        }
    }

    /// Returns a read that ends in this key. In TOML, a line that is appended to a file belongs to its last table.
    fn in_other_table(&self, key: &String) -> Option<ValuePath> {
        let read = self.reads.iter().find(|read| read.last() == Some(key))?;
        let keys = read.iter();
        Some(keys.fold(ValuePath::default(), |path, key| path.child(key)))
    }
}

/// Returns the path of the first leaf in a value, which is the name of a dotted key.
fn first_leaf(path: &ValuePath, value: &Value) -> ValuePath {
    match as_table(value).and_then(|table| table.iter().next()) {
        Some((key, value)) => first_leaf(&path.child(key), value),
        None => path.clone(),
    }
}
