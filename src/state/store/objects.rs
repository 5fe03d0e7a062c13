//! Collects the ConfigMaps and Secrets that the settings refer to.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_settings::{Label, ObjectKind as Kind, ObjectRef, ObjectSelector};

use super::Store;
use crate::config_map::Watched;
use crate::selected::Objects;
use crate::{Edit, Object, Part, Problem, References, Sources, WatchKey};

impl Store {
    pub(super) fn watched(&self, kind: Kind, name: &str) -> Option<&Watched> {
        match kind {
            Kind::ConfigMap => self.config_maps.get(name),
            Kind::Secret => self.secrets.get(name),
        }
    }

    /// Returns the current ConfigMaps for a label, or `None` until the first list has been read.
    fn selected(&self, label: &Label) -> Option<&Objects> {
        self.selected.get(label)?.current()
    }

    /// Returns the objects for these references, or `None` if some content is unknown. An object that is unread, or
    /// required and deleted, keeps its content from `before`. Adds such objects to `problems`.
    pub(super) fn collect(
        &self,
        references: &Arc<References>,
        before: &Sources,
        problems: &mut Vec<Problem>,
    ) -> Option<Sources> {
        let mut objects = BTreeMap::new();
        let mut is_complete = true;
        // Share unchanged objects, which makes later comparisons cheap.
        let shared = |part: Part, object: Object| match before.objects.get(&part) {
            Some(previous) if **previous == object => (part, Arc::clone(previous)),
            _ => (part, Arc::new(object)),
        };
        for (setting, kind, reference) in references.iter() {
            match &reference.selector {
                ObjectSelector::Name(name) => {
                    let part = Part::named(kind, name);
                    let watched = self.watched(kind, name);
                    let present = watched.and_then(|watched| watched.present);
                    if present == Some(false) && reference.optional {
                        continue;
                    }
                    problems.extend(self.missing_object(setting, kind, name, present));
                    if let Some(live) = watched.and_then(|watched| named_object(kind, watched)) {
                        let (part, object) = shared(part, live);
                        objects.insert(part, object);
                    } else if let Some(previous) = before.objects.get(&part) {
                        objects.insert(part, Arc::clone(previous));
                    } else if !reference.optional || !before.references.covers(&part) {
                        is_complete = false;
                    }
                }
                ObjectSelector::Label(label) => {
                    self.check_selected(label, problems);
                    let part = |name: &str| Part::Selected(label.clone(), name.to_owned());
                    let Some(live) = self.selected(label) else {
                        if !before.references.covers(&part("")) {
                            is_complete = false;
                        }
                        for (name, previous) in before.selected(label) {
                            objects.insert(part(name), Arc::clone(previous));
                        }
                        continue;
                    };
                    objects.extend(live.iter().map(|(name, selected)| {
                        let object = Object {
                            content: selected.content.clone(),
                            directory: Some(selected.directory.clone()),
                            uid: String::new(),
                            version: selected.version.clone(),
                        };
                        shared(part(name), object)
                    }));
                }
            }
        }
        is_complete.then(|| Sources {
            namespace: self.identity.namespace.clone(),
            references: Arc::clone(references),
            objects,
        })
    }

    /// Returns a problem if a named object is unread, does not exist or has too many keys.
    fn missing_object(
        &self,
        setting: &'static str,
        kind: Kind,
        name: &str,
        present: Option<bool>,
    ) -> Option<Problem> {
        let object = format!("{} {}/{name}", kind.name(), self.identity.namespace);
        match present {
            None => Some(Problem::NotRead {
                object,
                watch_error: self.watch_errors.get(&watch_of(kind, name)).cloned(),
            }),
            Some(false) => Some(Problem::ObjectMissing {
                object,
                name: name.to_owned(),
                setting,
            }),
            Some(true) => self
                .watched(kind, name)?
                .has_too_many_keys
                .then_some(Problem::TooManyKeys { object }),
        }
    }

    /// Reports a label watch that is unsynced. Reports each problem once, because several entries can use the same
    /// label.
    fn check_selected(&self, label: &Label, problems: &mut Vec<Problem>) {
        if self.selected(label).is_some() {
            return;
        }
        let watch = WatchKey::SelectedConfigMaps {
            label: label.clone(),
        };
        let problem = Problem::NotListed {
            objects: format!(
                "ConfigMaps in {} with the label {label}",
                self.identity.namespace
            ),
            watch_error: self.watch_errors.get(&watch).cloned(),
        };
        if !problems.contains(&problem) {
            problems.push(problem);
        }
    }

    /// Returns the `resourceVersion` of each of these objects that exists, by its name in messages.
    pub(super) fn versions(&self, sources: &Sources) -> BTreeMap<String, String> {
        let version = |part: &Part| {
            let watched = match part {
                Part::Selected(label, name) => {
                    return Some(&self.selected(label)?.get(name)?.version);
                }
                Part::ConfigMap(name) => self.config_maps.get(name)?,
                Part::Secret(name) => self.secrets.get(name)?,
                Part::References | Part::Local => return None,
            };
            (watched.present == Some(true)).then_some(&watched.version)
        };
        let parts = sources.objects.keys();
        parts
            .filter_map(|part| Some((sources.name(part), version(part)?.clone())))
            .collect()
    }

    /// Returns the write that produced this version of an object. Returns `None` if the version is outdated or the
    /// writer is unknown.
    pub fn edit(&self, part: &Part, version: &str) -> Option<&Edit> {
        let watched = match part {
            Part::Selected(label, name) => {
                let selected = self.selected(label)?.get(name)?;
                return (selected.version == version).then_some(selected.edit.as_ref()?);
            }
            Part::ConfigMap(name) => self.config_maps.get(name)?,
            Part::Secret(name) => self.secrets.get(name)?,
            Part::References | Part::Local => return None,
        };
        (watched.version == version).then_some(watched.edit.as_ref()?)
    }
}

fn named_object(kind: Kind, watched: &Watched) -> Option<Object> {
    Some(Object {
        content: watched.content.clone()?,
        directory: None,
        uid: match kind {
            Kind::Secret => watched.uid.clone(),
            Kind::ConfigMap => String::new(),
        },
        version: watched.version.clone(),
    })
}

pub(super) fn watch(kind: Kind, object: &ObjectRef) -> WatchKey {
    match &object.selector {
        ObjectSelector::Name(name) => watch_of(kind, name),
        ObjectSelector::Label(label) => WatchKey::SelectedConfigMaps {
            label: label.clone(),
        },
    }
}

fn watch_of(kind: Kind, name: &str) -> WatchKey {
    let name = name.to_owned();
    match kind {
        Kind::ConfigMap => WatchKey::ConfigMap { name },
        Kind::Secret => WatchKey::Secret { name },
    }
}
