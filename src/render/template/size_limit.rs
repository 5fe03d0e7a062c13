//! Limits the number of templates and their estimated parsing time and memory, before the engine parses them.

use super::scan::{is_name_char, mustaches};
use crate::package::Source;

/// The maximum number of templates in a package, including hooks and config files.
///
/// This is ten times the largest known package. Each template costs about 20 µs.
/// At the limit, kubesup rejects the package.
const MAX_TEMPLATES: usize = 4096;

/// The maximum parsing cost of a package: the sum, over all templates, of the size in bytes multiplied by the number of
/// `{{`.
///
/// This takes about one second, because the parser recounts lines for each `{{`. A 1 MB template can have
/// 2,000 expressions.
/// At the limit, kubesup rejects the package and names the template that exceeds the limit.
const MAX_PARSE_COST: u64 = 2_000_000_000;

/// The maximum complexity of all templates in a package. A template counts as 20, and each `{{` as 10. In an expression,
/// a dot counts as 1, and a space or other punctuation as 4.
///
/// Each unit takes up to 300 bytes of memory. Allows 500 templates with 20 expressions each.
/// At the limit, kubesup rejects the package and names the template that exceeds the limit.
pub(super) const MAX_COMPLEXITY: usize = 140_000;

/// The extra weight of an unclosed `{{!--`, for which the parser scans every remaining character.
const OPEN_COMMENT: u64 = 64;

/// The extra weight of `{{> [name]}}`, for which the parser also scans to the end of the template.
const BRACKETED_PARTIAL: u64 = 4;

/// Returns the total complexity, or the first template that exceeds a limit.
pub(super) fn check<'a>(
    sources: impl Iterator<Item = (&'a str, &'a Source)>,
) -> Result<usize, &'a Source> {
    let (mut cost, mut total) = (0_u64, 0);
    for (number, (name, source)) in sources.enumerate() {
        cost = cost.saturating_add(parse_cost(&source.text));
        total += complexity(name, &source.text);
        if cost > MAX_PARSE_COST || total > MAX_COMPLEXITY || number >= MAX_TEMPLATES {
            return Err(source);
        }
    }
    Ok(total)
}

/// Estimates the memory of a parsed template. See [`MAX_COMPLEXITY`].
fn complexity(name: &str, text: &str) -> usize {
    let is_modifier = |c: char| matches!(c, '~' | '#' | '/') || c.is_whitespace();
    let inside = mustaches(text).flat_map(|it| it.inside.trim_matches(is_modifier).chars());
    let separators = inside.map(|c| match c {
        '.' => 1,
        c if is_name_char(c) => 0,
        _ => 4,
    });
    // Metering copies the name into each expression.
    20 + (10 + name.len() / 256) * text.matches("{{").count() + separators.sum::<usize>()
}

fn parse_cost(text: &str) -> u64 {
    // Long comments after the last `--}}` are unclosed.
    let last_end = text.rfind("--}}").unwrap_or_default();
    let mut weight: u64 = 0;
    for (at, braces) in text.match_indices("{{") {
        let inside = text.get(at + braces.len()..).unwrap_or_default();
        weight += 1;
        if at >= last_end && is_long_comment(inside) {
            weight += OPEN_COMMENT;
        } else if is_bracketed_partial(inside) {
            weight += BRACKETED_PARTIAL;
        }
    }
    weight.saturating_mul(text.len() as u64)
}

/// Matches `{{!--` and `{{! --`, which the engine treats alike.
fn is_long_comment(inside: &str) -> bool {
    let comment = inside.strip_prefix('!');
    comment.is_some_and(|text| text.trim_start().starts_with("--"))
}

/// Matches `{{> [` and its block form.
fn is_bracketed_partial(inside: &str) -> bool {
    let is_modifier = |c: char| matches!(c, '~' | '#') || c.is_whitespace();
    let partial = inside.trim_start_matches(is_modifier).strip_prefix('>');
    partial.is_some_and(|name| name.trim_start().starts_with('['))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exceeds_limit(texts: &[String]) -> bool {
        let sources: Vec<Source> = texts
            .iter()
            .map(|text| Source {
                origin: "t".to_owned(),
                text: text.clone(),
            })
            .collect();
        check(sources.iter().map(|source| ("t", source))).is_err()
    }

    #[test]
    fn rejects_templates_that_parse_too_slowly() {
        for unit in [
            "{{a}}",
            "{{!--a}}",
            "{{! --x}}",
            "{{> [a]}}",
            "{{#if a}}{{b}}{{/if}}",
            "{{{a}}}\n",
        ] {
            assert!(
                exceeds_limit(&[unit.repeat((1 << 20) / unit.len())]),
                "{unit}"
            );
            assert!(
                !exceeds_limit(&[unit.repeat((1 << 12) / unit.len())]),
                "{unit}"
            );
        }
        assert!(exceeds_limit(&["{{!--a}}".repeat(4_000)]));
        assert!(exceeds_limit(&["{{! --a}}".repeat(4_000)]));
        assert!(!exceeds_limit(&["{{!-- a --}}\n".repeat(4_000)]));
        assert!(exceeds_limit(&vec!["{{a}}".repeat(5_000); 100]));
        assert!(exceeds_limit(&vec![String::new(); 5_000]));
    }

    #[test]
    fn non_handlebars_comments_and_brackets_are_free() {
        let filter = "  <!-- ==== Filters: [name], <init-param> and <url-pattern> ==== -->\n\
            <filter><filter-name>cors</filter-name><!-- [1] --></filter>\n";
        let xml = format!(
            "<?xml version=\"1.0\"?>\n<!-- {{{{cfg.name}}}} -->\n{}",
            filter.repeat(1_500)
        );
        assert!(xml.len() > 160_000);
        assert_eq!(parse_cost(&xml), xml.len() as u64);
        assert!(!exceeds_limit(&vec![xml; 100]));
        let script = "if (a[0] > b[1]) { list[2] = {{cfg.a}}; } // -- [x]\n";
        assert!(!exceeds_limit(&[script.repeat(5_000)]));
    }

    #[test]
    fn accepts_long_templates_and_many_templates() {
        assert!(!exceeds_limit(&["x".repeat(16 << 20)]));
        assert!(!exceeds_limit(&[
            "listen {{cfg.a}}; # a line of a usual template\n".repeat(4_000)
        ]));
        let usual = "key = {{cfg.key}}\n".repeat(20);
        assert!(!exceeds_limit(&vec![usual; 500]));
    }
}
