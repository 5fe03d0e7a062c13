//! Owns the helpers that templates may call beside the engine's own: Habitat's ten, exactly as they are there, oddities
//! included, and kubesup's own. Never sees anything but its arguments.

mod each;
mod engine;
mod metered;
pub(super) mod missing;
mod serialised;
mod text;
mod values;

use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, PathAndJson, RenderContext,
    RenderError, RenderErrorReason, ScopedJson,
};
use serde_json::Value;

use super::absent::Notes;
use super::budget::{Budget, Exceeded};
use crate::package::taint::{Taint, token};
use each::{EACH_ALIVE, EACH_READY};
use kubesup_common::settings::keys::hint;

/// What helpers know of the rendering that they are part of.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scope<'b> {
    /// What it may still use up.
    pub(super) budget: &'b Budget,
    /// Which values of `cfg` no message may show.
    pub(super) taint: &'b Taint,
    /// What templates refer to and nothing has.
    pub(super) notes: &'b Notes,
}

impl Scope<'_> {
    /// Whether a message may show this argument: it is written in the template, or is a value of the context that no Secret has
    /// given. What a helper has made may be made of a Secret.
    fn may_show(&self, argument: &PathAndJson<'_>) -> bool {
        if self.taint.is_empty() || argument.try_get_constant_value().is_some() {
            return true;
        }
        match argument.context_path().and_then(|path| path.split_first()) {
            Some((root, way)) if root == "cfg" => {
                let steps: Vec<String> = way.iter().map(|step| token(step)).collect();
                let pointer = format!("/{}", steps.join("/"));
                !self.taint.touches(&pointer)
            }
            Some((root, _)) => matches!(root.as_str(), "sys" | "pkg" | "kube"),
            None => false,
        }
    }
}

impl From<Exceeded> for RenderError {
    fn from(exceeded: Exceeded) -> Self {
        RenderErrorReason::NestedError(Box::new(exceeded)).into()
    }
}

/// Registers all of them for one rendering.
pub(super) fn register<'rc>(render: &mut RenderContext<'_, 'rc>, scope: Scope<'rc>) {
    metered::register(render, scope);
    render.register_local_helper(missing::NOTE, Box::new(missing::Note(scope.notes)));
    engine::register(render, scope);
    for each in [EACH_ALIVE, EACH_READY] {
        render.register_local_helper(each.name, Box::new(each.within(scope.budget)));
    }
    for (name, run) in TEXTS {
        render.register_local_helper(name, Box::new(Text(name, *run, scope)));
    }
    for (name, run) in VALUES {
        render.register_local_helper(name, Box::new(Computed(name, *run, scope)));
    }
}

/// Helpers of the engine itself.
const ENGINE: [&str; 17] = [
    "if", "unless", "each", "with", "lookup", "raw", "log", "eq", "ne", "gt", "gte", "lt", "lte",
    "and", "or", "not", "len",
];

pub(super) fn known() -> impl Iterator<Item = &'static str> {
    ENGINE.into_iter().chain(names())
}

/// What is said of a helper that there is not.
pub(super) fn no_helper(name: &str) -> String {
    format!("there is no helper {name}{}", hint(name, known()))
}

/// Where in the context a helper looks without being told to.
pub(super) fn reads_by_itself(name: &str) -> Option<&'static [&'static str]> {
    (name == "pkgPathFor").then_some(&["pkg", "deps"])
}

/// The names of ours that templates may call.
fn names() -> impl Iterator<Item = &'static str> {
    let texts = TEXTS.iter().map(|(name, _)| *name);
    let values = VALUES.iter().map(|(name, _)| *name);
    let blocks = [EACH_ALIVE, EACH_READY].map(|each| each.name);
    texts.chain(values).chain(blocks)
}

/// Helpers whose result is a text, as a subexpression too.
const TEXTS: &[(&str, Run<String>)] = &[
    ("pkgPathFor", text::pkg_path_for),
    ("strConcat", text::str_concat),
    ("strJoin", text::str_join),
    ("strReplace", text::str_replace),
    ("toUppercase", text::to_uppercase),
    ("toLowercase", text::to_lowercase),
    ("toJson", serialised::to_json),
    ("toToml", serialised::to_toml),
    ("toYaml", serialised::to_yaml),
    ("toYaml11", serialised::to_yaml_11),
    ("b64encode", text::b64encode),
    ("b64decode", text::b64decode),
    ("sha256", text::sha256),
    ("indent", text::indent),
];

