//! Implements the `default` and `required` helpers.

use handlebars::RenderError;
use serde_json::Value;

use super::Arguments;

/// `{{default "fallback" value}}` returns the value, or the fallback if the value is missing, null or an empty string.
pub(super) fn default(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    let fallback = arguments.value(0)?;
    let value = arguments.value(1)?;
    let chosen = if is_unset(value) { fallback } else { value };
    arguments.copy(chosen)
}

/// `{{required "message" value}}` returns the value, or fails with the message.
pub(super) fn required(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    let message = arguments.string(0)?;
    match arguments.values.get(1) {
        Some(value) if !is_unset(value) => arguments.copy(value),
        _ if arguments.may_show(0) => Err(arguments.error(message)),
        _ => Err(arguments.error(HIDDEN)),
    }
}

/// The replacement for a message that could contain a secret.
const HIDDEN: &str = "the value is missing, and the message (argument 1) is hidden because it may contain a Secret value; pass a \
 literal message before the value: {{required \"set db.password\" cfg.db.password}}";

pub(super) fn is_unset(value: &Value) -> bool {
    value.is_null() || value.as_str() == Some("")
}
