//! Stores the value of a ConfigMap or Secret key.
//!
//! Values are shared and compared by SHA-256 digest, so a change to one file does not copy or rescan the other files.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA256, digest};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// An immutable, shared byte string.
#[derive(Clone)]
pub struct Blob(Arc<Hashed>);

struct Hashed {
    bytes: Vec<u8>,
    digest: ring::digest::Digest,
}

impl Blob {
    /// The SHA-256 of the bytes.
    pub fn digest(&self) -> &[u8] {
        self.0.digest.as_ref()
    }
}

impl Deref for Blob {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0.bytes
    }
}

impl From<Vec<u8>> for Blob {
    fn from(bytes: Vec<u8>) -> Blob {
        let digest = digest(&SHA256, &bytes);
        Blob(Arc::new(Hashed { bytes, digest }))
    }
}

impl From<&[u8]> for Blob {
    fn from(bytes: &[u8]) -> Blob {
        bytes.to_vec().into()
    }
}

impl From<&str> for Blob {
    fn from(text: &str) -> Blob {
        text.as_bytes().into()
    }
}

impl PartialEq for Blob {
    fn eq(&self, other: &Blob) -> bool {
        self.digest() == other.digest()
    }
}

impl Eq for Blob {}

/// Prints only the length, because the content can be large or secret.
impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.len())
    }
}

/// The serialized format: UTF-8 as text and other bytes as base64, as in a ConfigMap.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Encoding<T> {
    Text(T),
    Base64(String),
}

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match std::str::from_utf8(self) {
            Ok(text) => Encoding::Text(text).serialize(serializer),
            Err(_) => Encoding::<&str>::Base64(STANDARD.encode(&**self)).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Encoding::<String>::deserialize(deserializer)? {
            Encoding::Text(text) => Ok(text.into_bytes().into()),
            Encoding::Base64(text) => {
                let bytes = STANDARD.decode(text);
                bytes.map(Into::into).map_err(D::Error::custom)
            }
        }
    }
}
