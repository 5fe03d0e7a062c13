//! Merges the configuration layers into the `cfg` value for templates, and tracks the source layer of each leaf.

mod explain;
mod overridden;
mod tables;
mod unused;

pub use explain::Leaf;
use kubesup_state::{Document, Sensitivity};
pub use overridden::{OverriddenKey, Overrides};
use serde_json::{Map, Value};
use tables::check_depth;
#[cfg(test)]
pub(crate) use tables::merge_tables;
pub(crate) use tables::merge_unchecked;
pub use tables::{MAX_MERGE_DEPTH, TooDeep};
pub use unused::UnusedKey;

use super::document::parse::ParseError;
use super::document::{Documents, Format, parse, scalars, size};
pub use super::document::{Layer, LayerError, Origin};
use super::location::Location;
use super::{Package, Source};

/// The merged configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct Layers {
    /// The merged value, which is always an object. Keys are in order of first occurrence.
    pub cfg: Value,
    stack: Vec<Layer>,
    /// The estimated size of the stack in bytes.
    size: usize,
}

/// Merges `default.toml`, the environment, `user.toml`, and then the ConfigMaps and Secrets in order. Returns all
/// errors together.
pub fn merge(package: &Package, documents: &[Document]) -> Result<Layers, Vec<LayerError>> {
    let mut layers = Layers::default();
    let mut errors = Vec::new();
    if let Some(source) = &package.default_toml {
        errors.extend(layers.push_toml(source).err());
    }
    for (source, sensitivity) in &package.variables {
        errors.extend(layers.push_variable(source, *sensitivity).err());
    }
    if let Some(source) = &package.user_toml {
        errors.extend(layers.push_toml(source).err());
    }
    for document in documents {
        errors.extend(layers.push_object(document));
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
            size: 0,
        }
    }
}

impl Layers {
    /// Adds a TOML document as the top layer.
    pub fn push_toml(&mut self, source: &Source) -> Result<(), LayerError> {
        let table = parse(Format::Toml, &source.text).map_err(|error| LayerError {
            origin: source.origin.clone(),
            position: error.position,
            reason: error.marked_reason(),
        })?;
        self.push(Layer {
            origin: Origin::Named(source.origin.clone()),
            sensitivity: Sensitivity::Public,
            table,
        })
    }

    /// Adds an environment variable as the top layer. Tries TOML and then JSON, as Habitat does.
    pub fn push_variable(
        &mut self,
        source: &Source,
        sensitivity: Sensitivity,
    ) -> Result<(), LayerError> {
        let table = parse(Format::Toml, &source.text).or_else(|as_toml| {
            parse(Format::Json, &source.text).map_err(|as_json| LayerError {
                origin: source.origin.clone(),
                position: match sensitivity {
                    // The reason has the position for each format.
                    Sensitivity::Public => None,
                    Sensitivity::Secret => as_toml.position,
                },
                reason: match sensitivity {
                    Sensitivity::Public => format!(
                        "the value is neither TOML ({}) nor JSON ({})",
                        with_position(&as_toml),
                        with_position(&as_json)
                    ),
                    Sensitivity::Secret => {
                        "the value is neither TOML nor JSON (details are hidden for Secrets); fix the Secret that \
                         sets the variable"
                            .to_owned()
                    }
                },
            })
        })?;
        self.push(Layer {
            origin: Origin::Named(source.origin.clone()),
            sensitivity,
            table,
        })
    }

    /// Adds the documents of a ConfigMap or Secret, and then its dotted keys. Returns the errors.
    pub fn push_object(&mut self, document: &Document) -> Vec<LayerError> {
        let empty = Map::new();
        let mut documents = Documents::of(document);
        let mut errors = Vec::new();
        while let Some(layer) = documents.next_over(self.cfg.as_object().unwrap_or(&empty)) {
            errors.extend(self.push(layer).err());
        }
        errors.extend(documents.problems());
        let (layer, problems) = scalars(document, self.cfg.as_object().unwrap_or(&empty));
        errors.extend(problems);
        errors.extend(layer.and_then(|layer| self.push(layer).err()));
        errors
    }

    /// Adds a top layer. If the layer is too deep or too large, returns an error and makes no change.
    pub fn push(&mut self, layer: Layer) -> Result<(), LayerError> {
        let empty = Map::new();
        let below = self.cfg.as_object().unwrap_or(&empty);
        let total = self.size.saturating_add(size::of_table(&layer.table, 0));
        let error = match check_depth(below, &layer.table) {
            Err(TooDeep { path }) => Some((
                Some(path),
                format!(
                    "maximum merge depth of {MAX_MERGE_DEPTH} exceeded; flatten the tables that appear in several layers"
                ),
            )),
            Ok(()) => (total > size::MAX_SIZE).then(|| (None, size::TOO_LARGE.to_owned())),
        };
        if let Some((path, reason)) = error {
            let origin = match layer.origin {
                Origin::Named(location) => location,
                Origin::Document { object, key } => Location::key(&object, &key),
                Origin::Keys { object } => Location::Object {
                    name: object,
                    key: path,
                },
            };
            return Err(LayerError {
                origin,
                position: None,
                reason,
            });
        }
        self.size = total;
        // Merge in place. Copying for each document would take quadratic time.
        if let Some(cfg) = self.cfg.as_object_mut() {
            merge_unchecked(cfg, &layer.table);
        }
        self.stack.push(layer);
        Ok(())
    }
}

/// Formats a parse error with its position.
fn with_position(error: &ParseError) -> String {
    let reason = error.marked_reason();
    match error.position {
        Some(position) => format!("{position}: {reason}"),
        None => reason,
    }
}

#[cfg(test)]
mod tests;
