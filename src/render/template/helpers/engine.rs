//! Replaces two built-in helpers: `lookup` with a version that charges the budget, and `log` with a version that has no
//! output.

use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, RenderContext, RenderError,
    RenderErrorReason, ScopedJson,
};
use serde_json::Value;

use super::Scope;
use crate::template::budget::Budget;

/// Registers the replacement helpers.
pub(super) fn register<'rc>(render: &mut RenderContext<'_, 'rc>, scope: Scope<'rc>) {
    render.register_local_helper("lookup", Box::new(Lookup(scope.budget)));
    render.register_local_helper("log", Box::new(Log));
}

struct Lookup<'b>(&'b Budget);

impl HelperDef for Lookup<'_> {
    fn call_inner<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        _: &'rc Context,
        _: &mut RenderContext<'reg, 'rc>,
    ) -> Result<ScopedJson<'rc>, RenderError> {
        let argument = |at| {
            let missing = RenderErrorReason::ParamNotFoundForIndex("lookup", at);
            helper.param(at).ok_or(missing)
        };
        let (collection, key) = (argument(0)?.value(), argument(1)?.value());
        let found = match collection {
            Value::Array(list) => key
                .as_u64()
                .and_then(|index| list.get(usize::try_from(index).ok()?)),
            Value::Object(table) => key.as_str().and_then(|key| table.get(key)),
            _ => None,
        };
        match found {
            Some(value) => {
                self.0.copy(value)?;
                Ok(value.clone().into())
            }
            None if registry.strict_mode() => Err(RenderError::strict_error(None)),
            None => Ok(Value::Null.into()),
        }
    }
}

/// A `log` helper without output. The built-in helper logs its arguments, which can be secret.
struct Log;

impl HelperDef for Log {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        _: &'rc Context,
        _: &mut RenderContext<'reg, 'rc>,
        _: &mut dyn Output,
    ) -> HelperResult {
        const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
        let level = helper
            .hash_get("level")
            .and_then(|level| level.value().as_str());
        let known = |level: &str| LEVELS.iter().any(|known| known.eq_ignore_ascii_case(level));
        if level.is_none_or(known) {
            Ok(())
        } else {
            let reason = "log: invalid level: expected error, warn, info, debug or trace";
            Err(RenderErrorReason::Other(reason.to_owned()).into())
        }
    }
}
