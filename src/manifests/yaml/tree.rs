//! Parses one valid YAML document into nodes that know their byte offsets in the source.
//!
//! The parser's events provide the structure. The text between two events contains only whitespace, comments, anchors
//! and indicators such as `-`, which this module locates itself.

use std::collections::HashMap;
use std::ops::Range;
use std::rc::Rc;

use serde_json::{Map, Value};
use serde_saphyr::granit_parser::{
    Event, Options, Parser, ScalarStyle, Span, StrInput, StructureStyle,
};

use super::{MERGE_KEY, apply_merge_keys, scalar};

/// A document with the positions of its nodes and comments.
pub struct Tree<'a> {
    pub text: &'a str,
    pub root: Rc<Node>,
    comments: Vec<Range<usize>>,
}

/// A value in the source.
pub struct Node {
    /// The offset of the anchor, if the node has one, or of the content.
    pub start: usize,
    pub end: usize,
    pub has_anchor: bool,
    pub kind: Kind,
}

pub enum Kind {
    Scalar { value: Value, form: Form },
    Alias(Rc<Node>),
    Collection(Collection),
}

/// The syntax of a scalar.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// A null without text, as in `key:`.
    Omitted,
    Inline,
    DoubleQuoted,
    Block,
    /// A block scalar whose value includes the blank lines after it, as in `|+`.
    BlockWithBlankLines,
}

/// A list or a map.
pub struct Collection {
    pub is_list: bool,
    /// Whether the collection uses brackets or braces rather than indentation.
    pub is_flow: bool,
    /// Whether the entries use only common syntax, unlike `? key`, `{key}`, `{key: }` and `[key: value]`.
    pub is_regular: bool,
    pub entries: Vec<Entry>,
}

/// A list item, or a key with its value.
pub struct Entry {
    pub start: usize,
    pub key: Option<Key>,
    /// The offset after the `-` or `:`.
    pub indicator_end: usize,
    pub value: Rc<Node>,
    /// The offset of the comma after the value.
    pub comma: Option<usize>,
}

pub struct Key {
    pub name: String,
    pub node: Rc<Node>,
}

impl Entry {
    pub fn name(&self) -> Option<&str> {
        self.key.as_ref().map(|key| key.name.as_str())
    }
}

impl Node {
    /// Returns the value that `read` produces for this node.
    pub fn value(&self) -> Value {
        match &self.kind {
            Kind::Scalar { value, .. } => value.clone(),
            Kind::Alias(target) => target.value(),
            Kind::Collection(list) if list.is_list => {
                list.entries.iter().map(|it| it.value.value()).collect()
            }
            Kind::Collection(map) => map_value(&map.entries),
        }
    }

    pub fn form(&self) -> Option<Form> {
        match self.kind {
            Kind::Scalar { form, .. } => Some(form),
            _ => None,
        }
    }
}

/// Returns the map that consists of these entries, with its merge key applied.
pub fn map_value(entries: &[Entry]) -> Value {
    let map: Map<_, _> = entries
        .iter()
        .filter_map(|entry| Some((entry.name()?.to_owned(), entry.value.value())))
        .collect();
    let mut value = Value::Object(map);
    if value.get(MERGE_KEY).is_some() {
        // `read` has already rejected invalid merge keys.
        let _ = apply_merge_keys(&mut value);
    }
    value
}

