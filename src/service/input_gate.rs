//! Delays an incomplete change set. All other objects and the cluster state stay up to date in the meantime.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::names::CHANGE_SET;
use kubesup_state::{ClusterState, Inputs, ObservedState, Part, Parts, Sources};

/// The `kubesup.dev/change-set` annotation of each object.
type Values<'a> = BTreeMap<&'a Part, &'a str>;

/// The maximum number of objects that a message names.
///
/// A few names are enough to find the other objects.
const MAX_NAMED_OBJECTS: usize = 3;

/// How long the first start waits for an incomplete change set.
///
/// Applying several objects takes less time, and a longer wait could fail the liveness probe.
/// At the limit, kubesup loads the objects as they are.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason for a delay.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Wait {
    /// The objects that had this annotation value. `None` before the first start.
    ChangeSet(Option<String>),
}

/// Tracks the loaded inputs and the delays.
#[derive(Debug, Default)]
pub(super) struct InputGate {
    loaded: Option<Arc<Inputs>>,
    /// The end of each delay.
    waits: BTreeMap<Wait, Duration>,
    /// The last observed cluster state, and a cached copy that contains the loaded inputs instead.
    held: Option<(Arc<ClusterState>, Arc<ClusterState>)>,
}

impl InputGate {
    /// Replaces delayed objects with their previous versions. Returns a warning if the wait for a change set times out.
    pub(super) fn hold(
        &mut self,
        view: &mut ObservedState,
        timeout: Duration,
        now: Duration,
    ) -> Option<String> {
        let observed = Arc::clone(view.state.as_ref()?);
        let earlier = std::mem::take(&mut self.waits);
        let loaded = self.loaded.clone();
        if loaded
            .as_ref()
            .is_some_and(|it| Arc::ptr_eq(it, &observed.inputs))
        {
            return None;
        }
        let mut is_waiting = |wait: Wait, delay: Duration| {
            let until = earlier.get(&wait).copied().unwrap_or(now + delay);
            now < until && self.waits.insert(wait, until).is_none()
        };
        let latest = &observed.inputs.sources;
        let before = loaded.as_ref().map(|loaded| &loaded.sources);
        let mut held = Parts::new();
        let timeout = before.map_or(timeout.min(STARTUP_TIMEOUT), |_| timeout);
        let mut warning = None;
        for (previous, values) in incomplete_sets(before, latest) {
            let lag = describe_lag(latest, &values, previous);
            if is_waiting(Wait::ChangeSet(previous.map(str::to_owned)), timeout) {
                view.problems.push(format!(
                    "waiting for {lag}; loading the change set when it is complete, or after {timeout:?}"
                ));
                held.extend(values.into_keys().cloned());
            } else if !timeout.is_zero() {
                warning = Some(format!(
                    "timed out after {timeout:?} waiting for {lag}; loading the incomplete change set"
                ));
            }
        }
        if held.is_empty() {
            (self.loaded, self.held) = (Some(Arc::clone(&observed.inputs)), None);
        } else if let Some(loaded) = loaded {
            self.substitute(view, &observed, loaded, held);
        } else {
            // The startup settings are published together with the cluster state.
            (view.state, view.startup_settings) = (None, None);
        }
        warning
    }

    /// Returns when the next delay ends.
    pub(super) fn until(&self) -> Option<Duration> {
        self.waits.values().min().copied()
    }

    /// Publishes the observed state with the loaded versions of the held objects.
    fn substitute(
        &mut self,
        view: &mut ObservedState,
        observed: &Arc<ClusterState>,
        loaded: Arc<Inputs>,
        mut held: Parts,
    ) {
        let latest = &observed.inputs.sources;
        if held
            .iter()
            .any(|part| !loaded.sources.references.covers(part))
        {
            // A newly referenced object has no previous version.
            held.extend(
                latest
                    .changes(&loaded.sources)
                    .into_iter()
                    .filter(|part| !latest.references.covers(part)),
            );
            held.insert(Part::References);
        }
        let sources = latest.with(&loaded.sources, &held);
        let inputs = if sources == loaded.sources {
            loaded
        } else {
            Arc::new(sources.into())
        };
        let known = self.held.take().filter(|(from, shown)| {
            Arc::ptr_eq(from, observed) && Arc::ptr_eq(&shown.inputs, &inputs)
        });
        let (_, shown) = self.held.insert(known.unwrap_or_else(|| {
            let shown = ClusterState {
                inputs: Arc::clone(&inputs),
                ..ClusterState::clone(observed)
            };
            (Arc::clone(observed), Arc::new(shown))
        }));
        view.state = Some(Arc::clone(shown));
        view.versions = inputs.sources.versions();
        self.loaded = Some(inputs);
    }
}

