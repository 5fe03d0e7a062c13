//! Finds the `{{…}}` expressions in a template without parsing it, using limited stack space.
//!
//! Strings, bracketed keys, comments, raw blocks and escapes follow the engine's grammar.

mod literal;

use std::ops::Range;

/// A `{{…}}` expression that the engine evaluates. Comments and escaped braces are excluded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Mustache<'a> {
    /// The offset of the opening braces.
    pub(super) at: usize,
    /// The content between the first `{{` and the first `}}`.
    pub(super) inside: &'a str,
    /// The number of parentheses, brackets, braces and raw blocks opened outside strings. This is an upper limit for
    /// the nesting depth.
    pub(super) opened: usize,
    /// The offsets in `inside` of the deprecated path syntax `a[b]`, where a bracket follows a name without a dot.
    pub(super) old_keys: Vec<usize>,
}

impl Mustache<'_> {
    /// Returns the 1-based line on which the expression starts.
    pub(super) fn line(&self, text: &str) -> usize {
        let before = text.get(..self.at).unwrap_or_default();
        before.matches('\n').count() + 1
    }

    /// Returns whether the expression is alone on a line other than the first.
    pub(super) fn is_standalone(&self, text: &str) -> bool {
        let end = self.at + OPEN.len() + self.inside.len() + CLOSE.len();
        let before = text.get(..self.at).unwrap_or_default();
        let after = text.get(end..).unwrap_or_default();
        before.trim_end_matches([' ', '\t']).ends_with('\n')
            && after
                .trim_start_matches([' ', '\t'])
                .starts_with(['\r', '\n'])
    }
}

/// A part of a template that is not text.
#[derive(Debug)]
pub(super) struct Tag<'a> {
    /// The offsets of the tag, including its braces.
    pub(super) range: Range<usize>,
    pub(super) kind: TagKind<'a>,
}

/// The syntax of a [`Tag`].
#[derive(Debug)]
pub(super) enum TagKind<'a> {
    Mustache(Mustache<'a>),
    Comment,
    RawStart(Mustache<'a>),
    RawEnd(Mustache<'a>),
}

/// Returns all expressions in order. Stops at a syntax error, as the parser does.
pub(super) fn mustaches(text: &str) -> impl Iterator<Item = Mustache<'_>> {
    tags(text).filter_map(|tag| match tag.kind {
        TagKind::Mustache(mustache) | TagKind::RawStart(mustache) => Some(mustache),
        TagKind::Comment | TagKind::RawEnd(_) => None,
    })
}

/// Returns all tags in order. Stops at a syntax error, as the parser does.
pub(super) fn tags(text: &str) -> impl Iterator<Item = Tag<'_>> {
    let mut scanner = Scanner {
        text,
        at: 0,
        last_end: text.rfind(LONG_END).unwrap_or_default(),
        is_in_raw_block: false,
    };
    std::iter::from_fn(move || scanner.next())
}

struct Scanner<'a> {
    text: &'a str,
    at: usize,
    /// The offset of the last `--}}`. Later comments do not need to search for this terminator.
    last_end: usize,
    is_in_raw_block: bool,
}

const OPEN: &str = "{{";
const CLOSE: &str = "}}";
/// The terminator of `{{!--`.
const LONG_END: &str = "--}}";

