//! Owns the merge of the configuration layers into the one value that templates see as `cfg`; what is below it says which
//! layer each leaf came from. Never decides whether a configuration goes into force, and never reads a file.

mod explain;
mod tables;

use serde_json::{Map, Value};

use super::document::parse::ParseError;
use super::document::{Documents, Format, parse, scalars};
pub use super::document::{Layer, LayerError, Origin};
use super::{Package, Source};
pub use explain::Leaf;
use kubesup_state::{Document, Sensitivity};
#[cfg(test)]
pub(crate) use tables::merge_tables;
pub use tables::{MAX_MERGE_DEPTH, TooDeep};
use tables::{fits, merge_fitting};

/// Bytes of the paths of all values, as `kubesup config --explain` prints them.
///
/// Limit: a hundred times the largest configuration seen; where a value came from is kept by its path.
/// At it: the change is rejected.
const PATHS: usize = 64 * 1024 * 1024;

/// The merged configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct Layers {
    /// The merged configuration, always an object; its keys are in the order of their first occurrence.
    pub cfg: Value,
    stack: Vec<Layer>,
}

/// Merges `default.toml`, the environment, `user.toml`, and the ConfigMaps and Secrets in their order. Returns every problem at once.
pub fn merge(package: &Package, world_config: &[Document]) -> Result<Layers, Vec<LayerError>> {
    let mut layers = Layers::default();
    let mut errors = Vec::new();
    if let Some(source) = &package.default_toml {
        errors.extend(layers.lay_toml(source).err());
    }
    for source in &package.variables {
        errors.extend(layers.lay_variable(source).err());
    }
    if let Some(source) = &package.user_toml {
        errors.extend(layers.lay_toml(source).err());
    }
    for document in world_config {
        errors.extend(layers.lay_object(document));
    }
    if errors.is_empty() && crate::package::way::bytes(&layers.cfg) > PATHS {
        errors.push(LayerError {
            object: "all layers together".to_owned(),
            key: None,
            position: None,
            reason: format!(
                "the paths of its values are longer than {} MiB together; shorten the names of tables that have many values",
                PATHS / 1024 / 1024
            ),
        });
    }
    if errors.is_empty() {
        Ok(layers)
    } else {
        Err(errors)
    }
}

impl Default for Layers {
    fn default() -> Self {
        Self {
            cfg: Value::Object(Map::new()),
            stack: Vec::new(),
        }
    }
}

impl Layers {
    /// Lays a TOML text over what is there.
    pub fn lay_toml(&mut self, source: &Source) -> Result<(), LayerError> {
        let table = parse(Format::Toml, &source.text).map_err(|error| LayerError {
            object: source.origin.clone(),
            key: None,
            position: error.position,
            reason: error.reason,
        })?;
        self.lay(Layer {
            origin: Origin::Named(source.origin.clone()),
            sensitivity: Sensitivity::Public,
            table,
        })
    }

    /// Lays the text of a variable over what is there: TOML, else JSON, as in Habitat.
    pub fn lay_variable(&mut self, source: &Source) -> Result<(), LayerError> {
        let table = parse(Format::Toml, &source.text).or_else(|as_toml| {
            parse(Format::Json, &source.text).map_err(|as_json| LayerError {
                object: source.origin.clone(),
                key: None,
                position: None,
                reason: format!(
                    "it is neither TOML ({}) nor JSON ({})",
                    placed(&as_toml),
                    placed(&as_json)
                ),
            })
        })?;
        self.lay(Layer {
            origin: Origin::Named(source.origin.clone()),
            sensitivity: Sensitivity::Public,
            table,
        })
    }

    /// Lays one ConfigMap over what is there: its documents, then its dotted keys. Returns its problems.
    pub fn lay_object(&mut self, document: &Document) -> Vec<LayerError> {
        let empty = Map::new();
        let mut documents = Documents::of(document);
        let mut errors = Vec::new();
        while let Some(layer) = documents.next_over(self.cfg.as_object().unwrap_or(&empty)) {
            errors.extend(self.lay(layer).err());
        }
        errors.extend(documents.problems());
        let (layer, problems) = scalars(document, self.cfg.as_object().unwrap_or(&empty));
        errors.extend(problems);
        errors.extend(layer.and_then(|layer| self.lay(layer).err()));
        errors
    }

    /// Lays one layer over what is there. A layer that nests too deep changes nothing.
    pub fn lay(&mut self, layer: Layer) -> Result<(), LayerError> {
        let empty = Map::new();
        let below = self.cfg.as_object().unwrap_or(&empty);
        if let Err(TooDeep { path }) = fits(below, &layer.table) {
            let (object, key) = match layer.origin {
                Origin::Named(object) => (object, None),
                Origin::Document { object, key } => (object, Some(key)),
                Origin::Keys { object } => (object, Some(path)),
            };
            let reason = format!(
                "maximum merge depth of {MAX_MERGE_DEPTH} exceeded: tables that several layers have may nest no deeper; flatten them"
            );
            return Err(LayerError {
                object,
                key,
                position: None,
                reason,
            });
        }
        // In place: a copy for each of thousands of documents would take time by their square.
        if let Some(cfg) = self.cfg.as_object_mut() {
            merge_fitting(cfg, &layer.table);
        }
        self.stack.push(layer);
        Ok(())
    }
}

/// A parser's reason with its place.
fn placed(error: &ParseError) -> String {
    match error.position {
        Some(position) => format!("{position}: {}", error.reason),
        None => error.reason.clone(),
    }
}

#[cfg(test)]
mod tests;
