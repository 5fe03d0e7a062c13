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

use super::absent::Absent;
use super::reads::Keys;

/// The results of the last successful render. A cache is valid only for the templates that produced it.
#[derive(Debug, Default)]
pub struct Former {
    /// A random key that prevents deliberate collisions. An accidental collision has a probability of 1 in 2^64.
    key: RandomState,
    /// The rendered files, shared with the rendered configuration.
    files: Arc<BTreeMap<String, String>>,
    traces: HashMap<String, Trace>,
}

/// The input fingerprint, cost and undefined references of a rendered file.
#[derive(Debug, Clone)]
pub(super) struct Trace {
    pub(super) fingerprint: u64,
    pub(super) steps: u64,
    pub(super) absent: Vec<Absent>,
}

/// A render in progress that uses the cache of the previous render.
#[derive(Debug)]
pub struct Reuse<'f> {
    former: &'f Former,
    traces: HashMap<String, Trace>,
}

/// The fingerprints of the values in a context. Each value is hashed once, however many templates read it.
pub(super) struct Fingerprints<'a> {
    key: &'a RandomState,
    context: &'a Value,
    /// Keyed by address, because a value has unlimited spellings (`list.[0]`, `list.[00]`). This limits the work to the
    /// context's size times its depth.
    known: HashMap<*const Value, u64>,
    gathered: Vec<u8>,
}

impl Former {
    /// Starts the next render.
    pub fn reuse(&self) -> Reuse<'_> {
        Reuse {
            former: self,
            traces: HashMap::with_capacity(self.traces.len()),
        }
    }
}

impl<'f> Reuse<'f> {
    /// Completes the render with these files, and returns the cache for the next render.
    pub fn gave(self, files: &Arc<BTreeMap<String, String>>) -> Former {
        Former {
            key: self.former.key.clone(),
            files: Arc::clone(files),
            traces: self.traces,
        }
    }

    pub(super) fn fingerprints<'a>(&self, context: &'a Value) -> Fingerprints<'a>
    where
        'f: 'a,
    {
        Fingerprints {
            key: &self.former.key,
            context,
            known: HashMap::new(),
            gathered: Vec::new(),
        }
    }

    /// Returns the cached file if its fingerprint matches.
    pub(super) fn find(&self, path: &str, fingerprint: u64) -> Option<(&'f String, &'f Trace)> {
        let trace = self.former.traces.get(path);
        let trace = trace.filter(|trace| trace.fingerprint == fingerprint)?;
        Some((self.former.files.get(path)?, trace))
    }

    pub(super) fn note(&mut self, path: String, trace: Trace) {
        self.traces.insert(path, trace);
    }
}

impl Fingerprints<'_> {
    /// Returns the combined fingerprint of the values at these paths.
    pub(super) fn of(&mut self, reads: &[Keys]) -> u64 {
        let mut all = self.key.build_hasher();
        for keys in reads {
            let found = follow(self.context, keys, &mut all);
            found.is_some().hash(&mut all);
            let Some(value) = found else { continue };
            let one = self.known.entry(value).or_insert_with(|| {
                let mut one = self.key.build_hasher();
                self.gathered.clear();
                whole(value, &mut self.gathered, &mut one);
                one.write(&self.gathered);
                one.finish()
            });
            all.write_u64(*one);
        }
        all.finish()
    }
}

/// Resolves a path and hashes the types of the parents. For a missing value, these types decide between no output, a
/// warning and an error.
fn follow<'a>(context: &'a Value, keys: &Keys, to: &mut DefaultHasher) -> Option<&'a Value> {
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
/// Not a limit: this size fits in the L1 cache.
const AT_ONCE: usize = 4096;

/// Hashes a value. Unlike its `Hash` implementation, this distinguishes key order, and `0.0` from `-0.0`.
///
/// Documents have at most 64 levels, which limits the recursion. The caller must hash the bytes that remain in
/// `buffer`.
fn whole(value: &Value, gathered: &mut Vec<u8>, to: &mut DefaultHasher) {
    /// Not a limit: this byte terminates a string, list or table, and never occurs in UTF-8.
    const END: u8 = 0xff;
    let word = |gathered: &mut Vec<u8>, kind: u8, bytes: &[u8]| {
        gathered.push(kind);
        gathered.extend_from_slice(bytes);
        gathered.push(END);
    };
    match value {
        Value::Null => gathered.push(0),
        Value::Bool(value) => gathered.push(1 + u8::from(*value)),
        Value::Number(number) => match number.as_i128() {
            Some(integer) => word(gathered, 3, &integer.to_le_bytes()),
            None => word(
                gathered,
                4,
                &number.as_f64().unwrap_or_default().to_le_bytes(),
            ),
        },
        Value::String(text) => word(gathered, 5, text.as_bytes()),
        Value::Array(list) => {
            gathered.push(6);
            for value in list {
                whole(value, gathered, to);
            }
            gathered.push(END);
        }
        Value::Object(table) => {
            gathered.push(7);
            for (key, value) in table {
                word(gathered, 5, key.as_bytes());
                whole(value, gathered, to);
            }
            gathered.push(END);
        }
    }
    if gathered.len() >= AT_ONCE {
        to.write(gathered);
        gathered.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_distinguish_structure_and_small_changes() {
        let long = "x".repeat(AT_ONCE);
        let values = serde_json::json!([
            ["a", "b"], ["ab"], ["a\u{5}b"], [["a"], "b"], [["a", "b"]], {"a": "b"}, {"a": {}, "b": 0}, {"a": {"b": 0}},
            0, 0.0, -0.0, null, [0, long, 0], [1, long, 0], [0, long, 1],
        ]);
        let values = values.as_array().expect("a list");
        let former = Former::default();
        let of = |value| former.reuse().fingerprints(value).of(&[Keys::new()]);
        let different: std::collections::BTreeSet<_> = values.iter().map(of).collect();
        assert_eq!(different.len(), values.len());
    }

    #[test]
    fn value_is_hashed_once_across_spellings() {
        let context = serde_json::json!({"list": ["long"]});
        let spelling = |zeros| vec!["list".to_owned(), "0".repeat(zeros)];
        let reads: Vec<Keys> = (1..100).map(spelling).collect();
        let former = Former::default();
        let mut fingerprints = former.reuse().fingerprints(&context);
        fingerprints.of(&reads);
        assert_eq!(fingerprints.known.len(), 1);
    }
}
