//! Owns what one rendering takes from the one before: a file whose template reads nothing that has changed is not rendered again.
//! Never changes an outcome: what is taken is charged and warned of as if it had been rendered, so that members with different pasts
//! accept and reject the same.
//!
//! The context before is not kept, since thousands of members are in it; of what each template has read a fingerprint is.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, DefaultHasher, Hash as _, Hasher as _, RandomState};
use std::mem::discriminant;
use std::sync::Arc;

use serde_json::Value;

use super::absent::Absent;
use super::reads::Keys;

/// What is known of the last rendering that succeeded. It belongs to the templates that were rendered: others need a new one.
#[derive(Debug, Default)]
pub struct Former {
    /// Secret, so that nobody can write two values with one fingerprint; by chance one pair in 2^64 has.
    key: RandomState,
    /// Shared with the revision.
    files: Arc<BTreeMap<String, String>>,
    traces: HashMap<String, Trace>,
}

/// What a file was made of, and what else came of that.
#[derive(Debug, Clone)]
pub(super) struct Trace {
    pub(super) fingerprint: u64,
    pub(super) steps: u64,
    pub(super) absent: Vec<Absent>,
}

/// A rendering that is under way after a former one.
#[derive(Debug)]
pub struct Reuse<'f> {
    former: &'f Former,
    traces: HashMap<String, Trace>,
}

/// The values of one context, each looked at once however many templates read it.
pub(super) struct Fingerprints<'a> {
    key: &'a RandomState,
    context: &'a Value,
    /// By address, since a template has ever more ways to name one: `list.[0]`, `list.[00]`. So the work is the context's size times its
    /// depth at most, whatever the templates say.
    known: HashMap<*const Value, u64>,
    gathered: Vec<u8>,
}

impl Former {
    /// The next rendering begins.
    pub fn reuse(&self) -> Reuse<'_> {
        Reuse {
            former: self,
            traces: HashMap::with_capacity(self.traces.len()),
        }
    }
}

impl<'f> Reuse<'f> {
    /// It has given these files, and is the former one from now on.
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

    /// The file as it was, when it was made of the same.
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
    /// Of all these values together.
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

/// The value. The kinds of those on the way to it are noted: where one is missing they decide between nothing, a warning and an error.
fn follow<'a>(context: &'a Value, keys: &Keys, to: &mut DefaultHasher) -> Option<&'a Value> {
    keys.iter().try_fold(context, |value, key| {
        discriminant(value).hash(to);
        match value {
            Value::Array(list) => list.get(key.parse::<usize>().ok()?),
            other => other.get(key),
        }
    })
}

/// Bytes that are hashed at once: a member is a hundred short words, and a call costs more than a word.
///
/// Not a limit: what fits the processor's first cache.
const AT_ONCE: usize = 4096;

/// Unlike a value's own hash this tells apart all that is printed differently: the order of keys, `0.0` and `-0.0`. Documents are
/// nested 64 deep at most. What is left in `gathered` is not hashed yet.
fn whole(value: &Value, gathered: &mut Vec<u8>, to: &mut DefaultHasher) {
    /// Not a limit: ends a text, a list and a table, and is no byte of UTF-8.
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
    fn values_that_differ_only_in_their_shape_or_in_one_of_many_parts_are_told_apart() {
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
    fn a_value_is_looked_at_once_in_however_many_ways_it_is_named() {
        let context = serde_json::json!({"list": ["long"]});
        let spelling = |zeros| vec!["list".to_owned(), "0".repeat(zeros)];
        let reads: Vec<Keys> = (1..100).map(spelling).collect();
        let former = Former::default();
        let mut fingerprints = former.reuse().fingerprints(&context);
        fingerprints.of(&reads);
        assert_eq!(fingerprints.known.len(), 1);
    }
}
