//! Decides which entries of a list or map an edit keeps, removes and adds.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet, VecDeque};
use std::{iter, slice};

use serde_json::{Map, Value};

use super::MERGE_KEY;
use super::tree::{self, Entry, Node};

/// One step from the old entries to the new entries. Steps are in the order of the text.
pub enum Step<'a> {
    /// Keeps the entry in its place, with this value.
    Keep(&'a Entry, Cow<'a, Value>),
    Remove(&'a Entry),
    /// Adds a map entry with this key, or a list item.
    Add(Option<&'a str>, &'a Value),
}

/// Returns the steps for a map. `can_merge` returns whether the value of a merge key still has its old meaning.
pub fn map<'a>(
    entries: &'a [Entry],
    new: &'a Map<String, Value>,
    can_merge: impl Fn(&Node) -> bool,
) -> Vec<Step<'a>> {
    let merged = entries
        .iter()
        .find(|entry| entry.name() == Some(MERGE_KEY) && can_merge(&entry.value))
        .and_then(|entry| match tree::map_value(slice::from_ref(entry)) {
            // A map can override a merged key, but cannot remove it.
            Value::Object(map) if map.keys().all(|key| new.contains_key(key)) => Some(map),
            _ => None,
        });
    let merged_value = |key: &str| merged.as_ref()?.get(key);
    let keep_unchanged = |entry: &'a Entry| Step::Keep(entry, Cow::Owned(entry.value.value()));

    let mut steps = Vec::new();
    let mut kept = HashSet::new();
    let mut is_before_merge = true;
    for entry in entries {
        let key = entry.name().unwrap_or_default();
        is_before_merge &= key != MERGE_KEY;
        let is_overridden = is_before_merge && merged_value(key).is_some();
        steps.push(match new.get(key) {
            None if key == MERGE_KEY && merged.is_some() => keep_unchanged(entry),
            Some(value) if !is_overridden => {
                kept.insert(key);
                Step::Keep(entry, Cow::Borrowed(value))
            }
            Some(value) if merged_value(key) == Some(value) => keep_unchanged(entry),
            _ => Step::Remove(entry),
        });
    }
    for (key, value) in new {
        if !kept.contains(key.as_str()) && merged_value(key) != Some(value) {
            steps.push(Step::Add(Some(key), value));
        }
    }
    steps
}

/// Returns the steps for a list. An item that moves is removed and added.
pub fn list<'a>(entries: &'a [Entry], new: &'a [Value]) -> Vec<Step<'a>> {
    let values: Vec<Value> = entries.iter().map(|entry| entry.value.value()).collect();
    let old: Vec<_> = entries.iter().zip(&values).collect();
    let mut steps = Vec::new();
    align(&old, new, &IDENTITIES, &mut steps);
    steps
}

/// The part of a list item that identifies it.
type Identity = fn(&Value) -> Option<&Value>;

/// The ways to match list items, from the most to the least certain. Items without the field match by position.
const IDENTITIES: [Identity; 3] = [
    |item| Some(item),
    |item| {
        let name = item.get("mountPath").or_else(|| item.get("name"));
        name.or_else(|| item.get("metadata")?.get("name"))
    },
    |item| item.get("name"),
];

/// Matches items by the first identity, and the items between those matches by the remaining identities.
fn align<'a>(
    old: &[(&'a Entry, &Value)],
    new: &'a [Value],
    identities: &[Identity],
    steps: &mut Vec<Step<'a>>,
) {
    let Some((identity, weaker)) = identities.split_first() else {
        steps.extend(old.iter().map(|(entry, _)| Step::Remove(entry)));
        steps.extend(new.iter().map(|value| Step::Add(None, value)));
        return;
    };
    let old_keys: Vec<_> = old.iter().map(|(_, value)| identity(value)).collect();
    let new_keys: Vec<_> = new.iter().map(identity).collect();
    let end = (old.len(), new.len());
    let (mut old_start, mut new_start) = (0, 0);
    for (old_index, new_index) in matches(&old_keys, &new_keys).into_iter().chain([end]) {
        let old_gap = old.get(old_start..old_index).unwrap_or_default();
        let new_gap = new.get(new_start..new_index).unwrap_or_default();
        if !old_gap.is_empty() || !new_gap.is_empty() {
            align(old_gap, new_gap, weaker, steps);
        }
        if let (Some((entry, _)), Some(value)) = (old.get(old_index), new.get(new_index)) {
            steps.push(Step::Keep(entry, Cow::Borrowed(value)));
        }
        (old_start, new_start) = (old_index + 1, new_index + 1);
    }
}

/// Returns pairs of indexes with equal keys, ascending in both lists, in O(n log n) time.
fn matches(old: &[Option<&Value>], new: &[Option<&Value>]) -> Vec<(usize, usize)> {
    // Matching the common ends first keeps repeated items, such as the `-v` of a command, in their places.
    let prefix = iter::zip(old, new).take_while(|(a, b)| a == b).count();
    let suffix = iter::zip(old.iter().skip(prefix).rev(), new.iter().skip(prefix).rev())
        .take_while(|(a, b)| a == b)
        .count();
    let (old_end, new_end) = (old.len() - suffix, new.len() - suffix);

    let mut unmatched: HashMap<_, VecDeque<usize>> = HashMap::new();
    for (index, key) in old.iter().enumerate().take(old_end).skip(prefix) {
        unmatched.entry(key).or_default().push_back(index);
    }
    let middle = new.iter().enumerate().take(new_end).skip(prefix);
    let pairs =
        middle.filter_map(|(index, key)| Some((unmatched.get_mut(key)?.pop_front()?, index)));
    iter::zip(0..prefix, 0..prefix)
        .chain(longest_ascending(pairs))
        .chain(iter::zip(old_end..old.len(), new_end..new.len()))
        .collect()
}

/// Returns a longest subsequence in which the first index ascends, by patience sorting.
fn longest_ascending(pairs: impl Iterator<Item = (usize, usize)>) -> Vec<(usize, usize)> {
    // For each length, the last pair of the best subsequence of that length.
    let mut ends: Vec<(usize, usize)> = Vec::new();
    let mut predecessors = HashMap::new();
    for pair in pairs {
        let length = ends.partition_point(|end| end.0 < pair.0);
        if let Some(previous) = length.checked_sub(1).and_then(|index| ends.get(index)) {
            predecessors.insert(pair, *previous);
        }
        match ends.get_mut(length) {
            Some(end) => *end = pair,
            None => ends.push(pair),
        }
    }
    let mut longest: Vec<_> = iter::successors(ends.last(), |pair| predecessors.get(pair))
        .copied()
        .collect();
    longest.reverse();
    longest
}