impl<'a> Scanner<'a> {
    fn next(&mut self) -> Option<Tag<'a>> {
        loop {
            let at = self.skip_text()?;
            let rest = self.text.get(at..)?;
            let kind = if rest.starts_with("{{{{") {
                self.raw_tag(at)
            } else if self.is_in_raw_block {
                self.at = at + OPEN.len();
                continue;
            } else if let Some(comment) = rest.strip_prefix("{{!") {
                let has_long_end = at < self.last_end;
                self.at = self.text.len() - after_comment(comment, has_long_end)?.len();
                TagKind::Comment
            } else {
                TagKind::Mustache(self.lex(at, 2))
            };
            let range = at..self.at;
            return Some(Tag { range, kind });
        }
    }

    /// Advances to the next unescaped `{{`. Exactly one preceding backslash escapes the braces.
    fn skip_text(&mut self) -> Option<usize> {
        loop {
            let at = self.at + self.text.get(self.at..)?.find(OPEN)?;
            let before = self.text.get(self.at..at)?;
            if before.len() - before.trim_end_matches('\\').len() != 1 {
                return Some(at);
            }
            let is_double = self.text.get(at..)?.starts_with("{{{{");
            self.at = at + if is_double { 4 } else { 2 };
        }
    }

    /// Scans the opening or closing tag of a raw block.
    fn raw_tag(&mut self, at: usize) -> TagKind<'a> {
        let mut mustache = self.lex(at, 4);
        self.at = match self.text.get(self.at..) {
            Some(rest) if rest.starts_with(CLOSE) => self.at + CLOSE.len(),
            _ => self.text.len(),
        };
        self.is_in_raw_block = !self.is_in_raw_block;
        if self.is_in_raw_block {
            mustache.opened += 1;
            TagKind::RawStart(mustache)
        } else {
            TagKind::RawEnd(mustache)
        }
    }

    /// Scans from the `braces` opening braces at `at` to the next closing braces. An unclosed expression is scanned to
    /// the end, because the parser also descends into it before failing.
    fn lex(&mut self, at: usize, braces: usize) -> Mustache<'a> {
        let rest = self.text.get(at + braces..).unwrap_or_default();
        let mut inside = Inside::new(rest);
        while !inside.rest().starts_with(CLOSE) && inside.step().is_some() {}
        let is_closed = inside.rest().starts_with(CLOSE);
        let end = if is_closed { inside.at } else { rest.len() };
        self.at = (at + braces + end + CLOSE.len()).min(self.text.len());
        Mustache {
            at,
            inside: rest.get(..end).unwrap_or_default(),
            opened: inside.opened,
            old_keys: inside.old_keys,
        }
    }
}

/// Given the input after `{{!`, returns the input after the comment. `{{!--` ends at `--}}`, or otherwise at the next
/// `}}`.
fn after_comment(text: &str, has_long_end: bool) -> Option<&str> {
    let trimmed = text.trim_start_matches([' ', '\t', '\n', '\r']);
    if has_long_end
        && let Some(comment) = trimmed.strip_prefix("--")
        && let Some((_, after)) = comment.split_once(LONG_END)
    {
        return Some(after);
    }
    let (_, after) = text.split_once(CLOSE)?;
    Some(after)
}

struct Inside<'a> {
    text: &'a str,
    at: usize,
    opened: usize,
    old_keys: Vec<usize>,
    /// Whether the first word of the expression or subexpression has been read, so that a literal can follow.
    named: bool,
}

impl<'a> Inside<'a> {
    fn new(text: &'a str) -> Self {
        // Skip any `~` and the third brace of `{{{`.
        let body = text.trim_start_matches('~').trim_start();
        let body = body.strip_prefix('{').unwrap_or(body);
        Inside {
            text,
            at: text.len() - body.len(),
            opened: 0,
            old_keys: Vec::new(),
            named: false,
        }
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Advances by one token or character. Returns `None` where the parser fails.
    fn step(&mut self) -> Option<()> {
        let rest = self.rest();
        let next = rest.chars().next()?;
        let length = match next {
            '"' | '\'' => literal::string(rest)?,
            '[' => self.bracket(rest)?,
            '{' if self.named => self.literal(rest)?,
            _ => next.len_utf8(),
        };
        match next {
            '(' => {
                self.opened += 1;
                self.named = false;
            }
            ')' | '"' | '\'' | '[' => self.named = true,
            _ if is_name_char(next) => self.named = true,
            _ => {}
        }
        self.at += length;
        Some(())
    }

    /// Returns the length of a bracketed key or a list. Where a value is allowed, a list is tried first.
    fn bracket(&mut self, rest: &str) -> Option<usize> {
        let before = self.text.get(..self.at)?.chars().next_back();
        if before.is_some_and(is_name_char) {
            self.old_keys.push(self.at);
        }
        let is_key = !self.named || matches!(before, Some('.' | '/' | '@'));
        let list = if is_key { None } else { self.literal(rest) };
        list.or_else(|| rest.find(']').map(|end| end + 1))
    }

    fn literal(&mut self, rest: &str) -> Option<usize> {
        let (length, opened) = literal::literal(rest);
        self.opened += opened;
        length
    }
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '$' | ':' | ']') || !c.is_ascii()
}

#[cfg(test)]
mod tests;
