//! Defines a service's inputs and their revision ID.
//!
//! The inputs are the content of the ConfigMaps and Secrets that the Pod's annotations refer to. Members, binds, the
//! leader and the Pod itself are not inputs.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize, Serializer};

use super::{Blob, Document, OverlayFile, Sensitivity, ServiceFile, Sources, Variable, Warning};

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

/// Identifies inputs by content: the first 12 hex digits of a SHA-256 over the object names, keys and value digests.
///
/// Equal content has the same ID on every member and at any time. The ID is public, so the hash includes the UIDs of
/// Secrets to prevent brute-force attacks on short passwords.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct RevisionId(String);

impl fmt::Display for RevisionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The number of hex digits in a revision ID.
///
/// Among a million revisions, the probability of a collision is less than 1 in 280.
const DIGITS: usize = 12;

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
        let mut digest = Digest(Context::new(&SHA256));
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
        Inputs {
            config,
            overlay,
            files,
            env,
            revision: digest.name(),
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
    fn count(&mut self, count: usize) {
        // The count always fits in a `u64`.
        let count = u64::try_from(count).unwrap_or(u64::MAX);
        self.0.update(&count.to_be_bytes());
    }

    fn text(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.0.update(bytes);
    }

    fn name(self) -> RevisionId {
        let digest = self.0.finish();
        let mut name = String::new();
        for byte in digest.as_ref().iter().take(DIGITS / 2) {
            // Writing to a String cannot fail.
            let _ = write!(name, "{byte:02x}");
        }
        RevisionId(name)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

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

    #[test]
    fn finds_secret_that_no_document_uses() {
        assert_eq!(Inputs::default().secret(), None);
        let sources = Sources {
            namespace: "shop".into(),
            objects: [(crate::Part::Secret("env".into()), std::sync::Arc::default())].into(),
            ..Sources::default()
        };
        let secret = Inputs::from(sources).secret();
        assert_eq!(secret.as_deref(), Some("Secret shop/env"));
    }
}
