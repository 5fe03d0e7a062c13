//! Inserts metering calls into parsed templates without changing their output.
//!
//! Each block body starts with a step, and each element that copies values is wrapped. The inserted helpers charge the
//! budget.

use std::collections::{BTreeMap, HashMap};

use handlebars::template::{
    DecoratorTemplate, HelperTemplate, Parameter, Subexpression, TemplateElement, TemplateMapping,
};
use handlebars::{Path, Template};
use serde_json::Value;

use super::partials::{self, partial_name};

/// Charges for the elements of a body each time the body is rendered. The space in these names prevents templates from
/// calling them.
pub(super) const STEP: &str = "kubesup step";
/// Releases the values created in its block. The parameter is the number of copies to charge for the block's own
/// values.
pub(super) const RELEASE: &str = "kubesup release";
/// Charges for the parameters that the next element copies.
pub(super) const COPY: &str = "kubesup copy";
/// Charges for parameters that are compared or measured as a whole, even if they are not copied.
pub(super) const WHOLE: &str = "kubesup whole";
/// Charges for the context that the next partial copies.
pub(super) const PARTIAL: &str = "kubesup partial";
/// Charges for the output of its block as retained memory.
pub(super) const RETAIN: &str = "kubesup retain";

/// The engine's name for the block that is passed to a partial.
const PARTIAL_BLOCK: &str = "@partial-block";

/// Block helpers that use their parameter as the context of their block.
pub(super) const ENTERING: &[&str] = &["with", "each", "eachAlive", "eachReady"];

/// Helpers that read a whole value but return a small result.
const MEASURING: &[&str] = &["eq", "ne", "gt", "gte", "lt", "lte", "len"];

/// Conditional helpers, which create no values.
const CONDITIONAL: &[&str] = &["if", "unless", "and", "or", "not"];

/// The length of a name, in bytes, that adds one step. The engine copies a name on every read.
const BYTES_OF_NAME: usize = 512;

/// Returns the templates with metering added, or `None` if the engine cannot parse the prototype elements.
pub(super) fn meter(templates: &HashMap<String, Template>) -> Option<BTreeMap<String, Template>> {
    let prototypes = Prototypes::new()?;
    let included = partials::included(templates);
    let metered = templates.iter().map(|(name, template)| {
        let scope = if included.contains(name) {
            Scope::Copied
        } else {
            Scope::Referred
        };
        (name.clone(), prototypes.body(template.clone(), scope))
    });
    Some(metered.collect())
}

/// Whether reading a path copies the value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// The scope refers to a location in the context.
    Referred,
    /// The scope is within a computed value, as in a partial or a block over a helper's result.
    Copied,
}

/// A prototype expression and block to clone, because the engine does not expose all of the constructors.
struct Prototypes {
    expression: Box<HelperTemplate>,
    block: Box<HelperTemplate>,
}

impl Prototypes {
    fn new() -> Option<Prototypes> {
        let one = |text| Template::compile(text).ok()?.elements.pop();
        match (one("{{a 1}}"), one("{{#a}}{{/a}}")) {
            (
                Some(TemplateElement::Expression(expression)),
                Some(TemplateElement::HelperBlock(block)),
            ) => Some(Prototypes { expression, block }),
            _ => None,
        }
    }

    fn step(&self, weight: usize) -> TemplateElement {
        self.call(STEP, vec![Parameter::Literal(weight.into())])
    }

    fn call(&self, helper: &str, params: Vec<Parameter>) -> TemplateElement {
        let mut call = self.expression.clone();
        call.name = Parameter::Name(helper.to_owned());
        call.params = params;
        TemplateElement::Expression(call)
    }

    /// Wraps an element in a release block whose body has this name. Any parameters in `charge` are charged before the
    /// element.
    fn released(
        &self,
        held: usize,
        charge: (&str, Vec<Parameter>),
        element: TemplateElement,
        mapping: Option<&TemplateMapping>,
        name: Option<&String>,
    ) -> TemplateElement {
        let (helper, params) = charge;
        let mut inner = Template::default();
        inner.name = name.cloned();
        inner.elements.reserve_exact(2);
        inner.mapping.reserve_exact(2);
        if !params.is_empty() {
            inner.elements.push(self.call(helper, params));
            inner.mapping.extend(mapping.cloned());
        }
        inner.elements.push(element);
        inner.mapping.extend(mapping.cloned());
        self.block_of(RELEASE, vec![Parameter::Literal(held.into())], inner)
    }

