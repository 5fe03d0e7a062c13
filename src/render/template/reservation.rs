//! Reserves memory for the values that the engine copies while it renders one element.
//!
//! The engine borrows a value from the context. It copies every other value each time an argument names it, and it
//! copies the context of each partial. A helper reserves the memory for its own result.

use handlebars::template::{DecoratorTemplate, Parameter, TemplateElement};
use handlebars::{
    BlockContext, Context, Handlebars, Helper, HelperDef, HelperResult, Output, PathAndJson,
    RenderContext, RenderError, Renderable as _,
};
use serde_json::Value;

use super::limits::Guard;
use super::size;

/// The name of the [`Reservation`] helper. The space prevents templates from calling it.
pub(super) const RESERVATION: &str = "kubesup reservation";

/// Returns whether the element can hold intermediate values.
pub(super) fn is_needed(element: &TemplateElement) -> bool {
    arguments(element).next().is_some() || partial(element).is_some()
}

/// Returns the size of an argument that the engine has copied or a helper has returned, and otherwise 0.
pub(super) fn owned_size(argument: &PathAndJson<'_>) -> usize {
    let is_borrowed =
        argument.context_path().is_some() || argument.try_get_constant_value().is_some();
    if is_borrowed || argument.is_value_missing() {
        0
    } else {
        size::of(argument.value())
    }
}

/// Returns the parameters that the engine evaluates before it calls the element's helper, partial or decorator.
fn arguments(element: &TemplateElement) -> impl Iterator<Item = &Parameter> {
    use TemplateElement::{
        DecoratorBlock, DecoratorExpression, Expression, HelperBlock, HtmlExpression, PartialBlock,
        PartialExpression,
    };
    let call = match element {
        Expression(it) | HtmlExpression(it) | HelperBlock(it) => {
            Some((&it.name, &it.params, &it.hash))
        }
        PartialExpression(it) | PartialBlock(it) | DecoratorExpression(it) | DecoratorBlock(it) => {
            Some((&it.name, &it.params, &it.hash))
        }
        _ => None,
    };
    call.into_iter().flat_map(|(name, params, hash)| {
        let computed_name = matches!(name, Parameter::Subexpression(_)).then_some(name);
        computed_name.into_iter().chain(params).chain(hash.values())
    })
}

/// Returns the element if it includes a partial that gets its own context.
fn partial(element: &TemplateElement) -> Option<&DecoratorTemplate> {
    match element {
        TemplateElement::PartialExpression(it) | TemplateElement::PartialBlock(it)
            if it.name.as_name() != Some("@partial-block") =>
        {
            Some(it)
        }
        _ => None,
    }
}

/// A helper that reserves the memory for the element in its body, renders the element, and releases the memory.
pub(super) struct Reservation<'a>(pub(super) &'a Guard<'a>);

impl HelperDef for Reservation<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        let Reservation(guard) = self;
        let Some(element) = helper.template().and_then(|body| body.elements.first()) else {
            return Ok(());
        };
        let before = guard.held();
        let result = self
            .reserve(element, registry, context, render)
            .and_then(|()| element.render(registry, context, render, out));
        guard.reset_to(before);
        result
    }
}

impl Reservation<'_> {
    /// Reserves the element's copies. Evaluates one argument at a time, whereas the engine keeps them all.
    fn reserve<'reg: 'rc, 'rc>(
        &self,
        element: &'rc TemplateElement,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
    ) -> HelperResult {
        let Reservation(guard) = self;
        for argument in arguments(element) {
            match argument {
                Parameter::Subexpression(inner) => {
                    self.reserve(inner.as_element(), registry, context, render)?;
                }
                path => guard.reserve(owned_size(&path.expand(registry, context, render)?))?,
            }
        }
        if let Some(partial) = partial(element) {
            guard.reserve(self.partial_size(partial, registry, context, render)?)?;
        }
        Ok(())
    }

    /// Returns the size of a partial's context and block parameters.
    fn partial_size<'reg: 'rc, 'rc>(
        &self,
        partial: &'rc DecoratorTemplate,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
    ) -> Result<usize, RenderError> {
        let Reservation(guard) = self;
        let held = guard.held();
        // With named arguments, the engine converts a list or a string into a table.
        let base_size = |base: &Value| match base {
            _ if partial.hash.is_empty() => size::of(base),
            Value::String(text) => text.len().saturating_mul(size::SHORT_ENTRY),
            Value::Array(items) => size::of(base) + items.len() * size::SHORT_ENTRY,
            _ => size::of(base),
        };
        let own_value = render.block().and_then(BlockContext::base_value);
        let mut bytes = match (partial.params.first(), own_value) {
            (None, Some(value)) => base_size(value),
            (None, None) => base_size(render.evaluate(context, "this")?.as_json()),
            (Some(base), _) => base_size(base.expand(registry, context, render)?.value()),
        };
        for argument in partial.hash.values() {
            // Each named argument is both a field of the context and a block parameter.
            let copies = 2 * size::of(argument.expand(registry, context, render)?.value());
            bytes = bytes.saturating_add(copies);
        }
        // A helper has replaced the reservations of its arguments with that of its result.
        guard.reset_to(held);
        Ok(bytes)
    }
}
