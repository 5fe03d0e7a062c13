//! Builds the merge patches that change the state object.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::history::{self, Addition, Origin, StoredData};
use crate::summary::annotated_phase;
use crate::{
    ConfigMapRevision, Group, PHASE_ANNOTATION, RolloutState, STATE_ANNOTATION, WAVES_ANNOTATION,
};

/// A compare-and-swap of the state object, which changes the state and the stored copies together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Patch {
    pub(crate) version: String,
    pub(crate) state: Box<RolloutState>,
    pub(crate) addition: Option<Addition>,
    /// The keys of `binaryData` to replace or remove.
    data: BTreeMap<String, Option<Vec<u8>>>,
    /// Whether the waves annotation changes. The patch of a small group never mentions it otherwise.
    changes_waves: bool,
}

impl Patch {
    /// Returns the patch that replaces `previous`, which was read at the `resourceVersion` `version`, with `next`.
    pub fn new(version: &str, previous: &RolloutState, next: RolloutState) -> Patch {
        Patch::storing(version, previous, next, None)
    }

    /// Returns a patch that also stores this copy of the stable revision.
    pub(crate) fn storing(
        version: &str,
        previous: &RolloutState,
        next: RolloutState,
        copy: Option<ConfigMapRevision>,
    ) -> Patch {
        let addition = next.group.as_ref().and_then(|group| {
            let before = previous.group.as_ref();
            let previous = before
                .filter(|it| it.config_maps == group.config_maps)
                .map(|it| it.stable);
            (copy.is_some() || previous != Some(group.stable)).then_some(Addition {
                revision: group.stable,
                copy,
                previous,
                superseded: Vec::new(),
            })
        });
        Patch {
            version: version.to_owned(),
            changes_waves: next.waves != previous.waves,
            state: Box::new(next),
            addition,
            data: BTreeMap::new(),
        }
    }

    /// Also stores the revisions that precede a new stable revision, and that the history lacks. The writer's program
    /// has loaded `edits` since the previous stable revision, and `all` since its start. Both have the oldest first.
    pub(crate) fn store_predecessors<'a>(
        &mut self,
        edits: &'a [ConfigMapRevision],
        all: impl Iterator<Item = &'a ConfigMapRevision>,
    ) {
        let Some(addition) = &mut self.addition else {
            return;
        };
        let mut loaded: Vec<_> = match addition.previous {
            Some(_) => edits.to_vec(),
            None => all.cloned().collect(),
        };
        loaded.dedup();
        let position = loaded.iter().rposition(|it| it.id() == addition.revision);
        loaded.truncate(position.unwrap_or(loaded.len()));
        addition.superseded = loaded;
    }

    /// Returns the `resourceVersion` that the patch requires.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Returns the group if the patch stores its stable revision. Call [`Patch::with_data`] before you send such a patch.
    pub fn stores(&self) -> Option<&Group> {
        self.addition.as_ref().and(self.state.group.as_ref())
    }

    /// Adds the changes to the [`history`]. `data` is the `binaryData` at the patch's version.
    #[must_use]
    pub fn with_data(mut self, data: &StoredData, origin: Origin) -> Patch {
        let (Some(addition), Some(group)) = (&self.addition, &mut self.state.group) else {
            return self;
        };
        let started = group.starts.last;
        let next = history::add(data, addition, origin, started);
        let is_kept = |id| history::entries(&next).iter().any(|it| it.revision == id);
        group.starts.is_last_discarded =
            started.is_some_and(|it| it != group.stable && !is_kept(it));
        self.data = data.keys().map(|key| (key.clone(), None)).collect();
        for (key, value) in next {
            if data.get(&key) == Some(&value) {
                self.data.remove(&key);
            } else {
                self.data.insert(key, Some(value));
            }
        }
        self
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
        let encode = |value: &Option<Vec<u8>>| json!(value.as_ref().map(|it| STANDARD.encode(it)));
        let data: Map<_, _> = (self.data.iter())
            .map(|(key, value)| (key.clone(), encode(value)))
            .collect();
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