    fn block_of(&self, helper: &str, params: Vec<Parameter>, inner: Template) -> TemplateElement {
        let mut block = self.block.clone();
        block.name = Parameter::Name(helper.to_owned());
        block.params = params;
        block.template = Some(inner);
        TemplateElement::HelperBlock(block)
    }

    /// Takes the template by value, because a copy at each level would multiply the memory by the nesting depth.
    fn body(&self, template: Template, scope: Scope) -> Template {
        let mut body = Template::default();
        body.name.clone_from(&template.name);
        body.elements.push(self.step(weight(&template)));
        // The step takes the position of the start of the body.
        body.mapping.extend(template.mapping.first().cloned());
        for (at, element) in template.elements.into_iter().enumerate() {
            let mapping = template.mapping.get(at);
            let element = self.element(element, scope, mapping, template.name.as_ref());
            body.elements.push(element);
            body.mapping.extend(mapping.cloned());
        }
        body
    }

    fn element(
        &self,
        element: TemplateElement,
        scope: Scope,
        mapping: Option<&TemplateMapping>,
        name: Option<&String>,
    ) -> TemplateElement {
        use TemplateElement as Element;
        match element {
            Element::Expression(helper) => {
                self.charged(helper, Element::Expression, scope, mapping, name)
            }
            Element::HtmlExpression(helper) => {
                self.charged(helper, Element::HtmlExpression, scope, mapping, name)
            }
            Element::HelperBlock(mut helper) => {
                let inner = match scope {
                    Scope::Referred if enters_copied_scope(&helper) => Scope::Copied,
                    _ => scope,
                };
                helper.template = helper.template.take().map(|body| self.body(body, inner));
                helper.inverse = helper.inverse.take().map(|body| self.body(body, scope));
                self.charged(helper, Element::HelperBlock, scope, mapping, name)
            }
            Element::PartialExpression(partial) => {
                self.partial(partial, Element::PartialExpression, scope, mapping, name)
            }
            Element::PartialBlock(partial) => {
                self.partial(partial, Element::PartialBlock, scope, mapping, name)
            }
            Element::DecoratorBlock(mut inline) => {
                let body = inline.template.take();
                inline.template = body.map(|body| self.body(body, Scope::Copied));
                Element::DecoratorBlock(inline)
            }
            other => other,
        }
    }

    /// Wraps the element to charge for copied parameters and release created values, if needed.
    fn charged(
        &self,
        helper: Box<HelperTemplate>,
        kind: impl Fn(Box<HelperTemplate>) -> TemplateElement,
        scope: Scope,
        mapping: Option<&TemplateMapping>,
        name: Option<&String>,
    ) -> TemplateElement {
        let mut read = Read::default();
        read.helper(&helper);
        let (charge, paths) = match scope {
            _ if read.measures => (WHOLE, read.paths),
            Scope::Copied => (COPY, read.paths),
            Scope::Referred => (COPY, Vec::new()),
        };
        if paths.is_empty() && !read.allocates {
            return kind(helper);
        }
        self.released(held(&helper), (charge, paths), kind(helper), mapping, name)
    }

    fn partial(
        &self,
        mut partial: Box<DecoratorTemplate>,
        kind: impl Fn(Box<DecoratorTemplate>) -> TemplateElement,
        scope: Scope,
        mapping: Option<&TemplateMapping>,
        name: Option<&String>,
    ) -> TemplateElement {
        if partial_name(&partial) == Some(PARTIAL_BLOCK) {
            // This prints existing output. The block is only the fallback.
            partial.template = partial.template.take().map(|body| self.body(body, scope));
            return kind(partial);
        }
        partial.template = partial.template.take().map(|body| {
            let mut retained = Template::default();
            retained.name.clone_from(&body.name);
            let body = self.body(body, Scope::Copied);
            retained
                .elements
                .push(self.block_of(RETAIN, Vec::new(), body));
            retained
        });
        let mut read = Read::default();
        let context = partial.params.first();
        for param in context.into_iter().chain(partial.hash.values()) {
            read.parameter(param);
        }
        // A partial without a context argument copies the whole scope. With hash arguments, it splits a string into
        // characters.
        let flags = [context.is_none(), !partial.hash.is_empty()];
        let mut params: Vec<Parameter> = flags
            .map(|flag| Parameter::Literal(Value::Bool(flag)))
            .into();
        params.extend(read.paths);
        self.released(1, (PARTIAL, params), kind(partial), mapping, name)
    }
}

