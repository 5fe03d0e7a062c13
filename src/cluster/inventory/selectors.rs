//! Builds the selectors that keep unrelated objects out of a list.
//!
//! A selector cannot name a set of objects, and its length is limited. It therefore matches at least the wanted objects,
//! and the caller drops the others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use kube::api::ListParams;

use super::list::{Labels, Metadata};

/// The maximum length of the selectors of one request, before they are encoded.
///
/// Proxies commonly limit the request line to 8 KiB, which must also hold the encoding and a continue token.
const MAX_BYTES: usize = 4000;

/// The maximum number of lists for one resource. The API server scans all objects for each.
const MAX_LISTS: usize = 4;

/// The number of objects in a page that can contain unrelated ConfigMaps, each of which can have 1 MiB.
const SMALL_PAGE: u32 = 50;

/// Returns a few label selectors that together match each set of labels.
pub(super) fn covering(wanted: &[&Labels]) -> Vec<String> {
    let mut uses = BTreeMap::<&String, usize>::new();
    for key in wanted.iter().flat_map(|labels| labels.keys()) {
        *uses.entry(key).or_default() += 1;
    }
    let mut parts = BTreeMap::<Option<&String>, Vec<&Labels>>::new();
    for labels in wanted {
        let most_used = labels.keys().max_by_key(|key| uses.get(key));
        parts.entry(most_used).or_default().push(labels);
    }
    if parts.len() > MAX_LISTS {
        return vec![common(wanted)];
    }
    parts.values().map(|part| common(part)).collect()
}

/// Returns a label selector that requires the keys that all sets have, and one of their values if the list fits.
pub(super) fn common(wanted: &[&Labels]) -> String {
    let mut selector = Vec::new();
    let mut room = MAX_BYTES;
    for key in wanted.first().into_iter().flat_map(|labels| labels.keys()) {
        let values = wanted.iter().map(|it| it.get(key).map(String::as_str));
        let Some(values) = values.collect::<Option<BTreeSet<&str>>>() else {
            continue;
        };
        let listed = format!("{key} in ({})", Vec::from_iter(values).join(","));
        if let Some(term) = [listed, key.clone()].into_iter().find(|it| it.len() < room) {
            room -= term.len() + 1;
            selector.push(term);
        }
    }
    selector.join(",")
}

/// A property by which a selector can exclude objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Property<'a> {
    Namespace(&'a str),
    Name(&'a str),
    Label(&'a str, &'a str),
}

fn properties(object: &Metadata) -> impl Iterator<Item = Property<'_>> {
    let labels = object.labels.iter();
    let fields = [
        Property::Namespace(&object.namespace),
        Property::Name(&object.name),
    ];
    labels
        .map(|(key, value)| Property::Label(key, value))
        .chain(fields)
}

/// Returns the parameters of a list that has every wanted object, and as few of the others as the length allows.
pub(super) fn excluding(wanted: &[Metadata], others: &[Metadata]) -> ListParams {
    let needed: BTreeSet<Property<'_>> = wanted.iter().flat_map(properties).collect();
    let mut candidates = BTreeMap::<Property<'_>, Vec<usize>>::new();
    for (index, object) in others.iter().enumerate() {
        for property in properties(object).filter(|it| !needed.contains(it)) {
            candidates.entry(property).or_default().push(index);
        }
    }
    let mut candidates = Vec::from_iter(candidates);
    candidates.sort_by_key(|(_, objects)| Reverse(objects.len()));

    let (mut fields, mut labels) = (Vec::new(), Vec::new());
    let (mut excluded, mut room) = (BTreeSet::new(), MAX_BYTES);
    for (property, objects) in candidates {
        let (selector, term) = match property {
            Property::Namespace(name) => (&mut fields, format!("metadata.namespace!={name}")),
            Property::Name(name) => (&mut fields, format!("metadata.name!={name}")),
            Property::Label(key, value) => (&mut labels, format!("{key}!={value}")),
        };
        if term.len() < room && objects.iter().any(|it| !excluded.contains(it)) {
            room -= term.len() + 1;
            selector.push(term);
            excluded.extend(objects);
        }
    }
    ListParams {
        field_selector: Some(fields.join(",")),
        label_selector: Some(labels.join(",")),
        limit: (others.len() - excluded.len() > SMALL_PAGE as usize).then_some(SMALL_PAGE),
        ..ListParams::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        pairs.iter().map(owned).collect()
    }

    fn object(namespace: &str, name: &str, pairs: &[(&str, &str)]) -> Metadata {
        Metadata {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            labels: labels(pairs),
            ..Metadata::default()
        }
    }

    fn cover(sets: &[Labels]) -> Vec<String> {
        covering(&Vec::from_iter(sets))
    }

    #[test]
    fn each_labeling_convention_gets_one_selector() {
        let sets = [
            labels(&[("app", "a"), ("tier", "web")]),
            labels(&[("app", "b")]),
            labels(&[("name", "c"), ("supervised", "true")]),
            labels(&[("name", "d"), ("supervised", "true")]),
        ];
        assert_eq!(
            cover(&sets),
            ["app in (a,b)", "name in (c,d),supervised in (true)"]
        );
        assert!(cover(&[]).is_empty());
    }

    #[test]
    fn selector_widens_for_many_values_or_keys() {
        let sets = |pair: fn(&str) -> Labels| -> Vec<_> {
            (0..1000).map(|it| pair(&format!("name-{it}"))).collect()
        };
        assert_eq!(cover(&sets(|name| labels(&[("app", name)]))), ["app"]);
        assert_eq!(cover(&sets(|name| labels(&[(name, "a")]))), [""]);
    }

    #[test]
    fn exclusions_never_match_wanted_object() {
        let wanted = [object("shop", "web", &[("team", "a")])];
        let others = [
            object("shop", "state-1", &[("by", "kubesup"), ("team", "a")]),
            object("shop", "state-2", &[("by", "kubesup")]),
            object("shop", "dashboards", &[("team", "a")]),
            object("other", "web", &[]),
        ];
        let parameters = excluding(&wanted, &others);
        assert_eq!(parameters.label_selector.unwrap(), "by!=kubesup");
        assert_eq!(
            parameters.field_selector.unwrap(),
            "metadata.namespace!=other,metadata.name!=dashboards"
        );
        assert_eq!(parameters.limit, None);
    }

    #[test]
    fn pages_shrink_if_exclusions_do_not_fit() {
        let other = |number| object("shop", &format!("other-{number}"), &[]);
        let others: Vec<_> = (0..1000).map(other).collect();
        let parameters = excluding(&[object("shop", "web", &[])], &others);
        assert!(parameters.field_selector.unwrap().len() <= MAX_BYTES);
        assert_eq!(parameters.limit, Some(SMALL_PAGE));
    }
}
