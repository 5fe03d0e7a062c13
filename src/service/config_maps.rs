//! Converts between the named ConfigMaps of a revision and the protocol's snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubesup_rollout::ConfigMapSnapshot;
use kubesup_settings::ObjectKind;
use kubesup_state::{Blob, Object, ObservedState, Part, References, Sources};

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
    let sorted: BTreeSet<_> = named.filter_map(|(.., object)| object.name()).collect();
    sorted.into_iter().map(str::to_owned).collect()
}

/// Copies and hashes the ConfigMaps, as a consistent read does.
pub(crate) fn snapshot(sources: &Sources) -> ConfigMapSnapshot {
    let contents = config_maps(sources).map(|(name, object)| {
        let data = object.content.iter();
        let data = data.map(|(key, value)| (key.clone(), Arc::from(&**value)));
        (name.clone(), data.collect())
    });
    ConfigMapSnapshot::new(contents.collect())
}

/// Returns whether the ConfigMaps have the same content.
pub(crate) fn is_same(left: &Sources, right: &Sources) -> bool {
    config_maps(left).count() == config_maps(right).count()
        && config_maps(left)
            .zip(config_maps(right))
            .all(|(a, b)| a.0 == b.0 && (Arc::ptr_eq(a.1, b.1) || a.1.content == b.1.content))
}

/// Returns whether all ConfigMaps exist. A required ConfigMap keeps its content after its deletion.
pub(crate) fn exist(sources: &Sources, observed: &ObservedState) -> bool {
    config_maps(sources).all(|(name, _)| {
        let name = sources.name(&Part::ConfigMap(name.clone()));
        observed.versions.contains_key(&name)
    })
}

fn has_data(object: &Object, data: &BTreeMap<String, Arc<[u8]>>) -> bool {
    let own = object.content.iter().map(|(key, value)| (key, &**value));
    own.eq(data.iter().map(|(key, value)| (key, &**value)))
}

/// Returns whether the ConfigMaps are those of the snapshot.
pub(crate) fn contains(sources: &Sources, snapshot: &ConfigMapSnapshot) -> bool {
    let contents = snapshot.contents();
    config_maps(sources).count() == contents.len()
        && config_maps(sources)
            .all(|(name, object)| contents.get(name).is_some_and(|it| has_data(object, it)))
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
        let known = known.into_iter().find(|it| has_data(it, data)).cloned();
        let object = known.unwrap_or_else(|| {
            let data = data.iter();
            let content = data.map(|(key, value)| (key.clone(), Blob::from(&**value)));
            Arc::new(Object {
                content: content.collect(),
                ..Object::default()
            })
        });
        if sources.references.covers(&part) {
            objects.insert(part, object);
        }
    }
}
