//! Defines template parse and render errors. The errors never contain rendered values.

use handlebars::{RenderError, RenderErrorReason, TemplateErrorReason};
use kubesup_settings::printable::one_line;
use kubesup_settings::private::{self, Audience};

use super::helpers::unknown_helper_message;
use super::limits::Exceeded;
use super::nesting::LIMIT;
use super::scan::mustaches;
use crate::package::Source;
use crate::package::location::{Located, Location, position};
use crate::package::problems::truncate_middle;

/// An error from parsing or rendering a template.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {kind}", self.heading())]
pub struct TemplateError {
    origin: Location,
    /// The 1-based line number.
    line: Option<usize>,
    /// The 1-based column.
    column: Option<usize>,
    /// The cause.
    pub kind: ErrorKind,
}

/// The cause of a [`TemplateError`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ErrorKind {
    /// The template has a syntax error. The message is marked as private if it can quote more than a name.
    #[error("{}", Audience::Trusted.view(.0))]
    Parse(String),
    /// A helper or the engine failed. The message is marked as private if it can quote more than a name.
    #[error("{}", Audience::Trusted.view(.0))]
    Render(String),
    /// Blocks or subexpressions exceed the nesting limit, which prevents a stack overflow.
    #[error("nesting exceeds {LIMIT} levels; flatten the template")]
    TooDeep,
    /// This number of `{{…}}` expressions would take too long to parse.
    #[error(
        "{0} expressions are too many for a file of this size; if they belong to another program, deliver the file \
         with the files setting or put it in a raw block; otherwise, split the template into partials"
    )]
    TooManyExpressions(usize),
    /// The template leads to a cycle of partials, or a computed partial name prevents the cycle check.
    #[error("partials form a cycle or use a computed name; use literal names and remove the cycle")]
    Cycle,
    /// The template and its partials exceed the nesting limit.
    #[error("nesting with partials exceeds {LIMIT} levels; flatten the templates")]
    DeepPartials,
    /// The render exceeded a limit or was canceled.
    #[error("{0}")]
    Exceeded(Exceeded),
    /// The deprecated path syntax `a[b]`, which also fails in current Habitat versions.
    #[error("{{{{{old}}}}} uses deprecated path syntax; use {{{{{new}}}}}")]
    OldPath {
        /// The expression between the braces.
        old: Box<str>,
        /// The corrected expression.
        new: Box<str>,
    },
    /// Block tags that start with `{{~` are alone on their lines. Unlike Habitat 1, the engine also removes the newline
    /// after such a tag.
    #[error(
        "{{{{{tag}}}}} is alone on its line, so the lines around it are joined, unlike in Habitat 1; remove the ~ \
         from each such block tag ({count} in this file)"
    )]
    JoinedLines {
        /// The first tag, without its braces.
        tag: String,
        /// The number of such tags in the template.
        count: usize,
    },
    /// The engine or a helper failed unexpectedly.
    #[error(
        "internal error in the template engine; simplify the template and report this as a kubesup bug"
    )]
    Panic,
}

impl ErrorKind {
    /// Returns an error of this kind in a template.
    pub(super) fn at(self, origin: &Location, line: Option<usize>) -> TemplateError {
        TemplateError {
            origin: origin.clone(),
            line,
            column: None,
            kind: self,
        }
    }

    fn prefix(&self) -> &'static str {
        match self {
            Self::Parse(_) | Self::TooDeep | Self::TooManyExpressions(_) => {
                "cannot parse template: "
            }
            Self::Render(_) | Self::Exceeded(_) => "cannot render template: ",
            Self::Cycle | Self::DeepPartials | Self::Panic => "cannot use template: ",
            Self::OldPath { .. } | Self::JoinedLines { .. } => "",
        }
    }
}

const INVALID_SYNTAX: &str = "invalid Handlebars syntax; if the braces are meant for the program, move the file to \
    kubesup.dev/files, or put the text between {{{{raw}}}} and {{{{/raw}}}}";

