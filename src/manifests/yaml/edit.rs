//! Changes the values in a YAML or JSON file, and preserves the rest of its text.

use std::{iter, slice};

use serde::de::IgnoredAny;
use serde_json::Value;

use super::editor::Editor;
use super::style::{Indentation, Style};
use super::tree::Tree;
use super::{SyntaxError, json, read};

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Returns the source with the changes that make [`read`] return `documents`.
///
/// `documents` is the result of `read(source)` with some values changed. All comments survive, unchanged values keep
/// their text, and new text follows the style of the file. An alias stays if it has the same new value as its anchor,
/// and is expanded otherwise.
///
/// Fails if the source is invalid, or if no text reads as `documents`, for example because a document is null.
pub fn edit(source: &[u8], documents: &[Value]) -> Result<String, SyntaxError> {
    let text = str::from_utf8(source).map_err(|_| SyntaxError::Encoding)?;
    if read(source)? == documents {
        return Ok(text.to_owned());
    }
    let is_crlf = text
        .split_once('\n')
        .is_some_and(|(line, _)| line.ends_with('\r'));
    let newline = if is_crlf { "\r\n" } else { "\n" };
    let parts = split(text);
    let indentation = indentation(&parts);

    let mut output = String::with_capacity(text.len());
    let mut remaining = documents.iter();
    for part in parts {
        let old = read(part.as_bytes()).unwrap_or_default();
        let changed = old
            .first()
            .and_then(|old| remaining.next().filter(|&new| new != old));
        let edited = match changed {
            None => Some(part.to_owned()),
            Some(new) if json(part).is_some() => Some(edit_json(part, new, newline)),
            Some(new) if part.ends_with('\n') => edit_yaml(part, new, newline, indentation),
            Some(new) => edit_yaml(&format!("{part}{newline}"), new, newline, indentation)
                .map(|edited| remove_final_newline(edited, part, new, newline)),
        };
        output.push_str(&edited.ok_or(SyntaxError::Unwritable)?);
    }
    if reads_as(&output, documents) {
        Ok(output)
    } else {
        Err(SyntaxError::Unwritable)
    }
}

/// Splits a file into documents and the text between them, at the same places as kubectl.
fn split(text: &str) -> Vec<&str> {
    let body = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
    let mut offset = text.len() - body.len();
    let mut cuts = vec![0, offset];
    if json(body).is_some() {
        let mut values = serde_json::Deserializer::from_str(body).into_iter::<IgnoredAny>();
        cuts.extend(iter::from_fn(|| {
            values.next().map(|_| offset + values.byte_offset())
        }));
    } else {
        for line in body.split_inclusive('\n') {
            if line.starts_with("---") {
                cuts.extend([offset, offset + line.len()]);
            }
            offset += line.len();
        }
    }
    cuts.push(text.len());
    let parts = cuts
        .array_windows()
        .filter_map(|&[start, end]| text.get(start..end));
    parts.filter(|part| !part.is_empty()).collect()
}

fn indentation(parts: &[&str]) -> Indentation {
    let mut indentation = Indentation::default();
    for tree in parts.iter().copied().filter_map(Tree::parse) {
        indentation.learn(&tree, &tree.root);
        if indentation.is_complete() {
            break;
        }
    }
    indentation
}

fn edit_yaml(text: &str, new: &Value, newline: &str, file: Indentation) -> Option<String> {
    let tree = Tree::parse(text)?;
    let style = Style::yaml(&tree, file);
    let edited = edit_in_place(&tree, &style, new, newline);
    Some(edited.unwrap_or_else(|| Editor::new(&tree, &style, newline).rewrite(new)))
}

fn edit_json(text: &str, new: &Value, newline: &str) -> String {
    let style = Style::json(text);
    let edited = Tree::parse(text).and_then(|tree| edit_in_place(&tree, &style, new, newline));
    // Not all JSON is valid YAML, but JSON has no comments to lose.
    edited.unwrap_or_else(|| {
        text.replacen(text.trim(), &style.document(new).replace('\n', newline), 1)
    })
}

fn edit_in_place(tree: &Tree<'_>, style: &Style<'_>, new: &Value, newline: &str) -> Option<String> {
    let edited = Editor::new(tree, style, newline).edit(new)?;
    reads_as(&edited, slice::from_ref(new)).then_some(edited)
}

/// Removes the newline that the source lacked, unless it now ends a block scalar.
///
/// kubectl terminates the last line of a file, but a YAML parser would read the block scalar without its newline.
fn remove_final_newline(edited: String, source: &str, new: &Value, newline: &str) -> String {
    let Some(shortened) = edited.strip_suffix(newline) else {
        return edited;
    };
    let has_same_end = shortened.lines().next_back() == source.lines().next_back();
    // A comment changes the value only if it is inside a block scalar.
    if has_same_end || reads_as(&format!("{shortened} # comment"), slice::from_ref(new)) {
        shortened.to_owned()
    } else {
        edited
    }
}

fn reads_as(text: &str, documents: &[Value]) -> bool {
    read(text.as_bytes()).is_ok_and(|read| read == documents)
}

#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;
