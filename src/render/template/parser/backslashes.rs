//! Hides the backslashes in a template's text from the engine, and applies its escapes after the parse.
//!
//! The engine scans a run of backslashes again from each of them, and moves the rest of the text for each escape. Every
//! character is replaced with one character, so the columns stay the same.

use std::iter::repeat_n;

use handlebars::Template;
use handlebars::template::TemplateElement;

use super::RESERVED;
use crate::template::checkpoints::bodies;
use crate::template::scan::tags;

/// A backslash that is printed.
const BACKSLASH: char = '\u{FDD0}';
/// The first backslash of a run before `{{`, which is not printed.
const ESCAPE: char = '\u{FDD1}';
/// A brace that a single backslash escapes.
const BRACE: char = '\u{FDD2}';

/// Replaces the backslashes and the escaped braces outside the tags.
pub(super) fn hide(text: &str) -> String {
    let mut hidden = String::with_capacity(text.len());
    let mut at = 0;
    let end = text.len()..text.len();
    for tag in tags(text).map(|tag| tag.range).chain([end]) {
        while let Some((plain, _)) = text.get(at..tag.start).and_then(|it| it.split_once('\\')) {
            hidden.push_str(plain);
            at += plain.len();
            at += hide_run(text.get(at..).unwrap_or_default(), &mut hidden);
        }
        hidden.push_str(text.get(at..tag.end).unwrap_or_default());
        at = tag.end;
    }
    hidden
}

/// Replaces the leading backslashes and the braces that they escape. Returns the number of replaced bytes.
fn hide_run(text: &str, hidden: &mut String) -> usize {
    let after = text.trim_start_matches('\\');
    let backslashes = text.len() - after.len();
    let braces = match backslashes {
        1 if after.starts_with("{{{{") => 4,
        1 if after.starts_with("{{") => 2,
        _ => 0,
    };
    hidden.push(if after.starts_with("{{") {
        ESCAPE
    } else {
        BACKSLASH
    });
    hidden.extend(repeat_n(BACKSLASH, backslashes - 1).chain(repeat_n(BRACE, braces)));
    backslashes + braces
}

/// Restores the text of a parsed template.
pub(super) fn restore(template: &mut Template) {
    for element in &mut template.elements {
        if let TemplateElement::RawString(text) = element
            && text.contains(|c| RESERVED.contains(&c))
        {
            let original = |c| match c {
                BACKSLASH => Some('\\'),
                ESCAPE => None,
                BRACE => Some('{'),
                other => Some(other),
            };
            *text = text.chars().filter_map(original).collect();
        }
        bodies(element).for_each(restore);
    }
}
