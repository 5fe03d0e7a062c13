//! Registers the template helpers: Habitat's ten helpers, including their quirks, and kubesup's additions.

mod buffer;
mod each;
mod equality;
mod lists;
mod log;
mod lookup;
pub(super) mod missing;
mod numbers;
mod serialize;
mod text;
mod values;

use std::borrow::Cow;

use buffer::Buffer;
use each::{EACH_ALIVE, EACH_READY};
use equality::Equality;
use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, PathAndJson, RenderContext,
    RenderError, RenderErrorReason, ScopedJson,
};
use kubesup_settings::keys::hint;
use serde_json::Value;

use super::limits::Guard;
use super::reservation::owned_size;
use super::shadowed::RootArgument;
use super::size;
use super::undefined::UndefinedRefs;
use crate::package::redaction::{SecretPaths, token};

/// The state of a render that helpers can access.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scope<'b> {
    /// The enforcer of the limits.
    pub(super) guard: &'b Guard<'b>,
    /// The `cfg` values that messages must not contain.
    pub(super) secret_paths: &'b SecretPaths,
    /// The collector for undefined references.
    pub(super) undefined_refs: &'b UndefinedRefs,
    /// The arguments that the checkpoints refer to.
    pub(super) root_arguments: &'b [RootArgument],
}

impl Scope<'_> {
    /// Returns whether a message can include this argument.
    ///
    /// Literals and non-secret context values are safe. The result of a helper can be derived from a Secret.
    fn may_show(&self, argument: &PathAndJson<'_>) -> bool {
        if self.secret_paths.is_empty() || argument.try_get_constant_value().is_some() {
            return true;
        }
        match argument.context_path().and_then(|path| path.split_first()) {
            Some((root, segments)) if root == "cfg" => {
                let steps: Vec<String> = segments.iter().map(|step| token(step)).collect();
                let pointer = format!("/{}", steps.join("/"));
                !self.secret_paths.touches(&pointer)
            }
            Some((root, [field, ..])) if root == "kube" => {
                !matches!(field.as_str(), "env" | "files")
            }
            Some((root, _)) => matches!(root.as_str(), "sys" | "pkg"),
            None => false,
        }
    }
}

/// Registers all helpers for one render.
pub(super) fn register<'rc>(render: &mut RenderContext<'_, 'rc>, scope: Scope<'rc>) {
    render.register_local_helper(
        missing::RECORD,
        Box::new(missing::RecordMissing(scope.undefined_refs)),
    );
    render.register_local_helper("log", Box::new(log::Log));
    render.register_local_helper("lookup", Box::new(lookup::Lookup(scope.guard)));
    for equality in [Equality::Equal, Equality::NotEqual] {
        render.register_local_helper(equality.name(), Box::new(equality));
    }
    for each in [EACH_ALIVE, EACH_READY] {
        render.register_local_helper(each.name, Box::new(each));
    }
    for (name, run) in STRING_HELPERS {
        render.register_local_helper(name, Box::new(Text(name, *run, scope)));
    }
    for (name, run) in VALUE_HELPERS {
        render.register_local_helper(name, Box::new(Computed(name, *run, scope)));
    }
}

/// The engine's built-in helpers.
const ENGINE: [&str; 17] = [
    "if", "unless", "each", "with", "lookup", "raw", "log", "eq", "ne", "gt", "gte", "lt", "lte",
    "and", "or", "not", "len",
];

/// Returns the error message for an unknown helper.
pub(super) fn unknown_helper_message(name: &str) -> String {
    let names = ENGINE.into_iter().chain(names());
    format!("unknown helper {name}{}", hint(name, names))
}

/// Returns the names of the helpers that kubesup registers.
fn names() -> impl Iterator<Item = &'static str> {
    let texts = STRING_HELPERS.iter().map(|(name, _)| *name);
    let values = VALUE_HELPERS.iter().map(|(name, _)| *name);
    let blocks = [EACH_ALIVE, EACH_READY].map(|each| each.name);
    texts.chain(values).chain(blocks)
}

