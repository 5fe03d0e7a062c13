//! Defines a service's inputs and their revision ID.
//!
//! The inputs are the content of the ConfigMaps and Secrets that the Pod's annotations refer to. Members, binds, the
//! leader and the Pod itself are not inputs.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use super::{Blob, Document, OverlayFile, Sensitivity, ServiceFile, Variable};

/// The immutable content of a service's ConfigMaps and Secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Additional input to the hash. Empty if the inputs include no Secrets.
    salt: String,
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
/// Not a limit: part of the ID format. Among a million revisions, the probability of a collision is less than 1 in 280.
const DIGITS: usize = 12;

impl Default for Inputs {
    fn default() -> Self {
        Inputs::new(
            Vec::new(),
            BTreeMap::new(),
            BTreeMap::new(),
            BTreeMap::new(),
            String::new(),
        )
    }
}

impl Inputs {
    /// Creates the inputs and computes their revision ID.
    pub fn new(
        config: Vec<Document>,
        overlay: BTreeMap<String, OverlayFile>,
        files: BTreeMap<String, ServiceFile>,
        env: BTreeMap<String, Variable>,
        salt: String,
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
        let overlay_files = overlay.iter();
        let overlay_files = overlay_files.map(|(path, file)| (path, &file.object, &file.content));
        let service_files = files.iter();
        let service_files = service_files.map(|(name, file)| (name, &file.object, &file.content));
        digest.count(overlay.len());
        for (name, object, content) in overlay_files.chain(service_files) {
            digest.text(name.as_bytes());
            digest.text(object.as_bytes());
            digest.text(content.digest());
        }
        digest.count(env.len());
        for (name, variable) in &env {
            digest.text(name.as_bytes());
            digest.text(variable.object.as_bytes());
            digest.text(variable.value.as_ref().map_or(&[], Blob::digest));
        }
        Inputs {
            config,
            overlay,
            files,
            env,
            revision: digest.name(),
            salt,
        }
    }

    /// Returns the name of any Secret among the inputs, such as `Secret shop/demo-passwords`.
    pub fn secret(&self) -> Option<&str> {
        let secret = |sensitivity: Sensitivity| sensitivity == Sensitivity::Secret;
        let documents = self.config.iter();
        let documents = documents.filter(|document| secret(document.sensitivity));
        let files = self.files.values();
        let files = files.filter(|file| secret(file.sensitivity));
        let variables = self.env.values();
        let variables = variables.filter(|variable| secret(variable.sensitivity));
        let objects = documents.map(|document| &document.object);
        let objects = objects.chain(files.map(|file| &file.object));
        let mut objects = objects.chain(variables.map(|variable| &variable.object));
        objects.next().map(String::as_str)
    }

    /// The service files that came from Secrets.
    pub fn secret_files(&self) -> impl Iterator<Item = &Blob> {
        let files = self.files.values();
        let secret = files.filter(|file| file.sensitivity == Sensitivity::Secret);
        secret.map(|file| &file.content)
    }

    /// Returns whether the inputs have this content, without computing a revision ID.
    pub fn has_content(
        &self,
        config: &[Document],
        overlay: &BTreeMap<String, OverlayFile>,
        files: &BTreeMap<String, ServiceFile>,
        env: &BTreeMap<String, Variable>,
        salt: &str,
    ) -> bool {
        let known = (&*self.config, &self.overlay, &self.files, &self.env);
        known == (config, overlay, files, env) && self.salt == salt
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
        let inputs = Inputs::new(
            config,
            BTreeMap::new(),
            BTreeMap::new(),
            none,
            String::new(),
        );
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
                object: "ConfigMap shop/env, key A".to_owned(),
                sensitivity: Sensitivity::Public,
                value: value.map(Blob::from),
            };
            let env = BTreeMap::from([(name.to_owned(), variable)]);
            let none = BTreeMap::new();
            let inputs = Inputs::new(vec![], none, BTreeMap::new(), env, String::new());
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
    fn finds_secret_in_environment_variables() {
        assert_eq!(Inputs::default().secret(), None);
        let variable = Variable {
            object: "Secret shop/env, key PASSWORD".to_owned(),
            sensitivity: Sensitivity::Secret,
            value: Some(Blob::from("1")),
        };
        let inputs = Inputs {
            env: BTreeMap::from([("PASSWORD".to_owned(), variable)]),
            ..Inputs::default()
        };
        assert_eq!(inputs.secret(), Some("Secret shop/env, key PASSWORD"));
    }
}
