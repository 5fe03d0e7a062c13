//! Finds calls to unknown helpers without rendering, including in branches that are never taken.

use handlebars::Template;
use handlebars::template::{DecoratorTemplate, HelperTemplate, Parameter, TemplateElement};

use super::helpers::{all_names, unknown_helper_message};
use crate::package::Source;

/// A call to an unknown helper.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownHelper {
    /// The error message, with the helper name and any suggestion.
    pub text: String,
    /// The 1-based line number.
    pub line: usize,
}

/// Returns all calls to unknown helpers, or an empty list if the template does not parse.
pub fn unknown(source: &Source) -> Vec<UnknownHelper> {
    let mut found = Vec::new();
    // Other templates are rejected anyway, and are not safe to parse.
    if super::engine::check_parsable(source).is_none()
        && let Ok(Ok(template)) = std::panic::catch_unwind(|| Template::compile(&source.text))
    {
        walk(&template, &mut found);
    }
    found
}

fn walk(template: &Template, found: &mut Vec<UnknownHelper>) {
    for (index, element) in template.elements.iter().enumerate() {
        let line = template.mapping.get(index).map_or(1, |mapping| mapping.0);
        visit_element(element, line, found);
    }
}

fn visit_element(element: &TemplateElement, line: usize, found: &mut Vec<UnknownHelper>) {
    match element {
        TemplateElement::Expression(helper)
        | TemplateElement::HtmlExpression(helper)
        | TemplateElement::HelperBlock(helper) => visit_helper(helper, line, found),
        TemplateElement::PartialExpression(decorator)
        | TemplateElement::PartialBlock(decorator)
        | TemplateElement::DecoratorExpression(decorator)
        | TemplateElement::DecoratorBlock(decorator) => visit_decorator(decorator, line, found),
        _ => {}
    }
}

fn visit_helper(helper: &HelperTemplate, line: usize, found: &mut Vec<UnknownHelper>) {
    // A name without arguments is a value.
    let is_call = helper.block || !helper.params.is_empty() || !helper.hash.is_empty();
    if is_call
        && let Some(name) = helper.name.as_name()
        && !all_names().any(|helper| helper == name)
    {
        let text = unknown_helper_message(name);
        found.push(UnknownHelper { text, line });
    }
    visit_parameters(
        helper.params.iter().chain(helper.hash.values()),
        line,
        found,
    );
    for body in helper.template.iter().chain(&helper.inverse) {
        walk(body, found);
    }
}

fn visit_decorator(decorator: &DecoratorTemplate, line: usize, found: &mut Vec<UnknownHelper>) {
    let parameters = decorator.params.iter().chain(decorator.hash.values());
    visit_parameters(parameters, line, found);
    if let Some(body) = &decorator.template {
        walk(body, found);
    }
}

fn visit_parameters<'a>(
    parameters: impl Iterator<Item = &'a Parameter>,
    line: usize,
    found: &mut Vec<UnknownHelper>,
) {
    for parameter in parameters {
        if let Parameter::Subexpression(expression) = parameter {
            visit_element(expression.as_element(), line, found);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Limits, Strictness, compile};
    use super::*;
    use crate::package::Package;
    use crate::package::redaction::SecretPaths;

    fn source(text: &str) -> Source {
        Source {
            origin: "t".to_owned(),
            text: text.to_owned(),
        }
    }

    #[test]
    fn finds_calls_in_all_branches_and_ignores_values() {
        let text = "{{cfg.a}} {{name}}\n{{#if x}}{{else}}\n{{toJsn cfg}}{{/if}}\n{{toJson (strConct a b)}}\n{{#eachAlve svc}}\n{{/eachAlve}}\n{{> part x=(nope 1)}}";
        let found: Vec<(usize, String)> = unknown(&source(text))
            .into_iter()
            .map(|unknown| (unknown.line, unknown.text))
            .collect();
        let expected = [
            (3, "unknown helper toJsn; did you mean toJson?"),
            (4, "unknown helper strConct; did you mean strConcat?"),
            (5, "unknown helper eachAlve; did you mean eachAlive?"),
            (7, "unknown helper nope"),
        ];
        assert_eq!(found, expected.map(|(line, text)| (line, text.to_owned())));
        assert_eq!(unknown(&source("{{#if")), []);
    }

    /// The engine does not list its helpers, so this test calls each helper.
    #[test]
    fn engine_knows_every_listed_helper() {
        let error = |name: &str| {
            let text = format!("{{{{{name} \"a\" \"b\"}}}}");
            let package = Package {
                config: [("t".to_owned(), source(&text))].into(),
                ..Package::default()
            };
            let templates = compile(&package, Strictness::Lenient).expect("the template parses");
            let context = serde_json::Value::Null;
            let rendered = templates.render(context, &SecretPaths::default(), &Limits::default());
            rendered.map_err(|errors| errors[0].to_string()).err()
        };
        for name in all_names() {
            let error = error(name).unwrap_or_default();
            assert!(!error.contains("unknown helper"), "{name}: {error}");
        }
        let error = error("nope").expect("an error");
        assert!(error.contains("unknown helper"), "{error}");
    }
}
