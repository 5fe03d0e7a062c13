//! Tracks the ConfigMaps that a label selects, and skips those that exceed the limits.
//!
//! Loaded ConfigMaps count toward the limits first, so no other ConfigMap can displace them. The others follow in order
//! of creation. The result depends on the order of events only while a ConfigMap is skipped.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kubesup_settings::Label;

use super::config_map::{Content, content, reuse_if_equal};
use super::validate::is_relative_directory;
use super::{Delta, Edit};

/// The annotation that sets the target directory for the files of a selected ConfigMap.
pub const FOLDER_ANNOTATION: &str = "kubesup.dev/folder";

/// The maximum number of ConfigMaps that a label can select.
///
/// Allows thousands of dashboards, while each change requires a scan of all ConfigMaps.
const MAX_OBJECTS: usize = 5_000;
/// The maximum total number of keys in the ConfigMaps that a label selects.
///
/// Each file takes up to 5 KiB of memory, and the Pod's other inputs must also fit.
const MAX_KEYS: usize = 6_000;
/// The maximum total size of the ConfigMaps that a label selects, in bytes.
///
/// Allows 100 dashboards of 160 KB. The data stays in memory, and `kubectl apply` almost triples its size in
/// a list response.
const MAX_BYTES: usize = 16 << 20;

/// The maximum number of directories for the ConfigMaps that a label selects, including parent directories.
///
/// Allows one directory for each of 5,000 ConfigMaps. kubesup creates and tracks each directory.
const MAX_DIRECTORIES: usize = 5_000;

/// The maximum number of skipped ConfigMaps that a warning names.
const MAX_LISTED_NAMES: usize = 5;

/// The maximum number of characters shown for an invalid directory annotation.
const MAX_DIRECTORY_CHARS: usize = 60;

/// The annotation that replaces the content of a skipped ConfigMap in a [`Listing`], as `KEYS BYTES`. The API server
/// rejects this name, so no real object has it.
const DISCARDED: &str = "..discarded";

/// The approximate memory for a ConfigMap in a [`Listing`], without its keys, in bytes.
const OBJECT_OVERHEAD: usize = 1024;
/// The approximate memory for a key in a [`Listing`], without its content, in bytes.
const KEY_OVERHEAD: usize = 128;

/// The objects of a list that is still being received.
#[derive(Debug, Default)]
pub struct Listing<K> {
    /// The objects so far.
    pub objects: Vec<K>,
    /// The approximate size of the objects that were added since the excess was last discarded.
    added: usize,
}

impl<K> Listing<K> {
    /// Adds an object.
    pub fn push(&mut self, object: K) {
        self.objects.push(object);
    }
}

impl Listing<ConfigMap> {
    /// Adds a selected ConfigMap. Periodically discards the excess, so that a list of any size uses limited memory.
    pub fn push_selected(&mut self, mut object: ConfigMap) {
        keep_used_metadata(&mut object);
        let Footprint { keys, bytes, .. } = footprint(&object);
        self.added += OBJECT_OVERHEAD + keys * KEY_OVERHEAD + bytes;
        self.objects.push(object);
        if self.added <= MAX_BYTES {
            return;
        }
        self.added = 0;
        let footprints = self
            .objects
            .iter()
            .map(|object| (name(object), footprint(object)));
        let skipped = excess(&footprints.collect(), &BTreeMap::new());
        let mut discarded_count = 0;
        self.objects.retain_mut(|object| {
            if !skipped.contains(&name(object)) {
                return true;
            }
            let Footprint { keys, bytes, .. } = footprint(object);
            let annotations = object.metadata.annotations.get_or_insert_default();
            annotations.insert(DISCARDED.to_owned(), format!("{keys} {bytes}"));
            (object.data, object.binary_data) = (None, None);
            discarded_count += 1;
            discarded_count <= MAX_OBJECTS
        });
    }
}

/// Removes the metadata that a selection does not use, which can be as large as the content.
fn keep_used_metadata(object: &mut ConfigMap) {
    let annotations = object.metadata.annotations.as_ref();
    let directory = match directory(object) {
        // A truncated directory must stay invalid.
        Err(start) if start.chars().count() == MAX_DIRECTORY_CHARS => Some(start + "/.."),
        _ => annotations.and_then(|all| all.get(FOLDER_ANNOTATION).cloned()),
    };
    let all = std::mem::take(&mut object.metadata);
    object.metadata = ObjectMeta {
        name: all.name,
        resource_version: all.resource_version,
        creation_timestamp: all.creation_timestamp,
        managed_fields: all.managed_fields,
        annotations: directory.map(|path| [(FOLDER_ANNOTATION.to_owned(), path)].into()),
        ..ObjectMeta::default()
    };
}

