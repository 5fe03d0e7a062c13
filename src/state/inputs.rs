//! Defines a service's inputs and their revision ID.
//!
//! The inputs are the content of the ConfigMaps and Secrets that the Pod's annotations refer to. Members, binds, the
//! leader and the Pod itself are not inputs.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use kubesup_rollout::ConfigMapRevisionId;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize, Serializer};

use super::{
    Blob, Document, OverlayFile, Part, Sensitivity, ServiceFile, Sources, Variable, Warning,
};

/// The immutable content of a service's ConfigMaps and Secrets.
///
/// Only the sources are serialized, because they determine the other fields.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Sources")]
pub struct Inputs {
    /// The configuration documents in merge order: ConfigMaps, then Secrets.
    pub config: Vec<Document>,
    /// Files that ConfigMaps add to the package or replace in it, by path: `hooks/run`, `config/sub/app.conf`.
    pub overlay: BTreeMap<String, OverlayFile>,
    /// Service files by name.
    pub files: BTreeMap<String, ServiceFile>,
    /// Environment variables by name.
    pub env: BTreeMap<String, Variable>,
    /// The hash that identifies this content.
    pub revision: RevisionId,
    /// The objects that the other fields were assembled from.
    pub sources: Sources,
    /// The file conflicts and the invalid keys.
    pub warnings: Vec<Warning>,
}

impl Serialize for Inputs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.sources.serialize(serializer)
    }
}

/// Identifies inputs by content. Equal content has the same ID on every member and at any time.
///
/// Users see the rollout's [`ConfigMapRevisionId`] of the ConfigMaps, such as `3f9ac0ffee12`. If there are Secrets,
/// their hash follows, as in `3f9ac0ffee12-a41b07`. The ID is public, so the hashes
/// include the UIDs of Secrets to prevent brute-force attacks on short passwords.
///
/// Two different IDs look the same if the annotations use the same objects in different ways.
#[derive(
    Debug,
    Clone,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Default,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[display("{name}")]
pub struct RevisionId {
    /// The text that users see.
    name: String,
    /// The hash of the assembled inputs.
    content: String,
}

impl RevisionId {
    /// Returns the part of the ID that identifies the ConfigMaps.
    pub fn config_maps(&self) -> &str {
        RevisionId::config_maps_of(&self.name)
    }

    /// Returns the part that identifies the ConfigMaps, given an ID as the status and the history show it.
    pub fn config_maps_of(id: &str) -> &str {
        id.split('-').next().unwrap_or_default()
    }

    /// Names the revision after the objects that it was assembled from. Reads only the digests of the values.
    pub(crate) fn name_after(&mut self, sources: &Sources) {
        let named = sources.objects.iter().filter_map(|(part, object)| {
            let Part::ConfigMap(name) = part else {
                return None;
            };
            let keys = object.content.iter();
            let keys = keys.map(|(key, value)| (key.as_str(), value.digest()));
            Some((name.as_str(), keys))
        });
        let config_maps = ConfigMapRevisionId::of_hashes(named);
        self.name = match suffix(sources) {
            Some(suffix) => format!("{config_maps}-{suffix}"),
            None => config_maps.to_string(),
        };
    }
}

/// The number of hex digits in the hash of the assembled inputs.
///
/// Among a million revisions, the probability of a collision is less than 1 in 280.
const DIGITS: usize = 12;

/// The number of hex digits in the suffix of a revision ID.
///
/// The suffix is only displayed, and needs to distinguish only the revisions that have the same ConfigMaps.
const SUFFIX_DIGITS: usize = 6;

/// Hashes the Secrets. Returns `None` if there are none.
fn suffix(sources: &Sources) -> Option<String> {
    let mut digest = None;
    for (part, object) in &sources.objects {
        let Part::Secret(name) = part else {
            continue;
        };
        let digest = digest.get_or_insert_with(Digest::new);
        digest.text(name.as_bytes());
        digest.text(object.uid.as_bytes());
        digest.count(object.content.len());
        for (key, value) in &object.content {
            digest.text(key.as_bytes());
            digest.text(value.digest());
        }
    }
    digest.map(|digest| digest.hex(SUFFIX_DIGITS))
}

