//! Tracks the ConfigMaps that a label selects, and keeps the last valid set while they exceed the limits.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;

use super::config_map::{Content, content, revision, same_or};
use super::form::is_folder;
use super::{Delta, Edit};

/// The annotation that sets the target directory for the files of a selected ConfigMap.
pub const FOLDER: &str = "kubesup.dev/folder";

/// The maximum number of ConfigMaps that a label can select.
///
/// Rationale: allows thousands of dashboards, while each change requires a scan of all ConfigMaps.
/// At the limit: kubesup keeps the last set that was within the limits and reports the error in `/readyz?verbose`.
const OBJECTS: usize = 5_000;
/// The maximum total size of the ConfigMaps that a label selects, in bytes.
///
/// Rationale: allows 100 dashboards of 160 KB. The data stays in memory, and `kubectl apply` almost triples its size in
/// a list response.
/// At the limit: kubesup keeps the last set that was within the limits and reports the error in `/readyz?verbose`.
const BYTES: usize = 16 << 20;

/// The maximum total number of keys in the ConfigMaps that a label selects.
///
/// Rationale: allows four keys for each of 5,000 ConfigMaps. The supervisor thread computes the path of every key.
/// At the limit: kubesup keeps the last set that was within the limits and reports the error in `/readyz?verbose`.
const KEYS: usize = 20_000;

/// The size of a ConfigMap.
#[derive(Debug, Clone, Copy)]
struct Size {
    keys: usize,
    bytes: usize,
}

/// A ConfigMap that is selected by label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chosen {
    /// The ConfigMap's entries.
    pub content: Content,
    /// The target directory, which is empty for the top level. The error contains an invalid annotation value.
    pub folder: Result<String, String>,
    /// The `resourceVersion`.
    pub version: String,
    /// The last write to the ConfigMap.
    pub edit: Option<Edit>,
    /// The change set that the ConfigMap belongs to, if any.
    pub revision: Option<String>,
}

/// Selected ConfigMaps by name, which is also the order of increasing precedence.
pub type Objects = BTreeMap<String, Chosen>;

/// The ConfigMaps that match a label.
#[derive(Debug, Default)]
pub struct Labelled {
    /// The current set, or `None` until a list within the limits has been read.
    in_force: Option<Objects>,
    /// The size of each ConfigMap, tracked only while the selection exceeds the limits.
    sizes: Option<BTreeMap<String, Size>>,
}

impl Labelled {
    /// Applies a change from the watch.
    pub fn seen(&mut self, delta: Delta<ConfigMap>) {
        match delta {
            Delta::Reset(all) => {
                let before = self.in_force.take();
                let objects = all.into_iter().map(|object| {
                    let (name, mut chosen) = chosen(&object);
                    let known = before.as_ref().and_then(|before| before.get(&name));
                    chosen.content = same_or(known.map(|known| &known.content), chosen.content);
                    (name, chosen)
                });
                let objects: Objects = objects.collect();
                let sizes = sizes(&objects);
                if fit(&sizes) {
                    (self.in_force, self.sizes) = (Some(objects), None);
                } else {
                    (self.in_force, self.sizes) = (before, Some(sizes));
                }
            }
            Delta::Apply(object) => self.changed(&object),
            Delta::Delete(object) => {
                let name = object.metadata.name.unwrap_or_default();
                if let Some(sizes) = &mut self.sizes {
                    sizes.remove(&name);
                } else if let Some(objects) = &mut self.in_force {
                    objects.remove(&name);
                }
            }
        }
    }

    fn changed(&mut self, object: &ConfigMap) {
        let (name, mut chosen) = chosen(object);
        if let Some(sizes) = &mut self.sizes {
            sizes.insert(name, size(&chosen));
            return;
        }
        // Ignore individual changes until the initial list arrives.
        let Some(objects) = &mut self.in_force else {
            return;
        };
        let before = objects.get(&name);
        chosen.content = same_or(before.map(|before| &before.content), chosen.content);
        let others = objects.iter().filter(|(other, _)| **other != name);
        let others = others.map(|(_, chosen)| size(chosen));
        if fit_all(others.chain([size(&chosen)])) {
            objects.insert(name, chosen);
        } else {
            let mut sizes = sizes(objects);
            sizes.insert(name, size(&chosen));
            self.sizes = Some(sizes);
        }
    }

    /// Returns the current set, or `None` until a list within the limits has been read.
    pub fn in_force(&self) -> Option<&Objects> {
        self.in_force.as_ref()
    }