fn values(sources: &Sources) -> Values<'_> {
    let objects = sources.objects.iter();
    objects
        .filter_map(|(part, object)| Some((part, object.change_set.as_deref()?)))
        .collect()
}

/// Returns the objects that had the same annotation value and now differ, by that value. Before the first start, the objects that the settings name form one change set.
fn incomplete_sets<'a>(
    before: Option<&'a Sources>,
    latest: &'a Sources,
) -> BTreeMap<Option<&'a str>, Values<'a>> {
    let mut now = values(latest);
    let mut sets: BTreeMap<Option<&str>, Values<'_>> = BTreeMap::new();
    match before {
        Some(before) => {
            for (part, previous) in values(before) {
                let value = now.remove(part);
                sets.entry(Some(previous))
                    .or_default()
                    .extend(value.map(|value| (part, value)));
            }
        }
        None => drop(
            sets.insert(
                None,
                now.extract_if(.., |part, _| !matches!(part, Part::Selected(..)))
                    .collect(),
            ),
        ),
    }
    sets.retain(|previous, set| {
        let mut distinct: BTreeSet<&str> = set.values().copied().collect();
        let is_incomplete = distinct.len() > 1;
        // An object that gets the annotation for the first time joins the change set with its value.
        distinct.retain(|value| previous.is_some_and(|previous| previous != *value));
        set.extend(now.iter().filter(|(_, value)| distinct.contains(*value)));
        is_incomplete
    });
    sets
}

