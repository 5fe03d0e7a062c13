//! Builds a tree from parser events. Resolves anchors, merge keys and tags, and limits the depth and size.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use granit_parser::{Event, Options, Parser, ScalarStyle, StrInput, Tag};

use super::scalar::{self, Scalar};
use super::{Data, Entry, MAX_DEPTH, Map, Node, YamlError};

/// Parses the first document in `text`, which starts at line `first` of the file. Returns `None` for empty input.
pub(super) fn compose(text: &str, first: usize) -> Result<Option<Node>, YamlError> {
    let mut options = Options::default();
    options.set_emit_comments(false);
    let mut composer = Composer {
        events: Parser::new_from_str_with_options(text, options),
        before: first.saturating_sub(1),
        anchors: BTreeMap::new(),
        spent: 0,
        limit: text.len().saturating_mul(2).saturating_add(64 * 1024),
    };
    composer.document()
}

struct Composer<'t> {
    events: Parser<'t, StrInput<'t>>,
    /// The number of lines in the file before this input.
    before: usize,
    /// The anchored nodes so far, with their costs.
    anchors: BTreeMap<usize, (Node, usize)>,
    /// The cost so far. Each value costs 1, and each scalar also costs its length. Only excessive alias expansion
    /// exceeds the limit.
    spent: usize,
    limit: usize,
}

/// An event and its line.
type LocatedEvent<'t> = (Event<'t>, usize);

