//! Replaces the built-in `lookup` helper.

use handlebars::{
    Context, Handlebars, Helper, HelperDef, RenderContext, RenderError, RenderErrorReason,
    ScopedJson,
};
use serde_json::Value;

use crate::template::limits::Guard;
use crate::template::size;

/// A `lookup` helper that reserves the memory for its result, which is a copy.
pub(super) struct Lookup<'a>(pub(super) &'a Guard<'a>);

impl HelperDef for Lookup<'_> {
    fn call_inner<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        _: &'rc Context,
        _: &mut RenderContext<'reg, 'rc>,
    ) -> Result<ScopedJson<'rc>, RenderError> {
        let argument = |index| {
            let argument = helper.param(index);
            argument.ok_or(RenderErrorReason::ParamNotFoundForIndex("lookup", index))
        };
        let (collection, key) = (argument(0)?.value(), argument(1)?.value());
        let found = match collection {
            Value::Array(list) => key
                .as_u64()
                .and_then(|it| list.get(usize::try_from(it).ok()?)),
            Value::Object(table) => key.as_str().and_then(|it| table.get(it)),
            _ => None,
        };
        if found.is_none() && registry.strict_mode() {
            return Err(RenderError::strict_error(None));
        }
        let value = found.unwrap_or(&Value::Null);
        self.0.reserve(size::of(value))?;
        Ok(ScopedJson::Derived(value.clone()))
    }
}
