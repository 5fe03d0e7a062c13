//! Converts between the sources of a revision and its [`ConfigMapRevision`], and identifies its Secrets.

use std::collections::BTreeSet;
use std::sync::Arc;

use kubesup_rollout::{ConfigMapRevision, SecretsId};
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
    names_of(references, ObjectKind::ConfigMap)
}

/// Returns the names of the Secrets, including optional ones, and their ID.
pub(crate) fn secrets(sources: &Sources) -> (Arc<[String]>, SecretsId) {
    let names = names_of(&sources.references, ObjectKind::Secret);
    let secrets = sources.objects.iter().filter(|(part, _)| part.is_secret());
    let id = SecretsId::of(
        &names,
        secrets.map(|(_, it)| (it.uid.as_str(), &it.content)),
    );
    (names.into(), id)
}

fn names_of(references: &References, wanted: ObjectKind) -> Vec<String> {
    let named = references.iter();
    let named = named.filter(|(_, kind, _)| *kind == wanted);
    let sorted: BTreeSet<_> = named.map(|(.., object)| object.name.as_str()).collect();
    sorted.into_iter().map(str::to_owned).collect()
}

/// Returns the ConfigMaps. The result shares their values.
pub(crate) fn revision(sources: &Sources) -> ConfigMapRevision {
    let contents =
        config_maps(sources).map(|(name, object)| (name.clone(), object.content.clone()));
    ConfigMapRevision::new(contents.collect())
}

/// Returns whether all ConfigMaps exist. A required ConfigMap keeps its content after its deletion.
pub(crate) fn exist(sources: &Sources, observed: &ObservedState) -> bool {
    config_maps(sources).all(|(name, _)| {
        let name = sources.name(&Part::ConfigMap(name.clone()));
        observed.versions.contains_key(&name)
    })
}

/// Replaces the ConfigMaps with those of `revision`. Reuses `known` objects, because `revision` has no metadata.
pub(crate) fn replace(
    sources: &mut Sources,
    revision: &ConfigMapRevision,
    known: &[Option<&Sources>],
) {
    let objects = &mut sources.objects;
    objects.retain(|part, _| !matches!(part, Part::ConfigMap(_)));
    for (name, data) in revision.contents() {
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