impl Default for Inputs {
    fn default() -> Self {
        Sources::default().into()
    }
}

impl Inputs {
    /// Creates inputs without sources, and computes their revision ID. `salt` is additional input to the hash.
    pub fn new(
        config: Vec<Document>,
        overlay: BTreeMap<String, OverlayFile>,
        files: BTreeMap<String, ServiceFile>,
        env: BTreeMap<String, Variable>,
        salt: &str,
    ) -> Inputs {
        let mut digest = Digest::new();
        digest.text(salt.as_bytes());
        digest.count(config.len());
        for document in &config {
            digest.text(document.object.as_bytes());
            digest.count(document.data.len());
            for (key, value) in &document.data {
                digest.text(key.as_bytes());
                digest.text(value.digest());
            }
        }
        let overlay_files = overlay
            .iter()
            .map(|(path, file)| (path, &file.origin, &file.content));
        let service_files = files
            .iter()
            .map(|(name, file)| (name, &file.origin, &file.content));
        digest.count(overlay.len());
        for (name, origin, content) in overlay_files.chain(service_files) {
            digest.text(name.as_bytes());
            digest.text(origin.to_string().as_bytes());
            digest.text(content.digest());
        }
        digest.count(env.len());
        for (name, variable) in &env {
            digest.text(name.as_bytes());
            digest.text(variable.origin.to_string().as_bytes());
            digest.text(variable.value.as_ref().map_or(&[], Blob::digest));
        }
        let content = digest.hex(DIGITS);
        Inputs {
            config,
            overlay,
            files,
            env,
            revision: RevisionId {
                name: content.clone(),
                content,
            },
            sources: Sources::default(),
            warnings: Vec::new(),
        }
    }

    /// Returns the name of any Secret among the inputs, such as `Secret shop/demo-passwords`.
    pub fn secret(&self) -> Option<String> {
        let secret = self.sources.objects.keys().find(|part| part.is_secret())?;
        Some(self.sources.name(secret))
    }

    /// The service files that came from Secrets.
    pub fn secret_files(&self) -> impl Iterator<Item = &Blob> {
        let files = self.files.values();
        let secret = files.filter(|file| file.sensitivity == Sensitivity::Secret);
        secret.map(|file| &file.content)
    }
}

/// A hasher that prefixes each part with its length, so that the encoding is unambiguous.
struct Digest(Context);

impl Digest {
    fn new() -> Digest {
        Digest(Context::new(&SHA256))
    }

    fn count(&mut self, count: usize) {
        // The count always fits in a `u64`.
        let count = u64::try_from(count).unwrap_or(u64::MAX);
        self.0.update(&count.to_be_bytes());
    }

    fn text(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.0.update(bytes);
    }

    fn hex(self, digits: usize) -> String {
        let mut text = hex(self.0.finish().as_ref());
        text.truncate(digits);
        text
    }
}