/// Returns the number of keys and bytes that a [`Listing`] discarded.
fn discarded(object: &ConfigMap) -> Option<(usize, usize)> {
    let annotations = object.metadata.annotations.as_ref()?;
    let (keys, bytes) = annotations.get(DISCARDED)?.split_once(' ')?;
    keys.parse().ok().zip(bytes.parse().ok())
}

fn name(object: &ConfigMap) -> String {
    object.metadata.name.clone().unwrap_or_default()
}

/// The properties of a ConfigMap that determine whether it fits the limits.
#[derive(Debug, Clone)]
struct Footprint {
    created: Option<Time>,
    keys: usize,
    bytes: usize,
    directory: String,
}

impl Footprint {
    /// Returns the directory, and then its parents.
    fn directories(&self) -> impl Iterator<Item = &str> {
        let directory = Some(self.directory.as_str()).filter(|path| !path.is_empty());
        std::iter::successors(directory, |path| Some(path.rsplit_once('/')?.0))
    }
}

/// A ConfigMap that is selected by label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SelectedConfigMap {
    /// The ConfigMap's entries.
    pub content: Content,
    /// The target directory, which is empty for the top level. The error contains the start of an invalid annotation
    /// value.
    pub directory: Result<String, String>,
    /// The `resourceVersion`.
    pub version: String,
    /// The last write to the ConfigMap.
    pub edit: Option<Edit>,
}

/// Selected ConfigMaps by name, which is also the order of increasing precedence.
pub type Objects = BTreeMap<String, SelectedConfigMap>;

/// The ConfigMaps that match a label.
#[derive(Debug, Default)]
pub struct Selection {
    /// The ConfigMaps that fit the limits, or `None` until the first list has been read.
    current: Option<Objects>,
    /// The footprint of each matching ConfigMap. kubesup discards the content of a skipped ConfigMap.
    footprints: BTreeMap<String, Footprint>,
    /// The footprint of each version in `current`.
    loaded: BTreeMap<String, Footprint>,
    /// The names of the ConfigMaps whose latest version exceeds the limits. An earlier version stays loaded.
    skipped: BTreeSet<String>,
    needs_relist: bool,
}

impl Selection {
    /// Applies a change from the watch.
    pub fn apply(&mut self, delta: Delta<ConfigMap>) {
        let changed = match delta {
            Delta::Reset(all) => {
                self.current.get_or_insert_default();
                self.footprints.clear();
                all
            }
            // Ignore individual changes until the initial list arrives.
            _ if self.current.is_none() => return,
            Delta::Apply(object) => vec![*object],
            Delta::Delete(object) => {
                self.footprints.remove(&name(&object));
                Vec::new()
            }
        };
        let footprints = changed
            .iter()
            .map(|object| (name(object), footprint(object)));
        self.footprints.extend(footprints);
        let objects = self.current.get_or_insert_default();
        objects.retain(|name, _| self.footprints.contains_key(name));
        self.loaded.retain(|name, _| objects.contains_key(name));
        let skipped = excess(&self.footprints, &self.loaded);
        let mut missing = std::mem::replace(&mut self.skipped, skipped);
        for object in changed {
            let name = name(&object);
            missing.remove(&name);
            if discarded(&object).is_some() {
                // A relist would discard the content again, so only a version that is already loaded is available.
                let version = objects.get(&name).map(|loaded| &loaded.version);
                if version.is_none() || version != object.metadata.resource_version.as_ref() {
                    self.skipped.insert(name);
                }
            } else if !self.skipped.contains(&name) {
                self.loaded.insert(name.clone(), footprint(&object));
                let selected = selected(&object, objects.get(&name));
                objects.insert(name, selected);
            }
        }
        let fits =
            |name: &String| self.footprints.contains_key(name) && !self.skipped.contains(name);
        if missing.iter().any(fits) {
            self.needs_relist = true;
        }
    }

    /// Returns the ConfigMaps that fit the limits, or `None` until the first list has been read.
    pub fn current(&self) -> Option<&Objects> {
        self.current.as_ref()
    }

    /// Returns a warning if any ConfigMap is skipped.
    pub fn warning(&self, label: &Label, namespace: &str) -> Option<String> {
        if self.skipped.is_empty() {
            return None;
        }
        let names: Vec<_> = self
            .skipped
            .iter()
            .take(MAX_LISTED_NAMES)
            .map(|name| format!("{namespace}/{name}"))
            .collect();
        // Omit the count, because each change to the message would be logged again.
        let more = if self.skipped.len() > names.len() {
            " and others"
        } else {
            ""
        };
        Some(format!(
            "label {label}: ignoring ConfigMap {}{more}: too much data: the limits are {MAX_OBJECTS} ConfigMaps, \
             {MAX_KEYS} keys, {MAX_DIRECTORIES} directories and {} MiB in total; delete ConfigMaps or use a more \
             specific label",
            names.join(", "),
            MAX_BYTES >> 20
        ))
    }