/// Those for which `null` is an answer: plans print settings with them that need not be there.
const ASKING: [&str; 3] = ["toJson", "toYaml", "toYaml11"];

/// Helpers whose result keeps its type.
const VALUES: &[(&str, Run<Value>)] =
    &[("default", values::default), ("required", values::required)];

type Run<T> = fn(&Arguments<'_>) -> Result<T, RenderError>;

/// What a helper was called with.
pub(super) struct Arguments<'a> {
    name: &'static str,
    values: Vec<&'a Value>,
    given: &'a [PathAndJson<'a>],
    /// Whoever reads it says so in [`reads_by_itself`].
    context: &'a Value,
    scope: Scope<'a>,
}

impl<'a> Arguments<'a> {
    fn new(
        name: &'static str,
        helper: &'a Helper<'a>,
        context: &'a Context,
        scope: Scope<'a>,
    ) -> Self {
        let values = helper
            .params()
            .iter()
            .map(handlebars::PathAndJson::value)
            .collect();
        Arguments {
            name,
            values,
            given: helper.params(),
            context: context.data(),
            scope,
        }
    }

    /// Charges what the helper is about to make.
    fn make(&self, bytes: usize) -> Result<(), RenderError> {
        Ok(self.scope.budget.make(bytes)?)
    }

    /// Charges a copy of the value, or work that grows with it.
    fn copy(&self, value: &Value) -> Result<(), RenderError> {
        Ok(self.scope.budget.copy(value)?)
    }

    /// Whether a message may show the argument.
    fn may_show(&self, index: usize) -> bool {
        let argument = self.given.get(index);
        argument.is_some_and(|argument| self.scope.may_show(argument))
    }

    fn value(&self, index: usize) -> Result<&'a Value, RenderError> {
        let missing = || self.error(&format!("argument {} is missing", index + 1));
        self.values.get(index).copied().ok_or_else(missing)
    }

    fn string(&self, index: usize) -> Result<&'a str, RenderError> {
        let value = self.value(index)?;
        value.as_str().ok_or_else(|| {
            self.error(&format!(
                "argument {} must be a string and is {}",
                index + 1,
                kind(value)
            ))
        })
    }

    fn error(&self, reason: &str) -> RenderError {
        RenderErrorReason::Other(format!("{}: {reason}", self.name)).into()
    }
}

/// What kind of value it is, for messages; never the value, which may be a secret.
fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "missing or null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a table",
    }
}

/// A missing value among the arguments is `null`, and an error where values must not be missing.
struct Text<'b>(&'static str, Run<String>, Scope<'b>);

impl HelperDef for Text<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        let missing = |argument: &&PathAndJson<'rc>| argument.is_value_missing();
        for missing in helper.params().iter().filter(missing) {
            if registry.strict_mode() {
                return Err(RenderError::strict_error(missing.relative_path()));
            }
            if let Some(path) = missing.relative_path()
                && !ASKING.contains(&self.0)
            {
                self.2.notes.missing(path, context, render);
            }
        }
        // Straight to the output, as Habitat's do: the indent of a partial is not put into a result of several lines.
        let text = self.1(&Arguments::new(self.0, helper, context, self.2))?;
        self.2.budget.make(text.len())?;
        out.write(&text)?;
        Ok(())
    }
}

/// These are asked what to do about a missing value, so that it is never an error by itself.
struct Computed<'b>(&'static str, Run<Value>, Scope<'b>);

impl HelperDef for Computed<'_> {
    fn call_inner<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        context: &'rc Context,
        _: &mut RenderContext<'reg, 'rc>,
    ) -> Result<ScopedJson<'rc>, RenderError> {
        let arguments = Arguments::new(self.0, helper, context, self.2);
        Ok(ScopedJson::Derived(self.1(&arguments)?))
    }
}
