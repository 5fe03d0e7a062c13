//! Tracks the ConfigMaps that a label selects, and keeps the last valid set while they exceed the limits.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;

use super::config_map::{Content, change_set, content, reuse_if_equal};
use super::validate::is_relative_directory;
use super::{Delta, Edit};

/// The annotation that sets the target directory for the files of a selected ConfigMap.
pub const FOLDER_ANNOTATION: &str = "kubesup.dev/folder";

/// The maximum number of ConfigMaps that a label can select.
///
/// Rationale: allows thousands of dashboards, while each change requires a scan of all ConfigMaps.
/// At the limit: kubesup keeps the last set that was within the limits and reports the error in `/readyz?verbose`.
const MAX_OBJECTS: usize = 5_000;
/// The maximum total size of the ConfigMaps that a label selects, in bytes.
///
/// Rationale: allows 100 dashboards of 160 KB. The data stays in memory, and `kubectl apply` almost triples its size in
/// a list response.
/// At the limit: kubesup keeps the last set that was within the limits and reports the error in `/readyz?verbose`.
const MAX_BYTES: usize = 16 << 20;

/// The maximum total number of keys in the ConfigMaps that a label selects.
///
/// Rationale: allows four keys for each of 5,000 ConfigMaps. The supervisor thread computes the path of every key.
/// At the limit: kubesup keeps the last set that was within the limits and reports the error in `/readyz?verbose`.
const MAX_KEYS: usize = 20_000;

/// The size of a ConfigMap.
#[derive(Debug, Clone, Copy)]
struct Size {
    keys: usize,
    bytes: usize,
}

/// A ConfigMap that is selected by label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SelectedConfigMap {
    /// The ConfigMap's entries.
    pub content: Content,
    /// The target directory, which is empty for the top level. The error contains an invalid annotation value.
    pub directory: Result<String, String>,
    /// The `resourceVersion`.
    pub version: String,
    /// The last write to the ConfigMap.
    pub edit: Option<Edit>,
    /// The change set that the ConfigMap belongs to, if any.
    pub change_set: Option<String>,
}

/// Selected ConfigMaps by name, which is also the order of increasing precedence.
pub type Objects = BTreeMap<String, SelectedConfigMap>;

/// The ConfigMaps that match a label.
#[derive(Debug, Default)]
pub struct Selection {
    /// The current set, or `None` until a list within the limits has been read.
    current: Option<Objects>,
    /// The size of each ConfigMap, tracked only while the selection exceeds the limits.
    sizes: Option<BTreeMap<String, Size>>,
}

impl Selection {
    /// Applies a change from the watch.
    pub fn apply(&mut self, delta: Delta<ConfigMap>) {
        match delta {
            Delta::Reset(all) => {
                let before = self.current.take();
                let objects = all.into_iter().map(|object| {
                    let (name, mut selected) = selected(&object);
                    let known = before.as_ref().and_then(|before| before.get(&name));
                    selected.content =
                        reuse_if_equal(known.map(|known| &known.content), selected.content);
                    (name, selected)
                });
                let objects: Objects = objects.collect();
                let sizes = sizes(&objects);
                if within_limits(&sizes) {
                    (self.current, self.sizes) = (Some(objects), None);
                } else {
                    (self.current, self.sizes) = (before, Some(sizes));
                }
            }
            Delta::Apply(object) => self.upsert(&object),
            Delta::Delete(object) => {
                let name = object.metadata.name.unwrap_or_default();
                if let Some(sizes) = &mut self.sizes {
                    sizes.remove(&name);
                } else if let Some(objects) = &mut self.current {
                    objects.remove(&name);
                }
            }
        }
    }

    fn upsert(&mut self, object: &ConfigMap) {
        let (name, mut selected) = selected(object);
        if let Some(sizes) = &mut self.sizes {
            sizes.insert(name, size(&selected));
            return;
        }
        // Ignore individual changes until the initial list arrives.
        let Some(objects) = &mut self.current else {
            return;
        };
        let before = objects.get(&name);
        selected.content = reuse_if_equal(before.map(|before| &before.content), selected.content);
        let others = objects.iter().filter(|(other, _)| **other != name);
        let others = others.map(|(_, selected)| size(selected));
        if all_within_limits(others.chain([size(&selected)])) {
            objects.insert(name, selected);
        } else {
            let mut sizes = sizes(objects);
            sizes.insert(name, size(&selected));
            self.sizes = Some(sizes);
        }
    }

    /// Returns the current set, or `None` until a list within the limits has been read.
    pub fn current(&self) -> Option<&Objects> {
        self.current.as_ref()
    }

    /// Returns an error message if the selection exceeds the limits.
    pub fn limit_error(&self) -> Option<String> {
        self.sizes.as_ref()?;
        // Omit the actual count, because each change to the message would be logged again.
        Some(format!(
            "too much data: the limits are {MAX_OBJECTS} ConfigMaps, {MAX_KEYS} keys and {} MiB in total; use a more \
             specific label",
            MAX_BYTES >> 20
        ))
    }

