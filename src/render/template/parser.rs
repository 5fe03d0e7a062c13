//! Runs the engine's parser on small pieces of a template, so that a parse takes linear time and can be canceled.
//!
//! The engine finds the line of each tag by counting from the start of its input. It also needs quadratic time for
//! backslashes, which [`backslashes`] hides from it. The result renders like the engine's own, with the same positions.

mod backslashes;
mod cuts;

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use cuts::{Cut, Position};
use handlebars::template::TemplateElement;
use handlebars::{Template, TemplateError, TemplateErrorReason};

use super::checkpoints::bodies;

/// The number of tags after which a piece ends at the next possible cut.
const PIECE_TAGS: usize = 16;

/// The characters that stand for other text during a parse. Unicode reserves them for such internal use.
const RESERVED: Range<char> = '\u{FDD0}'..'\u{FDD4}';

/// The name of the expression that stands for a piece in the enclosing text.
const PLACEHOLDER: &str = "\u{FDD3}";

/// The name of an expression at each end of a piece, so that the engine does not see the start or the end of a template
/// there.
const BOUNDARY: &str = "_";

/// The reason why a parse has no result.
#[derive(Debug)]
pub(super) enum ParseError {
    /// The engine's error, with its position in the whole template.
    Invalid(TemplateError),
    Canceled,
}

/// Parses a template. Fails after the current piece if `cancel` is set.
pub(super) fn parse(text: &str, cancel: &AtomicBool) -> Result<Template, ParseError> {
    parse_in_pieces(text, PIECE_TAGS, cancel)
}

fn parse_in_pieces(text: &str, tags: usize, cancel: &AtomicBool) -> Result<Template, ParseError> {
    if text.contains(|c| RESERVED.contains(&c)) {
        return Template::compile(text).map_err(ParseError::Invalid);
    }
    let text = backslashes::hide(text);
    let mut template = match join_pieces(&text, tags, cancel) {
        // Only the whole text shows the first syntax error, which the engine finds in linear time.
        Err(ParseError::Invalid(error))
            if matches!(error.reason(), TemplateErrorReason::InvalidSyntax(_)) =>
        {
            Template::compile(&text).map_err(ParseError::Invalid)?
        }
        result => result?,
    };
    backslashes::restore(&mut template);
    Ok(template)
}

/// A parsed sequence of complete elements.
struct Piece {
    range: Range<Cut>,
    template: Template,
}

/// Parses each piece, and then the text that remains around them.
fn join_pieces(text: &str, tags: usize, cancel: &AtomicBool) -> Result<Template, ParseError> {
    // The pieces that are not yet part of a larger one, in the order of the text.
    let mut pieces: Vec<Piece> = Vec::new();
    let compile = |excerpt: Excerpt<'_>, inner| {
        if cancel.load(Ordering::Relaxed) {
            return Err(ParseError::Canceled);
        }
        excerpt.compile(inner).map_err(ParseError::Invalid)
    };
    for range in cuts::pieces(text, tags) {
        let outside = pieces.partition_point(|it| it.range.start.offset < range.start.offset);
        let inner = pieces.split_off(outside);
        let mut excerpt = Excerpt::new(text);
        excerpt.push(&range.start.stand_in(BOUNDARY));
        excerpt.push_around(range.start, &inner, range.end.offset);
        excerpt.push(&format!("{{{{{BOUNDARY}}}}}"));
        let mut template = compile(excerpt, inner)?;
        template.elements.pop();
        template.mapping.pop();
        template.elements.drain(..Cut::STAND_IN_TAGS);
        template.mapping.drain(..Cut::STAND_IN_TAGS);
        pieces.push(Piece { range, template });
    }
    let mut excerpt = Excerpt::new(text);
    excerpt.push_around(Cut::START, &pieces, text.len());
    compile(excerpt, pieces)
}

/// The input for one run of the engine's parser.
struct Excerpt<'a> {
    source: &'a str,
    text: String,
    end: Position,
    /// The position of each copied range, in `text` and in `source`.
    origins: Vec<(Position, Position)>,
}

impl<'a> Excerpt<'a> {
    fn new(source: &'a str) -> Self {
        Excerpt {
            source,
            text: String::new(),
            end: Cut::START.position,
            origins: Vec::new(),
        }
    }

    fn push(&mut self, text: &str) {
        self.text.push_str(text);
        self.end = self.end.after(text);
    }

    /// Copies the source from `start` to the offset `end`, with a placeholder for each piece.
    fn push_around(&mut self, mut start: Cut, pieces: &[Piece], end: usize) {
        for Piece { range, .. } in pieces {
            self.copy(start, range.start.offset);
            self.push(&range.end.stand_in(PLACEHOLDER));
            start = range.end;
        }
        self.copy(start, end);
    }

    fn copy(&mut self, start: Cut, end: usize) {
        self.origins.push((self.end, start.position));
        self.push(self.source.get(start.offset..end).unwrap_or_default());
    }

    /// Converts a position in the excerpt to the position in the source.
    fn origin(&self, line: usize, column: usize) -> Position {
        let position = Position { line, column };
        let before = self.origins.partition_point(|(copy, _)| *copy <= position);
        match before.checked_sub(1).and_then(|it| self.origins.get(it)) {
            Some((copy, original)) if copy.line == line => Position {
                line: original.line,
                column: original.column + column - copy.column,
            },
            Some((copy, original)) => Position {
                line: original.line + line - copy.line,
                column,
            },
            None => position,
        }
    }

    /// Parses the excerpt, and replaces its placeholders with the pieces.
    fn compile(&self, pieces: Vec<Piece>) -> Result<Template, TemplateError> {
        let mut template = Template::compile(&self.text).map_err(|error| match error.pos() {
            Some((line, column)) => {
                let Position { line, column } = self.origin(line, column);
                error.at("", line, column)
            }
            None => error,
        })?;
        self.complete(&mut template, &mut pieces.into_iter());
        Ok(template)
    }

    /// Corrects the positions in a block, and inserts its pieces.
    fn complete(&self, template: &mut Template, pieces: &mut impl Iterator<Item = Piece>) {
        let mut mapping = std::mem::take(&mut template.mapping).into_iter();
        let mut elements = std::mem::take(&mut template.elements).into_iter();
        while let Some(mut element) = elements.next() {
            let position = mapping.next();
            if let TemplateElement::Expression(it) = &element
                && it.name.as_name() == Some(PLACEHOLDER)
                && let Some(piece) = pieces.next()
            {
                template.elements.extend(piece.template.elements);
                template.mapping.extend(piece.template.mapping);
                for _ in 1..Cut::STAND_IN_TAGS {
                    elements.next();
                    mapping.next();
                }
                continue;
            }
            for body in bodies(&mut element) {
                self.complete(body, pieces);
            }
            template.elements.push(element);
            if let Some(mut position) = position {
                let Position { line, column } = self.origin(position.0, position.1);
                (position.0, position.1) = (line, column);
                template.mapping.push(position);
            }
        }
    }
}

#[cfg(test)]
mod tests;
