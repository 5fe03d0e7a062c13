//! Finds the position of a value in a document.
//!
//! Values are validated after parsing, but only the parser knows positions, so the document is parsed again.

use std::fmt;

use serde::Deserializer;
use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::node::{Budget, Key, MERGE_KEY};

/// The keys that the search follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyMode {
    /// Only explicit keys.
    Keys,
    /// Explicit keys and the keys of merged mappings.
    MergeKeys,
}

/// A serde seed that fails at the target value, so that the parser's error reports the position.
#[derive(Debug, Clone, Copy)]
pub(super) struct Walk<'w> {
    segments: &'w [String],
    budget: &'w Budget,
    mode: KeyMode,
}

impl<'w> Walk<'w> {
    /// Creates a seed for a path of table keys and list indices.
    pub(super) fn new(segments: &'w [String], budget: &'w Budget, mode: KeyMode) -> Self {
        Walk {
            segments,
            budget,
            mode,
        }
    }

    /// Returns the seed for the rest of the path if the path starts with this key or index.
    fn descend(self, step: &str) -> Option<Self> {
        let (first, segments) = self.segments.split_first()?;
        (first == step).then_some(Walk { segments, ..self })
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if self.segments.is_empty() {
            deserializer.deserialize_any(Target)
        } else {
            deserializer.deserialize_any(self)
        }
    }
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table or a list")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<(), A::Error> {
        let budget = self.budget;
        while let Some(key) = access.next_key_seed(Key { budget })? {
            if let Some(rest) = self.descend(&key) {
                access.next_value_seed(rest)?;
            } else if key == MERGE_KEY && self.mode == KeyMode::MergeKeys {
                access.next_value_seed(Merged(self))?;
            } else {
                access.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<(), A::Error> {
        for index in 0_usize.. {
            let found = match self.descend(&index.to_string()) {
                Some(rest) => access.next_element_seed(rest)?,
                None => access.next_element::<IgnoredAny>()?.map(drop),
            };
            if found.is_none() {
                break;
            }
        }
        Ok(())
    }
}

/// A seed for the value of a merge key, which is a mapping or a list of mappings.
struct Merged<'w>(Walk<'w>);

impl<'de> DeserializeSeed<'de> for Merged<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Merged<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping or a list of mappings")
    }

    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<(), A::Error> {
        self.0.visit_map(access)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<(), A::Error> {
        while access.next_element_seed(Merged(self.0))?.is_some() {}
        Ok(())
    }
}

/// A visitor for the target value, which always fails.
struct Target;

impl Visitor<'_> for Target {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the end of the path")
    }
}
