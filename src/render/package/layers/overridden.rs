//! Finds the values that have no effect because a higher layer overrides them.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use kubesup_settings::truncate;
use kubesup_state::Sensitivity;
use serde_json::Value;

use super::unused::MAX_KEYS;
use super::{Layer, Layers, Origin};
use crate::package::Package;
use crate::package::location::Location;
use crate::warning::RenderWarning;

/// The maximum number of overridden values that kubesup compares between two configurations.
///
/// At the limit, an edit of a further value causes no warning.
const MAX_OVERRIDES: usize = 1_000;

/// A key that hides the value of a lower layer. Displays as a one-line warning, without the values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{origin}: {path} overrides the value from {overridden}, which has no effect; unless you intend that, remove the \
     overriding key"
)]
pub struct OverriddenKey {
    /// The source of the value that is in effect.
    pub origin: Location,
    path: String,
    overridden: Location,
}

/// The overridden values of a configuration, except for its defaults, by the hash of their location and content.
#[derive(Debug, Clone, Default)]
pub struct Overrides(BTreeMap<u64, Override>);

#[derive(Debug, Clone)]
struct Override {
    key: OverriddenKey,
    /// The JSON pointer to the value in the merged configuration.
    pointer: String,
    kind: OverrideKind,
    hides_edit: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OverrideKind {
    /// A ConfigMap overrides a Secret.
    Secret,
    /// A dotted key overrides a document of its own object. `kubectl apply` and `kubectl diff` ignore a patched key.
    Patch,
    /// Any other override, which is usually intended.
    Overlay,
}

impl OverrideKind {
    fn of(top: &Layer, lower: &Layer) -> OverrideKind {
        let is_over_secret =
            (top.sensitivity, lower.sensitivity) == (Sensitivity::Public, Sensitivity::Secret);
        match (&top.origin, &lower.origin) {
            (Origin::Keys { .. } | Origin::Document { .. }, _) if is_over_secret => Self::Secret,
            (Origin::Keys { object: a }, Origin::Document { object: b, .. }) if a == b => {
                Self::Patch
            }
            _ => Self::Overlay,
        }
    }
}

impl Overrides {
    /// Marks the overrides that hide an edit. `cfg` is the merged configuration, and `previous` has the overrides and
    /// the configuration that it replaces. The mark of an overlay lasts until another edit has an effect.
    pub fn follow(&mut self, cfg: &Value, previous: Option<(&Overrides, &Value)>) {
        let is_same = previous.is_some_and(|(_, previous_cfg)| previous_cfg == cfg);
        for (id, it) in &mut self.0 {
            let is_patch = it.kind == OverrideKind::Patch;
            it.hides_edit = match previous.map(|(overrides, cfg)| (overrides.0.get(id), cfg)) {
                // A new Pod cannot determine which values its release has changed.
                None => is_patch,
                Some((Some(known), _)) => known.hides_edit && (is_patch || is_same),
                Some((None, before)) => before.pointer(&it.pointer) == cfg.pointer(&it.pointer),
            };
        }
    }

    /// Returns a warning for each of the first keys that hide a Secret or an edit.
    pub fn warnings(&self) -> impl Iterator<Item = RenderWarning> {
        let is_mistake = |it: &&Override| it.hides_edit || it.kind == OverrideKind::Secret;
        let mistakes = self.0.values().filter(is_mistake).take(MAX_KEYS);
        mistakes.map(|it| RenderWarning::OverriddenKey(it.key.clone()))
    }
}

impl Layers {
    /// Returns the values that a higher layer overrides with another value.
    pub(crate) fn overrides(&self, package: &Package) -> Overrides {
        let defaults = package.default_toml.as_ref().and(self.stack.first());
        let mut found = BTreeMap::new();
        // Skip the traversal in the common case of a single layer over the defaults.
        if self.stack.len() <= usize::from(defaults.is_some()) + 1 {
            return Overrides(found);
        }
        for leaf in self.explain() {
            let Some(((top, _), lower)) = leaf.layers.split_last() else {
                continue;
            };
            for (layer, value) in lower {
                let is_default = defaults.is_some_and(|it| it.origin == layer.origin);
                // The absence of a warning must not reveal that a value equals that of a Secret.
                let is_public = [top.sensitivity, layer.sensitivity] == [Sensitivity::Public; 2];
                if is_default || (is_public && *value == leaf.value) || found.len() == MAX_OVERRIDES
                {
                    continue;
                }
                let key = OverriddenKey {
                    origin: top.origin.locate(&leaf.path),
                    path: truncate::line(&leaf.path),
                    overridden: layer.origin.locate(&leaf.path),
                };
                let identity = (key.overridden.to_string(), &leaf.path, value);
                let id = BuildHasherDefault::<DefaultHasher>::new().hash_one(identity);
                let entry = Override {
                    key,
                    pointer: leaf.pointer.clone(),
                    kind: OverrideKind::of(top, layer),
                    hides_edit: false,
                };
                found.insert(id, entry);
            }
        }
        Overrides(found)
    }
}
