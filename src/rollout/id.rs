//! Defines the identifiers of revisions, Secrets, Pod templates and Pods.

use std::collections::BTreeMap;
use std::fmt;

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use crate::Blob;

/// The first 48 bits of a SHA-256 hash, written as 12 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Digest(u64);

impl Digest {
    /// Hashes a sequence of byte strings. Each is preceded by its length, so different sequences never coincide.
    pub(crate) fn of(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Digest {
        let mut context = Context::new(&SHA256);
        for part in parts {
            context.update(&(part.as_ref().len() as u64).to_be_bytes());
            context.update(part.as_ref());
        }
        let hash = context.finish();
        let bytes = hash.as_ref().iter().take(6);
        Digest(bytes.fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012x}", self.0)
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> String {
        format!("{digest:?}")
    }
}

impl TryFrom<String> for Digest {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Digest, Self::Error> {
        let value = u64::from_str_radix(&text, 16).ok();
        let value = value.filter(|_| text.len() == 12);
        value.map(Digest).ok_or("expected 12 hexadecimal digits")
    }
}

/// The hash of the ConfigMaps that a Pod's annotations name. See
/// [`ConfigMapRevision::id`](crate::ConfigMapRevision::id).
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[display("{_0:?}")]
pub struct ConfigMapRevisionId(pub(crate) Digest);

/// The identity of the Secrets that a Pod's annotations name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SecretsId {
    names: Digest,
    content: Digest,
}

impl SecretsId {
    /// Hashes the sorted names, and the UID and the data of each Secret that exists, in the same order. The UID keeps
    /// a reader of the state from testing guesses at a value.
    pub fn of<'a>(
        names: &[String],
        secrets: impl IntoIterator<Item = (&'a str, &'a BTreeMap<String, Blob>)>,
    ) -> SecretsId {
        let fields = secrets.into_iter().flat_map(|(uid, data)| {
            let entries = data
                .iter()
                .flat_map(|(key, value)| [key.as_bytes(), value.digest()]);
            std::iter::once(uid.as_bytes()).chain(entries)
        });
        SecretsId {
            names: Digest::of(names),
            content: Digest::of(fields),
        }
    }

    /// Returns whether both IDs describe Secrets with the same names.
    pub(crate) fn has_same_names(self, other: SecretsId) -> bool {
        self.names == other.names
    }
}

impl Default for SecretsId {
    fn default() -> SecretsId {
        SecretsId::of(&[], [])
    }
}

/// The hash of a workload's Pod template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TemplateId(Digest);

impl TemplateId {
    /// Hashes the serialized `spec.template` of a workload.
    pub fn of(template: impl AsRef<[u8]>) -> TemplateId {
        TemplateId(Digest::of([template]))
    }
}

/// The identity of a Pod's template according to its label `pod-template-hash` or `controller-revision-hash`.
///
/// Unlike a [`TemplateId`], it is also known for a Pod that is created from a previous template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TemplateHash(Digest);

impl TemplateHash {
    /// Hashes the value of the label.
    pub fn of(label: &str) -> TemplateHash {
        TemplateHash(Digest::of([label]))
    }
}

/// The beginning of a Pod's UID: eight characters in a small group, and sixteen in a large group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct PodId(u128);

impl PodId {
    /// Returns the ID of the Pod with this UID in a small group.
    pub fn of(uid: &str) -> PodId {
        PodId::long(uid).short()
    }

    /// Returns the ID of the Pod with this UID in a large group. Among 5,000 Pods, two short IDs are equal in one of 300
    /// groups. Dashes after the short ID are skipped.
    pub fn long(uid: &str) -> PodId {
        let characters = uid.bytes().filter(u8::is_ascii_graphic).enumerate();
        let kept = characters.filter(|(index, it)| *index < 8 || *it != b'-');
        PodId::of_bytes(kept.map(|(_, it)| it))
    }

    fn of_bytes(bytes: impl Iterator<Item = u8>) -> PodId {
        let mut id = [0; 16];
        for (to, from) in id.iter_mut().zip(bytes) {
            *to = from;
        }
        PodId(u128::from_be_bytes(id))
    }

    /// Returns the ID of the same Pod in a small group.
    #[must_use]
    pub fn short(self) -> PodId {
        PodId(self.0 >> 64 << 64)
    }

    /// Returns a number below `range` that is evenly distributed among Pods, and differs for each `round`.
    pub fn lot(self, round: u64, range: usize) -> usize {
        let Digest(hash) = Digest::of([&self.0.to_be_bytes()[..], &round.to_be_bytes()]);
        usize::try_from(hash % range.max(1) as u64).unwrap_or(0)
    }
}

impl fmt::Display for PodId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(String::from_utf8_lossy(&self.0.to_be_bytes()).trim_end_matches('\0'))
    }
}

impl fmt::Debug for PodId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<String> for PodId {
    fn from(id: String) -> PodId {
        PodId::of_bytes(id.bytes().filter(u8::is_ascii_graphic))
    }
}

impl From<PodId> for String {
    fn from(id: PodId) -> String {
        id.to_string()
    }
}