    /// Returns `true` once when a skipped ConfigMap fits the limits again. The caller must relist, because the content
    /// was discarded.
    pub fn take_relist_request(&mut self) -> bool {
        std::mem::take(&mut self.needs_relist)
    }
}

/// Returns the names of the ConfigMaps that exceed the limits. The `loaded` versions and older ConfigMaps count first.
fn excess(
    footprints: &BTreeMap<String, Footprint>,
    loaded: &BTreeMap<String, Footprint>,
) -> BTreeSet<String> {
    let mut all: Vec<_> = footprints
        .iter()
        .map(|(name, new)| (name, new, loaded.get(name)))
        .collect();
    // ConfigMaps that shrink release their room first. The sort is stable, so names break ties.
    all.sort_by_key(|(_, new, old)| {
        let grows = old.is_some_and(|old| new.keys > old.keys || new.bytes > old.bytes);
        (old.is_none(), grows, new.created.as_ref())
    });
    let mut objects = loaded.len();
    let mut keys: usize = loaded.values().map(|old| old.keys).sum();
    let mut bytes: usize = loaded.values().map(|old| old.bytes).sum();
    let mut directories: BTreeSet<_> = loaded.values().flat_map(Footprint::directories).collect();
    let mut skipped = BTreeSet::new();
    for (name, new, old) in all {
        let added: Vec<_> = new
            .directories()
            .take_while(|it| !directories.contains(it))
            .collect();
        let total = (
            objects + usize::from(old.is_none()),
            keys + new.keys - old.map_or(0, |old| old.keys),
            bytes + new.bytes - old.map_or(0, |old| old.bytes),
        );
        if total.0 <= MAX_OBJECTS
            && total.1 <= MAX_KEYS
            && total.2 <= MAX_BYTES
            && directories.len() + added.len() <= MAX_DIRECTORIES
        {
            (objects, keys, bytes) = total;
            directories.extend(added);
        } else {
            skipped.insert(name.clone());
        }
    }
    skipped
}

/// Converts a ConfigMap. `previous` is its loaded version.
fn selected(object: &ConfigMap, previous: Option<&SelectedConfigMap>) -> SelectedConfigMap {
    let metadata = &object.metadata;
    SelectedConfigMap {
        content: reuse_if_equal(previous.map(|previous| &previous.content), content(object)),
        directory: directory(object),
        version: metadata.resource_version.clone().unwrap_or_default(),
        edit: Edit::last(metadata),
    }
}

fn directory(object: &ConfigMap) -> Result<String, String> {
    let annotations = object.metadata.annotations.as_ref();
    let value = annotations
        .and_then(|annotations| annotations.get(FOLDER_ANNOTATION))
        .map_or("", String::as_str);
    let directory = match value.strip_suffix('/') {
        Some(trimmed) if !trimmed.is_empty() => trimmed,
        _ => value,
    };
    if directory.is_empty() || is_relative_directory(directory) {
        Ok(directory.to_owned())
    } else {
        Err(directory.chars().take(MAX_DIRECTORY_CHARS).collect())
    }
}