    /// Returns an error message if the selection exceeds the limits.
    pub fn excess(&self) -> Option<String> {
        self.sizes.as_ref()?;
        // Omit the actual count, because each change to the message would be logged again.
        Some(format!(
            "too much data: the limits are {OBJECTS} ConfigMaps, {KEYS} keys and {} MiB in total; use a more \
             specific label",
            BYTES >> 20
        ))
    }

    /// Returns `true` once when the selection is back within the limits. The caller must relist, because the content
    /// was discarded.
    pub fn is_to_be_read_anew(&mut self) -> bool {
        let fits = self.sizes.as_ref().is_some_and(fit);
        if fits {
            self.sizes = None;
        }
        fits
    }
}

fn chosen(object: &ConfigMap) -> (String, Chosen) {
    let metadata = &object.metadata;
    let folder = metadata.annotations.as_ref();
    let folder = folder.and_then(|annotations| annotations.get(FOLDER));
    let folder = folder.cloned().unwrap_or_default();
    let chosen = Chosen {
        content: content(object),
        folder: if folder.is_empty() || is_folder(&folder) {
            Ok(folder)
        } else {
            Err(folder)
        },
        version: metadata.resource_version.clone().unwrap_or_default(),
        edit: Edit::last(metadata),
        revision: revision(metadata),
    };
    (metadata.name.clone().unwrap_or_default(), chosen)
}

fn size(chosen: &Chosen) -> Size {
    // Each file stores its directory twice: in the path and as a separate field.
    let folder = chosen.folder.as_ref().map_or(0, |folder| 2 * folder.len());
    let keys = chosen.content.iter();
    Size {
        keys: chosen.content.len(),
        bytes: keys
            .map(|(key, content)| folder + key.len() + content.len())
            .sum(),
    }
}

fn sizes(objects: &Objects) -> BTreeMap<String, Size> {
    let each = objects.iter();
    each.map(|(name, chosen)| (name.clone(), size(chosen)))
        .collect()
}

fn fit(sizes: &BTreeMap<String, Size>) -> bool {
    fit_all(sizes.values().copied())
}

fn fit_all(sizes: impl Iterator<Item = Size>) -> bool {
    let (count, keys, bytes) = sizes.fold((0, 0, 0), |(count, keys, bytes), size| {
        (count + 1, keys + size.keys, bytes + size.bytes)
    });
    count <= OBJECTS && keys <= KEYS && bytes <= BYTES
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

    fn gone(name: &str) -> Delta<ConfigMap> {
        Delta::Delete(Box::new(object(name, "")))
    }

    fn names(labelled: &Labelled) -> Vec<&str> {
        let objects = labelled.in_force().into_iter().flatten();
        objects.map(|(name, _)| name.as_str()).collect()
    }

    #[test]
    fn over_limit_keeps_last_set_then_requests_relist() {
        let large = "x".repeat(BYTES / 2);
        let mut labelled = Labelled::default();
        labelled.seen(Delta::Reset(vec![object("a", "1"), object("b", &large)]));
        labelled.seen(put("c", &large));
        assert_eq!(names(&labelled), ["a", "b"]);
        let excess = labelled.excess().expect("too many");
        assert!(excess.starts_with("too much data"), "{excess}");
        labelled.seen(put("d", "1"));
        labelled.seen(gone("a"));
        assert!(!labelled.is_to_be_read_anew());
        assert_eq!(names(&labelled), ["a", "b"], "the last consistent set is unchanged");
        labelled.seen(gone("b"));
        assert!(labelled.is_to_be_read_anew());
        assert!(!labelled.is_to_be_read_anew(), "the relist is requested once");
        assert_eq!(names(&labelled), ["a", "b"]);
        labelled.seen(Delta::Reset(vec![object("c", &large), object("d", "1")]));
        assert_eq!(
            (names(&labelled), labelled.excess()),
            (vec!["c", "d"], None)
        );
    }

    #[test]
    fn initial_list_over_limit_yields_no_objects() {
        let all = (0..=OBJECTS).map(|number| object(&number.to_string(), ""));
        let mut labelled = Labelled::default();
        labelled.seen(Delta::Reset(all.collect()));
        assert!(labelled.in_force().is_none() && labelled.excess().is_some());
        labelled.seen(gone("7"));
        assert!(labelled.is_to_be_read_anew());
    }

    #[test]
    fn unchanged_content_is_reused() {
        let mut labelled = Labelled::default();
        let at =
            |labelled: &Labelled| labelled.in_force().expect("read")["a"].content["k"].as_ptr();
        labelled.seen(Delta::Reset(vec![object("a", "1")]));
        let before = at(&labelled);
        labelled.seen(Delta::Reset(vec![object("a", "1")]));
        labelled.seen(put("a", "1"));
        assert_eq!(at(&labelled), before);
    }
}
