//! Finds the places at which a template can be cut, and how the engine treats the whitespace after each of them.

use std::ops::Range;

use crate::template::scan::{Tag, TagKind, tags};

/// The characters that the engine's grammar skips between tokens.
const WHITESPACE: [char; 4] = [' ', '\t', '\n', '\r'];

/// A 1-based line and column. Columns count characters, as in the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) line: usize,
    pub(super) column: usize,
}

impl Position {
    /// Returns the end of a string that starts here.
    pub(super) fn after(self, text: &str) -> Position {
        match text.rsplit_once('\n') {
            Some((_, last_line)) => Position {
                line: self.line + text.matches('\n').count(),
                column: 1 + last_line.chars().count(),
            },
            None => Position {
                line: self.line,
                column: self.column + text.chars().count(),
            },
        }
    }
}

/// The place after an element. If the engine removes the rest of the element's line, the place is on the next line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cut {
    pub(super) offset: usize,
    pub(super) position: Position,
    trimming: Trimming,
}

impl Cut {
    /// The start of the template.
    pub(super) const START: Cut = Cut {
        offset: 0,
        position: Position { line: 1, column: 1 },
        trimming: Trimming::NONE,
    };

    /// The number of tags in [`Cut::stand_in`].
    pub(super) const STAND_IN_TAGS: usize = 3;

    /// Returns tags that can replace the text before the cut, because they have the same effect on the text after it.
    /// The first tag is an expression with this name.
    pub(super) fn stand_in(self, name: &str) -> String {
        // The first `~` makes the engine skip the newlines around the comment, so that its effect is still pending.
        let comment = match self.trimming.line {
            Line::Removed => "\n{{! }}\n",
            Line::Kept | Line::Unknown => "{{! }}",
        };
        let tilde = if self.trimming.has_tilde { "~" } else { "" };
        let line_start = if self.position.column == 1 { "\n" } else { "" };
        ["{{", name, "~}}", comment, "{{_", tilde, "}}", line_start].concat()
    }
}

/// The effect of a tag on the structure of the template.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// An expression that prints a value. It is the only tag whose line is never removed.
    Value,
    /// A comment, a partial or a decorator.
    Statement,
    Open,
    /// An `else`, or a value whose name the engine may read as one.
    Branch,
    Close,
}

/// The whitespace that the engine will remove from the next text.
#[derive(Debug, Clone, Copy)]
struct Trimming {
    /// The last tag other than a comment ends with `~`.
    has_tilde: bool,
    line: Line,
}

/// What the engine does with an empty line at the start of the next text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Line {
    Kept,
    /// A tag was alone on its line, and the engine has not read a string since.
    Removed,
    /// The result depends on whether the engine reads a name such as `elsewhere` as a value.
    Unknown,
}

/// The start of the next piece in a block.
#[derive(Debug, Clone, Copy)]
struct PieceStart {
    cut: Cut,
    /// The number of tags before the cut. A piece counts as one tag.
    tags: usize,
}

/// Returns ranges of complete elements with at least `min_tags` tags. A range follows the ranges that it contains.
pub(super) fn pieces(text: &str, min_tags: usize) -> Vec<Range<Cut>> {
    let mut pieces = Vec::new();
    let (mut start, mut outer_starts) = (None::<PieceStart>, Vec::new());
    let mut trimming = Trimming::NONE;
    let (mut count, mut previous_end, mut last_cut) = (0, 0, Cut::START);
    for tag in tags(text) {
        let (role, end) = (role(&tag), end(text, &tag));
        let gap = text.get(previous_end..tag.range.start).unwrap_or_default();
        let line_end = if role == Role::Value {
            None
        } else {
            standalone_line_end(text, tag.range.start..end)
        };
        trimming.update(gap, &tag, role, line_end.is_some());
        (count, previous_end) = (count + 1, end);
        match role {
            Role::Open => outer_starts.push(start.take()),
            Role::Branch => start = None,
            Role::Close => start = outer_starts.pop().flatten(),
            Role::Value | Role::Statement => {}
        }
        let offset = line_end.unwrap_or(end);
        let passed = text.get(last_cut.offset..offset).unwrap_or_default();
        // A stand-in cannot reproduce a single carriage return.
        let is_unknown = trimming.line == Line::Unknown || passed.ends_with('\r');
        if is_unknown || matches!(role, Role::Open | Role::Branch) || offset == text.len() {
            continue;
        }
        let position = last_cut.position.after(passed);
        last_cut = Cut {
            offset,
            position,
            trimming,
        };
        if let Some(start) = start {
            if count - start.tags < min_tags {
                continue;
            }
            pieces.push(start.cut..last_cut);
            count = start.tags + 1;
        }
        start = Some(PieceStart {
            cut: last_cut,
            tags: count,
        });
    }
    pieces
}

