//! Merges one table into another, as Habitat does.

use serde_json::{Map, Value};

use crate::package::document::as_table;

/// The maximum depth to which tables from different configuration layers are merged, in levels below the top level.
///
/// Habitat has the same limit.
pub const MAX_MERGE_DEPTH: usize = 30;

/// An error for tables that exceed the merge depth.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TooDeep {
    /// The dotted path at which the limit is exceeded.
    pub path: String,
}

/// Merges tables recursively. Any other value in `from` replaces the value in `into`. On error, `into` is unchanged.
#[cfg(test)]
pub fn merge_tables(
    into: &mut Map<String, Value>,
    from: &Map<String, Value>,
) -> Result<(), TooDeep> {
    check_depth(into, from)?;
    merge_unchecked(into, from);
    Ok(())
}

/// Checks that merging the tables stays within the depth limit. Runs in time linear in the size of `from`.
pub(super) fn check_depth(
    into: &Map<String, Value>,
    from: &Map<String, Value>,
) -> Result<(), TooDeep> {
    check_depth_at(into, from, 0).map_err(|mut path| {
        path.reverse();
        TooDeep {
            path: path.join("."),
        }
    })
}

/// On error, returns the path with the innermost segment first.
fn check_depth_at(
    into: &Map<String, Value>,
    from: &Map<String, Value>,
    depth: usize,
) -> Result<(), Vec<String>> {
    if depth > MAX_MERGE_DEPTH {
        return Err(Vec::new());
    }
    for (key, value) in from {
        let ours = into.get(key).and_then(as_table);
        if let (Some(ours), Some(theirs)) = (ours, as_table(value)) {
            check_depth_at(ours, theirs, depth + 1).map_err(|mut path| {
                path.push(key.clone());
                path
            })?;
        }
    }
    Ok(())
}

/// Merges tables recursively, replaces other values, and preserves the key order. The parser limits the depth, and
/// layers must also pass [`check_depth`].
pub(crate) fn merge_unchecked(into: &mut Map<String, Value>, from: &Map<String, Value>) {
    for (key, value) in from {
        let theirs = as_table(value);
        let ours = into
            .get_mut(key)
            .filter(|ours| as_table(ours).is_some())
            .and_then(Value::as_object_mut);
        if let (Some(ours), Some(theirs)) = (ours, theirs) {
            merge_unchecked(ours, theirs);
        } else {
            into.insert(key.clone(), value.clone());
        }
    }
}