impl<'a> Tree<'a> {
    /// Returns `None` if the text has no YAML document.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut options = Options::default();
        options.set_emit_comments(false);
        let mut builder = Builder {
            text,
            events: Parser::new_from_str_with_options(text, options),
            offset: 0,
            comments: Vec::new(),
            anchors: HashMap::new(),
        };
        while !matches!(builder.event()?.0, Event::DocumentStart { .. }) {}
        let first = builder.event()?;
        let root = builder.node(first)?;
        builder.skip_comments();
        Some(Tree {
            text,
            root,
            comments: builder.comments,
        })
    }

    pub fn slice(&self, range: Range<usize>) -> &'a str {
        self.text.get(range).unwrap_or_default()
    }

    pub fn rest(&self, offset: usize) -> &'a str {
        self.slice(offset..self.text.len())
    }

    /// Returns the comments that start in this range, without their line endings.
    pub fn comments(&self, range: Range<usize>) -> &[Range<usize>] {
        let index = |offset| self.comments.partition_point(|it| it.start < offset);
        let comments = self.comments.get(index(range.start)..index(range.end));
        comments.unwrap_or_default()
    }

    /// Returns the spaces and tabs directly before an offset.
    pub fn spaces_before(&self, offset: usize) -> &'a str {
        let start = self.slice(0..offset).trim_end_matches([' ', '\t']).len();
        self.slice(start..offset)
    }

    /// Returns the indentation before an offset, or `None` if other text precedes the offset on its line.
    pub fn margin(&self, offset: usize) -> Option<&'a str> {
        let spaces = self.spaces_before(offset);
        let before = self.slice(0..offset - spaces.len());
        (before.is_empty() || before.ends_with('\n')).then_some(spaces)
    }

    pub fn column(&self, offset: usize) -> usize {
        let newline = self.slice(0..offset).rfind('\n');
        newline.map_or(offset, |newline| offset - newline - 1)
    }

    /// Returns the offset of the next line.
    pub fn next_line(&self, offset: usize) -> usize {
        let newline = self.rest(offset).find('\n');
        newline.map_or(self.text.len(), |newline| offset + newline + 1)
    }

    /// Returns the end of the lines that belong to a node whose key or `-` is in this column.
    ///
    /// They include the following comments that are indented further, which would otherwise become part of a block
    /// scalar that an edit places before them.
    pub fn end_of_lines(&self, node: &Node, column: usize) -> usize {
        let mut end = self.next_line(node.end);
        let mut offset = end;
        for line in self.rest(end).split_inclusive('\n') {
            offset += line.len();
            let content = line.trim_start_matches([' ', '\t']);
            let is_blank = content.trim_ascii().is_empty();
            if line.len() - content.len() > column && (is_blank || content.starts_with('#')) {
                end = offset;
            } else if !is_blank {
                break;
            }
        }
        end
    }
}

struct Builder<'a> {
    text: &'a str,
    events: Parser<'a, StrInput<'a>>,
    /// The end of the text that has been assigned to nodes and comments.
    offset: usize,
    comments: Vec<Range<usize>>,
    anchors: HashMap<usize, Rc<Node>>,
}

