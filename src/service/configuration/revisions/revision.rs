//! Defines a revision, and combines the parts of two revisions.

use std::sync::Arc;

use kubesup_render::package::BasePackage;
use kubesup_rollout::{ConfigMapRevision, SecretsId};
use kubesup_state::{Inputs, Part, Parts, RevisionId};

use crate::config_maps;

/// The content of the ConfigMaps and Secrets, together with the local files.
#[derive(Debug, Clone)]
pub(crate) struct Revision {
    pub(crate) inputs: Arc<Inputs>,
    pub(crate) base: BasePackage,
    /// The ConfigMaps of `inputs`.
    pub(crate) config_maps: ConfigMapRevision,
    /// The names of the Secrets of `inputs`, and their ID.
    pub(crate) secret_names: Arc<[String]>,
    pub(crate) secrets: SecretsId,
}

impl Revision {
    pub(crate) fn new(inputs: Arc<Inputs>, base: BasePackage) -> Revision {
        let config_maps = config_maps::revision(&inputs.sources);
        let (secret_names, secrets) = config_maps::secrets(&inputs.sources);
        Revision {
            inputs,
            base,
            config_maps,
            secret_names,
            secrets,
        }
    }

    pub(crate) fn id(&self) -> &RevisionId {
        &self.inputs.revision
    }

    /// Returns whether both revisions render the same files.
    pub(crate) fn has_same_content(&self, other: &Revision) -> bool {
        self.id() == other.id() && self.base == other.base
    }

    pub(crate) fn changes(&self, newer: &Revision) -> Parts {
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
        let inputs = if sources == self.inputs.sources {
            Arc::clone(&self.inputs)
        } else {
            Arc::new(sources.into())
        };
        Revision::new(inputs, local.base.clone())
    }

    /// Returns whether both revisions refer to the same ConfigMaps, whatever their content.
    pub(crate) fn has_same_names(&self, other: &Revision) -> bool {
        let own = &self.inputs.sources.references;
        let theirs = &other.inputs.sources.references;
        own == theirs || config_maps::names(own) == config_maps::names(theirs)
    }

    /// Returns a copy with these ConfigMaps. Shares the objects and the inputs of `known` revisions.
    pub(super) fn with_config_maps(
        &self,
        config_maps: &ConfigMapRevision,
        known: [Option<&Revision>; 4],
    ) -> Revision {
        if self.config_maps == *config_maps {
            return self.clone();
        }
        let mut sources = self.inputs.sources.clone();
        let known_sources = known.map(|it| it.map(|it| &it.inputs.sources));
        config_maps::replace(&mut sources, config_maps, &known_sources);
        let mut known = known.into_iter().flatten();
        let inputs = match known.find(|it| it.inputs.sources == sources) {
            Some(same) => Arc::clone(&same.inputs),
            None => Arc::new(sources.into()),
        };
        Revision::new(inputs, self.base.clone())
    }
}
