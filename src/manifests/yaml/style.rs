//! Formats new values in the style of an existing document. All text uses `\n` and has no final newline.

use serde_json::Value;

use super::scalar::{double_quoted, escape, literal, scalar};
use super::tree::{Kind, Node, Tree};

/// The maximum width of a new list on one line.
const SHORT_LIST: usize = 80;

/// The number of columns by which a nested collection is indented, where an example is known.
#[derive(Clone, Copy, Default)]
pub struct Indentation {
    map_in_map: Option<usize>,
    list_in_map: Option<usize>,
    in_list: Option<usize>,
}

impl Indentation {
    /// Takes each unknown width from its first example under this node.
    pub fn learn(&mut self, tree: &Tree<'_>, node: &Node) {
        let Kind::Collection(parent) = &node.kind else {
            return;
        };
        for entry in &parent.entries {
            if let Kind::Collection(child) = &entry.value.kind
                && !child.is_flow
                && let Some(first) = child.entries.first()
            {
                let width = match (parent.is_list, child.is_list) {
                    (true, _) => &mut self.in_list,
                    (false, true) => &mut self.list_in_map,
                    (false, false) => &mut self.map_in_map,
                };
                *width = width.or(tree
                    .column(first.start)
                    .checked_sub(tree.column(entry.start)));
                self.learn(tree, &entry.value);
            }
        }
    }

    pub fn is_complete(self) -> bool {
        self.map_in_map.is_some() && self.list_in_map.is_some() && self.in_list.is_some()
    }
}

/// The formatting of new text in one document.
pub struct Style<'a> {
    map_indent: usize,
    list_indent: usize,
    item_indent: usize,
    /// One level of indentation, if the document is JSON.
    json_indent: Option<&'a str>,
}

impl<'a> Style<'a> {
    /// Returns the style of a YAML document. The other documents of the file provide the examples that it lacks.
    pub fn yaml(tree: &Tree<'_>, file: Indentation) -> Self {
        let mut own = Indentation::default();
        own.learn(tree, &tree.root);
        let list_indent = own.list_in_map.or(file.list_in_map);
        let map_indent = own.map_in_map.or(file.map_in_map);
        let map_indent = map_indent
            .or(list_indent.filter(|&width| width > 0))
            .unwrap_or(2);
        Style {
            map_indent,
            list_indent: list_indent.unwrap_or(map_indent),
            item_indent: own.in_list.or(file.in_list).unwrap_or(2).max(2),
            json_indent: None,
        }
    }

    /// Returns the style of a JSON document.
    pub fn json(text: &'a str) -> Self {
        let second_line = text.trim_start().lines().nth(1).unwrap_or_default();
        let indent = second_line.strip_suffix(second_line.trim_start());
        Style {
            map_indent: 2,
            list_indent: 2,
            item_indent: 2,
            json_indent: indent.or(Some("")),
        }
    }

    /// Formats the root of a document.
    pub fn document(&self, value: &Value) -> String {
        match self.json_indent {
            None if has_entries(value) => self.block_entries(value, 0),
            _ => self.flow_value(None, value, Some("")),
        }
    }

    /// Formats an indented map entry, or a list item if there is no key.
    pub fn block_entry(&self, key: Option<&str>, value: &Value, column: usize) -> String {
        let head = key.map_or("-".to_owned(), |key| scalar(key) + ":");
        format!(
            "{:column$}{head}{}",
            "",
            self.block_value(key, value, column)
        )
    }

    /// Formats the text after the `:` or `-` of an entry in this column.
    pub fn block_value(&self, key: Option<&str>, value: &Value, column: usize) -> String {
        let indent = match key {
            None => self.item_indent,
            Some(_) if value.is_array() => self.list_indent,
            Some(_) => self.map_indent,
        };
        let nested = column + indent;
        if let Value::String(text) = value {
            return format!(" {}", literal(text, nested).unwrap_or_else(|| scalar(text)));
        }
        // A list with one item is likely to grow, as `resources` does.
        let is_one_line = value.get(1).is_some() && is_short_list(value);
        if is_one_line || !has_entries(value) {
            return format!(" {}", flow(key, value));
        }
        let entries = self.block_entries(value, nested);
        match key {
            Some(_) => format!("\n{entries}"),
            None => format!("{}{}", " ".repeat(indent - 1), entries.trim_start()),
        }
    }

    fn block_entries(&self, value: &Value, column: usize) -> String {
        let lines = entries(value).map(|(key, value)| self.block_entry(key, value, column));
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Formats an entry in brackets or braces. `margin` is its indentation, if it starts a line.
    pub fn flow_entry(&self, key: Option<&str>, value: &Value, margin: Option<&str>) -> String {
        let value = self.flow_value(key, value, margin);
        match key {
            Some(key) => format!("{}: {value}", self.flow_value(None, &key.into(), None)),
            None => value,
        }
    }

    /// Formats the value of such an entry.
    pub fn flow_value(&self, key: Option<&str>, value: &Value, margin: Option<&str>) -> String {
        match (self.json_indent, margin) {
            (None, _) => flow(key, value),
            (Some(_), None) => escape(&value.to_string()),
            (Some(indent), Some(margin)) => {
                let pretty = escape(&format!("{value:#}"));
                let lines = pretty.lines().map(|line| {
                    let content = line.trim_start();
                    indent.repeat((line.len() - content.len()) / 2) + content
                });
                lines.collect::<Vec<_>>().join(&format!("\n{margin}"))
            }
        }
    }
}

/// Returns whether the value is a list of scalars that is easy to read on one line.
pub fn is_short_list(value: &Value) -> bool {
    let is_simple = |item: &Value| match item {
        Value::String(text) => !text.contains('\n'),
        _ => !has_entries(item),
    };
    value
        .as_array()
        .is_some_and(|items| items.iter().all(is_simple))
        && flow(None, value).len() <= SHORT_LIST
}

/// Formats a value as YAML on one line, for use inside or outside brackets.
pub fn flow(key: Option<&str>, value: &Value) -> String {
    let joined = || {
        let entries = entries(value).map(|(key, value)| match key {
            Some(name) => format!("{}: {}", flow_string(name), flow(key, value)),
            None => flow(None, value),
        });
        entries.collect::<Vec<_>>().join(", ")
    };
    match value {
        Value::Array(_) => format!("[{}]", joined()),
        Value::Object(_) => format!("{{{}}}", joined()),
        Value::String(text) => flow_string(text),
        _ => match (key, value.as_u64()) {
            (Some("mode" | "defaultMode"), Some(mode @ 1..=0o777)) => format!("0{mode:o}"),
            _ => value.to_string(),
        },
    }
}

fn flow_string(text: &str) -> String {
    let formatted = scalar(text);
    // YAML 1.1 does not allow an unquoted colon inside brackets.
    if formatted == text && text.contains(':') {
        double_quoted(text)
    } else {
        formatted
    }
}

fn has_entries(value: &Value) -> bool {
    entries(value).next().is_some()
}

fn entries(value: &Value) -> impl Iterator<Item = (Option<&str>, &Value)> {
    let items = value.as_array().into_iter().flatten();
    let fields = value.as_object().into_iter().flatten();
    let items = items.map(|item| (None, item));
    items.chain(fields.map(|(key, value)| (Some(key.as_str()), value)))
}
