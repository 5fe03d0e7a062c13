//! Copies the text of one document from start to end, and replaces the parts whose values change.

use std::collections::HashMap;
use std::ops::Range;
use std::{mem, slice};

use serde_json::Value;

use super::diff::{self, Step};
use super::scalar::double_quoted;
use super::style::{Style, is_short_list};
use super::tree::{Collection, Entry, Form, Kind, Node, Tree};

pub struct Editor<'a> {
    tree: &'a Tree<'a>,
    style: &'a Style<'a>,
    newline: &'a str,
    output: String,
    /// The end of the source text that has been copied or skipped.
    offset: usize,
    /// The new values of the anchors in the output, by the offset of their nodes.
    anchors: HashMap<usize, Value>,
    /// Whether a blank line would become part of the last value in the output.
    absorbs_blank_lines: bool,
}

impl<'a> Editor<'a> {
    pub fn new(tree: &'a Tree<'a>, style: &'a Style<'a>, newline: &'a str) -> Self {
        Editor {
            tree,
            style,
            newline,
            output: String::with_capacity(tree.text.len()),
            offset: 0,
            anchors: HashMap::new(),
            absorbs_blank_lines: false,
        }
    }

    /// Returns the document with this value, or `None` if its root must be rewritten.
    pub fn edit(mut self, new: &Value) -> Option<String> {
        self.update(&self.tree.root, new, 0).then(|| self.finish())
    }

    /// Returns the document with a new root, after the comments of the old root.
    pub fn rewrite(mut self, new: &Value) -> String {
        let root = &self.tree.root;
        self.remove_lines(root.start, root, 0);
        self.write_line(&self.style.document(new));
        self.finish()
    }

    fn finish(mut self) -> String {
        self.copy_to(self.tree.text.len());
        self.output
    }

    fn copy_to(&mut self, offset: usize) {
        self.output.push_str(self.tree.slice(self.offset..offset));
        self.offset = self.offset.max(offset);
    }

    fn skip(&mut self, range: Range<usize>) {
        self.copy_to(range.start);
        self.offset = range.end;
    }

    fn write(&mut self, text: &str) {
        self.output.push_str(&text.replace('\n', self.newline));
        self.absorbs_blank_lines = false;
    }

    fn write_line(&mut self, text: &str) {
        self.write(text);
        self.write("\n");
    }

    /// Gives a node a new value in place. Returns false, without writing, if the caller must replace the node.
    ///
    /// `column` is the column of the closest enclosing entry outside brackets.
    fn update(&mut self, node: &Node, new: &Value, column: usize) -> bool {
        self.absorbs_blank_lines = node.form() == Some(Form::BlockWithBlankLines);
        let is_updated = match &node.kind {
            Kind::Scalar { value, .. } => value == new,
            Kind::Alias(target) => self.anchors.get(&target.start) == Some(new),
            Kind::Collection(collection) => match self.steps(node, collection, new) {
                Some(steps) if collection.is_flow => {
                    self.update_flow(&collection.entries, steps, column);
                    true
                }
                Some(steps) => {
                    self.update_block(&collection.entries, steps);
                    true
                }
                None => false,
            },
        };
        if is_updated && node.has_anchor {
            self.anchors.insert(node.start, new.clone());
        }
        is_updated
    }

    /// Returns the steps that update a collection in place, if that is possible.
    fn steps<'s>(&self, node: &Node, old: &'s Collection, new: &'s Value) -> Option<Vec<Step<'s>>> {
        let (steps, is_empty) = match new {
            Value::Array(items) if old.is_list => {
                (diff::list(&old.entries, items), items.is_empty())
            }
            Value::Object(map) if !old.is_list => {
                let can_merge = |sources: &Node| self.can_merge(sources, node);
                (diff::map(&old.entries, map, can_merge), map.is_empty())
            }
            _ => return None,
        };
        let keeps_all = steps.iter().all(|step| matches!(step, Step::Keep(..)));
        let is_possible = if old.is_regular {
            keeps_all || !is_empty && !old.entries.is_empty()
        } else {
            keeps_all && node.value() == *new
        };
        is_possible.then_some(steps)
    }

    /// Returns whether the aliases of a merge key still have their old values.
    fn can_merge(&self, sources: &Node, map: &Node) -> bool {
        match &sources.kind {
            // The new value of an anchor inside the map is not known yet. If it changes, the alias is expanded.
            Kind::Alias(target) => {
                target.start >= map.start
                    || self.anchors.get(&target.start) == Some(&target.value())
            }
            Kind::Collection(list) if list.is_list => list
                .entries
                .iter()
                .all(|item| self.can_merge(&item.value, map)),
            _ => true,
        }
    }

    fn update_entry(&mut self, entry: &Entry, new: &Value, column: usize) -> bool {
        // A key can have an anchor too.
        if let Some(key) = &entry.key {
            self.update(&key.node, &key.node.value(), column);
        }
        self.update(&entry.value, new, column)
    }