/// Returns the number of copies that the engine holds of a value: as a parameter, as the block scope, and as a block
/// parameter.
fn held(helper: &HelperTemplate) -> usize {
    let name = helper.name.as_name();
    let enters = name.is_some_and(|name| ENTERING.contains(&name));
    1 + usize::from(enters) + usize::from(enters && helper.block_param.is_some())
}

/// Returns whether the scope of the block is a computed value.
fn enters_copied_scope(helper: &HelperTemplate) -> bool {
    let enters = helper
        .name
        .as_name()
        .is_some_and(|name| ENTERING.contains(&name));
    let refers = matches!(
        helper.params.first(),
        Some(Parameter::Path(Path::Relative(_)))
    );
    enters && !refers
}

/// Counts the elements and their parameters, excluding nested block bodies.
fn weight(template: &Template) -> usize {
    let of = |element: &TemplateElement| match element {
        TemplateElement::Expression(helper)
        | TemplateElement::HtmlExpression(helper)
        | TemplateElement::HelperBlock(helper) => helper_weight(helper),
        TemplateElement::PartialExpression(part)
        | TemplateElement::PartialBlock(part)
        | TemplateElement::DecoratorExpression(part)
        | TemplateElement::DecoratorBlock(part) => {
            call_weight(&part.name, &part.params, &part.hash)
        }
        _ => 1,
    };
    1 + template.elements.iter().map(of).sum::<usize>()
}

fn helper_weight(helper: &HelperTemplate) -> usize {
    call_weight(&helper.name, &helper.params, &helper.hash)
}

fn call_weight(name: &Parameter, params: &[Parameter], hash: &HashMap<String, Parameter>) -> usize {
    let of = |parameter: &Parameter| match parameter {
        Parameter::Subexpression(inner) => inner_helper(inner).map_or(1, helper_weight),
        named => 1 + named.as_name().map_or(0, str::len) / BYTES_OF_NAME,
    };
    let keys = hash.keys().map(|key| key.len() / BYTES_OF_NAME);
    of(name) + params.iter().chain(hash.values()).map(of).sum::<usize>() + keys.sum::<usize>()
}

fn inner_helper(inner: &Subexpression) -> Option<&HelperTemplate> {
    match inner.as_element() {
        TemplateElement::Expression(helper) => Some(helper),
        _ => None,
    }
}

/// The paths that an expression reads.
#[derive(Default)]
struct Read {
    paths: Vec<Parameter>,
    measures: bool,
    /// Whether a helper in the expression can create a value.
    allocates: bool,
}

impl Read {
    fn helper(&mut self, helper: &HelperTemplate) {
        let name = helper.name.as_name();
        let is_one_of = |names: &[&str]| name.is_some_and(|name| names.contains(&name));
        self.measures |= is_one_of(MEASURING);
        if helper.params.is_empty() && helper.hash.is_empty() && !helper.block {
            // This is a value, or a helper without parameters.
            self.parameter(&helper.name);
        } else {
            self.allocates |= ![ENTERING, MEASURING, CONDITIONAL]
                .into_iter()
                .any(is_one_of);
        }
        for param in helper.params.iter().chain(helper.hash.values()) {
            self.parameter(param);
        }
    }

    fn parameter(&mut self, parameter: &Parameter) {
        match parameter {
            Parameter::Path(Path::Local((_, name, _)))
                if matches!(name.as_str(), "index" | "first" | "last") => {}
            Parameter::Path(_) => self.paths.push(parameter.clone()),
            Parameter::Subexpression(inner) => {
                if let Some(helper) = inner_helper(inner) {
                    self.helper(helper);
                }
            }
            _ => {}
        }
    }
}
