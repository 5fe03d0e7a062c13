//! Wraps a Handlebars registry with Habitat's settings: no escaping, all helpers, and lenient mode by default.
//!
//! A template cannot crash kubesup. Nesting and output are limited, and a panic becomes an error.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use handlebars::{
    Context, Handlebars, Output, RenderContext, RenderError, RenderErrorReason, Renderable as _,
    Template,
};

use super::budget::Budget;
use super::cache::{CacheEntry, CachedRender, Fingerprints};
use super::dependencies::{Keys, reads};
use super::error::TemplateError;
use super::helpers::{Scope, missing};
use super::partials::PartialError;
use super::{Rendered, blocks, helpers, meter, nesting, partials};
use crate::package::Source;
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
    origins: BTreeMap<String, String>,
    /// The context paths that each template reads, if known.
    reads: BTreeMap<String, Vec<Keys>>,
}

/// The state of one render across all registries.
pub(super) struct Pass<'a, 'f> {
    pub(super) context: &'a Context,
    pub(super) scope: Scope<'a>,
    pub(super) fingerprints: Fingerprints<'a>,
    pub(super) reuse: &'a mut CachedRender<'f>,
    pub(super) rendered: Rendered,
    pub(super) errors: Vec<TemplateError>,
}

/// Whether to render the remaining templates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// Continue with the next template.
    Continue,
    /// Stop, because the budget is exhausted.
    Stop,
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
            reads: BTreeMap::new(),
        }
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
        self.reads
            .extend(reads(&template).map(|reads| (name.to_owned(), reads)));
        self.handlebars.register_template(name, template);
        self.origins.insert(name.to_owned(), source.origin.clone());
        Ok(())
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = &Template> {
        self.handlebars.get_templates().values()
    }

    /// Rejects partials that form a cycle or are nested too deeply for the stack.
    pub(super) fn check_partials(&self) -> Result<(), TemplateError> {
        let origin = |name: String| self.origins.get(&name).cloned().unwrap_or(name);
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

    /// Adds metering to all templates. Call this after all partials are registered.
    pub(super) fn meter(&mut self) -> Result<(), TemplateError> {
        let metered = meter::meter(self.handlebars.get_templates());
        let metered = metered.ok_or_else(|| TemplateError::Panic {
            origin: self.directory.to_owned(),
        })?;
        for (name, template) in metered {
            self.handlebars.register_template(&name, template);
        }
        Ok(())
    }

    pub(super) fn render<'a>(&'a self, pass: &mut Pass<'a, '_>) -> Next {
        let Scope {
            budget,
            undefined_refs,
            ..
        } = pass.scope;
        let max_undefined = pass.rendered.absent.len() + MAX_PROBLEMS;
        for (name, origin) in &self.origins {
            let path = format!("{}/{name}", self.directory);
            let fingerprint = self
                .reads
                .get(name)
                .map(|reads| pass.fingerprints.of(reads));
            let cached = fingerprint.and_then(|fingerprint| pass.reuse.find(&path, fingerprint));
            let before = budget.steps();
            let (text, undefined) = match cached {
                // If a cached file exceeds the budget, render it again to find the line for the error.
                Some((text, trace)) if budget.try_charge_file(trace.steps, text.len()) => {
                    (Ok(text.clone()), trace.undefined.clone())
                }
                _ => (
                    self.file(name, origin, pass.context, pass.scope),
                    undefined_refs.take(self.directory),
                ),
            };
            match text {
                Ok(text) => {
                    pass.rendered.absent.extend_from_slice(&undefined);
                    // Cache a file only if all of its undefined references are within the reporting limit.
                    let is_reported = pass.rendered.absent.len() <= max_undefined;
                    pass.rendered.absent.truncate(max_undefined);
                    if let Some(fingerprint) = fingerprint.filter(|_| is_reported) {
                        let steps = budget.steps() - before;
                        pass.reuse.insert(
                            path.clone(),
                            CacheEntry {
                                fingerprint,
                                steps,
                                undefined,
                            },
                        );
                    }
                    pass.rendered.files.insert(path, text);
                }
                Err(error) => pass.errors.push(error),
            }
            if budget.exceeded().is_some() {
                return Next::Stop;
            }
        }
        Next::Continue
    }

    /// Renders one file.
    fn file(
        &self,
        name: &str,
        origin: &str,
        context: &Context,
        scope: Scope<'_>,
    ) -> Result<String, TemplateError> {
        let mut file = File {
            text: String::new(),
            budget: scope.budget,
        };
        let render = || self.render_one(name, context, scope, &mut file);
        let rendered = catch_unwind(AssertUnwindSafe(render));
        // Release the values even after an error or a panic.
        scope.budget.release_all();
        let part = |error: &RenderError| {
            let name = error.template_name.as_ref();
            let part = name.and_then(|name| self.origins.get(name));
            part.map_or(origin, String::as_str)
        };
        if let Some(exceeded) = scope.budget.exceeded() {
            let error = rendered.ok().and_then(Result::err);
            return Err(TemplateError::Exceeded {
                origin: error.as_ref().map_or(origin, part).to_owned(),
                line: error.as_ref().and_then(|error| error.line_no),
                column: error.as_ref().and_then(|error| error.column_no),
                exceeded,
            });
        }
        match rendered {
            Ok(Ok(())) => Ok(file.text),
            Ok(Err(error)) => Err(TemplateError::render(part(&error), &error)),
            Err(_) => Err(TemplateError::Panic {
                origin: origin.to_owned(),
            }),
        }
    }

    fn render_one(
        &self,
        name: &str,
        context: &Context,
        scope: Scope<'_>,
        to: &mut File<'_>,
    ) -> Result<(), RenderError> {
        let template = self
            .handlebars
            .get_template(name)
            .ok_or_else(|| RenderErrorReason::TemplateNotFound(name.to_owned()))?;
        // Render as the registry does, but with helpers that charge the budget.
        let mut render = RenderContext::new(template.name.as_ref());
        helpers::register(&mut render, scope);
        template.render(&self.handlebars, context, &mut render, to)
    }
}

/// An output buffer that charges the budget.
struct File<'b> {
    text: String,
    budget: &'b Budget,
}

impl Output for File<'_> {
    fn write(&mut self, text: &str) -> io::Result<()> {
        self.budget.print(text.len()).map_err(io::Error::other)?;
        self.text.push_str(text);
        Ok(())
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

/// Rejects a template with excessive nesting or partial indentation before the engine parses it. Uses linear time and
/// limited stack space.
pub(super) fn check_limits(source: &Source) -> Option<TemplateError> {
    let origin = source.origin.clone();
    if let Err(line) = nesting::check(&source.text) {
        return Some(TemplateError::TooDeep { origin, line });
    }
    let line = partials::find_excessive_indent(&source.text)?;
    Some(TemplateError::IndentTooLarge { origin, line })
}
