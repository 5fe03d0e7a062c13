//! Inserts the checks of [`Guard`](super::limits::Guard) into parsed templates, without changing their output.
//!
//! The engine has no callback for an iteration of its `each` helper or for a partial, and either can repeat without
//! writing any output. Every block therefore starts with a call to a helper, which also records the block's
//! [shadowed arguments](shadowed). Each element with arguments runs inside a [`reservation`].

use std::collections::HashMap;

use handlebars::template::{Parameter, Subexpression, TemplateElement};
use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, RenderContext, Renderable as _,
    Template,
};

use super::helpers::Scope;
use super::reservation::{self, RESERVATION, Reservation};
use super::shadowed::{self, RootArgument};
use crate::package::location::Location;

/// The name of the [`Checkpoint`] helper. The space prevents templates from calling it.
const CHECKPOINT: &str = "kubesup checkpoint";

/// Adds a checkpoint to the start of the template and of each block in it. The template starts at `line` of `origin`.
///
/// Appends the root arguments of each block to `arguments`. Their indexes are the parameters of its checkpoint.
pub(super) fn insert(
    template: &mut Template,
    origin: &Location,
    line: usize,
    arguments: &mut Vec<RootArgument>,
) {
    let mut indexes = Vec::new();
    for (position, element) in template.elements.iter_mut().enumerate() {
        // The engine records no line for `else if`.
        let line = template.mapping.get(position).map_or(line, |it| it.0);
        for path in shadowed::paths(element) {
            indexes.push(Parameter::Literal(arguments.len().into()));
            let origin = origin.clone();
            arguments.push(RootArgument { origin, line, path });
        }
        for body in bodies(element) {
            insert(body, origin, line, arguments);
        }
        if let TemplateElement::PartialBlock(partial) = element
            && let Some(body) = &mut partial.template
        {
            // The engine renders this body into its own buffer, which has no limit.
            let inner = std::mem::take(body);
            body.elements
                .push(call(CHECKPOINT, Vec::new(), Some(inner)));
        }
        if reservation::is_needed(element) {
            let mut body = Template::new();
            body.elements.push(std::mem::replace(
                element,
                TemplateElement::Comment(String::new()),
            ));
            *element = call(RESERVATION, Vec::new(), Some(body));
        }
    }
    template.elements.insert(0, call(CHECKPOINT, indexes, None));
    // The engine finds the line of an error by the index of the element.
    if let Some(position) = template.mapping.first().cloned() {
        template.mapping.insert(0, position);
    }
}

/// Returns the blocks that an element contains.
pub(super) fn bodies(element: &mut TemplateElement) -> impl Iterator<Item = &mut Template> {
    use TemplateElement::{DecoratorBlock, Expression, HelperBlock, PartialBlock};
    let bodies = match element {
        // Only the calls that this module inserts are expressions with a body.
        HelperBlock(block) | Expression(block) => [block.template.as_mut(), block.inverse.as_mut()],
        PartialBlock(block) | DecoratorBlock(block) => [block.template.as_mut(), None],
        _ => [None, None],
    };
    bodies.into_iter().flatten()
}

/// Returns a call to a helper.
fn call(helper: &str, parameters: Vec<Parameter>, body: Option<Template>) -> TemplateElement {
    let name = Parameter::Name(helper.to_owned());
    let mut element = *Subexpression::new(name, parameters, HashMap::new()).element;
    if let TemplateElement::Expression(call) = &mut element {
        call.template = body;
    }
    element
}

/// Registers the helpers that [`insert`] adds calls to.
pub(super) fn register<'rc>(render: &mut RenderContext<'_, 'rc>, scope: Scope<'rc>) {
    render.register_local_helper(CHECKPOINT, Box::new(Checkpoint(scope)));
    render.register_local_helper(RESERVATION, Box::new(Reservation(scope.guard)));
}

/// A helper that counts a block, or renders its body with limited output if it has a body.
struct Checkpoint<'a>(Scope<'a>);

impl HelperDef for Checkpoint<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        let Checkpoint(scope) = self;
        let arguments = helper.params().iter().filter_map(|index| {
            let index = usize::try_from(index.value().as_u64()?).ok()?;
            scope.root_arguments.get(index)
        });
        for argument in arguments.filter(|it| it.is_shadowed(context, render)) {
            scope.undefined_refs.shadowed(argument);
        }
        let guard = scope.guard;
        match helper.template() {
            Some(body) => guard.buffer(out, |out| body.render(registry, context, render, out)),
            None => Ok(guard.enter_block()?),
        }
    }
}
