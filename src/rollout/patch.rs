//! Builds the merge patches that change the state object.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::summary::annotated_phase;
use crate::{
    ConfigMapRevision, ConfigMapRevisionId, PHASE_ANNOTATION, RolloutState, STATE_ANNOTATION,
    WAVES_ANNOTATION, stored_copy_key,
};

/// A compare-and-swap of the state object, which changes the state and the stored copy together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Patch {
    pub(crate) version: String,
    pub(crate) state: Box<RolloutState>,
    pub(crate) store: Option<ConfigMapRevision>,
    pub(crate) remove: Option<ConfigMapRevisionId>,
    /// Whether the waves annotation changes. The patch of a small group never mentions it otherwise.
    changes_waves: bool,
}

impl Patch {
    /// Returns the patch that replaces `previous`, which was read at the `resourceVersion` `version`, with `next`.
    pub fn new(version: &str, previous: &RolloutState, next: RolloutState) -> Patch {
        let stored = previous.stored_revision();
        let remove = stored.filter(|old| Some(*old) != next.stored_revision());
        Patch {
            version: version.to_owned(),
            changes_waves: next.waves != previous.waves,
            state: Box::new(next),
            store: None,
            remove,
        }
    }

    /// Returns the body of an `application/merge-patch+json` request. The duration depends on the stored copy's size.
    pub fn to_json(&self) -> Value {
        let waves = self.state.large().map(|(_, waves)| waves);
        let phase = match waves {
            Some(waves) => Some(waves.overview.phase),
            None => annotated_phase(&self.state),
        };
        let mut annotations = Map::new();
        annotations.insert(STATE_ANNOTATION.to_owned(), self.state.to_json().into());
        annotations.insert(
            PHASE_ANNOTATION.to_owned(),
            phase.map(|it| it.to_string()).into(),
        );
        if self.changes_waves {
            let text = waves.map(|waves| json!(waves).to_string());
            annotations.insert(WAVES_ANNOTATION.to_owned(), text.into());
        }
        let metadata = json!({"resourceVersion": self.version, "annotations": annotations});
        let removed = self.remove.iter();
        let mut data: Map<_, _> = removed
            .map(|old| (stored_copy_key(*old), Value::Null))
            .collect();
        if let Some(copy) = &self.store {
            let encoded = STANDARD.encode(copy.encode());
            data.insert(stored_copy_key(copy.id()), encoded.into());
        }
        if self.state.group.is_none() {
            // After a reset, the keys of the old stored copies are unknown.
            json!({"metadata": metadata, "binaryData": null})
        } else if data.is_empty() {
            json!({"metadata": metadata})
        } else {
            json!({"metadata": metadata, "binaryData": data})
        }
    }
}
