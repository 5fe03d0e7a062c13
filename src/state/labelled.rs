//! Owns the ConfigMaps that one label chooses: what each holds, in which folder it wants it, and what stays in force while they are too many.
//! Never parses what they hold.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;

use super::config_map::{Content, content, revision, same_or};
use super::form::is_folder;
use super::{Delta, Edit};

/// The annotation of a chosen ConfigMap that says in which folder its files are.
pub const FOLDER: &str = "kubesup.dev/folder";

/// ConfigMaps that one label chooses.
///
/// Limit: thousands of dashboards; each change of one is compared with all.
/// At it: what they were when they were fewer stays in force, and `/readyz?verbose` says so.
const OBJECTS: usize = 5_000;
/// Bytes of all ConfigMaps together that one label chooses.
///
/// Limit: 100 dashboards of 160 KB; they are kept in memory, and in a list `kubectl apply` has each of them almost three times.
/// At it: what they were when they were less stays in force, and `/readyz?verbose` says so.
const BYTES: usize = 16 << 20;

/// Keys of all ConfigMaps together that one label chooses.
///
/// Limit: four for each of the most ConfigMaps; each is given its place on the thread that supervises.
/// At it: what they were when they were fewer stays in force, and `/readyz?verbose` says so.
const KEYS: usize = 20_000;

/// How much one ConfigMap is.
#[derive(Debug, Clone, Copy)]
struct Size {
    keys: usize,
    bytes: usize,
}

/// One chosen ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chosen {
    /// What it holds.
    pub content: Content,
    /// Where its files want to be, empty for the top; the error is what it says that is no folder.
    pub folder: Result<String, String>,
    /// Its `resourceVersion`.
    pub version: String,
    /// Who wrote it last.
    pub edit: Option<Edit>,
    /// With which others its edit belongs together.
    pub revision: Option<String>,
}

/// By name, which is the order in which they count.
pub type Objects = BTreeMap<String, Chosen>;

/// All ConfigMaps with one label.
#[derive(Debug, Default)]
pub struct Labelled {
    /// What counts; `None` until they were read, and were not too many.
    in_force: Option<Objects>,
    /// While they are too many to be kept: how large each is now.
    sizes: Option<BTreeMap<String, Size>>,
}

impl Labelled {
    /// Takes in what was seen.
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
        // One change is no picture of all there is: that comes with the list.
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

    /// What counts; `None` until there is something that does.
    pub fn in_force(&self) -> Option<&Objects> {
        self.in_force.as_ref()
    }

    /// Why what counts is not what there is.
    pub fn excess(&self) -> Option<String> {
        self.sizes.as_ref()?;
        // Without their number: a reason with other words is another reason, and is told again.
        Some(format!(
            "they are too many: at most {OBJECTS} with {KEYS} keys and {} MiB together are taken in; choose fewer by another label",
            BYTES >> 20
        ))
    }

    /// Whether they are few enough again, and have to be read anew, since they were not kept. Says so once.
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
    // Each file has its folder twice: in its path, and by itself.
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
    fn while_they_are_too_many_the_last_that_were_not_stay_and_then_they_are_read_anew() {
        let large = "x".repeat(BYTES / 2);
        let mut labelled = Labelled::default();
        labelled.seen(Delta::Reset(vec![object("a", "1"), object("b", &large)]));
        labelled.seen(put("c", &large));
        assert_eq!(names(&labelled), ["a", "b"]);
        let excess = labelled.excess().expect("too many");
        assert!(excess.starts_with("they are too many"), "{excess}");
        labelled.seen(put("d", "1"));
        labelled.seen(gone("a"));
        assert!(!labelled.is_to_be_read_anew());
        assert_eq!(names(&labelled), ["a", "b"], "they are one picture");
        labelled.seen(gone("b"));
        assert!(labelled.is_to_be_read_anew());
        assert!(!labelled.is_to_be_read_anew(), "once is enough");
        assert_eq!(names(&labelled), ["a", "b"]);
        labelled.seen(Delta::Reset(vec![object("c", &large), object("d", "1")]));
        assert_eq!(
            (names(&labelled), labelled.excess()),
            (vec!["c", "d"], None)
        );
    }

    #[test]
    fn too_many_from_the_start_are_none() {
        let all = (0..=OBJECTS).map(|number| object(&number.to_string(), ""));
        let mut labelled = Labelled::default();
        labelled.seen(Delta::Reset(all.collect()));
        assert!(labelled.in_force().is_none() && labelled.excess().is_some());
        labelled.seen(gone("7"));
        assert!(labelled.is_to_be_read_anew());
    }

    #[test]
    fn what_is_read_again_and_is_the_same_is_kept_once() {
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
