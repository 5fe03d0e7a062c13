//! Inserts the checks of [`Guard`] into parsed templates, without changing their output.
//!
//! The engine has no callback for an iteration of its `each` helper or for a partial, and either can repeat without
//! writing any output. Every block therefore starts with a call to a helper.

use std::collections::HashMap;

use handlebars::template::{Parameter, Subexpression, TemplateElement};
use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, RenderContext, RenderErrorReason,
    Renderable as _, Template,
};

use super::limits::Guard;

/// The name of the [`Checkpoint`] helper. The space prevents templates from calling it.
const CHECKPOINT: &str = "kubesup checkpoint";

/// Adds a checkpoint to the start of the template and of each block in it.
pub(super) fn insert(template: &mut Template) {
    for element in &mut template.elements {
        match element {
            TemplateElement::HelperBlock(block) => {
                for body in block.template.iter_mut().chain(&mut block.inverse) {
                    insert(body);
                }
            }
            TemplateElement::DecoratorBlock(inline) => {
                if let Some(body) = &mut inline.template {
                    insert(body);
                }
            }
            TemplateElement::PartialBlock(partial) => {
                if let Some(body) = &mut partial.template {
                    insert(body);
                    // The engine renders this body into its own buffer, which has no limit.
                    let inner = std::mem::take(body);
                    body.elements.push(checkpoint(Some(inner)));
                }
            }
            _ => {}
        }
    }
    template.elements.insert(0, checkpoint(None));
    // The engine finds the line of an error by the index of the element.
    if let Some(position) = template.mapping.first().cloned() {
        template.mapping.insert(0, position);
    }
}

/// Returns a call to the [`Checkpoint`] helper.
fn checkpoint(body: Option<Template>) -> TemplateElement {
    let name = Parameter::Name(CHECKPOINT.to_owned());
    let mut element = *Subexpression::new(name, Vec::new(), HashMap::new()).element;
    if let TemplateElement::Expression(call) = &mut element {
        call.template = body;
    }
    element
}

/// Registers the helper that the checkpoints call.
pub(super) fn register<'rc>(render: &mut RenderContext<'_, 'rc>, guard: &'rc Guard<'rc>) {
    render.register_local_helper(CHECKPOINT, Box::new(Checkpoint(guard)));
}

/// A helper that counts a block, or renders its body with limited output if it has a body.
struct Checkpoint<'a>(&'a Guard<'a>);

impl HelperDef for Checkpoint<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        match helper.template() {
            Some(body) => body.render(registry, context, render, &mut self.0.output(out, 0)),
            None => self
                .0
                .enter_block()
                .map_err(|exceeded| RenderErrorReason::NestedError(Box::new(exceeded)).into()),
        }
    }
}
