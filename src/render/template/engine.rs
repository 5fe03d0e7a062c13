//! Wraps a Handlebars registry with Habitat's settings: no escaping, all helpers, and lenient mode by default.
//!
//! A panic in the engine becomes an error.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use handlebars::{
    Context, Handlebars, RenderContext, RenderError, RenderErrorReason, Renderable as _,
    StringOutput, Template,
};

use super::error::TemplateError;
use super::helpers::{Scope, missing};
use super::partials::PartialError;
use super::{Rendered, blocks, checkpoints, helpers, nesting, partials, scan};
use crate::package::Source;
use crate::package::location::{Located as _, Location};
use crate::package::problems::MAX_PROBLEMS;

/// The handling of missing values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strictness {
    /// A missing value renders as an empty string, as in Habitat.
    Lenient,
    /// A missing value is an error.
    Strict,
}

/// Templates that can include each other.
#[derive(Debug)]
pub(super) struct Registry {
    directory: &'static str,
    handlebars: Handlebars<'static>,
    /// The origin of each template, by name.
    origins: BTreeMap<String, Location>,
}

impl Registry {
    pub(super) fn new(directory: &'static str, strictness: Strictness) -> Self {
        let mut handlebars = Handlebars::new();
        handlebars.register_escape_fn(handlebars::no_escape);
        handlebars.set_strict_mode(strictness == Strictness::Strict);
        handlebars.register_helper(missing::HOOK, Box::new(missing::Hook));
        Registry {
            directory,
            handlebars,
            origins: BTreeMap::new(),
        }
    }

    pub(super) fn make_lenient(&mut self) {
        self.handlebars.set_strict_mode(false);
    }