/// Formats bytes as lowercase hexadecimal digits.
pub fn hex(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        // Writing to a `String` cannot fail.
        let _ = write!(text, "{byte:02x}");
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use kubesup_rollout::ConfigMapRevision;

    use super::*;
    use crate::Object;

    fn document(object: &str, data: &[(&str, &str)]) -> Document {
        let data = data.iter();
        Document {
            object: object.into(),
            sensitivity: Sensitivity::Public,
            data: data
                .map(|(key, value)| ((*key).to_owned(), (*value).into()))
                .collect(),
        }
    }

    fn revision_of(config: Vec<Document>) -> String {
        let none = BTreeMap::new();
        let inputs = Inputs::new(config, BTreeMap::new(), BTreeMap::new(), none, "");
        inputs.revision.to_string()
    }

    #[test]
    fn revision_id_depends_only_on_content() {
        let a = || vec![document("ConfigMap shop/a", &[("k", "1")])];
        assert_eq!(revision_of(a()), revision_of(a()));
        assert_eq!(revision_of(a()).len(), DIGITS);
        let others = [
            vec![],
            vec![document("ConfigMap shop/a", &[("k", "2")])],
            vec![document("ConfigMap shop/b", &[("k", "1")])],
            vec![document("ConfigMap shop/a", &[("k1", "")])],
            vec![document("ConfigMap shop/a", &[("k", "1"), ("l", "")])],
            vec![
                document("ConfigMap shop/a", &[("k", "1")]),
                document("ConfigMap shop/b", &[]),
            ],
        ];
        let mut names: Vec<String> = others.into_iter().map(revision_of).collect();
        names.push(revision_of(a()));
        names.sort();
        names.dedup();
        assert_eq!(names.len(), 7, "{names:?}");
    }

    #[test]
    fn variable_name_and_value_affect_revision_id() {
        let revision_of = |name: &str, value: Option<&str>| {
            let variable = Variable {
                origin: crate::ObjectKey::new("ConfigMap shop/env", "A"),
                sensitivity: Sensitivity::Public,
                value: value.map(Blob::from),
            };
            let env = BTreeMap::from([(name.to_owned(), variable)]);
            let none = BTreeMap::new();
            let inputs = Inputs::new(vec![], none, BTreeMap::new(), env, "");
            inputs.revision.to_string()
        };
        let all = BTreeSet::from([
            revision_of("A", Some("1")),
            revision_of("A", Some("2")),
            revision_of("B", Some("1")),
            revision_of("A", Some("")),
            revision_of("A", None),
            Inputs::default().revision.to_string(),
        ]);
        assert_eq!(all.len(), 6, "{all:?}");
        assert_eq!(revision_of("A", Some("1")), revision_of("A", Some("1")));
    }

    /// Returns the ID of the ConfigMap `app`, and optionally of a Secret with a UID and a value.
    fn id_of(value: &str, secret: Option<(&str, &str)>) -> String {
        let object = |uid: &str, value: &str| {
            Arc::new(Object {
                content: [("key".to_owned(), value.into())].into(),
                uid: uid.to_owned(),
                ..Object::default()
            })
        };
        let mut sources = Sources::default();
        let objects = &mut sources.objects;
        objects.insert(Part::ConfigMap("app".into()), object("", value));
        if let Some((uid, value)) = secret {
            objects.insert(Part::Secret("login".into()), object(uid, value));
        }
        Inputs::from(sources).revision.to_string()
    }

    #[test]
    fn revision_id_starts_with_id_of_config_maps() {
        let data = [("key".to_owned(), b"1".as_slice().into())].into();
        let config_maps = ConfigMapRevision::new([("app".to_owned(), data)].into());
        let expected = config_maps.id().to_string();
        assert_eq!(id_of("1", None), expected);
        let with_secret = id_of("1", Some(("uid", "password")));
        let (config_maps, suffix) = with_secret.split_once('-').expect("a suffix");
        assert_eq!((config_maps, suffix.len()), (&*expected, SUFFIX_DIGITS));
    }

    #[test]
    fn suffix_depends_on_secret_value_and_uid() {
        let suffix = |value, secret| id_of(value, Some(secret)).split_off(DIGITS);
        let original = suffix("1", ("uid", "password"));
        assert_eq!(original, suffix("2", ("uid", "password")));
        assert_ne!(original, suffix("1", ("uid", "rotated")));
        assert_ne!(original, suffix("1", ("other", "password")));
    }

    #[test]
    fn finds_secret_that_no_document_uses() {
        assert_eq!(Inputs::default().secret(), None);
        let sources = Sources {
            namespace: "shop".into(),
            objects: [(Part::Secret("env".into()), Arc::default())].into(),
            ..Sources::default()
        };
        let secret = Inputs::from(sources).secret();
        assert_eq!(secret.as_deref(), Some("Secret shop/env"));
    }
}
