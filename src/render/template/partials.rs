//! Detects cycles and excessive nesting among partials, which could overflow the stack.

use std::collections::{BTreeMap, HashMap};

use handlebars::template::{DecoratorTemplate, Parameter, TemplateElement};
use handlebars::{Path, Template};

use super::nesting::LIMIT;

/// The reason why the templates cannot be rendered with a limited stack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PartialError {
    /// This template leads to a cycle, or uses a computed partial name.
    Cycle(String),
    /// This template and its partials exceed the nesting limit.
    TooDeep(String),
}

/// A template or an inline partial. Definitions with the same name are merged into one node.
#[derive(Debug, Default)]
struct Node {
    /// The included partials, each with the maximum block depth at which it is included.
    includes: BTreeMap<String, usize>,
    /// The maximum depth of the node's own blocks.
    deepest: usize,
    /// Whether the node includes or defines a partial with a computed name.
    computed: bool,
}

/// Returns the first error, if any. Visits each include relation once, however often it is used.
pub(super) fn find_error(templates: &HashMap<String, Template>) -> Option<PartialError> {
    let mut remaining = nodes(templates);
    // Kahn's algorithm: repeatedly remove nodes without remaining includes. The nodes that remain are in a cycle or
    // lead to one.
    let mut pending: BTreeMap<String, usize> = BTreeMap::new();
    let mut includers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut leaves: Vec<String> = Vec::new();
    for (name, node) in &remaining {
        // A computed name is an include that is never removed.
        let mut count = usize::from(node.computed);
        for part in node.includes.keys() {
            if remaining.contains_key(part) {
                includers
                    .entry(part.clone())
                    .or_default()
                    .push(name.clone());
                count += 1;
            }
        }
        if count == 0 {
            leaves.push(name.clone());
        } else {
            pending.insert(name.clone(), count);
        }
    }
    let mut depths: BTreeMap<String, usize> = BTreeMap::new();
    while let Some(name) = leaves.pop() {
        let Some(node) = remaining.remove(&name) else {
            continue;
        };
        let below = |(name, around): (&String, &usize)| around + 1 + depths.get(name).unwrap_or(&0);
        let depth = node
            .includes
            .iter()
            .map(below)
            .fold(node.deepest, usize::max);
        if depth > LIMIT {
            return Some(PartialError::TooDeep(name));
        }
        for includer in includers.remove(&name).unwrap_or_default() {
            if let Some(count) = pending.get_mut(&includer) {
                *count -= 1;
                if *count == 0 {
                    leaves.push(includer);
                }
            }
        }
        depths.insert(name, depth);
    }
    remaining.into_keys().next().map(PartialError::Cycle)
}

fn nodes(templates: &HashMap<String, Template>) -> BTreeMap<String, Node> {
    let mut nodes: BTreeMap<String, Node> = BTreeMap::new();
    for (name, template) in templates {
        walk(&mut nodes, name, template, 0);
    }
    nodes
}

/// Records the partials that `template` includes. The template is part of `owner`, at block depth `around`.
fn walk(nodes: &mut BTreeMap<String, Node>, owner: &str, template: &Template, around: usize) {
    let node = nodes.entry(owner.to_owned()).or_default();
    node.deepest = node.deepest.max(around);
    for element in &template.elements {
        match element {
            TemplateElement::HelperBlock(helper) => {
                for template in helper.template.iter().chain(&helper.inverse) {
                    walk(nodes, owner, template, around + 1);
                }
            }
            TemplateElement::PartialExpression(partial)
            | TemplateElement::PartialBlock(partial) => {
                let node = nodes.entry(owner.to_owned()).or_default();
                match partial_name(partial) {
                    Some(name) => {
                        let deepest = node.includes.entry(name.to_owned()).or_default();
                        *deepest = around.max(*deepest);
                    }
                    None => node.computed = true,
                }
                if let Some(body) = &partial.template {
                    walk(nodes, owner, body, around + 1);
                }
            }
            TemplateElement::DecoratorBlock(inline) => {
                let name = match inline.params.first() {
                    Some(Parameter::Literal(name)) => name.as_str(),
                    _ => None,
                };
                match (name, &inline.template) {
                    (Some(name), Some(body)) => walk(nodes, name, body, 0),
                    _ => nodes.entry(owner.to_owned()).or_default().computed = true,
                }
            }
            _ => {}
        }
    }
}

/// Returns the name that the engine looks up, or `None` if the name is computed.
fn partial_name(partial: &DecoratorTemplate) -> Option<&str> {
    match &partial.name {
        Parameter::Name(name) => Some(name),
        Parameter::Path(Path::Relative((_, raw)) | Path::Local((_, _, raw))) => Some(raw),
        Parameter::Literal(name) => name.as_str(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(templates: &[(&str, &str)]) -> Option<PartialError> {
        let compile = |(name, text): &(&str, &str)| {
            (
                (*name).to_owned(),
                Template::compile(text).expect("a template"),
            )
        };
        find_error(&templates.iter().map(compile).collect())
    }

    #[test]
    fn detects_all_kinds_of_cycles() {
        for templates in [
            &[("a", "{{> a}}")][..],
            &[("a", "{{> b}}"), ("b", "{{#if x}}{{else}}{{> a}}{{/if}}")],
            &[("a", "{{> 'b c'}}"), ("'b c'", "{{> a}}")],
            &[
                ("a", "{{> d/b.conf}}"),
                ("d/b.conf", "{{#> c}}{{> a}}{{/c}}"),
            ],
            &[("a", "{{#*inline \"b\"}}{{> b}}{{/inline}}")],
            &[("a", "{{#*inline \"b\"}}{{> a}}{{/inline}}{{> b}}")],
            &[("a", "{{#*inline x}}{{/inline}}")],
            &[("a", "{{> (lookup this \"x\")}}")],
        ] {
            assert!(
                matches!(of(templates), Some(PartialError::Cycle(_))),
                "{templates:?}"
            );
        }
    }

    #[test]
    fn repeated_include_is_not_cycle() {
        let templates = [
            ("a", "{{> b}}{{> b}}{{> c}}{{> nowhere}}{{#> b}}{{/b}}"),
            ("b", "{{> c}}{{> @partial-block}}"),
            ("c", "{{#*inline \"d\"}}{{/inline}}{{> d}}"),
        ];
        assert_eq!(of(&templates), None);
    }

    #[test]
    fn dense_include_graph_is_checked_quickly() {
        // Each template includes all later templates twice, so the number of paths is exponential.
        let text = |number: usize| {
            let later = (number + 1..150).map(|part| format!("{{{{> p{part:03}}}}}").repeat(2));
            later.collect::<String>()
        };
        let compile = |number: usize| {
            let template = Template::compile(&text(number)).expect("a template");
            (format!("p{number:03}"), template)
        };
        assert_eq!(find_error(&(0..150).map(compile).collect()), None);
    }

    #[test]
    fn depth_accumulates_across_partials() {
        let deep = |count: usize| {
            format!(
                "{}{{{{> b}}}}{}",
                "{{#if x}}".repeat(count),
                "{{/if}}".repeat(count)
            )
        };
        let of =
            |a: usize, b: usize| of(&[("a", &deep(a)), ("b", &deep(b).replace("{{> b}}", ""))]);
        assert_eq!(of(LIMIT - 100, 99), None);
        assert_eq!(
            of(LIMIT - 100, 100),
            Some(PartialError::TooDeep("a".to_owned()))
        );
    }
}
