//! Delays updates to a change set until the change set is complete.
//!
//! The ConfigMaps and Secrets with the `kubesup.dev/change-set` annotation are loaded when all values match, or after a
//! timeout. The rest of the cluster state stays up to date in the meantime.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kubesup_common::names::REVISION;
use kubesup_state::{Inputs, View, World};

/// The annotation value of each object, keyed by a name such as `ConfigMap shop/demo-config`.
type Said = BTreeMap<String, String>;

/// The maximum number of objects that a message names.
///
/// Rationale: a few names are enough to find the other objects.
const SHOWN: usize = 3;

/// How long the first start waits for an incomplete change set.
///
/// Rationale: applying several objects takes less time, and a longer wait could fail the liveness probe.
/// At the limit: kubesup loads the objects as they are.
const AT_THE_START: Duration = Duration::from_secs(10);

/// Tracks the loaded inputs and any incomplete change set.
#[derive(Debug, Default)]
pub(super) struct Edits {
    taken: Option<Taken>,
    /// The start time and the timeout of the current wait.
    waits: Option<(Duration, Duration)>,
    /// The last observed cluster state, and a cached copy that contains the loaded inputs instead.
    held: Option<(Arc<World>, Arc<World>)>,
}

/// The most recently loaded inputs.
#[derive(Debug)]
struct Taken {
    inputs: Arc<Inputs>,
    versions: BTreeMap<String, String>,
    said: Said,
}

impl Edits {
    /// Replaces the inputs of an incomplete change set with the previous inputs. Returns a warning if the wait times
    /// out.
    pub(super) fn hold(
        &mut self,
        view: &mut View,
        patience: Duration,
        now: Duration,
    ) -> Option<String> {
        let world = Arc::clone(view.world.as_ref()?);
        let said = &view.edits;
        let patience = match &self.taken {
            Some(_) => patience,
            None => patience.min(AT_THE_START),
        };
        if let Some(taken) = &mut self.taken
            && taken.inputs == world.inputs
        {
            // The annotations may have changed.
            taken.versions.clone_from(&view.versions);
            if agree(said) {
                taken.said.clone_from(said);
            }
            self.waits = None;
            return None;
        }
        // Do not wait again for annotation values that already timed out.
        let is_known = self.taken.as_ref().is_some_and(|taken| taken.said == *said);
        let mut lag = None;
        if !agree(said) && !is_known {
            let since = self.waits.map_or(now, |(since, _)| since);
            let lags = self.lag(said);
            if now < since + patience {
                self.waits = Some((since, patience));
                view.problems.push(format!(
                    "waiting for {lags}; loading the change set when it is complete, or after {patience:?}"
                ));
                self.show_taken(view, &world);
                return None;
            }
            lag = Some(format!(
                "timed out after {patience:?} waiting for {lags}; loading the incomplete change set"
            ));
        }
        self.waits = None;
        self.held = None;
        self.taken = Some(Taken {
            inputs: Arc::clone(&world.inputs),
            versions: view.versions.clone(),
            said: said.clone(),
        });
        lag.filter(|_| !patience.is_zero())
    }

    /// Returns when the current wait times out.
    pub(super) fn until(&self) -> Option<Duration> {
        self.waits.map(|(since, patience)| since + patience)
    }

    /// Substitutes the previously loaded inputs, or removes the cluster state if no inputs were loaded yet.
    fn show_taken(&mut self, view: &mut View, world: &Arc<World>) {
        let Some(taken) = &self.taken else {
            // The startup settings are published together with the cluster state.
            (view.world, view.start) = (None, None);
            return;
        };
        let known = self.held.as_ref();
        let known = known.filter(|(observed, _)| Arc::ptr_eq(observed, world));
        let shown = known.map_or_else(
            || {
                Arc::new(World {
                    inputs: Arc::clone(&taken.inputs),
                    ..World::clone(world)
                })
            },
            |(_, shown)| Arc::clone(shown),
        );
        view.versions.clone_from(&taken.versions);
        view.world = Some(Arc::clone(&shown));
        self.held = Some((Arc::clone(world), shown));
    }