/// Describes the objects that lag behind: those with the previous value, or otherwise the smallest group with equal
/// values.
fn describe_lag(sources: &Sources, values: &Values<'_>, previous: Option<&str>) -> String {
    let mut groups: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for (part, value) in values {
        groups.entry(value).or_default().insert(sources.name(part));
    }
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(value, names)| (Some(*value) != previous, names.len()));
    let [(value, late), (other_value, others), ..] = groups.as_slice() else {
        return String::new();
    };
    let names: Vec<&str> = late
        .iter()
        .take(MAX_NAMED_OBJECTS)
        .map(String::as_str)
        .collect();
    let more = match late.len().saturating_sub(MAX_NAMED_OBJECTS) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let other = others.first().map_or("", String::as_str);
    format!(
        "{}{more}: {CHANGE_SET} is {value:?}, but {other_value:?} on {other}",
        names.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use kubesup_settings::{ObjectRef, ObjectSelector};
    use kubesup_state::References;

    use super::*;
    use crate::test_support::empty_state;

    const S: Duration = Duration::from_secs(1);
    const TIMEOUT: Duration = Duration::from_secs(60);

    /// The name, content and annotation value of a ConfigMap.
    type Object = (&'static str, &'static str, &'static str);

    fn view(objects: &[Object]) -> ObservedState {
        let reference = |name: &str| ObjectRef {
            selector: ObjectSelector::Name(name.into()),
            optional: true,
            directory: String::new(),
        };
        let objects = objects.iter().map(|(name, text, value)| {
            let object = kubesup_state::Object {
                content: [("k".to_owned(), (*text).into())].into(),
                change_set: (!value.is_empty()).then(|| (*value).to_owned()),
                ..Default::default()
            };
            (Part::ConfigMap((*name).into()), Arc::new(object))
        });
        let sources = Sources {
            namespace: "shop".into(),
            references: Arc::new(References {
                config: ["a", "b", "c"].map(reference).into(),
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

    /// Returns the visible content after each step. `…` marks a wait and `!` marks a warning.
    fn shown(scenario: &[(u64, &[Object])]) -> Vec<String> {
        let mut edits = InputGate::default();
        let mut shown = Vec::new();
        for (second, objects) in scenario {
            let mut view = view(objects);
            let warning = edits.hold(&mut view, TIMEOUT, Duration::from_secs(*second));
            let inputs = view
                .state
                .iter()
                .map(|cluster_state| Arc::clone(&cluster_state.inputs));
            let texts: String = inputs
                .flat_map(|inputs| inputs.config.clone())
                .flat_map(|document| String::from_utf8(document.data["k"].to_vec()))
                .collect();
            let waits = if edits.until().is_some() { "…" } else { "" };
            let warned = if warning.is_some() { "!" } else { "" };
            shown.push(format!("{texts}{waits}{warned}"));
        }
        shown
    }

    #[test]
    fn change_set_loads_together_and_other_objects_immediately() {
        let first: &[_] = &[("a", "1", "r1"), ("b", "1", "r1"), ("c", "1", "")];
        for (scenario, expected) in [
            // The first update is held until the second arrives.
            (
                vec![
                    (0, first),
                    (1, &[("a", "2", "r2"), ("b", "1", "r1"), ("c", "1", "")]),
                    (2, &[("a", "2", "r2"), ("b", "2", "r2"), ("c", "1", "")]),
                ],
                vec!["111", "111…", "221"],
            ),
            // An object without the annotation is never delayed.
            (
                vec![
                    (0, first),
                    (1, &[("a", "1", "r1"), ("b", "1", "r1"), ("c", "2", "")]),
                    (2, &[("a", "2", "r2"), ("b", "1", "r1"), ("c", "3", "")]),
                    (3, &[("a", "1", "r1"), ("b", "1", "r1"), ("c", "3", "")]),
                ],
                vec!["111", "112", "113…", "113"],
            ),
            // The first start has no previous inputs.
            (
                vec![
                    (0, &[("a", "1", "r1"), ("b", "2", "r2")][..]),
                    (1, &[("a", "2", "r2"), ("b", "2", "r2")]),
                ],
                vec!["…", "22"],
            ),
            // After the timeout, an edit with the same annotation values does not wait again.
            (
                vec![
                    (0, first),
                    (1, &[("a", "2", "r2"), ("b", "1", "r1"), ("c", "1", "")]),
                    (40, &[("a", "3", "r3"), ("b", "1", "r1"), ("c", "1", "")]),
                    (61, &[("a", "3", "r3"), ("b", "1", "r1"), ("c", "1", "")]),
                    (62, &[("a", "4", "r3"), ("b", "1", "r1"), ("c", "1", "")]),
                ],
                vec!["111", "111…", "111…", "311!", "411"],
            ),
            // An object waits only for objects that had the same value.
            (
                vec![
                    (0, &[("a", "1", "x1"), ("b", "1", "x1")][..]),
                    (1, &[("a", "1", "x1"), ("b", "1", "x1"), ("c", "1", "y1")]),
                    (2, &[("a", "1", "x1"), ("b", "1", "x1"), ("c", "2", "y2")]),
                    (3, &[("a", "2", "x2"), ("b", "1", "x1"), ("c", "3", "y3")]),
                    (4, &[("a", "2", "x2"), ("b", "2", "x2"), ("c", "3", "y3")]),
                ],
                vec!["11", "111", "112", "113…", "223"],
            ),
            // Without the annotation, each edit loads separately.
            (
                vec![
                    (0, &[("a", "1", ""), ("b", "1", "")][..]),
                    (1, &[("a", "2", ""), ("b", "1", "")]),
                    (2, &[("a", "2", "r2"), ("b", "2", "")]),
                ],
                vec!["11", "21", "22"],
            ),
        ] {
            assert_eq!(shown(&scenario), expected, "{scenario:?}");
        }
    }

    #[test]
    fn message_names_lagging_objects_and_values() {
        let line = |before: &[Object], now: &[Object]| {
            let mut edits = InputGate::default();
            if !before.is_empty() {
                edits.hold(&mut view(before), TIMEOUT, S);
            }
            let mut view = view(now);
            edits.hold(&mut view, TIMEOUT, 2 * S);
            view.problems.concat()
        };
        let before = [("a", "1", "1"), ("b", "1", "1"), ("c", "1", "1")];
        let now = [("a", "2", "2"), ("b", "1", "1"), ("c", "1", "1")];
        assert_eq!(
            line(&before, &now),
            "waiting for ConfigMap shop/b, ConfigMap shop/c: kubesup.dev/change-set is \"1\", but \"2\" on \
             ConfigMap shop/a; loading the change set when it is complete, or after 60s"
        );
        assert!(line(&[], &now).starts_with("waiting for ConfigMap shop/a: "));
    }

    #[test]
    fn other_state_updates_while_change_set_waits() {
        let mut edits = InputGate::default();
        edits.hold(&mut view(&[("a", "1", "1"), ("b", "1", "1")]), TIMEOUT, S);
        let observed = view(&[("a", "2", "2"), ("b", "1", "1")]);
        let held = |edits: &mut InputGate, observed: &ObservedState| {
            let mut view = observed.clone();
            edits.hold(&mut view, TIMEOUT, S);
            view.state.expect("cluster state")
        };
        let first = held(&mut edits, &observed);
        assert!(Arc::ptr_eq(&first, &held(&mut edits, &observed)));
        let mut other = observed;
        let mut cluster_state = ClusterState::clone(other.state.as_ref().expect("cluster state"));
        cluster_state.pod.ip = "10.0.0.9".to_owned();
        other.state = Some(Arc::new(cluster_state));
        let now = held(&mut edits, &other);
        assert_eq!(now.pod.ip, "10.0.0.9");
        assert!(Arc::ptr_eq(&now.inputs, &first.inputs));
    }

    #[test]
    fn zero_timeout_disables_waiting() {
        let mut edits = InputGate::default();
        let mut view = view(&[("a", "1", "1"), ("b", "1", "2")]);
        assert_eq!(edits.hold(&mut view, Duration::ZERO, S), None);
        assert!(view.state.is_some() && view.problems.is_empty());
    }
}
