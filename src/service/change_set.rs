//! Delays updates to a change set until the change set is complete.
//!
//! The ConfigMaps and Secrets with the `kubesup.dev/change-set` annotation are loaded when all values match, or after a
//! timeout. The rest of the cluster state stays up to date in the meantime.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_common::names::CHANGE_SET;
use kubesup_state::{ClusterState, Inputs, ObservedState};

/// The annotation value of each object, keyed by a name such as `ConfigMap shop/demo-config`.
type ChangeSetIds = BTreeMap<String, String>;

/// The maximum number of objects that a message names.
///
/// Rationale: a few names are enough to find the other objects.
const MAX_NAMED_OBJECTS: usize = 3;

/// How long the first start waits for an incomplete change set.
///
/// Rationale: applying several objects takes less time, and a longer wait could fail the liveness probe.
/// At the limit: kubesup loads the objects as they are.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Tracks the loaded inputs and any incomplete change set.
#[derive(Debug, Default)]
pub(super) struct ChangeSetGate {
    loaded: Option<LoadedInputs>,
    /// The start time and the timeout of the current wait.
    waits: Option<(Duration, Duration)>,
    /// The last observed cluster state, and a cached copy that contains the loaded inputs instead.
    held: Option<(Arc<ClusterState>, Arc<ClusterState>)>,
}

/// The most recently loaded inputs.
#[derive(Debug)]
struct LoadedInputs {
    inputs: Arc<Inputs>,
    versions: BTreeMap<String, String>,
    ids: ChangeSetIds,
}

impl ChangeSetGate {
    /// Replaces the inputs of an incomplete change set with the previous inputs. Returns a warning if the wait times
    /// out.
    pub(super) fn hold(
        &mut self,
        view: &mut ObservedState,
        timeout: Duration,
        now: Duration,
    ) -> Option<String> {
        let cluster_state = Arc::clone(view.state.as_ref()?);
        let ids = &view.change_sets;
        let timeout = match &self.loaded {
            Some(_) => timeout,
            None => timeout.min(STARTUP_TIMEOUT),
        };
        if let Some(loaded) = &mut self.loaded
            && loaded.inputs == cluster_state.inputs
        {
            // The annotations may have changed.
            loaded.versions.clone_from(&view.versions);
            if all_equal(ids) {
                loaded.ids.clone_from(ids);
            }
            self.waits = None;
            return None;
        }
        // Do not wait again for annotation values that already timed out.
        let is_known = self
            .loaded
            .as_ref()
            .is_some_and(|loaded| loaded.ids == *ids);
        let mut lag = None;
        if !all_equal(ids) && !is_known {
            let since = self.waits.map_or(now, |(since, _)| since);
            let lags = self.lag(ids);
            if now < since + timeout {
                self.waits = Some((since, timeout));
                view.problems.push(format!(
                    "waiting for {lags}; loading the change set when it is complete, or after {timeout:?}"
                ));
                self.substitute_loaded(view, &cluster_state);
                return None;
            }
            lag = Some(format!(
                "timed out after {timeout:?} waiting for {lags}; loading the incomplete change set"
            ));
        }
        self.waits = None;
        self.held = None;
        self.loaded = Some(LoadedInputs {
            inputs: Arc::clone(&cluster_state.inputs),
            versions: view.versions.clone(),
            ids: ids.clone(),
        });
        lag.filter(|_| !timeout.is_zero())
    }

    /// Returns when the current wait times out.
    pub(super) fn until(&self) -> Option<Duration> {
        self.waits.map(|(since, timeout)| since + timeout)
    }

    /// Substitutes the previously loaded inputs, or removes the cluster state if no inputs were loaded yet.
    fn substitute_loaded(&mut self, view: &mut ObservedState, cluster_state: &Arc<ClusterState>) {
        let Some(loaded) = &self.loaded else {
            // The startup settings are published together with the cluster state.
            (view.state, view.startup_settings) = (None, None);
            return;
        };
        let known = self.held.as_ref();
        let known = known.filter(|(observed, _)| Arc::ptr_eq(observed, cluster_state));
        let shown = known.map_or_else(
            || {
                Arc::new(ClusterState {
                    inputs: Arc::clone(&loaded.inputs),
                    ..ClusterState::clone(cluster_state)
                })
            },
            |(_, shown)| Arc::clone(shown),
        );
        view.versions.clone_from(&loaded.versions);
        view.state = Some(Arc::clone(&shown));
        self.held = Some((Arc::clone(cluster_state), shown));
    }

