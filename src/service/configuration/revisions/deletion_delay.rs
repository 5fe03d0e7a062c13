//! Delays the deletion of an optional object, so that the object can return. All other objects and
//! the cluster state stay up to date in the meantime.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_state::{Inputs, Part, Parts};

/// How long the deletion of an optional object takes to have an effect.
///
/// Deployment tools often replace an object by deleting and recreating it.
const DELAY: Duration = Duration::from_secs(5);

/// The objects that were deleted recently.
#[derive(Debug, Default)]
pub(super) struct DeletionDelay {
    /// The last result. They contain the deleted objects.
    published: Option<Arc<Inputs>>,
    /// When the deletion of each object takes effect.
    deadlines: BTreeMap<Part, Duration>,
}

impl DeletionDelay {
    /// Returns the observed inputs with the last version of each recently deleted object.
    pub(super) fn apply(&mut self, observed: Arc<Inputs>, now: Duration) -> Arc<Inputs> {
        let inputs = match self.published.take() {
            Some(previous) => {
                self.update_deadlines(&previous, &observed, now);
                self.with_deleted(observed, previous)
            }
            None => observed,
        };
        self.published = Some(Arc::clone(&inputs));
        inputs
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

    fn with_deleted(&self, observed: Arc<Inputs>, previous: Arc<Inputs>) -> Arc<Inputs> {
        if self.deadlines.is_empty() {
            return observed;
        }
        let deleted: Parts = self.deadlines.keys().cloned().collect();
        let sources = observed.sources.with(&previous.sources, &deleted);
        if sources == previous.sources {
            previous
        } else {
            Arc::new(sources.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use kubesup_settings::ObjectRef;
    use kubesup_state::{Object, References, Sources};

    use super::*;

    /// Returns inputs whose optional references are `names`. `objects` has the name and content of each ConfigMap.
    fn observed(names: &[&str], objects: &[(&str, &str)]) -> Arc<Inputs> {
        let references = names.iter().map(|name| ObjectRef {
            name: (*name).into(),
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
        Arc::new(sources.into())
    }

    fn apply(delay: &mut DeletionDelay, observed: Arc<Inputs>, second: u64) -> Arc<Inputs> {
        delay.apply(observed, Duration::from_secs(second))
    }

    fn contents(inputs: &Inputs) -> String {
        let documents = inputs.config.iter();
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
    fn unchanged_inputs_are_shared_while_deletion_waits() {
        let mut delay = DeletionDelay::default();
        apply(&mut delay, observed(&["a"], &[("a", "1")]), 1);
        let first = apply(&mut delay, observed(&["a"], &[]), 1);
        let second = apply(&mut delay, observed(&["a"], &[]), 2);
        assert!(Arc::ptr_eq(&first, &second));
    }
}