impl<'a> Builder<'a> {
    fn event(&mut self) -> Option<(Event<'a>, Span)> {
        self.events.next()?.ok()
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.offset..).unwrap_or_default()
    }

    /// Advances to the next token and returns its offset.
    fn skip_comments(&mut self) -> usize {
        loop {
            self.offset = self.text.len() - self.rest().trim_ascii_start().len();
            if !self.comment() {
                return self.offset;
            }
        }
    }

    /// Records the comment at the current offset, if there is one.
    fn comment(&mut self) -> bool {
        if !self.rest().starts_with('#') {
            return false;
        }
        let start = self.offset;
        self.offset += self.rest().lines().next().map_or(0, str::len);
        self.comments.push(start..self.offset);
        true
    }

    /// Consumes the next token if it is this indicator, and returns its offset.
    fn indicator(&mut self, indicator: char) -> Option<usize> {
        let (offset, comments) = (self.offset, self.comments.len());
        let start = self.skip_comments();
        match self.rest().strip_prefix(indicator) {
            // A key can also start with a question mark.
            Some(rest) if indicator != '?' || rest.starts_with(char::is_whitespace) => {
                self.offset += 1;
                Some(start)
            }
            _ => {
                self.offset = offset;
                self.comments.truncate(comments);
                None
            }
        }
    }

    fn node(&mut self, (event, span): (Event<'a>, Span)) -> Option<Rc<Node>> {
        let anchor = match event {
            Event::Scalar { anchor_id, .. }
            | Event::SequenceStart { anchor_id, .. }
            | Event::MappingStart { anchor_id, .. } => anchor_id,
            _ => 0,
        };
        let is_omitted = matches!(
            event,
            Event::Scalar {
                style: ScalarStyle::Plain { implicit: true, .. },
                ..
            }
        );
        let mut start = self.offset;
        if anchor != 0 {
            start = self.indicator('&')?;
            let is_name = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
            self.offset = self.text.len() - self.rest().trim_start_matches(is_name).len();
        } else if !is_omitted {
            start = self.skip_comments();
        }
        let end = span.end.byte_offset()?;
        let kind = match event {
            _ if is_omitted => Kind::Scalar {
                value: Value::Null,
                form: Form::Omitted,
            },
            Event::Scalar { value, style, .. } => Kind::Scalar {
                form: self.scalar(style, end)?,
                value: match style {
                    ScalarStyle::Plain { .. } => scalar::resolve(&value),
                    _ => value.into(),
                },
            },
            Event::Alias { anchor_id, .. } => {
                self.offset = end;
                Kind::Alias(Rc::clone(self.anchors.get(&anchor_id)?))
            }
            Event::SequenceStart { style, .. } => Kind::Collection(self.collection(true, style)?),
            Event::MappingStart { style, .. } => Kind::Collection(self.collection(false, style)?),
            _ => return None,
        };
        let node = Rc::new(Node {
            start,
            end: self.offset,
            has_anchor: anchor != 0,
            kind,
        });
        if node.has_anchor {
            self.anchors.insert(anchor, Rc::clone(&node));
        }
        Some(node)
    }

    /// Consumes a scalar whose event ends at `end`.
    fn scalar(&mut self, style: ScalarStyle, end: usize) -> Option<Form> {
        self.skip_comments();
        if !matches!(
            style,
            ScalarStyle::Literal { .. } | ScalarStyle::Folded { .. }
        ) {
            self.offset = end;
            let is_double_quoted = matches!(style, ScalarStyle::DoubleQuoted { .. });
            return Some(if is_double_quoted {
                Form::DoubleQuoted
            } else {
                Form::Inline
            });
        }
        let header = self.rest().lines().next()?.split('#').next()?;
        self.offset += header.len();
        self.comment();
        // The event also covers the blank lines after the content, and the indentation of the next line.
        let body = self.text.get(self.offset..end)?;
        if header.contains('+') {
            self.offset += body.rfind('\n').unwrap_or(body.len());
            Some(Form::BlockWithBlankLines)
        } else {
            self.offset += body.trim_ascii_end().len();
            Some(Form::Block)
        }
    }

    fn collection(&mut self, is_list: bool, style: StructureStyle) -> Option<Collection> {
        let is_flow = style == StructureStyle::Flow;
        let (open, close) = if is_list { ('[', ']') } else { ('{', '}') };
        let has_brackets = is_flow && self.indicator(open).is_some();
        let mut is_regular = is_flow == has_brackets;
        let mut entries = Vec::new();
        loop {
            let mut event = self.event()?;
            if matches!(
                event.0,
                Event::SequenceEnd { .. } | Event::MappingEnd { .. }
            ) {
                break;
            }
            let start = self.skip_comments();
            let mut key = None;
            if !is_list {
                is_regular &= self.indicator('?').is_none();
                let Event::Scalar { value, .. } = &event.0 else {
                    return None;
                };
                key = Some(Key {
                    name: value.to_string(),
                    node: self.node(event)?,
                });
                is_regular &= self.indicator(':').is_some();
                event = self.event()?;
            } else if !is_flow {
                self.indicator('-')?;
            }
            let indicator_end = self.offset;
            let value = self.node(event)?;
            is_regular &= !is_flow || value.form() != Some(Form::Omitted);
            let comma = if has_brackets {
                self.indicator(',')
            } else {
                None
            };
            entries.push(Entry {
                start,
                key,
                indicator_end,
                value,
                comma,
            });
        }
        if has_brackets {
            self.indicator(close)?;
        }
        Some(Collection {
            is_list,
            is_flow,
            is_regular,
            entries,
        })
    }
}
