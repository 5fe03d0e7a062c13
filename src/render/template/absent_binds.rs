//! Makes a block over an absent bind empty in strict mode, because a Service can lose its endpoints at any time.
//!
//! The engine accepts a missing argument if the block has an `else`, so this module adds an empty one. A misspelled bind
//! or field is still an error.

use handlebars::Template;
use handlebars::template::{Parameter, TemplateElement};
use kubesup_settings::Bind;

use super::checkpoints::bodies;
use super::dependencies::keys;

/// Adds an `else` to each block whose argument is one of the binds, or one of their fields.
pub(super) fn allow(template: &mut Template, binds: &[Bind]) {
    for element in &mut template.elements {
        if let TemplateElement::HelperBlock(block) = element
            && block.params.first().is_some_and(|it| is_bind(it, binds))
        {
            block.inverse.get_or_insert_default();
        }
        for body in bodies(element) {
            allow(body, binds);
        }
    }
}

fn is_bind(argument: &Parameter, binds: &[Bind]) -> bool {
    let Parameter::Path(handlebars::Path::Relative((steps, _))) = argument else {
        return false;
    };
    match *keys(steps) {
        ["bind", name] | ["bind", name, "members" | "first" | "leader"] => {
            binds.iter().any(|bind| bind.name == name)
        }
        _ => false,
    }
}
