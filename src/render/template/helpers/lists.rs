//! Implements `split`, `contains` and `sort`.

use handlebars::RenderError;
use serde_json::{Number, Value};

use super::Arguments;
use super::equality::is_equal;
use crate::template::size;

/// `{{split "a,b" ","}}` returns the parts of a string. An empty string has no parts.
pub(super) fn split(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(2)?;
    let (text, separator) = (arguments.string(0)?, arguments.string(1)?);
    if separator.is_empty() {
        return Err(arguments.error("argument 2 must not be empty"));
    }
    if text.is_empty() {
        return Ok(Value::Array(Vec::new()));
    }
    arguments.reserve(text.len() + text.split(separator).count() * size::VALUE)?;
    Ok(text.split(separator).collect())
}

/// `{{contains collection value}}` returns whether a string has a substring, a list an item, or a table a key.
pub(super) fn contains(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(2)?;
    let (collection, value) = (arguments.value(0)?, arguments.value(1)?);
    Ok(Value::Bool(match collection {
        Value::String(text) => text.contains(arguments.string(1)?),
        Value::Array(list) => list.iter().any(|item| is_equal(item, value)),
        Value::Object(table) => table.contains_key(arguments.string(1)?),
        _ => return Err(arguments.mismatch(0, "a string, a list or a table")),
    }))
}

/// `{{sort list}}` returns the items in ascending order. `{{sort list "sys.hostname"}}` orders tables by a field.
pub(super) fn sort(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(2)?;
    let list = arguments.value(0)?;
    let items = list
        .as_array()
        .ok_or_else(|| arguments.mismatch(0, "a list"))?;
    let path = match arguments.values.get(1) {
        Some(_) => arguments.string(1)?,
        None => "",
    };
    arguments.reserve(size::of(list))?;
    let keyed = items.iter().map(|item| {
        let mut fields = path.split_terminator('.');
        Some((
            fields.try_fold(item, |value, field| value.get(field))?,
            item,
        ))
    });
    let mut keyed: Vec<(&Value, &Value)> = keyed
        .collect::<Option<_>>()
        .ok_or_else(|| arguments.error("an item lacks the field in argument 2"))?;
    if keyed.iter().all(|(key, _)| key.is_string()) {
        keyed.sort_by_key(|(key, _)| key.as_str());
    } else if keyed.iter().all(|(key, _)| key.is_number()) {
        let number = |key: &Value| key.as_f64().unwrap_or_default();
        // Different integers above 2^53 can round to the same float.
        let exact = |key: &Value| key.as_number().and_then(Number::as_i128);
        keyed.sort_by(|(one, _), (other, _)| {
            let rounded = number(one).total_cmp(&number(other));
            rounded.then_with(|| exact(one).cmp(&exact(other)))
        });
    } else {
        return Err(arguments.error(
            "the values must be all strings or all numbers; to sort tables, pass a field name as argument 2",
        ));
    }
    Ok(keyed.into_iter().map(|(_, item)| item.clone()).collect())
}
