//! Owns the question which values of the context one template can read. Conservative: it may name more than is read, never less.
//! Never looks at a context.
//!
//! Within `each` and `with` a path begins at what the block was given, and all of that counts as read. A path may lead out of it
//! again (`../`, `@root`), so each is also taken as one from the top.

use std::collections::BTreeSet;

use handlebars::template::{HelperTemplate, Parameter, TemplateElement};
use handlebars::{Path, PathSeg, Template};

use super::helpers::reads_by_itself;
use super::meter::ENTERING;

/// The keys that lead from the top of the context to a value.
pub(super) type Keys = Vec<String>;

/// What `this` is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum This {
    Context,
    /// What a block was given, or a part of it.
    Given,
}

/// The values that it can read, each with all that is in it; `None`: the whole context, or nobody can tell. So it is with a partial,
/// which is given a copy of the whole, and with a helper whose name is computed.
pub(super) fn reads(template: &Template) -> Option<Vec<Keys>> {
    let mut found = Found::default();
    found.body(template, This::Context)?;
    let mut all: Vec<Keys> = found.0.into_iter().collect();
    all.dedup_by(|later, earlier| later.starts_with(earlier));
    Some(all)
}

#[derive(Default)]
struct Found(BTreeSet<Keys>);

impl Found {
    fn body(&mut self, template: &Template, this: This) -> Option<()> {
        let mut elements = template.elements.iter();
        elements.try_for_each(|element| self.element(element, this))
    }

    fn element(&mut self, element: &TemplateElement, this: This) -> Option<()> {
        match element {
            TemplateElement::RawString(_) | TemplateElement::Comment(_) => Some(()),
            TemplateElement::Expression(helper)
            | TemplateElement::HtmlExpression(helper)
            | TemplateElement::HelperBlock(helper) => self.helper(helper, this),
            _ => None,
        }
    }

    fn helper(&mut self, helper: &HelperTemplate, this: This) -> Option<()> {
        let name = helper.name.as_name()?;
        let own = reads_by_itself(name).map(|keys| keys.iter().map(|&key| key.to_owned()));
        self.0.extend(own.map(Iterator::collect));
        // A name alone is a value's, unless there is such a helper.
        let is_alone = helper.params.is_empty() && helper.hash.is_empty();
        let value = is_alone.then_some(&helper.name);
        for parameter in helper
            .params
            .iter()
            .chain(helper.hash.values())
            .chain(value)
        {
            self.parameter(parameter, this)?;
        }
        if let Some(body) = &helper.template {
            let enters = ENTERING.contains(&name);
            self.body(body, if enters { This::Given } else { this })?;
        }
        let mut otherwise = helper.inverse.iter();
        otherwise.try_for_each(|body| self.body(body, this))
    }

    fn parameter(&mut self, parameter: &Parameter, this: This) -> Option<()> {
        match parameter {
            Parameter::Literal(_) | Parameter::Path(Path::Local(_)) => Some(()),
            Parameter::Path(Path::Relative((steps, _))) => self.path(steps, this),
            Parameter::Subexpression(inner) => self.element(inner.as_element(), this),
            _ => None,
        }
    }

    fn path(&mut self, steps: &[PathSeg], this: This) -> Option<()> {
        if steps.is_empty() && this == This::Given {
            return Some(());
        }
        let keys = steps.iter().filter_map(|step| match step {
            PathSeg::Named(key) => Some(key.clone()),
            _ => None,
        });
        let keys: Keys = keys.collect();
        if keys.is_empty() {
            return None;
        }
        self.0.insert(keys);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Option<String> {
        let all = reads(&Template::compile(text).expect("a template"))?;
        let all: Vec<String> = all.iter().map(|keys| keys.join(".")).collect();
        Some(all.join(" "))
    }

    #[test]
    fn a_template_reads_what_it_names_and_what_its_helpers_look_up() {
        for (text, read) in [
            ("cfg.a {{! cfg.b }}", ""),
            ("{{cfg.a}} {{{cfg.[b c].[0]}}}", "cfg.a cfg.b c.0"),
            ("{{cfg.a.b}} {{toJson cfg.a}}", "cfg.a"),
            (
                "{{#if (eq a 1) includeZero=b}}{{c}}{{else}}{{d}}{{/if}}",
                "a b c d",
            ),
            (
                "{{#each a}}{{this}}{{@key}}{{../b}}{{@root.c}}{{/each}}",
                "a b c",
            ),
            ("{{lookup cfg sys.ip}}", "cfg sys.ip"),
            ("{{pkgPathFor \"core/acl\"}}", "pkg.deps"),
        ] {
            assert_eq!(of(text).as_deref(), Some(read), "{text}");
        }
    }

    #[test]
    fn what_is_unclear_reads_everything() {
        for text in [
            "{{toJson this}}",
            "{{#if a}}{{toJson this}}{{/if}}",
            "{{#each a}}{{else}}{{toJson this}}{{/each}}",
            "{{#with a}}{{toJson ../this}}{{/with}}",
            "{{> part}}",
            "{{(strConcat a)}}",
        ] {
            assert_eq!(of(text), None, "{text}");
        }
    }
}
