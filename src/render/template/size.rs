//! Estimates the memory of a template's values, in bytes.

use serde_json::Value;

/// The size of a value without its content.
pub(super) const VALUE: usize = size_of::<Value>();

/// The additional size of a value in a table, without the text of its key.
const KEY: usize = 64;

/// The size of a table entry that has a short string as its key and as its value.
pub(super) const SHORT_ENTRY: usize = VALUE + KEY + 64;

/// Returns the size of a value and its content.
pub(super) fn of(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(of).sum(),
        Value::Object(table) => {
            let entries = table.iter();
            entries.map(|(key, it)| KEY + key.len() + of(it)).sum()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    VALUE + content
}
