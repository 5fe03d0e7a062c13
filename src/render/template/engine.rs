//! Wraps a Handlebars registry with Habitat's settings: no escaping, all helpers, and lenient mode by default.
//!
//! A panic in the engine becomes an error.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize};

use handlebars::{
    Context, Handlebars, RenderContext, RenderError, RenderErrorReason, Renderable as _,
    StringOutput, Template,
};

use super::error::{ErrorKind, TemplateError};
use super::helpers::{Scope, missing};
use super::limits::Exceeded;
use super::parser::{self, ParseError};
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
    pub(super) fn add(
        &mut self,
        name: &str,
        source: &Source,
        cancel: &AtomicBool,
    ) -> Result<(), TemplateError> {
        let parsed = catch_unwind(|| parser::parse(&source.text, cancel));
        let parsed = parsed.map_err(|_| ErrorKind::Panic.at(&source.origin, None))?;
        let mut template = parsed.map_err(|error| match error {
            ParseError::Invalid(error) => explain(source, &error, cancel),
            ParseError::Canceled => {
                ErrorKind::Exceeded(Exceeded::Cancelled).at(&source.origin, None)
            }
        })?;
        template.name = Some(name.to_owned());
        self.handlebars.register_template(name, template);
        self.origins.insert(name.to_owned(), source.origin.clone());
        Ok(())
    }

    /// Returns each template with the path of its rendered file.
    pub(super) fn templates(&self) -> impl Iterator<Item = (String, &Template)> {
        let templates = self.handlebars.get_templates().iter();
        templates.map(|(name, template)| (format!("{}/{name}", self.directory), template))
    }

    /// Rejects partials that form a cycle or are nested too deeply for the stack.
    pub(super) fn check_partials(&self) -> Result<(), TemplateError> {
        let (kind, name) = match partials::find_error(self.handlebars.get_templates()) {
            None => return Ok(()),
            Some(PartialError::Cycle(name)) => (ErrorKind::Cycle, name),
            Some(PartialError::TooDeep(name)) => (ErrorKind::DeepPartials, name),
        };
        let origin = self.origins.get(&name).cloned();
        Err(kind.at(&origin.unwrap_or(Location::File(name)), None))
    }

    pub(super) fn rewrite(&mut self, mut change: impl FnMut(&mut Template, &Location)) {
        for (name, origin) in &self.origins {
            // The engine gives no mutable access to a registered template.
            if let Some(mut template) = self.handlebars.get_template(name).cloned() {
                change(&mut template, origin);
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
                    rendered.absent_cfg.extend(undefined.in_cfg);
                    rendered.absent.extend(undefined.first);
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
        match (rendered, scope.guard.exceeded().map(ErrorKind::Exceeded)) {
            (Ok(Ok(text)), None) => Ok(text),
            (Ok(Err(error)), exceeded) => {
                let name = error.template_name.as_ref();
                let part = name.and_then(|name| self.origins.get(name));
                let mut error = TemplateError::render(part.unwrap_or(origin), &error);
                error.kind = exceeded.unwrap_or(error.kind);
                Err(error)
            }
            (_, exceeded) => Err(exceeded.unwrap_or(ErrorKind::Panic).at(origin, None)),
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
        checkpoints::register(&mut render, scope);
        let mut text = StringOutput::new();
        let written = AtomicUsize::new(written);
        let mut output = scope.guard.output(&mut text, &written);
        template.render(&self.handlebars, context, &mut render, &mut output)?;
        Ok(text.into_string()?)
    }
}

/// Converts a parse error. Uses kubesup's clearer message if a block is certainly the cause.
fn explain(
    source: &Source,
    error: &handlebars::TemplateError,
    cancel: &AtomicBool,
) -> TemplateError {
    let engine_error = TemplateError::parse(&source.origin, error);
    let Some(block_error) = blocks::block_error(&source.text) else {
        return engine_error;
    };
    let is_cause = match &block_error.fixed {
        Some(fixed) => matches!(catch_unwind(|| parser::parse(fixed, cancel)), Ok(Ok(_))),
        None => engine_error.line() == Some(block_error.line),
    };
    if !is_cause {
        return engine_error;
    }
    ErrorKind::Parse(block_error.reason).at(&source.origin, Some(block_error.line))
}

/// The maximum size of a template in bytes, multiplied by the number of its expressions and comments.
///
/// For a template that [`parser`] cannot cut into pieces, the time grows with this product. A file that reaches the
/// limit is usually text in another template language.
const MAX_PARSE_COST: usize = 1_000_000_000;

/// Rejects a template that would overflow the stack of the engine's parser, or take it too long.
pub(super) fn check_parsable(source: &Source) -> Option<TemplateError> {
    if let Err(line) = nesting::check(&source.text) {
        return Some(ErrorKind::TooDeep.at(&source.origin, Some(line)));
    }
    let expressions = scan::tags(&source.text).count();
    if expressions.saturating_mul(source.text.len()) > MAX_PARSE_COST {
        return Some(ErrorKind::TooManyExpressions(expressions).at(&source.origin, None));
    }
    None
}
