//! Stores the ConfigMaps and Secrets of a revision separately, so that versions of them can be combined.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubesup_settings::{EnvRef, FilesRef, Key, ObjectKind as Kind, ObjectRef, Settings};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::config_map::Content;

/// A part of a revision that can change on its own.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Part {
    /// A Secret, by name.
    Secret(String),
    /// The settings that name the objects.
    References,
    /// A ConfigMap that a setting names.
    ConfigMap(String),
    /// The package and `user.toml`, which [`Sources`] does not contain.
    Local,
}

impl Part {
    /// Returns the part for an object that a setting names.
    pub fn named(kind: Kind, name: &str) -> Part {
        match kind {
            Kind::ConfigMap => Part::ConfigMap(name.to_owned()),
            Kind::Secret => Part::Secret(name.to_owned()),
        }
    }

    /// Returns whether the part is a Secret.
    pub fn is_secret(&self) -> bool {
        matches!(self, Part::Secret(_))
    }
}

/// A set of parts, with the Secrets first.
pub type Parts = BTreeSet<Part>;

/// The settings that name ConfigMaps and Secrets. Each field has the value of the setting with the same name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the settings table documents the fields")]
pub struct References {
    pub config: Vec<ObjectRef>,
    pub hooks: Vec<ObjectRef>,
    pub templates: Vec<ObjectRef>,
    pub secrets: Vec<ObjectRef>,
    pub files: Vec<FilesRef>,
    pub env: Vec<EnvRef>,
}

impl References {
    /// Copies the references from the settings.
    pub fn of(settings: &Settings) -> References {
        References {
            config: settings.config.clone(),
            hooks: settings.hooks.clone(),
            templates: settings.templates.clone(),
            secrets: settings.secrets.clone(),
            files: settings.files.clone(),
            env: settings.env.clone(),
        }
    }

    /// Returns each reference with its setting.
    pub fn iter(&self) -> impl Iterator<Item = (Key, Kind, &ObjectRef)> {
        let lists = [
            (Key::Config, Kind::ConfigMap, &self.config),
            (Key::Secrets, Kind::Secret, &self.secrets),
            (Key::Hooks, Kind::ConfigMap, &self.hooks),
            (Key::Templates, Kind::ConfigMap, &self.templates),
        ];
        lists
            .into_iter()
            .flat_map(|(setting, kind, list)| list.iter().map(move |one| (setting, kind, one)))
            .chain(
                self.files
                    .iter()
                    .map(|of| (Key::Files, of.kind, &of.object)),
            )
            .chain(self.env.iter().map(|of| (Key::Env, of.kind, &of.object)))
    }

    /// Returns whether a reference matches the object, whether or not the object exists.
    pub fn covers(&self, part: &Part) -> bool {
        self.iter().any(|(_, kind, object)| match (part, kind) {
            (Part::ConfigMap(name), Kind::ConfigMap) | (Part::Secret(name), Kind::Secret) => {
                *name == object.name
            }
            _ => false,
        })
    }
}

/// One version of a ConfigMap or Secret. Equality ignores the `resourceVersion`.
#[derive(Debug, Clone, Eq, Default, Serialize, Deserialize)]
pub struct Object {
    /// The entries.
    pub content: Content,
    /// The UID of a Secret, which salts the revision ID. Empty for a ConfigMap.
    pub uid: String,
    /// The `resourceVersion` at which kubesup first saw this version.
    pub version: String,
}

impl PartialEq for Object {
    fn eq(&self, other: &Object) -> bool {
        self.content == other.content && self.uid == other.uid
    }
}

/// The references and the objects that they match.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Sources {
    /// The namespace of all objects.
    pub namespace: String,
    /// The references.
    pub references: Arc<References>,
    /// The objects. An optional object that does not exist is absent.
    #[serde(serialize_with = "to_pairs", deserialize_with = "from_pairs")]
    pub objects: Objects,
}

type Objects = BTreeMap<Part, Arc<Object>>;

impl Sources {
    /// Returns the parts that differ in `newer`. An object that `newer` does not refer to is not a separate change.
    pub fn changes(&self, newer: &Sources) -> Parts {
        let changed = newer
            .objects
            .iter()
            .filter(|(part, object)| self.objects.get(part) != Some(object));
        let removed = self
            .objects
            .iter()
            .filter(|(part, _)| !newer.objects.contains_key(part) && newer.references.covers(part));
        let parts = changed.chain(removed).map(|(part, _)| part.clone());
        let references = self.references != newer.references;
        parts
            .chain(references.then_some(Part::References))
            .collect()
    }

    /// Returns a copy in which these parts come from `other`.
    #[must_use]
    pub fn with(&self, other: &Sources, parts: &Parts) -> Sources {
        let mut combined = self.clone();
        if parts.contains(&Part::References) {
            combined.references = Arc::clone(&other.references);
        }
        for part in parts {
            match other.objects.get(part) {
                Some(object) => combined.objects.insert(part.clone(), Arc::clone(object)),
                None => combined.objects.remove(part),
            };
        }
        let references = &combined.references;
        combined.objects.retain(|part, _| references.covers(part));
        combined
    }

    /// Returns the name of an object in messages, such as `ConfigMap shop/demo-config`.
    pub fn name(&self, part: &Part) -> String {
        match part {
            Part::Secret(name) => format!("Secret {}/{name}", self.namespace),
            Part::ConfigMap(name) => {
                format!("ConfigMap {}/{name}", self.namespace)
            }
            Part::References => "the annotations".to_owned(),
            Part::Local => "the local files".to_owned(),
        }
    }

    /// Returns the `resourceVersion` of each object, by its name in messages.
    pub fn versions(&self) -> BTreeMap<String, String> {
        let objects = self.objects.iter();
        objects
            .map(|(part, object)| (self.name(part), object.version.clone()))
            .collect()
    }
}

/// Serializes the map as a list, because the keys of a JSON object must be strings.
fn to_pairs<S: Serializer>(objects: &Objects, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(objects)
}

fn from_pairs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Objects, D::Error> {
    Vec::deserialize(deserializer).map(Objects::from_iter)
}