    /// Describes the objects that lag behind: those with an unchanged annotation, or otherwise the smallest group with
    /// equal values.
    fn lag(&self, ids: &ChangeSetIds) -> String {
        let before = self.loaded.as_ref().map(|loaded| &loaded.ids);
        let is_old =
            |object: &String| before.is_some_and(|before| before.get(object) == ids.get(object));
        let (old, new): (Vec<_>, Vec<_>) = ids.iter().partition(|(object, _)| is_old(object));
        let (late, others) = if old.is_empty() || new.is_empty() {
            let mut by_text: BTreeMap<&str, Vec<_>> = BTreeMap::new();
            for entry in ids {
                by_text.entry(entry.1).or_default().push(entry);
            }
            let mut groups: Vec<_> = by_text.into_values().collect();
            groups.sort_by_key(Vec::len);
            let mut groups = groups.into_iter();
            let late = groups.next().unwrap_or_default();
            (late, groups.flatten().collect())
        } else {
            (old, new)
        };
        let names = late.iter().take(MAX_NAMED_OBJECTS);
        let names: Vec<&str> = names.map(|(object, _)| object.as_str()).collect();
        let more = match late.len().saturating_sub(MAX_NAMED_OBJECTS) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let text = |group: &[(&String, &String)]| {
            let first = group.first().map(|(_, text)| text.as_str());
            first.unwrap_or_default().to_owned()
        };
        let other = others.first().map(|(object, _)| object.as_str());
        format!(
            "{}{more}: {CHANGE_SET} is {:?}, but {:?} on {}",
            names.join(", "),
            text(&late),
            text(&others),
            other.unwrap_or_default()
        )
    }
}

/// Returns whether all annotation values are equal.
fn all_equal(ids: &ChangeSetIds) -> bool {
    let mut texts = ids.values();
    let first = texts.next();
    texts.all(|text| Some(text) == first)
}

#[cfg(test)]
mod tests {
    use kubesup_state::{Document, Sensitivity};

    use super::*;
    use crate::test_support::empty_state;

    const S: Duration = Duration::from_secs(1);
    const TIMEOUT: Duration = Duration::from_secs(60);

    /// The name, content and annotation value of a ConfigMap.
    type Object = (&'static str, &'static str, &'static str);

    fn view(objects: &[Object]) -> ObservedState {
        let documents = objects.iter().map(|(name, text, _)| Document {
            object: format!("ConfigMap shop/{name}"),
            sensitivity: Sensitivity::Public,
            data: [("k".to_owned(), (*text).into())].into(),
        });
        let none = BTreeMap::new();
        let inputs = Inputs::new(
            documents.collect(),
            BTreeMap::new(),
            BTreeMap::new(),
            none,
            String::new(),
        );
        let ids = objects.iter().filter(|(_, _, ids)| !ids.is_empty());
        ObservedState {
            state: Some(Arc::new(ClusterState {
                inputs: Arc::new(inputs),
                ..empty_state()
            })),
            change_sets: ids
                .map(|(name, _, ids)| (format!("ConfigMap shop/{name}"), (*ids).to_owned()))
                .collect(),
            ..ObservedState::default()
        }
    }

    /// Returns the visible content after each step. `…` marks a wait and `!` marks a warning.
    fn shown(scenario: &[(u64, &[Object])]) -> Vec<String> {
        let mut edits = ChangeSetGate::default();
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
            let waits = if view.problems.is_empty() { "" } else { "…" };
            assert_eq!(edits.until().is_some(), !view.problems.is_empty());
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
            // An object without the annotation is delayed only while a change set is incomplete.
            (
                vec![
                    (0, first),
                    (1, &[("a", "1", "r1"), ("b", "1", "r1"), ("c", "2", "")]),
                    (2, &[("a", "2", "r2"), ("b", "1", "r1"), ("c", "3", "")]),
                    (3, &[("a", "1", "r1"), ("b", "1", "r1"), ("c", "3", "")]),
                ],
                vec!["111", "112", "112…", "113"],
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
                    (63, &[("a", "5", "r4"), ("b", "1", "r1"), ("c", "1", "")]),
                ],
                vec!["111", "111…", "111…", "311!", "411", "411…"],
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
            let mut edits = ChangeSetGate::default();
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
        let mut edits = ChangeSetGate::default();
        edits.hold(&mut view(&[("a", "1", "1"), ("b", "1", "1")]), TIMEOUT, S);
        let observed = view(&[("a", "2", "2"), ("b", "1", "1")]);
        let held = |edits: &mut ChangeSetGate, observed: &ObservedState| {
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
        let mut edits = ChangeSetGate::default();
        let mut view = view(&[("a", "1", "1"), ("b", "1", "2")]);
        assert_eq!(edits.hold(&mut view, Duration::ZERO, S), None);
        assert!(view.state.is_some() && view.problems.is_empty());
    }
}
