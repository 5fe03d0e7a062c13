//! Explains unclosed and mismatched blocks.
//!
//! The engine reports where it detected the error, which can be far from the cause.

use super::scan::mustaches;

/// The maximum length of a block name in a message, in characters.
const MAX_NAME_CHARS: usize = 60;

/// An unclosed or mismatched block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BlockError {
    /// The 1-based line to fix.
    pub(super) line: usize,
    pub(super) reason: String,
    /// The template with this error fixed, if the fix is known.
    pub(super) fixed: Option<String>,
}

#[derive(Debug, Clone, Copy)]
struct Block<'a> {
    name: &'a str,
    /// The offset of the opening tag.
    at: usize,
}

/// Returns the 1-based line of an offset.
fn line_at(text: &str, at: usize) -> usize {
    text.get(..at).unwrap_or_default().matches('\n').count() + 1
}

/// Returns the first block error.
///
/// Another syntax error can look like an unclosed block, so the caller must check that the fixed template parses.
pub(super) fn block_error(text: &str) -> Option<BlockError> {
    let mut open: Vec<Block<'_>> = Vec::new();
    for mustache in mustaches(text) {
        let word = mustache.inside.trim_start_matches('~').trim_start();
        if let Some(rest) = word.strip_prefix('#') {
            open.push(Block {
                name: name(rest),
                at: mustache.at,
            });
        } else if let Some(rest) = word.strip_prefix('/') {
            let name = name(rest);
            if open.last().is_none_or(|block| block.name != name) {
                return Some(mismatched_close(text, mustache.at, name, &open));
            }
            open.pop();
        }
    }
    let last = open.last()?;
    Some(BlockError {
        line: line_at(text, last.at),
        reason: unclosed(last.name, "before the end of the template"),
        fixed: Some(format!("{text}{}", closing_tags(&open))),
    })
}

/// Explains a closing tag that does not match the innermost open block.
fn mismatched_close(text: &str, at: usize, name: &str, open: &[Block<'_>]) -> BlockError {
    let (before, after) = text.split_at(at);
    let line = line_at(text, at);
    // Any blocks opened inside the block that ends here are unclosed.
    let outer = open.iter().rposition(|block| block.name == name);
    let inner = outer
        .and_then(|outer| open.get(outer + 1..))
        .unwrap_or_default();
    let shown = truncate(name);
    match (inner.last(), open.last()) {
        (Some(last), _) => BlockError {
            line: line_at(text, last.at),
            reason: unclosed(
                last.name,
                &format!("before the {{{{/{shown}}}}} on line {line}"),
            ),
            fixed: Some(format!("{before}{}{after}", closing_tags(inner))),
        },
        (None, Some(last)) => BlockError {
            line,
            reason: format!(
                "{{{{/{shown}}}}} does not match {{{{#{}}}}} on line {}; use {{{{/{}}}}}",
                truncate(last.name),
                line_at(text, last.at),
                truncate(last.name)
            ),
            fixed: None,
        },
        (None, None) => BlockError {
            line,
            reason: format!(
                "{{{{/{shown}}}}} has no matching {{{{#{shown} …}}}}; remove it or add the opening tag"
            ),
            fixed: None,
        },
    }
}

fn unclosed(name: &str, until: &str) -> String {
    let name = truncate(name);
    format!("{{{{#{name}}}}} is not closed {until}; add {{{{/{name}}}}}")
}

/// Returns the closing tags for these blocks, innermost first.
fn closing_tags(open: &[Block<'_>]) -> String {
    let parts = open
        .iter()
        .rev()
        .flat_map(|block| ["{{/", block.name, "}}"]);
    parts.collect()
}

/// Extracts the block name: `if` from `#if a`, `inline` from `#*inline "a"`, `part` from `#> part`.
fn name(text: &str) -> &str {
    let text = text.trim_start_matches(['*', '>', ' ', '\t', '\r', '\n']);
    let end = text.find(|c: char| c.is_whitespace() || "~|".contains(c));
    text.get(..end.unwrap_or(text.len())).unwrap_or_default()
}

fn truncate(name: &str) -> String {
    name.chars().take(MAX_NAME_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_errors_report_line_to_fix() {
        for (text, line, reason) in [
            (
                "a\n{{#if x}}\nb\n\n",
                2,
                "{{#if}} is not closed before the end of the template; add {{/if}}",
            ),
            (
                "{{#if x}}\n{{~# each y as |z|}}\n{{/if}}",
                2,
                "{{#each}} is not closed before the {{/if}} on line 3; add {{/each}}",
            ),
            (
                "{{#if x}}\n{{/each}}",
                2,
                "{{/each}} does not match {{#if}} on line 1; use {{/if}}",
            ),
            (
                "{{#*inline \"p\"}}{{/inline}}{{#> p}}{{/p}}\n{{/if}}",
                2,
                "{{/if}} has no matching {{#if …}}; remove it or add the opening tag",
            ),
        ] {
            let block_error = block_error(text).expect("a block error");
            assert_eq!(
                (block_error.line, block_error.reason.as_str()),
                (line, reason)
            );
        }
        assert_eq!(
            block_error("{{#if a}}{{else if b}}{{/if}}{{! {{#if}} }}"),
            None
        );
    }

    #[test]
    fn fixed_template_closes_all_blocks() {
        let fixed = |text| block_error(text).and_then(|block_error| block_error.fixed);
        assert_eq!(
            fixed("{{#if a}}{{#each b}}").as_deref(),
            Some("{{#if a}}{{#each b}}{{/each}}{{/if}}")
        );
        assert_eq!(
            fixed("{{#if a}}{{#each b}}x{{/if}}").as_deref(),
            Some("{{#if a}}{{#each b}}x{{/each}}{{/if}}")
        );
    }
}
