//! Builds the merge patches that change the state object.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::{
    ConfigMapSnapshot, PHASE_ANNOTATION, STATE_ANNOTATION, SnapshotId, State, snapshot_key,
};

/// A compare-and-swap of the state object, which changes the state and the snapshot together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Patch {
    pub(crate) version: String,
    pub(crate) state: Box<State>,
    pub(crate) store: Option<ConfigMapSnapshot>,
    pub(crate) remove: Option<SnapshotId>,
}

impl Patch {
    /// Returns the patch that replaces `previous`, which was read at the `resourceVersion` `version`, with `next`.
    pub fn new(version: &str, previous: &State, next: State) -> Patch {
        let stored = previous.stored_revision();
        let remove = stored.filter(|old| Some(*old) != next.stored_revision());
        Patch {
            version: version.to_owned(),
            state: Box::new(next),
            store: None,
            remove,
        }
    }

    /// Returns the body of an `application/merge-patch+json` request. The duration depends on the snapshot's size.
    pub fn to_json(&self) -> Value {
        let phase = self
            .state
            .group
            .as_ref()
            .map(|group| group.phase().to_string());
        let annotations = json!({STATE_ANNOTATION: self.state.to_json(), PHASE_ANNOTATION: phase});
        let metadata = json!({"resourceVersion": self.version, "annotations": annotations});
        let removed = self.remove.iter();
        let mut data: Map<_, _> = removed
            .map(|old| (snapshot_key(*old), Value::Null))
            .collect();
        if let Some(snapshot) = &self.store {
            let encoded = STANDARD.encode(snapshot.encode());
            data.insert(snapshot_key(snapshot.revision()), encoded.into());
        }
        if self.state.group.is_none() {
            // After a reset, the keys of the old snapshots are unknown.
            json!({"metadata": metadata, "binaryData": null})
        } else if data.is_empty() {
            json!({"metadata": metadata})
        } else {
            json!({"metadata": metadata, "binaryData": data})
        }
    }
}