/// Helpers that return a string, including in a subexpression.
const STRING_HELPERS: &[(&str, Run<String>)] = &[
    ("pkgPathFor", text::pkg_path_for),
    ("strConcat", text::str_concat),
    ("strJoin", text::str_join),
    ("strReplace", text::str_replace),
    ("toUppercase", text::to_uppercase),
    ("toLowercase", text::to_lowercase),
    ("toJson", serialize::to_json),
    ("toToml", serialize::to_toml),
    ("toYaml", serialize::to_yaml),
    ("toYaml11", serialize::to_yaml_11),
    ("b64encode", text::b64encode),
    ("b64decode", text::b64decode),
    ("sha256", text::sha256),
    ("indent", text::indent),
];

/// Helpers that print `null` for a missing value without a warning. Plans use them for optional settings.
const NULL_TOLERANT: [&str; 3] = ["toJson", "toYaml", "toYaml11"];

/// Helpers that return a value of any type, and check for missing arguments themselves.
const VALUE_HELPERS: &[(&str, Run<Value>)] = &[
    ("default", values::default),
    ("required", values::required),
    ("range", numbers::range),
    ("add", |given| numbers::fold(given, i64::checked_add)),
    ("sub", |given| numbers::fold(given, i64::checked_sub)),
    ("mul", |given| numbers::fold(given, i64::checked_mul)),
    ("div", |given| numbers::fold(given, i64::checked_div)),
    ("mod", |given| numbers::fold(given, i64::checked_rem)),
    ("min", |given| numbers::fold(given, |a, b| Some(a.min(b)))),
    ("max", |given| numbers::fold(given, |a, b| Some(a.max(b)))),
    ("split", lists::split),
    ("contains", lists::contains),
    ("sort", lists::sort),
    ("trim", text::trim),
    ("quote", text::quote),
    ("shellQuote", text::shell_quote),
    ("urlencode", text::urlencode),
    ("joinHostPort", text::join_host_port),
];

/// A helper. It must reserve each allocation whose size depends on its arguments, before it makes the allocation.
type Run<T> = fn(&Arguments<'_>) -> Result<T, RenderError>;

/// The arguments of a helper call.
pub(super) struct Arguments<'a> {
    name: &'static str,
    values: Vec<&'a Value>,
    given: &'a [PathAndJson<'a>],
    /// The whole context. Only `pkg` is certain to be complete, because the other trees are built on demand.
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

    /// Runs a helper. If it fails for lack of a value that the Pod may have, the result is empty.
    fn run<T: Default + Into<Value>>(&self, helper: Run<T>) -> Result<Value, RenderError> {
        let is_unknown = |argument: &PathAndJson<'_>| {
            self.scope.undefined_refs.unknown.any()
                && argument.try_get_constant_value().is_none()
                && values::is_unset(argument.value())
        };
        let (guard, held) = (self.scope.guard, self.scope.guard.held());
        let result: Value = match helper(self) {
            Err(_) if guard.exceeded().is_none() && self.given.iter().any(is_unknown) => {
                T::default().into()
            }
            result => result?.into(),
        };
        // Only the result outlives the call.
        guard.reset_to(held.saturating_sub(self.given.iter().map(owned_size).sum()));
        self.reserve(size::of(&result))?;
        Ok(result)
    }

    /// Counts memory that the helper is about to allocate, and fails at the limit.
    fn reserve(&self, bytes: usize) -> Result<(), RenderError> {
        Ok(self.scope.guard.reserve(bytes)?)
    }

    /// Returns a copy of a value, and fails at the limit.
    fn copy(&self, value: &Value) -> Result<Value, RenderError> {
        self.reserve(size::of(value))?;
        Ok(value.clone())
    }

    /// Returns an empty buffer, for a result whose size is not known in advance.
    fn buffer(&self) -> Buffer<'a> {
        Buffer::new(self.scope.guard)
    }

    /// Returns whether a message can include the argument.
    fn may_show(&self, index: usize) -> bool {
        let argument = self.given.get(index);
        argument.is_some_and(|argument| self.scope.may_show(argument))
    }

    fn value(&self, index: usize) -> Result<&'a Value, RenderError> {
        let missing = || self.error(&format!("argument {} is missing", index + 1));
        self.values.get(index).copied().ok_or_else(missing)
    }

    fn string(&self, index: usize) -> Result<&'a str, RenderError> {
        let text = self.value(index)?.as_str();
        text.ok_or_else(|| self.mismatch(index, "a string"))
    }

    /// Returns a string, or the text of a number or boolean.
    fn scalar(&self, index: usize) -> Result<Cow<'a, str>, RenderError> {
        let value = self.value(index)?;
        match value {
            Value::String(text) => Ok(text.into()),
            Value::Number(_) | Value::Bool(_) => Ok(value.to_string().into()),
            _ => Err(self.mismatch(index, "a string, a number or a boolean")),
        }
    }

    /// Returns an integer. Also accepts a string of digits, because environment variables are strings.
    fn integer(&self, index: usize) -> Result<i64, RenderError> {
        let value = self.value(index)?;
        let integer = value.as_i64().or_else(|| value.as_str()?.parse().ok());
        integer.ok_or_else(|| self.mismatch(index, "an integer"))
    }

    fn at_most(&self, count: usize) -> Result<(), RenderError> {
        if self.values.len() > count {
            return Err(self.error(&format!("argument {} is unexpected", count + 1)));
        }
        Ok(())
    }

    /// Returns the error for an argument of the wrong type. The message never contains the value.
    fn mismatch(&self, index: usize, expected: &str) -> RenderError {
        let found = kind(self.values.get(index).copied().unwrap_or(&Value::Null));
        self.error(&format!(
            "argument {} must be {expected}, found {found}",
            index + 1
        ))
    }

    fn error(&self, reason: &str) -> RenderError {
        RenderErrorReason::Other(format!("{}: {reason}", self.name)).into()
    }
}

