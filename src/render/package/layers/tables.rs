//! Owns Habitat's merge of one table into another. Knows nothing of layers.

use serde_json::{Map, Value};

use crate::package::document::as_table;

/// How deep tables are merged into tables, as in Habitat; the top counts as level 0.
///
/// Limit: as in Habitat.
/// At it: the configuration is refused.
pub const MAX_MERGE_DEPTH: usize = 30;

/// Tables nest deeper than the merge allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TooDeep {
    /// The dotted path at which it is.
    pub path: String,
}

/// Habitat's merge: tables into tables, everything else of `from` replaces what `into` has. On an error `into` stays as it is.
#[cfg(test)]
pub fn merge_tables(
    into: &mut Map<String, Value>,
    from: &Map<String, Value>,
) -> Result<(), TooDeep> {
    fits(into, from)?;
    merge_fitting(into, from);
    Ok(())
}

/// Whether the merge of these would nest too deep. Takes time by the size of `from` alone.
pub(super) fn fits(into: &Map<String, Value>, from: &Map<String, Value>) -> Result<(), TooDeep> {
    fits_at(into, from, 0).map_err(|mut path| {
        path.reverse();
        TooDeep {
            path: path.join("."),
        }
    })
}

/// The error is the path, innermost part first.
fn fits_at(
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
            fits_at(ours, theirs, depth + 1).map_err(|mut path| {
                path.push(key.clone());
                path
            })?;
        }
    }
    Ok(())
}

/// Merges what [`fits`] has let through.
pub(super) fn merge_fitting(into: &mut Map<String, Value>, from: &Map<String, Value>) {
    for (key, value) in from {
        let theirs = as_table(value);
        let ours = into
            .get_mut(key)
            .filter(|ours| as_table(ours).is_some())
            .and_then(Value::as_object_mut);
        if let (Some(ours), Some(theirs)) = (ours, theirs) {
            merge_fitting(ours, theirs);
        } else {
            into.insert(key.clone(), value.clone());
        }
    }
}