    /// Describes the objects that lag behind: those with an unchanged annotation, or otherwise the smallest group with
    /// equal values.
    fn lag(&self, said: &Said) -> String {
        let before = self.taken.as_ref().map(|taken| &taken.said);
        let is_old =
            |object: &String| before.is_some_and(|before| before.get(object) == said.get(object));
        let (old, new): (Vec<_>, Vec<_>) = said.iter().partition(|(object, _)| is_old(object));
        let (late, others) = if old.is_empty() || new.is_empty() {
            let mut by_text: BTreeMap<&str, Vec<_>> = BTreeMap::new();
            for entry in said {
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
        let names = late.iter().take(SHOWN);
        let names: Vec<&str> = names.map(|(object, _)| object.as_str()).collect();
        let more = match late.len().saturating_sub(SHOWN) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let text = |group: &[(&String, &String)]| {
            let first = group.first().map(|(_, text)| text.as_str());
            first.unwrap_or_default().to_owned()
        };
        let other = others.first().map(|(object, _)| object.as_str());
        format!(
            "{}{more}: {REVISION} is {:?}, but {:?} on {}",
            names.join(", "),
            text(&late),
            text(&others),
            other.unwrap_or_default()
        )
    }
}

/// Returns whether all annotation values are equal.
fn agree(said: &Said) -> bool {
    let mut texts = said.values();
    let first = texts.next();
    texts.all(|text| Some(text) == first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::nobody;
    use kubesup_state::{Document, Sensitivity};

    const S: Duration = Duration::from_secs(1);
    const PATIENCE: Duration = Duration::from_secs(60);

    /// The name, content and annotation value of a ConfigMap.
    type Object = (&'static str, &'static str, &'static str);

    fn view(objects: &[Object]) -> View {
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
        let said = objects.iter().filter(|(_, _, said)| !said.is_empty());
        View {
            world: Some(Arc::new(World {
                inputs: Arc::new(inputs),
                ..nobody()
            })),
            edits: said
                .map(|(name, _, said)| (format!("ConfigMap shop/{name}"), (*said).to_owned()))
                .collect(),
            ..View::default()
        }
    }

    /// Returns the visible content after each step. `…` marks a wait and `!` marks a warning.
    fn shown(story: &[(u64, &[Object])]) -> Vec<String> {
        let mut edits = Edits::default();
        let mut shown = Vec::new();
        for (second, objects) in story {
            let mut view = view(objects);
            let warning = edits.hold(&mut view, PATIENCE, Duration::from_secs(*second));
            let inputs = view.world.iter().map(|world| Arc::clone(&world.inputs));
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
        for (story, expected) in [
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
            assert_eq!(shown(&story), expected, "{story:?}");
        }
    }

    #[test]
    fn message_names_lagging_objects_and_values() {
        let line = |before: &[Object], now: &[Object]| {
            let mut edits = Edits::default();
            if !before.is_empty() {
                edits.hold(&mut view(before), PATIENCE, S);
            }
            let mut view = view(now);
            edits.hold(&mut view, PATIENCE, 2 * S);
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
        let mut edits = Edits::default();
        edits.hold(&mut view(&[("a", "1", "1"), ("b", "1", "1")]), PATIENCE, S);
        let observed = view(&[("a", "2", "2"), ("b", "1", "1")]);
        let held = |edits: &mut Edits, observed: &View| {
            let mut view = observed.clone();
            edits.hold(&mut view, PATIENCE, S);
            view.world.expect("cluster state")
        };
        let first = held(&mut edits, &observed);
        assert!(Arc::ptr_eq(&first, &held(&mut edits, &observed)));
        let mut other = observed;
        let mut world = World::clone(other.world.as_ref().expect("cluster state"));
        world.pod.ip = "10.0.0.9".to_owned();
        other.world = Some(Arc::new(world));
        let now = held(&mut edits, &other);
        assert_eq!(now.pod.ip, "10.0.0.9");
        assert!(Arc::ptr_eq(&now.inputs, &first.inputs));
    }

    #[test]
    fn zero_timeout_disables_waiting() {
        let mut edits = Edits::default();
        let mut view = view(&[("a", "1", "1"), ("b", "1", "2")]);
        assert_eq!(edits.hold(&mut view, Duration::ZERO, S), None);
        assert!(view.world.is_some() && view.problems.is_empty());
    }
}
