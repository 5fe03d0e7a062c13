//! Delays the deletion of an optional or label-selected object, so that the object can return. All other objects and
//! the cluster state stay up to date in the meantime.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_state::{ClusterState, Inputs, ObservedState, Part, Parts};

/// How long the deletion of an optional or label-selected object takes to have an effect.
///
/// Deployment tools often replace an object by deleting and recreating it.
const DELAY: Duration = Duration::from_secs(5);

/// The objects that were deleted recently.
#[derive(Debug, Default)]
pub(super) struct DeletionDelay {
    /// The inputs that the service last received. They contain the deleted objects.
    published: Option<Arc<Inputs>>,
    /// When the deletion of each object takes effect.
    deadlines: BTreeMap<Part, Duration>,
    cached: Option<Substitution>,
}

/// A cluster state and its replacement. The service compares states by pointer, so each state is replaced only once.
#[derive(Debug)]
struct Substitution {
    original: Arc<ClusterState>,
    replacement: Arc<ClusterState>,
}

impl DeletionDelay {
    /// Adds the last version of each recently deleted object to the observed state.
    pub(super) fn apply(&mut self, observed: &mut ObservedState, now: Duration) {
        let Some(state) = observed.state.clone() else {
            return;
        };
        let previous = self.published.replace(Arc::clone(&state.inputs));
        let Some(previous) = previous else {
            return;
        };
        self.update_deadlines(&previous, &state.inputs, now);
        if self.deadlines.is_empty() {
            self.cached = None;
            return;
        }
        let deleted: Parts = self.deadlines.keys().cloned().collect();
        let sources = state.inputs.sources.with(&previous.sources, &deleted);
        let inputs = if sources == previous.sources {
            previous
        } else {
            Arc::new(sources.into())
        };
        observed.versions = inputs.sources.versions();
        observed.state = Some(self.with_inputs(state, &inputs));
        self.published = Some(inputs);
    }

    /// Returns when the next deletion takes effect, or `None` if no deletion is delayed.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.values().min().copied()
    }

    /// Starts the delay for each newly deleted object. Forgets the objects that have returned or whose delay has ended.
    fn update_deadlines(&mut self, previous: &Arc<Inputs>, latest: &Arc<Inputs>, now: Duration) {
        let earlier = std::mem::take(&mut self.deadlines);
        if Arc::ptr_eq(previous, latest) {
            return;
        }
        let latest = &latest.sources;
        for part in previous.sources.objects.keys() {
            // An object that the annotations no longer refer to is removed immediately.
            let is_deleted = !latest.objects.contains_key(part) && latest.references.covers(part);
            let deadline = earlier.get(part).copied().unwrap_or(now + DELAY);
            if is_deleted && now < deadline {
                self.deadlines.insert(part.clone(), deadline);
            }
        }
    }

    /// Returns a copy of the cluster state with these inputs.
    fn with_inputs(
        &mut self,
        original: Arc<ClusterState>,
        inputs: &Arc<Inputs>,
    ) -> Arc<ClusterState> {
        if let Some(cached) = &self.cached
            && Arc::ptr_eq(&cached.original, &original)
            && Arc::ptr_eq(&cached.replacement.inputs, inputs)
        {
            return Arc::clone(&cached.replacement);
        }
        let replacement = Arc::new(ClusterState {
            inputs: Arc::clone(inputs),
            ..ClusterState::clone(&original)
        });
        self.cached = Some(Substitution {
            original,
            replacement: Arc::clone(&replacement),
        });
        replacement
    }
}

#[cfg(test)]
mod tests {
    use kubesup_settings::{ObjectRef, ObjectSelector};
    use kubesup_state::{Object, References, Sources};

    use super::*;
    use crate::test_support::empty_state;

    /// Returns a state whose optional references are `names`. `objects` has the name and content of each ConfigMap.
    fn observed(names: &[&str], objects: &[(&str, &str)]) -> ObservedState {
        let references = names.iter().map(|name| ObjectRef {
            selector: ObjectSelector::Name((*name).into()),
            optional: true,
            directory: String::new(),
        });
        let objects = objects.iter().map(|(name, text)| {
            let object = Object {
                content: [("k".to_owned(), (*text).into())].into(),
                ..Object::default()
            };
            (Part::ConfigMap((*name).into()), Arc::new(object))
        });
        let sources = Sources {
            namespace: "shop".into(),
            references: Arc::new(References {
                config: references.collect(),
                ..References::default()
            }),
            objects: objects.collect(),
        };
        ObservedState {
            state: Some(Arc::new(ClusterState {
                inputs: Arc::new(sources.into()),
                ..empty_state()
            })),
            ..ObservedState::default()
        }
    }

    fn apply(
        delay: &mut DeletionDelay,
        mut observed: ObservedState,
        second: u64,
    ) -> Arc<ClusterState> {
        delay.apply(&mut observed, Duration::from_secs(second));
        observed.state.expect("a cluster state")
    }

    fn contents(state: &ClusterState) -> String {
        let documents = state.inputs.config.iter();
        documents
            .map(|document| String::from_utf8_lossy(&document.data["k"]))
            .collect()
    }

    #[test]
    fn deletion_takes_effect_after_5s_unless_object_returns() {
        let mut delay = DeletionDelay::default();
        for (second, objects, expected, deadline) in [
            (0, &[("a", "1"), ("b", "1")][..], "11", None),
            (1, &[("a", "1")], "11", Some(6)),
            (2, &[("a", "1"), ("b", "1")], "11", None),
            (3, &[("a", "2")], "21", Some(8)),
            (7, &[("a", "2")], "21", Some(8)),
            (8, &[("a", "2")], "2", None),
        ] {
            let state = apply(&mut delay, observed(&["a", "b"], objects), second);
            assert_eq!(contents(&state), expected, "{second}");
            assert_eq!(delay.next_deadline(), deadline.map(Duration::from_secs));
        }
    }

    #[test]
    fn removed_reference_takes_effect_immediately() {
        let mut delay = DeletionDelay::default();
        apply(
            &mut delay,
            observed(&["a", "b"], &[("a", "1"), ("b", "1")]),
            0,
        );
        let state = apply(&mut delay, observed(&["a"], &[("a", "1")]), 1);
        assert_eq!(contents(&state), "1");
        assert_eq!(delay.next_deadline(), None);
    }

    #[test]
    fn other_state_updates_while_deletion_waits() {
        let mut delay = DeletionDelay::default();
        apply(&mut delay, observed(&["a"], &[("a", "1")]), 1);
        let mut deleted = observed(&["a"], &[]);
        let first = apply(&mut delay, deleted.clone(), 1);
        assert!(Arc::ptr_eq(&first, &apply(&mut delay, deleted.clone(), 1)));

        let state = deleted.state.as_mut().expect("a cluster state");
        Arc::make_mut(state).pod.ip = "10.0.0.9".to_owned();
        let second = apply(&mut delay, deleted, 1);
        assert_eq!(second.pod.ip, "10.0.0.9");
        assert!(Arc::ptr_eq(&second.inputs, &first.inputs));
    }
}