impl<'t> Composer<'t> {
    fn next(&mut self) -> Result<LocatedEvent<'t>, YamlError> {
        match self.events.next_event() {
            Some(Ok((event, span))) => Ok((event, self.before + span.start.line())),
            Some(Err(error)) => Err(YamlError {
                line: self.before + error.marker().line(),
                reason: error.info().replace('\n', "; "),
            }),
            None => Ok((Event::StreamEnd, self.before + 1)),
        }
    }

    fn document(&mut self) -> Result<Option<Node>, YamlError> {
        loop {
            let (event, line) = self.next()?;
            match event {
                Event::StreamEnd => return Ok(None),
                Event::StreamStart | Event::DocumentStart(..) => {}
                _ => {
                    let node = self.node((event, line), 0)?;
                    // Report a syntax error directly after the node as an error in this document.
                    self.next()?;
                    return Ok(Some(node));
                }
            }
        }
    }

    fn node(&mut self, (event, line): LocatedEvent<'t>, depth: usize) -> Result<Node, YamlError> {
        if depth > MAX_DEPTH {
            return Err(YamlError {
                line,
                reason: format!("nesting exceeds {MAX_DEPTH} levels; flatten the document"),
            });
        }
        let before = self.spent;
        let (data, anchor) = match event {
            Event::Alias(anchor) => return self.alias(anchor, line),
            Event::Scalar(text, style, anchor, tag) => {
                self.spend(text.len(), line)?;
                let data = scalar(text, style, tag.as_deref()).and_then(Scalar::into_data);
                (data.map_err(|reason| YamlError { line, reason })?, anchor)
            }
            Event::SequenceStart(_, anchor, _) => (Data::List(self.list(depth)?), anchor),
            Event::MappingStart(_, anchor, _) => (Data::Map(self.map(depth)?), anchor),
            _ => {
                let reason = "a value is missing".to_owned();
                return Err(YamlError { line, reason });
            }
        };
        self.spend(1, line)?;
        let node = Node { line, data };
        if anchor > 0 {
            let cost = self.spent - before;
            self.anchors.insert(anchor, (node.clone(), cost));
        }
        Ok(node)
    }

    fn spend(&mut self, cost: usize, line: usize) -> Result<(), YamlError> {
        self.spent = self.spent.saturating_add(cost);
        if self.spent > self.limit {
            let reason = "alias expansion makes the document too large; replace the aliases with their values";
            return Err(YamlError {
                line,
                reason: reason.to_owned(),
            });
        }
        Ok(())
    }

    /// Returns a copy of the anchored node, with its original line numbers.
    fn alias(&mut self, anchor: usize, line: usize) -> Result<Node, YamlError> {
        let Some(&(_, cost)) = self.anchors.get(&anchor) else {
            let reason = "the alias refers to a node that contains it".to_owned();
            return Err(YamlError { line, reason });
        };
        self.spend(cost, line)?;
        let named = self.anchors.get(&anchor).map(|(node, _)| node.clone());
        Ok(named.unwrap_or(Node {
            line,
            data: Data::Null,
        }))
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Node>, YamlError> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(items),
                item => items.push(self.node(item, depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Map, YamlError> {
        let mut map = Map::new();
        let mut explicit_keys = BTreeSet::new();
        loop {
            let (key, line) = self.next()?;
            if matches!(key, Event::MappingEnd) {
                return Ok(map);
            }
            if is_merge_key(&key) {
                let value = self.next()?;
                let is_alias = matches!(value.0, Event::Alias(_));
                let value = self.node(value, depth + 1)?;
                merge(&mut map, value, is_alias).ok_or_else(|| YamlError {
                    line,
                    reason: "`<<` needs a map, or a list of maps".to_owned(),
                })?;
                continue;
            }
            let name = self.name(key, line)?;
            let is_new = explicit_keys.insert(name.clone());
            if !is_new {
                let first = map.get(&name).map_or(line, |entry| entry.line);
                let reason = format!("duplicate key {name:?}, first defined on line {first}");
                return Err(YamlError { line, reason });
            }
            let value = self.next()?;
            let value = self.node(value, depth + 1)?;
            map.insert(name, Entry { line, value });
        }
    }

    fn name(&mut self, key: Event<'t>, line: usize) -> Result<String, YamlError> {
        let name = match key {
            Event::Scalar(text, style, anchor, tag) => {
                self.spend(text.len(), line)?;
                let key = scalar(text, style, tag.as_deref());
                if anchor > 0
                    && let Ok(data) = key.clone().and_then(Scalar::into_data)
                {
                    self.anchors.insert(anchor, (Node { line, data }, 1));
                }
                key.and_then(Scalar::into_name)
            }
            Event::Alias(anchor) => match self.alias(anchor, line)?.data {
                Data::Text(text) => Ok(text),
                Data::Integer(value) => Ok(value.to_string()),
                Data::Bool(value) => Ok(value.to_string()),
                _ => Err("a key must be a string".to_owned()),
            },
            _ => Err("a key must be a string, not a list or a map".to_owned()),
        };
        name.map_err(|reason| YamlError { line, reason })
    }
}

/// Resolves a scalar from its style and tag.
fn scalar<'t>(
    text: Cow<'t, str>,
    style: ScalarStyle,
    tag: Option<&Tag>,
) -> Result<Scalar<'t>, String> {
    match tag {
        Some(tag) if !is_nonspecific(tag) => scalar::tagged(tag, text),
        None if style != ScalarStyle::Plain => Ok(Scalar::Text(text)),
        _ => Ok(scalar::plain(text)),
    }
}

/// Returns whether the tag is a lone `!`, which resolves the scalar as plain even if it is quoted.
fn is_nonspecific(tag: &Tag) -> bool {
    tag.handle().is_empty() && tag.suffix() == "!" || tag.handle() == "!" && tag.suffix().is_empty()
}

fn is_merge_key(key: &Event<'_>) -> bool {
    match key {
        Event::Scalar(text, ScalarStyle::Plain, _, None) => text == "<<",
        Event::Scalar(text, _, _, Some(tag)) => {
            text == "<<" && (is_nonspecific(tag) || tag.suffix() == "merge")
        }
        _ => false,
    }
}

/// Applies a merge key as kubectl does: merged keys override earlier keys, and later keys override merged keys.
///
/// In a list, the first map takes precedence. Returns `None` if the value is not a map or a list of maps.
fn merge(map: &mut Map, value: Node, is_alias: bool) -> Option<()> {
    match value.data {
        Data::Map(other) => map.extend(other),
        Data::List(maps) if !is_alias => {
            for other in maps.into_iter().rev() {
                let Data::Map(other) = other.data else {
                    return None;
                };
                map.extend(other);
            }
        }
        _ => return None,
    }
    Some(())
}