impl Located for TemplateError {
    fn marked(&self) -> String {
        let cause = match &self.kind {
            ErrorKind::Parse(reason) | ErrorKind::Render(reason) => reason.clone(),
            // These messages quote a whole tag.
            ErrorKind::OldPath { .. } | ErrorKind::JoinedLines { .. } => {
                private::mark(&self.kind.to_string())
            }
            kind => kind.to_string(),
        };
        format!("{}: {cause}", self.heading())
    }

    fn line(&self) -> Option<usize> {
        self.line
    }

    fn location(&self) -> Option<&Location> {
        Some(&self.origin)
    }
}

impl TemplateError {
    /// Returns the part of the message before the cause.
    fn heading(&self) -> String {
        let position = position(self.line, self.column);
        format!("{}{}{position}", self.kind.prefix(), self.origin)
    }

    pub(super) fn parse(origin: &Location, error: &handlebars::TemplateError) -> Self {
        let (line, column) = error.pos().unzip();
        TemplateError {
            origin: origin.clone(),
            line,
            column,
            kind: ErrorKind::Parse(match error.reason() {
                // The parser's message lists the names of grammar rules.
                TemplateErrorReason::InvalidSyntax(_) => INVALID_SYNTAX.to_owned(),
                reason => private::mark(&one_line(&reason.to_string())),
            }),
        }
    }

    pub(super) fn render(origin: &Location, error: &RenderError) -> Self {
        let reason = match error.reason() {
            RenderErrorReason::MissingVariable(path) => {
                let subject = path.as_ref().map_or_else(
                    || "the lookup result".to_owned(),
                    |path| format!("{{{{{path}}}}}"),
                );
                format!(
                    "{subject} is undefined, which is an error with `strict`; set the value, or guard it with if or \
                     default"
                )
            }
            RenderErrorReason::HelperNotFound(name) => unknown_helper_message(name),
            RenderErrorReason::PartialNotFound(name) => {
                format!("partial {name} not found")
            }
            RenderErrorReason::ParamNotFoundForIndex(helper, index) => {
                format!("{helper}: argument {} is missing", index + 1)
            }
            reason => private::mark(&one_line(&reason.to_string())),
        };
        TemplateError {
            origin: origin.clone(),
            line: error.line_no,
            column: error.column_no,
            kind: ErrorKind::Render(truncate_middle(&reason)),
        }
    }
}

/// Returns each use of the deprecated path syntax `a[b]` with its replacement.
pub(super) fn old_paths(source: &Source) -> impl Iterator<Item = TemplateError> {
    let old = mustaches(&source.text).filter(|mustache| !mustache.old_keys.is_empty());
    old.map(move |mustache| {
        let mut new = mustache.inside.to_owned();
        for at in mustache.old_keys.iter().rev() {
            new.insert(*at, '.');
        }
        let (old, new) = (mustache.inside.into(), new.into());
        ErrorKind::OldPath { old, new }.at(&source.origin, Some(mustache.line(&source.text)))
    })
}

/// Reports the block tags that join two lines here, but not in Habitat 1. A tag that also ends in `~` joins them in both.
pub(super) fn joined_lines(source: &Source) -> Option<TemplateError> {
    let mut tags = mustaches(&source.text).filter(|mustache| {
        let word = mustache
            .inside
            .strip_prefix('~')
            .unwrap_or_default()
            .trim_start();
        let is_block =
            word.starts_with(['#', '/', '^']) || word.split_whitespace().next() == Some("else");
        is_block && !word.ends_with('~') && mustache.is_standalone(&source.text)
    });
    let first = tags.next()?;
    let (tag, count) = (truncate_middle(&one_line(first.inside)), 1 + tags.count());
    Some(ErrorKind::JoinedLines { tag, count }.at(&source.origin, Some(first.line(&source.text))))
}

/// Precedes the first error of each template with its uses of the deprecated path syntax, which are the likely cause.
pub(super) fn with_causes(
    warnings: &[TemplateError],
    errors: Vec<TemplateError>,
) -> Vec<TemplateError> {
    let mut remaining = warnings.to_vec();
    remaining.retain(|warning| matches!(warning.kind, ErrorKind::OldPath { .. }));
    let mut all = Vec::new();
    for error in errors {
        all.extend(remaining.extract_if(.., |old| old.location() == error.location()));
        all.push(error);
    }
    all
}
