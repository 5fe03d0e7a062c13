//! Implements `eq` and `ne`, and the comparison that `contains` uses.
//!
//! In Habitat, `eq 1 "1"` is false, and existing templates must keep that result. Habitat has no `kube` tree, so these
//! helpers convert a string of digits only if an argument is a value in `kube`.

use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, PathAndJson, RenderContext,
    RenderError, RenderErrorReason, Renderable as _, ScopedJson,
};
use serde_json::{Number, Value};

/// Returns whether two values are equal. Converts a string that is compared with a number, as the engine's `gt` does.
pub(super) fn is_equal(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(number), Value::String(text))
        | (Value::String(text), Value::Number(number)) => {
            text.parse::<Number>().is_ok_and(|parsed| parsed == *number)
        }
        _ => one == other,
    }
}

/// The replacements for the engine's `eq` and `ne`.
#[derive(Clone, Copy)]
pub(super) enum Equality {
    Equal,
    NotEqual,
}

impl Equality {
    pub(super) fn name(self) -> &'static str {
        match self {
            Equality::Equal => "eq",
            Equality::NotEqual => "ne",
        }
    }

    fn holds(self, helper: &Helper<'_>, registry: &Handlebars<'_>) -> Result<bool, RenderError> {
        let argument = |index| match helper.param(index) {
            Some(argument) if !(registry.strict_mode() && argument.is_value_missing()) => {
                Ok(argument)
            }
            _ => Err(RenderErrorReason::ParamNotFoundForIndex(self.name(), index)),
        };
        let (one, other) = (argument(0)?, argument(1)?);
        let equal = if is_in_kube(one) || is_in_kube(other) {
            is_equal(one.value(), other.value())
        } else {
            one.value() == other.value()
        };
        Ok(match self {
            Equality::Equal => equal,
            Equality::NotEqual => !equal,
        })
    }
}

fn is_in_kube(argument: &PathAndJson<'_>) -> bool {
    let root = argument.context_path().and_then(|path| path.first());
    root.is_some_and(|root| root == "kube")
}

impl HelperDef for Equality {
    fn call_inner<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        _: &'rc Context,
        _: &mut RenderContext<'reg, 'rc>,
    ) -> Result<ScopedJson<'rc>, RenderError> {
        Ok(ScopedJson::Derived(self.holds(helper, registry)?.into()))
    }

    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        let holds = self.holds(helper, registry)?;
        if !helper.is_block() {
            return Ok(out.write(&holds.to_string())?);
        }
        let body = if holds {
            helper.template()
        } else {
            helper.inverse()
        };
        match body {
            Some(body) => body.render(registry, context, render, out),
            None => Ok(()),
        }
    }
}