    /// Returns `true` once when the selection is back within the limits. The caller must relist, because the content
    /// was discarded.
    pub fn take_relist_request(&mut self) -> bool {
        let fits = self.sizes.as_ref().is_some_and(within_limits);
        if fits {
            self.sizes = None;
        }
        fits
    }
}

fn selected(object: &ConfigMap) -> (String, SelectedConfigMap) {
    let metadata = &object.metadata;
    let directory = metadata.annotations.as_ref();
    let directory = directory.and_then(|annotations| annotations.get(FOLDER_ANNOTATION));
    let directory = directory.cloned().unwrap_or_default();
    let selected = SelectedConfigMap {
        content: content(object),
        directory: if directory.is_empty() || is_relative_directory(&directory) {
            Ok(directory)
        } else {
            Err(directory)
        },
        version: metadata.resource_version.clone().unwrap_or_default(),
        edit: Edit::last(metadata),
        change_set: change_set(metadata),
    };
    (metadata.name.clone().unwrap_or_default(), selected)
}

fn size(selected: &SelectedConfigMap) -> Size {
    // Each file stores its directory twice: in the path and as a separate field.
    let directory = selected
        .directory
        .as_ref()
        .map_or(0, |directory| 2 * directory.len());
    let keys = selected.content.iter();
    Size {
        keys: selected.content.len(),
        bytes: keys
            .map(|(key, content)| directory + key.len() + content.len())
            .sum(),
    }
}

fn sizes(objects: &Objects) -> BTreeMap<String, Size> {
    let each = objects.iter();
    each.map(|(name, selected)| (name.clone(), size(selected)))
        .collect()
}

fn within_limits(sizes: &BTreeMap<String, Size>) -> bool {
    all_within_limits(sizes.values().copied())
}

fn all_within_limits(sizes: impl Iterator<Item = Size>) -> bool {
    let (count, keys, bytes) = sizes.fold((0, 0, 0), |(count, keys, bytes), size| {
        (count + 1, keys + size.keys, bytes + size.bytes)
    });
    count <= MAX_OBJECTS && keys <= MAX_KEYS && bytes <= MAX_BYTES
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(name: &str, text: &str) -> ConfigMap {
        let object = json!({"metadata": {"name": name}, "data": {"k": text}});
        serde_json::from_value(object).expect("a ConfigMap")
    }

    fn put(name: &str, text: &str) -> Delta<ConfigMap> {
        Delta::Apply(Box::new(object(name, text)))
    }

    fn delete(name: &str) -> Delta<ConfigMap> {
        Delta::Delete(Box::new(object(name, "")))
    }

    fn names(selection: &Selection) -> Vec<&str> {
        let objects = selection.current().into_iter().flatten();
        objects.map(|(name, _)| name.as_str()).collect()
    }

    #[test]
    fn over_limit_keeps_last_set_then_requests_relist() {
        let large = "x".repeat(MAX_BYTES / 2);
        let mut selection = Selection::default();
        selection.apply(Delta::Reset(vec![object("a", "1"), object("b", &large)]));
        selection.apply(put("c", &large));
        assert_eq!(names(&selection), ["a", "b"]);
        let limit_error = selection.limit_error().expect("too many");
        assert!(limit_error.starts_with("too much data"), "{limit_error}");
        selection.apply(put("d", "1"));
        selection.apply(delete("a"));
        assert!(!selection.take_relist_request());
        assert_eq!(
            names(&selection),
            ["a", "b"],
            "the last consistent set is unchanged"
        );
        selection.apply(delete("b"));
        assert!(selection.take_relist_request());
        assert!(
            !selection.take_relist_request(),
            "the relist is requested once"
        );
        assert_eq!(names(&selection), ["a", "b"]);
        selection.apply(Delta::Reset(vec![object("c", &large), object("d", "1")]));
        assert_eq!(
            (names(&selection), selection.limit_error()),
            (vec!["c", "d"], None)
        );
    }

    #[test]
    fn initial_list_over_limit_yields_no_objects() {
        let all = (0..=MAX_OBJECTS).map(|number| object(&number.to_string(), ""));
        let mut selection = Selection::default();
        selection.apply(Delta::Reset(all.collect()));
        assert!(selection.current().is_none() && selection.limit_error().is_some());
        selection.apply(delete("7"));
        assert!(selection.take_relist_request());
    }

    #[test]
    fn unchanged_content_is_reused() {
        let mut selection = Selection::default();
        let at =
            |selection: &Selection| selection.current().expect("read")["a"].content["k"].as_ptr();
        selection.apply(Delta::Reset(vec![object("a", "1")]));
        let before = at(&selection);
        selection.apply(Delta::Reset(vec![object("a", "1")]));
        selection.apply(put("a", "1"));
        assert_eq!(at(&selection), before);
    }
}
