//! Caches rendered files, so that a template is rendered again only if a value that it reads has changed.
//!
//! The cache never changes the result. A cached file has the same cost and warnings as a rendered file, so all members
//! accept and reject the same revisions.
//!
//! The cache stores fingerprints instead of the previous context, which can contain thousands of members.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, DefaultHasher, Hash as _, Hasher as _, RandomState};
use std::mem::discriminant;
use std::sync::Arc;

use serde_json::Value;

use super::dependencies::Keys;
use super::undefined::UndefinedRef;

/// The results of the last successful render. A cache is valid only for the templates that produced it.
#[derive(Debug, Default)]
pub struct RenderCache {
    /// A random key that prevents deliberate collisions. An accidental collision has a probability of 1 in 2^64.
    key: RandomState,
    /// The rendered files, shared with the rendered configuration.
    files: Arc<BTreeMap<String, String>>,
    entries: HashMap<String, CacheEntry>,
}

/// The input fingerprint, cost and undefined references of a rendered file.
#[derive(Debug, Clone)]
pub(super) struct CacheEntry {
    pub(super) fingerprint: u64,
    pub(super) steps: u64,
    pub(super) undefined: Vec<UndefinedRef>,
}

/// A render in progress that uses the cache of the previous render.
#[derive(Debug)]
pub struct CachedRender<'f> {
    previous: &'f RenderCache,
    entries: HashMap<String, CacheEntry>,
}

/// The fingerprints of the values in a context. Each value is hashed once, however many templates read it.
pub(super) struct Fingerprints<'a> {
    key: &'a RandomState,
    context: &'a Value,
    /// Keyed by address, because a value has unlimited spellings (`list.[0]`, `list.[00]`). This limits the work to the
    /// context's size times its depth.
    known: HashMap<*const Value, u64>,
    buffer: Vec<u8>,
}

impl RenderCache {
    /// Starts the next render.
    pub fn begin(&self) -> CachedRender<'_> {
        CachedRender {
            previous: self,
            entries: HashMap::with_capacity(self.entries.len()),
        }
    }
}

impl<'f> CachedRender<'f> {
    /// Completes the render with these files, and returns the cache for the next render.
    pub fn finish(self, files: &Arc<BTreeMap<String, String>>) -> RenderCache {
        RenderCache {
            key: self.previous.key.clone(),
            files: Arc::clone(files),
            entries: self.entries,
        }
    }

    pub(super) fn fingerprints<'a>(&self, context: &'a Value) -> Fingerprints<'a>
    where
        'f: 'a,
    {
        Fingerprints {
            key: &self.previous.key,
            context,
            known: HashMap::new(),
            buffer: Vec::new(),
        }
    }

    /// Returns the cached file if its fingerprint matches.
    pub(super) fn find(
        &self,
        path: &str,
        fingerprint: u64,
    ) -> Option<(&'f String, &'f CacheEntry)> {
        let entry = self.previous.entries.get(path);
        let entry = entry.filter(|entry| entry.fingerprint == fingerprint)?;
        Some((self.previous.files.get(path)?, entry))
    }

    pub(super) fn insert(&mut self, path: String, entry: CacheEntry) {
        self.entries.insert(path, entry);
    }
}

impl Fingerprints<'_> {
    /// Returns the combined fingerprint of the values at these paths.
    pub(super) fn of(&mut self, reads: &[Keys]) -> u64 {
        let mut all = self.key.build_hasher();
        for keys in reads {
            let found = resolve(self.context, keys, &mut all);
            found.is_some().hash(&mut all);
            let Some(value) = found else { continue };
            let one = self.known.entry(value).or_insert_with(|| {
                let mut one = self.key.build_hasher();
                self.buffer.clear();
                hash_value(value, &mut self.buffer, &mut one);
                one.write(&self.buffer);
                one.finish()
            });
            all.write_u64(*one);
        }
        all.finish()
    }
}

/// Resolves a path and hashes the types of the parents. For a missing value, these types decide between no output, a
/// warning and an error.
fn resolve<'a>(context: &'a Value, keys: &Keys, to: &mut DefaultHasher) -> Option<&'a Value> {
    keys.iter().try_fold(context, |value, key| {
        discriminant(value).hash(to);
        match value {
            Value::Array(list) => list.get(key.parse::<usize>().ok()?),
            other => other.get(key),
        }
    })
}

/// The number of bytes to buffer before hashing. A member has about 100 short strings, and a call costs more than
/// hashing one.
///
/// This size fits in the L1 cache.
const HASH_BUFFER_BYTES: usize = 4096;

/// Hashes a value. Unlike its `Hash` implementation, this distinguishes key order, and `0.0` from `-0.0`.
///
/// Documents have at most 64 levels, which limits the recursion. The caller must hash the bytes that remain in
/// `buffer`.
fn hash_value(value: &Value, buffer: &mut Vec<u8>, to: &mut DefaultHasher) {
    /// This byte terminates a string, list or table, and never occurs in UTF-8.
    const END: u8 = 0xff;
    let word = |buffer: &mut Vec<u8>, kind: u8, bytes: &[u8]| {
        buffer.push(kind);
        buffer.extend_from_slice(bytes);
        buffer.push(END);
    };
    match value {
        Value::Null => buffer.push(0),
        Value::Bool(value) => buffer.push(1 + u8::from(*value)),
        Value::Number(number) => match number.as_i128() {
            Some(integer) => word(buffer, 3, &integer.to_le_bytes()),
            None => word(
                buffer,
                4,
                &number.as_f64().unwrap_or_default().to_le_bytes(),
            ),
        },
        Value::String(text) => word(buffer, 5, text.as_bytes()),
        Value::Array(list) => {
            buffer.push(6);
            for value in list {
                hash_value(value, buffer, to);
            }
            buffer.push(END);
        }
        Value::Object(table) => {
            buffer.push(7);
            for (key, value) in table {
                word(buffer, 5, key.as_bytes());
                hash_value(value, buffer, to);
            }
            buffer.push(END);
        }
    }
    if buffer.len() >= HASH_BUFFER_BYTES {
        to.write(buffer);
        buffer.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_distinguish_structure_and_small_changes() {
        let long = "x".repeat(HASH_BUFFER_BYTES);
        let values = serde_json::json!([
            ["a", "b"], ["ab"], ["a\u{5}b"], [["a"], "b"], [["a", "b"]], {"a": "b"}, {"a": {}, "b": 0}, {"a": {"b": 0}},
            0, 0.0, -0.0, null, [0, long, 0], [1, long, 0], [0, long, 1],
        ]);
        let values = values.as_array().expect("a list");
        let previous = RenderCache::default();
        let of = |value| previous.begin().fingerprints(value).of(&[Keys::new()]);
        let different: std::collections::BTreeSet<_> = values.iter().map(of).collect();
        assert_eq!(different.len(), values.len());
    }

    #[test]
    fn value_is_hashed_once_across_spellings() {
        let context = serde_json::json!({"list": ["long"]});
        let spelling = |zeros| vec!["list".to_owned(), "0".repeat(zeros)];
        let reads: Vec<Keys> = (1..100).map(spelling).collect();
        let previous = RenderCache::default();
        let mut fingerprints = previous.begin().fingerprints(&context);
        fingerprints.of(&reads);
        assert_eq!(fingerprints.known.len(), 1);
    }
}