    fn update_block(&mut self, entries: &[Entry], steps: Vec<Step<'_>>) {
        let Some(first) = entries.first() else { return };
        let column = self.tree.column(first.start);
        // The first entry can share its line with the `-` of its parent.
        let shares_line = self.tree.margin(first.start).is_none();
        self.copy_to(self.start_of_comments_above(first.start, column));
        let start = self.output.len();
        let mut previous: Option<&Entry> = None;
        for step in steps {
            match step {
                Step::Keep(entry, new) => {
                    self.copy_to(entry.start);
                    if self.output.ends_with('\n') {
                        self.write(&" ".repeat(column));
                    }
                    if !self.update_entry(entry, &new, column) {
                        self.replace_in_block(entry, &new, column);
                    }
                    previous = Some(entry);
                }
                Step::Remove(entry) => self.remove_lines(entry.start, &entry.value, column),
                Step::Add(key, new) => {
                    if let Some(previous) = previous.take() {
                        self.copy_to(self.tree.end_of_lines(&previous.value, column));
                    }
                    let quoted = quoted_like(first, new).filter(|_| key.is_none());
                    self.write_line(&match quoted {
                        Some(quoted) => format!("{:column$}- {quoted}", ""),
                        None => self.style.block_entry(key, new, column),
                    });
                }
            }
        }
        if shares_line {
            let lines = self.output.split_off(start);
            self.output.push_str(lines.trim_ascii_start());
        }
    }

    /// Returns the offset at which an entry starts, including its indentation and the comment lines directly above.
    fn start_of_comments_above(&self, entry: usize, column: usize) -> usize {
        let mut start = entry - self.tree.margin(entry).map_or(0, str::len);
        for comment in self.tree.comments(0..entry).iter().rev() {
            match self.tree.margin(comment.start) {
                Some(margin)
                    if margin.len() <= column && self.tree.next_line(comment.end) == start =>
                {
                    start = comment.start - margin.len();
                }
                _ => break,
            }
        }
        start
    }

    /// Replaces the lines from `start` to the end of a node with their comments.
    fn remove_lines(&mut self, start: usize, node: &Node, column: usize) {
        let tree = self.tree;
        let end = tree.end_of_lines(node, column);
        self.skip(start - tree.margin(start).map_or(0, str::len)..end);
        self.write_comment_lines(tree.comments(start..end), column);
        if self.absorbs_blank_lines {
            let lines = tree.rest(end).split_inclusive('\n');
            let blank_lines = lines.take_while(|line| line.trim_ascii().is_empty());
            self.offset += blank_lines.map(str::len).sum::<usize>();
        }
    }

    fn write_comment_lines(&mut self, comments: &[Range<usize>], column: usize) {
        for comment in comments {
            self.write_line(&format!(
                "{:column$}{}",
                "",
                self.tree.slice(comment.clone())
            ));
        }
    }

    fn replace_in_block(&mut self, entry: &Entry, new: &Value, column: usize) {
        let (tree, old) = (self.tree, &entry.value);
        let (is_block, stays_flow) = match &old.kind {
            Kind::Scalar { form, .. } => (
                matches!(form, Form::Block | Form::BlockWithBlankLines),
                false,
            ),
            Kind::Alias(_) => (false, false),
            Kind::Collection(old) if !old.is_flow => (true, false),
            Kind::Collection(old) if old.entries.is_empty() => (false, is_short_list(new)),
            Kind::Collection(_) => (false, true),
        };
        let text = match quoted_like(entry, new) {
            Some(quoted) => format!(" {quoted}"),
            None if stays_flow => format!(" {}", self.style.flow_value(entry.name(), new, None)),
            None => self.style.block_value(entry.name(), new, column),
        };
        if !is_block && !text.contains('\n') && !tree.slice(old.start..old.end).contains('\n') {
            self.skip(old.start..old.end);
            let has_space = old.start > entry.indicator_end;
            self.write(if has_space { text.trim_start() } else { &text });
            return;
        }

        let replaced = entry.indicator_end..tree.end_of_lines(old, column);
        let mut comments = tree.comments(replaced.clone());
        let (first_line, body) = text.split_once('\n').unwrap_or((&text, ""));
        self.skip(replaced);
        self.write(first_line);
        if let Some((comment, rest)) = comments.split_first()
            && comment.start < tree.next_line(entry.indicator_end)
        {
            self.write(tree.spaces_before(comment.start));
            self.write(tree.slice(comment.clone()));
            comments = rest;
        }
        self.write("\n");
        if first_line.is_empty() {
            // Between a key and its entries, comments can keep their indentation.
            let nested = body.len() - body.trim_start().len();
            for comment in mem::take(&mut comments) {
                let column = tree.margin(comment.start).map_or(nested, str::len);
                self.write_comment_lines(slice::from_ref(comment), column);
            }
        }
        if !body.is_empty() {
            self.write_line(body);
        }
        self.write_comment_lines(comments, column);
    }