fn footprint(object: &ConfigMap) -> Footprint {
    let directory = directory(object).unwrap_or_default();
    let text = object
        .data
        .iter()
        .flatten()
        .map(|(key, text)| key.len() + text.len());
    let binary = object
        .binary_data
        .iter()
        .flatten()
        .map(|(key, bytes)| key.len() + bytes.0.len());
    // Each file stores its directory twice: in the path and as a separate field.
    let sizes = text.chain(binary).map(|size| size + 2 * directory.len());
    let (keys, bytes) = discarded(object).unwrap_or_else(|| (sizes.clone().count(), sizes.sum()));
    Footprint {
        created: object.metadata.creation_timestamp.clone(),
        keys,
        bytes,
        directory,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(name: &str, text: &str) -> ConfigMap {
        let object = json!({"metadata": {"name": name, "resourceVersion": text.len().to_string()}, "data": {"k": text}});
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
    fn excess_is_skipped_until_it_fits() {
        let large = "x".repeat(MAX_BYTES / 2);
        let mut selection = Selection::default();
        selection.apply(Delta::Reset(vec![object("a", "1"), object("b", &large)]));
        selection.apply(put("c", &large));
        selection.apply(put("d", "1"));
        selection.apply(delete("a"));
        assert_eq!(names(&selection), ["b", "d"]);
        assert!(!selection.take_relist_request());
        selection.apply(delete("b"));
        assert!(selection.take_relist_request());
        selection.apply(put("d", "2"));
        assert!(!selection.take_relist_request(), "one relist is enough");
        selection.apply(Delta::Reset(vec![object("c", &large), object("d", "1")]));
        assert_eq!(names(&selection), ["c", "d"]);
        assert!(selection.skipped.is_empty() && !selection.take_relist_request());
    }

    #[test]
    fn new_config_map_displaces_no_older_config_map() {
        let created = |name: &str, time: &str| {
            let mut object = object(name, "");
            object.metadata.creation_timestamp = serde_json::from_value(json!(time)).ok();
            object
        };
        let old =
            (0..MAX_OBJECTS).map(|number| created(&format!("z{number}"), "2025-01-01T00:00:00Z"));
        let all = old.chain([created("a", "2026-01-01T00:00:00Z")]);
        let mut selection = Selection::default();
        selection.apply(Delta::Reset(all.collect()));
        assert_eq!(names(&selection).len(), MAX_OBJECTS);
        assert_eq!(selection.skipped, ["a".to_owned()].into());
    }

    #[test]
    fn growing_config_map_displaces_no_other() {
        let half = "x".repeat(MAX_BYTES / 2);
        let size =
            |selection: &Selection| selection.current().expect("read")["a"].content["k"].len();
        let mut selection = Selection::default();
        selection.apply(Delta::Reset(vec![object("a", "1"), object("b", &half)]));
        selection.apply(put("a", &half));
        assert_eq!((names(&selection), size(&selection)), (vec!["a", "b"], 1));
        assert_eq!(selection.skipped, ["a".to_owned()].into());
        // The list discards the content of the newer ConfigMap.
        let mut listing = Listing::default();
        listing.push_selected(object("a", &half));
        listing.push_selected(object("b", &half));
        assert!(listing.objects[1].data.is_none());
        selection.apply(Delta::Reset(listing.objects));
        assert_eq!((names(&selection), size(&selection)), (vec!["a", "b"], 1));
        assert_eq!(selection.skipped, ["a".to_owned()].into());
        assert!(!selection.take_relist_request());
        selection.apply(delete("b"));
        assert!(selection.take_relist_request());
        selection.apply(Delta::Reset(vec![object("a", &half)]));
        assert_eq!(size(&selection), half.len());
    }

    #[test]
    fn older_config_map_that_gains_label_displaces_no_other() {
        let half = "x".repeat(MAX_BYTES / 2);
        let mut selection = Selection::default();
        selection.apply(Delta::Reset(vec![object("b", &half)]));
        selection.apply(put("a", &half));
        assert_eq!(names(&selection), ["b"]);
    }

    #[test]
    fn long_list_retains_limited_content() {
        let large = "x".repeat(MAX_BYTES / 4 - 1);
        let mut listing = Listing::default();
        for number in (10..40).rev() {
            listing.push_selected(object(&number.to_string(), &large));
            let retained = listing
                .objects
                .iter()
                .filter(|object| object.data.is_some());
            assert!(retained.count() * large.len() <= 2 * MAX_BYTES);
        }
        let mut selection = Selection::default();
        selection.apply(Delta::Reset(listing.objects));
        assert_eq!(names(&selection), ["10", "11", "12", "13"]);
        assert_eq!(selection.skipped.len(), 26);
        assert!(!selection.take_relist_request());
        selection.apply(delete("10"));
        assert!(selection.take_relist_request());
    }

    #[test]
    fn discarded_config_map_is_never_loaded_as_empty() {
        let mut listing = Listing::default();
        for (name, tenths) in [("b", 7), ("c", 4), ("a", 4)] {
            listing.push_selected(object(name, &"x".repeat(MAX_BYTES / 10 * tenths)));
        }
        let mut selection = Selection::default();
        selection.apply(Delta::Reset(listing.objects));
        assert_eq!(names(&selection), ["a"]);
        assert!(selection.skipped.contains("c") && !selection.take_relist_request());
    }

    #[test]
    fn listing_keeps_only_used_metadata() {
        let long = "x".repeat(100_000);
        for folder in ["a/b", "a//", "..", &long] {
            let annotations = json!({FOLDER_ANNOTATION: folder, "other": long});
            let metadata = json!({"name": "a", "resourceVersion": "7", "annotations": annotations, "finalizers": [long]});
            let whole: ConfigMap =
                serde_json::from_value(json!({"metadata": metadata})).expect("a ConfigMap");
            let mut kept = whole.clone();
            keep_used_metadata(&mut kept);
            assert_eq!(selected(&kept, None), selected(&whole, None));
            assert!(json!(kept).to_string().len() < OBJECT_OVERHEAD);
        }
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
