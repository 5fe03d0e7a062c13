//! Checks the nesting depth of a template in one scan, before the recursive parser runs.

use super::scan::mustaches;

/// The maximum nesting depth in a template, counting blocks, `else if` branches, parentheses, brackets and braces.
///
/// The parser's stack handles 1,000 levels and overflows at 10,000.
pub(super) const LIMIT: usize = 200;

/// Fails with the number of the line that exceeds the limit.
pub(super) fn check(text: &str) -> Result<(), usize> {
    within(text, LIMIT)
}

/// Like [`check`], with a custom limit.
pub(super) fn within(text: &str, limit: usize) -> Result<(), usize> {
    // The depth of each open block: 1 plus its `else if` branches.
    let mut blocks: Vec<usize> = Vec::new();
    let mut depth: usize = 0;
    for mustache in mustaches(text) {
        let word = mustache.inside.trim_start_matches('~').trim_start();
        if word.starts_with('/') {
            depth = depth.saturating_sub(blocks.pop().unwrap_or_default());
        } else if word.starts_with('#') {
            blocks.push(1);
            depth += 1;
        } else if is_else_branch(word)
            && let Some(branches) = blocks.last_mut()
        {
            *branches += 1;
            depth += 1;
        }
        if depth + mustache.opened > limit {
            return Err(mustache.line(text));
        }
    }
    Ok(())
}

/// Matches `else if …` and `^if …`, which nest inside the preceding branch.
fn is_else_branch(word: &str) -> bool {
    let rest = word.strip_prefix("else").or_else(|| word.strip_prefix('^'));
    rest.is_some_and(|rest| !rest.trim_matches('~').trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested(opening: &str, closing: &str, count: usize) -> String {
        format!("{}x{}", opening.repeat(count), closing.repeat(count))
    }

    #[test]
    fn limits_depth_of_blocks_and_else_chains() {
        let blocks = |count| check(&nested("{{#if a}}", "{{/if}}", count));
        assert_eq!((blocks(LIMIT), blocks(LIMIT + 1)), (Ok(()), Err(1)));
        for link in ["{{else if b}}", "{{^if b}}", "{{~ else if b ~}}"] {
            let chain = |count| check(&format!("{{{{#if a}}}}\n{}{{{{/if}}}}", link.repeat(count)));
            assert_eq!((chain(LIMIT - 1), chain(LIMIT)), (Ok(()), Err(2)), "{link}");
        }
        for block in ["{{#*inline \"a\"}}", "{{#> a}}", "{{~#if a}}", "{{# if a}}"] {
            assert_eq!(check(&nested(block, "{{/a}}", 10_000)), Err(1), "{block}");
        }
    }

    #[test]
    fn limits_depth_within_closed_or_unclosed_expression() {
        for (opening, closing) in [("(len ", ")"), ("[", "]"), ("{\"a\":", "}")] {
            let parameter = |count| format!("{{{{len {}}}}}", nested(opening, closing, count));
            assert_eq!(
                check(&parameter(LIMIT).replace('x', "1")),
                Ok(()),
                "{opening}"
            );
            assert_eq!(
                check(&parameter(10_000).replace('x', "1")),
                Err(1),
                "{opening}"
            );
            assert_eq!(
                check(&format!("{{{{len {}", opening.repeat(10_000))),
                Err(1),
                "{opening}"
            );
        }
    }

    #[test]
    fn fake_closing_tags_do_not_hide_depth() {
        for fake_close in [
            "{{! {{/if}}",
            "{{!-- {{/if}} --}}",
            "{{! -- {{/if}} --}}",
            "\\{{/if}}",
            "{{{{raw}}}}{{/if}}{{{{/raw}}}}",
            "{{strConcat \"{{/if}}\"}}",
            "{{a.[{{/if]}}",
            "{{a.[\"]}}",
            "{{strConcat ['{{/if}}', \"]\"]}}",
        ] {
            let text = nested(&format!("{{{{#if a}}}}{fake_close}"), "{{/if}}", LIMIT + 1);
            assert_eq!(check(&text), Err(1), "{fake_close}");
        }
    }

    #[test]
    fn accepts_many_sequential_blocks() {
        for text in [
            "{{#if a}}{{else}}{{~^~}}{{/if}}\n{{{b}}}",
            "{{#if a}}{{^if b}}{{else if c}}{{/if}}",
            "((([[[{{{",
            "{{!-- {{#if a}} --}}",
            "\\{{#if a}}",
            "{{{{raw}}}}{{#if a}}{{{{/raw}}}}",
        ] {
            if text.starts_with('(') {
                assert_eq!(check(&format!("{}{{{{a}}}}", "(".repeat(10_000))), Ok(()));
            } else {
                assert_eq!(check(&text.repeat(10_000)), Ok(()), "{text}");
            }
        }
    }
}