    fn update_flow(&mut self, entries: &[Entry], mut steps: Vec<Step<'_>>, column: usize) {
        let Some(first) = entries.first() else { return };
        let is_kept = |step: &Step<'_>| matches!(step, Step::Keep(..));
        let is_removed = |step: &Step<'_>| matches!(step, Step::Remove(_));
        // A new entry attaches to the previous entry, so it must precede the entries that it replaces.
        for run in steps.chunk_by_mut(|a, b| !is_kept(a) && !is_kept(b)) {
            run.sort_by_key(is_removed);
        }
        let last = steps.iter().rposition(|step| !is_removed(step));
        let has_trailing_comma = entries.last().is_some_and(|last| last.comma.is_some());
        let mut previous = None;
        for (index, step) in steps.into_iter().enumerate() {
            let comma = if has_trailing_comma || Some(index) != last {
                ","
            } else {
                ""
            };
            match step {
                Step::Keep(entry, new) => {
                    if !self.update_entry(entry, &new, column) {
                        self.skip_in_flow(entry.value.start..entry.value.end, entry, column);
                        let margin = self.tree.margin(entry.start);
                        let text = quoted_like(entry, &new);
                        self.write(
                            &text.unwrap_or_else(|| {
                                self.style.flow_value(entry.name(), &new, margin)
                            }),
                        );
                    }
                    let old_comma = entry.comma.map(|offset| offset..offset + 1);
                    self.skip(old_comma.unwrap_or(entry.value.end..entry.value.end));
                    self.write(comma);
                    previous = Some(entry);
                }
                Step::Remove(entry) => self.remove_from_flow(entry, column),
                Step::Add(key, new) => {
                    let neighbor = previous.unwrap_or(first);
                    let margin = self.tree.margin(neighbor.start);
                    let separator = margin.map_or(" ".to_owned(), |margin| format!("\n{margin}"));
                    let quoted = quoted_like(neighbor, new).filter(|_| key.is_none());
                    let text = quoted.unwrap_or_else(|| self.style.flow_entry(key, new, margin));
                    if previous.is_none() {
                        self.copy_to(first.start);
                        self.write(&format!("{text}{comma}{separator}"));
                    } else {
                        if margin.is_some() {
                            self.copy_trailing_comment();
                        }
                        self.write(&format!("{separator}{text}{comma}"));
                    }
                }
            }
        }
    }

    fn copy_trailing_comment(&mut self) {
        let next = self.end_of_spaces();
        if let Some(comment) = self.tree.comments(next..next + 1).first() {
            self.copy_to(comment.end);
        }
    }

    /// Returns the offset after the spaces and tabs at the current offset.
    fn end_of_spaces(&self) -> usize {
        self.tree.text.len()
            - self
                .tree
                .rest(self.offset)
                .trim_start_matches([' ', '\t'])
                .len()
    }

    /// Replaces a part of an entry in brackets with its comments.
    fn skip_in_flow(&mut self, range: Range<usize>, entry: &Entry, column: usize) {
        let tree = self.tree;
        self.skip(range.clone());
        for comment in tree.comments(range) {
            self.separate_comment();
            self.write_line(tree.slice(comment.clone()));
            self.write(tree.margin(entry.start).unwrap_or(&" ".repeat(column + 2)));
        }
    }

    fn separate_comment(&mut self) {
        if !self.output.ends_with([' ', '\t', '\n']) {
            self.write(" ");
        }
    }

    /// Removes an entry with its comma, and the spaces or the line that it leaves empty.
    fn remove_from_flow(&mut self, entry: &Entry, column: usize) {
        let end = entry.comma.map_or(entry.value.end, |comma| comma + 1);
        self.skip_in_flow(entry.start..end, entry, column);
        let before = self.output.trim_end_matches([' ', '\t']);
        let (trimmed_length, starts_line) = (before.len(), before.ends_with('\n'));
        let next = self.end_of_spaces();
        match self.tree.rest(next).chars().next() {
            Some('\r' | '\n') => {
                self.output.truncate(trimmed_length);
                self.offset = if starts_line {
                    self.tree.next_line(next)
                } else {
                    next
                };
            }
            Some(']' | '}') if !starts_line => self.output.truncate(trimmed_length),
            Some('#') => {
                self.separate_comment();
                self.offset = next;
            }
            _ => self.offset = next,
        }
    }
}

/// Formats a string in double quotes if the value of this entry has them, and if they do not hurt readability.
fn quoted_like(entry: &Entry, new: &Value) -> Option<String> {
    let text = new.as_str()?;
    let is_readable = !text.contains(['\\', '"', '\n']);
    (is_readable && entry.value.form() == Some(Form::DoubleQuoted)).then(|| double_quoted(text))
}
