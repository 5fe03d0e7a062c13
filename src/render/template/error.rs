//! Defines template parse and render errors. The errors never contain rendered values.

use handlebars::{RenderError, RenderErrorReason, TemplateErrorReason};
use kubesup_settings::printable::one_line;
use kubesup_settings::private::{self, Audience};

use super::helpers::unknown_helper_message;
use super::limits::Exceeded;
use super::scan::mustaches;
use crate::package::Source;
use crate::package::location::{Located, Location};
use crate::package::problems::truncate_middle;

/// An error from parsing or rendering a template.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// The template has a syntax error.
    #[error("cannot parse template: {origin}{}: {}", at(*line, *column), Audience::Trusted.view(reason))]
    Parse {
        /// The origin of the template.
        origin: Location,
        /// The 1-based line number.
        line: Option<usize>,
        /// The 1-based column.
        column: Option<usize>,
        /// The parser's message, marked as private if it can quote more than a name.
        reason: String,
    },
    /// The template failed to render.
    #[error("cannot render template: {origin}{}: {}", at(*line, *column), Audience::Trusted.view(reason))]
    Render {
        /// The origin of the template.
        origin: Location,
        /// The 1-based line number.
        line: Option<usize>,
        /// The 1-based column.
        column: Option<usize>,
        /// The message from the helper or the engine, marked as private if it can quote more than a name.
        reason: String,
    },
    /// Blocks or subexpressions exceed the nesting limit, which prevents a stack overflow.
    #[error(
        "cannot parse template: {origin}, line {line}: nesting exceeds {} levels; flatten the template",
        super::nesting::LIMIT
    )]
    TooDeep {
        /// The origin of the template.
        origin: Location,
        /// The line that exceeds the limit.
        line: usize,
    },
    /// The template would take too long to parse.
    #[error(
        "cannot parse template: {origin}: {expressions} expressions are too many for a file of this size; if they \
         belong to another program, deliver the file with the files setting or put it in a raw block; otherwise, \
         split the template into partials"
    )]
    TooManyExpressions {
        /// The origin of the template.
        origin: Location,
        /// The number of `{{…}}` expressions.
        expressions: usize,
    },
    /// The partials form a cycle, or a computed partial name prevents the cycle check.
    #[error(
        "cannot use template: {origin}: partials form a cycle or use a computed name; use literal names and \
         remove the cycle"
    )]
    Cycle {
        /// A template that is in the cycle or leads to it.
        origin: Location,
    },
    /// The template and its partials exceed the nesting limit.
    #[error(
        "cannot use template: {origin}: nesting with partials exceeds {} levels; flatten the templates",
        super::nesting::LIMIT
    )]
    DeepPartials {
        /// The template that includes the partials.
        origin: Location,
    },
    /// The render exceeded a limit or was canceled.
    #[error("cannot render template: {origin}{}: {exceeded}", at(*line, *column))]
    Exceeded {
        /// The origin of the template.
        origin: Location,
        /// The 1-based line number.
        line: Option<usize>,
        /// The 1-based column.
        column: Option<usize>,
        /// The exceeded limit.
        exceeded: Exceeded,
    },
    /// The deprecated path syntax `a[b]`, which also fails in current Habitat versions.
    #[error("{origin}, line {line}: {{{{{old}}}}} uses deprecated path syntax; use {{{{{new}}}}}")]
    OldPath {
        /// The origin of the template.
        origin: Location,
        /// The 1-based line number.
        line: usize,
        /// The expression between the braces.
        old: String,
        /// The corrected expression.
        new: String,
    },
    /// Block tags that start with `{{~` are alone on their lines. Unlike Habitat 1, the engine also removes the newline
    /// after such a tag.
    #[error(
        "{origin}, line {line}: {{{{{tag}}}}} is alone on its line, so the lines around it are joined, unlike in \
         Habitat 1; remove the ~ from each such block tag ({count} in this file)"
    )]
    JoinedLines {
        /// The origin of the template.
        origin: Location,
        /// The 1-based line number of the first tag.
        line: usize,
        /// The first tag, without its braces.
        tag: String,
        /// The number of such tags in the template.
        count: usize,
    },
    /// The engine or a helper failed unexpectedly.
    #[error(
        "cannot use template: {origin}: internal error in the template engine; simplify the template and report \
         this as a kubesup bug"
    )]
    Panic {
        /// The origin of the template.
        origin: Location,
    },
}