    /// Parses and registers a template that passed the nesting check.
    pub(super) fn add(&mut self, name: &str, source: &Source) -> Result<(), TemplateError> {
        let parsed = catch_unwind(|| Template::compile_with_name(&source.text, name.to_owned()));
        let template = match parsed {
            Ok(Ok(template)) => template,
            Ok(Err(error)) => return Err(explain(source, &error)),
            Err(_) => {
                return Err(TemplateError::Panic {
                    origin: source.origin.clone(),
                });
            }
        };
        self.handlebars.register_template(name, template);
        self.origins.insert(name.to_owned(), source.origin.clone());
        Ok(())
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = &Template> {
        self.handlebars.get_templates().values()
    }

    /// Rejects partials that form a cycle or are nested too deeply for the stack.
    pub(super) fn check_partials(&self) -> Result<(), TemplateError> {
        let origin = |name: String| match self.origins.get(&name) {
            Some(origin) => origin.clone(),
            None => Location::File(name),
        };
        match partials::find_error(self.handlebars.get_templates()) {
            None => Ok(()),
            Some(PartialError::Cycle(name)) => Err(TemplateError::Cycle {
                origin: origin(name),
            }),
            Some(PartialError::TooDeep(name)) => Err(TemplateError::DeepPartials {
                origin: origin(name),
            }),
        }
    }

    pub(super) fn rewrite(&mut self, change: impl Fn(&mut Template)) {
        for name in self.origins.keys() {
            // The engine gives no mutable access to a registered template.
            if let Some(mut template) = self.handlebars.get_template(name).cloned() {
                change(&mut template);
                self.handlebars.register_template(name, template);
            }
        }
    }

    /// Adds the files to `rendered`, and returns the errors.
    pub(super) fn render(
        &self,
        context: &Context,
        scope: Scope<'_>,
        rendered: &mut Rendered,
    ) -> Vec<TemplateError> {
        let max_undefined = rendered.absent.len() + MAX_PROBLEMS;
        let mut written: usize = rendered.files.values().map(String::len).sum();
        let mut errors = Vec::new();
        for (name, origin) in &self.origins {
            let result = self.file(name, origin, context, scope, written);
            let undefined = scope.undefined_refs.take(self.directory);
            match result {
                Ok(text) => {
                    written += text.len();
                    rendered
                        .files
                        .insert(format!("{}/{name}", self.directory), text);
                    rendered.absent.extend(undefined);
                    rendered.absent.truncate(max_undefined);
                }
                Err(error) => errors.push(error),
            }
            if scope.guard.exceeded().is_some() {
                break;
            }
        }
        errors
    }

    /// Renders one file. The preceding files have `written` bytes.
    fn file(
        &self,
        name: &str,
        origin: &Location,
        context: &Context,
        scope: Scope<'_>,
        written: usize,
    ) -> Result<String, TemplateError> {
        let render = || self.render_one(name, context, scope, written);
        let rendered = catch_unwind(AssertUnwindSafe(render));
        let part = |error: &RenderError| {
            let name = error.template_name.as_ref();
            let part = name.and_then(|name| self.origins.get(name));
            part.unwrap_or(origin)
        };
        if let Some(exceeded) = scope.guard.exceeded() {
            let error = rendered.ok().and_then(Result::err);
            return Err(TemplateError::Exceeded {
                origin: error.as_ref().map_or(origin, part).clone(),
                line: error.as_ref().and_then(|error| error.line_no),
                column: error.as_ref().and_then(|error| error.column_no),
                exceeded,
            });
        }
        match rendered {
            Ok(Ok(text)) => Ok(text),
            Ok(Err(error)) => Err(TemplateError::render(part(&error), &error)),
            Err(_) => Err(TemplateError::Panic {
                origin: origin.clone(),
            }),
        }
    }

    fn render_one(
        &self,
        name: &str,
        context: &Context,
        scope: Scope<'_>,
        written: usize,
    ) -> Result<String, RenderError> {
        let template = self
            .handlebars
            .get_template(name)
            .ok_or_else(|| RenderErrorReason::TemplateNotFound(name.to_owned()))?;
        // Render as the registry does, but with helpers that can access the scope.
        let mut render = RenderContext::new(template.name.as_ref());
        helpers::register(&mut render, scope);
        checkpoints::register(&mut render, scope.guard);
        let mut text = StringOutput::new();
        let mut output = scope.guard.output(&mut text, written);
        template.render(&self.handlebars, context, &mut render, &mut output)?;
        Ok(text.into_string()?)
    }
}

/// Converts a parse error. Uses kubesup's clearer message if a block is certainly the cause.
fn explain(source: &Source, error: &handlebars::TemplateError) -> TemplateError {
    let engine_error = TemplateError::parse(&source.origin, error);
    let Some(block_error) = blocks::block_error(&source.text) else {
        return engine_error;
    };
    let is_cause = match &block_error.fixed {
        Some(fixed) => matches!(catch_unwind(|| Template::compile(fixed)), Ok(Ok(_))),
        None => engine_error.line() == Some(block_error.line),
    };
    if !is_cause {
        return engine_error;
    }
    TemplateError::Parse {
        origin: source.origin.clone(),
        line: Some(block_error.line),
        column: None,
        reason: block_error.reason,
    }
}

/// The maximum size of a template in bytes, multiplied by the number of its expressions.
///
/// The parser's time grows with this product, and the render timeout cannot interrupt the parser. A file that reaches
/// the limit is usually text in another template language.
const MAX_PARSE_COST: usize = 1_000_000_000;

/// Rejects a template that would overflow the stack of the engine's parser, or take it too long.
pub(super) fn check_parsable(source: &Source) -> Option<TemplateError> {
    let origin = source.origin.clone();
    if let Err(line) = nesting::check(&source.text) {
        return Some(TemplateError::TooDeep { origin, line });
    }
    let expressions = scan::mustaches(&source.text).count();
    if expressions.saturating_mul(source.text.len()) > MAX_PARSE_COST {
        return Some(TemplateError::TooManyExpressions {
            origin,
            expressions,
        });
    }
    None
}
