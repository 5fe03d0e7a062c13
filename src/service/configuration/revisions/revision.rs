//! Defines a revision, and combines the parts of two revisions.

use std::sync::Arc;

use kubesup_render::package::{BasePackage, Package};
use kubesup_rollout::ConfigMapSnapshot;
use kubesup_state::{Inputs, Part, Parts, RevisionId};

use crate::config_maps;

/// The content of the ConfigMaps and Secrets, together with the local files.
#[derive(Debug, Clone)]
pub(crate) struct Revision {
    pub(crate) inputs: Arc<Inputs>,
    pub(crate) base: BasePackage,
}

impl Revision {
    pub(crate) fn id(&self) -> &RevisionId {
        &self.inputs.revision
    }

    /// Returns whether both revisions render the same files.
    pub(crate) fn has_same_content(&self, other: &Revision) -> bool {
        self.id() == other.id() && self.base == other.base
    }

    /// Returns the package without `user.toml`.
    pub(super) fn package(&self) -> Option<Package> {
        let package = self.base.as_deref().ok()?;
        Some(Package {
            user_toml: None,
            ..package.clone()
        })
    }

    pub(super) fn changes(&self, newer: &Revision) -> Parts {
        let mut parts = Parts::new();
        if !Arc::ptr_eq(&self.inputs, &newer.inputs) {
            parts = self.inputs.sources.changes(&newer.inputs.sources);
        }
        parts.extend((self.base != newer.base).then_some(Part::Local));
        parts
    }

    /// Returns a copy in which these parts come from `other`.
    pub(super) fn with(&self, other: &Revision, parts: &Parts) -> Revision {
        if self.changes(other).is_subset(parts) {
            return other.clone();
        }
        let sources = self.inputs.sources.with(&other.inputs.sources, parts);
        let local = if parts.contains(&Part::Local) {
            other
        } else {
            self
        };
        Revision {
            inputs: if sources == self.inputs.sources {
                Arc::clone(&self.inputs)
            } else {
                Arc::new(sources.into())
            },
            base: local.base.clone(),
        }
    }

    /// Returns whether both revisions refer to the same named ConfigMaps, whatever their content.
    pub(super) fn has_same_names(&self, other: &Revision) -> bool {
        let own = &self.inputs.sources.references;
        let theirs = &other.inputs.sources.references;
        own == theirs || config_maps::names(own) == config_maps::names(theirs)
    }

    /// Returns a copy with the named ConfigMaps of `other`. Other names come with the annotations of `other`.
    pub(super) fn with_config_maps_of(&self, other: &Revision) -> Revision {
        let mut parts = self.changes(other);
        if self.has_same_names(other) {
            parts.retain(Part::is_named_config_map);
        } else {
            let references = &self.inputs.sources.references;
            parts.retain(|part| {
                part.is_named_config_map() || (*part != Part::Local && !references.covers(part))
            });
        }
        if parts.is_empty() {
            return self.clone();
        }
        self.with(other, &parts)
    }

    /// Returns a copy with the named ConfigMaps of a snapshot. Shares the objects and the inputs of `known` revisions.
    pub(super) fn with_snapshot(
        &self,
        snapshot: &ConfigMapSnapshot,
        known: [Option<&Revision>; 4],
    ) -> Revision {
        if config_maps::contains(&self.inputs.sources, snapshot) {
            return self.clone();
        }
        let mut sources = self.inputs.sources.clone();
        let known_sources = known.map(|it| it.map(|it| &it.inputs.sources));
        config_maps::replace(&mut sources, snapshot, &known_sources);
        let mut known = known.into_iter().flatten();
        let inputs = match known.find(|it| it.inputs.sources == sources) {
            Some(same) => Arc::clone(&same.inputs),
            None => Arc::new(sources.into()),
        };
        let base = self.base.clone();
        Revision { inputs, base }
    }
}
