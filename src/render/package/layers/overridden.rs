//! Finds the values that have no effect because a higher layer overrides them.

use kubesup_settings::truncate;
use kubesup_state::Sensitivity;

use super::unused::MAX_KEYS;
use super::{Layer, Layers, Leaf, Origin};
use crate::package::location::Location;

/// A key that hides the value of a lower layer. Displays as a one-line warning, without the values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{origin}: {path} overrides the value from {overridden}; set it in only one place")]
pub struct OverriddenKey {
    /// The source of the value that is in effect.
    pub origin: Location,
    path: String,
    overridden: Location,
}

impl Layers {
    /// Returns the first keys with which a ConfigMap overrides a Secret.
    pub(crate) fn overridden_secrets(&self) -> Vec<OverriddenKey> {
        let is_secret = |layer: &Layer| layer.sensitivity == Sensitivity::Secret;
        if !self.stack.iter().any(is_secret) {
            return Vec::new();
        }
        let overridden = |leaf: &Leaf<'_>| {
            let (top, lower) = leaf.layers.split_last()?;
            let secret = lower.iter().rfind(|layer| is_secret(layer))?;
            let is_config_map = !is_secret(top) && !matches!(top.origin, Origin::Named(_));
            is_config_map.then(|| OverriddenKey {
                origin: top.origin.locate(&leaf.path),
                path: truncate::line(&leaf.path),
                overridden: secret.origin.locate(&leaf.path),
            })
        };
        let leaves = self.explain();
        let keys = leaves.iter().filter_map(overridden);
        keys.take(MAX_KEYS).collect()
    }
}