/// Describes the type of a value for messages. Omits the value, which can be secret.
fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "a missing or null value",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a table",
    }
}

/// A helper that returns a string. A missing argument is `null`, or an error in strict mode.
struct Text<'b>(&'static str, Run<String>, Scope<'b>);

impl HelperDef for Text<'_> {
    fn call_inner<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
    ) -> Result<ScopedJson<'rc>, RenderError> {
        let missing = |argument: &&PathAndJson<'rc>| argument.is_value_missing();
        for missing in helper.params().iter().filter(missing) {
            if registry.strict_mode() {
                return Err(RenderError::strict_error(missing.relative_path()));
            }
            if let Some(path) = missing.relative_path()
                && !NULL_TOLERANT.contains(&self.0)
            {
                self.2.undefined_refs.missing(path, context, render);
            }
        }
        let text = Arguments::new(self.0, helper, context, self.2).run(self.1)?;
        Ok(ScopedJson::Derived(text))
    }

    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        // Write directly to the output, as Habitat does. The indentation of a partial is not applied to a multiline
        // result.
        let text = self.call_inner(helper, registry, context, render)?;
        Ok(out.write(text.as_json().as_str().unwrap_or_default())?)
    }
}

/// A helper that handles missing values itself, even in strict mode.
struct Computed<'b>(&'static str, Run<Value>, Scope<'b>);

impl HelperDef for Computed<'_> {
    fn call_inner<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
    ) -> Result<ScopedJson<'rc>, RenderError> {
        let arguments = Arguments::new(self.0, helper, context, self.2);
        if helper.is_block() {
            return Err(arguments.error(
                "cannot render a block; use the helper in a subexpression of #if, #each or #with",
            ));
        }
        // Habitat has none of these helpers, so `{{max}}` in an existing template refers to a value.
        if helper.params().is_empty() {
            let value = render.evaluate(context, self.0)?;
            if !value.is_missing() {
                arguments.reserve(size::of(value.as_json()))?;
                return Ok(value);
            }
            self.2.undefined_refs.missing(self.0, context, render);
            return Ok(ScopedJson::Missing);
        }
        Ok(ScopedJson::Derived(arguments.run(self.1)?))
    }
}
