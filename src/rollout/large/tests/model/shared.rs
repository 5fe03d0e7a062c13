//! Makes the states of the model cheap to copy, to hash and to advance, so that the check needs no optimized build.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

fn fingerprint(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// An immutable value that is hashed only once. The checker also identifies a state by a hash of 64 bits.
#[derive(Clone)]
pub struct Shared<T> {
    fingerprint: u64,
    value: Arc<T>,
}

impl<T: Hash> Shared<T> {
    pub fn new(value: T) -> Shared<T> {
        Shared {
            fingerprint: fingerprint(&value),
            value: Arc::new(value),
        }
    }

    pub fn fingerprint(&self) -> u64 {
        self.fingerprint
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> PartialEq for Shared<T> {
    fn eq(&self, other: &Shared<T>) -> bool {
        self.fingerprint == other.fingerprint
    }
}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.fingerprint);
    }
}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

/// The results of a pure function. A member takes the same step in many states of the cluster.
pub struct Cache<V>(RefCell<HashMap<u64, V>>);

impl<V: Clone> Cache<V> {
    pub fn new() -> Cache<V> {
        Cache(RefCell::default())
    }

    /// Returns the result for the arguments, which must include everything that `compute` reads.
    pub fn get(&self, arguments: &impl Hash, compute: impl FnOnce() -> V) -> V {
        let mut results = self.0.borrow_mut();
        (results
            .entry(fingerprint(arguments))
            .or_insert_with(compute))
        .clone()
    }
}
