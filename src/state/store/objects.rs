//! Collects the ConfigMaps and Secrets that the settings refer to.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_settings::ObjectKind as Kind;

use super::Store;
use crate::config_map::Watched;
use crate::{Edit, Object, Part, Problem, References, Sources, WatchKey};

impl Store {
    pub(super) fn watched(&self, kind: Kind, name: &str) -> Option<&Watched> {
        match kind {
            Kind::ConfigMap => self.config_maps.get(name),
            Kind::Secret => self.secrets.get(name),
        }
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
            let name = &reference.name;
            let part = Part::named(kind, name);
            let watched = self.watched(kind, name);
            let present = watched.and_then(|watched| watched.present);
            if present == Some(false) && reference.optional {
                continue;
            }
            problems.extend(self.missing_object(setting.name(), kind, name, present));
            if let Some(live) = watched.and_then(|watched| named_object(kind, watched)) {
                let (part, object) = shared(part, live);
                objects.insert(part, object);
            } else if let Some(previous) = before.objects.get(&part) {
                objects.insert(part, Arc::clone(previous));
            } else if !reference.optional || !before.references.covers(&part) {
                is_complete = false;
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
                watch_error: self.watch_errors.get(&watch(kind, name)).cloned(),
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

    /// Returns the `resourceVersion` of each of these objects that exists, by its name in messages.
    pub(super) fn versions(&self, sources: &Sources) -> BTreeMap<String, String> {
        let version = |part: &Part| {
            let watched = match part {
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
        uid: match kind {
            Kind::Secret => watched.uid.clone(),
            Kind::ConfigMap => String::new(),
        },
        version: watched.version.clone(),
    })
}

pub(super) fn watch(kind: Kind, name: &str) -> WatchKey {
    let name = name.to_owned();
    match kind {
        Kind::ConfigMap => WatchKey::ConfigMap { name },
        Kind::Secret => WatchKey::Secret { name },
    }
}
