//! Finds helper arguments that are undefined only because a block has replaced the context.
//!
//! Inside `each`, `cfg.tls` refers to the item. Conditions and `default` accept a missing value even in strict mode, so
//! nothing else reports the mistake. Only a render can detect it, because an item can have its own `cfg` or `sys`.

use handlebars::template::{Parameter, TemplateElement};
use handlebars::{Context, Path, RenderContext};

use crate::package::location::Location;

/// The fields of the root context.
const ROOTS: [&str; 6] = ["cfg", "sys", "pkg", "svc", "bind", "kube"];

/// An argument that starts with a field of the root context. Displays as the warning for a shadowed argument.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{origin}, line {line}: {path} is undefined here, because an enclosing block changes the context; write {}, or \
     this.{} for an optional value of the block's item",
    self.absolute_path(),
    path.trim_start_matches("../")
)]
pub struct RootArgument {
    pub(crate) origin: Location,
    pub(crate) line: usize,
    /// The path as written in the template.
    pub(super) path: String,
}

impl RootArgument {
    fn absolute_path(&self) -> String {
        format!("@root.{}", self.path.trim_start_matches("../"))
    }

    /// Returns whether the root context has the value, but the current block does not.
    pub(super) fn is_shadowed<'rc>(
        &self,
        context: &'rc Context,
        render: &RenderContext<'_, 'rc>,
    ) -> bool {
        let exists = |path: &str| {
            render
                .evaluate(context, path)
                .is_ok_and(|it| !it.is_missing())
        };
        !exists(&self.path) && exists(&self.absolute_path())
    }
}

/// Returns the paths of an element's root arguments, including those in subexpressions.
pub(super) fn paths(element: &TemplateElement) -> Vec<String> {
    use TemplateElement::{
        Expression, HelperBlock, HtmlExpression, PartialBlock, PartialExpression,
    };
    let (params, hash) = match element {
        Expression(it) | HtmlExpression(it) | HelperBlock(it) => (&it.params, &it.hash),
        PartialExpression(it) | PartialBlock(it) => (&it.params, &it.hash),
        _ => return Vec::new(),
    };
    let mut found = Vec::new();
    for parameter in params.iter().chain(hash.values()) {
        match parameter {
            Parameter::Subexpression(inner) => found.extend(paths(inner.as_element())),
            Parameter::Path(Path::Relative((_, path))) => {
                let first = path.trim_start_matches("../").split(['.', '/']).next();
                if first.is_some_and(|first| ROOTS.contains(&first)) {
                    found.push(path.clone());
                }
            }
            _ => {}
        }
    }
    found
}