impl Trimming {
    const NONE: Trimming = Trimming {
        has_tilde: false,
        line: Line::Kept,
    };

    /// Advances over a tag and the text before it.
    fn update(&mut self, gap: &str, tag: &Tag<'_>, role: Role, is_standalone: bool) {
        // After `~`, the engine skips text that has only whitespace.
        let is_skipped = self.has_tilde && gap.trim_matches(WHITESPACE).is_empty();
        if !gap.is_empty() && !is_skipped {
            self.line = Line::Kept;
        }
        let after_statement = if is_standalone {
            Line::Removed
        } else {
            Line::Kept
        };
        self.line = match role {
            Role::Value => self.line,
            Role::Branch if !is_plain_branch(tag) && self.line != after_statement => Line::Unknown,
            Role::Branch | Role::Statement | Role::Open | Role::Close => after_statement,
        };
        if let TagKind::Mustache(it) | TagKind::RawStart(it) | TagKind::RawEnd(it) = &tag.kind {
            self.has_tilde = it.inside.trim_end().ends_with('~');
        }
    }
}

/// Returns the content of a tag from its first token.
fn word(inside: &str) -> &str {
    inside.trim_start_matches(|c: char| c == '~' || c.is_ascii_whitespace())
}

/// Returns whether a tag with the role [`Role::Branch`] is certainly not a value.
fn is_plain_branch(tag: &Tag<'_>) -> bool {
    let TagKind::Mustache(it) = &tag.kind else {
        return false;
    };
    let mut words = word(it.inside).split(|c| c == '~' || WHITESPACE.contains(&c));
    matches!(words.next(), Some("else" | "^"))
}

fn role(tag: &Tag<'_>) -> Role {
    match &tag.kind {
        TagKind::Comment => Role::Statement,
        TagKind::RawStart(_) => Role::Open,
        TagKind::RawEnd(_) => Role::Close,
        TagKind::Mustache(it) => match word(it.inside) {
            word if word.starts_with('#') => Role::Open,
            word if word.starts_with('/') => Role::Close,
            word if word.starts_with(['>', '*']) => Role::Statement,
            word if word.starts_with('^') || word.starts_with("else") => Role::Branch,
            _ => Role::Value,
        },
    }
}

/// Returns the end of a tag, including the last brace of `{{{value}}}`.
fn end(text: &str, tag: &Tag<'_>) -> usize {
    let TagKind::Mustache(mustache) = &tag.kind else {
        return tag.range.end;
    };
    // In `{{{value} }}` and `{{{value}~}}`, the third brace is already inside the tag.
    let inside = mustache.inside;
    let content = inside.trim_end_matches(|c: char| c == '~' || c.is_ascii_whitespace());
    let is_closed = content.ends_with('}') && content.len() < inside.len();
    let after = text.get(tag.range.end..).unwrap_or_default();
    tag.range.end
        + usize::from(word(inside).starts_with('{') && !is_closed && after.starts_with('}'))
}

/// Returns the offset after the line ending if a tag is alone on its line. A single carriage return also ends a line.
fn standalone_line_end(text: &str, tag: Range<usize>) -> Option<usize> {
    let before = text.get(..tag.start)?.trim_end_matches([' ', '\t']);
    if !before.is_empty() && !before.ends_with(['\n', '\r']) {
        return None;
    }
    let after = text.get(tag.end..)?.trim_start_matches([' ', '\t']);
    let rest = after
        .strip_prefix("\r\n")
        .or(after.strip_prefix(['\n', '\r']))?;
    Some(text.len() - rest.len())
}
