//! Defines an enum field of a response, which can have a value that only another version of kubesup knows.

use std::fmt;

use serde::de::DeserializeOwned;
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Deserializer, Serialize};

/// A variant of `T`, or a string that names none. `T` must have only unit variants.
///
/// The supervisor sends only known values. An unknown value does not make the rest of a response unreadable, and is
/// displayed unchanged. The default, which a missing field takes, is the empty string.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum OpenEnum<T> {
    /// A value that this version defines.
    Known(T),
    /// Any other value. It is untrusted, so escape it before you print it.
    Other(String),
}

impl<T: Copy> OpenEnum<T> {
    /// Returns the value, or `None` if this version does not define it.
    pub fn known(&self) -> Option<T> {
        match self {
            OpenEnum::Known(value) => Some(*value),
            OpenEnum::Other(_) => None,
        }
    }
}

impl<T> Default for OpenEnum<T> {
    fn default() -> Self {
        OpenEnum::Other(String::new())
    }
}

impl<T> From<T> for OpenEnum<T> {
    fn from(value: T) -> Self {
        OpenEnum::Known(value)
    }
}

impl<T: PartialEq> PartialEq<T> for OpenEnum<T> {
    fn eq(&self, other: &T) -> bool {
        matches!(self, OpenEnum::Known(value) if value == other)
    }
}

/// Writes the value as a response spells it.
impl<T: Serialize> fmt::Display for OpenEnum<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for OpenEnum<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Ok(match T::deserialize(StrDeserializer::<Error>::new(&text)) {
            Ok(value) => OpenEnum::Known(value),
            Err(_) => OpenEnum::Other(text),
        })
    }
}
