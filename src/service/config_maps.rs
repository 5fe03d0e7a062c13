//! Converts between the named ConfigMaps of a revision and the protocol's snapshots.

use std::collections::BTreeSet;
use std::sync::Arc;

use kubesup_rollout::ConfigMapSnapshot;
use kubesup_settings::ObjectKind;
use kubesup_state::{Object, ObservedState, Part, References, Sources};

fn config_maps(sources: &Sources) -> impl Iterator<Item = (&String, &Arc<Object>)> {
    let rest = sources.objects.range(Part::ConfigMap(String::new())..);
    rest.map_while(|(part, object)| match part {
        Part::ConfigMap(name) => Some((name, object)),
        _ => None,
    })
}

/// Returns the names of the ConfigMaps, including optional ones.
pub(crate) fn names(references: &References) -> Vec<String> {
    let named = references.iter();
    let named = named.filter(|(_, kind, _)| *kind == ObjectKind::ConfigMap);
    let sorted: BTreeSet<_> = named.map(|(.., object)| object.name.as_str()).collect();
    sorted.into_iter().map(str::to_owned).collect()
}

/// Returns the ConfigMaps. The snapshot shares their values.
pub(crate) fn snapshot(sources: &Sources) -> ConfigMapSnapshot {
    let contents =
        config_maps(sources).map(|(name, object)| (name.clone(), object.content.clone()));
    ConfigMapSnapshot::new(contents.collect())
}

/// Returns whether all ConfigMaps exist. A required ConfigMap keeps its content after its deletion.
pub(crate) fn exist(sources: &Sources, observed: &ObservedState) -> bool {
    config_maps(sources).all(|(name, _)| {
        let name = sources.name(&Part::ConfigMap(name.clone()));
        observed.versions.contains_key(&name)
    })
}

/// Replaces the ConfigMaps with those of the snapshot. Reuses `known` objects, because a snapshot has no metadata.
pub(crate) fn replace(
    sources: &mut Sources,
    snapshot: &ConfigMapSnapshot,
    known: &[Option<&Sources>],
) {
    let objects = &mut sources.objects;
    objects.retain(|part, _| !matches!(part, Part::ConfigMap(_)));
    for (name, data) in snapshot.contents() {
        let part = Part::ConfigMap(name.clone());
        let known = known.iter().filter_map(|it| (*it)?.objects.get(&part));
        let known = known.into_iter().find(|it| it.content == *data).cloned();
        let object = known.unwrap_or_else(|| {
            Arc::new(Object {
                content: data.clone(),
                ..Object::default()
            })
        });
        if sources.references.covers(&part) {
            objects.insert(part, object);
        }
    }
}
