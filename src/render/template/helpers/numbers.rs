//! Implements `range` and the integer arithmetic helpers.

use handlebars::RenderError;
use serde_json::Value;

use super::Arguments;
use crate::template::size;

/// The maximum argument of `range`, which creates the whole list in memory. This is enough for all port numbers.
const MAX_RANGE: usize = 100_000;

/// `{{range 3}}` returns the list `[0, 1, 2]`.
pub(super) fn range(arguments: &Arguments<'_>) -> Result<Value, RenderError> {
    arguments.at_most(1)?;
    let length = usize::try_from(arguments.integer(0)?)
        .map_err(|_| arguments.error("argument 1 must not be negative"))?;
    if length > MAX_RANGE {
        return Err(arguments.error(&format!("argument 1 must not exceed {MAX_RANGE}")));
    }
    arguments.reserve(length * size::VALUE)?;
    Ok((0..length).collect())
}

/// Combines two or more integers from left to right. `operation` returns `None` on overflow or division by zero.
pub(super) fn fold(
    arguments: &Arguments<'_>,
    operation: fn(i64, i64) -> Option<i64>,
) -> Result<Value, RenderError> {
    let mut result = arguments.integer(0)?;
    for index in 1..arguments.values.len().max(2) {
        let operand = arguments.integer(index)?;
        result = operation(result, operand).ok_or_else(|| {
            arguments.error(match operand {
                0 => "cannot divide by zero",
                _ => "the result overflows a 64-bit integer",
            })
        })?;
    }
    Ok(result.into())
}