const INVALID_SYNTAX: &str = "invalid Handlebars syntax; if the braces are meant for the program, move the file to \
    kubesup.dev/files, or put the text between {{{{raw}}}} and {{{{/raw}}}}";

fn at(line: Option<usize>, column: Option<usize>) -> String {
    match (line, column) {
        (Some(line), Some(column)) => format!(", line {line}, column {column}"),
        (Some(line), None) => format!(", line {line}"),
        _ => String::new(),
    }
}

impl Located for TemplateError {
    fn marked(&self) -> String {
        let message = self.to_string();
        match self {
            TemplateError::Parse { reason, .. } | TemplateError::Render { reason, .. } => {
                let start = message.strip_suffix(&*Audience::Trusted.view(reason));
                format!("{}{reason}", start.unwrap_or_default())
            }
            // These messages quote a whole tag.
            TemplateError::OldPath { .. } | TemplateError::JoinedLines { .. } => {
                let (start, tag) = message.split_at(message.find("{{").unwrap_or_default());
                format!("{start}{}", private::mark(tag))
            }
            _ => message,
        }
    }

    fn line(&self) -> Option<usize> {
        match self {
            TemplateError::Parse { line, .. }
            | TemplateError::Render { line, .. }
            | TemplateError::Exceeded { line, .. } => *line,
            TemplateError::TooDeep { line, .. }
            | TemplateError::OldPath { line, .. }
            | TemplateError::JoinedLines { line, .. } => Some(*line),
            TemplateError::Cycle { .. }
            | TemplateError::TooManyExpressions { .. }
            | TemplateError::DeepPartials { .. }
            | TemplateError::Panic { .. } => None,
        }
    }

    fn location(&self) -> Option<&Location> {
        match self {
            TemplateError::Parse { origin, .. }
            | TemplateError::Render { origin, .. }
            | TemplateError::TooDeep { origin, .. }
            | TemplateError::TooManyExpressions { origin, .. }
            | TemplateError::Cycle { origin }
            | TemplateError::DeepPartials { origin }
            | TemplateError::Exceeded { origin, .. }
            | TemplateError::OldPath { origin, .. }
            | TemplateError::JoinedLines { origin, .. }
            | TemplateError::Panic { origin } => Some(origin),
        }
    }
}

impl TemplateError {
    pub(super) fn parse(origin: &Location, error: &handlebars::TemplateError) -> Self {
        let (line, column) = error.pos().unzip();
        TemplateError::Parse {
            origin: origin.clone(),
            line,
            column,
            reason: match error.reason() {
                // The parser's message lists the names of grammar rules.
                TemplateErrorReason::InvalidSyntax(_) => INVALID_SYNTAX.to_owned(),
                reason => private::mark(&one_line(&reason.to_string())),
            },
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
        TemplateError::Render {
            origin: origin.clone(),
            line: error.line_no,
            column: error.column_no,
            reason: truncate_middle(&reason),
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
        TemplateError::OldPath {
            origin: source.origin.clone(),
            line: mustache.line(&source.text),
            old: mustache.inside.to_owned(),
            new,
        }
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
    Some(TemplateError::JoinedLines {
        origin: source.origin.clone(),
        line: first.line(&source.text),
        tag: truncate_middle(&one_line(first.inside)),
        count: 1 + tags.count(),
    })
}

/// Precedes the first error of each template with its uses of the deprecated path syntax, which are the likely cause.
pub(super) fn with_causes(
    warnings: &[TemplateError],
    errors: Vec<TemplateError>,
) -> Vec<TemplateError> {
    let mut remaining = warnings.to_vec();
    remaining.retain(|warning| matches!(warning, TemplateError::OldPath { .. }));
    let mut all = Vec::new();
    for error in errors {
        all.extend(remaining.extract_if(.., |old| old.location() == error.location()));
        all.push(error);
    }
    all
}
