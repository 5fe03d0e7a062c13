//! Hashes, encodes and decodes the ConfigMaps of a revision.
//!
//! A stored copy is the line `kubesup-stored-copy 1`, followed by fields. A field is a big-endian 64-bit length and
//! that many bytes. Each ConfigMap has a field with its name, two fields for each key and its value, and an empty
//! field. ConfigMaps and keys are sorted by name. The revision is the start of the SHA-256 hash of the same fields, with
//! each value replaced by its own SHA-256 hash.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use crate::Blob;
use crate::id::{ConfigMapRevisionId, Digest};

/// The maximum size of the stored copy in a group's rollout state.
/// Kubernetes limits the data of a ConfigMap to this size.
/// At the limit, kubesup stores no copy and reports an error. New Pods start with the latest revision, even if
/// that revision has failed.
pub const MAX_STORED_BYTES: usize = 1024 * 1024;

const HEADER: &[u8] = b"kubesup-stored-copy 1\n";

/// The `data` and `binaryData` of ConfigMaps, by name and key. A ConfigMap that does not exist is omitted.
pub type Contents = BTreeMap<String, BTreeMap<String, Blob>>;

/// Returns the key of a revision's stored copy in the `binaryData` of the state object.
pub fn stored_copy_key(revision: ConfigMapRevisionId) -> String {
    format!("stored-copy-{revision}")
}

/// The ConfigMaps of one revision. Cloning and comparing take constant time.
#[derive(Clone)]
pub struct ConfigMapRevision {
    id: ConfigMapRevisionId,
    size: usize,
    contents: Arc<Contents>,
}

/// The reason why a stored copy cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StoredCopyError {
    /// The key does not exist.
    #[error("it is missing")]
    Missing,
    /// The revision was never stored.
    #[error("the ConfigMaps exceed the limit of 1 MiB")]
    TooLarge,
    /// The header is unknown.
    #[error("its format is unknown to this version of kubesup")]
    UnknownFormat,
    /// The bytes are malformed, or belong to another revision.
    #[error("it is damaged or was edited")]
    Damaged,
}

impl ConfigMapRevisionId {
    /// Returns the ID of ConfigMaps whose values are already hashed. Each ConfigMap has a name, and the SHA-256 hash of
    /// the value of each key. The ConfigMaps and their keys must be sorted by name.
    pub fn of_hashes<'a, Keys>(
        config_maps: impl Iterator<Item = (&'a str, Keys)>,
    ) -> ConfigMapRevisionId
    where
        Keys: Iterator<Item = (&'a str, &'a [u8])>,
    {
        ConfigMapRevisionId(Digest::of(
            config_maps.flat_map(|(name, keys)| config_map_fields(name, keys)),
        ))
    }
}

impl ConfigMapRevision {
    /// Hashes the digests of the values. The duration depends on the number of keys.
    pub fn new(contents: Contents) -> ConfigMapRevision {
        let hashed = contents.iter().map(|(name, data)| {
            let keys = data
                .iter()
                .map(|(key, value)| (key.as_str(), value.digest()));
            (name.as_str(), keys)
        });
        ConfigMapRevision {
            id: ConfigMapRevisionId::of_hashes(hashed),
            size: fields(&contents).fold(HEADER.len(), |size, field| size + 8 + field.len()),
            contents: Arc::new(contents),
        }
    }

    /// Decodes the stored copy of `revision`, and verifies its hash.
    pub fn decode(
        bytes: &[u8],
        revision: ConfigMapRevisionId,
    ) -> Result<ConfigMapRevision, StoredCopyError> {
        let fields = bytes.strip_prefix(HEADER);
        let contents = parse(fields.ok_or(StoredCopyError::UnknownFormat)?);
        let copy = contents.map(ConfigMapRevision::new);
        copy.filter(|copy| copy.id == revision)
            .ok_or(StoredCopyError::Damaged)
    }

    /// Returns the bytes to store in `binaryData`.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = HEADER.to_vec();
        for field in fields(&self.contents) {
            bytes.extend((field.len() as u64).to_be_bytes());
            bytes.extend(field);
        }
        bytes
    }

    /// Returns the hash of the names, keys and values. It does not depend on the kubesup release.
    pub fn id(&self) -> ConfigMapRevisionId {
        self.id
    }

    /// Returns the length of the stored copy in bytes.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the ConfigMaps.
    pub fn contents(&self) -> &Contents {
        &self.contents
    }

    /// Returns the names of the ConfigMaps that differ from those of another revision, or that only one of the two has.
    pub fn changed_config_maps<'a>(&'a self, other: &'a ConfigMapRevision) -> BTreeSet<&'a String> {
        let names = self.contents.keys().chain(other.contents.keys());
        let is_changed = |name: &&String| self.contents.get(*name) != other.contents.get(*name);
        names.filter(is_changed).collect()
    }
}

fn fields(contents: &Contents) -> impl Iterator<Item = &[u8]> {
    contents.iter().flat_map(|(name, data)| {
        let keys = data.iter().map(|(key, value)| (key.as_str(), &**value));
        config_map_fields(name, keys)
    })
}

fn config_map_fields<'a>(
    name: &'a str,
    keys: impl Iterator<Item = (&'a str, &'a [u8])>,
) -> impl Iterator<Item = &'a [u8]> {
    std::iter::once(name.as_bytes())
        .chain(keys.flat_map(|(key, value)| [key.as_bytes(), value]))
        .chain([b"".as_slice()])
}

fn parse(mut bytes: &[u8]) -> Option<Contents> {
    fn field<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (field, rest) = rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
        *bytes = rest;
        Some(field)
    }
    let text = |bytes: &mut &[u8]| String::from_utf8(field(bytes)?.to_vec()).ok();
    let mut contents = Contents::new();
    while !bytes.is_empty() {
        let data = contents.entry(text(&mut bytes)?).or_default();
        while let Some(key) = Some(text(&mut bytes)?).filter(|key| !key.is_empty()) {
            data.insert(key, field(&mut bytes)?.into());
        }
    }
    Some(contents)
}

impl PartialEq for ConfigMapRevision {
    fn eq(&self, other: &ConfigMapRevision) -> bool {
        self.id == other.id
    }
}

impl Eq for ConfigMapRevision {}

impl fmt::Debug for ConfigMapRevision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConfigMapRevision({})", self.id)
    }
}
